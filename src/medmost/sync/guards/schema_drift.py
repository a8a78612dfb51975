"""Notices that a system has renamed, lost or retyped a field, and holds that field alone (rule: held-field).

Each page is judged before it is absorbed, so that the page which shows the change is already treated
accordingly. A held field keeps the value last known: nothing is emptied at the other side because a field
vanished.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Hashable, Sequence
from typing import NamedTuple

import msgspec

from medmost.domain.record import Doc, Fields, Problem, Side, SideState
from medmost.mapping.drift.classify import (
    LEARNED,
    LEAST_RUN,
    Finding,
    What,
    formats_for,
    is_lost,
    lacking,
    look,
    look_at_types,
    places_of,
    unknown_places,
)
from medmost.mapping.drift.cleared_fields import Emptyings
from medmost.mapping.drift.lost_values import ROWS, Loss, losses, lost_member, value_at
from medmost.mapping.drift.profile import Profile, Shape, places
from medmost.mapping.language import FieldRule, KindRule
from medmost.mapping.preview import wire_at
from medmost.store.controls import drift
from medmost.store.controls.drift import Drifted
from medmost.store.records.pairs import PairRow
from medmost.sync.guards import missing_fields
from medmost.sync.guards.held_fields import record_finding, release_fields
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.schema_profiles import Where
from medmost.sync.pairs.unit_of_work import UnitOfWork

KEEP_RECORDS, KEEP_SECONDS = 500, 30.0
"""What was counted is written down after so many records, or after so long."""
UNFIT_RUN = 5
"""So many different records in a row whose value does not fit mean that the system has changed."""
REMEMBERED = 20
"""Records that lost a field, at most, that are asked whether it is back."""
PROOF_RUN = 3
"""Different records in a row that show a held field again before it is let go."""
_decode = msgspec.json.Decoder(Shape).decode
_ROW = re.compile(r"(\w+)\[(\d+)\]\.(\w+)")


def check_schema(work: UnitOfWork, seen: Sequence[MappedObservation]) -> None:
    """Compares a page with the form that its kind had so far, and holds fields that have changed.

    What a side asks for is left out: medmost writes those records itself, and nobody could show one again.
    """
    groups: dict[Where, list[MappedObservation]] = {}
    for one in seen:
        o = one.observation
        if o.doc is not None:
            groups.setdefault((o.side, o.kind), []).append(one)
    for where, part in groups.items():
        if where[0] not in work.context.kind(where[1]).asks:
            _judge(work, where, part)


def _judge(work: UnitOfWork, where: Where, part: list[MappedObservation]) -> None:
    side, rule = where[0], work.context.mappings[where[1]].rule
    profile = _profile(work, where)
    docs = [one.observation.doc or {} for one in part]
    own = _own_members(work, where)
    before = [(one, known) for one in part if (known := _known(work, one)) is not None]
    lost = _losses(work, where, profile, before)
    told, new = profile.meet(docs, work.context.watch.sections(where, rule))
    for one, loss in lost:
        _judge_loss(work, where, one, loss)
    _count_emptyings(work, where, profile, before, lost)
    moved = _moved_to(work, where) if new else frozenset()
    for signature, doc in new.items():
        for found in look(rule, side, profile.shape, own, doc, profile.known[signature], moved):
            record_finding(work, where, found)
    doubtful = [
        (doc, places(doc))
        for one, doc in zip(part, docs, strict=True)
        if one.reading and one.reading.problems
    ]
    for doc, shown in [*profile.types(docs), *doubtful]:
        for found in look_at_types(rule, side, profile.shape, doc, shown):
            record_finding(work, where, found)
    _count_missing(work, where, profile, part, told, lost)
    _count_unfit(work, where, rule, part)
    if work.context.watch.held.get(where):
        _see_returned(work, where, part)
    _keep(work, where, profile)


def _profile(work: UnitOfWork, where: Where) -> Profile:
    watch = work.context.watch
    if where not in watch.profiles:
        body = drift.shape(work.tx, where[0].value, where[1])
        watch.profiles[where] = Profile(_decode(body) if body is not None else None)
        watch.kept_at[where] = work.now
    return watch.profiles[where]


def _keep(work: UnitOfWork, where: Where, profile: Profile) -> None:
    counted, watch = profile.fresh.total(), work.context.watch
    young, doubts = profile.shape.records < KEEP_RECORDS, missing_fields.missing_refs(watch, where)
    due = young or counted >= KEEP_RECORDS or work.now - watch.kept_at[where] >= KEEP_SECONDS
    if not due and doubts == profile.shape.doubts:
        return
    profile.settle()
    profile.shape.doubts = doubts
    watch.kept_at[where] = work.now
    drift.save_shape(work.tx, where[0].value, where[1], msgspec.json.encode(profile.shape))


def judge_after_write(work: UnitOfWork, row: PairRow, seen: MappedObservation) -> None:
    """Doubts a field that our write held and that the record does not show afterwards: nobody has emptied it.

    Whether the system keeps it and shows it no more is doubted (`sync.guards.missing_fields`); in between
    nothing of it is carried.
    """
    o, reading = seen.observation, seen.reading
    state = row.pair.side(o.side)
    if o.side in work.context.kind(o.kind).asks:
        return
    if state.sent is None or state.sent.op == "delete" or o.version <= state.version or reading is None:
        return
    wrote = {**(state.now or {} if state.sent.op == "put" else {}), **state.sent.fields}
    lost = [name for name, value in wrote.items() if value is not None and reading.fields.get(name) is None]
    if not lost or reading.problems:
        return
    where = o.side, o.kind
    profile, held = _profile(work, where), work.context.watch.held.get(where, frozenset())
    moved = {
        loss.field.name: loss
        for loss in _losses_of(work, where, profile, o.doc or {}, (wrote, reading.fields), state)
        if loss.to
    }
    for field in lost:
        rule = _rule(work, o.kind, field)
        if field in held or rule.rows or not places_of(rule, o.side):
            continue
        if field in moved:  # the system keeps what we wrote under another name
            _judge_loss(work, where, seen, moved[field])
            continue
        refs = work.context.watch.doubts.setdefault((*where, field), set())
        if not refs and not missing_fields.never_missed(profile.shape, places_of(rule, o.side)):
            profile.shape.asked.append(field)
        refs.add(o.ref)
        if len(refs) >= LEAST_RUN and field in state.unkept:  # no person empties a field by a write of ours
            record_finding(work, where, _gone(rule, o.side, seen))
        else:
            _miss(work, where, profile, rule, {o.ref}, seen)
    _ask_others(work, where, profile)
    _keep(work, where, profile)


# -------------------------------------------------------- values that a record had and does not show any more
class Known(NamedTuple):
    """What a record showed when it was seen last; `fields` are without those that we have emptied since."""

    fields: Fields
    state: SideState


def _losses(
    work: UnitOfWork, where: Where, profile: Profile, before: list[tuple[MappedObservation, Known]]
) -> list[tuple[MappedObservation, Loss]]:
    """Returns the values that records have lost since they were seen last, without those that we emptied."""
    found = []
    for one, known in before:
        if one.reading is None or one.reading.problems:
            continue
        doc, fields = one.observation.doc or {}, (known.fields, one.reading.fields)
        found += [(one, loss) for loss in _losses_of(work, where, profile, doc, fields, known.state)]
    return found


def _losses_of(
    work: UnitOfWork,
    where: Where,
    profile: Profile,
    doc: Doc,
    fields: tuple[Fields, Fields],
    before: SideState,
) -> list[Loss]:
    """Returns what one record has lost. `fields`: as they were known, and as it shows them now."""
    (side, kind), (known, shown) = where, fields
    other = [(value, shown.get(name)) for name, value in known.items() if value != shown.get(name)]
    if all(lost_member(*values) is None for values in other):
        return []
    rule, shape = work.context.mappings[kind].rule, profile.shape
    recent = {one.at for one in drift.standing(work.tx) if one.what == "new" and _of(one, where)}
    unknown = frozenset(unknown_places(rule, side, shape, _own_members(work, where), places(doc)))
    learned = shape.records >= LEARNED  # before, a place may be unknown though others have it
    return losses(rule, side, known, shown, before.doc, doc, unknown if learned else (), recent | unknown)


def _own_members(work: UnitOfWork, where: Where) -> frozenset[str]:
    """Returns the members of a record that belong to the exchange itself, not to the record's data."""
    rule = work.context.mappings[where[1]].rule
    return work.context.own_members[where[0]] | {name for name in (rule.moved_from, rule.moved_to) if name}


