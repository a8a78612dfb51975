"""A known record shows another patient: when it was corrected, and what both pairs have then."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.record import BOTH, Fields, Problem, Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.store.transaction import Transaction
from medmost.sync.inbound.reassignment import is_correction, reassign_record
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from simulation.people import PATIENTS
from simulation.portals import Flavour
from unit.sync.test_exchange_rules import Bench, E, G

ANNA, BORIS, *_ = PATIENTS


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    one = Bench(tmp_path, Flavour())
    yield one
    one.close()


def level(bench: Bench, kind: str, side: Side = E) -> Fields:
    """Anna's record, entered at `side` and brought to the other one; its fields."""
    fields = bench.people.fresh(kind, ANNA)
    bench.portals[side].put(kind, bench.people.document(kind, side, fields))
    for _ in range(2):
        bench.sees_all(kind)
        for to in BOTH:
            for task in bench.deliver(to):
                bench.ends(task)
    assert bench.row.state == "level"
    return fields


def shows(bench: Bench, fields: Fields, side: Side = E, **changes: Any) -> MappedObservation:
    """The next version of the record, with these changes: it names Boris."""
    kind, state = bench.row.pair.kind, bench.row.pair.side(side)
    doc = bench.people.document(kind, side, fields | {"policy_number": BORIS} | changes)
    seen = bench.portals[side].seen(kind, str(state.ref))
    return bench.context.map_observation(msgspec.structs.replace(seen, doc=doc, version=state.version + 1))


def in_work(bench: Bench, act: Callable[[UnitOfWork], Any], *, keep: bool = False) -> Any:
    """What `act` says of all pairs; what it changes is only written down with `keep`."""
    ids = [row.pair.id for row in bench.rows()]

    def run(tx: Transaction) -> Any:
        work = UnitOfWork(tx, bench.context, "test")
        work.load(ids)
        result = act(work)
        if keep:
            work.commit()
        return result

    return (bench.database.do if keep else bench.database.look)(run)


def corrected(bench: Bench, seen: MappedObservation, change: Callable[[Any], None] = lambda _: None) -> bool:
    """Whether it counts as corrected, once `change` has been made to its pair."""

    def act(work: UnitOfWork) -> bool:
        change(work.rows[1])
        return is_correction(work, work.rows[1], seen)

    return bool(in_work(bench, act))


# ---------------------------------------------------------------- corrected, or mixed up
def test_another_hour_is_another_visit(bench: Bench) -> None:
    fields = level(bench, "visit")
    assert corrected(bench, shows(bench, fields))
    assert not corrected(bench, shows(bench, fields, **bench.people.hour()))


def test_a_newer_version_with_another_patient_alone_is_a_correction(bench: Bench) -> None:
    fields = level(bench, "result")
    seen = shows(bench, fields)
    assert corrected(bench, seen)
    assert not corrected(bench, shows(bench, fields, document_id="another")), "another name of its own"
    same_version = msgspec.structs.replace(seen.observation, version=seen.observation.version - 1)
    seen.observation = same_version
    assert not corrected(bench, seen)


def test_what_cannot_be_read_is_no_correction(bench: Bench) -> None:
    seen = shows(bench, level(bench, "result"))
    assert seen.reading is not None
    seen.reading = msgspec.structs.replace(seen.reading, problems=(Problem("title", "type", "text"),))
    assert not corrected(bench, seen)
    seen.reading = None
    assert not corrected(bench, seen)


def test_a_policy_is_its_own_patient(bench: Bench) -> None:
    """Its number may change; it never goes over to somebody else."""
    seen = shows(bench, level(bench, "policy"))
    seen.vouched = True
    assert not corrected(bench, seen)


def test_a_person_who_has_looked_may_have_let_more_be_corrected(bench: Bench) -> None:
    seen = shows(bench, level(bench, "result"), document_id="another")
    seen.vouched = True
    assert corrected(bench, seen)


@pytest.mark.parametrize(
    ("kind", "other_key", "same"), [("visit", True, True), ("result", True, False), ("result", False, True)]
)
def test_of_an_unlinked_patient_only_the_key_is_compared(
    bench: Bench, kind: str, other_key: bool, same: bool
) -> None:
    """Where the patient is a part of the key, it cannot be compared at all."""
    seen = shows(
        bench, level(bench, kind), **({"document_id": "another"} if other_key and kind == "result" else {})
    )

    def forget(row: Any) -> None:
        row.pair.emias.now = None

    assert corrected(bench, seen, forget) is same


