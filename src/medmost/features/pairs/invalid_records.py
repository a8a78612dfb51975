"""Records that could not be read, grouped by cause, with what came and what could be done."""

from __future__ import annotations

import re
from typing import Any, Final

from msgspec import UNSET

from medmost.app import App
from medmost.domain.kinds import Style
from medmost.domain.record import BOTH, Problem, Side
from medmost.domain.states import PairState
from medmost.features.common.service import field_title, known_kinds, masked_key
from medmost.features.pairs.schemas import ListCauses, ProposedChange, UnreadCause, UnreadRecord
from medmost.mapping.amendments import Amendment
from medmost.mapping.compiler import KindMapping
from medmost.mapping.language import FieldRule, RowField
from medmost.mapping.preview import found_at
from medmost.store.controls import drift
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.engine.mapping_amendments import amendments

MOST_READ: Final = 5000
"""Records that are looked at, the oldest first."""
MOST_REFS: Final = 200
MOST_SHOWN: Final = 5
_ROW: Final = re.compile(r"(\w+)\[(\d+)\]\.(\w+)")


async def list_causes(app: App, request: ListCauses) -> list[UnreadCause]:
    """Returns each cause with its records."""
    kinds = known_kinds(app, request.kind or None)

    def look(tx: Transaction) -> list[UnreadCause]:
        moved = {
            (one.system, one.kind, one.field): one.moved_to
            for one in drift.standing(tx)
            if one.what == "renamed"
        }
        found: dict[tuple[str, ...], UnreadCause] = {}
        ids = pairs.ids_in_states(tx, kinds, [PairState.INVALID], MOST_READ, 0)
        for start in range(0, len(ids), pairs.READ_BATCH_SIZE):
            part = pairs.by_ids(tx, app.context.cipher, ids[start : start + pairs.READ_BATCH_SIZE])
            for row in part.values():
                for side in BOTH:
                    for problem in row.pair.side(side).problems:
                        _add(app, found, row, side, problem, request.values)
        unknown, changes = drift.unknown_codes(tx), amendments(tx)
        for (side_name, kind, field, *_), cause in found.items():
            cause.moved_to = moved.get((side_name, kind, field), "")
            cause.proposed = _proposed(changes, cause)
            if cause.code:
                other = (Side(side_name).other.value, kind, field)
                cause.new_codes = [met.code for met in unknown if (met.system, met.kind, met.field) == other]
        return sorted(found.values(), key=lambda cause: -cause.count)

    return await app.database.read(look)


def _add(
    app: App, found: dict[tuple[str, ...], UnreadCause], row: PairRow, side: Side, problem: Problem,
    values: bool,
) -> None:  # fmt: skip
    """Puts a record under its cause."""
    kind, state = row.pair.kind, row.pair.side(side)
    mapping = app.context.mappings[kind]
    field = _ROW.sub(r"\1[].\3", problem.field)
    came = wire_value(mapping, side, problem.field, state.doc)
    is_code = problem.reason == "unknown_code" and isinstance(came, str | int)
    code = str(came) if is_code else ""
    cause = found.setdefault(
        (side.value, kind, field, problem.reason, code or problem.value_class),
        UnreadCause(
            side=side.value, kind=kind, field=field, title=field_title(app, kind, field.partition("[]")[0]),
            reason=problem.reason, value_class=problem.value_class, allowed=problem.allowed, count=0,
            code=code, codes=_meanings(mapping, side.other, field) if code else {},
            ordered=_moves_forward(mapping, field),
        ),
    )  # fmt: skip
    cause.count += 1
    if state.ref and len(cause.refs) < MOST_REFS:
        cause.refs.append(state.ref)
    if len(cause.rows) < MOST_SHOWN:
        shown = came if values else UNSET
        cause.rows.append(
            UnreadRecord(pair=row.pair.id, ref=state.ref, key=masked_key(app, row), value=shown)
        )


def _rule(mapping: KindMapping, field: str) -> tuple[FieldRule | None, RowField | None]:
    """Returns a field, and its member where ``list[].row`` or ``list[3].row`` names one."""
    name, _, row = re.sub(r"\[\d*\]\.", "[].", field).partition("[].")
    rule = next((rule for rule in mapping.rule.fields if rule.name == name), None)
    return rule, next((inner for inner in rule.rows if inner.name == row), None) if rule and row else None


def wire_value(mapping: KindMapping, side: Side, field: str, doc: Any) -> Any:
    """Returns what a system shows for a field; None where it shows nothing."""
    rule, inner = _rule(mapping, field)
    place = rule.place(side) if rule else None
    shown = found_at(place, doc)[1] if place is not None and isinstance(doc, dict) else None
    if (found := _ROW.fullmatch(field)) is None:
        return shown
    there, number = inner.place(side) if inner else None, int(found[2])
    if there is None or not isinstance(shown, list) or number >= len(shown):
        return None
    return found_at(there, shown[number])[1] if isinstance(shown[number], dict) else shown[number]


def _meanings(mapping: KindMapping, side: Side, field: str) -> dict[str, str]:
    """Returns what a system writes for each code of a field, with what people call it."""
    rule, inner = _rule(mapping, field)
    known = inner or rule
    if known is None:
        return {}
    return {str(shown.wire(side)[0]): str(shown.wire(Side.GOSUSLUGI)[0]) for shown in known.codes.values()}


def _moves_forward(mapping: KindMapping, field: str) -> bool:
    rule, inner = _rule(mapping, field)
    return rule is not None and inner is None and rule.style is Style.FORWARD


def _proposed(changes: list[Amendment], cause: UnreadCause) -> ProposedChange | None:
    """Returns the change that waits for a second person and would let these records through."""
    here = (cause.side, cause.kind, cause.field)
    for one in changes:
        mends = one.value == cause.code if one.what == "code" else bool(cause.moved_to)
        if not one.holds and mends and (one.side.value, one.kind, one.field) == here:
            return ProposedChange(means=one.means or one.value, by=one.by)
    return None