def _known(work: UnitOfWork, one: MappedObservation) -> Known | None:
    """Returns what this record showed before; None where it was not known, or a newer version is."""
    o = one.observation
    if work.late:
        work.alias(o.kind, o.side, o.ref)
    row = work.laid_out(o.kind, o.side, o.ref)
    state = row.pair.side(o.side) if row is not None else None
    if state is None or state.ref != o.ref or o.version < state.version:
        return None
    fields = state.settled if state.now is None and state.problems else state.now
    if fields is None:
        return None
    if state.sent is not None:
        fields = {name: value for name, value in fields.items() if name not in state.sent.fields}
    return Known(fields, state)


def _judge_loss(work: UnitOfWork, where: Where, one: MappedObservation, loss: Loss) -> None:
    """Holds a field that has moved to another place, or that a record lost though nobody changed it."""
    o, name = one.observation, loss.field.name
    if not loss.to and (loss.emptied or not _same_version(work, one, loss)):
        return
    refs = work.context.watch.doubts.setdefault((*where, name), set())
    if len(refs) < REMEMBERED:
        refs.add(o.ref)  # asked before the field counts as returned
    what: What = "renamed" if loss.to else "lost"
    record_finding(work, where, Finding(what=what, risk="breaking", field=name, at=loss.at, to=loss.to))
    called_safe = [
        one
        for one in drift.standing(work.tx)
        if one.what == "new" and one.at == loss.to.removesuffix("[]") and _of(one, where)
    ]
    drift.end(work.tx, [one.id for one in called_safe], "renamed", work.now)