@pytest.mark.parametrize(
    ("other", "vouched", "free"),
    [
        ({}, False, False),
        ({}, True, False),
        ({"hold": Hold.QUARANTINED}, False, False),
        ({"hold": Hold.QUARANTINED}, True, True),
        ({"hold": Hold.DUPLICATE}, True, False),
        ({"key_live": False}, False, True),
        ({"gone": True}, False, True),
    ],
)
def test_the_body_of_another_known_record_is_a_mix_up(
    bench: Bench, other: dict[str, Any], vouched: bool, free: bool
) -> None:
    """Unless that one has ended, or a person who looked at both lets them change places."""
    seen = shows(bench, level(bench, "result"))
    seen.vouched = vouched

    def act(work: UnitOfWork) -> bool:
        rival = work.new_pair("result")
        rival.pair.emias.presence = Presence.GONE if "gone" in other else Presence.HERE
        rival.pair.emias.ref = "rival"
        work.index_key(rival, seen.key_index, live=other.get("key_live", True) and "hold" not in other)
        rival.pair.hold = other.get("hold")
        return is_correction(work, work.rows[1], seen)

    assert in_work(bench, act) is free


def test_a_cancelled_visit_may_be_that_of_any_patient_of_its_hour(bench: Bench) -> None:
    """It has given up its key, and so has the record whose body it may be."""
    fields = level(bench, "visit")

    def act(work: UnitOfWork, seen: MappedObservation) -> bool:
        rival = work.new_pair("visit")
        rival.pair.emias.presence = Presence.HERE
        work.index_key(rival, seen.key_index, live=False)
        return is_correction(work, work.rows[1], seen)

    for status, free in (("booked", True), ("cancelled", False)):
        seen = shows(bench, fields, status=status)
        assert in_work(bench, lambda work, seen=seen: act(work, seen)) is free


# ---------------------------------------------------------------- corrected before it was first read
@pytest.mark.parametrize(
    ("how", "is_one"),
    [("ours", True), ("of another pair", False), ("moved", True), ("moved from elsewhere", False),
     ("vouched", True), ("alone", True), ("nothing", False)],
)  # fmt: skip
def test_a_record_never_read_must_say_that_it_is_this_one(bench: Bench, how: str, is_one: bool) -> None:
    seen = shows(bench, level(bench, "visit"))
    mark = {"ours": 1, "of another pair": 2}.get(how)
    origin = None if mark is None else bench.context.cipher.mark(mark, 0)
    seen.observation = msgspec.structs.replace(seen.observation, origin=origin)
    seen.moved_from = {"moved": bench.row.pair.emias.ref, "moved from elsewhere": "x"}.get(how)
    seen.vouched = how == "vouched"

    def never_read(row: Any) -> None:
        row.pair.emias.version = -1
        if how == "alone":
            row.pair.gosuslugi.presence = Presence.NEVER

    assert corrected(bench, seen, never_read) is is_one


# ---------------------------------------------------------------- what becomes of both pairs
def handed_over(bench: Bench, seen: MappedObservation, change: Callable[[Any], None] = lambda _: None) -> Any:
    """The former pair, that of the right patient, and the deletes that the brakes count."""

    def act(work: UnitOfWork) -> tuple[int, int]:
        change(work.rows[1])
        right = reassign_record(work, work.rows[1], seen)
        return right.pair.id, work.tallies.get((seen.observation.side, right.pair.kind), [0])[0]

    right, deletes = in_work(bench, act, keep=True)
    rows = {row.pair.id: row.pair for row in bench.rows()}
    return rows.get(1), rows[right], deletes


def test_a_correction_at_the_source_is_a_delete_for_its_former_patient(bench: Bench) -> None:
    seen = shows(bench, level(bench, "result"))
    former, right, deletes = handed_over(bench, seen)
    assert (former.emias.presence, former.hold, deletes) == (Presence.GONE, Hold.REASSIGNED, 1)
    assert (right.emias.ref, right.hold) == (seen.observation.ref, None)


def test_a_record_that_was_never_carried_counts_as_no_delete(bench: Bench) -> None:
    seen = shows(bench, level(bench, "visit"))

    def alone(row: Any) -> None:
        row.pair.gosuslugi = SideState()

    former, right, deletes = handed_over(bench, seen, alone)
    assert (former, right.emias.ref, deletes) == (None, seen.observation.ref, 0)


def test_an_altered_copy_is_taken_away_and_made_again(bench: Bench) -> None:
    """The side that rules the kind still has the record: only its copy went astray."""
    fields = level(bench, "result")
    seen = shows(bench, fields, G)
    former, stray, _ = handed_over(bench, seen)
    assert (former.emias.presence, former.gosuslugi.presence, former.hold) == (
        Presence.HERE,
        Presence.NEVER,
        None,
    )
    assert (stray.gosuslugi.ref, stray.emias.presence, stray.hold) == (
        seen.observation.ref,
        "gone",
        Hold.REASSIGNED,
    )
