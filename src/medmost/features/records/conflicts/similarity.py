"""Pure functions that detect whether the two values of a conflict differ only by an obvious typo."""

import re
from typing import Any, Final

from medmost.domain.record import Side

_HOMOGLYPHS: Final = str.maketrans("ABCEHKMOPTXYaceopxy", "АВСЕНКМОРТХУасеорху")
"""A translation table from Latin letters to the Cyrillic letters that look like them."""
_HYPHENS: Final = re.compile("[\u2010-\u2015\u2212]")
_SEPARATORS: Final = re.compile(r"\s*-\s*|\s+")
_SCRIPTS: Final = (re.compile("[A-Za-z]"), re.compile("[А-Яа-яЁё]"))


def detect_typo(gosuslugi: Any, emias: Any) -> tuple[str, Side | None]:
    """Return the type of typo by which two strings differ, and the side that is correct.

    The types are `letters` (mixed Latin and Cyrillic letters), `yo` («е» instead of «ё») and `signs`
    (nonstandard hyphens or spaces). Return `("", None)` if the values differ otherwise, or if neither is
    clearly correct.
    """
    if not isinstance(gosuslugi, str) or not isinstance(emias, str) or gosuslugi == emias:
        return "", None
    if gosuslugi.translate(_HOMOGLYPHS) == emias.translate(_HOMOGLYPHS):
        return _typo_result("letters", not _mixes_scripts(gosuslugi), not _mixes_scripts(emias))
    if _without_yo(gosuslugi) == _without_yo(emias):
        yo_difference = gosuslugi.lower().count("ё") - emias.lower().count("ё")
        return _typo_result("yo", yo_difference > 0, yo_difference < 0)
    if (normalized := _normalize_separators(gosuslugi)) == _normalize_separators(emias):
        return _typo_result("signs", gosuslugi == normalized, emias == normalized)
    return "", None


def _typo_result(typo: str, gosuslugi_correct: bool, emias_correct: bool) -> tuple[str, Side | None]:
    if gosuslugi_correct == emias_correct:
        return "", None
    return typo, Side.GOSUSLUGI if gosuslugi_correct else Side.EMIAS


def _mixes_scripts(text: str) -> bool:
    return all(script.search(text) for script in _SCRIPTS)


def _without_yo(text: str) -> str:
    return text.replace("ё", "е").replace("Ё", "Е")


def _normalize_separators(text: str) -> str:
    """Return the text with ASCII hyphens, single spaces and no spaces around hyphens."""
    return _SEPARATORS.sub(lambda match: "-" if "-" in match[0] else " ", _HYPHENS.sub("-", text)).strip()
