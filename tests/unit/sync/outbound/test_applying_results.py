"""The effect of each request result on its pair and delivery, committed manually to a real database."""

import dataclasses
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Refused, Transient
from medmost.domain.patients.reassignment import detach_record
from medmost.domain.reads.read_purposes import ReadPurpose
from medmost.domain.record import Observation, Side
from medmost.domain.states import DeliveryState, Hold, Presence, SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.mapping import load_mappings
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.records import refs
from medmost.store.records.outbox.deliveries import Delivery, of_pairs
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.matching.restored_records import rescan_setting
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.waits.postpone import FAIL_AFTER_SECONDS, pending_parent
from medmost.systems.contract import Accepted, Unready
from medmost.systems.error_mapping import local_limit_error
from support.engine.bench import NUMBER, Bench
from support.stepped.systems import Behavior


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    item = Bench(tmp_path, Behavior())
    yield item
    item.close()


def created(bench: Bench) -> OutboundRequest:
    """Enter a policy in Gosuslugi and return its create request, claimed but not sent."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    return claimed(bench)


def claimed(bench: Bench) -> OutboundRequest:
    (request,) = bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.EMIAS, 1)).requests
    return request


def apply_result(bench: Bench, request: OutboundRequest, send_result: SendResult, **more: Any) -> None:
    outcome = Outcome(request=request, result=send_result, **more)
    bench.database.write_sync(lambda tx: apply_results(tx, bench.context, [outcome], lambda: 0.5))


def waiting(bench: Bench, pair: int = 1) -> tuple[DeliveryState, str] | None:
    row: Delivery | None = bench.database.read_sync(lambda tx: of_pairs(tx, [pair])).get(
        (pair, Side.EMIAS.value)
    )
    return None if row is None else (row.state, row.reason)


def set_attempts(bench: Bench, times: int, reason: WaitReason) -> None:
    """Set the number of attempts and the reason for which they failed."""
    query = "UPDATE delivery SET attempts = ?, reason = ?"
    bench.database.write_sync(lambda tx: tx.execute(query, (times, reason.value)))


def not_before(bench: Bench) -> float:
    query = "SELECT not_before FROM delivery"
    return float(bench.database.read_sync(lambda tx: tx.execute(query).fetchone()[0]))


def response(bench: Bench, request: OutboundRequest, ref: str = "made") -> Observation:
    """Return the EMIAS observation of the record that this request created."""
    return Observation(
        side=Side.EMIAS, kind="policy", ref=ref, version=1, doc=request.doc, origin=request.origin
    )


@pytest.mark.parametrize(
    ("send_result", "more", "reason"),
    [
        (SendResult.LATE, {}, WaitReason.LATE),
        (SendResult.OTHER, {}, WaitReason.OTHER),
        (SendResult.SEEN, {}, WaitReason.MISSING),
        (SendResult.NOTHING, {}, WaitReason.UNANSWERED),
        (SendResult.DUPLICATE_KEY, {}, WaitReason.DUPLICATE_KEY),
        (SendResult.WAIT, {"error": Transient("MM-SYS-DOWN", "", "", arrived=False)}, WaitReason.UNREACHABLE),
        (SendResult.WAIT, {"error": Transient("MM-SYS-TOKEN", "", "", arrived=False)}, "MM-SYS-TOKEN"),
        (SendResult.WAIT, {"error": Transient("MM-SYS-LOST", "", "")}, "MM-SYS-LOST"),
    ],
)
def test_unfinished_delivery_waits_with_reason(
    bench: Bench, send_result: SendResult, more: dict[str, Any], reason: str
) -> None:
    apply_result(bench, created(bench), send_result, **more)
    assert waiting(bench) == (DeliveryState.WAITING, reason)


@pytest.mark.parametrize(("arrived", "retained"), [(True, True), (False, False)])
def test_only_possibly_applied_write_stays_unconfirmed(bench: Bench, arrived: bool, retained: bool) -> None:
    apply_result(bench, created(bench), SendResult.WAIT, error=Transient("MM-X", "", "", arrived=arrived))
    assert (bench.row.pair.emias.sent is not None) is retained


def test_empty_read_back_after_deadline_discards_write(bench: Bench) -> None:
    request = msgspec.structs.replace(created(bench), unconfirmed=True, deadline_passed=True)
    apply_result(bench, request, SendResult.NOTHING)
    state = bench.row.pair.emias
    assert (state.sent, state.incarnation, waiting(bench)) == (None, 1, (DeliveryState.DUE, ""))


def test_duplicate_may_be_own_record_before_deadline(bench: Bench) -> None:
    request = msgspec.structs.replace(created(bench), unconfirmed=True)
    apply_result(bench, request, SendResult.DUPLICATE_KEY)
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.UNANSWERED)
    assert bench.row.pair.emias.sent is not None


def test_duplicate_after_deadline_is_another_record(bench: Bench) -> None:
    request = msgspec.structs.replace(created(bench), unconfirmed=True, deadline_passed=True)
    apply_result(bench, request, SendResult.DUPLICATE_KEY)
    assert (waiting(bench), bench.row.pair.emias.sent) == (
        (DeliveryState.WAITING, WaitReason.DUPLICATE_KEY),
        None,
    )


def test_create_may_still_be_applied_after_retry_is_rejected(bench: Bench) -> None:
    """rule: late-write-is-no-change"""
    request = msgspec.structs.replace(created(bench), unconfirmed=True)
    apply_result(
        bench, request, SendResult.REFUSED, error=Refused("MM-SYS-REFUSED", "нет", "no", said="NO", reason="")
    )
    state = bench.row.pair.emias
    assert (state.late_values["policy_number"], bench.row.state) == ([NUMBER], "refused")


def test_result_after_lease_expiry_does_not_change_delivery(bench: Bench) -> None:
    """rule: one-request-at-a-time"""
    request = created(bench)
    bench.clock.at += bench.context.lease + 1.0
    bench.database.write_sync(lambda tx: tx.execute("UPDATE delivery SET state = 'due'"))
    apply_result(bench, request, SendResult.LATE)
    assert waiting(bench) == (DeliveryState.DUE, "")


def test_response_after_poll_completes_delivery(bench: Bench) -> None:
    request = created(bench)
    bench.receive(response(bench, request))
    assert bench.row.pair.emias.sent is not None
    apply_result(bench, request, SendResult.OK, observation=response(bench, request))
    assert (waiting(bench), bench.row.state) == (None, "level")


def test_created_record_bound_to_another_pair_holds_both(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    request = created(bench)
    bench.enter(Side.EMIAS, "7756410834100003")
    bench.poll_policies(Side.EMIAS)
    (taken,) = bench.systems[Side.EMIAS].refs("policy")
    apply_result(bench, request, SendResult.OK, observation=response(bench, request, taken))
    assert [row.pair.hold for row in bench.rows()] == [Hold.DUPLICATE, Hold.DUPLICATE]


def test_create_that_returned_another_pairs_record_does_not_reuse_its_key(bench: Bench) -> None:
    request = created(bench)
    bench.enter(Side.EMIAS, "7756410834100003")
    bench.poll_policies(Side.EMIAS)
    (taken,) = bench.systems[Side.EMIAS].refs("policy")
    apply_result(bench, request, SendResult.OK, observation=response(bench, request, taken))
    state = bench.rows()[0].pair.emias
    assert (state.sent, state.incarnation) == (None, 1), "the idempotency key depends on the incarnation"


def test_read_back_of_other_pairs_record_waits(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    request = created(bench)
    bench.enter(Side.EMIAS, "7756410834100003")
    bench.poll_policies(Side.EMIAS)
    (taken,) = bench.systems[Side.EMIAS].refs("policy")
    apply_result(bench, request, SendResult.SEEN, observation=response(bench, request, taken))
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.BOUND)


def test_read_back_of_deleted_copy_propagates_delete(bench: Bench) -> None:
    request = created(bench)
    gone = msgspec.structs.replace(response(bench, request), version=2, doc=None)
    apply_result(bench, request, SendResult.SEEN, observation=gone)
    state = bench.row.pair.emias
    assert (state.presence, state.ref, waiting(bench)) == (Presence.GONE, "made", None)
    assert bench.due() == [("gosuslugi", "due")]


@pytest.mark.parametrize(
    ("version", "presence", "due"), [(1, Presence.GONE, [("gosuslugi", "due")]), (3, Presence.HERE, [])]
)
def test_tombstone_before_response_applies_unless_older(
    bench: Bench, version: int, presence: Presence, due: list[tuple[str, str]]
) -> None:
    """rule: tombstones-stay"""
    request = created(bench)
    returned = response(bench, request)
    bench.receive(msgspec.structs.replace(returned, version=2, doc=None, origin=None))
    apply_result(
        bench, request, SendResult.OK, observation=msgspec.structs.replace(returned, version=version)
    )
    assert (bench.row.pair.emias.presence, bench.due()) == (presence, due)


def read_back_before_known_tombstone(bench: Bench, *, own: bool, version: int = 1) -> None:
    """Apply the search result of a create after the tombstone of the record, which has version 2."""
    request = created(bench)
    found = msgspec.structs.replace(response(bench, request), origin=request.origin if own else None)
    bench.receive(msgspec.structs.replace(found, version=2, doc=None, origin=None))
    apply_result(bench, request, SendResult.SEEN, observation=msgspec.structs.replace(found, version=version))


@pytest.mark.parametrize(
    ("version", "presence", "due"), [(1, Presence.GONE, [("gosuslugi", "due")]), (3, Presence.HERE, [])]
)
def test_read_back_does_not_revive_a_deleted_copy(
    bench: Bench, version: int, presence: Presence, due: list[tuple[str, str]]
) -> None:
    """rule: tombstones-stay"""
    read_back_before_known_tombstone(bench, own=True, version=version)
    assert (bench.row.pair.emias.presence, bench.due()) == (presence, due)


def test_search_result_that_a_user_has_since_deleted_is_not_adopted(bench: Bench) -> None:
    """rule: tombstones-stay"""
    read_back_before_known_tombstone(bench, own=False)
    assert (bench.row.pair.emias.ref, waiting(bench)) == (
        None,
        (DeliveryState.WAITING, WaitReason.DUPLICATE_KEY),
    )


def test_read_back_does_not_take_the_deleted_record_of_another_pair(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    first = created(bench)
    bench.receive(msgspec.structs.replace(response(bench, first), version=2, doc=None, origin=None))
    apply_result(bench, first, SendResult.OK, observation=response(bench, first))
    bench.enter(Side.GOSUSLUGI, "7756410834100001")
    bench.poll_policies(Side.GOSUSLUGI)
    second = claimed(bench)
    apply_result(bench, second, SendResult.SEEN, observation=response(bench, second))
    assert waiting(bench, second.pair) == (DeliveryState.WAITING, WaitReason.BOUND)


def test_accepted_write_waits_for_result(bench: Bench) -> None:
    apply_result(bench, created(bench), SendResult.ACCEPTED)
    assert waiting(bench) == (DeliveryState.AWAITING, WaitReason.ACCEPTED)


def test_accepted_update_is_checked_after_its_timeout(bench: Bench) -> None:
    """The record still has its previous version, which is inconclusive."""
    request, _ = changed(bench)
    apply_result(bench, request, SendResult.ACCEPTED, accepted=Accepted(patience=5.0))
    assert waiting(bench) == (DeliveryState.AWAITING, WaitReason.ACCEPTED)
    assert not_before(bench) - bench.clock.at == 5.0


def test_accepted_write_already_observed_is_complete(bench: Bench) -> None:
    request = created(bench)
    bench.receive(response(bench, request))
    apply_result(bench, request, SendResult.ACCEPTED)
    assert (waiting(bench), bench.row.state) == (None, "level")


def test_accepted_write_already_observed_unblocks_next(bench: Bench) -> None:
    """A change that the source made in the meantime is due immediately."""
    request = created(bench)
    bench.receive(response(bench, request))
    bench.edit(Side.GOSUSLUGI, bench.systems[Side.GOSUSLUGI].refs("policy")[0], "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    apply_result(bench, request, SendResult.ACCEPTED)
    assert waiting(bench) == (DeliveryState.DUE, "")


# ---------------------------------------------------------------- responses that are no longer awaited
def counter(bench: Bench, account: str) -> int:
    query = "SELECT COALESCE(SUM(count), 0) FROM books WHERE account = ?"
    return int(bench.database.read_sync(lambda tx: tx.execute(query, (account,)).fetchone()[0]))


def test_response_after_lost_lease_is_not_counted_as_delivery(bench: Bench) -> None:
    """The returned record is ingested like any other (rule: one-request-at-a-time)."""
    request = created(bench)
    bench.database.write_sync(lambda tx: tx.execute("UPDATE delivery SET token = token + 1"))
    apply_result(bench, request, SendResult.OK, observation=response(bench, request))
    assert (bench.row.pair.emias.ref, counter(bench, "delivered")) == ("made", 0)


def test_update_confirmed_by_poll_unblocks_next(bench: Bench) -> None:
    request, returned = changed(bench)
    bench.receive(returned)
    assert bench.row.pair.emias.sent is None
    bench.edit(Side.GOSUSLUGI, bench.systems[Side.GOSUSLUGI].refs("policy")[0], "phone", "+7(910)2222222")
    bench.poll_policies(Side.GOSUSLUGI)
    apply_result(bench, request, SendResult.OK, observation=returned)
    assert waiting(bench) == (DeliveryState.DUE, "")


def test_response_for_erased_pair_is_ingested_as_new_record(bench: Bench) -> None:
    request = created(bench)
    for query in ("DELETE FROM delivery", "DELETE FROM alias", "DELETE FROM pair"):
        bench.database.write_sync(lambda tx, query=query: tx.execute(query))
    apply_result(bench, request, SendResult.OK, observation=response(bench, request))
    assert [(row.pair.gosuslugi.ref, row.pair.emias.ref) for row in bench.rows()] == [(None, "made")]


# ---------------------------------------------------------------- response content
def changed(bench: Bench, **document: Any) -> tuple[OutboundRequest, Observation]:
    """Return a claimed phone number update for EMIAS and a response that contains it."""
    g, e = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    request = claimed(bench)
    doc = {name: value for name, value in {**(request.doc or {}), **document}.items() if value is not None}
    return request, Observation(side=Side.EMIAS, kind="policy", ref=e, version=2, doc=doc)


@pytest.mark.parametrize(
    ("send_result", "document", "dropped_fields"),
    [
        (SendResult.OK, {"email": None}, ("email",)),
        (SendResult.OK, {"email": None, "birthDate": "вчера"}, ()),  # an invalid record is inconclusive
    ],
)
def test_field_dropped_from_write_is_not_an_edit(
    bench: Bench, send_result: SendResult, document: dict[str, Any], dropped_fields: tuple[str, ...]
) -> None:
    request, returned = changed(bench, **document)
    apply_result(bench, request, send_result, observation=returned)
    assert bench.row.pair.emias.dropped_fields == dropped_fields


@pytest.mark.parametrize(
    ("version", "document", "dropped_fields"),
    [
        (2, {}, ("email",)),
        (3, {}, ()),  # a user may have cleared it since
        (2, {"phone": "79102222222"}, ()),  # a user's edit won the race
        (2, {"birthDate": "вчера"}, ()),
    ],
)
def test_dropped_field_is_recorded_if_the_new_version_arrives_without_a_response(
    bench: Bench, version: int, document: dict[str, Any], dropped_fields: tuple[str, ...]
) -> None:
    request, returned = changed(bench, email=None, **document)
    apply_result(
        bench, request, SendResult.SEEN, observation=msgspec.structs.replace(returned, version=version)
    )
    assert bench.row.pair.emias.dropped_fields == dropped_fields


def test_field_dropped_from_create_is_not_an_edit(bench: Bench) -> None:
    request = created(bench)
    doc = {name: value for name, value in (request.doc or {}).items() if name != "email"}
    returned = msgspec.structs.replace(response(bench, request), doc=doc)
    apply_result(bench, request, SendResult.OK, observation=returned)
    assert bench.row.pair.emias.dropped_fields == ("email",)


def test_read_back_is_not_treated_as_response(bench: Bench) -> None:
    """A user may have cleared the field since the write (rule: unanswered-until-seen)."""
    request, returned = changed(bench, email=None)
    apply_result(
        bench,
        request,
        SendResult.OK,
        observation=msgspec.structs.replace(returned, version=3, read_back=True),
    )
    assert bench.row.pair.emias.dropped_fields == ()


def test_record_reentered_during_delete_is_recreated(bench: Bench) -> None:
    """rule: own-delete-is-nobodys"""
    g, e = bench.synced_policy()
    bench.delete_unreviewed(g)
    bench.poll_policies(Side.GOSUSLUGI)
    request = claimed(bench)
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies(Side.GOSUSLUGI)
    apply_result(
        bench,
        request,
        SendResult.OK,
        observation=Observation(side=Side.EMIAS, kind="policy", ref=e, version=2, doc=None),
    )
    assert bench.due() == [("emias", "due")]


def test_tombstone_of_a_pairs_current_record_is_not_stored_separately(bench: Bench) -> None:
    g, e = bench.synced_policy()
    bench.delete_unreviewed(g)
    bench.poll_policies(Side.GOSUSLUGI)
    tombstone = Observation(side=Side.EMIAS, kind="policy", ref=e, version=2, doc=None, stamp=AFTER_RESTORE)
    apply_result(bench, claimed(bench), SendResult.OK, observation=tombstone)
    assert bench.database.read_sync(lambda tx: refs.tombstone_time(tx, "policy", Side.EMIAS.value, e)) is None


def test_update_of_concurrently_deleted_record_ends(bench: Bench) -> None:
    request, returned = changed(bench)
    apply_result(bench, request, SendResult.OK, observation=msgspec.structs.replace(returned, doc=None))
    assert (bench.row.pair.emias.presence, bench.row.pair.emias.sent) == (Presence.GONE, None)


def test_policy_with_corrected_number_is_not_held(bench: Bench) -> None:
    """A user corrects the number while the update is in flight (rule: patient-stays)."""
    request, returned = changed(bench, policyNumber="7756410834100001")
    apply_result(bench, request, SendResult.OK, observation=returned)
    assert bench.row.pair.hold is None


def test_update_with_outdated_schema_is_rebuilt(bench: Bench) -> None:
    """Nothing was sent, so this does not count as an attempt (rule: current-form)."""
    request, returned = changed(bench)
    apply_result(
        bench,
        request,
        SendResult.OUTDATED,
        observation=msgspec.structs.replace(returned, version=1, doc=request.base),
    )
    assert (waiting(bench), bench.row.pair.emias.sent) == ((DeliveryState.WAITING, WaitReason.TURN), None)


def visit(bench: Bench, side: Side, ref: str, patient: str = NUMBER, **more: Any) -> Observation:
    """Return a visit observation. All visits of one bench have the same doctor and time."""
    hour = bench.__dict__.setdefault("hour", bench.users.new_fields("visit", NUMBER))
    doc = bench.users.document("visit", side, hour | {"policy_number": patient} | more)
    return Observation(side=side, kind="visit", ref=ref, version=1, doc=doc)


def booked(bench: Bench) -> OutboundRequest:
    """Return the create request for a visit booked in Gosuslugi."""
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    return claimed(bench)


def test_response_without_patient_is_not_a_mix_up(bench: Bench) -> None:
    """rule: patient-stays"""
    request = booked(bench)
    doc = {name: value for name, value in (request.doc or {}).items() if name != "policyNumber"}
    observation = Observation(
        side=Side.EMIAS, kind="visit", ref="made", version=1, doc=doc, origin=request.origin
    )
    apply_result(bench, request, SendResult.OK, observation=observation)
    assert bench.row.state == "invalid"


@pytest.mark.parametrize(
    ("returned", "state"),
    [
        ({}, "level"),
        ({"policyNumber": "7756410834100001"}, "quarantined"),
        ({"policyNumber": "7756410834100001", "startTime": "?"}, "quarantined"),  # patient is valid
    ],
)
def test_response_with_other_patient_quarantines_pair(
    bench: Bench, returned: dict[str, str], state: str
) -> None:
    """Nothing from that record is stored (rule: patient-stays)."""
    request = booked(bench)
    doc = (request.doc or {}) | returned
    observation = Observation(
        side=Side.EMIAS, kind="visit", ref="made", version=1, doc=doc, origin=request.origin
    )
    apply_result(bench, request, SendResult.OK, observation=observation)
    assert (bench.row.state, bench.row.pair.emias.doc is None) == (state, state == "quarantined")


@pytest.mark.parametrize("send_result", [SendResult.OK, SendResult.OTHER])
def test_response_for_another_policy_quarantines_pair(bench: Bench, send_result: SendResult) -> None:
    """rule: patient-stays"""
    request = created(bench)
    doc = (request.doc or {}) | {"policyNumber": "7756410834100001"}
    observation = (
        msgspec.structs.replace(response(bench, request), doc=doc) if send_result == SendResult.OK else None
    )
    apply_result(bench, request, send_result, observation=observation)
    assert bench.row.state == "quarantined"


def test_response_for_another_visit_quarantines_pair(bench: Bench) -> None:
    """rule: patient-stays"""
    apply_result(bench, booked(bench), SendResult.OTHER)
    assert bench.row.state == "quarantined"


def test_response_for_another_organization_is_only_retried(bench: Bench) -> None:
    """An organization has no patient data that could be mixed up."""
    mappings = load_mappings()
    bench.context = dataclasses.replace(bench.context, mappings=mappings)
    clinic = {rule.name: rule.example for rule in mappings["organization"].rule.fields}
    doc = mappings["organization"].write(Side.EMIAS, clinic, None)
    bench.receive(Observation(side=Side.EMIAS, kind="organization", ref="o", version=1, doc=doc))

    def start_write(tx: Any) -> OutboundRequest:
        stages.set_stage(tx, "organization", "full")
        cursors.start_cycle(tx, "gosuslugi", "organization", 1.0)
        cursors.finish_cycle(tx, "gosuslugi", "organization", 1.0)
        (request,) = claim(tx, bench.context, Side.GOSUSLUGI, 1).requests
        return request

    apply_result(bench, bench.database.write_sync(start_write), SendResult.OTHER)
    assert (bench.row.pair.hold, bench.due()) == (None, [("gosuslugi", "waiting")])


# ---------------------------------------------------------------- two records for one side
def test_two_created_records_require_review(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    request = created(bench)
    bench.receive(response(bench, request, "copied"))
    apply_result(bench, request, SendResult.OK, observation=response(bench, request))
    assert bench.row.pair.hold == Hold.SURPLUS


def entered_in_target(bench: Bench, *, deleted: bool) -> OutboundRequest:
    """Enter the record in EMIAS while the create is in flight, and optionally delete it again."""
    request = created(bench)
    entered = msgspec.structs.replace(response(bench, request, "theirs"), origin=None)
    bench.receive(entered)
    if deleted:
        bench.receive(msgspec.structs.replace(entered, version=2, doc=None))
    return request


@pytest.mark.parametrize("send_result", [SendResult.OK, SendResult.SEEN])
def test_created_record_replaces_concurrently_entered_record(bench: Bench, send_result: SendResult) -> None:
    """The other record gets its own pair (rule: one-pair-per-record)."""
    request = entered_in_target(bench, deleted=False)
    apply_result(bench, request, send_result, observation=response(bench, request))
    assert [row.pair.emias.ref for row in bench.rows()] == ["made", "theirs"]


def test_created_record_replaces_concurrently_deleted_record(bench: Bench) -> None:
    request = entered_in_target(bench, deleted=True)
    apply_result(bench, request, SendResult.OK, observation=response(bench, request))
    assert (bench.row.pair.emias.ref, bench.row.pair.hold) == ("made", None)


def test_read_back_replaces_concurrently_deleted_record(bench: Bench) -> None:
    request = entered_in_target(bench, deleted=True)
    apply_result(bench, request, SendResult.SEEN, observation=response(bench, request))
    assert (bench.row.pair.emias.ref, bench.row.pair.emias.presence) == ("made", Presence.HERE)


@pytest.mark.parametrize(("deleted", "presence"), [("made", Presence.HERE), ("theirs", Presence.GONE)])
def test_read_back_of_a_tombstone_ends_only_the_record_that_the_pair_has(
    bench: Bench, deleted: str, presence: Presence
) -> None:
    request = entered_in_target(bench, deleted=False)
    gone = msgspec.structs.replace(response(bench, request, deleted), version=2, doc=None)
    apply_result(bench, request, SendResult.SEEN, observation=gone)
    assert (bench.row.pair.emias.ref, bench.row.pair.emias.presence) == ("theirs", presence)


@pytest.mark.parametrize("unconfirmed", [False, True])
def test_read_back_older_than_delete_restores_nothing(bench: Bench, unconfirmed: bool) -> None:
    """rule: newer-versions-only"""
    request = msgspec.structs.replace(entered_in_target(bench, deleted=True), unconfirmed=unconfirmed)
    observation = msgspec.structs.replace(response(bench, request, "theirs"), origin=None)
    apply_result(bench, request, SendResult.SEEN, observation=observation)
    assert (bench.row.pair.emias.presence, bench.row.pair.emias.sent) == (Presence.GONE, None)


def test_other_person_replacing_deleted_record_requires_review(bench: Bench) -> None:
    """The review concerns one pair, not two (rule: never-by-name)."""
    request = entered_in_target(bench, deleted=True)
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    returned = msgspec.structs.replace(
        response(bench, request), doc={**(request.doc or {}), **person}, origin=None
    )
    apply_result(bench, request, SendResult.SEEN, observation=returned)
    assert (bench.row.pair.emias.ref, bench.row.pair.hold) == ("made", Hold.IDENTITY)


@pytest.mark.parametrize(
    ("unconfirmed", "deadline_passed", "returned", "reason"),
    [
        (True, False, {}, WaitReason.UNANSWERED),  # it may still be applied
        (True, True, {}, ""),
        (False, False, {}, ""),  # a response arrived, with an unexpected version
        (True, False, {"birthDate": "вчера"}, WaitReason.UNREADABLE),
    ],
)
def test_unapplied_update_is_discarded_once_it_cannot_arrive(
    bench: Bench, unconfirmed: bool, deadline_passed: bool, returned: dict[str, str], reason: str
) -> None:
    """rule: unanswered-until-seen"""
    request, observation = changed(bench)
    request = msgspec.structs.replace(request, unconfirmed=unconfirmed, deadline_passed=deadline_passed)
    observation = msgspec.structs.replace(
        observation, version=2 if returned else 1, doc=(request.base or {}) | returned
    )
    apply_result(bench, request, SendResult.SEEN, observation=observation)
    assert waiting(bench) == (DeliveryState.WAITING if reason else DeliveryState.DUE, reason)


@pytest.mark.parametrize(("own_origin", "hold"), [(False, Hold.IDENTITY), (True, None)])
def test_read_back_of_other_person_requires_review_unless_origin_id_matches(
    bench: Bench, own_origin: bool, hold: Hold | None
) -> None:
    """A record that medmost created may have been edited since (rule: never-by-name)."""
    request = created(bench)
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    existing = msgspec.structs.replace(response(bench, request), doc={**(request.doc or {}), **person})
    apply_result(
        bench,
        request,
        SendResult.SEEN,
        observation=existing if own_origin else msgspec.structs.replace(existing, origin=None),
    )
    assert bench.row.pair.hold == hold


def test_read_back_of_deleted_record_ends_update(bench: Bench) -> None:
    request, returned = changed(bench)
    apply_result(bench, request, SendResult.SEEN, observation=msgspec.structs.replace(returned, doc=None))
    assert (bench.row.pair.emias.presence, bench.open()) == (Presence.GONE, ["*"])


def test_persistent_duplicate_requires_review(bench: Bench) -> None:
    request = created(bench)
    set_attempts(bench, 10, WaitReason.DUPLICATE_KEY)
    apply_result(bench, request, SendResult.DUPLICATE_KEY)
    assert (bench.row.state, str(bench.row.pair.rejection), waiting(bench)) == (
        "refused",
        "emias MM-TWIN",
        None,
    )


def test_create_does_not_treat_lasting_duplicate_as_parent(bench: Bench) -> None:
    """Only the record of a previous patient is going to be deleted."""
    request = created(bench)
    e = bench.enter(Side.EMIAS, "7756410834100001")
    bench.poll_policies(Side.EMIAS)
    bench.edit(Side.EMIAS, e, "key", NUMBER)
    bench.poll_policies(Side.EMIAS)
    apply_result(bench, request, SendResult.DUPLICATE_KEY)
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.DUPLICATE_KEY)


@pytest.mark.parametrize(
    ("corrected_at", "reason"), [(Side.GOSUSLUGI, "parent:1"), (Side.EMIAS, WaitReason.DUPLICATE_KEY)]
)
def test_visit_waits_until_previous_patients_copy_is_deleted(
    bench: Bench, corrected_at: Side, reason: str
) -> None:
    """One system has corrected the patient, and the other still has the copy (rule: patient-stays)."""
    bench.poll_both("visit")
    for side, ref in ((Side.GOSUSLUGI, "a"), (Side.EMIAS, "h")):
        bench.receive(visit(bench, side, ref))

    def corrected(tx: Any) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([1])
        detach_record(work.rows[1].pair, corrected_at, copied=True)
        replan(work, work.rows[1])
        work.save()

    bench.database.write_sync(corrected)
    bench.receive(visit(bench, Side.GOSUSLUGI, "b"))
    requests = bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.EMIAS, 5)).requests
    apply_result(bench, next(request for request in requests if request.pair == 2), SendResult.DUPLICATE_KEY)
    assert waiting(bench, 2) == (DeliveryState.WAITING, reason)


# ---------------------------------------------------------------- restored systems
BEFORE_RESTORE = datetime(2026, 1, 1, tzinfo=UTC)
AFTER_RESTORE = BEFORE_RESTORE + timedelta(hours=1)


def confirm_create(bench: Bench, request: OutboundRequest, stamp: datetime, version: int = 1) -> Observation:
    """Apply a response with this modification time and return it."""
    returned = msgspec.structs.replace(response(bench, request), version=version, stamp=stamp)
    apply_result(bench, request, SendResult.OK, observation=returned)
    return returned


def phone_update(bench: Bench) -> OutboundRequest:
    bench.edit(Side.GOSUSLUGI, bench.systems[Side.GOSUSLUGI].refs("policy")[0], "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    return claimed(bench)


def test_created_record_may_reuse_id_of_lost_record(bench: Bench) -> None:
    """rule: restored-system"""
    confirm_create(bench, created(bench), BEFORE_RESTORE)
    bench.enter(Side.GOSUSLUGI, "7756410834100001")
    bench.poll_policies(Side.GOSUSLUGI)
    confirm_create(bench, claimed(bench), AFTER_RESTORE)
    assert [(row.pair.emias.ref, row.pair.hold) for row in bench.rows()] == [(None, None), ("made", None)]


def test_update_response_without_new_version_is_not_a_restore(bench: Bench) -> None:
    stored = confirm_create(bench, created(bench), BEFORE_RESTORE)
    request = phone_update(bench)
    returned = msgspec.structs.replace(stored, doc=request.doc, stamp=AFTER_RESTORE)
    apply_result(bench, request, SendResult.OK, observation=returned)
    assert not bench.database.read_sync(lambda tx: settings.setting(tx, rescan_setting(Side.EMIAS)))
    assert counter(bench, "delivered") == 2


def test_tombstone_from_before_restore_does_not_apply_to_update(bench: Bench) -> None:
    """rule: restored-system"""
    request = created(bench)
    bench.receive(Observation(side=Side.EMIAS, kind="policy", ref="made", version=5, doc=None))
    stored = confirm_create(bench, request, BEFORE_RESTORE, version=6)
    apply_result(
        bench, phone_update(bench), SendResult.SEEN, observation=msgspec.structs.replace(stored, version=1)
    )
    request = claimed(bench)
    returned = msgspec.structs.replace(stored, version=2, doc=request.doc, stamp=AFTER_RESTORE)
    apply_result(bench, request, SendResult.OK, observation=returned)
    assert (bench.row.pair.emias.presence, bench.row.pair.emias.version) == (Presence.HERE, 2)


@pytest.mark.parametrize(
    ("unconfirmed", "polled", "version"), [(False, False, 1), (True, False, 2), (False, True, 3)]
)
def test_older_version_is_a_restore_only_if_read_after_stored_version(
    bench: Bench, unconfirmed: bool, polled: bool, version: int
) -> None:
    """Otherwise, it may be a delayed response (rule: restored-system)."""
    stored = confirm_create(bench, created(bench), BEFORE_RESTORE, version=2)
    request = msgspec.structs.replace(phone_update(bench), unconfirmed=unconfirmed)
    if polled:
        bench.receive(msgspec.structs.replace(stored, version=3))
    apply_result(bench, request, SendResult.SEEN, observation=msgspec.structs.replace(stored, version=1))
    assert bench.row.pair.emias.version == version


@pytest.mark.parametrize(
    ("difference", "retained"),
    [
        ({}, False),
        ({"op": "delete"}, True),
        ({"unconfirmed": False}, True),
        ({"deadline_passed": False}, True),
        ({"read_first": False}, False),
    ],
)
def test_expired_update_of_lost_record_is_discarded(
    bench: Bench, difference: dict[str, Any], retained: bool
) -> None:
    """A pending write would prevent a repair from creating the record again (rule: restored-system)."""
    expired = {"unconfirmed": True, "deadline_passed": True, "read_first": True}
    apply_result(bench, msgspec.structs.replace(changed(bench)[0], **expired | difference), SendResult.SEEN)
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.MISSING)
    assert (bench.row.pair.emias.sent is not None) is retained


@pytest.mark.parametrize(
    ("unconfirmed", "reason"), [(False, WaitReason.MISSING), (True, WaitReason.UNANSWERED)]
)
def test_update_of_missing_record_is_retried(bench: Bench, unconfirmed: bool, reason: WaitReason) -> None:
    """The update stays unconfirmed only if an earlier attempt may have arrived."""
    apply_result(
        bench, msgspec.structs.replace(changed(bench)[0], unconfirmed=unconfirmed), SendResult.NOTHING
    )
    assert waiting(bench) == (DeliveryState.WAITING, reason)
    assert (bench.row.pair.emias.sent is not None) is unconfirmed


def test_persistently_missing_record_requires_review(bench: Bench) -> None:
    request, _ = changed(bench)
    set_attempts(bench, 8, WaitReason.MISSING)
    apply_result(bench, request, SendResult.NOTHING)
    assert (str(bench.row.pair.rejection), waiting(bench)) == ("emias not_found", None)


# ---------------------------------------------------------------- waits
def test_wait_for_a_signature_ends_an_unconfirmed_write(bench: Bench) -> None:
    """An unsigned document cannot have been sent."""
    request = msgspec.structs.replace(created(bench), unconfirmed=True)
    apply_result(bench, request, SendResult.UNREADY, unready=Unready(WaitReason.SIGNATURE))
    assert bench.row.pair.emias.sent is None


@pytest.mark.parametrize("unconfirmed", [False, True])
@pytest.mark.parametrize("send_result", ["unready", "unreachable"])
def test_unsent_first_attempt_is_discarded(bench: Bench, send_result: str, unconfirmed: bool) -> None:
    """A retry stays unconfirmed, because an earlier attempt may have arrived (rule: look-before-repeat)."""
    request = msgspec.structs.replace(created(bench), unconfirmed=unconfirmed)
    if send_result == "unready":
        apply_result(bench, request, SendResult.UNREADY, unready=Unready(WaitReason.REGISTRY))
    else:
        apply_result(bench, request, SendResult.WAIT, error=Transient("MM-SYS-DOWN", "", "", arrived=False))
    assert (bench.row.pair.emias.sent is not None) is unconfirmed


@pytest.mark.parametrize("search_first", [False, True])
def test_unsent_create_needs_search_only_if_it_did_before(bench: Bench, search_first: bool) -> None:
    """rule: look-before-repeat"""
    request = msgspec.structs.replace(created(bench), search_first=search_first)
    apply_result(bench, request, SendResult.WAIT, error=Transient("MM-SYS-DOWN", "", "", arrived=False))
    assert bench.row.pair.emias.create_sent is search_first


@pytest.mark.parametrize(("arrived", "seconds"), [(False, 10.0), (True, 320.0)])
def test_delivery_is_retried_soon_during_outage(bench: Bench, arrived: bool, seconds: float) -> None:
    """In contrast, a write that reaches the system and fails gets an increasing backoff."""
    request = created(bench)
    bench.database.write_sync(lambda tx: tx.execute("UPDATE delivery SET attempts = 25"))
    apply_result(bench, request, SendResult.WAIT, error=Transient("MM-X", "", "", arrived=arrived))
    assert not_before(bench) - bench.clock.at == seconds


def rejection(means: Any = None) -> Refused:
    return Refused("MM-SYS-REFUSED", "нет", "no", said="NO", reason="", means=means)


@pytest.mark.parametrize(
    ("op", "unconfirmed", "retained"), [("create", False, True), ("put", False, False), ("put", True, True)]
)
def test_update_rejected_by_busy_system_is_rebuilt(
    bench: Bench, op: str, unconfirmed: bool, retained: bool
) -> None:
    """A create stays pending as it was sent, and so does any write that may have been applied."""
    request = created(bench) if op == "create" else changed(bench)[0]
    busy = Transient("MM-SYS-BUSY", "", "", refusal=rejection())
    apply_result(
        bench, msgspec.structs.replace(request, unconfirmed=unconfirmed), SendResult.WAIT, error=busy
    )
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.AT_WORK)
    assert (bench.row.pair.emias.sent is not None) is retained


def test_persistently_busy_system_counts_as_rejection(bench: Bench) -> None:
    request = created(bench)
    set_attempts(bench, 8, WaitReason.AT_WORK)
    apply_result(bench, request, SendResult.WAIT, error=Transient("MM-SYS-BUSY", "", "", refusal=rejection()))
    assert (bench.row.state, waiting(bench)) == ("refused", None)


def test_own_rate_limit_does_not_replace_the_error_of_a_failing_delivery(bench: Bench) -> None:
    request = created(bench)
    error = Transient("MM-SYS-DOWN", "", "")
    error.explanation = ("HTTP 500", "")
    apply_result(bench, request, SendResult.WAIT, error=error)
    bench.clock.at += FAIL_AFTER_SECONDS + 1
    apply_result(bench, claimed(bench), SendResult.WAIT, error=local_limit_error(Side.EMIAS))
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.RATE_LIMIT)
    bench.clock.at += 3600
    apply_result(bench, claimed(bench), SendResult.WAIT, error=error)
    assert waiting(bench) == (DeliveryState.FAILED, "MM-SYS-DOWN")


def test_retry_delay_uses_jitter_of_context(bench: Bench) -> None:
    outcome = Outcome(request=created(bench), result=SendResult.WAIT, error=Transient("MM-X", "", ""))
    bench.database.write_sync(lambda tx: apply_results(tx, bench.context, [outcome]))
    assert not_before(bench) > bench.clock.at


def test_retry_after_of_busy_system_is_respected(bench: Bench) -> None:
    busy = Transient("MM-SYS-BUSY", "", "", refusal=rejection(), retry_after=30.0)
    apply_result(bench, created(bench), SendResult.WAIT, error=busy)
    assert not_before(bench) - bench.clock.at == 30.0


@pytest.mark.parametrize("before", [None, "deleted since"])
def test_copy_is_found_by_slot_after_source_is_canceled(bench: Bench, before: str | None) -> None:
    """The system stores no origin ID, so the search uses the sent values (rule: one-pair-per-record)."""
    request = booked(bench)
    if before is not None:
        own = visit(bench, Side.EMIAS, "own")
        bench.receive(own)
        bench.receive(msgspec.structs.replace(own, version=2, doc=None))
    bench.receive(msgspec.structs.replace(visit(bench, Side.GOSUSLUGI, "a", status="cancelled"), version=2))
    unconfirmed = msgspec.structs.replace(request, unconfirmed=True, deadline_passed=True)
    apply_result(bench, unconfirmed, SendResult.SEEN, observation=visit(bench, Side.EMIAS, "made"))
    assert [(row.pair.gosuslugi.ref, row.pair.emias.ref) for row in bench.rows()] == [("a", "made")]


# ---------------------------------------------------------------- rejections
@pytest.mark.parametrize(("reason", "expected_message"), [("", "emias NO"), ("занято", "emias NO: занято")])
def test_rejection_is_stored_with_remote_message(bench: Bench, reason: str, expected_message: str) -> None:
    error = Refused("MM-SYS-REFUSED", "нет", "no", said="NO", reason=reason)
    apply_result(bench, created(bench), SendResult.REFUSED, error=error)
    assert str(bench.row.pair.rejection) == expected_message


@pytest.mark.parametrize("then", ["corrected", "deleted"])
def test_rejection_is_ignored_if_source_has_changed(bench: Bench, then: str) -> None:
    """The rejection applies to a value that the source no longer has."""
    g, _ = bench.synced_policy()
    bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)1111111")
    bench.poll_policies(Side.GOSUSLUGI)
    request = claimed(bench)
    if then == "corrected":
        bench.edit(Side.GOSUSLUGI, g, "phone", "+7(910)2222222")
    else:
        bench.delete_unreviewed(g)
    bench.poll_policies(Side.GOSUSLUGI)
    apply_result(bench, request, SendResult.REFUSED, error=rejection())
    assert claimed(bench).op == ("put" if then == "corrected" else "delete")


def test_rejected_create_of_deleted_source_closes_pair(bench: Bench) -> None:
    request = created(bench)
    bench.systems[Side.GOSUSLUGI].remove("policy", *bench.systems[Side.GOSUSLUGI].refs("policy"))
    bench.poll_policies(Side.GOSUSLUGI)
    apply_result(bench, request, SendResult.REFUSED, error=rejection())
    assert (bench.rows(), bench.due()) == ([], [])


def test_rejected_first_attempt_records_no_late_values(bench: Bench) -> None:
    """If the same value appears later, it is a user's edit (rule: late-write-is-no-change)."""
    apply_result(bench, created(bench), SendResult.REFUSED, error=rejection())
    assert bench.row.pair.emias.late_values == {}


