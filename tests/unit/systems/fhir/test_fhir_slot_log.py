"""The log of Slots and visits follows the rules for personal data, and still prevents double bookings."""

from datetime import datetime

import pytest

from medmost.domain.appointments.slot_log import MAX_VISIT
from medmost.domain.errors import Refused
from medmost.store import erasure
from medmost.store.records.appointments import slot_log
from medmost.store.records.consents import links
from medmost.store.records.reads import memberships
from medmost.sync.rereads.promises import stated_times
from support.memory.fhir_clinic import BOOKING, FILE, POLICY, FhirClinic, observation, ref, report
from support.memory.fhir_offices import at, offices, place, shown_visits, slot_of, visit
from support.memory.fhir_upgrade import AUDIT, verify
from support.memory.results import withdraw_consent
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

START = int(datetime.fromisoformat(at("09:00")).timestamp())
END = START + 15 * 60
DAY = 86_400
RELEASED_ROWS = [
    (f"Schedule/s1|{START // 3600}", "Slot/s1-0900"),
    (f"Schedule/s1|at:{START}", "Slot/s1-0900"),
    (f"busy:Slot/s1-0900|{START}",) * 2,
    (f"week:{START // (7 * DAY)}", "Schedule/s1"),
    (f"Practitioner/d1|{START // (7 * DAY)}", "Schedule/s1"),
    ("visit:Slot/s1-0900", "Appointment/a"),
]


async def stored(app) -> str:
    return str(await app.database.read(lambda tx: tx.execute("SELECT * FROM membership").fetchall()))


async def purge(app, now: float) -> None:
    await app.database.write(lambda tx: slot_log.purge(tx, now))  # it must wait for the conversion
    await run_step(app, "upgrade.slot_rows")
    while await app.database.write(lambda tx: slot_log.purge(tx, now)):
        continue


async def store_as_released(app) -> None:
    def rewrite(tx) -> None:
        tx.execute("DELETE FROM membership WHERE expires_at IS NOT NULL OR member LIKE 'used:%'")
        memberships.add(tx, RELEASED_ROWS)

    await app.database.write(rewrite)


def synchronized(clinic: FhirClinic, folder):
    return clinic.synchronized(folder, stated_times=stated_times(FILE.collections, FILE, AUDIT))


async def assert_protected(clinic: FhirClinic) -> None:
    """Replace the Slot of a visit that no search finds, so that only the log prevents a second booking."""
    clinic.server.remove("Slot", "s1-0900")
    clinic.put(slot_of(1, "09:00") | {"id": "new"})
    clinic.server.before = lambda r: clinic.server.reject(400, "no") if "date=lt" in r.url else None
    with pytest.raises(Refused) as caught:
        await clinic.create("visit", BOOKING | place(1, "09:00"))
    assert caught.value.means == "slot_taken"


@pytest.mark.parametrize("rows", ["new", "released", "converted"])
async def test_visit_without_a_consent_is_protected_until_its_slot_has_passed(tmp_path, rows) -> None:
    clinic = FhirClinic(*offices(), *visit())
    async with synchronized(clinic, tmp_path) as app:
        await withdraw_consent(app)
        if rows != "new":
            await store_as_released(app)
        if rows != "released":
            await purge(app, END + MAX_VISIT.total_seconds())
            (row,) = await app.database.read(lambda tx: memberships.by_owners(tx, ["Appointment/a"]))
            assert ("0900" in row[0], (await stored(app)).count(row[0].removeprefix("visit:"))) == (False, 1)
        await assert_protected(clinic)


@pytest.mark.parametrize("is_released", [False, True])
async def test_past_visit_keeps_its_doctor_after_both_purges(tmp_path, is_released) -> None:
    clinic = FhirClinic(*offices(), *visit(), observation(valueInteger=5), report("Observation/o"))
    async with synchronized(clinic, tmp_path) as app:
        before = shown_visits(app)
        if is_released:
            await store_as_released(app)
        await purge(app, END + 10 * DAY)
        rows = await stored(app)
        assert [text for text in ("Slot/", "Appointment/", "week:", "|") if text in rows] == []
        assert "Observation" in rows
        clinic.server.remove("Slot", "s1-0900")
        await verify(clinic, app, "visit")
        assert (await clinic.fields("visit", "a"))["doctor_snils"] == before[0]["doctor_snils"] is not None
        assert (shown_visits(app), await app.states("visit")) == (before, {"level": 1})


async def test_entry_of_a_visit_follows_its_move(tmp_path) -> None:
    clinic = FhirClinic(*offices(), *visit())
    async with synchronized(clinic, tmp_path) as app:
        later = {
            name: at(clock).replace("03-04", "04-04")
            for name, clock in (("start", "09:00"), ("end", "09:15"))
        }
        clinic.put(*(resource | later for resource in visit()))
        await app.synchronize()
        await purge(app, END + 10 * DAY)
        assert "Appointment/a" in await stored(app)


async def test_entries_of_a_late_visit_outlast_the_day(tmp_path) -> None:
    clinic = FhirClinic(*offices(), *visit(clocks=("23:00",)))
    async with synchronized(clinic, tmp_path) as app:
        await purge(app, datetime.fromisoformat(at("23:15")).timestamp() + MAX_VISIT.total_seconds())
        assert [text in await stored(app) for text in ("Appointment/a", "Slot/s1-2300")] == [True, True]


async def test_released_row_of_an_erased_visit_is_deleted(tmp_path) -> None:
    async with synchronized(FhirClinic(*offices()), tmp_path) as app:
        await store_as_released(app)
        await purge(app, START)
        assert [text in await stored(app) for text in ("Appointment/a", "Slot/s1-0900")] == [False, True]


async def test_past_slots_are_not_recorded(tmp_path) -> None:
    past = at("09:00").replace("2030", "2020")
    clinic = FhirClinic(*offices(), slot_of(1, "09:00", "busy") | {"start": past, "end": past})
    async with synchronized(clinic, tmp_path) as app:
        await clinic.record("slot", "s1-0900")
        assert "Slot/" not in await stored(app)


@pytest.mark.parametrize("is_released", [False, True])
async def test_erasure_deletes_only_the_patients_visits_for_good(tmp_path, is_released) -> None:
    other = {"resourceType": "Patient", "id": "q", "identifier": [{"value": "7799000000000017"}]}
    others_visit = visit(clocks=("10:00",), id="b", participant=[{"actor": ref("Patient/q")}])
    clinic = FhirClinic(*offices(), *visit(), observation(valueInteger=5), report("Observation/o"))
    async with synchronized(clinic, tmp_path) as app:
        if is_released:
            await store_as_released(app)
        clinic.put(other, *others_visit)
        await app.synchronize()
        cipher = app.context.cipher
        patients = [links.patient_index(cipher, POLICY)]
        await app.database.write(lambda tx: erasure.erase(tx, cipher, patients, name="e", at=1.0, by="anna"))
        for _ in range(2):
            rows = await stored(app)
            assert [text in rows for text in ("Appointment/a", "Appointment/b", "Observation")] == [
                False,
                True,
                True,
            ]
            clinic.put(visit(comment="edited")[-1])
            await app.synchronize()
        await app.link(POLICY)
        await clinic.record("visit", "a")
        await assert_protected(clinic)