def _count_emptyings(
    work: UnitOfWork,
    where: Where,
    profile: Profile,
    before: list[tuple[MappedObservation, Known]],
    lost: list[tuple[MappedObservation, Loss]],
) -> None:
    """Holds a field that more records lose of late than people ever emptied (rule: many-emptied-fields)."""
    gone: dict[str, dict[str, Loss]] = {}
    for one, loss in lost:
        if not loss.to:
            gone.setdefault(loss.field.name, {})[one.observation.ref] = loss
    had: Counter[str] = Counter()
    changed = set()
    for one, known in before:
        if known.state.version != one.observation.version:
            changed.add(one.observation.ref)
            had.update([name for name, value in known.fields.items() if value not in (None, "", [])])
    for name, number in had.items():
        counted = profile.shape.emptyings.setdefault(name, Emptyings())
        counted.add(number, len(changed & gone.get(name, {}).keys()), work.now)
    for name, losses_ in gone.items():
        if name in profile.shape.emptyings and profile.shape.emptyings[name].by_system():
            work.context.watch.doubts.setdefault((*where, name), set()).update(list(losses_)[:REMEMBERED])
            at = next(iter(losses_.values())).at
            record_finding(work, where, Finding(what="lost", risk="breaking", field=name, at=at))


def _same_version(work: UnitOfWork, one: MappedObservation, loss: Loss) -> bool:
    """Returns whether the version that we know did show the value: then it is the system that has changed."""
    row = work.laid_out(one.observation.kind, one.observation.side, one.observation.ref)
    state = row.pair.side(one.observation.side) if row is not None else None
    return (
        state is not None
        and state.version == one.observation.version
        and value_at(state.doc, loss.at) is not None
    )


def _moved_to(work: UnitOfWork, where: Where) -> frozenset[str]:
    """Returns the new places that hold the values of known fields; they may not be called safe."""
    return frozenset(
        one.moved_to.removesuffix("[]") for one in drift.standing(work.tx) if one.moved_to and _of(one, where)
    )


def _of(one: Drifted, where: Where) -> bool:
    return (one.system, one.kind) == (where[0].value, where[1])