@pytest.mark.parametrize(
    ("means", "state", "wait"),
    [(None, "behind", None), ("unknown_parent", "behind", (DeliveryState.WAITING, "parent:1"))],
)
def test_only_missing_parent_error_waits_for_parent(
    bench: Bench, means: Any, state: str, wait: tuple[DeliveryState, str] | None
) -> None:
    """The policy is still in flight, but the visit may be rejected for another reason."""
    bench.poll_both("visit")
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    bench.receive(visit(bench, Side.GOSUSLUGI, "a"))
    claimed(bench)
    apply_result(bench, claimed(bench), SendResult.REFUSED, error=rejection(means))
    assert (bench.rows()[1].state, waiting(bench, 2)) == (state, wait)


def test_visit_rejected_for_other_reason_ignores_freed_slot(bench: Bench) -> None:
    request = booked(bench)
    holder = visit(bench, Side.EMIAS, "h", "7756410834100001")
    bench.receive(holder)
    apply_result(bench, request, SendResult.REFUSED, error=rejection())
    deadline_passed = visit(bench, Side.EMIAS, "h", "7756410834100001", status="cancelled")
    bench.receive(msgspec.structs.replace(deadline_passed, version=2))
    assert (portal_write(bench)["status"], waiting(bench)) == ("rejected", None)


