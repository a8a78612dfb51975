"""A known record refers to another patient: when that is a correction, and its effect on both pairs."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.record import BOTH, Fields, Problem, Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.store.transaction import Transaction
from medmost.sync.matching.reassignment import is_correction, reassign_record
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.engine.bench import Bench
from support.stepped.systems import Behavior
from support.stepped.users import PATIENTS

ANNA, BORIS, *_ = PATIENTS


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    test_bench = Bench(tmp_path, Behavior())
    yield test_bench
    test_bench.close()


def synchronize(bench: Bench, kind: str, side: Side = Side.EMIAS) -> Fields:
    """Enter Anna's record on `side`, synchronize it and return its fields."""
    fields = bench.users.new_fields(kind, ANNA)
    bench.systems[side].put(kind, bench.users.document(kind, side, fields))
    for _ in range(2):
        bench.poll_both(kind)
        for to in BOTH:
            for task in bench.deliver(to):
                bench.complete(task)
    assert bench.row.state == "level"
    return fields


def next_version(bench: Bench, fields: Fields, side: Side = Side.EMIAS, **changes: Any) -> MappedObservation:
    """Return the next version of the record, assigned to Boris and with the given changes."""
    kind = bench.row.pair.kind
    state = bench.row.pair.side(side)
    doc = bench.users.document(kind, side, fields | {"policy_number": BORIS} | changes)
    record = bench.systems[side].observation(kind, str(state.ref))
    return bench.context.map_observation(msgspec.structs.replace(record, doc=doc, version=state.version + 1))


def in_work(bench: Bench, action: Callable[[UnitOfWork], Any], *, keep: bool = False) -> Any:
    """Run `action` with all pairs loaded and return its result. Commit the changes only if `keep` is set."""
    ids = [row.pair.id for row in bench.rows()]

    def run(tx: Transaction) -> Any:
        work = UnitOfWork(tx, bench.context, "test")
        work.load(ids)
        result = action(work)
        if keep:
            work.save()
        return result

    return (bench.database.write_sync if keep else bench.database.read_sync)(run)


def corrected(
    bench: Bench, record: MappedObservation, change: Callable[[Any], None] = lambda _: None
) -> bool:
    """Apply `change` to the pair and return whether the record counts as a correction."""

    def action(work: UnitOfWork) -> bool:
        change(work.rows[1])
        return is_correction(work, work.rows[1], record)

    return bool(in_work(bench, action))


# ---------------------------------------------------------------- correction or mix-up
def test_different_time_slot_is_a_different_visit(bench: Bench) -> None:
    fields = synchronize(bench, "visit")
    assert corrected(bench, next_version(bench, fields))
    assert not corrected(bench, next_version(bench, fields, **bench.users.time_slot()))


def test_newer_version_with_only_patient_changed_is_a_correction(bench: Bench) -> None:
    fields = synchronize(bench, "result")
    record = next_version(bench, fields)
    assert corrected(bench, record)
    assert not corrected(bench, next_version(bench, fields, document_id="another")), "the key differs"
    same_version = msgspec.structs.replace(record.observation, version=record.observation.version - 1)
    record.observation = same_version
    assert not corrected(bench, record)


def test_invalid_record_is_still_a_correction(bench: Bench) -> None:
    record = next_version(bench, synchronize(bench, "result"))
    assert record.reading is not None
    record.reading = msgspec.structs.replace(record.reading, problems=(Problem("title", "type", "text"),))
    assert corrected(bench, record)
    record.reading = None
    assert not corrected(bench, record)


def test_policy_is_never_reassigned(bench: Bench) -> None:
    """A policy's number may change, but the policy never moves to another person."""
    record = next_version(bench, synchronize(bench, "policy"))
    record.identity_confirmed = True
    assert not corrected(bench, record)


def test_operator_approval_allows_other_key_changes(bench: Bench) -> None:
    record = next_version(bench, synchronize(bench, "result"), document_id="another")
    record.identity_confirmed = True
    assert corrected(bench, record)


@pytest.mark.parametrize(
    ("kind", "other_key", "same"), [("visit", True, True), ("result", True, False), ("result", False, True)]
)
def test_only_key_is_compared_for_unlinked_patient(
    bench: Bench, kind: str, other_key: bool, same: bool
) -> None:
    """If the key includes the patient, it cannot be compared at all."""
    record = next_version(
        bench,
        synchronize(bench, kind),
        **({"document_id": "another"} if other_key and kind == "result" else {}),
    )

    def erase_body(row: Any) -> None:
        row.pair.emias.current = None

    assert corrected(bench, record, erase_body) is same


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
    record = next_version(bench, synchronize(bench, "result"))
    record.identity_confirmed = vouched

    def action(work: UnitOfWork) -> bool:
        competitor = work.new_pair("result")
        competitor.pair.emias.presence = Presence.GONE if "gone" in other else Presence.HERE
        competitor.pair.emias.ref = "rival"
        work.index_key(competitor, record.key_index, live=other.get("key_live", True) and "hold" not in other)
        competitor.pair.holds = {other.get("hold")} - {None}
        return is_correction(work, work.rows[1], record)

    assert in_work(bench, action) is free


