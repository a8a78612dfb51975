"""Fields held because their system's shape has changed.

The value last known stays, and nothing of the field is carried; everything else of the record goes on. A hold
ends when the field is back, when the mapping says another thing of it, or by a person's word.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from medmost.domain.record import Fields, Reading, Side
from medmost.mapping.drift.classify import Finding
from medmost.mapping.drift.lost_values import lost_member
from medmost.mapping.language import FieldRule, RowField
from medmost.store.controls import drift
from medmost.store.controls.drift import Drifted
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.guards import held_releases, missing_fields
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.schema_profiles import Where
from medmost.sync.pairs.unit_of_work import UnitOfWork


def record_finding(work: UnitOfWork, where: Where, found: Finding) -> None:
    """Records a finding once.

    Where it breaks something its field is held from this page on and a person is called.
    """
    side, kind = where
    breaking = found.risk == "breaking"
    held = found.field in work.context.watch.held.get(where, frozenset())
    if breaking and held and drift.holds(work.tx, side.value, kind, found.field):
        return  # else the transaction that held it was rolled back, and it is recorded again
    one = Drifted(
        id=0, system=side.value, kind=kind, field=found.field, at=found.at, what=found.what, risk=found.risk,
        moved_to=found.to, formats=",".join(found.formats), place=place_told(work.context, kind, side,
        found.field),
        found_at=work.now,
    )  # fmt: skip
    if not drift.find(work.tx, one):
        if breaking:  # another process was first
            work.context.watch.hold(where, found.field)
        return
    work.note("drift", f"{found.code} {side.value} {kind} {found.field or found.at}")
    if breaking:
        work.context.watch.hold(where, found.field)
        work.emit_event("drift", side.value, kind, found.code)
        _read_again(work, where)


def place_told(context: Context, kind: str, side: Side, field: str) -> str:
    """Returns what the mapping says of a field at a side; a finding ends once that is another thing."""
    name, _, row = field.partition("[].")
    rule: RowField | None = next(
        (one for one in context.mappings[kind].rule.fields if one.name == name), None
    )
    if row and isinstance(rule, FieldRule):
        rule = next((one for one in rule.rows if one.name == row), None)
    if rule is None:
        return ""
    return msgspec.json.encode([rule.place(side), rule.codes, *([rule.words] if rule.words else [])]).decode()


def _read_again(work: UnitOfWork, where: Where) -> None:
    """Records that were unreadable for the field's sake before it was held."""
    side, kind = where
    query = "SELECT id FROM pair WHERE kind = ? AND state = 'invalid' ORDER BY id LIMIT 1000"
    ids = [row[0] for row in work.tx.execute(query, (kind,))]
    work.load(ids)
    for id_ in ids:
        state = work.rows[id_].pair.side(side)
        if state.problems and (doc := state.doc) is not None:
            reading = work.context.mappings[kind].read(side, doc)
            kept = withheld(work.context, where, reading, work.rows[id_])
            state.problems, state.now = kept.problems, (None if kept.problems else kept.fields)
            replan(work, work.rows[id_])


def withheld(context: Context, where: Where, reading: Reading, row: PairRow) -> Reading:
    """Returns a reading in which held fields have their last known values."""
    held, state = context.watch.held.get(where, frozenset()), row.pair.side(where[0])
    # what comes back without one is believed
    kept = context.watch.kept(where, state.ref) - set(state.unshown)
    if state.sent is not None:
        kept -= state.sent.fields.keys()  # else we have emptied it
    if not held and not kept:
        return reading
    known = state.now or state.settled or {}
    wrong = {problem.field.split("[")[0] for problem in reading.problems}

    def gone(name: str) -> bool:
        return lost_member(known.get(name), reading.fields.get(name)) is not None

    lost = {
        name
        for name in held
        if name in known and (reading.fields.get(name) is None or name in wrong or gone(name))
    }
    lost |= {name for name in kept - wrong if gone(name)}
    if not lost:
        return reading
    problems = tuple(one for one in reading.problems if one.field.split("[")[0] not in lost)
    return Reading({**reading.fields, **{name: known[name] for name in lost}}, problems)


