"""*Recovering from data loss* (docs/en/data-loss.md), with the restore in backup.md and the rebuild in
troubleshooting.md.

Every case takes its backups, plays an ordinary day, meets one disaster and follows the manual. The short form
has each disaster and each clinic at least once.
"""

from __future__ import annotations

import asyncio
import shutil
import time
from datetime import UTC, datetime

import pytest

from drills import restore_day as day
from drills.harness import DAY, HOUR, IS_FULL, MINUTE, Site
from drills.restorable_clinics import CLINICS, back_up
from drills.restore_day import AFTER_THE_DAY, POLICY
from medmost.config import load_config
from medmost.features.database.restore import restore_state
from simulation.system_model import EPOCH

pytestmark = pytest.mark.slow
MIDNIGHT = EPOCH - (EPOCH + 3 * HOUR) % DAY + DAY
IDLE_SECONDS = 30.0
SYSTEMS = ("gosuslugi", "emias")
AFTER_THE_LATER_PATIENT = AFTER_THE_DAY | {
    "displaced": ["visit 19 rejected"],
    "later patient": ["result latecomer: first", "visit 19 booked"],
}


def restored_to(at):
    """Return the arguments of `audit --emias-restored-to TIME`."""
    return {"emias_restored_to": datetime.fromtimestamp(at, UTC).isoformat()}


class RestoreSite(Site):
    """An installation with its users, its backups and an operator who follows the manual."""

    clinics = CLINICS
    jobs = (*Site.jobs, "link_consents", "finish_reservations")
    max_seconds = 3 * DAY

    def __init__(self, loop, directory, clinic):
        super().__init__(loop, directory / "medmost", clinic)
        self.backups = directory / "backups"
        self.citizens = day.Citizens(self.portal)
        self.published = set()
        self.portal.on_effect = self._record_publication

    def connect(self, patch):
        """Let the loops that only look for work run less often, because they dominate the run time."""
        super().connect(patch)
        for name in (
            "engine.engine.WATCH_SECONDS",
            "engine.live_settings.RELOAD_SECONDS",
            "engine.outages.PROBE_SECONDS",
            "outbound.deliver.IDLE_SECONDS",
        ):
            patch.setattr(f"medmost.sync.{name}", IDLE_SECONDS)

    def _record_publication(self, _portal, effect, _stored):
        if effect.by == "medmost" and effect.after and effect.collection in ("results", "vaccinations"):
            self.published.add(day.describe(effect.collection, effect.after))

    def serve(self, scenario):
        self.run(scenario, as_service=True)

    # ------------------------------------------------------------ before the disaster
    def take_backups(self):
        """Synchronize the history, and back up every system in the next morning."""

        async def go_live():
            await self.succeed("sync")
            await self.link(*day.KNOWN_PATIENTS)
            await self.succeed("sync")
            day.book_in_advance(self.citizens)
            await self.succeed("sync")
            self.loop.jump(MIDNIGHT + 8 * HOUR - time.time())
            await self.succeed("sync")
            await self.succeed("backup", file=str(self.backups / "state.db"))

        self.backups.mkdir()
        day.enter_history(self.clinic)
        self.loop.jump(HOUR)
        self.run(go_live)
        shutil.copytree(self._directory, self.backups / "snapshot")
        self.restore_clinic = self.clinic.back_up()
        self.restore_portal = back_up(self.portal)
        self.backed_up_at = time.time()
        self.loop.jump(HOUR)

    async def play_day(self):
        day.staff_work(self.clinic)
        await asyncio.sleep(MINUTE)
        day.citizens_work(self.citizens)
        await self.operate("sync")
        await self.link("new patient")
        await self.expect(AFTER_THE_DAY, within=2 * HOUR)
        await asyncio.sleep(20 * MINUTE)
        assert await self.tasks() == []
        self.published.clear()

    # ------------------------------------------------------------ the operator's commands
    async def succeed(self, name, **arguments):
        code, response = await self.operate(name, **arguments)
        assert code == 0, (name, response)
        return response

    async def link(self, *names):
        rows = [
            {"oid": f"1{POLICY[name][-9:]}", "policy_number": POLICY[name], "consent": {"text": "бланк № 17"}}
            for name in names
        ]
        await self.succeed("link.import", rows=rows)

    async def set_paused(self, paused):
        for system in SYSTEMS:
            await self.succeed("pause", kind=system, paused=paused)

    async def release_stops(self):
        if stops := (await self.operate("brakes.list"))[1]:
            await self.succeed("brakes.release", ids=[stop["id"] for stop in stops], reason="restored")

    async def tasks(self):
        tasks = (await self.operate("tasks.list"))[1]
        return [(task["severity"], task["causes"], task["kinds"], task["count"]) for task in tasks]

    async def repair(self, **statement):
        """Follow the steps from the first `sync` to the one after `resume`."""
        await self.operate("sync")
        before = self.citizens.views(), self.clinic.bookings()
        await self.operate("audit", **statement)
        assert (self.citizens.views(), self.clinic.bookings()) == before
        await self.operate("audit", repair=True, **statement)
        await self.release_stops()
        await self.set_paused(False)
        await self.operate("sync")

    # ------------------------------------------------------------ the oracle
    def differences(self, expected):
        """Return the actual and the expected records of each patient for whom they differ."""
        views = self.citizens.views()
        found = {
            f"{name} sees": (views.get(name), expected.get(name))
            for name in POLICY
            if views.get(name) != expected.get(name)
        }
        bookings = self.clinic.bookings()
        for name, patient in POLICY.items():
            actual = [f"visit {hour} booked" for owner, hour in bookings if owner == patient]
            wanted = [line for line in expected.get(name, []) if line.endswith(" booked")]
            if actual != wanted:
                found[f"{name} has at the clinic"] = actual, wanted
        if self.clinic.taken_hours() != (hours := sorted({hour for _, hour in bookings})):
            found["taken hours"] = self.clinic.taken_hours(), hours
        return found

    async def expect(self, expected, within):
        deadline = self.loop.now + within
        while self.differences(expected) and self.loop.now < deadline:
            await asyncio.sleep(30)
        differences = self.differences(expected)
        assert not differences, "\n".join(map(str, [*differences.items(), *await self.tasks()]))

    def assert_published_only(self, expected):
        """Check that no result or vaccination was wrong even for a moment."""
        assert self.published <= {(name, line) for name, lines in expected.items() for line in lines}

    async def confirm_recovery(self, expected):
        """Run the manual's test of success, and check that the recovery lasts."""
        await self.expect(expected, within=20 * MINUTE)
        self.assert_published_only(expected)
        code, audit = await self.operate("audit")
        tasks = await self.tasks()
        assert (code, audit["findings"], tasks) == (0, [], []), f"{audit['findings']} {tasks}"
        changed = {name: [self._change(name, line) for line in lines] for name, lines in expected.items()}
        await self.expect(changed, within=20 * MINUTE)
        await asyncio.sleep(HOUR)
        await self.expect(changed, within=0)
        assert await self.tasks() == []

    def _change(self, name, line):
        """Correct a result or cancel a visit, and return the line that its patient must then see."""
        match line.replace(":", "").split():
            case ["result", title, conclusion] if conclusion != "annulled":
                self.clinic.correct(title, "next")
                return f"result {title}: next"
            case ["visit", hour, "booked"]:
                self.clinic.cancel(POLICY[name], int(hour))
                return f"visit {hour} cancelled"
        return line

    # ------------------------------------------------------------ the staff after a restore
    async def reenter_lost_work(self):
        await asyncio.sleep(MINUTE)
        day.staff_work(self.clinic)
        self.clinic.book(POLICY["reentered"], 18)  # this citizen has called the clinic
        await asyncio.sleep(5 * MINUTE)


