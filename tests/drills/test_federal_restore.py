"""*Restore* (docs/en/backup.md) with the federal channels, whose state only medmost's database contains."""

import asyncio
import re

import pytest

from drills.harness import DAY, HOUR, MINUTE
from drills.outside_parts import PATIENT, FailingSite, federal_only
from medmost.features.reconciliation.audit import sliced

pytestmark = pytest.mark.slow


@pytest.fixture
def federal(tmp_path, backups_of):
    """Yield an installation with a linked patient, and its backups."""
    with FailingSite.create(tmp_path, services=federal_only()) as site:
        backups = backups_of(site)
        site.serve(lambda: asyncio.sleep(MINUTE))
        yield site, backups


async def succeed(site, name, **arguments):
    code, response = await site.operate(name, **arguments)
    assert code == 0, (name, response)


def conclusions(site):
    """Return the conclusion of each document, in the order of registration."""
    files = site.registry.registered.values()
    return [re.search("is (first|second|third)", file.decode())[1] for file in files]


@pytest.mark.release
@pytest.mark.parametrize("is_signed", [True, False], ids=["registered", "unsigned"])
def test_old_version_from_the_backup_is_not_registered(federal, is_signed):
    """The first version is in the backup, and the lost period has its correction.

    The correction is registered a second time, which docs/en/backup.md describes.
    """
    site, backups = federal

    async def work():
        site.doctors_sign = is_signed
        site.add_document()
        site.edit_last("results", conclusion="is first")
        await asyncio.sleep(3 * MINUTE)
        assert conclusions(site) == (["first"] if is_signed else [])
        await backups.take()
        site.edit_last("results", conclusion="is second")
        await asyncio.sleep(3 * MINUTE)
        site.doctors_sign = True
        await site.until(lambda: "second" in conclusions(site), HOUR)
        await asyncio.sleep(2 * MINUTE)

    async def recover():
        await succeed(site, "sync")
        await asyncio.sleep(10 * MINUTE)
        assert set(conclusions(site)[len(before) :]) <= {"second"}
        code, audit = await site.operate("audit", scope="sliced")
        assert (code, audit["kinds"]["result"]["document_unknown"]) == (0, 1)
        site.edit_last("results", conclusion="is third")
        await site.until(lambda: conclusions(site)[-1] == "third", 20 * MINUTE)

    site.run(work, as_service=True)
    before = conclusions(site)
    assert before == (["first", "second"] if is_signed else ["second"])
    backups.restore()
    site.run(recover, as_service=True)


def test_document_from_before_the_backup_is_not_registered_again(federal):
    site, backups = federal

    async def work():
        site.add_document()
        await site.until(lambda: site.registry.registered, 20 * MINUTE)
        await asyncio.sleep(2 * MINUTE)
        await backups.take()

    async def recover():
        await succeed(site, "sync")
        await asyncio.sleep(5 * MINUTE)
        await succeed(site, "audit", scope="sliced")

    site.run(work, as_service=True)
    backups.restore()
    site.run(recover, as_service=True)
    assert len(site.registry.received) == 1


def test_first_audit_compares_the_registry(federal, monkeypatch):
    """Otherwise, a nightly audit compares it only at the start of a rotation."""
    site, backups = federal
    monkeypatch.setattr(sliced, "MAX_SMALL_KIND_PAIRS", 0)

    async def register():
        for count in range(1, 5):
            site.add_document()
            await site.until(lambda count=count: len(site.registry.registered) == count, 20 * MINUTE)
        await asyncio.sleep(2 * MINUTE)

    async def findings():
        await succeed(site, "sync")
        return [finding["what"] for finding in (await site.operate("audit", scope="nightly"))[1]["findings"]]

    site.run(register, as_service=True)
    site.loop.jump(2 * DAY)
    assert site.run(findings) == []
    site.registry.registered.popitem()
    assert site.run(findings) == []
    site.run(backups.take)
    site.loop.jump(HOUR)
    backups.restore()
    assert site.run(findings) == ["document_lost"]


