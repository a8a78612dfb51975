"""An installation for the drills of *Recovering from data loss*, and the operator who follows that page."""

import asyncio
import shutil
import time

from drills import restore_day as day
from drills.harness import DAY, HOUR, MINUTE, Site
from drills.restorable_clinics import CLINICS, back_up
from drills.restore_day import AFTER_THE_DAY, POLICY
from simulation.system_model import EPOCH

MIDNIGHT = EPOCH - (EPOCH + 3 * HOUR) % DAY + DAY
IDLE_SECONDS = 30.0
SYSTEMS = ("gosuslugi", "emias")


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
    def go_live(self, back_up_database):
        """Synchronize the history, and back up medmost's database in the next morning."""

        async def steps():
            await self.succeed("sync")
            await self.link(*day.KNOWN_PATIENTS)
            await self.succeed("sync")
            day.book_in_advance(self.citizens)
            await self.succeed("sync")
            self.loop.jump(MIDNIGHT + 8 * HOUR - time.time())
            await self.succeed("sync")
            await back_up_database()

        day.enter_history(self.clinic)
        self.loop.jump(HOUR)
        self.run(steps)

    def take_backups(self):
        """Go live, and back up every system."""
        self.backups.mkdir()
        self.go_live(lambda: self.succeed("backup", file=str(self.backups / "state.db")))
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

    async def finish_restore(self):
        """Follow *Restore* from the start of the service. The backup has no audit, so the scope is sliced."""
        await self.succeed("sync")
        await self.link("new patient")
        await self.expect(AFTER_THE_DAY, within=20 * MINUTE)
        await self.succeed("audit", scope="sliced")
        await self.succeed("journal.verify")
        await self.confirm_recovery(AFTER_THE_DAY)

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
