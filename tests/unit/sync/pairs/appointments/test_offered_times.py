"""A time is offered if and only if it can be booked, on every channel (rule: offered-is-bookable)."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import product
from random import Random
from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from medmost.config.settings import AuditSettings
from medmost.domain.record import Fields, Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.store.controls import drift
from medmost.sync.pairs import planning
from medmost.sync.rereads.current_versions import BULK_READ_SIZE
from medmost.sync.rereads.promises import stated_times, time_for_reading
from medmost.sync.rereads.verification import Verification
from support.fakes import fer_hub
from support.memory.app import MemoryEnv, mappings, memory_env
from support.memory.fhir_clinic import BOOKING, FILE, FhirClinic, ref, slot
from support.memory.fhir_offices import DOCTORS, offices, room, schedule
from support.memory.fhir_upgrade import AUDIT
from support.memory.patients import ANNA, document, records, register_patients, stops
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

DAYS = [datetime.now(UTC).date() + timedelta(days) for days in (2, 3, 4)]
TIMES = list(product(DOCTORS, range(len(DAYS))))
"""The doctor and the day of every slot."""
STATED_TIMES = stated_times(FILE.collections, FILE, AUDIT)
SEEDS = range(3)


@dataclass(frozen=True)
class Office:
    """A doctor's branch and schedule. Days are positions in `DAYS`. Only FHIR has the last three."""

    is_branch_open: bool = True
    horizon: int = 2
    closed_actor: str = ""
    first_day: int = 0
    last_day: int = 2

    def takes(self, day: int) -> bool:
        works = not self.closed_actor and self.first_day <= day <= self.last_day
        return self.is_branch_open and works and day <= self.horizon


def draw(rng: Random, *, has_actors: bool = False) -> dict[int, Office]:
    def actors() -> tuple[Any, ...]:
        closed = rng.choice(["", "", "", "", "", "doctor", "room", "service", "schedule"])
        return closed, rng.choice([0, 0, 1]), rng.choice([1, 2, 2])

    return {
        doctor: Office(rng.random() < 0.75, rng.choice([0, 1, 2, 2]), *(actors() if has_actors else ()))
        for doctor in DOCTORS
    }


def expected(state: dict[int, Office]) -> set[tuple[int, int]]:
    return {(doctor, day) for doctor, day in TIMES if state[doctor].takes(day)}


def oid(doctor: int) -> str:
    return f"{fer_hub.CLINIC}.0.{doctor}"


def place(doctor: int, day: int) -> Fields:
    start = f"{DAYS[day]}T{8 + doctor:02}"
    return {
        "schedule_id": f"s{doctor}",
        "starts_at": f"{start}:00:00+03:00",
        "ends_at": f"{start}:15:00+03:00",
    }


def times_with(app: MemoryEnv, side: Side, kind: str, status: str) -> set[tuple[int, int]]:
    found = {
        (item["schedule_id"], item["starts_at"])
        for item in records(app, side, kind)
        if item["status"] == status
    }
    return {time for time in TIMES if (place(*time)["schedule_id"], place(*time)["starts_at"]) in found}


def request(doctor: int, day: int, policy: str) -> dict[str, Any]:
    fields = {"policy_number": policy, "organization_oid": oid(doctor), "doctor_snils": DOCTORS[doctor]}
    usual = {"status": "booked", "cancel_reason": None, "comment": None}
    return document("visit", Side.GOSUSLUGI, **fields | usual | place(doctor, day))


async def open_emias(app: MemoryEnv, state: dict[int, Office]) -> None:
    for doctor, office in state.items():
        branch = document("organization", Side.EMIAS, oid=oid(doctor), parent_oid=None)
        branch["deleteDate"] = None if office.is_branch_open else "2020-01-01"
        app.emias.put("organization", branch, f"o{doctor}")
        fields = {"schedule_id": f"s{doctor}", "doctor_snils": DOCTORS[doctor], "from_date": None}
        fields |= {"organization_oid": oid(doctor), "to_date": str(DAYS[office.horizon])}
        app.emias.put("schedule", document("schedule", Side.EMIAS, **fields), f"s{doctor}")
    for doctor, day in TIMES:
        if f"t{doctor}{day}" not in app.emias.refs("slot"):
            app.emias.put("slot", document("slot", Side.EMIAS, **place(doctor, day)), f"t{doctor}{day}")
    await app.synchronize()