TAKEN = Refused("MM-SYS-REFUSED", "нет", "no", said="TAKEN", reason="занято", means="slot_taken")


@pytest.mark.parametrize("cancelled", [False, True])
def test_visit_without_slot_is_rejected_at_source(bench: Bench, cancelled: bool) -> None:
    """EMIAS is authoritative for its time slots. A visit that has already ended is left unchanged."""
    request = booked(bench)
    if cancelled:
        bench.receive(
            msgspec.structs.replace(visit(bench, Side.GOSUSLUGI, "a", status="cancelled"), version=2)
        )
    apply_result(bench, request, SendResult.REFUSED, error=TAKEN)
    rejected = {"status": "rejected", "cancel_reason": "Это время уже занято"}
    assert portal_write(bench) == ({} if cancelled else rejected)


def portal_write(bench: Bench) -> dict[str, object]:
    """Return the fields that the first pair is about to write to Gosuslugi."""
    row = bench.rows()[0]
    writes = bench.database.read_sync(lambda tx: plan_pair(WorkingSet(tx, bench.context), row).merged.writes)
    return writes[Side.GOSUSLUGI].fields if Side.GOSUSLUGI in writes else {}


def test_rejected_write_back_is_not_retried(bench: Bench) -> None:
    apply_result(bench, booked(bench), SendResult.REFUSED, error=TAKEN)
    for _ in ("as an update", "as a retraction", "as a deletion"):
        (request,) = bench.database.write_sync(
            lambda tx: claim(tx, bench.context, Side.GOSUSLUGI, 1)
        ).requests
        apply_result(bench, request, SendResult.REFUSED, error=rejection())
    assert (bench.row.state, bench.due()) == ("refused", [])


