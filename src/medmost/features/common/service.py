"""What every operation shares: how it looks, and how it says that a request is wrong."""

from __future__ import annotations

from typing import Any

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.values import parse
from medmost.i18n.names import kind_name
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import FieldRule
from medmost.store.filters import Narrowing
from medmost.store.history import journal
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction


def known_kinds(app: App, kind: str | None) -> list[str]:
    """All kinds, or the one that was named. Raises Fatal for an unknown one."""
    if kind is None:
        return list(app.context.mappings)
    known = kind if kind in app.context.mappings else _kind_titled(app, kind)
    if known is None:
        allowed = ", ".join(app.context.mappings)
        raise Fatal(
            "MM-CLI-KIND",
            f"Нет такого типа данных: {kind}; есть {allowed}",
            f"no data type {kind}; there are {allowed}",
        )
    return [known]


def _kind_titled(app: App, title: str) -> str | None:
    """Returns the kind that people call so, in either language and number."""
    wanted = title.strip().casefold()
    for name, mapping in app.context.mappings.items():
        titles = {mapping.kind.title_ru, mapping.kind.title_en, kind_name(name, "ru"), kind_name(name, "en")}
        if wanted in {one.casefold() for one in titles}:
            return name
    return None


def narrowing(app: App, clinic: str | None, assigned_to: str | None, older: float | None = None) -> Narrowing:
    """Returns what a list is narrowed by. `older`: hours that its rows have waited at least."""
    now = app.context.clock.now()
    before = None if older is None else now - older * 3600
    return Narrowing(clinic=clinic or "", assigned_to=assigned_to, older=before, now=now)


async def deliver(app: App) -> None:
    """Wakes whoever delivers. Where medmost does not run, delivers what is due before it returns."""
    app.bell.ring("deliver.gosuslugi", "deliver.emias")
    if not app.engine.running:
        await app.engine.run_until_idle()


def note(tx: Transaction, app: App, entry: dict[str, Any]) -> None:
    """Puts an act into the journal."""
    journal.append(tx, app.context.writer, app.context.clock.now(), entry, [])


def typed_key(kind: Kind, text: str) -> str:
    """Reads the key of a record as a person types it: `|` between parts, a policy number in any form."""
    parts = [part.strip() for part in text.split("|")]
    if "policy_number" in kind.key and len(parts) == len(kind.key):
        place = kind.key.index("policy_number")
        parts[place] = parse.policy_number(parts[place]) or parts[place]
    return "\x1f".join(parts)


def masked_key(app: App, row: PairRow) -> str:
    """Returns the key of a record so that it names nobody."""
    return app.context.kind(row.pair.kind).masked_key(known_fields(app, row))


def known_fields(app: App, row: PairRow) -> Fields:
    """Returns what a record can be named by, as either system shows it.

    Of a record that could not be read: the fields that fit, then those as they were when last level, then
    the other system's.
    """
    known: Fields = {}
    for side in BOTH:
        state = row.pair.side(side)
        if state.now:
            return state.now | known
        fitting = app.context.mappings[row.pair.kind].read(side, state.doc).fields if state.doc else {}
        for fields in (fitting, state.settled or {}):
            known = {name: value for name, value in fields.items() if value is not None} | known
    return known


def _rules(app: App, kind: str) -> tuple[FieldRule, ...]:
    mapping = app.context.mappings.get(kind)
    return mapping.rule.fields if isinstance(mapping, KindMapping) else ()


def kind_title(app: App, kind: str) -> dict[str, str]:
    """A kind as its mapping calls it in both languages."""
    known = app.context.mappings[kind].kind
    return {"ru": known.title_ru, "en": known.title_en}


def field_title(app: App, kind: str, field: str) -> dict[str, str]:
    """A field as its mapping calls it in both languages; its own name where no mapping knows it."""
    if field == "*":
        return {"ru": "вся запись", "en": "the whole record"}
    mapping = app.context.mappings.get(kind)
    return {lang: mapping.kind.title_of(field, lang) if mapping else field for lang in ("ru", "en")}


def field_titles(app: App, kind: str) -> dict[str, dict[str, str]]:
    """Every field of a kind as its mapping calls it."""
    return {rule.name: {"ru": rule.title.ru, "en": rule.title.en} for rule in _rules(app, kind)}


def code_words(app: App, kind: str) -> dict[str, dict[str, str]]:
    """Field -> canonical code -> how Gosuslugi words it for people."""
    return {
        rule.name: {code: str(told.wire(Side.GOSUSLUGI)[0]) for code, told in rule.codes.items()}
        for rule in _rules(app, kind)
        if rule.codes
    }
