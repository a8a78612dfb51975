"""Which due deliveries are claimed, and which wait without an attempt."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Transient
from medmost.domain.patients.reassignment import detach_record
from medmost.domain.reads.read_purposes import CITIZEN_REQUEST
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.states import Hold, SendResult
from medmost.domain.traffic.bulkheads import Bulkheads, SlotsSnapshot
from medmost.domain.wait_reasons import WaitReason
from medmost.mapping import load_mappings
from medmost.store import rollback, settings
from medmost.store.controls import held_changes, safety_stops, stages
from medmost.store.controls.safety_stops import SafetyStopRow
from medmost.store.history import journal
from medmost.store.history.journal import JournalPosition
from medmost.store.records.consents.links import patient_index
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import cursors
from medmost.sync.drift.held_releases import TASKS_SETTING, Task
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.console.conflicts import listed_conflicts
from support.engine.bench import LOST, NUMBER, Bench
from support.stepped.systems import Behavior
from support.stepped.users import UNLINKED_PATIENT
from support.stepped.world import CIPHER

pytestmark = pytest.mark.slow


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    item = Bench(tmp_path, Behavior())
    yield item
    item.close()


@pytest.fixture
def due(bench: Bench) -> Bench:
    """Create one Gosuslugi policy that is missing from EMIAS."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    return bench


def visits(bench: Bench, number: int, patient: str = NUMBER) -> None:
    """Create `number` Gosuslugi visits that are missing from EMIAS."""
    for _ in range(number):
        fields = bench.users.new_fields("visit", patient)
        bench.systems[Side.GOSUSLUGI].put("visit", bench.users.document("visit", Side.GOSUSLUGI, fields))
    bench.poll_both("visit")


def claims(bench: Bench, **more: Any) -> list[OutboundRequest]:
    limit = more.pop("limit", 5)
    return bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.EMIAS, limit, **more)).requests


def waits(bench: Bench) -> list[str]:
    query = "SELECT reason FROM delivery WHERE state = 'waiting'"
    return [reason for (reason,) in bench.database.read_sync(lambda tx: tx.execute(query).fetchall())]


def edit_pair(bench: Bench, change: Callable[[PairRow], None], *, plans: bool = False) -> None:
    """Apply `change` to the first stored pair."""

    def write(tx: Any) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([1])
        change(work.rows[1])
        work.dirty.add(1)
        if plans:
            replan(work, work.rows[1])
        work.save()

    bench.database.write_sync(write)


# ---------------------------------------------------------------- blocked deliveries
def test_nothing_is_sent_to_paused_system(due: Bench) -> None:
    due.database.write_sync(lambda tx: settings.pause_system(tx, "emias", True))
    assert claims(due) == []


def test_claim_without_capacity_is_not_journaled(due: Bench) -> None:
    assert claims(due, limit=0) == []
    assert due.database.read_sync(lambda tx: journal.newest(tx, act="claim")) == []


def test_patients_outside_rollout_percentage_wait(due: Bench) -> None:
    due.database.write_sync(lambda tx: stages.set_stage(tx, "policy", "roll-out:1"))
    assert (claims(due), waits(due)) == ([], [WaitReason.STAGE])


def test_create_waits_for_held_field(due: Bench) -> None:
    """The record would otherwise be created without the field (rule: held-field)."""
    due.context.schema_watch.hold((Side.EMIAS, "policy"), "phone")
    assert (claims(due), waits(due)) == ([], [WaitReason.HELD_FIELD])


@pytest.mark.parametrize("side", list(Side))
def test_kind_waits_while_its_records_are_merged_again(due: Bench, side: Side) -> None:
    """Only deliveries to the same system wait, and other kinds continue."""
    visits(due, 1)
    task = Task(side, "policy", "phone", JournalPosition(0.0), due.clock.at)
    due.database.write_sync(
        lambda tx: settings.set_setting(tx, TASKS_SETTING, msgspec.json.encode([task]).decode())
    )
    kinds = [claimed.kind for claimed in claims(due, choose=lambda tx, kinds, room, take: take([1, 2]))]
    assert kinds == (["visit"] if side is Side.EMIAS else ["policy", "visit"])
    assert waits(due) == ([WaitReason.HELD_FIELD] if side is Side.EMIAS else [])


