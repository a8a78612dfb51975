"""Recognize HIV tests by their names, because a laboratory may report one without a known code."""

import re
import unicodedata
from collections.abc import Iterable, Sequence
from typing import Final

HIV_CODES: Final = (
    *("A09.05.228", "A26.05.021", "A26.05.022", "A26.06.048", "A26.06.049", "A26.06.133", "A26.21.028"),
    *("B03.014.001", "B03.014.005"),
    *("1126390", "1126408", "1126416", "1126424", "1126432", "1126440", "1126457", "1126465"),
    *("1126473", "1126481", "1126499", "1127869", "1134865", "1167162", "1170307"),
)
"""The HIV services of dictionary 11.1070, and the HIV tests that dictionary 11.1080 assigns to no service."""
ASSIGNED_HIV_CODES: Final = (
    *("1047109", "1047117", "1047125", "1047133", "1047141", "1047158", "1047166", "1047174"),
    *("1136712", "1136720", "1148055", "1162429", "1167204"),
    *("5017-9", "5018-7", "9836-8", "18396-2", "20447-9", "23876-6", "25835-0", "29893-5"),
    *("30361-0", "31201-7", "34699-9", "40733-8", "41290-8", "48023-6", "56888-1", "58900-2"),
    *("62469-2", "69353-1", "69354-9", "69668-2", "77369-7", "80203-3"),
)
"""The tests and LOINC codes that dictionary 11.1080 assigns to them. They apply even if it is not loaded."""
_LOOKALIKES: Final = str.maketrans(
    "АВЕКМНОРСТУХІΑΒΗΙUL_\N{ZERO WIDTH SPACE}",
    "ABEKMHOPCTYXIABHIИI  ",
    "\N{SOFT HYPHEN}\N{ZWNJ}\N{ZWJ}\N{WORD JOINER}\N{ZWNBSP}",
)
_PREFIXES: Final = "анти anti ат атк аг ab ag рнк днк rna dna ифа пцр pcr igg igm"
"""The prefixes that laboratories put before the abbreviation without a space, unlike in «Иванович»."""
_CASE_CHANGE: Final = re.compile(r"(?<=[a-zа-яё])(?=[ВB]ИЧ|[HН][IІ]V)")


def _folded(text: str) -> str:
    """Return a text in upper case, with one form of each space and of each set of look-alike letters."""
    return _CASE_CHANGE.sub(" ", unicodedata.normalize("NFKC", text)).upper().translate(_LOOKALIKES)


def _any_of(words: str) -> str:
    return f"(?:{'|'.join(_folded(words).split())})"


_LETTER: Final = r"[^\W\d]"
_FIFTY: Final = (
    rf"\.?\s*(?:[-‐‒–—−#]|N[O°]?)?\s*50(?!\d|[.,]\d|\s*(?:%|[-–X×*]\s*\d|{_any_of('мм см мл')}(?!{_LETTER})))"
)
"""The number of the form with which an HIV test is ordered, unless it is a size or a share."""
_NO_ADJECTIVE: Final = "".join(rf"(?<!{ending}\s)" for ending in _folded("ой ей ые ие ых").split())
"""Excludes a shape, as in «овальной формы 50 на 30»."""
_NAME: Final = re.compile(
    rf"(?<!{_LETTER})(?:"
    rf"{_any_of(_PREFIXES)}{{0,2}}{_any_of('вич hiv')}"
    rf"(?!{_any_of('e es')}(?!{_LETTER})|{_any_of('уг уж')})"  # "hives", and the town of Vichuga
    rf"|{_any_of('анти')}?{_any_of('спид')}{_any_of('а у е ом')}?(?!{_LETTER})"
    rf"|(?:{_any_of('ф форма форму форме')}|{_NO_ADJECTIVE}{_any_of('формы формой')}){_FIFTY})"
    rf"|{_any_of('иммунодефицита')}\s+{_any_of('чел')}"
    rf"|{_any_of('вирус')}\w*\s+{_any_of('иммунодефицит')}"
    rf"|{_any_of('human')}\s+{_any_of('immunodeficiency')}"
    rf"|{_any_of('immunodeficiency')}\s+{_any_of('virus')}"
)


def _spellings(letter: str) -> str:
    """Return the upper-case letters that are folded like this one."""
    folded = _folded(letter)
    return folded + "".join(chr(code) for code, to in _LOOKALIKES.items() if to == ord(folded))


def _branches(part: str) -> list[str]:
    """Return the patterns of a part. Each starts with a literal, so that `re` skips all other letters."""
    rest = "".join(f"[{_spellings(letter)}]" for letter in part[1:])
    return [first + rest for first in _spellings(part[0])]


_HINT: Final = re.compile(
    "|".join(
        [
            *(branch for part in ("вич", "hiv", "спид", "дефиц", "defic") for branch in _branches(part)),
            r"Ф[^|]{0,20}50",
            *(chr(code) for code, to in _LOOKALIKES.items() if to is None),
        ]
    )
)
"""Every text that `_NAME` matches has one of these parts, which are found without folding the text."""
_SENTENCE_END: Final = re.compile(r"(?<=[.!?;])\s+|\s*\n(?!\s*[a-zа-яё])\s*")
"""A line that starts in lower case continues a sentence."""
_PUNCTUATION: Final = ".!; "


def names_hiv(names: Iterable[object]) -> bool:
    """Return whether any name has «ВИЧ», "HIV", «СПИД», «Ф-50», «форма 50» or the full name of the virus."""
    text = " | ".join([str(name) for name in names if name])
    has_hint = _HINT.search(unicodedata.normalize("NFKC", text).upper())
    return has_hint is not None and _NAME.search(_folded(text)) is not None


def sentence_key(sentence: str) -> str:
    """Return the form in which sentences are compared. Case, spacing and a final period do not count."""
    return " ".join(sentence.casefold().replace("ё", "е").split()).strip(_PUNCTUATION)


def sentences_of(text: str) -> list[str]:
    return [" ".join(part.split()) for part in _SENTENCE_END.split(text) if part.strip(_PUNCTUATION + "\n")]


class StandardSentences:
    """The texts that a laboratory adds to results of any kind. Each counts only as whole sentences."""

    def __init__(self, texts: Iterable[str]) -> None:
        self._keys = {" ".join(map(sentence_key, sentences_of(text))) for text in texts}

    def others(self, sentences: Sequence[str]) -> list[str]:
        """Return the sentences that are not part of a listed text."""
        keys = list(map(sentence_key, sentences)) if self._keys else []
        listed: set[int] = set()
        for start in range(len(keys)):
            run = ""
            for end in range(start, len(keys)):
                run = f"{run} {keys[end]}".lstrip()
                if run in self._keys:
                    listed.update(range(start, end + 1))
                if not any(key.startswith(run) for key in self._keys):
                    break
        return [sentence for position, sentence in enumerate(sentences) if position not in listed]