def test_canceled_visit_matching_released_key_is_a_mix_up(bench: Bench) -> None:
    """The visit has released its key, and so has the record whose body it may contain."""
    fields = synchronize(bench, "visit")

    def action(work: UnitOfWork, record: MappedObservation) -> bool:
        competitor = work.new_pair("visit")
        competitor.pair.emias.presence = Presence.HERE
        work.index_key(competitor, record.key_index, live=False)
        return is_correction(work, work.rows[1], record)

    for status, free in (("booked", True), ("cancelled", False)):
        record = next_version(bench, fields, status=status)
        assert in_work(bench, lambda work, record=record: action(work, record)) is free


# ---------------------------------------------------------------- corrected before the first read
@pytest.mark.parametrize(
    ("case", "is_same_record"),
    [
        ("ours", True),
        ("of another pair", False),
        ("moved", True),
        ("moved from elsewhere", False),
        ("vouched", True),
        ("alone", True),
        ("nothing", False),
    ],
)
def test_unread_record_must_prove_its_identity(bench: Bench, case: str, is_same_record: bool) -> None:
    record = next_version(bench, synchronize(bench, "visit"))
    mark = {"ours": 1, "of another pair": 2}.get(case)
    origin = None if mark is None else bench.context.cipher.origin_id(mark, 0)
    record.observation = msgspec.structs.replace(record.observation, origin=origin)
    record.moved_from = {"moved": bench.row.pair.emias.ref, "moved from elsewhere": "x"}.get(case)
    record.identity_confirmed = case == "vouched"

    def never_read(row: Any) -> None:
        row.pair.emias.version = -1
        if case == "alone":
            row.pair.gosuslugi.presence = Presence.NEVER

    assert corrected(bench, record, never_read) is is_same_record


# ---------------------------------------------------------------- effect on both pairs
def reassign(bench: Bench, record: MappedObservation, change: Callable[[Any], None] = lambda _: None) -> Any:
    """Reassign the record. Return the previous pair, the new pair and the number of counted deletes."""

    def action(work: UnitOfWork) -> tuple[int, int]:
        change(work.rows[1])
        right = reassign_record(work, work.rows[1], record)
        return right.pair.id, len(work.counted_changes)

    right, deletes = in_work(bench, action, keep=True)
    rows = {row.pair.id: row.pair for row in bench.rows()}
    return rows.get(1), rows[right], deletes


def test_correction_at_source_is_a_delete_for_previous_patient(bench: Bench) -> None:
    record = next_version(bench, synchronize(bench, "result"))
    previous, right, deletes = reassign(bench, record)
    assert (previous.emias.presence, previous.hold, deletes) == (Presence.GONE, Hold.REASSIGNED, 1)
    assert (right.emias.ref, right.hold) == (record.observation.ref, None)


def test_unsynchronized_record_is_not_counted_as_delete(bench: Bench) -> None:
    record = next_version(bench, synchronize(bench, "visit"))

    def alone(row: Any) -> None:
        row.pair.gosuslugi = SideState()

    previous, right, deletes = reassign(bench, record, alone)
    assert (previous, right.emias.ref, deletes) == (None, record.observation.ref, 0)


def test_record_reassigned_to_an_erased_patient_gets_no_pair(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    record = next_version(bench, synchronize(bench, "result"))
    observation = record.observation
    cipher = bench.context.cipher
    assert record.patient_index is not None
    patient = record.patient_index
    bench.database.write_sync(lambda tx: tx.execute("DELETE FROM link WHERE policy_index = ?", (patient,)))
    monkeypatch.setattr(cipher, "erased", frozenset({cipher.erasure_marker(patient)}))
    assert in_work(bench, lambda work: reassign_record(work, work.rows[1], record), keep=True) is None
    assert in_work(bench, lambda work: work.alias("result", Side.EMIAS, observation.ref)[0]) is None


def test_altered_copy_is_deleted_and_recreated(bench: Bench) -> None:
    """The authoritative side still has the record. Only its copy was reassigned."""
    fields = synchronize(bench, "result")
    record = next_version(bench, fields, Side.GOSUSLUGI)
    previous, stray, _ = reassign(bench, record)
    assert (previous.emias.presence, previous.gosuslugi.presence, previous.hold) == (
        Presence.HERE,
        Presence.NEVER,
        None,
    )
    assert (stray.gosuslugi.ref, stray.emias.presence, stray.hold) == (
        record.observation.ref,
        "gone",
        Hold.REASSIGNED,
    )
