"""The rank of a delivery, and the labels by which safety stops and reports select it."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from medmost.crypto.cipher import Cipher
from medmost.domain.merge import MergeResult, PlannedWrite
from medmost.domain.pair import PendingDecision
from medmost.domain.reasons import Reason
from medmost.domain.record import Side, SideState
from medmost.domain.states import DeliveryState, Hold, Presence
from medmost.domain.traffic.priorities import URGENT_RANK, history_rank
from medmost.domain.visibility import Display, Visibility
from medmost.domain.wait_reasons import WaitReason
from medmost.store.records.outbox.deliveries import Delivery
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.outbox.delivery_labels import label_deliveries
from medmost.sync.pairs.outbox.delivery_ranks import rank_of
from medmost.sync.pairs.planning import Plan
from support.memory.app import MASTER_KEY, mappings
from support.pair_fields import pair_with

CONTEXT = Context(dict(mappings()), Cipher(MASTER_KEY))
NOW = 1_795_000_000.0
DAY = 86400
PORTAL = Side.GOSUSLUGI
CLINIC = Side.EMIAS
URGENT = "urgent"
CURRENT = "current"
MISSING = SideState()


def days_ago(days):
    return datetime.fromtimestamp(NOW - days * DAY, UTC)


def record(days=400, starts_in=None, **changes):
    """Return a record that was in sync before `changes`, and was last modified `days` ago."""
    baseline = {"organization_oid": "1.2", "status": "booked", "comment": None}
    if starts_in is not None:
        baseline["starts_at"] = days_ago(-starts_in).isoformat()
    stamp = None if days is None else days_ago(days)
    return SideState(presence=Presence.HERE, current=baseline | changes, baseline=baseline, stamp=stamp)


def pair_of(kind, clinic, portal=MISSING, **flags):
    return pair_with(id=1, kind=kind, emias=clinic, gosuslugi=portal, **flags)


DELETED = replace(record(), presence=Presence.GONE, current=None)
WITHDRAWN = SideState(incarnation=1)


@pytest.mark.parametrize(
    ("pair", "side", "place"),
    [
        pytest.param(
            pair_of("visit", record(starts_in=1), record(starts_in=1)), CLINIC, URGENT, id="request"
        ),
        pytest.param(pair_of("visit", MISSING, record(starts_in=1)), PORTAL, URGENT, id="rejected booking"),
        pytest.param(pair_of("visit", MISSING, record(0, starts_in=0)), CLINIC, CURRENT, id="started visit"),
        pytest.param(pair_of("visit", record(0, starts_in=1)), PORTAL, CURRENT, id="booked by the clinic"),
        pytest.param(pair_of("slot", MISSING, record(0, starts_in=1)), CLINIC, CURRENT, id="not a booking"),
        pytest.param(pair_of("result", record(), holds={Hold.REASSIGNED}), PORTAL, URGENT, id="reassigned"),
        pytest.param(pair_of("result", DELETED, record()), PORTAL, CURRENT, id="old deletion"),
        pytest.param(pair_of("result", record(None)), PORTAL, CURRENT, id="no modification time"),
        pytest.param(
            pair_of("result", record(), pending_decisions={"title": PendingDecision("a", [PORTAL])}),
            PORTAL,
            CURRENT,
            id="operator's decision",
        ),
        pytest.param(pair_of("result", record(1)), PORTAL, CURRENT, id="a day old"),
        pytest.param(pair_of("result", record(), record(0)), PORTAL, CURRENT, id="copy edited today"),
        pytest.param(pair_of("result", record(1.01)), PORTAL, 1.01, id="over a day old"),
        pytest.param(pair_of("result", record()), PORTAL, 400, id="first copy"),
        pytest.param(pair_of("visit", record(starts_in=-30)), PORTAL, 30, id="day of a past visit"),
        pytest.param(pair_of("visit", MISSING, record(starts_in=-30)), CLINIC, 30, id="past booking"),
        pytest.param(pair_of("visit", record(starts_in=30)), PORTAL, 0, id="upcoming visit"),
        pytest.param(pair_of("result", record(), record()), PORTAL, 0, id="displayed copy"),
        pytest.param(pair_of("result", record(), WITHDRAWN), PORTAL, 0, id="withdrawn copy"),
        pytest.param(pair_of("organization", record()), PORTAL, 0, id="parent of other records"),
    ],
)
def test_write_is_urgent_or_current_or_the_history_of_some_days_ago(pair, side, place):
    ranks = {URGENT: URGENT_RANK, CURRENT: CONTEXT.kind_order(pair.kind)}
    expected = ranks[place] if place in ranks else history_rank(NOW - place * DAY)
    assert rank_of(CONTEXT, pair, side, NOW, retracts=False) == expected
    assert rank_of(CONTEXT, pair, side, NOW, retracts=True) == URGENT_RANK


def plan_of(side=PORTAL, op="put", names=("status",), retracted_for=()):
    writes = {side: PlannedWrite(op, dict.fromkeys(names))} if op else {}
    visibility = Visibility(Display.NOTHING, frozenset(retracted_for))
    return Plan(MergeResult(writes), visibility=visibility, retracts=bool(retracted_for))


def labeled(pair, plan, side=PORTAL, **stored):
    """Label the pair's only delivery, and return it as it is stored afterwards."""
    defaults = dict.fromkeys(Delivery.__struct_fields__, 0) | {
        "kind": pair.kind,
        "triggers": "",
        "clinic": "",
    }
    delivery = Delivery(**defaults | {"state": DeliveryState.DUE} | stored)
    saved = [replace(delivery)]
    work = SimpleNamespace(
        context=CONTEXT,
        now=NOW,
        delivery=lambda *key: delivery if key == (pair.id, side) else None,
        has_new_version=lambda _: True,
        promote_delivery=lambda promoted, rank: saved.append(replace(promoted, rank=rank)),
        save_delivery=lambda changed: saved.append(replace(changed)),
    )
    label_deliveries(work, SimpleNamespace(pair=pair), plan)
    return saved[-1]