def test_booking_is_rejected_instead_of_sent_after_link_ends(bench: Bench) -> None:
    """The delivery became due before the link ended (rule: linked-only)."""
    visits(bench, 1)
    bench.database.write_sync(lambda tx: tx.execute("DELETE FROM link"))
    assert (claims(bench), bench.due()) == ([], [("gosuslugi", "due")])
    (rejection,) = bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.GOSUSLUGI, 5)).requests
    assert rejection.op == "put"


def test_visit_requested_by_patient_is_sent_without_link(bench: Bench) -> None:
    bench.poll_both("visit")
    doc = bench.users.document("visit", Side.GOSUSLUGI, bench.users.new_fields("visit", UNLINKED_PATIENT))
    record = bench.context.map_observation(
        Observation(side=Side.GOSUSLUGI, kind="visit", ref="a", version=1, doc=doc)
    )
    record.requested = True
    bench.database.write_sync(lambda tx: ingest_mapped(tx, bench.context, [record], purpose=CITIZEN_REQUEST))
    assert [claimed.op for claimed in claims(bench)] == ["create"]


@pytest.mark.parametrize(("seconds", "reasons"), [(10.0, [WaitReason.UNDO]), (1e6, []), (-10.0, [])])
def test_decision_is_sent_after_undo_period(due: Bench, seconds: float, reasons: list[WaitReason]) -> None:
    """A deadline far in the future dates from before the clock was set back."""
    edit_pair(due, lambda row: setattr(row.pair.delivery, "undo_until", due.clock.at + seconds))
    assert (len(claims(due)), waits(due)) == (not reasons, reasons)


def test_only_creates_wait_for_first_full_read(bench: Bench) -> None:
    """The counterpart of a new record may not have been read yet. Existing records can be updated."""
    g = bench.enter(Side.GOSUSLUGI)
    bench.receive(bench.systems[Side.GOSUSLUGI].observation("policy", g))
    assert (claims(bench), waits(bench)) == ([], [WaitReason.FIRST_READING])
    mapping = bench.context.mappings["policy"]
    doc = mapping.write(
        Side.EMIAS, mapping.read(Side.GOSUSLUGI, bench.remote_doc(Side.GOSUSLUGI)).fields, None
    )
    bench.receive(Observation(side=Side.EMIAS, kind="policy", ref="e", version=1, doc=doc))
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.receive(bench.systems[Side.GOSUSLUGI].observation("policy", g))
    assert [claimed.op for claimed in claims(bench)] == ["put"]


def test_copy_of_previous_patient_is_deleted_without_link(bench: Bench) -> None:
    """rule: patient-stays"""
    bench.poll_both("result")
    fields = bench.users.new_fields("result", NUMBER)
    for side, ref in ((Side.EMIAS, "e"), (Side.GOSUSLUGI, "a")):
        doc = bench.users.document("result", side, fields)
        bench.receive(Observation(side=side, kind="result", ref=ref, version=1, doc=doc))
    edit_pair(bench, lambda row: detach_record(row.pair, Side.EMIAS, copied=True), plans=True)
    bench.database.write_sync(lambda tx: tx.execute("DELETE FROM link"))
    requests = bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.GOSUSLUGI, 5)).requests
    assert [(claimed.op, claimed.ref) for claimed in requests] == [("delete", "a")]


def set_other_patient(row: PairRow) -> None:
    row.pair.gosuslugi.current = (row.pair.gosuslugi.current or {}) | {"policy_number": "7756410834100001"}


@pytest.mark.parametrize("tried", [False, True])
def test_nothing_is_written_for_another_patient(bench: Bench, tried: bool) -> None:
    """This applies whatever caused the mix-up in medmost's own database (rule: patient-stays)."""
    visits(bench, 1)
    if tried:
        lose_request(bench)
        bench.clock.at += 60.0
    edit_pair(bench, set_other_patient)
    assert [claimed.read_only for claimed in claims(bench)] == ([True] if tried else [])
    assert bench.row.state == ("behind" if tried else "quarantined")


def test_field_changed_alternately_by_both_systems_causes_conflict(bench: Bench) -> None:
    """rule: two-writers"""
    g, e = bench.synced_policy()
    for _ in range(6):
        bench.edit(Side.GOSUSLUGI, g, "name", "Иванов")
        bench.synchronize(1)
        bench.edit(Side.EMIAS, e, "name", "Петров")
        bench.synchronize(1)
    assert bench.open() == ["last_name"]