# ---------------------------------------------------------------- fields that are not there, or do not fit
def _count_missing(
    work: UnitOfWork,
    where: Where,
    profile: Profile,
    part: list[MappedObservation],
    told: list[Hashable],
    lost: list[tuple[MappedObservation, Loss]],
) -> None:
    side, kind = where
    watch, held = work.context.watch, work.context.watch.held.get(where, frozenset())
    lacks = [lacking(work.context.mappings[kind].rule, side, profile, one) for one in dict.fromkeys(told)]
    none_shows = frozenset.intersection(*lacks)
    for name in [name for name in watch.lacking if name[:2] == where and name[2] not in none_shows]:
        if name in watch.doubts and not _shown(work, part, name[2]):
            continue  # too little is learned to expect it: a record that shows it ends the doubt
        del watch.lacking[name]
        if name[2] not in held:
            missing_fields.accept_missing(work, where, name[2])
    gone: dict[str, set[str]] = {}
    for one, loss in lost:
        if not loss.to and not loss.emptied:
            gone.setdefault(loss.field.name, set()).add(one.observation.ref)
    for field in sorted((none_shows | gone.keys()) - held):
        rule = _rule(work, kind, field)
        refs = gone.get(field, set()) | {
            one.observation.ref for one in part if rule.required and field in none_shows
        }
        if not refs or (field not in none_shows and _shown(work, part, field)):
            continue  # new records that never had it say nothing: nobody has to fill in what is not required
        always = missing_fields.never_missed(profile.shape, places_of(rule, side))
        if field in gone or always:
            first = not watch.doubts.get((side, kind, field))
            watch.doubts.setdefault((side, kind, field), set()).update(refs)
            if first and not (always and profile.shape.records >= LEARNED):
                profile.shape.asked.append(field)
            if field in profile.shape.asked:
                watch.asked_at.pop((side, kind, field), None)
        _miss(work, where, profile, rule, refs, part[-1])
    _ask_others(work, where, profile)


def _ask_others(work: UnitOfWork, where: Where, profile: Profile) -> None:
    """Has other records read for a field that not every record has.

    Where all had it, the next records tell.
    """
    watch, shape = work.context.watch, profile.shape
    shape.asked = [field for field in shape.asked if watch.doubts.get((*where, field))]
    for field in shape.asked:
        if field not in watch.held.get(where, ()):
            watch.ask(where, field, frozenset(), work.now)


def _miss(
    work: UnitOfWork, where: Where, profile: Profile, rule: FieldRule, refs: set[str], last: MappedObservation
) -> None:
    """Counts records that do not show the field, and holds it after enough of them in a row."""
    name: tuple[Side, str, str] = (*where, rule.name)
    run = work.context.watch.lacking.setdefault(name, set())
    run.update(refs)
    share = profile.shape.share(places_of(rule, where[0]))
    if is_lost(share, len(run), always=name in work.context.watch.doubts):
        record_finding(work, where, _gone(rule, where[0], last))


def _shown(work: UnitOfWork, part: list[MappedObservation], field: str) -> bool:
    """Returns whether a record shows a value of the field; what cannot be read is one, a space is none."""
    places = places_of(_rule(work, part[0].observation.kind, field), part[0].observation.side)
    return any(
        wire_at(one.observation.doc, at) is not None
        for one in part
        if one.reading is None or one.reading.problems or one.reading.fields.get(field) is not None
        for at in places
    )


def _gone(rule: FieldRule, side: Side, last: MappedObservation) -> Finding:
    """Returns the finding for a lost field: it stands under another of its names now, or nowhere."""
    at, *others = places_of(rule, side)
    to = next((other for other in others if wire_at(last.observation.doc, other) is not None), "")
    return Finding(what="renamed" if to else "lost", risk="breaking", field=rule.name, at=at, to=to)


