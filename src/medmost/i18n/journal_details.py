"""Localized formatting of a journal entry's details: fields, kinds, systems, states and stages."""

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from medmost.i18n.choices import (
    INSURANCE_LABELS,
    LIMIT_LABELS,
    PAIR_STATE_LABELS,
    ROLE_LABELS,
    VERDICT_LABELS,
    stage_name,
)
from medmost.i18n.journal_labels import DETAIL_LABELS
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang, Titles, kind_name, system_name

FieldName = Callable[[str, str], str]
"""Returns the title for a kind and field. If the kind is empty, it uses any kind that has the field."""
MAX_LISTED_RECORDS: Final = 3
"""Maximum number of records to list individually. Additional records are only counted."""
_PAIR_SUMMARY: Final = re.compile(r"(\w+) g-?\d+ e-?\d+")
_HIDDEN_KEYS: Final = frozenset(
    "at act actor seq writer answers correlation ways how claimed ids round profile mapping "
    "versions step to requests".split()
)
"""Keys that are displayed in other columns or are only useful to programs. Exports contain them."""
_COUNTED_KEYS: Final = frozenset({"links", "not_applicable", "refused"})
"""Keys of lists of IDs, which are displayed as a count."""
_VERBATIM_KEYS: Final = frozenset(
    "reason user contact organization code consent count number objects level findings repaired read "
    "new passed failed "
    "run conflict bulk comparison revoked tag cli_uid incident clinics".split()
)
_ZERO_KEYS: Final = frozenset({"cli_uid", *LIMIT_LABELS["en"]})
"""Keys that are displayed even if their value is 0, such as the UID of root."""
_LIMIT_GROUP_LABELS: Final = Choices({"poll": Label("Polling"), "brakes": Label("Safety stops")})


def details(
    entry: Mapping[str, Any], lang: Lang, field_name: FieldName, titles: Titles, *, kind: str | None = None
) -> list[tuple[str, str]]:
    """Return a label and a text for each displayable detail of a journal entry.

    `kind` is used to look up field titles if `entry` does not specify a kind.
    """
    kind = str(entry.get("kind") or kind or "")

    def format_value(name: str, value: Any) -> str:
        if isinstance(value, list):
            items = (formatted for item in value if (formatted := format_value(name, item)))
            return str(len(value)) if name in _COUNTED_KEYS else ", ".join(items)
        if name == "pairs":
            labels = [
                f"№ {pair} ({state})" if (state := _state_label(str(summary), lang)) else f"№ {pair}"
                for pair, summary in value.items()
            ]
            overflow = f" (+{len(labels) - MAX_LISTED_RECORDS})" if len(labels) > MAX_LISTED_RECORDS else ""
            return ", ".join(labels[:MAX_LISTED_RECORDS]) + overflow
        if name in ("kind", "kinds"):
            return kind_name(str(value), lang, titles)
        if name in ("system", "systems", "side"):
            return system_name(str(value), lang)
        if name in ("stage", "from"):
            return stage_name(str(value), lang)
        if name in ("field", "fields"):
            return Label("the whole record").text(lang) if value == "*" else field_name(kind, str(value))
        if name in ("role", "verdict"):
            return (ROLE_LABELS if name == "role" else VERDICT_LABELS)[lang].get(str(value), str(value))
        if name == "finding":
            return INSURANCE_LABELS[lang].get(str(value), "")
        return str(value) if name in _VERBATIM_KEYS else _limit_text(name, value, lang)

    lines = [
        (name, format_value(name, value))
        for name, value in entry.items()
        if (value or (value == 0 and name in _ZERO_KEYS)) and name not in _HIDDEN_KEYS
    ]
    return [
        (DETAIL_LABELS[lang].get(name) or LIMIT_LABELS[lang].get(name, ""), formatted)
        for name, formatted in lines
        if formatted
    ]


def _limit_text(name: str, value: Any, lang: Lang) -> str:
    """Format a changed limit or its group. Return an empty string for any other detail."""
    if name == "place":
        return _LIMIT_GROUP_LABELS[lang].get(value) or system_name(str(value), lang)
    if name in ("min", "max"):
        return f"{value / 60:g}"
    return str(value) if name in LIMIT_LABELS[lang] else ""


def _state_label(summary: str, lang: Lang) -> str:
    match = _PAIR_SUMMARY.match(summary)
    return PAIR_STATE_LABELS[lang].get(match[1], "") if match else ""
