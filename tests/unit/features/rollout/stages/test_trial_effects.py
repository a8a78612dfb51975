"""A trial's own effects do not count against medmost, and real differences still do."""

from functools import partial

import pytest
from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.features.citizens.citizen import history
from medmost.features.daily_work.patients.coverage import measure_coverage
from medmost.features.daily_work.tasks import store as tasks
from medmost.features.reconciliation.audit import schemas, service, sliced
from medmost.features.rollout.stages import gate
from medmost.store.controls import stages
from medmost.store.records import pairs
from support.console.front_desk import CLINIC, front_desk, slot
from support.memory.visits import ANNA

pytestmark = pytest.mark.slow

PORTAL = Side.GOSUSLUGI
EMIAS = Side.EMIAS
DAY = 86400
UNLINKED = "7756410834100002"


@pytest.fixture
async def desk(tmp_path, monkeypatch):
    monkeypatch.setattr(sliced, "audit", partial(sliced.audit, pauses=(0.0, 0.0, 0.0)))
    async with front_desk(tmp_path) as opened:
        opened.enter(EMIAS, "schedule", schedule_id="sch-20417", organization_oid=CLINIC, to_date=None)
        await opened.env.synchronize()
        opened.env.skip_waits()
        object.__setattr__(opened.env.context, "ignored_entry_fields", frozenset(opened.settings.set_aside))
        yield opened


async def criterion(desk, name, kind="visit"):
    return next(row.present for row in (await desk.gate(kind)).conditions if row.name == name)


async def audit(desk, kind="visit", **options):
    return (await desk.server.operate("audit", kind=kind, **options))[1]["findings"]


async def force_stage(desk, stage):
    await desk.env.database.write(lambda tx: stages.set_stage(tx, "visit", stage))


async def displayed(desk):
    """Return the citizen's state of the only visit, and the visible, outdated and synchronized counts."""
    context = desk.env.context

    def describe(tx):
        rows = context.load_pairs(tx, pairs.open_ids(tx, "visit", 0, 10))
        return history.describe(tx, context, rows.values())

    (record,) = await desk.env.database.read(describe)
    status = (await desk.server.operate("status"))[1]
    visible = (await measure_coverage(desk.server.app)).visible
    return record.state, visible, status["tasks"]["outdated_copies"], status["kinds"]["visit"]["level"]


# ---------------------------------------------------------------- fields that are set aside
async def test_only_fields_set_aside_are_ignored_and_only_during_a_trial(desk):
    booking = await desk.book(PORTAL)
    visit = await desk.book(EMIAS, booked_by="registry")
    assert await displayed(desk) == ("both", 1, 0, 1)
    assert await audit(desk) == []

    await desk.edit(EMIAS, visit, room="12")
    assert await displayed(desk) == ("waiting", 0, 1, 0)
    await desk.edit(PORTAL, booking, room="12")
    assert await displayed(desk) == ("both", 1, 0, 1)

    await force_stage(desk, "full")
    assert await displayed(desk) == ("coming", 0, 1, 0)
    assert [finding["fields"] for finding in await audit(desk)] == [["booked_by"]]


# ---------------------------------------------------------------- audits
async def add_history(desk):
    """Link a patient who has a visit."""
    desk.enter(EMIAS, "policy", policy_number=UNLINKED, snils=None, birth_date="1950-01-01")
    visit = await desk.book(EMIAS, policy_number=UNLINKED)
    await desk.env.link(UNLINKED)
    return visit


@pytest.mark.parametrize("options", [{}, {"repair": True}, {"scope": "sliced"}])
async def test_held_write_is_listed_but_explained(desk, options):
    await add_history(desk)
    assert [finding["awaits_stage"] for finding in await audit(desk, **options)] == [True]
    assert await criterion(desk, "audit") == 0


async def test_failed_delivery_is_unexplained(desk):
    await add_history(desk)
    await desk.env.database.write(lambda tx: tx.execute("UPDATE delivery SET state = 'dead'"))
    await audit(desk)
    assert await criterion(desk, "audit") == 1


async def test_unread_change_of_a_held_record_is_unexplained(desk):
    desk.change(EMIAS, "visit", await add_history(desk), room="12")
    await audit(desk)
    assert await criterion(desk, "audit") == 1