def _count_unfit(work: UnitOfWork, where: Where, rule: KindRule, part: list[MappedObservation]) -> None:
    watch, (side, kind) = work.context.watch, where
    counted = any(name[:2] == where for name in watch.unfit)
    if not counted and not any(one.reading is not None and one.reading.problems for one in part):
        return
    for one in part:
        problems = one.reading.problems if one.reading is not None else ()
        if not problems and not counted:
            continue
        wrong = {problem.field: problem for problem in problems if problem.reason != "missing"}
        for name in [name for name in watch.unfit if name[:2] == where and name[2] not in wrong]:
            del watch.unfit[name]
        for field, problem in wrong.items():
            if problem.reason == "unknown_code":
                _meet_code(work, where, one, field)
            run = watch.unfit.setdefault((side, kind, field), set())
            run.add(one.observation.ref)
            counted = True
            if len(run) >= UNFIT_RUN and field not in watch.held.get(where, frozenset()):
                _unfit(work, where, rule, one, problem)


def _unfit(work: UnitOfWork, where: Where, rule: KindRule, one: MappedObservation, problem: Problem) -> None:
    field = next((field for field in rule.fields if field.name == problem.field), None)
    if field is None or not places_of(field, where[0]):
        return
    at = places_of(field, where[0])[0]
    what, formats = (
        ("code", ()) if problem.reason == "unknown_code" else ("format", _formats(field, where, one, at))
    )
    record_finding(work, where, Finding(what=what, risk="breaking", field=field.name, at=at, formats=formats))  # type: ignore[arg-type]  # one of two words


def _formats(field: FieldRule, where: Where, one: MappedObservation, at: str) -> tuple[str, ...]:
    return formats_for(field, where[0], wire_at(one.observation.doc, at))


def _meet_code(work: UnitOfWork, where: Where, one: MappedObservation, field: str) -> None:
    """Lists a code that the dictionary does not have. Such a code is never a personal value."""
    side, kind = where
    row, doc, name = _ROW.fullmatch(field), one.observation.doc, field
    rule = _rule(work, kind, row[1] if row else field)
    place = rule.place(side)
    found, there = (wire_at(doc, place.at) if place is not None else None), None
    if row is not None:
        there = next((inner.place(side) for inner in rule.rows if inner.name == row[3]), None)
        number = int(row[2])
        found = wire_at(found[number], there.at) if there and isinstance(found, list) else None
        name = f"{row[1]}[].{row[3]}"
    if isinstance(found, str | int):
        drift.meet_code(work.tx, side.value, kind, name, str(found), work.now)
        if place is not None:
            at = place.at if there is None else f"{place.at}[].{there.at}"
            record_finding(work, where, Finding(what="code", risk="risky", field=name, at=at))


def _rule(work: UnitOfWork, kind: str, field: str) -> FieldRule:
    return next(one for one in work.context.mappings[kind].rule.fields if one.name == field)


def _see_returned(work: UnitOfWork, where: Where, part: list[MappedObservation]) -> None:
    """Ends the hold of a field that enough records show again.

    A change may reach records one by one, so that others show the field yet:
    then those that had lost it are asked.
    """
    (side, kind), watch = where, work.context.watch
    for name in sorted(watch.held.get(where, ())):
        rule, proof = _rule(work, kind, name), watch.back.setdefault((side, kind, name), set())
        ends = [one for one in drift.standing(work.tx) if _is(one, where, name)]
        at = next((one.at for one in ends if ROWS in one.at), None) or _main_place(rule, side)
        lost, still = watch.doubts.get((side, kind, name), set()), False
        for one in part:
            wrong = {problem.field for problem in one.reading.problems} if one.reading else {name}
            shown = one.reading.fields.get(name) if one.reading else None  # a space is no value
            if name in wrong or shown is None or value_at(one.observation.doc, at) in (None, "", []):
                proof.clear()
                still = still or one.observation.ref in lost
            else:
                proof.add(one.observation.ref)
        if still:
            proof.clear()
        if len(proof) < PROOF_RUN:
            continue
        if lost and not lost & proof and any(one.what in ("renamed", "lost") for one in ends):
            watch.ask(where, name, frozenset(lost), work.now)
            continue
        release_fields(work, ends, "returned")
        missing_fields.accept_missing(work, where, name)


def _main_place(rule: FieldRule, side: Side) -> str:
    place = rule.place(side)
    return "" if place is None else place.at


def _is(one: Drifted, where: Where, field: str) -> bool:
    return (one.system, one.kind, one.field) == (where[0].value, where[1], field)
