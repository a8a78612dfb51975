"""What people call the two systems: Gosuslugi and EMIAS,
or the titles of other systems that stand in their place.

The texts of medmost say «Госуслуги» and «ЕМИАС». `titled` shows them with the titles that the systems' files
have. A process works with one configuration, so the titles hold for the whole process.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, TypeVar

from medmost.domain.record import SYSTEM_NAMES, Side

_SHIPPED: dict[str, tuple[str, str]] = dict(SYSTEM_NAMES)
_RUSSIAN = {Side.GOSUSLUGI: re.compile(r"\bГосуслуг(?:и|ах|ами|ам)?\b"), Side.EMIAS: re.compile(r"\bЕМИАС\b")}
_ENGLISH = {Side.GOSUSLUGI: re.compile(r"\bGosuslugi\b"), Side.EMIAS: re.compile(r"\bEMIAS\b('(?!\w))?")}
Text = TypeVar("Text", bound=str | tuple[str, str])


def call_systems(titles: Mapping[Side, tuple[str, str]]) -> None:
    """Gives the systems these titles, in Russian and in English.

    A side that is left out has its usual name.
    """
    SYSTEM_NAMES.update(_SHIPPED | dict(titles))


def own_title(side: str) -> tuple[str, str] | None:
    """Returns the title of a system that stands in the place of the shipped one, None for the shipped one."""
    return None if SYSTEM_NAMES[side] == _SHIPPED[side] else SYSTEM_NAMES[side]


def titled(text: str) -> str:
    """Returns a text of ours with the titles of the systems that stand at the two sides.

    It is for texts that medmost itself has written: the value of a record may name EMIAS, too.
    """
    for side in Side:
        if own_title(side) is not None:
            text = _with_title(text, side)
    return text


def _with_title(text: str, side: Side) -> str:
    """Russian titles are not declined: within a sentence they stand in quotation marks."""
    ru, en = SYSTEM_NAMES[side]
    text = _RUSSIAN[side].sub(lambda match: f"«{ru}»" if match.start() else ru, text)
    return _ENGLISH[side].sub(lambda match: f"{en}'s" if match[0].endswith("'") else en, text)


class TitledTexts(Mapping[str, Text]):
    """Texts by their names, each as `titled` shows it."""

    def __init__(self, texts: Mapping[str, Text]) -> None:
        self._texts = texts

    def __getitem__(self, name: str) -> Text:
        text: Any = self._texts[name]
        shown: Any = titled(text) if isinstance(text, str) else (titled(text[0]), titled(text[1]))
        return shown  # type: ignore[no-any-return]  # of the same kind as the text

    def __iter__(self) -> Iterator[str]:
        return iter(self._texts)

    def __len__(self) -> int:
        return len(self._texts)