EDITED = record(status="cancelled")
SHOWN = pair_of("result", EDITED, record())


@pytest.mark.parametrize(
    ("pair", "plan", "triggers"),
    [
        pytest.param(
            pair_of("result", DELETED, record()), plan_of(op="delete"), "emias:deletes", id="deleted"
        ),
        pytest.param(
            pair_of("visit", record(), DELETED), plan_of(CLINIC, "delete"), "gosuslugi:deletes", id="removed"
        ),
        pytest.param(replace(SHOWN, holds={Hold.REASSIGNED}), plan_of(), "emias:deletes", id="reassigned"),
        pytest.param(SHOWN, plan_of(retracted_for=[Reason.OUTDATED]), "emias:deletes", id="outdated"),
        pytest.param(SHOWN, plan_of(retracted_for=[Reason.OUTDATED, Reason.RESTRICTED]), "", id="forbidden"),
        pytest.param(SHOWN, plan_of(retracted_for=[Reason.CANCELLED]), "", id="other retraction"),
        pytest.param(
            SHOWN,
            plan_of(retracted_for=[Reason.RESTRICTED])._replace(retracts=False),
            "emias:changes",
            id="reason without a retraction",
        ),
        pytest.param(SHOWN, plan_of(op=None), "", id="read-back"),
        pytest.param(pair_of("visit", MISSING, EDITED), plan_of(), "", id="rejected booking"),
        pytest.param(pair_of("result", record()), plan_of(op="create"), "", id="first copy"),
        pytest.param(
            pair_of("result", record(), WITHDRAWN), plan_of(op="create"), "gosuslugi:deletes", id="lost copy"
        ),
        pytest.param(
            pair_of("visit", record(), WITHDRAWN), plan_of(op="create"), "gosuslugi:deletes", id="lost visit"
        ),
        pytest.param(
            pair_of("request", WITHDRAWN, record()),
            plan_of(CLINIC, "create"),
            "emias:deletes",
            id="lost request",
        ),
        pytest.param(pair_of("visit", WITHDRAWN, record()), plan_of(CLINIC, "create"), "", id="booking"),
        pytest.param(SHOWN, plan_of(), "emias:changes", id="edit"),
        pytest.param(SHOWN, plan_of(names=["comment"]), "", id="edit of another field"),
        pytest.param(
            SHOWN, plan_of(op="delete", names=()), "emias:changes", id="edit that replaces the copy"
        ),
        pytest.param(pair_of("result", record(), EDITED), plan_of(), "gosuslugi:changes", id="reverted edit"),
        pytest.param(
            pair_of("result", EDITED, EDITED), plan_of(), "gosuslugi:changes emias:changes", id="both"
        ),
        pytest.param(pair_of("visit", record(), EDITED), plan_of(), "", id="declined request"),
        pytest.param(
            pair_of("result", replace(EDITED, baseline=None), record()), plan_of(), "", id="first comparison"
        ),
    ],
)
def test_write_is_held_only_for_the_change_that_causes_it(pair, plan, triggers):
    delivery = labeled(pair, plan, next(iter(plan.merged.writes), PORTAL))
    is_booking = pair.kind == "visit" and CLINIC in plan.merged.writes  # a clerk's page selects it by clinic
    assert (delivery.triggers, delivery.clinic) == (triggers, "1.2" if triggers or is_booking else "")