async def test_silent_change_is_not_excused_by_another_queued_field(desk):
    booking = await desk.book(PORTAL)
    await desk.book(EMIAS, booked_by="registry")
    desk.env.gosuslugi._of("visit")[booking].doc["Кабинет"] = "12"
    await audit(desk)
    assert await criterion(desk, "audit") == 1


async def test_copy_that_awaits_its_withdrawal_is_unexplained(desk):
    result = desk.enter(EMIAS, "result", policy_number=ANNA)
    await desk.env.synchronize()
    await desk.stage("result", "shadow")
    desk.change(EMIAS, "result", result, conclusion="Исправлено")
    await desk.read()
    await audit(desk, "result")
    assert await criterion(desk, "audit", "result") == 1
    await desk.env.synchronize()
    await audit(desk, "result")
    assert await criterion(desk, "audit", "result") == 0


async def test_trial_does_not_explain_a_record_that_the_rollout_has_reached(desk):
    await add_history(desk)
    await desk.env.database.write(lambda tx: tx.execute("UPDATE pair SET bucket = 0"))
    await force_stage(desk, "roll-out:1")
    await audit(desk)
    assert await criterion(desk, "audit") == 1


async def test_pending_comparison_does_not_excuse_a_wrong_copy(desk):
    refs = {"gosuslugi": await desk.book(PORTAL)}
    finding = schemas.AuditFinding(kind="visit", what="misplaced_copy", refs=refs)
    report = schemas.AuditReport(started="", kinds={"visit": schemas.KindCounts()})
    await service._update_gates(desk.server.app, report, [finding])
    assert await criterion(desk, "audit") == 1


async def test_audit_that_missed_the_registry_does_not_count(desk):
    report = schemas.AuditReport(started="", kinds={"visit": schemas.KindCounts(registry_unavailable=1)})
    await service._update_gates(desk.server.app, report, [])
    assert await criterion(desk, "audit") is None


def test_held_writes_leave_room_for_other_findings():
    report = schemas.AuditReport(started="", kinds={"result": schemas.KindCounts()})
    finding = schemas.AuditFinding(kind="result", what="differing", refs={})
    for _ in range(schemas.MAX_LISTED):
        report.find(replace(finding, awaits_stage=True))
    report.find(finding)
    assert report.findings[-1] is finding


# ---------------------------------------------------------------- late second entries
async def test_late_second_entry_delays_the_promotion_but_is_no_error(desk):
    booking = await desk.book(PORTAL)
    visit = await desk.book(EMIAS)
    await desk.edit(PORTAL, booking, **slot(11))
    await desk.expire_grace_period()
    shown = await desk.gate("visit")
    assert (shown.trial.compared, shown.trial.ours, await criterion(desk, "review")) == (1, 0, 1)
    assert "fields" not in [row.name for row in shown.conditions]
    await desk.edit(EMIAS, visit, **slot(11))
    trial = (await desk.gate("visit")).trial
    assert (trial.compared, trial.ours, trial.people, await criterion(desk, "review")) == (2, 0, 0, 0)


async def test_booking_that_is_canceled_before_its_late_entry_needs_no_review(desk):
    booking = await desk.book(PORTAL)
    await desk.expire_grace_period()
    assert await criterion(desk, "review") == 1
    await desk.edit(PORTAL, booking, status="cancelled")
    assert await criterion(desk, "review") == 0


async def test_record_from_before_the_consent_needs_no_second_entry(desk):
    desk.enter(EMIAS, "policy", policy_number=UNLINKED, snils=None, birth_date="1950-01-01")
    await desk.env.synchronize()
    desk.enter(EMIAS, "visit", policy_number=UNLINKED, **slot(10))
    desk.skip(DAY)
    await desk.env.link(UNLINKED)
    await desk.read()
    assert await desk.env.states("visit") == {"behind": 1}
    assert await desk.comparisons("waiting") == []


async def test_unreviewed_difference_opens_a_task_after_the_patience(desk):
    async def causes():
        groups = await desk.env.database.read(lambda tx: tasks.groups(tx, desk.env.context.clock.now()))
        return [group.problem.cause for group in groups]

    await desk.env.database.write(lambda tx: gate.store_patience(tx, replace(desk.settings, patience=DAY)))
    await desk.book(PORTAL)
    await desk.expire_grace_period()
    desk.skip(DAY - 600)
    assert await causes() == []
    desk.skip(600)
    assert await causes() == ["entry"]