def fhir_resources(state: dict[int, Office]) -> list[dict[str, Any]]:
    usual = {resource["id"]: resource for resource in offices()}
    resources = []
    for doctor, office in state.items():
        identifier = usual["clinic"]["identifier"][0] | {"value": oid(doctor)}
        limits = {"start": str(DAYS[office.first_day]), "end": str(DAYS[office.last_day])}
        period = {} if (office.first_day, office.last_day) == (0, 2) else limits
        actors = (f"PractitionerRole/p{doctor}", f"Location/r{doctor}", f"HealthcareService/h{doctor}")
        resources += [
            usual["clinic"]
            | {"id": f"o{doctor}", "identifier": [identifier], "active": office.is_branch_open},
            usual[f"d{doctor}"] | {"active": office.closed_actor != "doctor"},
            room(doctor, managingOrganization=ref(f"Organization/o{doctor}"))
            | {"status": "suspended" if office.closed_actor == "room" else "active"},
            {
                "resourceType": "HealthcareService",
                "id": f"h{doctor}",
                "active": office.closed_actor != "service",
            },
            {"resourceType": "PractitionerRole", "id": f"p{doctor}", "period": period}
            | {"practitioner": ref(f"Practitioner/d{doctor}")},
            schedule(doctor, *actors)
            | {
                "planningHorizon": {"end": str(DAYS[office.horizon])},
                "active": office.closed_actor != "schedule",
            },
        ]
    return resources


def fhir_clinic(state: dict[int, Office]) -> FhirClinic:
    slots = [
        slot(
            id=f"t{doctor}{day}",
            schedule=ref(f"Schedule/s{doctor}"),
            start=time["starts_at"],
            end=time["ends_at"],
        )
        for doctor, day in TIMES
        for time in [place(doctor, day)]
    ]
    return FhirClinic(*offices()[:2], *fhir_resources(state), *slots)


async def verify_closures(clinic: FhirClinic, app: MemoryEnv) -> None:
    """Run the pass that `audit.verify_recent` promises, and confirm its suspicions."""
    await app.synchronize()
    verification = Verification(app.engine.pollers[Side.EMIAS], FILE, clinic.system._settings, AUDIT)
    promise = verification.promises["schedule"][0]
    assert promise.seconds == AUDIT.verify_recent
    assert await verification._run_pass(promise) is None
    app.context.clock.skipped_seconds += 301
    await verification.confirm_due()
    await app.synchronize()


async def book_everything(app: MemoryEnv, policy: str, state: dict[int, Office]) -> None:
    for time in TIMES:
        app.gosuslugi.put("visit", request(*time, policy))
    await app.synchronize()
    assert times_with(app, Side.GOSUSLUGI, "visit", "booked") == expected(state)
    assert times_with(app, Side.GOSUSLUGI, "visit", "rejected") == set(TIMES) - expected(state)
    assert await stops(app) == []


@pytest.mark.parametrize("seed", SEEDS)
async def test_exchange_api_offers_the_times_that_emias_books(tmp_path, seed: int) -> None:
    rng = Random(seed)
    async with memory_env(tmp_path) as app:
        await register_patients(app)
        for __ in range(3):
            await open_emias(app, state := draw(rng))
            assert times_with(app, Side.GOSUSLUGI, "slot", "free") == expected(state)
        report = await audit(app.context, app.database, app.systems, ["slot"], lambda *_: None, pauses=(0,))
        assert (report.kinds["slot"].level, await app.states("slot")) == (len(TIMES), {"level": len(TIMES)})
        await book_everything(app, ANNA, state)
        assert times_with(app, Side.EMIAS, "visit", "booked") == expected(state)


@pytest.mark.parametrize("seed", SEEDS)
async def test_exchange_api_offers_the_times_that_a_fhir_server_books(tmp_path, seed: int) -> None:
    rng = Random(seed)
    clinic = fhir_clinic(draw(rng, has_actors=True))
    async with clinic.synchronized(tmp_path, stated_times=STATED_TIMES) as app:
        for __ in range(2):
            state = draw(rng, has_actors=True)
            for resource in fhir_resources(state):
                if (
                    not resource.items()
                    <= clinic.server.records[resource["resourceType"]][resource["id"]].items()
                ):
                    clinic.put(resource)
            await verify_closures(clinic, app)
            assert times_with(app, Side.GOSUSLUGI, "slot", "free") == expected(state)
        await book_everything(app, BOOKING["policy_number"], state)
        assert len(clinic.server.records.get("Appointment", {})) == len(expected(state))