def test_visit_that_cannot_move_returns_to_its_slot(bench: Bench) -> None:
    """The visit still has its previous slot, so its status does not become rejected."""
    bench.poll_both("visit")
    for side, ref in ((Side.GOSUSLUGI, "a"), (Side.EMIAS, "h")):
        bench.receive(visit(bench, side, ref))
    bench.receive(
        msgspec.structs.replace(visit(bench, Side.GOSUSLUGI, "a", **bench.users.time_slot()), version=2)
    )
    apply_result(bench, claimed(bench), SendResult.REFUSED, error=TAKEN)
    assert bench.row.pair.rejection is None
    assert portal_write(bench).keys() & {"starts_at", "status"} == {"starts_at"}


@pytest.mark.parametrize("tries", [1, 8])
def test_visit_waits_for_slot_taken_in_portal(bench: Bench, tries: int) -> None:
    """After several attempts the pair is reported to operators, but it still resumes once the slot is
    free.
    """
    bench.poll_both("visit")
    bench.receive(visit(bench, Side.GOSUSLUGI, "h", "7756410834100001"))
    bench.receive(visit(bench, Side.EMIAS, "b"))
    (request,) = bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.GOSUSLUGI, 1)).requests
    set_attempts(bench, tries, WaitReason.SLOT_TAKEN)
    apply_result(bench, request, SendResult.REFUSED, error=TAKEN)
    assert bench.rows()[1].state == ("behind" if tries == 1 else "refused")
    deadline_passed = visit(bench, Side.GOSUSLUGI, "h", "7756410834100001", status="cancelled")
    bench.receive(msgspec.structs.replace(deadline_passed, version=2))
    assert ("gosuslugi", "due") in bench.due()


