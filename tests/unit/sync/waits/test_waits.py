"""Tests for deliveries that wait for a referenced record or a failing system, and for their timeouts."""

from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.domain.states import DeliveryState, Hold, Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records.outbox import deliveries
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.waits import postpone
from medmost.sync.waits.postpone import pending_parent, release_children, wait, wait_with_backoff
from support.engine.pairs import half, here, pair, state, synced_pair, work

__all__ = ["state", "work"]  # fixtures


# ---------------------------------------------------------------- referenced records
def test_visit_waits_for_its_policy(work: UnitOfWork) -> None:
    visit = half(work, Side.EMIAS, "visit", organization_oid=None, schedule_id=None)
    assert pending_parent(work, visit, Side.GOSUSLUGI) is None, "the policy is unknown"
    policy = half(work, Side.EMIAS)
    assert pending_parent(work, visit, Side.GOSUSLUGI) == policy.pair.id
    policy.pair.gosuslugi.presence = Presence.HERE
    assert pending_parent(work, visit, Side.GOSUSLUGI) is None
    policy.pair.gosuslugi.current = dict(policy.pair.emias.current)
    assert pending_parent(work, visit, Side.GOSUSLUGI) is None
    policy.pair.gosuslugi.current["policy_number"] = "7754240826000015"
    assert pending_parent(work, visit, Side.GOSUSLUGI) == policy.pair.id, (
        "a corrected number has not been delivered"
    )


def test_organization_does_not_wait_for_itself(work: UnitOfWork) -> None:
    own = half(work, Side.EMIAS, "organization", oid="1.2", parent_oid="1.2")
    assert pending_parent(work, own, Side.GOSUSLUGI) is None


def test_unsynchronized_kind_is_not_waited_for(work: UnitOfWork, monkeypatch: pytest.MonkeyPatch) -> None:
    visit = half(work, Side.EMIAS, "visit", organization_oid=None, schedule_id=None)
    policy = half(work, Side.EMIAS)
    assert pending_parent(work, visit, Side.GOSUSLUGI) == policy.pair.id
    monkeypatch.delitem(work.context.mappings, "policy")  # type: ignore[attr-defined]  # a dict here
    assert pending_parent(work, visit, Side.GOSUSLUGI) is None


def test_unread_record_has_no_parent(work: UnitOfWork) -> None:
    visit = pair(work, "visit", emias=here("e", None))
    assert pending_parent(work, visit, Side.GOSUSLUGI) is None


def waiting_for(work: UnitOfWork, parent: PairRow) -> Delivery:
    """Store and return a result's delivery to Gosuslugi that waits for `parent`."""
    child = half(work, Side.EMIAS, "result")
    delivery = work.delivery(child.pair.id, Side.GOSUSLUGI)
    assert delivery is not None
    delivery.state = DeliveryState.WAITING
    delivery.reason = f"{postpone.PARENT_REASON_PREFIX}{parent.pair.id}"
    deliveries.save(work.tx, [delivery])
    return delivery


def states(work: UnitOfWork) -> list[str]:
    return [row[0] for row in work.tx.execute("SELECT state FROM delivery")]


@pytest.mark.parametrize(
    ("kind", "presence", "hold", "wakes"),
    [
        ("policy", Presence.HERE, None, True),
        ("policy", Presence.NEVER, None, False),
        ("policy", Presence.HERE, Hold.REASSIGNED, False),
        ("policy", Presence.GONE, Hold.REASSIGNED, True),
        ("result", Presence.HERE, None, False),
        ("result", Presence.GONE, Hold.REASSIGNED, True),
    ],
)
@pytest.mark.parametrize("many", [False, True])
def test_children_resume_once_parent_exists(
    work: UnitOfWork,
    monkeypatch: pytest.MonkeyPatch,
    kind: str,
    presence: Presence,
    hold: Hold | None,
    wakes: bool,
    many: bool,
) -> None:
    """They also resume once the wrong patient's copy is deleted, so the correct copy can be created."""
    monkeypatch.setattr(postpone, "PRECHECK_THRESHOLD", 0 if many else 50)
    parent = pair(work, kind, plan=False)
    waiting_for(work, parent)
    parent.pair.gosuslugi.presence = presence
    parent.pair.holds = {hold} - {None}
    work.due_sides.clear()
    work.dirty = {parent.pair.id}
    release_children(work)
    assert (states(work), work.due_sides) == ((["due"], {Side.GOSUSLUGI}) if wakes else (["waiting"], set()))


def test_large_batch_skips_release_if_nothing_is_waiting(
    work: UnitOfWork, monkeypatch: pytest.MonkeyPatch
) -> None:
    released_sides: list[str] = []
    monkeypatch.setattr(deliveries, "release_waiting", lambda _, side, __: released_sides.append(side) or [])
    synced_pair(work)
    release_children(work)
    assert released_sides == [Side.GOSUSLUGI, Side.EMIAS]
    monkeypatch.setattr(postpone, "PRECHECK_THRESHOLD", 0)
    release_children(work)
    assert released_sides == [Side.GOSUSLUGI, Side.EMIAS]


# ---------------------------------------------------------------- wait duration
def behind(work: UnitOfWork) -> tuple[PairRow, Delivery]:
    row = half(work, Side.EMIAS)
    delivery = work.delivery(row.pair.id, Side.GOSUSLUGI)
    assert delivery is not None
    return row, delivery


def test_delivery_is_failed_deliveryed_after_three_days(work: UnitOfWork) -> None:
    row, delivery = behind(work)
    delivery.first_at = work.now - postpone.FAIL_AFTER_SECONDS
    wait(work, row, delivery, 5.0, WaitReason.UNREACHABLE)
    assert (delivery.state, delivery.not_before, work._events) == (DeliveryState.WAITING, 5.0, set())
    delivery.first_at -= 1
    wait(work, row, delivery, 5.0, WaitReason.UNREACHABLE)
    assert (delivery.state, work._events) == (
        DeliveryState.FAILED,
        {("dead", "gosuslugi", "policy", "MM-DELIVERY-DEAD", 0)},
    )


def test_repeated_failure_doubles_delay(work: UnitOfWork) -> None:
    """A different reason resets the backoff, and the number of attempts is limited."""
    row, delivery = behind(work)
    delays: list[Any] = []
    for reason in (WaitReason.PARENT, WaitReason.PARENT, WaitReason.PARENT, WaitReason.SLOT_TAKEN):
        delivery.attempts += 1
        will_retry = wait_with_backoff(work, row, delivery, reason, 3)
        delays.append(delivery.not_before - work.now if will_retry else None)
    assert delays == [0.5, 1.0, None, 0.5]
    assert wait_with_backoff(work, row, delivery, WaitReason.SLOT_TAKEN, 3, min_delay_seconds=60.0)
    assert delivery.not_before == work.now + 60.0