# ---------------------------------------------------------------- changes approved during a safety stop
def stopped(bench: Bench, kind: str = "policy") -> SafetyStopRow:
    bench.database.write_sync(
        lambda tx: safety_stops.hold(tx, "MM-BRAKE-RULES", kind=kind, at=bench.clock.at)
    )
    return bench.database.read_sync(safety_stops.active)[-1]


def let_through(bench: Bench, stop: SafetyStopRow, delivery: str, *, deletes: bool = False) -> None:
    bench.database.write_sync(lambda tx: held_changes.let_through(tx, stop, [delivery], deletes=deletes))


@pytest.mark.parametrize(("held", "pairs"), [(0, [2]), (5, [])])
def test_only_approved_changes_pass_safety_stop(due: Bench, held: int, pairs: list[int]) -> None:
    """They are sent as soon as a slot is free."""
    due.enter(Side.GOSUSLUGI, "7756410834100001")
    due.poll_policies(Side.GOSUSLUGI)
    stop = stopped(due)
    assert claims(due) == []
    let_through(due, stop, "2.emias")
    slots = SlotsSnapshot(Bulkheads(5), {"policy": held}, {})
    assert [claimed.pair for claimed in claims(due, slots=slots)] == pairs


def test_stop_of_one_kind_does_not_block_others(due: Bench) -> None:
    """The visit was approved during a stop that has since ended."""
    visits(due, 1)
    let_through(due, stopped(due, "visit"), "2.emias")
    due.database.write_sync(lambda tx: safety_stops.release(tx, safety_stops.active(tx), "", due.clock.at))
    stopped(due)
    assert [claimed.kind for claimed in claims(due)] == ["visit"]


def test_record_held_by_another_stop_does_not_block_others(due: Bench) -> None:
    visits(due, 1)
    let_through(due, stopped(due), "1.emias")
    due.database.write_sync(
        lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHANGES", kind="policy", at=due.clock.at)
    )
    let_through(due, stopped(due, "visit"), "2.emias")
    assert [claimed.kind for claimed in claims(due)] == ["visit"]


@pytest.mark.parametrize("deletes", [False, True])
def test_update_that_became_a_delete_is_held_again(bench: Bench, deletes: bool) -> None:
    """The delete is sent only if a second operator has approved deletes."""
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    let_through(bench, stopped(bench), "1.emias", deletes=deletes)
    bench.delete_unreviewed(g)
    bench.poll_policies(Side.GOSUSLUGI)
    assert [claimed.op for claimed in claims(bench)] == (["delete"] if deletes else [])
    assert (claims(bench), bench.due()) == ([], [("emias", "in_flight" if deletes else "due")])


# ---------------------------------------------------------------- scheduling
def test_only_deliveries_named_by_broker_are_claimed(due: Bench) -> None:
    due.enter(Side.GOSUSLUGI, "7756410834100001")
    due.poll_policies(Side.GOSUSLUGI)
    assert [item.pair for item in claims(due, choose=lambda tx, kinds, room, take: take([2]))] == [2]


def test_patient_with_many_requests_in_flight_waits(bench: Bench) -> None:
    visits(bench, 2)
    slots = SlotsSnapshot(Bulkheads(10), {}, {patient_index(CIPHER, NUMBER): 1})
    assert (len(claims(bench, slots=slots)), waits(bench)) == (1, [WaitReason.TURN])


