"""*Recovering from data loss* (docs/en/data-loss.md), with the restore in backup.md and the rebuild in
troubleshooting.md.

Every case takes its backups, plays an ordinary day, meets one disaster and follows the manual. The short form
has each disaster and each clinic at least once.
"""

import asyncio
import shutil
import time
from datetime import UTC, datetime

import pytest

from drills import restore_day as day
from drills.harness import DAY, HOUR, IS_FULL, MINUTE
from drills.restorable_clinics import CLINICS
from drills.restore_day import AFTER_THE_DAY, POLICY
from drills.restore_site import MIDNIGHT, RestoreSite
from medmost.config import load_config
from medmost.features.administration.database.restore import restore_state

pytestmark = pytest.mark.slow
AFTER_THE_LATER_PATIENT = AFTER_THE_DAY | {
    "displaced": ["visit 19 rejected"],
    "later patient": ["result latecomer: first", "visit 19 booked"],
}


def restored_to(at):
    """Return the arguments of `audit --emias-restored-to TIME`."""
    return {"emias_restored_to": datetime.fromtimestamp(at, UTC).isoformat()}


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
    site.serve(site.play_day)
    restore_state(load_config(site._directory, site.environ), site.backups / "state.db")
    site.serve(site.finish_restore)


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


@pytest.mark.parametrize(("disaster", "clinic"), CASES)
@pytest.mark.ci_variants(every=2)
def test_citizens_get_back_what_they_had(tmp_path, disaster, clinic):
    (tmp_path / "medmost").mkdir()
    with RestoreSite.create(tmp_path, clinic) as site:
        site.take_backups()
        disaster(site)