# ---------------------------------------------------------------- slots
async def take_slot(desk):
    ref = desk.enter(EMIAS, "slot", **slot(10))
    await desk.env.synchronize()
    desk.change(EMIAS, "slot", ref, status="busy")
    return ref


async def portal_slot(desk):
    desk.skip(61)
    await desk.env.synchronize()
    (ref,) = desk.env.gosuslugi.refs("slot")
    return desk.env.gosuslugi.doc("slot", ref)["Состояние"]


@pytest.mark.parametrize("end", ["entry", "review", "cancellation", "rollout", "closure"])
async def test_booked_slot_stays_free_for_the_second_entry(desk, end):
    ref = await take_slot(desk)
    visit = await desk.book(EMIAS)
    desk.skip(3 * DAY)
    await desk.expire_grace_period()
    assert await portal_slot(desk) == "Свободно"
    if end == "entry":
        assert await audit(desk, "slot") == []
        await desk.book(PORTAL)
    elif end == "review":
        await desk.record_verdict((await desk.comparisons())[0], "gosuslugi")
    elif end == "cancellation":
        await desk.edit(EMIAS, visit, status="cancelled")
    elif end == "rollout":
        await force_stage(desk, "roll-out:100")
    else:
        desk.change(EMIAS, "slot", ref, status="closed")
    assert await portal_slot(desk) == ("Закрыто" if end == "closure" else "Занято")


@pytest.mark.parametrize(("fields", "expected"), [({}, "Свободно"), ({"policy_number": UNLINKED}, "Занято")])
async def test_slot_that_arrives_first_waits_for_its_visit(desk, fields, expected):
    await take_slot(desk)
    await desk.env.engine.poll_once(["slot"])
    await desk.env.engine.deliverers[PORTAL].run_until_idle(0.0)
    assert await desk.trials.check() == {(EMIAS, "visit")}
    await desk.book(EMIAS, **fields)
    assert await portal_slot(desk) == expected


async def test_slot_stops_waiting_for_visits_that_are_not_read(desk):
    await take_slot(desk)
    await desk.env.engine.poll_once(["slot"])
    desk.skip(1801)
    await desk.env.engine.deliverers[PORTAL].run_until_idle(0.0)
    assert await desk.env.states("slot") == {"level": 1}


@pytest.mark.parametrize("sides", [(EMIAS, PORTAL), (PORTAL, EMIAS)])
async def test_slot_stays_free_if_another_booking_looks_like_its_mistyped_entry(desk, sides):
    await take_slot(desk)
    for side in sides:
        desk.enter(side, "visit", policy_number=ANNA, **slot(10 if side is EMIAS else 11))
        await desk.read()
    await desk.expire_grace_period()
    assert await portal_slot(desk) == "Свободно"


async def book_similar_visits(desk):
    """Make two bookings, of which the clinic's is taken for a mistyped second entry."""
    await take_slot(desk)
    desk.enter(PORTAL, "visit", policy_number=ANNA, cancel_reason=None, **slot(11))
    await desk.read()
    visit = await desk.book(EMIAS)
    await desk.expire_grace_period()
    return visit


async def test_slot_of_a_mistyped_entry_is_taken_after_the_review(desk):
    await book_similar_visits(desk)
    (difference,) = await desk.comparisons()
    await desk.record_verdict(difference, "emias")
    assert await portal_slot(desk) == "Занято"


async def test_mistyped_entry_that_is_replaced_is_an_error_by_staff(desk):
    await desk.edit(EMIAS, await book_similar_visits(desk), status="cancelled")
    await desk.book(EMIAS, 11)
    await desk.expire_grace_period()
    assert ((await desk.gate("visit")).trial.people, await criterion(desk, "review")) == (1, 0)


@pytest.mark.parametrize("first", [EMIAS, PORTAL])
async def test_similar_bookings_each_await_their_own_entry(desk, first):
    hours = {EMIAS: 11, PORTAL: 10}
    await book_similar_visits(desk)
    await desk.book(first, hours[first])
    await desk.expire_grace_period()
    assert await criterion(desk, "review") == 1
    assert await portal_slot(desk) == ("Свободно" if first is EMIAS else "Занято")
    await desk.book(first.other, hours[first.other])
    trial = (await desk.gate("visit")).trial
    assert (trial.compared, trial.ours, trial.people, await criterion(desk, "review")) == (2, 0, 0, 0)