def test_non_personal_records_have_no_patient_limit(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    mapping = load_mappings()["organization"]
    monkeypatch.setitem(bench.context.mappings, "organization", mapping)
    bench.poll_both("policy")
    bench.database.write_sync(lambda tx: stages.set_stage(tx, "organization", "full"))
    bench.database.write_sync(lambda tx: cursors.start_cycle(tx, "gosuslugi", "organization", 1.0))
    bench.database.write_sync(lambda tx: cursors.finish_cycle(tx, "gosuslugi", "organization", 1.0))
    fields = {rule.name: rule.example for rule in mapping.rule.fields}
    for number in range(3):
        doc = mapping.write(Side.EMIAS, fields | {"oid": f"1.2.643.5.1.13.13.12.2.77.{number}"}, None)
        bench.receive(Observation(side=Side.EMIAS, kind="organization", ref=str(number), version=1, doc=doc))
    bulkheads = Bulkheads(10)
    for _ in range(3):  # fast responses raise the kind's limit above the per-patient limit
        bulkheads.start_request("organization", bench.clock.at)
        bulkheads.finish_request("organization", bench.clock.at, bench.clock.at)
    slots = SlotsSnapshot(bulkheads, {}, {})
    requests = bench.database.write_sync(
        lambda tx: claim(tx, bench.context, Side.GOSUSLUGI, 5, slots=slots)
    ).requests
    assert len(requests) == 3


@pytest.mark.parametrize(("kinds", "limit", "more"), [(1, 5, False), (1, 1, True), (2, 5, True)])
def test_claim_reports_whether_more_work_may_be_due(due: Bench, kinds: int, limit: int, more: bool) -> None:
    visits(due, kinds - 1)
    assert due.database.write_sync(lambda tx: claim(tx, due.context, Side.EMIAS, limit)).more is more


def test_kind_without_free_slots_waits(due: Bench) -> None:
    assert claims(due, slots=SlotsSnapshot(Bulkheads(5), {"policy": 5}, {})) == []
    assert due.due() == [("emias", "due")]


def test_request_that_outlives_its_lease_is_not_sent_twice(due: Bench) -> None:
    """The machine was suspended. A response that still arrives is accepted (rule: one-request-at-a-time)."""
    (claimed,) = claims(due)
    due.clock.at += due.context.lease + 1.0
    assert claims(due, active_tokens={claimed.pair: claimed.token}) == []
    assert due.due() == [("emias", "in_flight")]
    response = Observation(
        side=Side.EMIAS, kind="policy", ref="e", version=1, doc=claimed.doc, origin=claimed.origin
    )
    outcome = Outcome(request=claimed, result=SendResult.OK, observation=response)
    due.database.write_sync(lambda tx: apply_results(tx, due.context, [outcome], lambda: 0.5))
    assert (due.row.state, due.due()) == ("level", [])


def test_delivery_claimed_by_another_process_waits_for_local_request(due: Bench) -> None:
    """rule: one-request-at-a-time"""
    (claimed,) = claims(due)
    due.clock.at += due.context.lease + 1.0
    (other,) = claims(due)
    due.clock.at += due.context.lease + 1.0
    assert other.token != claimed.token
    assert claims(due, active_tokens={claimed.pair: claimed.token}) == []
    assert waits(due) == [WaitReason.TURN]


# ---------------------------------------------------------------- recorded decisions
def test_losing_value_is_recorded_when_winner_is_sent(bench: Bench) -> None:
    """Gosuslugi owns the phone number and EMIAS owns the insurer (rule: owner-decides)."""
    g, e = bench.synced_policy()
    bench.systems[Side.GOSUSLUGI].edit(
        "policy", g, **{"Телефон": "+7(910)1111111", "Страховая организация": "Первая"}
    )
    insurer = {**bench.remote_doc(Side.EMIAS, e)["insurer"], "name": "Вторая"}
    bench.systems[Side.EMIAS].edit("policy", e, phone="+79102222222", insurer=insurer)
    bench.poll_policies()
    assert [claimed.doc["phone"] for claimed in claims(bench) if claimed.doc] == ["+79101111111"]
    decided = bench.database.read_sync(lambda tx: listed_conflicts(tx, CIPHER, "decided"))
    assert [(item.field, item.gosuslugi, item.emias) for item in decided] == [
        ("phone", "+79101111111", "+79102222222")
    ]
    bench.deliver(Side.GOSUSLUGI)
    decided = bench.database.read_sync(lambda tx: listed_conflicts(tx, CIPHER, "decided"))
    assert sorted((item.field, item.emias) for item in decided) == [
        ("insurer_name", "Вторая"),
        ("phone", "+79102222222"),
    ]


# ---------------------------------------------------------------- retries
def lose_request(bench: Bench) -> None:
    bench.step(bench.start_delivery(Side.EMIAS), Transient(*LOST))
    bench.commit_results()


@pytest.mark.parametrize(
    "meanwhile", ["nothing", "source deleted", "pair held", "visit cancelled", "disputed"]
)
def test_lost_create_is_retried_only_while_still_needed(bench: Bench, meanwhile: str) -> None:
    """rule: look-before-repeat"""
    visits(bench, 1)
    lose_request(bench)
    (ref,) = bench.systems[Side.GOSUSLUGI].refs("visit")
    if meanwhile == "source deleted":
        bench.systems[Side.GOSUSLUGI].remove("visit", ref)
    elif meanwhile == "visit cancelled":
        bench.systems[Side.GOSUSLUGI].edit("visit", ref, **{"Статус записи": "Отклонена"})
    elif meanwhile == "pair held":
        edit_pair(bench, lambda row: row.pair.holds.add(Hold.QUARANTINED))
    elif meanwhile == "disputed":
        edit_pair(bench, lambda row: setattr(row.pair.ownership, "disputed", True))
    bench.poll_both("visit")
    bench.clock.at += 60.0
    (claimed,) = claims(bench)
    assert (claimed.unconfirmed, claimed.read_only) == (True, meanwhile != "nothing")
    sent = bench.row.pair.emias.sent
    assert sent is not None
    assert (sent.until > bench.clock.at) is (meanwhile == "nothing")  # the retry extends the deadline


@pytest.mark.parametrize(("seconds", "read_only"), [(60.0, True), (61.0, False)])
def test_lost_create_is_not_retried_after_record_expires(
    bench: Bench, seconds: float, read_only: bool
) -> None:
    visits(bench, 1)
    lose_request(bench)
    edit_pair(bench, lambda row: setattr(row, "expires_at", bench.clock.at + seconds))
    bench.clock.at += 60.0
    assert [claimed.read_only for claimed in claims(bench)] == [read_only]


@pytest.mark.parametrize("personal", [False, True])
def test_time_of_each_attempt_is_recorded_only_for_personal_records(bench: Bench, personal: bool) -> None:
    if personal:
        visits(bench, 1)
    else:
        bench.enter(Side.GOSUSLUGI)
        bench.poll_policies()
    for _ in range(2):
        assert len(claims(bench)) == 1
        sent = bench.row.pair.emias.sent
        assert sent is not None
        assert sent.at == (int(bench.clock.at) if personal else 0)
        bench.clock.at += bench.context.lease + 1.0


@pytest.mark.parametrize("op", ["create", "put"])
def test_only_create_skips_incarnations_lost_in_rollback(bench: Bench, op: str) -> None:
    if op == "create":
        bench.enter(Side.GOSUSLUGI)
    else:
        bench.edit(Side.GOSUSLUGI, bench.synced_policy()[0], "phone", "+7(910)1111111")
    bench.poll_policies()
    bench.database.write_sync(lambda tx: settings.set_setting(tx, rollback.MIN_INCARNATION, "100"))
    assert [claimed.op for claimed in claims(bench)] == [op]
    assert bench.row.pair.emias.incarnation == (100 if op == "create" else 1)


def test_lost_create_never_overwrites_user_record(due: Bench) -> None:
    """rule: look-before-repeat"""
    (claimed,) = claims(due)
    due.receive(Observation(side=Side.EMIAS, kind="policy", ref="theirs", version=1, doc=claimed.doc))
    due.clock.at += due.context.lease + 1.0
    (retry,) = claims(due)
    assert (retry.op, retry.ref, retry.base) == ("create", None, None)
    assert retry.is_retry  # it counts against the system's retry budget


def test_lost_create_does_not_restore_deleted_record(due: Bench) -> None:
    """rule: look-before-repeat"""
    (claimed,) = claims(due)
    other = Observation(side=Side.EMIAS, kind="policy", ref="theirs", version=1, doc=claimed.doc)
    due.receive(other)
    due.receive(msgspec.structs.replace(other, version=2, doc=None))
    due.clock.at += due.context.lease + 1.0
    assert [retry.read_only for retry in claims(due)] == [True]


@pytest.mark.parametrize(
    ("tries", "reason", "repeat"),
    [
        (0, WaitReason.HELD_FIELD, False),
        (1, WaitReason.UNREACHABLE, False),
        (1, WaitReason.AT_WORK, True),
    ],
)
def test_only_request_that_reached_system_counts_as_retry(
    due: Bench, tries: int, reason: WaitReason, repeat: bool
) -> None:
    """Each system has a limited retry budget."""
    query = "UPDATE delivery SET attempts = ?, reason = ?"
    due.database.write_sync(lambda tx: tx.execute(query, (tries, reason.value)))
    assert [claimed.is_retry for claimed in claims(due)] == [repeat]


def test_lost_update_is_read_back_and_rebuilt(bench: Bench) -> None:
    """Each update has its own idempotency key (rule: look-before-repeat)."""
    g, _ = bench.synced_policy()
    keys = []
    for phone in ("+7(910)1111111", "+7(910)2222222"):
        bench.edit(Side.GOSUSLUGI, g, "phone", phone)
        bench.poll_policies(Side.GOSUSLUGI)
        (claimed,) = claims(bench)
        keys.append(claimed.key)
        assert (claimed.op, claimed.origin) == ("put", None)
        error = Transient("MM-SYS-DOWN", "", "", arrived=False)
        outcome = Outcome(request=claimed, result=SendResult.WAIT, error=error)
        bench.database.write_sync(
            lambda tx, outcome=outcome: apply_results(tx, bench.context, [outcome], lambda: 0.5)
        )
        bench.clock.at += 600.0
    assert len(set(keys)) == 2
    lose_request(bench)
    bench.clock.at += 60.0
    (claimed,) = claims(bench)
    assert (claimed.unconfirmed, claimed.read_only) == (True, True)


def test_delete_needs_no_document(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    bench.delete_unreviewed(g)
    bench.poll_policies(Side.GOSUSLUGI)
    assert [(claimed.op, claimed.doc, claimed.base) for claimed in claims(bench)] == [("delete", None, None)]


def test_create_includes_natural_key_for_search(due: Bench) -> None:
    """rule: look-before-repeat"""
    (claimed,) = claims(due)
    assert claimed.natural_key == {"policyNumber": NUMBER}


def test_create_retains_idempotency_key_until_done(due: Bench) -> None:
    """The first attempt may have reached the system even if it appears not to have been sent."""
    keys = []
    for _ in range(2):
        (claimed,) = claims(due)
        keys.append(claimed.key)
        error = Transient("MM-SYS-DOWN", "", "", arrived=False)
        outcome = Outcome(request=claimed, result=SendResult.WAIT, error=error)
        due.database.write_sync(
            lambda tx, outcome=outcome: apply_results(tx, due.context, [outcome], lambda: 0.5)
        )
        due.clock.at += 600.0
    assert keys[0] == keys[1]


# ---------------------------------------------------------------- reads before a write
MODIFIED_AT = datetime(2026, 1, 1, tzinfo=UTC)


def portal_claims(bench: Bench) -> list[OutboundRequest]:
    return bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.GOSUSLUGI, 5)).requests


