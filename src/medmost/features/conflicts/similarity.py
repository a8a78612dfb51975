"""Conflicts that are the same question: both values agree but for a plain slip, or are the same two values.

Pure functions over the two values of a conflict.
"""

from __future__ import annotations

import re
from typing import Any, Final

from medmost.domain.record import Side

_SAME_LOOK: Final = str.maketrans("ABCEHKMOPTXYaceopxy", "АВСЕНКМОРТХУасеорху")
"""Latin letters, and the Russian ones that look the same."""
_HYPHENS: Final = re.compile("[\u2010-\u2015\u2212]")
_AROUND: Final = re.compile(r"\s*-\s*|\s+")
_SCRIPTS: Final = (re.compile("[A-Za-z]"), re.compile("[А-Яа-яЁё]"))


def plain_slip(gosuslugi: Any, emias: Any) -> tuple[str, Side | None]:
    """Returns what one of two texts has slipped on, and the side that is right.

    `letters`: Latin letters in a Russian word, or the reverse. `yo`: «е» in place of «ё». `signs`: another
    hyphen or space. An empty word and None where they differ in more, or where neither is plainly right.
    """
    if not isinstance(gosuslugi, str) or not isinstance(emias, str) or gosuslugi == emias:
        return "", None
    if gosuslugi.translate(_SAME_LOOK) == emias.translate(_SAME_LOOK):
        return _named("letters", not _mixes_scripts(gosuslugi), not _mixes_scripts(emias))
    if _without_yo(gosuslugi) == _without_yo(emias):
        more = gosuslugi.lower().count("ё") - emias.lower().count("ё")
        return _named("yo", more > 0, more < 0)
    if (plain := _plainly(gosuslugi)) == _plainly(emias):
        return _named("signs", gosuslugi == plain, emias == plain)
    return "", None


def _named(word: str, gosuslugi: bool, emias: bool) -> tuple[str, Side | None]:
    if gosuslugi == emias:
        return "", None
    return word, Side.GOSUSLUGI if gosuslugi else Side.EMIAS


def _mixes_scripts(text: str) -> bool:
    return all(script.search(text) for script in _SCRIPTS)


def _without_yo(text: str) -> str:
    return text.replace("ё", "е").replace("Ё", "Е")


def _plainly(text: str) -> str:
    """Returns a text with plain hyphens and single spaces, none of them beside a hyphen."""
    return _AROUND.sub(lambda found: "-" if "-" in found[0] else " ", _HYPHENS.sub("-", text)).strip()
