"""Takes in what a system shows of a record: finds its pair, notes what is new, plans what follows.

Whatever a system shows comes this way: by polling, webhooks, looks, migration and repair.
A page is one transaction: `absorb_list` takes a page of a list, `absorb_page` records mapped already.
`absorb_one` has the rules for a single record.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import compress
from types import MappingProxyType
from typing import Any, Final, NamedTuple, TypeVar

from medmost.domain.pairing import apply_version, reads_at_last
from medmost.domain.reassignment import end_quarantine
from medmost.domain.record import BOTH, Fields, Observation, Reading, Sent, Side, SideState
from medmost.domain.states import DeliveryState, Hold, Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records import cursors, refs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.double_entry import compare
from medmost.sync.guards import brakes, patient, schema_drift
from medmost.sync.guards.held_fields import withhold
from medmost.sync.guards.repair import relearn
from medmost.sync.inbound.find_pair import follow_moved_visit, pair_of
from medmost.sync.inbound.new_records import is_newcomer, take_in
from medmost.sync.inbound.policy_changes import follow_people
from medmost.sync.inbound.reassignment import hand_over, is_correction
from medmost.sync.pairs import slot_waits
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork, set_correlation
from medmost.sync.pairs.waits import release_children

WEBHOOK, READ = "webhook", "read"
"""The acts of a notice, and of records read one by one: something newer may be known by then."""
ASKED = "asked"
"""The act of a citizen who books or cancels through medmost."""
REPAIR = "audit.repair"
"""The act of a person's repair: here a field counts that the same version did not show before."""
LOOKED_AT, ONE_IN = 10, 50
"""So many unchanged records of a page are mapped at least, and so often one of them."""
_NO_COUNTS: Final[Mapping[tuple[Side, str], int]] = MappingProxyType({})
T = TypeVar("T")


class AbsorbResult(NamedTuple):
    """Says how many observations brought something new, and for which sides something is due now."""

    number: int
    owed: frozenset[Side] = frozenset()