def new_result(bench: Bench) -> None:
    """Create one EMIAS result that is missing from Gosuslugi."""
    bench.systems[Side.EMIAS].put(
        "result", bench.users.document("result", Side.EMIAS, bench.users.new_fields("result", NUMBER))
    )
    bench.poll_both("result")


@pytest.mark.parametrize("tries", [0, 1])
def test_only_first_attempt_of_create_skips_search(bench: Bench, tries: int) -> None:
    """rule: look-before-repeat"""
    new_result(bench)
    query = "UPDATE delivery SET attempts = ?, reason = ?"
    bench.database.write_sync(lambda tx: tx.execute(query, (tries, WaitReason.AT_WORK.value)))
    assert [claimed.search_first for claimed in portal_claims(bench)] == [bool(tries)]


def test_create_without_search_is_checked_for_another_patient(bench: Bench) -> None:
    """rule: patient-stays"""
    new_result(bench)
    edit_pair(bench, lambda row: (row.pair.emias.current or {}).update(policy_number="7756410834100001"))
    assert (portal_claims(bench), bench.row.state) == ([], "quarantined")


def portal_update(bench: Bench, kind: str, ref: str, field: str) -> OutboundRequest:
    """Change a field of a synchronized record in EMIAS, and return the update for Gosuslugi."""
    mapping = bench.context.mappings[kind]
    fields = {rule.name: rule.example for rule in mapping.rule.fields} | {"policy_number": NUMBER}
    for side, version, changes in (
        (Side.GOSUSLUGI, 1, {}),
        (Side.EMIAS, 1, {}),
        (Side.EMIAS, 2, {field: "Новое"}),
    ):
        doc = mapping.write(side, fields | changes, None)
        bench.receive(Observation(side=side, kind=kind, ref=ref, version=version, doc=doc, stamp=MODIFIED_AT))
    (claimed,) = portal_claims(bench)
    assert claimed.op == "put"
    return claimed


