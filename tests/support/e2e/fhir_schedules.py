"""Two doctors' schedules on a shared FHIR server, which staff edit and citizens book."""

from datetime import datetime, timedelta

from medmost.domain.values.moscow_time import MOSCOW
from medmost.systems.fhir.identifiers import CLINICS, SCHEDULE, SNILS
from support.e2e.processes import Body, Systems
from support.memory.fhir_clinic import appointment, patient, policy, ref, slot
from support.memory.fhir_offices import participant

TAG = "edited"
POLICY = "7799000000000033"
CLINIC = "1.2.643.5.1.13.13.12.2.77.99033"
DOCTORS = {"edited-a": "112-233-445 95", "edited-b": "001-000-001 03"}
VISIT = timedelta(minutes=15)


class Schedules:
    """A time is the number of its slot. A Schedule's business identifier is its doctor's ID."""

    def __init__(self, systems: Systems, url: str) -> None:
        self._systems = systems
        self._url = url
        self._start = datetime.now(MOSCOW).replace(hour=9, minute=0, second=0, microsecond=0) + timedelta(7)

    async def _call(
        self, method: str, path: str, body: Body | None = None, *, also: int = 200
    ) -> Body | None:
        headers = {"Cache-Control": "no-cache", "Accept": "application/fhir+json"}
        async with self._systems.session.request(
            method, self._url + path, json=body, headers=headers
        ) as response:
            assert response.status in (200, also), await response.text()
            return await response.json(content_type=None) if response.status == 200 else None

    async def _apply(self, method: str, resources: list[Body]) -> None:
        meta = {"meta": {"tag": [{"system": "urn:test", "code": TAG}]}}
        entries = [
            {"request": {"method": method, "url": f"{resource['resourceType']}/{resource['id']}"}}
            | ({"resource": resource | meta} if method == "PUT" else {})
            for resource in resources
        ]
        await self._call("POST", "", {"resourceType": "Bundle", "type": "transaction", "entry": entries})

    async def stored(self, type_: str) -> list[Body]:
        doctors = ",".join(f"Practitioner/{doctor}" for doctor in DOCTORS)
        condition = f"actor={doctors}" if type_ == "Appointment" else f"_tag=urn:test|{TAG}"
        bundle = await self._call("GET", f"/{type_}?{condition}&_count=50") or {}
        return [entry["resource"] for entry in bundle.get("entry", ())]

    def _period(self, time: int) -> Body:
        start = self._start + time * VISIT
        return {"start": start.isoformat(), "end": (start + VISIT).isoformat()}

    def _slot(self, doctor: str, edition: str, time: int, status: str = "free") -> Body:
        id_ = f"{doctor}-{edition}"
        return slot(id=f"{id_}-{time}", schedule=ref(f"Schedule/{id_}"), status=status, **self._period(time))

    async def prepare(self) -> None:
        clinic = {"identifier": [{"system": CLINICS, "value": CLINIC}], "name": "ГП 33"}
        resources = [
            {"resourceType": "Organization", "id": TAG} | clinic,
            {"resourceType": "Location", "id": TAG, "managingOrganization": ref(f"Organization/{TAG}")},
            patient(TAG, identifier=[policy(POLICY)]),
            patient("edited-unlinked", identifier=[policy("7799000000000041")], birthDate="1955-11-21"),
        ]
        for doctor, snils in DOCTORS.items():
            identifier = {"system": SNILS, "value": "".join(filter(str.isdigit, snils))}
            person = {"identifier": [identifier], "name": [{"family": "Лекарев", "given": ["Пётр"]}]}
            resources.append({"resourceType": "Practitioner", "id": doctor} | person)
        await self._apply("PUT", resources)

    async def clear(self) -> None:
        for type_ in (
            "Appointment",
            "Slot",
            "Schedule",
            "Practitioner",
            "Patient",
            "Location",
            "Organization",
        ):
            await self._apply("DELETE", await self.stored(type_))

    async def enter(self, doctor: str, edition: str, times: range) -> None:
        schedule = {
            "resourceType": "Schedule",
            "id": f"{doctor}-{edition}",
            "identifier": [{"system": SCHEDULE, "value": doctor}],
            "actor": [ref(f"Practitioner/{doctor}"), ref(f"Location/{TAG}")],
        }
        await self._apply("PUT", [schedule, *(self._slot(doctor, edition, time) for time in times)])

    async def remove(self, doctor: str, edition: str, times: range) -> None:
        """Delete a Schedule with its Slots. HAPI retains referenced resources, so those are retired."""
        for time in times:
            retracted = self._slot(doctor, edition, time, "entered-in-error")
            if not await self._call("DELETE", f"/Slot/{retracted['id']}", also=409):
                await self._apply("PUT", [retracted])
        path = f"/Schedule/{doctor}-{edition}"
        if not await self._call("DELETE", path, also=409):
            schedule = await self._call("GET", path) or {}
            del schedule["identifier"]
            await self._apply("PUT", [schedule | {"active": False}])

    async def book_at_desk(self, doctor: str, edition: str, time: int) -> None:
        """Book for a patient without a link, so that the portal cannot know that the time is taken."""
        busy = self._slot(doctor, edition, time, "busy")
        people = [participant("Patient/edited-unlinked"), participant(f"Practitioner/{doctor}")]
        visit = appointment(
            id=TAG, slot=[ref(f"Slot/{busy['id']}")], participant=people, **self._period(time)
        )
        await self._apply("PUT", [busy, visit])

    async def book(self, doctor: str, time: int) -> str:
        start = self._start + time * VISIT
        visit = {
            "Номер полиса": POLICY,
            "OID организации": CLINIC,
            "СНИЛС врача": DOCTORS[doctor],
            "Расписание": doctor,
            "Начало приёма": f"{start:%d.%m.%Y %H:%M}",
            "Окончание приёма": f"{start + VISIT:%d.%m.%Y %H:%M}",
            "Статус записи": "Записан",
        }
        return str((await self._systems.as_user("gosuslugi", "POST", "visits", visit))["id"])

    async def offers(self, doctor: str, times: range) -> bool:
        rows = (await self._systems.export("gosuslugi", "slots")).values()
        starts = sorted(row["Начало"] for row in rows if row.get("Расписание") == doctor)
        return starts == [f"{self._start + time * VISIT:%d.%m.%Y %H:%M}" for time in times]

    async def confirmed(self) -> set[str]:
        """Return the IDs of the portal's bookings, or none while any of them awaits its answer."""
        rows = await self._systems.export("gosuslugi", "visits")
        own = {id_: row for id_, row in rows.items() if row.get("Номер полиса") == POLICY}
        booked = {id_ for id_, row in own.items() if row["Статус записи"] == "Записан"}
        at_clinic = [visit for visit in await self.stored("Appointment") if POLICY in str(visit)]
        return booked if len(booked) == len(at_clinic) else set()
