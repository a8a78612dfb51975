"""A known record refers to another patient: when that is a correction, and its effect on both pairs."""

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
from simulation.stepped_systems import Behavior
from simulation.stepped_users import PATIENTS
from unit.sync.test_exchange_rules import Bench, E, G

ANNA, BORIS, *_ = PATIENTS


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    one = Bench(tmp_path, Behavior())
    yield one
    one.close()


def synchronize(bench: Bench, kind: str, side: Side = E) -> Fields:
    """Enter Anna's record on `side`, synchronize it and return its fields."""
    fields = bench.users.new_fields(kind, ANNA)
    bench.systems[side].put(kind, bench.users.document(kind, side, fields))
    for _ in range(2):
        bench.sees_all(kind)
        for to in BOTH:
            for task in bench.deliver(to):
                bench.ends(task)
    assert bench.row.state == "level"
    return fields


def next_version(bench: Bench, fields: Fields, side: Side = E, **changes: Any) -> MappedObservation:
    """Return the next version of the record, assigned to Boris and with the given changes."""
    kind, state = bench.row.pair.kind, bench.row.pair.side(side)
    doc = bench.users.document(kind, side, fields | {"policy_number": BORIS} | changes)
    seen = bench.systems[side].seen(kind, str(state.ref))
    return bench.context.map_observation(msgspec.structs.replace(seen, doc=doc, version=state.version + 1))


def in_work(bench: Bench, act: Callable[[UnitOfWork], Any], *, keep: bool = False) -> Any:
    """Run `act` with all pairs loaded and return its result. Commit the changes only if `keep` is set."""
    ids = [row.pair.id for row in bench.rows()]

    def run(tx: Transaction) -> Any:
        work = UnitOfWork(tx, bench.context, "test")
        work.load(ids)
        result = act(work)
        if keep:
            work.commit()
        return result

    return (bench.database.write_sync if keep else bench.database.read_sync)(run)


def corrected(bench: Bench, seen: MappedObservation, change: Callable[[Any], None] = lambda _: None) -> bool:
    """Apply `change` to the pair and return whether the record counts as a correction."""

    def act(work: UnitOfWork) -> bool:
        change(work.rows[1])
        return is_correction(work, work.rows[1], seen)

    return bool(in_work(bench, act))


# ---------------------------------------------------------------- correction or mix-up
def test_different_time_slot_is_a_different_visit(bench: Bench) -> None:
    fields = synchronize(bench, "visit")
    assert corrected(bench, next_version(bench, fields))
    assert not corrected(bench, next_version(bench, fields, **bench.users.time_slot()))


def test_newer_version_with_only_patient_changed_is_a_correction(bench: Bench) -> None:
    fields = synchronize(bench, "result")
    seen = next_version(bench, fields)
    assert corrected(bench, seen)
    assert not corrected(bench, next_version(bench, fields, document_id="another")), "the key differs"
    same_version = msgspec.structs.replace(seen.observation, version=seen.observation.version - 1)
    seen.observation = same_version
    assert not corrected(bench, seen)


def test_invalid_record_is_not_a_correction(bench: Bench) -> None:
    seen = next_version(bench, synchronize(bench, "result"))
    assert seen.reading is not None
    seen.reading = msgspec.structs.replace(seen.reading, problems=(Problem("title", "type", "text"),))
    assert not corrected(bench, seen)
    seen.reading = None
    assert not corrected(bench, seen)


def test_policy_is_never_reassigned(bench: Bench) -> None:
    """A policy's number may change, but the policy never moves to another person."""
    seen = next_version(bench, synchronize(bench, "policy"))
    seen.vouched = True
    assert not corrected(bench, seen)


def test_operator_approval_allows_other_key_changes(bench: Bench) -> None:
    seen = next_version(bench, synchronize(bench, "result"), document_id="another")
    seen.vouched = True
    assert corrected(bench, seen)


