"""Which time slots become free and which must be read again, stepped manually on a real database."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Refused
from medmost.domain.pair import Rejection
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import Observation, Side
from medmost.domain.states import Presence, SendResult
from medmost.mapping import load_mappings
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.waits.slot_waits import refresh_affected_slots
from support.engine.bench import NUMBER, Bench
from support.stepped.systems import Behavior
from support.stepped.users import UNLINKED_PATIENT

pytestmark = pytest.mark.slow

OTHER = "7756410834100001"
TAKEN = Refused("MM-SYS-REFUSED", "нет", "no", said="TAKEN", reason="", means="slot_taken")


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    item = Bench(tmp_path, Behavior())
    yield item
    item.close()


def visit(bench: Bench, side: Side, ref: str, version: int = 1, **fields: Any) -> Observation:
    """Return a visit observation. All visits of one bench have the same doctor and time."""
    first = bench.users.new_fields("visit", NUMBER) | {"schedule_id": "sch-1"}
    known = bench.__dict__.setdefault("visit_fields", first)
    doc = bench.users.document("visit", side, known | fields)
    return Observation(side=side, kind="visit", ref=ref, version=version, doc=doc)


def claimed(bench: Bench, side: Side) -> list[OutboundRequest]:
    return bench.database.write_sync(lambda tx: claim(tx, bench.context, side, 5)).requests


def reject(bench: Bench, flight: OutboundRequest, error: Refused = TAKEN) -> None:
    outcome = Outcome(request=flight, result=SendResult.REFUSED, error=error)
    bench.database.write_sync(lambda tx: apply_results(tx, bench.context, [outcome], lambda: 0.5))


def confirm(bench: Bench, flight: OutboundRequest, ref: str = "made") -> None:
    observation = Observation(
        side=flight.side,
        kind="visit",
        ref=ref,
        version=flight.expected + 1,
        doc=flight.doc,
        origin=flight.origin,
    )
    outcome = Outcome(request=flight, result=SendResult.OK, observation=observation)
    bench.database.write_sync(lambda tx: apply_results(tx, bench.context, [outcome], lambda: 0.5))


def deliveries(bench: Bench, pair: int = 2) -> list[tuple[str, str, int]]:
    query = "SELECT state, reason, attempts FROM delivery WHERE pair = ? AND side = 'gosuslugi'"
    return [tuple(row) for row in bench.database.read_sync(lambda tx: tx.execute(query, (pair,)).fetchall())]


# ---------------------------------------------------------------- contested times
def contested(bench: Bench, patient: str = OTHER) -> OutboundRequest:
    """Give pair 1 the slot in Gosuslugi and return the create request of pair 2 for the same slot."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "h", policy_number=patient))
    bench.receive(visit(bench, Side.EMIAS, "b"))
    (request,) = claimed(bench, Side.GOSUSLUGI)
    return request


@pytest.mark.parametrize("patient", [OTHER, UNLINKED_PATIENT])
@pytest.mark.parametrize(
    ("change", "free"),
    [
        ({"status": "cancelled"}, True),
        ({"starts_at": "2026-12-24T07:00:00+03:00"}, True),
        ({"room": "7"}, False),
        (None, True),
    ],
)
def test_slot_is_free_once_its_holder_leaves(
    bench: Bench, patient: str, change: dict[str, str] | None, free: bool
) -> None:
    """For an unlinked patient's visit, only a cancellation reveals which slot it had."""
    reject(bench, contested(bench, patient))
    assert deliveries(bench) == [("waiting", "slot", 1)]
    later = visit(bench, Side.GOSUSLUGI, "h", 2, policy_number=patient, **(change or {}))
    bench.receive(later if change else msgspec.structs.replace(later, doc=None))
    known = patient == OTHER or change == {"status": "cancelled"}
    assert deliveries(bench) == [("due", "slot", 0) if free and known else ("waiting", "slot", 1)]