@pytest.mark.parametrize(
    ("kind", "field", "ref", "read_first"),
    [
        ("visit", "room", "a", True),
        ("policy", "insurer_name", "7", True),
        ("policy", "insurer_name", "a", False),
        ("organization", "short_name", "7", False),
    ],
)
def test_record_is_read_first_if_its_id_may_belong_to_another_patient(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, kind: str, field: str, ref: str, read_first: bool
) -> None:
    """rule: restored-system"""
    monkeypatch.setitem(bench.context.mappings, "organization", load_mappings()["organization"])
    bench.database.write_sync(lambda tx: stages.set_stage(tx, "organization", "full"))
    claimed = portal_update(bench, kind, ref, field)
    assert (claimed.read_first, claimed.modified_ms) == (read_first, MODIFIED_AT.timestamp() * 1000)


@pytest.mark.parametrize(("held_at", "read_first"), [(Side.GOSUSLUGI, True), (Side.EMIAS, False)])
def test_record_is_read_first_while_a_field_of_its_system_is_held(bench: Bench, held_at, read_first) -> None:
    """The stored document may predate the change of the schema (rule: current-form)."""
    bench.context.schema_watch.hold((held_at, "policy"), "valid_to")
    assert portal_update(bench, "policy", "a", "insurer_name").read_first is read_first