@pytest.mark.parametrize(
    ("target", "op", "makes_way"),
    [(Side.GOSUSLUGI, "put", True), (Side.GOSUSLUGI, "create", False), (Side.EMIAS, "put", False)],
)
def test_only_move_in_portal_treats_duplicate_as_taken_slot(
    bench: Bench, target: Side, op: str, makes_way: bool
) -> None:
    """Another visit of the same patient may be about to leave the slot (rule: swaps-make-way)."""
    bench.poll_both("visit")
    if op == "put":
        for side in (Side.GOSUSLUGI, Side.EMIAS):
            bench.receive(visit(bench, side, "a"))
    moved = visit(bench, target.other, "a", **bench.users.time_slot())
    bench.receive(msgspec.structs.replace(moved, version=2))
    (request,) = bench.database.write_sync(lambda tx: claim(tx, bench.context, target, 1)).requests
    apply_result(bench, request, SendResult.REFUSED, error=rejection("duplicate"))
    assert (request.op, bench.row.pair.gosuslugi.must_recreate) == (op, makes_way)


@pytest.mark.parametrize(("tries", "state"), [(1, "behind"), (10, "refused")])
def test_wait_for_key_of_moving_record_is_limited(bench: Bench, tries: int, state: str) -> None:
    """rule: swaps-make-way"""
    bench.poll_both("visit")
    for side in (Side.GOSUSLUGI, Side.EMIAS):
        bench.receive(visit(bench, side, "a"))
    bench.receive(
        msgspec.structs.replace(visit(bench, Side.EMIAS, "a", **bench.users.time_slot()), version=2)
    )
    bench.receive(visit(bench, Side.EMIAS, "b"))
    requests = bench.database.write_sync(lambda tx: claim(tx, bench.context, Side.GOSUSLUGI, 5)).requests
    set_attempts(bench, tries, WaitReason.DUPLICATE_KEY)
    create = next(request for request in requests if request.op == "create")
    apply_result(bench, create, SendResult.REFUSED, error=rejection("duplicate"))
    assert bench.rows()[1].state == state