@pytest.mark.parametrize("seed", SEEDS)
async def test_fer_offers_the_times_that_it_books(tmp_path, seed: int) -> None:
    rng = Random(seed)

    async def offered() -> dict[tuple[int, int], str]:
        found = {}
        for doctor, snils in DOCTORS.items():
            fields = f"<Specialist_SNILS>{snils}</Specialist_SNILS><MO_OID>{oid(doctor)}</MO_OID>"
            response = await hub.call("GetScheduleInfo", fields)
            for id_, time in zip(response.all("Slot_Id"), response.all("VisitTime"), strict=True):
                found[doctor, DAYS.index(datetime.fromisoformat(time).date())] = id_
        return found

    async with fer_hub.booking_env(tmp_path, hours=0) as (app, hub):
        await hub.identify(fer_hub.ANNA)
        await open_emias(app, dict.fromkeys(DOCTORS, Office()))
        ids = await offered()
        for __ in range(3):
            await open_emias(app, state := draw(rng))
            assert set(await offered()) == expected(state)
        codes = {time: (await hub.book(ids[time], oid(time[0]))).code for time in TIMES}
        assert {time for time in TIMES if codes[time] == "SUCCESS"} == expected(state)
        assert times_with(app, Side.EMIAS, "visit", "booked") == expected(state)


async def test_inactive_schedule_offers_none_of_its_remaining_slots(tmp_path) -> None:
    state = dict.fromkeys(DOCTORS, Office()) | {1: Office(closed_actor="schedule")}
    async with fhir_clinic(state).synchronized(tmp_path, stated_times=STATED_TIMES) as app:
        assert times_with(app, Side.GOSUSLUGI, "slot", "free") == expected(state)
        await book_everything(app, BOOKING["policy_number"], state)


@pytest.mark.parametrize("actor", ["doctor", "room", "service", "schedule"])
async def test_reopening_of_every_closed_schedule_is_no_loss_of_a_field(tmp_path, actor: str) -> None:
    closed, reopened = (dict.fromkeys(DOCTORS, office) for office in (Office(closed_actor=actor), Office()))
    clinic = fhir_clinic(closed)
    async with clinic.synchronized(tmp_path, stated_times=STATED_TIMES) as app:
        changes = zip(fhir_resources(closed), fhir_resources(reopened), strict=True)
        clinic.put(*(after for before, after in changes if before != after))
        await verify_closures(clinic, app)
        assert times_with(app, Side.GOSUSLUGI, "slot", "free") == set(TIMES)
        assert await app.database.read(drift.active) == []


@pytest.mark.parametrize("is_open", [True, False])
async def test_room_with_a_branchs_oid_follows_that_branch_and_not_its_manager(tmp_path, is_open) -> None:
    state = dict.fromkeys(DOCTORS, Office()) | {1: Office(is_branch_open=is_open)}
    clinic = fhir_clinic(state)
    branch = clinic.server.records["Organization"]["o1"]
    identifier = branch["identifier"][0] | {"value": oid(9)}
    clinic.put(
        branch | {"id": "parent", "identifier": [identifier], "active": not is_open},
        room(1, identifier=branch["identifier"], managingOrganization=ref("Organization/parent")),
    )
    async with clinic.synchronized(tmp_path, stated_times=STATED_TIMES) as app:
        assert times_with(app, Side.GOSUSLUGI, "slot", "free") == expected(state)
        await book_everything(app, BOOKING["policy_number"], state)


@pytest.mark.parametrize("has_oid", [True, False])
async def test_reservation_finds_a_closed_branch_that_no_poll_has_read(tmp_path, has_oid: bool) -> None:
    state = dict.fromkeys(DOCTORS, Office())
    clinic = fhir_clinic(state)
    branch = clinic.server.records["Organization"]["o1"]
    if has_oid:
        clinic.put(room(1, identifier=branch["identifier"], managingOrganization=ref("Organization/o1")))
    async with clinic.synchronized(tmp_path, stated_times=STATED_TIMES) as app:
        branch["active"] = False
        for time in TIMES:
            app.gosuslugi.put("visit", request(*time, BOOKING["policy_number"]))
        await app.synchronize()
        assert times_with(app, Side.GOSUSLUGI, "slot", "closed") == set()
        assert times_with(app, Side.GOSUSLUGI, "visit", "rejected") == {t for t in TIMES if t[0] == 1}