def sample(unchanged: Sequence[T]) -> Sequence[T]:
    """Returns those of a page's unchanged records whose form is looked at."""
    return unchanged[:: max(1, min(ONE_IN, len(unchanged) // LOOKED_AT))]


def delivery_topics(sides: Iterable[Side]) -> list[str]:
    """Returns the names of the bells that wake the deliverers of these sides."""
    return [f"deliver.{side}" for side in sides]


def absorb_page(
    tx: Transaction,
    context: Context,
    seen: Sequence[MappedObservation],
    *,
    act: str,
    correlation: str = "",
) -> AbsorbResult:
    """Absorbs observations that are mapped already, all in one transaction.

    `act` says for the journal how they came.
    """
    context.renew_indexes(seen)
    work = UnitOfWork(tx, context, act, correlation, late=act in (WEBHOOK, READ))
    return _absorb(work, seen, _may_be_new(work, [one.observation for one in seen]), len(seen))


def absorb_list(
    tx: Transaction,
    context: Context,
    page: Sequence[Observation],
    *,
    act: str,
    correlation: str = "",
    cursor: tuple[str, str, dict[str, Any]] | None = None,
    mapped: dict[int, MappedObservation] | None = None,
    unchanged: Mapping[tuple[Side, str], int] = _NO_COUNTS,
) -> AbsorbResult:
    """Absorbs a page of a kind's list and moves the cursor in the same transaction (rule: cursor-with-page).

    `cursor` is the place in the list after this page. Most records of a list that is read again
    have not changed: their version tells so, and they are not mapped. Those that are marked as known were
    found unchanged before. So were others beside the page, which are only counted: `unchanged` has their
    number by side and kind.
    `mapped` keeps those that are, by their place in the page: on PostgreSQL a transaction may be tried again.
    """
    work = UnitOfWork(tx, context, act, correlation)
    news = _may_be_new(work, page)
    if cursor is not None:
        cursors.move_cursor(tx, *cursor)
    _count_unchanged(work, unchanged)
    seen = _map(work, page, news, {} if mapped is None else mapped)
    read = len(page) + sum(unchanged.values())
    return _absorb(work, [*seen.values()], [news[place] for place in seen], read)


def _absorb(
    work: UnitOfWork, seen: Sequence[MappedObservation], news: Sequence[bool], read: int
) -> AbsorbResult:
    """Absorbs those of `seen` that may be new; the form of all of them is looked at.

    `read`: how many records the system has shown, for the journal.
    """
    possible_news = list(compress(seen, news))
    by_kind: dict[str, list[MappedObservation]] = {}
    for one in possible_news:
        by_kind.setdefault(one.observation.kind, []).append(one)
    for kind, page in by_kind.items():
        work.preload(kind, page)
    schema_drift.check_schema(work, seen)
    correlation = work.correlation
    fresh = [one for one in possible_news if _absorb_with_correlation(work, one, correlation)]
    learned = len(fresh)
    set_correlation(work, [(_pair_id(work, one.observation), one.correlation) for one in fresh])
    brakes.check_brakes(work)
    slot_waits.release_waiting_visits(work, fresh)
    slot_waits.read_slots_that_disagree(work, fresh)
    work.commit(**({"read": read, "new": learned} if learned else {}))
    if learned:
        release_children(work)
        follow_people(work)
    return AbsorbResult(learned, frozenset(work.owed))


def _pair_id(work: UnitOfWork, o: Observation) -> int | None:
    return work.alias(o.kind, o.side, o.ref)[0]


def _absorb_with_correlation(work: UnitOfWork, seen: MappedObservation, correlation: str) -> bool:
    """Absorbs one observation under its own correlation id, which its deliveries then carry."""
    work.correlation = seen.correlation or correlation
    if work.act != REPAIR and is_newcomer(work, seen):
        take_in(work, seen)
        return True
    return absorb_one(work, seen)


def _may_be_new(work: UnitOfWork, page: Sequence[Observation]) -> list[bool]:
    """Tells of each observation whether it may bring something new.

    Every pass reads some records again. Most are level and show the version that
    is known: they bring nothing.
    """
    if work.act == REPAIR:
        return [True] * len(page)
    versions: dict[tuple[Side, str], dict[str, int]] = {}
    for o in page:
        if not o.known:
            versions.setdefault((o.side, o.kind), {})[o.ref] = o.version
    held = {
        (side, kind, ref, shown[ref])
        for (side, kind), shown in versions.items()
        for ref in refs.held(work.tx, kind, side.value, shown)
    }
    news = [not o.known and (o.side, o.kind, o.ref, o.version) not in held for o in page]
    _count_unchanged(work, Counter((o.side, o.kind) for o, new in zip(page, news, strict=True) if not new))
    return news


def _count_unchanged(work: UnitOfWork, unchanged: Mapping[tuple[Side, str], int]) -> None:
    for (side, kind), number in unchanged.items():
        if number:
            work.count(side, kind, "detected", number)
            work.count(side, kind, "unchanged", number)


def _map(
    work: UnitOfWork,
    page: Sequence[Observation],
    news: Sequence[bool],
    mapped: dict[int, MappedObservation],
) -> dict[int, MappedObservation]:
    """Maps the observations that may be new, and a sample of the others. Returns them by their place.

    A system may change the form of its values without new versions, and unchanged records show that first
    (rule: held-field). So all are mapped as soon as one of the sample does not fit, and while any field of
    their kind is held or in doubt.
    """
    context = work.context
    unchanged = [place for place, new in enumerate(news) if not new and not page[place].known]

    def map_these(places: Iterable[int], *, indexed: bool = False) -> None:
        fresh = [place for place in places if place not in mapped]
        seen = context.understand_page([page[place] for place in fresh], indexed=indexed)
        mapped.update(zip(fresh, seen, strict=True))

    calm = not unchanged or context.watch.calm((page[0].side, page[0].kind))
    looked_at = sample(unchanged) if calm else unchanged
    possible_news = [place for place, new in enumerate(news) if new]
    map_these(possible_news, indexed=True)
    map_these(looked_at)
    if any(reading.problems for place in looked_at if (reading := mapped[place].reading)):
        map_these(unchanged)
    context.renew_indexes(mapped[place] for place in possible_news)
    return {place: mapped[place] for place in sorted(mapped)}


def absorb_one(work: UnitOfWork, seen: MappedObservation) -> bool:
    """Absorbs what a system shows of one record. Returns whether anything new was learned.

    The comments say what is known at that point.
    """
    o = seen.observation
    work.count(o.side, o.kind, "detected")
    row = pair_of(work, seen)
    # No pair, and none was made: an old page of a deleted record, a second copy
    # that a person has to look at, or a record of somebody who was erased.
    if row is None:
        work.count(o.side, o.kind, "unchanged")
        return False
    # A visit that says where it was moved to: the pair goes on with its successor
    # (rule: moved-visit-stays-paired).
    if seen.moved_to is not None and follow_moved_visit(work, row, o, seen.moved_to, seen.key_index):
        work.count(o.side, o.kind, "unchanged")
        return True
    # The pair exists. By now it may stand for another record at this side: then this one is history.
    state = row.pair.side(o.side)
    if state.ref != o.ref:
        work.count(o.side, o.kind, "unchanged")
        return False
    # The record is the pair's present one at this side. Fields that the system has stopped to show keep their
    # value.
    schema_drift.judge_after_write(work, row, seen)
    withhold(work.context, seen, row)
    kind = work.context.kind(o.kind)
    row.pair.asked = row.pair.asked or seen.asked
    readable = not kind.personal or row.pair.asked or work.linked(seen.patient_index or row.patient_index)
    fresh = o.version > state.version
    if work.act == REPAIR:
        relearn(row.pair, seen)
    # The version is known or older, it reads as before, and no answer is missing: nothing to learn.
    if not fresh and not _worth_a_look(state, seen.reading, readable):
        if o.version < state.version and not work.late and _known_before(work, row, o):
            # Older than what was known before this pass began: the system went back, which the brakes count.
            work.count_for_brakes(o.side, o.kind, older=True)
        work.count(o.side, o.kind, "unchanged")
        return False
    # There is something to learn. Another patient is a correction where all else that names the record has
    # stayed: the record goes on in a pair of the right patient.
    other_patient = patient.shows_other_patient(work, row, seen)
    if other_patient and is_correction(work, row, seen):
        right = hand_over(work, row, seen)
        if right is None:
            return True
        row, fresh, other_patient = right, True, False
    # Any other change of the patient is an incident: nothing of it is kept (rule: patient-stays).
    if other_patient:
        work.count(o.side, o.kind, "quarantined")
        if row.pair.hold == Hold.QUARANTINED:  # every pass shows it again, until a person has looked
            return False
        patient.quarantine(work, row, o.side)
        return True
    # The pair's own record, of the right patient, with something new in it.
    return _learn(work, row, seen, readable=readable, fresh=fresh)


def _learn(work: UnitOfWork, row: PairRow, seen: MappedObservation, *, readable: bool, fresh: bool) -> bool:
    """Notes a version of the pair's own record and plans what follows from it.

    Returns whether it was news.
    """
    o, kind, state = (
        seen.observation,
        work.context.kind(seen.observation.kind),
        row.pair.side(seen.observation.side),
    )
    if row.patient_index is None:
        work.index_patient(row, seen.patient_index)
    before, was, ours, known = state.now, state.presence, state.sent, state.version >= 0
    learned = apply_version(
        row.pair, kind, o, seen.reading if readable else None, flying=work.flying(row.pair.id, o.side)
    )
    if o.gone and row.pair.hold == Hold.QUARANTINED:
        end_quarantine(row.pair, o.side, known=known)
    _tally(work, row, o, before, was, ours)
    row.seen[o.side.value] = work.now
    if row.key_index is None:
        work.index_key(row, seen.key_index, live=not row.pair.hold)
    if seen.reading is not None and kind.key_released(seen.reading.fields):
        row.key_live = False  # of a visit whose body is not kept nothing else tells that it was cancelled
    patient.compare_at_last(work, row, seen, first=before is None)
    replan(work, row)
    if learned:
        _retry_given_up(work, row)
    if fresh and ours is None:
        compare.note(work, row, o, before, was)
    work.count(o.side, o.kind, row.state if learned else "unchanged")
    return learned


def _known_before(work: UnitOfWork, row: PairRow, o: Observation) -> bool:
    """Tells whether this record was last seen before the present pass began to read."""
    return row.seen.get(o.side.value, work.now) < work.pass_began(o.side, o.kind)


def _tally(
    work: UnitOfWork, row: PairRow, o: Observation, before: Fields | None, was: Presence, ours: Sent | None
) -> None:
    """Counts for the brakes what others than medmost have deleted or changed (rule: brakes-count-others)."""
    if row.pair.side(o.side).presence != Presence.GONE:
        _tally_change(work, row, o, None if ours else before)
    elif was == Presence.HERE and (ours is None or ours.op != "delete"):
        work.count_for_brakes(o.side, o.kind, delete=True)


def _tally_change(work: UnitOfWork, row: PairRow, o: Observation, before: Fields | None) -> None:
    """Counts a known record that somebody has changed, once in a pass."""
    state = row.pair.side(o.side)
    if before is not None and state.settled is not None and state.now != before:
        work.count_for_brakes(
            o.side, o.kind, change=row.seen.get(o.side.value, 0.0) < work.pass_began(o.side, o.kind)
        )


def _worth_a_look(state: SideState, reading: Reading | None, readable: bool) -> bool:
    """Tells whether a known version still matters.

    It does while a write has no answer, where it can be understood at last, and where
    its body may be kept only now.
    """
    body_missing = readable and state.presence == Presence.HERE and not state.has_doc
    return state.sent is not None or reads_at_last(state, reading) or body_missing


def _retry_given_up(work: UnitOfWork, row: PairRow) -> None:
    """Makes deliveries due again that were given up after three days or waited for a readable record."""
    for side in BOTH:
        delivery = work.delivery(row.pair.id, side)
        if delivery is None:
            continue
        if delivery.state == DeliveryState.DEAD:
            delivery.state, delivery.first_at, delivery.attempts = DeliveryState.DUE, work.now, 0
            work.put_row(delivery)
        elif delivery.state == DeliveryState.WAITING and delivery.reason == WaitReason.UNREADABLE:
            delivery.state = DeliveryState.DUE
            work.put_row(delivery)