def test_delivery_becomes_urgent_if_its_copy_must_be_retracted():
    plan = plan_of(retracted_for=[Reason.RESTRICTED])
    assert labeled(SHOWN, plan, rank=history_rank(0), replaces_copy=1).rank == URGENT_RANK


def test_delivery_keeps_its_clinic_if_the_values_are_no_longer_stored():
    pair = pair_of("result", SideState(presence=Presence.GONE), SideState(presence=Presence.HERE))
    assert labeled(pair, plan_of(op="delete"), clinic="1.3").clinic == "1.3"


@pytest.mark.parametrize(
    ("state", "reason", "triggers", "new_state"),
    [
        (DeliveryState.WAITING, WaitReason.STOP, "emias:deletes", DeliveryState.DUE),
        (DeliveryState.WAITING, WaitReason.STOP, "emias:changes", DeliveryState.WAITING),
        (DeliveryState.WAITING, WaitReason.PARENT, "emias:deletes", DeliveryState.WAITING),
    ],
)
def test_held_delivery_is_checked_again_only_if_its_cause_changes(state, reason, triggers, new_state):
    assert (
        labeled(SHOWN, plan_of(), state=state, reason=reason, triggers=triggers, clinic="1.2").state
        == new_state
    )


@pytest.mark.parametrize(
    ("pair", "side", "is_outdated"),
    [
        (SHOWN, PORTAL, True),
        (SHOWN, CLINIC, False),
        (pair_of("result", record()), PORTAL, False),
        (pair_of("organization", EDITED, record()), PORTAL, False),
    ],
)
def test_only_a_write_to_a_displayed_personal_record_counts_as_an_outdated_copy(pair, side, is_outdated):
    delivery = labeled(pair, plan_of(op=None), side, replaces_copy=int(not is_outdated))
    assert delivery.replaces_copy == is_outdated


@pytest.mark.parametrize(
    ("pair", "plan", "is_held"),
    [
        pytest.param(pair_of("result", record()), plan_of(op="create"), True, id="create"),
        pytest.param(pair_of("result", DELETED, record()), plan_of(op="delete"), False, id="deletion"),
        pytest.param(pair_of("result", DELETED), plan_of(op=None), False, id="unconfirmed copy"),
        pytest.param(SHOWN, plan_of(retracted_for=[Reason.RESTRICTED]), False, id="retraction"),
    ],
)
def test_stop_for_an_unseen_create_holds_no_removal_of_that_record(pair, plan, is_held):
    triggers = labeled(pair, plan, triggers="emias:changes:unseen").triggers
    assert ("emias:changes" in triggers) == is_held