def clinic_restored(site):
    async def scenario():
        await site.play_day()
        await site.set_paused(True)
        await asyncio.sleep(2 * MINUTE)
        site.restore_clinic()
        day.admit_later_patient(site.clinic)
        await asyncio.sleep(30 * MINUTE)
        await site.reenter_lost_work()
        await site.repair(**restored_to(site.backed_up_at))
        await site.link("later patient")
        await site.confirm_recovery(AFTER_THE_LATER_PATIENT)

    site.serve(scenario)


def clinic_restored_unannounced(site):
    async def scenario():
        await site.play_day()
        site.restore_clinic()
        day.admit_later_patient(site.clinic)
        site.clinic.add_result(POLICY["bystander"], "afterward", "first")
        site.clinic.correct("untouched", "second")
        await asyncio.sleep(2 * HOUR)
        site.loop.jump(MIDNIGHT + DAY + 3 * HOUR - time.time())
        await asyncio.sleep(20 * MINUTE)
        newer = {("bystander", "result afterward: first"), ("bystander", "result untouched: second")}
        assert site.published == newer
        tasks = await site.tasks()
        assert any(severity == "critical" and "result" in kinds for severity, _, kinds, _ in tasks), tasks

    site.serve(scenario)


def portal_restored(site):
    async def scenario():
        await site.play_day()
        await site.set_paused(True)
        await asyncio.sleep(2 * MINUTE)
        site.restore_portal()
        await asyncio.sleep(30 * MINUTE)
        await site.repair()
        await site.confirm_recovery(AFTER_THE_DAY)

    site.serve(scenario)