def test_bookings_of_the_lost_period_stay_and_new_ones_succeed(federal):
    site, backups = federal
    emias = site.clinic.system
    bookings = {}
    slots = []

    def statuses():
        return [emias.doc("visits", ref)["status"] for ref in emias.live_refs("visits")]

    def set_slot(index, status):
        """Update a slot as EMIAS does after a booking or a cancellation, which the model omits."""
        ref = emias.live_refs("slots")[index]
        emias.user_update("slots", ref, emias.doc("slots", ref) | {"status": status})

    async def free_slots():
        await site.hub.identify(PATIENT)
        return await site.hub.free_times()

    async def book(index):
        await site.hub.identify(PATIENT)
        response = await site.hub.book(slots[index])
        assert response.code == "SUCCESS"
        set_slot(index, "BUSY")
        await asyncio.sleep(2 * MINUTE)
        return response.booking

    async def work():
        slots.extend(await free_slots())
        bookings["canceled"] = await book(0)
        await backups.take()
        assert (await site.hub.cancel(bookings["canceled"])).code == "SUCCESS"
        set_slot(0, "FREE")
        bookings["lost"] = await book(1)

    async def recover():
        started_at = site.loop.now
        await succeed(site, "sync")
        assert await free_slots() == [slots[0], *slots[2:]]
        assert site.loop.now - started_at < MINUTE
        assert await book(0) not in bookings.values()
        await asyncio.sleep(10 * MINUTE)
        assert statuses() == ["CANCELLED", "BOOKED", "BOOKED"]
        updates = [(update.text("Book_Id_Mis"), update.text("Status")) for update in site.received["fer"]]
        assert updates == [(bookings["canceled"], "CANCELED")]
        await succeed(site, "audit", scope="sliced")
        # The citizen must not be told that a visit is canceled while the clinic still expects them.
        assert (await site.hub.cancel(bookings["lost"])).code == "RECORD_NOT_FOUND"

    site.run(work, as_service=True)
    assert statuses() == ["CANCELLED", "BOOKED"]
    backups.restore()
    site.run(recover, as_service=True)


async def lost_bookings(site):
    """Return the clinic's IDs of the visits that the tasks list. No other task may be open."""
    tasks = (await site.operate("tasks.list"))[1]
    assert [task["causes"] for task in tasks] in ([], [["lost_booking"]])
    # A clinic has one task for all its causes, so the operator would not see a new one after the restore.
    assert all(task["parties"] == ["operator"] for task in tasks)
    details = [(await site.operate("tasks.show", task=task["id"]))[1] for task in tasks]
    return {record["emias"]["ref"]: record["pair"] for task in details for record in task["records"]}


@pytest.mark.parametrize("is_linked", [True, False], ids=["linked", "withdrawn"])
def test_upcoming_visits_whose_bookings_are_lost_have_a_task(federal, is_linked):
    site, backups = federal
    emias = site.clinic.system
    refs = {}

    def edit(name, **members):
        emias.user_update("visits", refs[name], emias.doc("visits", refs[name]) | members)

    async def work():
        await site.hub.identify(PATIENT)
        slots = await site.hub.free_times()
        for name, slot in zip(("kept", "first", "canceled", "moved", "deleted"), slots, strict=False):
            await site.hub.identify(PATIENT)
            assert (await site.hub.book(slot)).code == "SUCCESS"
            refs[name] = emias.live_refs("visits")[-1]
            await asyncio.sleep(MINUTE)
            if name == "kept":
                await backups.take()
        if not is_linked:
            await succeed(site, "link.revoke", id=1)
        assert await lost_bookings(site) == {}

    async def recover():
        await succeed(site, "sync")
        lost = {ref for name, ref in refs.items() if name != "kept"}
        assert set(await lost_bookings(site)) == lost
        emias.user_delete("visits", refs["deleted"])
        await succeed(site, "sync")
        listed = await lost_bookings(site)
        assert set(listed) == lost
        for check_only in (True, False):
            await succeed(site, "pairs.release", pair=listed[refs["canceled"]], check_only=check_only)
            assert (refs["canceled"] in await lost_bookings(site)) == check_only

    async def remaining():
        await asyncio.sleep(5 * MINUTE)
        return set(await lost_bookings(site))

    site.run(work, as_service=True)
    edit("canceled", status="CANCELLED")
    visit = emias.doc("visits", refs["moved"])
    times = {name: visit[name].replace(":00+", ":30+") for name in ("startTime", "endTime")}
    successor = emias.user_create("visits", visit | times | {"movedFrom": refs["moved"]})
    site.loop.jump(MINUTE)
    edit("moved", status="CANCELLED", movedTo=successor)
    refs["moved"] = successor
    site.loop.jump(HOUR)
    backups.restore()
    site.run(recover)
    site.loop.jump(7 * DAY)  # the slots are on consecutive days, from the fifth
    assert site.run(remaining, as_service=True) == {refs["moved"], refs["deleted"]}
    site.loop.jump(3 * DAY)
    assert site.run(remaining, as_service=True) == set()
    assert site.received["fer"] == []
