"""Gosuslugi fails the writes of one displayed result for 77 hours, and then recovers."""

import asyncio
import time
from itertools import pairwise
from unittest import mock

import pytest

from drills.harness import HOUR, MINUTE, Site
from medmost.domain.record import Side
from medmost.features.rollout.stages import transitions
from medmost.store.records.outbox import deliveries

RETRY_SECONDS = 15 * MINUTE


class Portal(Site):
    """An installation with one delivered result, whose writes get the status `failure`."""

    jobs = ("forward_events",)
    failure = None

    def connect(self, patch):
        super().connect(patch)
        for name in ("engine.engine.WATCH_SECONDS", "engine.live_settings.RELOAD_SECONDS"):
            patch.setattr(f"medmost.sync.{name}", 30.0)
        patch.setattr("medmost.sync.outbound.deliver.IDLE_SECONDS", 5.0)
        self.writes = []
        self.gateways["gosuslugi"].rule = self._respond
        self.add_result()
        self.run(self.link_patients)
        self.command("sync")
        (self.ref,) = self.portal.live_refs("results")

    def _respond(self, request):
        if request.method == "GET" or not ("/results/" in request.url and self.copy()):
            return None
        self.writes.append(time.time())
        return self.failure

    def copy(self):
        refs = self.portal.live_refs("results")
        return self.portal.doc("results", refs[0]) if refs else None

    def shows(self, conclusion):
        return conclusion in (self.copy() or {}).get("Заключение", "")

    def edit(self, **members):
        emias = self.clinic.system
        (ref,) = emias.live_refs("results")
        emias.user_update("results", ref, emias.doc("results", ref) | members)
        self.app.engine.poll_now(Side.EMIAS)

    async def do(self, name, **arguments):
        return (await self.operate(name, **arguments))[1]

    async def pass_hours(self, hours):
        """Skip most of the time, but leave enough for an attempt after each jump."""
        for _ in range(4):
            self.loop.jump(hours * HOUR / 4 - MINUTE)
            await asyncio.sleep(MINUTE)

    async def fail_correction(self, status=500):
        """Let a correction fail until its retries have slowed down."""
        self.failure = status
        self.edit(conclusion="corrected")
        await asyncio.sleep(20 * MINUTE)

    async def failed(self):
        """Return the failed deliveries, after checking that the tasks and the counts agree."""
        rows = await self.do("dead.list")
        assert len(await self.do("tasks.list", cause="dead")) == len(rows)
        assert (await self.app.database.read(deliveries.pending))["dead"] == len(rows)
        return rows

    async def recover(self, is_right):
        self.failure = None
        await self.until(is_right, RETRY_SECONDS)
        await asyncio.sleep(MINUTE)
        assert not await self.failed()

    async def pair(self):
        query = "SELECT id FROM pair WHERE kind = 'result'"
        return await self.app.database.read(lambda tx: tx.execute(query).fetchone()[0])


@pytest.fixture
def site(tmp_path):
    with Portal.create(tmp_path) as site:
        yield site


@pytest.mark.parametrize("status", [500, 412])
def test_correction_gets_a_task_after_72_hours_and_heals(site, status):
    started_at = time.time()

    async def first_days():
        await site.fail_correction(status)
        await site.pass_hours(71)
        assert not await site.failed()

    async def after_a_restart():
        await site.pass_hours(6)
        (failed,) = await site.failed()
        assert failed["since"] < started_at + 5 * MINUTE
        site.writes.clear()
        await asyncio.sleep(HOUR)
        assert max(after - before for before, after in pairwise(site.writes)) < RETRY_SECONDS
        assert 4 <= len(site.writes) < 60
        assert site.notified().count("MM-NTF-REFUSED") == 1
        await site.recover(lambda: site.shows("corrected"))
        assert not await site.do("tasks.list")

    site.run(first_days, as_service=True)
    site.run(after_a_restart, as_service=True)


async def withdrawal(site):
    await site.do("link.revoke", id=1, actor="officer")


async def recall(site):
    await site.do("clinics.disconnect", clinics=["others"], kind="result", actor="anna")
    site.edit(status="CANCELLED", conclusion="recalled")


