"""What a journal entry says beside its act, in words: fields, kinds, systems, states and stages."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from medmost.i18n.names import Lang, Titles, kind_name, system_name
from medmost.i18n.texts import TEXTS, stage_name

FieldName = Callable[[str, str], str]
"""(kind, field) -> its title; without a kind that of any kind that has such a field."""
MOST_NAMED: Final = 3
"""Records that are named; more are counted."""
_BECAME: Final = re.compile(r"(\w+) g-?\d+ e-?\d+")
_TOLD_ELSEWHERE: Final = frozenset(
    "at act actor seq writer answers correlation ways how claimed ids round profile mapping "
    "versions step to".split()
)
"""In the other columns, or hashes and numbers for programs: an export has them."""
_PLAIN: Final = frozenset(
    "reason user contact organization code consent count number objects level findings repaired read "
    "new passed failed "
    "run conflict bulk comparison revoked tag".split()
)


def details(
    entry: Mapping[str, Any], lang: Lang, field_name: FieldName, titles: Titles, *, kind: str | None = None
) -> list[tuple[str, str]]:
    """(label, text) of each part that has something to say.

    `kind`: whose fields it names, where `entry` does not tell.
    """
    words, kind = TEXTS[lang], str(entry.get("kind") or kind or "")

    def text(name: str, value: Any) -> str:
        if isinstance(value, list):
            return ", ".join(said for one in value if (said := text(name, one)))
        if name == "pairs":
            named = [
                f"№ {pair} ({state})" if (state := _state(str(became), words)) else f"№ {pair}"
                for pair, became in value.items()
            ]
            more = f" (+{len(named) - MOST_NAMED})" if len(named) > MOST_NAMED else ""
            return ", ".join(named[:MOST_NAMED]) + more
        if name in ("kind", "kinds"):
            return kind_name(str(value), lang, titles)
        if name in ("system", "systems", "side"):
            return system_name(str(value), lang)
        if name in ("stage", "from"):
            return stage_name(str(value), lang)
        if name in ("field", "fields"):
            return words["whole_record"] if value == "*" else field_name(kind, str(value))
        if name in ("role", "verdict"):
            return words.get(f"{'role' if name == 'role' else 'judged'}_{value}", str(value))
        if name == "finding":
            return words.get(f"insurance_{value}", "")
        return str(value) if name in _PLAIN else ""

    lines = [
        (name, text(name, value)) for name, value in entry.items() if value and name not in _TOLD_ELSEWHERE
    ]
    return [(words.get(f"detail_{name}", ""), said) for name, said in lines if said]


def _state(became: str, words: Mapping[str, str]) -> str:
    found = _BECAME.match(became)
    return words.get(f"state_{found[1]}", "") if found else ""
