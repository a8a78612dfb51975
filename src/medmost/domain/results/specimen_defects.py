"""Recognize a note that only states a defect of a specimen (rule: own-notes-only). The functions are pure.

The vocabulary is closed, so one unknown word or character hides a note. Known words can still form a finding,
as in "blood +++", so each clause must also have one of the forms that `_is_harmless` lists.
"""

import re
import unicodedata
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum, auto
from typing import Final

from medmost.domain.record import Fields
from medmost.domain.results.marks import NOTE_NOT_SHOWN, paragraphs_of, with_lines

_CLAUSE_END: Final = re.compile(r"[.,;:!()\n\r]|\s[-\N{EN DASH}\N{EM DASH}]\s")
_TOKEN: Final = re.compile(r"[^\W\d_]+\*?|[\d+]+|[^\s/\"«»\-\N{EN DASH}\N{EM DASH}]")
_GRADE: Final = re.compile(r"\+{1,4}|[1-4]\+")
_ANY_ENDING: Final = "*"
_FOLDED: Final = str.maketrans("\N{CYRILLIC SMALL LETTER IO}", "\N{CYRILLIC SMALL LETTER IE}")


class Role(StrEnum):
    """The lists of the vocabulary's file. A phrase that is in several lists has the first role."""

    DEFECTS = auto()
    ADVICE = auto()
    MATERIALS = auto()
    DEGREES = auto()
    LINKS = auto()


@dataclass
class _Node:
    """A node of the trie of phrases. It has a role if a phrase ends here."""

    following: dict[str, _Node] = field(default_factory=dict)
    role: Role | None = None


class DefectVocabulary:
    """The phrases that a note on a shared specimen may have. A word's final `*` stands for one ending."""

    def __init__(self, phrases: Mapping[Role, Iterable[str]], endings: Iterable[str]) -> None:
        self._endings = {"", *map(_folded, endings)}
        self._root = _Node()
        for role in Role:
            for phrase in phrases.get(role, ()):
                node = self._root
                for word in _TOKEN.findall(_folded(phrase)):
                    node = node.following.setdefault(word, _Node())
                node.role = node.role or role

    def states_defect(self, note: str) -> bool:
        """Return whether a note states a defect, and nothing but its material, its degree and advice."""
        previous: set[Role] = set()
        has_defect = False
        for clause in _CLAUSE_END.split(_folded(note)):
            roles = self._roles(_TOKEN.findall(clause))
            if roles is None or not _is_harmless(roles, previous):
                return False
            has_defect |= Role.DEFECTS in roles
            previous = roles or previous
        return has_defect

    def _roles(self, words: list[str]) -> set[Role] | None:
        """Return the roles of a clause's phrases, or None if it has an unknown word or a result's grade."""
        roles: set[Role] = set()
        position = 0
        while position < len(words):
            if roles and Role.DEFECTS not in roles and _GRADE.fullmatch(words[position]):
                return None  # as in "result +++ is unreliable"
            role, position = self._longest_phrase(words, position)
            if role is None:
                return None
            roles.add(role)
        return roles

    def _longest_phrase(self, words: list[str], start: int) -> tuple[Role | None, int]:
        """Return the role and the end of the phrase that begins at a position."""
        found = (Role.DEGREES if _GRADE.fullmatch(words[start]) else None, start + 1)
        nodes = [self._root]
        for end in range(start + 1, len(words) + 1):
            forms = self._forms(words[end - 1])
            nodes = [node.following[form] for node in nodes for form in forms if form in node.following]
            if not nodes:
                break
            if role := next((role for role in Role if any(node.role is role for node in nodes)), None):
                found = (role, end)
        return found

    def _forms(self, word: str) -> list[str]:
        stems = (word.removesuffix(ending) for ending in self._endings if word.endswith(ending))
        return [word, *(stem + _ANY_ENDING for stem in stems)]


def with_defects_only(fields: Fields, vocabulary: DefectVocabulary) -> Fields:
    """Replace the notes on specimens in a connector's conclusion with a placeholder, except for defects.

    A conclusion does not show where a note ends, so a line stays if it continues the lines that stay.
    """
    lines = []
    for heading, texts in paragraphs_of(fields):
        kept = texts
        if heading and not vocabulary.states_defect("\n".join(texts)):
            kept = []
            for text in texts:
                kept += [text] if vocabulary.states_defect("\n".join([*kept, text])) else []
        lines += [heading + "\n".join(kept)] if kept else []
        lines += [heading + NOTE_NOT_SHOWN] if kept != texts else []
    return with_lines(fields, lines)


def _is_harmless(roles: set[Role], previous: set[Role]) -> bool:
    """Accept a defect, advice without a degree, a material alone, and a degree alone after its defect."""
    if roles == {Role.DEGREES}:
        return Role.DEFECTS in previous
    is_advice = Role.ADVICE in roles and Role.DEGREES not in roles
    return Role.DEFECTS in roles or is_advice or roles <= {Role.MATERIALS}


def _folded(text: str) -> str:
    return unicodedata.normalize("NFC", text).casefold().translate(_FOLDED)