# ---------------------------------------------------------------- children of missing records
def parent_of(bench: Bench, pair: int, *, read: bool = True) -> int | None:
    """Return the parent pair that must reach EMIAS before this pair's delivery."""

    def query(tx: Transaction) -> int | None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([pair])
        if not read:
            work.rows[pair].pair.gosuslugi.current = None
        return pending_parent(work, work.rows[pair], Side.EMIAS)

    return bench.database.write_sync(query)


def test_visit_waits_only_for_its_policy(bench: Bench) -> None:
    """Organizations and schedules are not synchronized in this setup (rule: parents-first)."""
    bench.enter(Side.GOSUSLUGI)
    bench.systems[Side.GOSUSLUGI].put(
        "visit", bench.users.document("visit", Side.GOSUSLUGI, bench.users.new_fields("visit", NUMBER))
    )
    bench.poll_policies(Side.GOSUSLUGI)
    bench.finish(bench.poll(Side.GOSUSLUGI, "visit"))
    policy, visit = [row.pair.id for row in bench.rows()]
    assert (parent_of(bench, visit), parent_of(bench, visit, read=False)) == (policy, None)
    bench.synchronize(2)
    assert parent_of(bench, visit) is None


def test_child_is_due_as_soon_as_parent_exists(bench: Bench) -> None:
    """rule: parents-first"""
    request = created(bench)
    bench.systems[Side.GOSUSLUGI].put(
        "visit", bench.users.document("visit", Side.GOSUSLUGI, bench.users.new_fields("visit", NUMBER))
    )
    bench.finish(bench.poll(Side.GOSUSLUGI, "visit"))
    child = "UPDATE delivery SET state = 'waiting', reason = 'parent:1', not_before = 1e12 WHERE pair = 2"
    bench.database.write_sync(lambda tx: tx.execute(child))
    page = [bench.context.map_observation(response(bench, request))]
    owed = [
        bench.database.write_sync(
            lambda tx: ingest_mapped(tx, bench.context, page, purpose=ReadPurpose("poll"))
        ).due_sides
        for _ in range(2)
    ]
    assert owed == [{Side.EMIAS}, set()]
    assert (
        bench.database.read_sync(lambda tx: of_pairs(tx, [2]))[2, Side.EMIAS.value].state == DeliveryState.DUE
    )