async def test_visit_at_a_closed_branch_stays_and_can_be_canceled_but_not_moved(tmp_path) -> None:
    async with memory_env(tmp_path) as app:
        await register_patients(app)
        await open_emias(app, dict.fromkeys(DOCTORS, Office()))
        booking = app.gosuslugi.put("visit", request(1, 0, ANNA))
        await app.synchronize()
        await open_emias(app, {1: Office(is_branch_open=False)})

        async def change(**fields: Any) -> None:
            doc = mappings()["visit"].write(Side.GOSUSLUGI, fields, app.gosuslugi.doc("visit", booking))
            app.gosuslugi.put("visit", doc, booking)
            await app.synchronize()

        await change(**place(1, 1))
        late = app.gosuslugi.put("visit", request(1, 2, ANNA))
        await app.synchronize()
        for id_ in (booking, late):
            assert "Это подразделение закрыто" in str(app.gosuslugi.doc("visit", id_))
        assert [times_with(app, side, "visit", "booked") for side in Side] == [{(1, 0)}] * 2
        await change(status="cancelled")
        assert times_with(app, Side.EMIAS, "visit", "cancelled") == {(1, 0)}


async def test_upgrade_closes_the_slots_and_indexes_them_for_a_reopening(tmp_path) -> None:
    state = dict.fromkeys(DOCTORS, Office(is_branch_open=False))
    async with memory_env(tmp_path) as app:
        with pytest.MonkeyPatch.context() as earlier_release:
            earlier_release.setattr(planning, "plan_slot_status", lambda *_: None)
            await open_emias(app, state)
        await app.database.write(lambda tx: tx.execute("DELETE FROM offer"))
        assert times_with(app, Side.GOSUSLUGI, "slot", "free") == set(TIMES)
        for step in ("upgrade.schedule_index", "upgrade.offered_slots"):
            await run_step(app, step)
        await app.synchronize()
        assert times_with(app, Side.GOSUSLUGI, "slot", "closed") == set(TIMES)
        await open_emias(app, dict.fromkeys(DOCTORS, Office()))
        assert (times_with(app, Side.GOSUSLUGI, "slot", "free"), await stops(app)) == (set(TIMES), [])


async def test_portal_that_ignores_a_closure_gets_a_conflict_and_no_loop_of_writes(tmp_path) -> None:
    async with memory_env(tmp_path) as app:
        await open_emias(app, dict.fromkeys(DOCTORS, Office()))
        write = app.gosuslugi.write
        app.gosuslugi.write = lambda sent: write(
            replace(sent, doc=sent.base) if sent.kind == "slot" else sent
        )
        await open_emias(app, {1: Office(horizon=1)})
        assert await app.states("slot") == {"level": len(TIMES) - 1, "conflict": 1}


@pytest.mark.slow
async def test_many_schedules_close_reopen_and_extend_without_a_safety_stop(tmp_path) -> None:
    def schedules(day: int) -> list[dict[str, Any]]:
        return [schedule(1) | {"id": f"m{n}", "planningHorizon": {"end": str(DAYS[day])}} for n in range(210)]

    clinic = FhirClinic(*offices(), *schedules(0))
    async with clinic.synchronized(tmp_path, stated_times=STATED_TIMES) as app:
        for change, closed in [(schedules(1), 0), ([room(1, status="suspended")], 211), ([room(1)], 0)]:
            clinic.put(*change)
            await verify_closures(clinic, app)
            copies = records(app, Side.GOSUSLUGI, "schedule")
            assert (sum(not copy["self_booking"] for copy in copies), await stops(app)) == (closed, [])


async def test_closed_service_stays_closed_if_it_cannot_be_read_after_a_restart(tmp_path) -> None:
    clinic = fhir_clinic(dict.fromkeys(DOCTORS, Office(closed_actor="service")))
    server = clinic.server
    async with clinic.synchronized(tmp_path, stated_times=STATED_TIMES) as app:
        clinic.system._client._last_found.clear()  # as in a new process
        server.before = lambda sent: server.reject(500, "no") if "HealthcareService" in sent.url else None
        await verify_closures(clinic, app)
        assert times_with(app, Side.GOSUSLUGI, "slot", "closed") == set(TIMES)


async def test_pass_over_the_schedules_of_moscow_fits_the_default_request_budget() -> None:
    numbers = range(BULK_READ_SIZE)
    clinic = FhirClinic()
    template = orjson.dumps(fhir_resources({1: Office()})).decode()
    for number in numbers:  # in the worst case, no two schedules share a resource
        clinic.put(*orjson.loads(re.sub(r'(["/][odrhps])1"', rf'\g<1>{number}"', template)))
    requests: list[Any] = []
    clinic.server.before = requests.append
    assert len(await clinic.system.read_many("schedule", [f"s{n}" for n in numbers])) == BULK_READ_SIZE
    per_minute = clinic.system._settings.per_minute * AuditSettings().verify_share
    available = per_minute * time_for_reading(AuditSettings().verify_recent) / 60
    assert len(requests) * 55_000 / BULK_READ_SIZE < available / 10
