"""Convert an export to the column names, labels and time zone of its page. Programs get the original."""

from collections.abc import Callable, Mapping
from typing import Any, Final

import orjson

from medmost.features.administration.exports.schemas import ExportResult
from medmost.features.citizens.links.choices import LINK_STATE_LABELS
from medmost.i18n.choices import CONFLICT_STATE_LABELS, RESOLUTION_LABELS, ROLE_LABELS
from medmost.i18n.formatting import at, decider, delivery_reason, format_key, format_value
from medmost.i18n.journal_details import FieldName
from medmost.i18n.journal_entries import actor_name, format_entry
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, Titles, kind_name, system_name

_NUMBER: Final = Label("Number", context="identifier")
_KIND: Final = Label("Data type")
_RECORD: Final = Label("Record")
_SINCE: Final = Label("Since")
_STATE: Final = Label("State")
HEADERS: Final[dict[str, dict[str, Label]]] = {
    "conflicts": {
        "id": _NUMBER,
        "kind": _KIND,
        "field": Label("Field"),
        "key": _RECORD,
        "state": _STATE,
        "since": _SINCE,
        "how": Label("Decision"),
        "decided_by": Label("Decided by"),
        "decided_at": Label("Decided at"),
    },
    "dead": {
        "id": _NUMBER,
        "kind": _KIND,
        "key": _RECORD,
        "side": Label("Target"),
        "attempts": Label("Attempts"),
        "since": _SINCE,
        "reason": Label("Reason"),
    },
    "journal": {
        "at": Label("When"),
        "actor": Label("User"),
        "act": Label("What happened"),
        "writer": Label("Journal writer"),
        "seq": _NUMBER,
        "more": Label("Details"),
    },
    "corrections": {
        "id": _NUMBER,
        "kind": _KIND,
        "key": _RECORD,
        "correct_at": Label("Fix in"),
        "fields": Label("Fields"),
        "organization": Label("Organization"),
        "since": _SINCE,
        "record": Label("Patient and record"),
    },
    "links": {
        "id": _NUMBER,
        "policy_number": Label("Policy number"),
        "state": _STATE,
        "created_at": Label("Linked at"),
        "consent": Label("Paper consent"),
        "signed_on": Label("Signed on"),
        "last_day": Label("Last day"),
        "until_age": Label("Until the age of"),
    },
    "users": {
        "name": Label("Name"),
        "role": Label("Role"),
        "since": _SINCE,
        "by": Label("Added by"),
        "disabled": Label("disabled"),
    },
}
"""The columns of each list in the order of its page. The review list labels its own columns."""
_STATES: Final = {"conflicts": CONFLICT_STATE_LABELS, "links": LINK_STATE_LABELS}
Row = Mapping[str, Any]


def as_on_screen(
    what: str, exported: ExportResult, lang: Lang, field_name: FieldName, titles: Titles
) -> ExportResult:
    """Return the export of the list `what` with the texts of its page."""
    if what not in HEADERS:
        return exported

    def label(labels: Mapping[str, str]) -> Callable[[Any, Row], str]:
        return lambda code, _row: labels.get(code, code)

    def field(name: str, row: Row) -> str:
        return Label("the whole record").text(lang) if name == "*" else field_name(row["kind"], name)

    def event(action: str, row: Row) -> str:
        return format_entry(orjson.loads(row["more"]) | {"act": action}, lang, field_name, titles)

    formatters: dict[str, Callable[[Any, Row], str]] = {
        **dict.fromkeys(("id", "seq"), lambda number, _row: str(number)),  # a spreadsheet rounds long numbers
        **dict.fromkeys(("at", "since", "created_at", "decided_at"), lambda time, _row: at(time, lang)),
        **dict.fromkeys(("signed_on", "last_day", "disabled"), lambda cell, _: format_value(cell, {}, lang)),
        **dict.fromkeys(("side", "correct_at"), lambda side, _row: system_name(side, lang)),
        "kind": lambda kind, _row: kind_name(kind, lang, titles),
        "key": lambda key, _row: format_key(key, lang),
        "actor": lambda actor, _row: actor_name(actor, lang),
        "decided_by": lambda name, _row: decider(name, lang),
        "reason": lambda reason, _row: delivery_reason(reason, lang),
        "state": label(_STATES[what][lang] if what in _STATES else {}),
        "how": label(RESOLUTION_LABELS[lang]),
        "role": label(ROLE_LABELS[lang]),
        "field": field,
        "act": event,
    }
    names = [name for name in HEADERS[what] if name in exported.columns]

    def convert(cells: list[Any]) -> list[Any]:
        row = dict(zip(exported.columns, cells, strict=True))
        return [
            formatters[name](row[name], row) if name in formatters and row[name] is not None else row[name]
            for name in names
        ]

    headers = tuple(HEADERS[what][name].text(lang) for name in names)
    return ExportResult(headers, [convert(cells) for cells in exported.rows], exported.more)