def test_record_emulated_by_channel_is_not_read_first(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(bench.context.mappings, "visit", load_mappings()["visit"].with_kind(channel="fer"))
    claimed = portal_update(bench, "visit", "a", "room")
    assert (claimed.read_first, claimed.modified_ms, claimed.names_other_patient) == (False, None, None)


def test_update_can_detect_document_of_another_patient(bench: Bench) -> None:
    """rule: patient-stays"""
    claimed = portal_update(bench, "visit", "a", "room")
    other = bench.users.document("visit", Side.GOSUSLUGI, bench.users.new_fields("visit", "7756410834100001"))
    assert claimed.names_other_patient is not None
    assert [claimed.names_other_patient(doc) for doc in (claimed.base or {}, other)] == [False, True]


def test_create_has_no_stored_patient_to_compare(bench: Bench) -> None:
    visits(bench, 1)
    assert [claimed.names_other_patient for claimed in claims(bench)] == [None]


# ---------------------------------------------------------------- history rows
def request(bench: Bench) -> Doc:
    """Synchronize a request, add a history row in EMIAS and return the Gosuslugi document."""
    bench.poll_both("request")
    doc = bench.users.document("request", Side.GOSUSLUGI, bench.users.new_fields("request", NUMBER))
    bench.receive(Observation(side=Side.GOSUSLUGI, kind="request", ref="g", version=1, doc=doc))
    (claimed,) = claims(bench)
    longer = bench.users.with_row(Side.EMIAS, claimed.doc or {}, 3)
    response = Observation(
        side=Side.EMIAS, kind="request", ref="e", version=1, doc=longer, origin=claimed.origin
    )
    outcome = Outcome(request=claimed, result=SendResult.OK, observation=response)
    bench.database.write_sync(lambda tx: apply_results(tx, bench.context, [outcome], lambda: 0.5))
    return doc


@pytest.mark.parametrize(("row_exists", "expected_count"), [(True, 1), (False, 2)])
def test_new_history_rows_record_their_channel(bench: Bench, row_exists: bool, expected_count: int) -> None:
    """The channel is shown to operators who view the request."""
    request(bench)
    if not row_exists:  # the portal no longer has any of the rows
        edit_pair(bench, lambda row: (row.pair.gosuslugi.current or {}).update(history=None))
    assert (
        len(bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.GOSUSLUGI, 1)).requests) == 1
    )
    assert (
        list(bench.row.pair.request.row_channels.values())
        == [bench.context.kind("request").channel] * expected_count
    )


def test_rows_sent_to_emias_need_no_channel(bench: Bench) -> None:
    newer = bench.users.with_row(Side.GOSUSLUGI, request(bench), 4)
    bench.receive(Observation(side=Side.GOSUSLUGI, kind="request", ref="g", version=2, doc=newer))
    assert [claimed.op for claimed in claims(bench)] == ["put"]
    assert bench.row.pair.request.row_channels == {}