def test_deleting_ended_visit_frees_nothing(bench: Bench) -> None:
    """Another visit has taken the slot since."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "old", policy_number=UNLINKED_PATIENT))
    ended = visit(bench, Side.GOSUSLUGI, "h", policy_number=OTHER, status="cancelled")
    bench.receive(ended)
    bench.receive(visit(bench, Side.EMIAS, "b"))
    reject(bench, next(request for request in claimed(bench, Side.GOSUSLUGI) if request.pair == 3))
    bench.receive(msgspec.structs.replace(ended, version=2, doc=None))
    assert deliveries(bench, 3) == [("waiting", "slot", 1)]


def test_slot_is_free_once_cancellation_is_confirmed(bench: Bench) -> None:
    """The response is sufficient, without polling."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "h", policy_number=OTHER))
    bench.receive(visit(bench, Side.EMIAS, "c", policy_number=OTHER))
    bench.receive(visit(bench, Side.EMIAS, "b"))
    reject(bench, *claimed(bench, Side.GOSUSLUGI))
    bench.receive(visit(bench, Side.EMIAS, "c", 2, policy_number=OTHER, status="cancelled"))
    (request,) = claimed(bench, Side.GOSUSLUGI)
    confirm(bench, request, "h")
    assert deliveries(bench) == [("due", "slot", 0)]


@pytest.mark.parametrize("request_pending", [False, True])
def test_attempts_are_reset_once_slot_is_free(bench: Bench, request_pending: bool) -> None:
    """A request in flight may still be rejected for the earlier state (rule: one-request-at-a-time)."""
    reject(bench, contested(bench))
    if request_pending:
        bench.clock.at += 60.0
        claimed(bench, Side.GOSUSLUGI)
    bench.receive(visit(bench, Side.GOSUSLUGI, "h", 2, policy_number=OTHER, status="cancelled"))
    assert deliveries(bench) == [("in_flight" if request_pending else "due", "slot", 0)]


def test_free_slot_does_not_end_unrelated_wait(bench: Bench) -> None:
    reject(bench, contested(bench))
    bench.database.write_sync(lambda tx: tx.execute("UPDATE delivery SET reason = 'MM-SYS-LOST'"))
    bench.receive(visit(bench, Side.GOSUSLUGI, "h", 2, policy_number=OTHER, status="cancelled"))
    assert deliveries(bench) == [("waiting", "MM-SYS-LOST", 1)]


def mark_rejected(tx: Transaction, bench: Bench, side: Side) -> None:
    work = UnitOfWork(tx, bench.context, "test")
    work.load([2])
    work.rows[2].pair.rejection = Rejection.parse(f"{side.value} NO")
    work.dirty.add(2)
    work.save()


@pytest.mark.parametrize(("by", "state"), [(Side.GOSUSLUGI, "behind"), (Side.EMIAS, "refused")])
def test_only_rejection_by_same_system_is_retried(bench: Bench, by: Side, state: str) -> None:
    request = contested(bench)
    bench.database.write_sync(lambda tx: tx.execute("UPDATE delivery SET attempts = 8, reason = 'slot'"))
    reject(bench, request)
    assert (bench.rows()[1].state, deliveries(bench)) == ("refused", [])
    bench.database.write_sync(lambda tx: mark_rejected(tx, bench, by))
    bench.receive(visit(bench, Side.GOSUSLUGI, "h", 2, policy_number=OTHER, status="cancelled"))
    assert bench.rows()[1].state == state


def test_ended_visit_stops_waiting_for_slot(bench: Bench) -> None:
    reject(bench, contested(bench))
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "b", 2), doc=None))
    bench.receive(visit(bench, Side.GOSUSLUGI, "h", 2, policy_number=OTHER, status="cancelled"))
    assert deliveries(bench) == []


def test_rebooked_visit_resumes_once_first_is_canceled(bench: Bench) -> None:
    """Both visits belong to one patient, and the new one is received first."""
    bench.receive(visit(bench, Side.EMIAS, "1"))
    bench.receive(visit(bench, Side.EMIAS, "2"))
    assert [row.pair.hold for row in bench.rows()] == [None, "duplicate"]
    bench.receive(visit(bench, Side.EMIAS, "1", 2, status="cancelled"))
    assert [row.pair.hold for row in bench.rows()] == [None, None]