async def recall_in_shadow(site):
    await site.do("stage.set", kind="result", stage="shadow", actor="anna")


async def automatic_rollback(site):
    context, gate = site.app.context, site.app.config.gate

    def roll_back(tx):
        transitions.stage_gate.start_round(tx, context, gate, "result", "anna")
        transitions.roll_back(tx, context, gate)

    with mock.patch.object(
        transitions, "kinds_to_roll_back", return_value={"result": "too many differences"}
    ):
        await site.app.database.write(roll_back)


async def report(site):
    await site.do("report.file", pair=await site.pair(), actor="anna")


RETRACTIONS = (withdrawal, recall, recall_in_shadow, automatic_rollback, report)


@pytest.mark.parametrize("retract", RETRACTIONS)
def test_retraction_does_not_wait_behind_a_failed_correction(site, retract):
    async def scenario():
        await site.fail_correction()
        await site.pass_hours(77)
        assert await site.failed()
        count = len(site.writes)
        await site.until(lambda: len(site.writes) > count, RETRY_SECONDS)  # a long delay starts now
        site.failure = None
        await retract(site)
        await site.until(lambda: not site.shows("норма"), 70)  # the failed write may arrive for a minute
        await asyncio.sleep(MINUTE)
        assert not site.shows("corrected")
        assert not await site.failed()

    site.run(scenario, as_service=True)


def test_stage_that_permits_the_correction_keeps_its_delay(site):
    async def scenario():
        await site.fail_correction()
        count = len(site.writes)
        await site.do("stage.set", kind="result", stage="roll-out:100", actor="anna")
        await asyncio.sleep(10 * MINUTE)
        assert 1 <= len(site.writes) - count <= 5  # the fast retries would make eight

    site.run(scenario, as_service=True)


@pytest.mark.parametrize("retract", RETRACTIONS)
def test_failing_retraction_gets_a_task_and_heals(site, retract):
    async def scenario():
        await site.fail_correction()
        await retract(site)
        await site.pass_hours(77)
        assert site.shows("норма")
        assert await site.failed()
        await site.recover(lambda: not site.shows("норма"))
        assert not site.shows("corrected")

    site.run(scenario, as_service=True)


@pytest.mark.parametrize("action", ["retry", "edit"])
def test_retry_or_edit_restarts_the_72_hours(site, action):
    async def scenario():
        await site.fail_correction()
        await site.pass_hours(77)
        (failed,) = await site.failed()
        site.writes.clear()
        if action == "retry":
            await site.do("dead.retry", ids=[failed["id"]], actor="anna")
        else:
            site.edit(conclusion="corrected again")
        await site.until(lambda: site.writes, 2 * MINUTE)
        await site.pass_hours(71)
        assert not await site.failed()
        await site.pass_hours(2)
        assert await site.failed()

    site.run(scenario, as_service=True)


def test_newer_correction_is_tried_promptly_and_keeps_the_age(site):
    async def scenario():
        await site.fail_correction()
        await site.pass_hours(48)
        site.edit(conclusion="corrected again")
        site.writes.clear()
        await site.until(lambda: len(site.writes) > 2, 4 * MINUTE)
        await site.pass_hours(25)
        assert await site.failed()

    site.run(scenario, as_service=True)


def test_discarded_correction_does_not_leave_the_wrong_copy(site):
    async def scenario():
        await site.fail_correction()
        await site.pass_hours(77)
        (failed,) = await site.failed()
        await site.do("dead.drop", ids=[failed["id"]], actor="anna")
        assert not await site.failed()
        await site.recover(lambda: not site.shows("норма"))

    site.run(scenario, as_service=True)


def test_retraction_resumes_a_delivery_that_has_stopped(site):
    async def scenario():
        await site.fail_correction()
        await site.do("pause", paused=True)
        await asyncio.sleep(MINUTE)
        # An unexpected exception stops a delivery in this way.
        await site.app.database.write(lambda tx: tx.execute("UPDATE delivery SET state = 'dead'").rowcount)
        await site.do("pause", paused=False)
        await report(site)
        await site.recover(lambda: not site.shows("норма"))

    site.run(scenario, as_service=True)