def withhold(context: Context, seen: MappedObservation, row: PairRow) -> None:
    """Does the same for an observation whose pair is known: the indexes follow."""
    o = seen.observation
    if seen.reading is None:
        return
    kept = withheld(context, (o.side, o.kind), seen.reading, row)
    if kept is seen.reading:
        return
    kind = context.mappings[o.kind].kind
    seen.reading = kept
    seen.key_index = context.key_index(kind, kept.fields)
    seen.patient_index = context.patient_index(kind, kept.fields) or row.patient_index


def unshown_values(work: UnitOfWork, row: PairRow, side: Side) -> Fields:
    """Returns the values last known of fields that a side shows no more, not even under a new name.

    Whoever replaces the record sends them along: the system may take a document without them for an emptying.
    """
    where, state, watch = (side, row.pair.kind), row.pair.side(side), work.context.watch
    held = watch.held.get(where, frozenset())
    names = set(watch.kept(where, state.ref)) - held
    if held:
        names |= {
            one.field
            for one in drift.standing(work.tx)
            if (one.system, one.kind, one.what) == (*where, "lost")
        }
    known = state.now or {}
    return {name: known[name] for name in names if known.get(name) is not None}


def must_wait(context: Context, kind: str, side: Side, op: str) -> bool:
    """Tells whether this write must wait: a new record would be incomplete, or the patient cannot be seen."""
    held = context.watch.held.get((side, kind))
    return held is not None and (op == "create" or context.mappings[kind].kind.patient in held)


def release_fields(work: UnitOfWork, found: Sequence[Drifted], by: str) -> None:
    """Findings that are over: their fields are carried again, records met meanwhile are read afresh."""
    drift.end(work.tx, [one.id for one in found], by, work.now)
    for one in found:
        where = Side(one.system), one.kind
        if one.risk == "breaking":
            work.context.watch.let_go(where, one.field)
            work.context.watch.back.pop((*where, one.field), None)
            code = f"MM-DRIFT-{one.what.upper()}"
            if one.found_at == work.now:  # a single odd record in a page of right ones: nobody is called
                work.drop_event("drift", one.system, one.kind, code)
            else:
                work.emit_event("drift-ok", one.system, one.kind, code)
        work.note("drift-ended", f"{one.system} {one.kind} {one.field or one.at} {by}")
    for one in found:  # once none of them holds the field any more
        if one.risk == "breaking":
            since = work.now if one.found_at == work.now else drift.gone_since(work.tx, one)
            held_releases.begin(work, Side(one.system), one.kind, one.field, since)


def reload_holds(tx: Transaction, context: Context) -> None:
    """Learns what other processes have found or let go of since."""
    held: dict[Where, frozenset[str]] = {}
    for one in drift.standing(tx):
        if one.risk == "breaking" and one.kind in context.mappings:
            where = Side(one.system), one.kind
            held[where] = held.get(where, frozenset()) | {one.field}
    context.watch.held = held


def load_watch(work: UnitOfWork) -> None:
    """Holds at start the fields that were held, unless the mapping says another thing of them now."""
    answered = []
    for one in drift.standing(work.tx):
        side = Side(one.system)
        if (
            one.kind in work.context.mappings
            and place_told(work.context, one.kind, side, one.field) == one.place
        ):
            if one.risk == "breaking":
                work.context.watch.hold((side, one.kind), one.field)
        else:
            answered.append(one)
    drift.end(work.tx, [one.id for one in answered], "mapping", work.now)
    for one in answered:
        if one.risk == "breaking":
            work.context.watch.let_go((Side(one.system), one.kind), one.field)
            work.emit_event("drift-ok", one.system, one.kind, f"MM-DRIFT-{one.what.upper()}")
            missing_fields.accept_missing(work, (Side(one.system), one.kind), one.field)
    if answered:
        work.commit(ended=[f"{one.system} {one.kind} {one.field}" for one in answered])
