"""Display titles of the two systems, which can be replaced if a deployment connects other systems.

Built-in texts refer to Gosuslugi and EMIAS. `apply_system_titles` substitutes the titles from the system
files. A process uses only one configuration, so the titles are global to the process.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.translation import Message

_DEFAULT_TITLES: dict[str, Message] = dict(SYSTEM_NAMES)
_RUSSIAN = {Side.GOSUSLUGI: re.compile(r"\bГосуслуг(?:и|ах|ами|ам)?\b"), Side.EMIAS: re.compile(r"\bЕМИАС\b")}
_ENGLISH = {Side.GOSUSLUGI: re.compile(r"\bGosuslugi\b"), Side.EMIAS: re.compile(r"\bEMIAS\b('(?!\w))?")}


def set_system_titles(titles: Mapping[Side, Message]) -> None:
    """Set the Russian and English titles of the systems. A side that is omitted gets its default title."""
    SYSTEM_NAMES.update(_DEFAULT_TITLES | dict(titles))


def custom_title(side: str) -> Message | None:
    """Return the custom title of a side, or None if it has the default title."""
    return None if SYSTEM_NAMES[side] == _DEFAULT_TITLES[side] else SYSTEM_NAMES[side]


def apply_system_titles(text: str) -> str:
    """Replace the default system names in `text` with the configured titles.

    Use this only for medmost's own texts, because a record's value can also contain a name such as EMIAS.
    """
    for side in Side:
        if custom_title(side) is not None:
            text = _with_title(text, side)
    return text


def _with_title(text: str, side: Side) -> str:
    """Substitute one side's title. Russian titles are not declined, so they are quoted in mid-sentence."""
    ru, en = SYSTEM_NAMES[side]
    text = _RUSSIAN[side].sub(lambda match: f"«{ru}»" if match.start() else ru, text)
    return _ENGLISH[side].sub(lambda match: f"{en}'s" if match[0].endswith("'") else en, text)


class TitledTexts[Text: str | Message](Mapping[str, Text]):
    """A mapping from key to text that applies `apply_system_titles` on every lookup."""

    def __init__(self, texts: Mapping[str, Text]) -> None:
        self._texts = texts

    def __getitem__(self, name: str) -> Text:
        text: Any = self._texts[name]
        result: Any = apply_system_titles(text) if isinstance(text, str) else text.map(apply_system_titles)
        return result  # type: ignore[no-any-return]  # same type as the stored text

    def __iter__(self) -> Iterator[str]:
        return iter(self._texts)

    def __len__(self) -> int:
        return len(self._texts)