@pytest.mark.parametrize("unreadable", [False, True])
@pytest.mark.parametrize("moved", ["1", "2"])
def test_rebooked_visit_resumes_once_either_has_moved(bench: Bench, moved: str, unreadable: bool) -> None:
    """An intermediate version of the moved visit may be invalid."""
    for ref in ("1", "2"):
        bench.receive(visit(bench, Side.EMIAS, ref))
    if unreadable:
        invalid = visit(bench, Side.EMIAS, moved, 2)
        bench.receive(msgspec.structs.replace(invalid, doc={**(invalid.doc or {}), "status": "?"}))
    bench.receive(visit(bench, Side.EMIAS, moved, 3, **bench.users.time_slot()))
    assert [row.pair.hold for row in bench.rows()] == [None, None]


def test_visit_resumes_once_competing_create_is_found_unapplied(bench: Bench) -> None:
    """A visit is booked and deleted in Gosuslugi with no response from EMIAS. Another moves to its slot."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    (request,) = claimed(bench, Side.EMIAS)
    bench.receive(visit(bench, Side.EMIAS, "1", **bench.users.time_slot()))
    bench.receive(visit(bench, Side.EMIAS, "1", 2))
    bench.receive(msgspec.structs.replace(visit(bench, Side.GOSUSLUGI, "a", 2), doc=None))
    assert [row.pair.hold for row in bench.rows()] == ["duplicate", "duplicate"]
    nothing = Outcome(
        request=msgspec.structs.replace(request, deadline_passed=True), result=SendResult.NOTHING
    )
    bench.database.write_sync(lambda tx: apply_results(tx, bench.context, [nothing], lambda: 0.5))
    assert [(row.pair.emias.ref, row.pair.hold) for row in bench.rows()] == [("1", None)]


def test_create_returning_canceled_visit_requires_review(bench: Bench) -> None:
    """A system that never books a slot twice would return the same record on every retry."""
    bench.poll_both("visit")
    for side, ref in ((Side.GOSUSLUGI, "h"), (Side.EMIAS, "1")):
        bench.receive(visit(bench, side, ref, status="cancelled"))
    bench.receive(visit(bench, Side.EMIAS, "2"))
    (request,) = claimed(bench, Side.GOSUSLUGI)
    confirm(bench, request, "h")
    assert (bench.rows()[1].pair.hold, deliveries(bench)) == ("duplicate", [])


def test_canceled_visit_without_time_frees_no_slot(bench: Bench) -> None:
    reject(bench, contested(bench))
    invalid = visit(bench, Side.GOSUSLUGI, "new", status="cancelled")
    bench.receive(msgspec.structs.replace(invalid, doc={**(invalid.doc or {}), "Начало приёма": None}))
    assert deliveries(bench) == [("waiting", "slot", 1)]


def test_delete_rejected_as_slot_taken_is_retried(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    """No visit needs the slot any longer, but the delete is still retried."""
    monkeypatch.setattr(bench.context.clock, "now", lambda: 4e9)  # only a past visit's copy is deleted
    bench.receive(visit(bench, Side.GOSUSLUGI, "h"))
    bench.receive(visit(bench, Side.EMIAS, "b"))
    bench.receive(msgspec.structs.replace(visit(bench, Side.EMIAS, "b", 2), doc=None))
    (request,) = claimed(bench, Side.GOSUSLUGI)
    reject(bench, request)
    assert (request.op, deliveries(bench, 1)) == ("delete", [("waiting", "slot", 1)])


# ---------------------------------------------------------------- slots
@pytest.fixture
def slots(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> Bench:
    """Add the slot kind to the bench and clear the pending reads."""
    monkeypatch.setitem(bench.context.mappings, "slot", load_mappings()["slot"])
    bench.context.schema_watch.to_read.clear()
    return bench


def slot(bench: Bench, status: str) -> None:
    mapping = bench.context.mappings["slot"]
    known = mapping.read(Side.EMIAS, visit(bench, Side.EMIAS, "").doc or {}).fields
    fields = {rule.name: rule.example for rule in mapping.rule.fields} | {
        name: known[name] for name in ("schedule_id", "starts_at")
    }
    doc = mapping.write(Side.EMIAS, fields | {"status": status}, None)
    bench.receive(Observation(side=Side.EMIAS, kind="slot", ref="s", version=1, doc=doc))
    assert bench.rows()[-1].pair.emias.presence == Presence.HERE


def is_read_again(bench: Bench) -> bool:
    (row,) = [row for row in bench.rows() if row.pair.kind == "slot"]
    assert (Side.EMIAS in bench.context.schema_watch.to_read) is (row.pair.emias.doc is None)
    return row.pair.emias.doc is None


@pytest.mark.parametrize(
    ("side", "status", "known", "again"),
    [
        (Side.EMIAS, "booked", "free", True),
        (Side.EMIAS, "booked", "busy", False),
        (Side.EMIAS, "cancelled", "busy", True),
        (Side.EMIAS, "cancelled", "free", False),
        (Side.EMIAS, "booked", "closed", False),
        (Side.GOSUSLUGI, "booked", "free", False),  # not booked in EMIAS yet
    ],
)
def test_slot_inconsistent_with_visit_is_read_again(
    slots: Bench, side: Side, status: str, known: str, again: bool
) -> None:
    slot(slots, known)
    slots.receive(visit(slots, side, "v", status=status))
    assert is_read_again(slots) is again


def test_visit_outside_schedule_has_no_slot(slots: Bench) -> None:
    """One page may contain visits with and without a schedule."""
    slot(slots, "free")
    page = [
        slots.context.map_observation(item)
        for item in (
            visit(slots, Side.EMIAS, "v"),
            visit(slots, Side.EMIAS, "w", schedule_id=None, **slots.users.time_slot()),
            visit(slots, Side.EMIAS, "x", schedule_id=None, status="cancelled", **slots.users.time_slot()),
        )
    ]
    slots.database.write_sync(lambda tx: ingest_mapped(tx, slots.context, page, purpose=ReadPurpose("test")))
    assert is_read_again(slots)


def test_slot_stays_marked_for_reading(slots: Bench) -> None:
    slot(slots, "free")
    slots.receive(visit(slots, Side.EMIAS, "v"))
    slots.receive(visit(slots, Side.EMIAS, "v", 2, status="cancelled"))
    assert is_read_again(slots)


@pytest.mark.parametrize("end", ["moved", "deleted"])
def test_vacated_slot_is_read_again(slots: Bench, end: str) -> None:
    slots.receive(visit(slots, Side.EMIAS, "v"))
    slot(slots, "busy")
    later = visit(slots, Side.EMIAS, "v", 2, **slots.users.time_slot())
    slots.receive(later if end == "moved" else msgspec.structs.replace(later, doc=None))
    assert is_read_again(slots)


@pytest.mark.parametrize("side", list(Side))
def test_slot_booked_by_medmost_is_read_again(slots: Bench, side: Side) -> None:
    """Only EMIAS maintains its own slots."""
    slots.poll_both("visit")
    slots.receive(visit(slots, side.other, "v"))
    slot(slots, "busy" if side is Side.GOSUSLUGI else "free")
    (request,) = [request for request in claimed(slots, side) if request.kind == "visit"]
    confirm(slots, request)
    assert is_read_again(slots) is (side is Side.EMIAS)


def test_deleted_slot_is_not_read(slots: Bench) -> None:
    slot(slots, "free")
    slots.receive(Observation(side=Side.EMIAS, kind="slot", ref="s", version=2, doc=None))
    slots.receive(visit(slots, Side.EMIAS, "v"))
    assert Side.EMIAS not in slots.context.schema_watch.to_read


def test_write_of_another_kind_affects_no_slot(slots: Bench) -> None:
    slot(slots, "free")
    (row,) = slots.rows()

    def refresh(tx: Transaction) -> None:
        work = UnitOfWork(tx, slots.context, "test")
        work.load([row.pair.id])
        refresh_affected_slots(work, slots.context.kind("slot"), Side.EMIAS, None, row.pair.emias.current)
        work.save()

    slots.database.write_sync(refresh)
    assert not is_read_again(slots)
