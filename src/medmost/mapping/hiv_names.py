"""Recognize HIV tests by their names, because a laboratory may report one without a known code."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable
from typing import Final

HIV_CODES: Final = (
    *("A09.05.228", "A26.05.021", "A26.05.022", "A26.06.048", "A26.06.049", "A26.06.133", "A26.21.028"),
    *("B03.014.001", "B03.014.005"),
    *("1126390", "1126408", "1126416", "1126424", "1126432", "1126440", "1126457", "1126465"),
    *("1126473", "1126481", "1126499", "1127869", "1134865", "1167162", "1170307"),
)
"""The services and tests that the manual lists for `legal.in_person_services`."""
_LOOKALIKES: Final = str.maketrans(
    "АВЕКМНОРСТУХІΑΒΗΙUL_\N{ZERO WIDTH SPACE}",
    "ABEKMHOPCTYXIABHIИI  ",
    "\N{SOFT HYPHEN}\N{ZWNJ}\N{ZWJ}\N{WORD JOINER}\N{ZWNBSP}",
)
_PREFIXES: Final = "анти anti ат атк аг ab ag рнк днк rna dna ифа пцр pcr igg igm"
"""The words that laboratories put before the abbreviation without a space, unlike in «Иванович»."""
_CASE_CHANGE: Final = re.compile(r"(?<=[a-zа-яё])(?=[ВB]ИЧ|[HН][IІ]V)")


def _folded(text: str) -> str:
    """Return a text in upper case, with one form of each space and of each set of look-alike letters."""
    return _CASE_CHANGE.sub(" ", unicodedata.normalize("NFKC", text)).upper().translate(_LOOKALIKES)


def _any_of(words: str) -> str:
    return f"(?:{'|'.join(_folded(words).split())})"


_LETTER: Final = r"[^\W\d]"
_NAME: Final = re.compile(
    rf"(?<!{_LETTER}){_any_of(_PREFIXES)}{{0,2}}{_any_of('вич hiv')}"
    rf"(?!{_any_of('e es уга уге уги угу угой')}(?!{_LETTER}))"  # "hives", and the town of Vichuga
    rf"|{_any_of('иммунодефицита')}\s+{_any_of('чел')}"
    rf"|{_any_of('вирус')}\w*\s+{_any_of('иммунодефицит')}"
    rf"|{_any_of('human')}\s+{_any_of('immunodeficiency')}"
    rf"|{_any_of('immunodeficiency')}\s+{_any_of('virus')}"
)


def names_hiv(names: Iterable[object]) -> bool:
    """Return whether any name has the word «ВИЧ» or "HIV", or the full name of the virus."""
    return _NAME.search(_folded(" | ".join(str(name) for name in names if name))) is not None