@pytest.mark.parametrize(
    ("kind", "other_key", "same"), [("visit", True, True), ("result", True, False), ("result", False, True)]
)
def test_only_key_is_compared_for_unlinked_patient(
    bench: Bench, kind: str, other_key: bool, same: bool
) -> None:
    """If the key includes the patient, it cannot be compared at all."""
    seen = next_version(
        bench,
        synchronize(bench, kind),
        **({"document_id": "another"} if other_key and kind == "result" else {}),
    )

    def erase_body(row: Any) -> None:
        row.pair.emias.now = None

    assert corrected(bench, seen, erase_body) is same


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
def test_body_of_another_known_record_is_a_mix_up(
    bench: Bench, other: dict[str, Any], vouched: bool, free: bool
) -> None:
    """It is a correction if the other record has ended, or if an operator approves the swap."""
    seen = next_version(bench, synchronize(bench, "result"))
    seen.vouched = vouched

    def act(work: UnitOfWork) -> bool:
        competitor = work.new_pair("result")
        competitor.pair.emias.presence = Presence.GONE if "gone" in other else Presence.HERE
        competitor.pair.emias.ref = "rival"
        work.index_key(competitor, seen.key_index, live=other.get("key_live", True) and "hold" not in other)
        competitor.pair.hold = other.get("hold")
        return is_correction(work, work.rows[1], seen)

    assert in_work(bench, act) is free


def test_canceled_visit_matching_released_key_is_a_mix_up(bench: Bench) -> None:
    """The visit has released its key, and so has the record whose body it may contain."""
    fields = synchronize(bench, "visit")

    def act(work: UnitOfWork, seen: MappedObservation) -> bool:
        competitor = work.new_pair("visit")
        competitor.pair.emias.presence = Presence.HERE
        work.index_key(competitor, seen.key_index, live=False)
        return is_correction(work, work.rows[1], seen)

    for status, free in (("booked", True), ("cancelled", False)):
        seen = next_version(bench, fields, status=status)
        assert in_work(bench, lambda work, seen=seen: act(work, seen)) is free


# ---------------------------------------------------------------- corrected before the first read
@pytest.mark.parametrize(
    ("how", "is_one"),
    [("ours", True), ("of another pair", False), ("moved", True), ("moved from elsewhere", False),
     ("vouched", True), ("alone", True), ("nothing", False)],
)  # fmt: skip
def test_unread_record_must_prove_its_identity(bench: Bench, how: str, is_one: bool) -> None:
    seen = next_version(bench, synchronize(bench, "visit"))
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


# ---------------------------------------------------------------- effect on both pairs
def reassign(bench: Bench, seen: MappedObservation, change: Callable[[Any], None] = lambda _: None) -> Any:
    """Reassign the record. Return the previous pair, the new pair and the number of counted deletes."""

    def act(work: UnitOfWork) -> tuple[int, int]:
        change(work.rows[1])
        right = reassign_record(work, work.rows[1], seen)
        return right.pair.id, work.tallies.get((seen.observation.side, right.pair.kind), [0])[0]

    right, deletes = in_work(bench, act, keep=True)
    rows = {row.pair.id: row.pair for row in bench.rows()}
    return rows.get(1), rows[right], deletes


def test_correction_at_source_is_a_delete_for_previous_patient(bench: Bench) -> None:
    seen = next_version(bench, synchronize(bench, "result"))
    previous, right, deletes = reassign(bench, seen)
    assert (previous.emias.presence, previous.hold, deletes) == (Presence.GONE, Hold.REASSIGNED, 1)
    assert (right.emias.ref, right.hold) == (seen.observation.ref, None)


def test_unsynchronized_record_is_not_counted_as_delete(bench: Bench) -> None:
    seen = next_version(bench, synchronize(bench, "visit"))

    def alone(row: Any) -> None:
        row.pair.gosuslugi = SideState()

    previous, right, deletes = reassign(bench, seen, alone)
    assert (previous, right.emias.ref, deletes) == (None, seen.observation.ref, 0)


def test_altered_copy_is_deleted_and_recreated(bench: Bench) -> None:
    """The authoritative side still has the record. Only its copy was reassigned."""
    fields = synchronize(bench, "result")
    seen = next_version(bench, fields, G)
    previous, stray, _ = reassign(bench, seen)
    assert (previous.emias.presence, previous.gosuslugi.presence, previous.hold) == (
        Presence.HERE,
        Presence.NEVER,
        None,
    )
    assert (stray.gosuslugi.ref, stray.emias.presence, stray.hold) == (
        seen.observation.ref,
        "gone",
        Hold.REASSIGNED,
    )
