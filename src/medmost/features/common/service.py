"""Helpers for services: argument validation, journal entries, record keys and localized titles."""

from typing import Any, Final

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.values import parse
from medmost.features.daily_work.tasks.grouping import with_owned_tasks
from medmost.i18n.names import kind_label, kind_name
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import FieldRule
from medmost.store.filters import RecordFilter
from medmost.store.history import journal
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.translation import Message
from medmost.translation import gettext as _

SUMMARY_FIELDS: Final = {
    "visit": ("speciality_name", "starts_at"),
    "result": ("title", "issued_at"),
    "vaccination": ("infection", "date"),
    "request": ("service_name", "submitted_at"),
    "schedule": ("speciality_name", "doctor_last_name"),
    "slot": ("starts_at",),
    "organization": ("short_name",),
}
"""The fields of each kind that distinguish the records of one patient."""


def resolve_kinds(app: App, kind: str | None) -> list[str]:
    """Return a list of all kinds, or of only `kind` if it is given.

    `kind` can be a name or a title.

    Raises:
        Fatal: MM-CLI-KIND if the kind is unknown.
    """
    if kind is None:
        return list(app.context.mappings)
    name = kind if kind in app.context.mappings else _kind_by_title(app, kind)
    if name is None:
        allowed = ", ".join(app.context.mappings)
        raise Fatal("MM-CLI-KIND", _(t"no such data type: {kind}; expected one of {allowed}"))
    return [name]


def _kind_by_title(app: App, title: str) -> str | None:
    """Return the kind with this title in Russian or English, singular or plural, or None."""
    normalized = title.strip().casefold()
    for name, mapping in app.context.mappings.items():
        titles = {mapping.kind.title_ru, mapping.kind.title_en, kind_name(name, "ru"), kind_name(name, "en")}
        if normalized in {candidate.casefold() for candidate in titles}:
            return name
    return None


def build_record_filter(
    app: App, clinic: str | None, assigned_to: str | None, older: float | None = None
) -> RecordFilter:
    """Build a filter for a list. `older` is the minimum time that a row has been waiting, in hours."""
    now = app.context.clock.now()
    cutoff = None if older is None else now - older * 3600
    return with_owned_tasks(RecordFilter(clinic=clinic or "", assigned_to=assigned_to, older=cutoff, now=now))


async def deliver(app: App) -> None:
    """Wake the delivery workers. If the engine is not running, send the due deliveries before returning."""
    app.wakeup.notify("deliver.gosuslugi", "deliver.emias")
    if not app.engine.running:
        await app.engine.run_until_idle()


def append_journal_entry(tx: Transaction, app: App, entry: dict[str, Any]) -> None:
    """Append an entry to the journal with the current time."""
    journal.append(tx, app.context.writer, app.context.clock.now(), entry, [])


def parse_record_key(kind: Kind, text: str) -> str:
    """Parse a record key that a user entered.

    The parts of the key are separated by `|`. A policy number is accepted in any supported format.
    """
    parts = [part.strip() for part in text.split("|")]
    if "policy_number" in kind.key and len(parts) >= len(kind.key):
        position = kind.key.index("policy_number")
        parts[position] = parse.policy_number(parts[position]) or parts[position]
    return "\x1f".join(parts)


def masked_key(app: App, row: PairRow) -> str:
    """Return the record's key, masked so that it does not identify a patient."""
    return app.context.kind(row.pair.kind).masked_key(available_fields(app, row))


def available_fields(app: App, row: PairRow) -> Fields:
    """Return the field values that are available to identify a record, from either system.

    If a side has no valid current values, use the fields of its document that could be parsed, then its
    baseline, and then the other system's values.
    """
    merged: Fields = {}
    for side in BOTH:
        state = row.pair.side(side)
        if state.current:
            return state.current | merged
        valid_fields = app.context.mappings[row.pair.kind].read(side, state.doc).fields if state.doc else {}
        for fields in (valid_fields, state.baseline or {}):
            merged = {name: value for name, value in fields.items() if value is not None} | merged
    return merged


def _field_rules(app: App, kind: str) -> tuple[FieldRule, ...]:
    mapping = app.context.mappings.get(kind)
    return mapping.rule.fields if isinstance(mapping, KindMapping) else ()


def kind_title(app: App, kind: str) -> dict[str, str]:
    """Return the kind's title from its mapping, keyed by language."""
    definition = app.context.declared_kind(kind)
    return {"ru": definition.title_ru, "en": definition.title_en}


def kind_heading(app: App, kind: str) -> Message:
    """Return the name under which the console's pages list a kind."""
    return kind_label(kind, {kind: app.context.declared_kind(kind).title})


def field_title(app: App, kind: str, field: str) -> dict[str, str]:
    """Return the field's title, keyed by language. Fall back to its name if no mapping defines it."""
    if field == "*":
        return _("the whole record").as_dict()
    mapping = app.context.mappings.get(kind)
    return {lang: mapping.kind.title_of(field, lang) if mapping else field for lang in ("ru", "en")}


def field_titles(app: App, kind: str) -> dict[str, dict[str, str]]:
    """Return the titles of all fields of a kind, keyed by field name and language."""
    return {rule.name: {"ru": rule.title.ru, "en": rule.title.en} for rule in _field_rules(app, kind)}


def record_summary(app: App, row: PairRow, *, study_date: bool = False) -> list[str]:
    """Return the values that distinguish a record from its patient's others.

    With `study_date`, a result is dated by its study, instead of by its issue as the citizen sees it.
    """
    fields = available_fields(app, row)
    code_labels = coded_value_labels(app, row.pair.kind)
    if study_date or not fields.get("issued_at"):
        fields = fields | {"issued_at": fields.get("taken_at")}

    def text(name: str) -> Any:
        return code_labels.get(name, {}).get(str(fields[name]), fields[name])

    return [str(text(name)) for name in SUMMARY_FIELDS.get(row.pair.kind, ()) if fields.get(name)]


def coded_value_labels(app: App, kind: str) -> dict[str, dict[str, str]]:
    """Return the labels that Gosuslugi displays for coded values, keyed by field and canonical code."""
    return {
        rule.name: {code: str(code_rule.wire(Side.GOSUSLUGI)[0]) for code, code_rule in rule.codes.items()}
        for rule in _field_rules(app, kind)
        if rule.codes
    }
