"""A healthy installation stays quiet for months (docs/en/audits.md, “Audit scope”).

The clinic publishes slots two weeks ahead. Only the nightly audit and the publication of each day are
played, and the clock skips the other hours. The short form has a rotation of one week.
"""

import asyncio
import time
from dataclasses import replace
from datetime import datetime

import pytest

from drills.harness import DAY, HOUR, IS_FULL, MINUTE, Site
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.reconciliation.audit.sliced import MAX_SMALL_KIND_PAIRS
from medmost.features.reconciliation.runs import store as runs
from medmost.server.job_runner import run_job
from medmost.server.jobs import job_table
from medmost.server.run import operation_runner
from medmost.sync.engine.roles import ALL
from simulation import documents
from simulation.lasting_installation import DOCTOR
from simulation.system_model import EPOCH
from support.memory import fhir_clinic

pytestmark = pytest.mark.slow
MIDNIGHT = EPOCH - (EPOCH + 3 * HOUR) % DAY
DAYS_AHEAD = 14
DAILY_SLOTS = 80
IDLE_SECONDS = 2 * MINUTE


def iso(at):
    return datetime.fromtimestamp(at, MOSCOW).isoformat()


class HealthySite(Site):
    """An installation that runs every job. The loops that only look for work run less often."""

    jobs = ()

    def __init__(self, loop, directory, clinic):
        super().__init__(loop, directory, clinic)
        self.is_fhir = clinic == "fhir"
        for system in [self.portal] if self.is_fhir else [self.portal, self.clinic.system]:
            system.natural_key = lambda *_: None
            system.rules.max_page_size = 500
        if not self.is_fhir:
            schedule = {
                "scheduleId": "1",
                "arSpecialityId": 6,
                "arSpecialityName": "Офтальмолог",
                "doctor": {"snils": DOCTOR, "lastName": "Врач", "firstName": "Анна"},
                "lpuOid": documents.CLINIC,
                "selfBooking": True,
                "period": {"dateFrom": "2020-01-01", "dateTo": "2040-01-01"},
            }
            self.clinic.system.user_create("schedules", schedule)

    def connect(self, patch):
        super().connect(patch)
        self.patch = patch
        for name in (
            "sync.engine.engine.WATCH_SECONDS",
            "sync.engine.engine.CHECKPOINT_SECONDS",
            "sync.outbound.deliver.IDLE_SECONDS",
            "server.run_scheduler.CHECK_INTERVAL_SECONDS",
        ):
            patch.setattr(f"medmost.{name}", IDLE_SECONDS)

    def _loops(self, stop):
        yield from super()._loops(stop)
        for job in job_table(self.app, operation_runner(self.app), stop, ALL):
            slower = replace(job, every=max(job.every, IDLE_SECONDS)) if job.every else job
            yield run_job(self.app, slower, stop)

    def excuse_skipped_hours(self):
        self.patch.setattr("medmost.sync.engine.schedule.FRESHNESS_TARGET_SECONDS", 2 * DAY)

    def skip_to(self, day, hour):
        self.loop.jump(MIDNIGHT + day * DAY + hour * HOUR - time.time())

    def publish(self, day, count=DAILY_SLOTS):
        for number in range(count):
            self.loop.jump(1)
            at = MIDNIGHT + day * DAY + 8 * HOUR + number * MINUTE
            start = iso(at)
            end = iso(at + MINUTE)
            if self.is_fhir:
                self.clinic._put(fhir_clinic.slot(id=f"s{day}-{number}", start=start, end=end))
            else:
                slot = {"scheduleId": "1", "startTime": start, "endTime": end, "status": "FREE"}
                self.clinic.system.user_create("slots", slot)

    async def last_audit(self):
        (run,) = await self.app.database.read(lambda tx: runs.newest(tx, "audit", limit=1))
        assert (run.state, run.summary.get("healthy")) == ("done", True)
        assert time.time() - run.started_at < DAY / 2
        return await self.app.database.read(lambda tx: runs.report(tx, run.id))


def test_healthy_months_raise_no_alarm(tmp_path):
    async def scenario():
        for day in range(DAYS_AHEAD + 1, DAYS_AHEAD + 1 + (70 if IS_FULL else 10)):
            site.skip_to(day, 3)
            await asyncio.sleep(IDLE_SECONDS + MINUTE)
            assert "slot" in (await site.last_audit())["partial"]
            site.skip_to(day, 9)
            site.publish(day + DAYS_AHEAD)
            name = site.add_result()
            await site.until_copied([name], 15 * MINUTE)
            await asyncio.sleep(MINUTE)
            code, status = await site.operate("status")
            assert (code, site.notified()) == (0, []), (day, status)

    assert DAILY_SLOTS * (DAYS_AHEAD - 1) > MAX_SMALL_KIND_PAIRS
    with HealthySite.create(tmp_path) as site:
        site.excuse_skipped_hours()
        if not IS_FULL:
            site.configure("medmost.toml", "[audit]\nrotation_days = 7")
        site.publish(200, count=1)  # it never ends, so no part of the list is skipped
        for day in range(1, DAYS_AHEAD + 1):
            site.skip_to(day, 9)
            site.publish(day + DAYS_AHEAD)
        site.run(site.link_patients)
        site.run(scenario, as_service=True)


@pytest.mark.parametrize("clinic", ["emias", "fhir"])
def test_only_a_manual_audit_lists_the_slots_that_ended_long_ago(tmp_path, clinic):
    ended = iso(MIDNIGHT + DAY + 8 * HOUR + 3 * MINUTE).encode()  # a health check lists the first slot
    bodies = []

    async def recording(request):
        response = await site.clinic.transport(request)
        bodies.append(response.body)
        return response

    async def night():
        await asyncio.sleep(5 * MINUTE)
        return await site.last_audit(), await site.app.verification.ages()

    with HealthySite.create(tmp_path, clinic) as site:
        site.patch.setattr("medmost.features.reconciliation.audit.sliced.MAX_SMALL_KIND_PAIRS", 2)
        site.publish(1, count=5)
        site.skip_to(40, 9)
        site.publish(50, count=5)
        site.run(site.link_patients)
        site.skip_to(41, 3)
        site.gateways["emias"]._upstream = recording
        report, ages = site.run(night, as_service=True)
        assert report["kinds"]["slot"]["emias"] == 5
        assert [age.seconds < HOUR for age in ages if age.kind == "slot"] == [True]
        assert ended not in b"".join(bodies)
        assert site.command("audit", kind="slot")[0] == 0
        assert ended in b"".join(bodies)
