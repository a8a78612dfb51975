"""A pilot passes through *Restore* (docs/en/backup.md), the rebuild in troubleshooting.md and double entry.

After each procedure, no disconnected clinic's record has a first copy, and the connected waves still deliver.
"""

import asyncio
from functools import partial

import pytest

from drills.harness import MINUTE
from drills.pilot_city import LABORATORY, PILOT, REST, WAVE, City
from medmost.config import load_config
from medmost.features.administration.database.restore import restore_state

pytestmark = pytest.mark.slow
RECALL = f"medmost clinics disconnect {LABORATORY} --kind result"


class PilotCity(City):
    """A city with a pilot, one wave, and a laboratory whose new results are stopped."""

    jobs = (*City.jobs, "TrialMonitor.step")

    def __init__(self, loop, directory, clinic_name):
        super().__init__(loop, directory, clinic_name, has_remd=False)
        self.waiting = []
        self.published = self.add_result(LABORATORY)

    async def enter(self, *commands):
        """Run `medmost clinics` commands. A second user approves each connection."""
        for command in commands:
            words, _, kind = command.partition(" --kind ")
            action, *oids = words.removeprefix("medmost clinics ").split()
            for actor in ("anna", "boris") if action == "connect" else ("anna",):
                await self.do(f"clinics.{action}", clinics=oids, kind=kind or None, actor=actor)

    def work(self):
        """Enter records in each group of clinics, and correct a result that the laboratory has published."""
        for oid in (PILOT[1], WAVE[0], REST[0]):
            self.add_result(oid)
            self.add_visit("emias", oid)
        self.waiting.append(self.add_result(LABORATORY))
        self.published = self.correct_result(self.published)

    async def assert_pilot_continues(self):
        self.work()
        await self.wait()
        await self.assert_shown(PILOT + WAVE, except_for=[*self.waiting, *self.recalled])
        await self.assert_complete()


def restore(city, directory):
    backup = directory / "backup.db"

    async def until_the_failure():
        await city.do("backup", file=str(backup))
        await city.connect_clinics(WAVE)
        await city.enter(RECALL)
        await city.assert_pilot_continues()

    async def after_the_start():
        await city.do("sync")
        await city.enter(*lost.after_sync)
        await city.wait()
        await city.do("audit", scope="nightly")
        await city.do("journal.verify")
        await city.assert_pilot_continues()

    city.run(until_the_failure, as_service=True)
    city.work()
    lost = restore_state(load_config(directory, city.environ), backup).lost
    city.run(partial(city.enter, *lost.before_start))
    city.run(after_the_start, as_service=True)


def rebuild(city, directory):
    async def steps():
        await city.do("stage.set", kind="all", stage="observe", actor="anna")
        await city.enter("medmost clinics disconnect others")
        await city.operate("sync")
        await city.enter(RECALL)
        await city.import_consents()
        await city.connect_clinics([PILOT[1], *WAVE])
        await city.connect_clinics([LABORATORY], "visit")
        await city.enable_writes()
        await city.assert_complete()

    for suffix in ("", "-wal", "-shm"):
        (directory / f"state.db{suffix}").unlink(missing_ok=True)
    settings = directory / "medmost.toml"  # a new database takes its stages from here
    settings.write_text(settings.read_text().replace('= "observe"', '= "full"'))
    city.work()
    city.run(steps)
    city.run(city.assert_pilot_continues, as_service=True)


async def double_entry(city):
    await city.do("stage.set", kind="visit", stage="double-entry", actor="anna")
    bookings = [city.add_visit("gosuslugi", oid) for oid in (WAVE[0], REST[0])]
    city.add_visit("emias", REST[0])
    await city.wait()
    assert set(bookings).isdisjoint(city.names_in(city.emias, "visits"))
    assert (await city.do("entries.pending", actor="anna"))["total"] == len(bookings)

    # Registrars overlook both bookings, so a task reports them.
    for seconds in (city.app.config.gate.grace, city.app.config.gate.patience):
        city.loop.jump(seconds)
        await asyncio.sleep(3 * MINUTE)
    _, tasks = await city.operate("tasks.list")
    assert sum(task["count"] for task in tasks) == len(bookings)

    _, entries = await city.operate("entries.list")
    ids = [entry["id"] for entry in entries["rows"]]
    await city.do("entries.judge", ids=ids, verdict="emias", actor="anna")
    await city.do("stage.cancel", kind="visit", actor="anna")
    await city.do("stage.approve", kind="visit", actor="boris")
    await city.assert_pilot_continues()
    assert [city.names_in(city.emias, "visits").count(name) for name in bookings] == [1, 1]


def test_pilot_survives_a_restore_a_rebuild_and_double_entry(tmp_path):
    async def start_pilot():
        await city.prepare()
        await city.enter("medmost clinics disconnect others")
        await city.connect_clinics(PILOT)
        await city.enable_writes()

    with PilotCity.create(tmp_path) as city:
        city.run(start_pilot)
        restore(city, tmp_path)
        rebuild(city, tmp_path)
        city.run(partial(double_entry, city), as_service=True)