def test_self_referencing_organization_does_not_wait(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    kind = load_mappings()["organization"]
    monkeypatch.setitem(bench.context.mappings, "organization", kind)
    fields = {rule.name: rule.example for rule in kind.rule.fields}
    doc = kind.write(Side.GOSUSLUGI, fields | {"parent_oid": fields["oid"]}, None)
    bench.receive(Observation(side=Side.GOSUSLUGI, kind="organization", ref="1", version=1, doc=doc))
    assert bench.row.pair.gosuslugi.presence == Presence.HERE
    assert parent_of(bench, bench.row.pair.id) is None


def correct_phone(bench: Bench, ref: str, phone: str) -> None:
    bench.edit(Side.GOSUSLUGI, ref, "phone", phone)
    bench.poll_policies()


@pytest.mark.parametrize(
    ("code", "state"), [("MM-SYS-DOWN", DeliveryState.DUE), ("MM-SYS-LIMIT", DeliveryState.WAITING)]
)
def test_newer_correction_ends_a_backoff_but_not_a_requested_wait(
    bench: Bench, code: str, state: DeliveryState
) -> None:
    ref, _ = bench.synced_policy()
    correct_phone(bench, ref, "+7 (910) 000-00-01")
    request = claimed(bench)
    set_attempts(bench, 30, WaitReason.UNANSWERED)
    apply_result(bench, request, SendResult.WAIT, error=Transient(code, "", ""))
    correct_phone(bench, ref, "+7 (910) 000-00-02")
    assert waiting(bench) == (state, code)


def test_failed_update_keeps_its_age_if_its_write_is_no_longer_recorded(bench: Bench) -> None:
    ref, _ = bench.synced_policy()
    correct_phone(bench, ref, "+7 (910) 000-00-01")
    request = claimed(bench)

    def discard_write(tx: Transaction) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([request.pair])
        work.rows[request.pair].pair.emias.sent = None
        work.dirty.add(request.pair)
        work.save()

    bench.database.write_sync(discard_write)
    bench.clock.at += 5
    apply_result(bench, request, SendResult.WAIT, error=Transient("MM-SYS-DOWN", "", ""))
    assert claimed(bench).first_at == request.first_at
