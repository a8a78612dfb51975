"""Typos and placeholders in personal names. The functions take names that `identity.name_key` normalized."""

import re
from difflib import SequenceMatcher
from typing import Final

_PLACEHOLDER: Final = re.compile(
    r"(?:(?:НОВОРОЖД\w*|Н/Р|МЛАДЕНЕЦ|РЕБЕНОК|МАЛЬЧИК|ДЕВОЧКА|СЫН|ДОЧЬ|БЕЗ ИМЕНИ|Б/И|НЕТ|НЕ УКАЗАНО"
    r"|НЕИЗВЕСТ\w*)\b[\W\d]*)+"
)
_PATRONYMIC: Final = re.compile(r" \S+(?:ИЧ|ВНА|ИЧНА|[ -](?:ОГЛЫ|УУЛУ|УГЛИ|КЫЗЫ|КИЗИ))$")
_KEYBOARD_ROWS: Final = "ЙЦУКЕНГШЩЗХЪ ФЫВАПРОЛДЖЭ ЯЧСМИТЬБЮ"
_SIMILAR_NAMES: Final = frozenset(
    """
    АДАМ АДАН АЗАМ АЗАТ АИДА АДА АИША АЛАН АЛЛА АЛИЯ АЛЯ АМИН АМИР АНИЯ АННА АНЯ АРАМ АСЛАН ВЕРА ВЕТА ВИКА
    ВИТА ДАНА ДАРА ДИАНА ДИНА ЗАИРА ЗАРА ИНГА ИННА ЛАДА ЛАНА ЛАРА ЛАУРА ЛЕНА ЛЕРА ЛИАНА ЛИДА ЛИЗА ЛИКА ЛИНА
    ЛИЛЯ ЛИЯ МАЙЯ МАРК МАРС МИЛА МИРА НИКА НИНА РИМА РИНА РИТА РОЗА ТАНЯ ТАСЯ
    """.split()
)
"""Distinct first names that are one keystroke apart. Twins often have such names."""


def is_placeholder(name: str) -> bool:
    """Return whether the text stands in for a name that is not known yet, such as a newborn's."""
    return _PLACEHOLDER.fullmatch(name) is not None


def is_respelling(first: str, second: str) -> bool:
    """Return whether two different names are spellings of one name. The comparison is symmetric.

    Наталия and Наталья are, and so are Иирна and Ирина. Марина and Карина are not.
    """
    shorter, longer = sorted((first, second), key=lambda name: (len(name), name))
    if shorter[:2] == longer[:2] and SequenceMatcher(None, shorter, longer).ratio() >= 0.8:
        return True
    return not {first, second} <= _SIMILAR_NAMES and _is_typo(shorter, longer)


def are_related(first: str, second: str) -> bool:
    """Return whether two first names are equal or respelled, apart from a patronymic in the same field."""
    first, second = (_PATRONYMIC.sub("", name) for name in (first, second))
    return first == second or is_respelling(first, second)


def _is_typo(shorter: str, longer: str) -> bool:
    """Return whether one wrong keystroke explains the difference.

    Rhyming names differ at the start, so only a neighboring key or a transposition counts there.
    """
    at = next((index for index, letter in enumerate(shorter) if letter != longer[index]), len(shorter))
    if len(shorter) != len(longer):
        return at > 0 and shorter[at:] == longer[at + 1 :]
    if shorter[at + 1 :] == longer[at + 1 :]:
        keys = shorter[at] + longer[at]
        return at > 1 or keys in _KEYBOARD_ROWS or keys[::-1] in _KEYBOARD_ROWS
    return shorter[at:] == longer[at + 1] + longer[at] + longer[at + 2 :]