def medmost_restored(site):
    async def steps():
        await site.operate("sync")
        await site.link("new patient")
        await site.operate("sync")
        await site.operate("audit")
        await site.succeed("journal.verify")

    site.serve(site.play_day)
    restore_state(load_config(site._directory, site.environ), site.backups / "state.db")
    site.run(steps)
    site.serve(lambda: site.confirm_recovery(AFTER_THE_DAY))


def medmost_restored_from_a_half_read_list(site):
    """The cycle that the backup caught ends before the restriction, which one `sync` must still apply."""
    backup = site.backups / "halfway.db"
    gateway = site.gateways["emias"]
    upstream = gateway._upstream
    pages = []

    async def back_up_before_the_second_page(request):
        if "/results?" in request.url:
            pages.append(request)
            if len(pages) == 2:
                await site.succeed("backup", file=str(backup))
        return await upstream(request)

    site.clinic.system.rules.max_page_size = 1
    for title in ("one", "two", "three"):
        site.clinic.add_result(POLICY["new result"], title, "first")
    gateway._upstream = back_up_before_the_second_page
    site.run(lambda: site.succeed("sync"))
    for title in ("four", "five", "six"):
        site.loop.jump(HOUR)
        site.clinic.add_result(POLICY["bystander"], title, "first")
    site.loop.jump(HOUR)
    site.clinic.restrict("restricted")
    site.loop.jump(HOUR)
    assert "restricted" in site.citizens.views()
    restore_state(load_config(site._directory, site.environ), backup)
    site.run(lambda: site.succeed("sync"))
    assert "restricted" not in site.citizens.views()


def medmost_restored_after_an_unannounced_correction(site):
    corrected = ["result corrected: second"]

    async def show_the_correction():
        await site.until(lambda: site.citizens.views()["corrected"] == corrected, 2 * HOUR)

    site.clinic._result("corrected")["conclusion"] = "second"
    site.serve(show_the_correction)
    site.published.clear()
    restore_state(load_config(site._directory, site.environ), site.backups / "state.db")
    site.serve(lambda: asyncio.sleep(20 * MINUTE))
    assert site.citizens.views()["corrected"] == corrected
    assert ("corrected", "result corrected: first") not in site.published


def medmost_rebuilt(site):
    async def steps():
        await site.operate("sync")
        await site.link(*day.KNOWN_PATIENTS, "new patient")
        await site.operate("migrate")

    site.serve(site.play_day)
    for suffix in ("", "-wal", "-shm"):
        (site._directory / f"state.db{suffix}").unlink(missing_ok=True)
    site.run(steps)
    site.serve(lambda: site.confirm_recovery(AFTER_THE_DAY))


def snapshot_restored(site):
    async def scenario():
        day.admit_later_patient(site.clinic)
        await asyncio.sleep(30 * MINUTE)
        await site.reenter_lost_work()
        await site.operate("sync")
        await site.link("new patient")
        await site.repair(**restored_to(site.backed_up_at))
        await site.link("later patient")
        await site.confirm_recovery(AFTER_THE_LATER_PATIENT)

    site.serve(site.play_day)
    site.restore_clinic()
    shutil.rmtree(site._directory)
    shutil.copytree(site.backups / "snapshot", site._directory)
    site.run(lambda: site.set_paused(True))
    site.serve(scenario)


SHORT_FORM = {
    clinic_restored: ("file",),
    clinic_restored_unannounced: ("file",),
    portal_restored: ("emias",),
    medmost_restored: ("fhir",),
    medmost_rebuilt: ("file",),
    snapshot_restored: ("emias",),
}
CASES = [
    pytest.param(disaster, clinic, id=f"{disaster.__name__}-{clinic}")
    for disaster, selected in SHORT_FORM.items()
    for clinic in (CLINICS if IS_FULL else selected)
]
CASES += [
    pytest.param(medmost_restored_from_a_half_read_list, "emias", id="half-read-list"),
    pytest.param(medmost_restored_after_an_unannounced_correction, "fhir", id="unannounced-correction"),
]


@pytest.mark.parametrize(("disaster", "clinic"), CASES)
def test_citizens_get_back_what_they_had(tmp_path, disaster, clinic):
    (tmp_path / "medmost").mkdir()
    with RestoreSite.create(tmp_path, clinic) as site:
        site.take_backups()
        disaster(site)
