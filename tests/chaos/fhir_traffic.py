"""A clinic and citizens who work on a FHIR server and Gosuslugi, and the comparison with what they did."""

import asyncio
from collections import Counter
from datetime import datetime, timedelta
from itertools import count, cycle

import aiohttp

from medmost.domain.values.moscow_time import MOSCOW
from support.e2e.processes import Body, Systems, until
from support.memory import fhir_clinic as fhir

POLICIES = (fhir.POLICY, fhir.OTHER_POLICY)
VISIT = timedelta(minutes=15)
VISIT_STATUSES = {"booked": "Записан", "cancelled": "Отменена"}


class Traffic:
    """New, corrected and deleted results, bookings and cancellations. `url` bypasses the gateway."""

    def __init__(self, systems: Systems, url: str, slots: int) -> None:
        self._systems = systems
        self._url = url
        self._slots = slots
        self._first_slot = datetime.now(MOSCOW).replace(minute=0, second=0, microsecond=0) + timedelta(days=2)
        self._numbers = count(1)
        self._generated: dict[str, set[str]] = {}
        self.lock = asyncio.Lock()  # held during each change
        self.results: dict[str, int] = {}
        self.visits: dict[str, str] = {}  # the status by Gosuslugi ID, in the order of the slots
        self.changes = 0

    async def _call(self, method: str, url: str, body: Body | None = None) -> Body:
        """Send an idempotent request, and repeat it while the server restarts."""

        async def attempt() -> Body | None:
            headers = {"Cache-Control": "no-cache", "Accept": "application/fhir+json"}
            try:
                async with self._systems.session.request(method, url, json=body, headers=headers) as response:
                    assert response.status < 300, await response.text()
                    return dict(await response.json(content_type=None))
            except aiohttp.ClientError:
                return None

        return await until(attempt, "a response from the FHIR server", within=900)

    async def _put(self, *resources: Body) -> None:
        entries = [
            {"resource": r, "request": {"method": "PUT", "url": f"{r['resourceType']}/{r['id']}"}}
            for r in resources
        ]
        for start in range(0, len(entries), 100):
            bundle = {"resourceType": "Bundle", "type": "transaction", "entry": entries[start : start + 100]}
            await self._call("POST", self._url, bundle)

    async def _all(self, type_: str) -> list[Body]:
        url = f"{self._url}/{type_}?_count=200"
        found = []
        while url:
            bundle = await self._call("GET", url)
            found += [entry["resource"] for entry in bundle.get("entry", ())]
            url = next((link["url"] for link in bundle["link"] if link["relation"] == "next"), "")
        return found

    async def at_gosuslugi(self, collection: str) -> dict[str, Body]:
        """Return the records of a collection, except those that the simulator has generated."""
        rows = await self._systems.export("gosuslugi", collection)
        return {id_: row for id_, row in rows.items() if id_ not in self._generated[collection]}

    def _time(self, slot: int) -> datetime:
        return self._first_slot + slot * VISIT

    async def prepare(self) -> None:
        for collection in ("policies", "schedules", "slots", "visits", "results"):
            self._generated[collection] = set(await self._systems.export("gosuslugi", collection))
        await self._put(
            *fhir.directory(),
            *(
                fhir.patient(
                    f"p{n}", identifier=[fhir.policy(number)], birthDate=f"19{7 + n}{n}-0{3 + n}-1{n}"
                )
                for n, number in enumerate(POLICIES)
            ),
            *(
                fhir.slot(id=f"s{n}", start=self._time(n).isoformat(), end=self._time(n + 1).isoformat())
                for n in range(self._slots)
            ),
        )
        await self._put(
            fhir.patient("unlinked", identifier=[fhir.policy("7799000000000025")], birthDate="1955-11-21")
        )

    async def add_history(self, entries: int) -> None:
        """Add the reports of a patient who has given no consent."""
        members = {"subject": fhir.ref("Patient/unlinked"), "conclusion": "Норма"}
        await self._put(*(fhir.report(id=f"h{next(self._numbers)}", **members) for __ in range(entries)))

    async def run(self, pause_seconds: float) -> None:
        for action in cycle((self._issue, self._book, self._correct, self._book, self._issue, self._cancel)):
            async with self.lock:
                await action()
            await asyncio.sleep(pause_seconds)

    async def _issue(self) -> None:
        number = next(self._numbers)
        id_ = f"r{number}"
        subject = fhir.ref(f"Patient/p{number % len(POLICIES)}")
        identifier = [{"system": "urn:medmost:document", "value": id_}]
        report = fhir.report(f"Observation/{id_}", id=id_, subject=subject, identifier=identifier)
        await self._put(fhir.observation(id_, valueInteger=number), report)
        self.results[id_] = number
        self.changes += 1

    async def _correct(self) -> None:
        """Change only the Observation of an older report."""
        id_ = list(self.results)[len(self.results) // 2]
        value = next(self._numbers)
        await self._put(fhir.observation(id_, valueInteger=value, status="corrected"))
        self.results[id_] = value
        self.changes += 1

    async def delete_result(self) -> None:
        async with self.lock:
            id_ = next(iter(self.results))
            await self._call("DELETE", f"{self._url}/DiagnosticReport/{id_}")
            del self.results[id_]
            self.changes += 1

    async def _book(self) -> None:
        if (slot := len(self.visits)) == self._slots:
            return
        (schedule,) = (await self.at_gosuslugi("schedules")).values()
        visit = {name: schedule[name] for name in ("Расписание", "СНИЛС врача", "OID организации")} | {
            "Номер полиса": POLICIES[slot % len(POLICIES)],
            "Начало приёма": f"{self._time(slot):%d.%m.%Y %H:%M}",
            "Окончание приёма": f"{self._time(slot + 1):%d.%m.%Y %H:%M}",
            "Статус записи": VISIT_STATUSES["booked"],
        }
        self.visits[str((await self._systems.as_user("gosuslugi", "POST", "visits", visit))["id"])] = "booked"
        self.changes += 1

    async def _cancel(self) -> None:
        if booked := [id_ for id_, status in self.visits.items() if status == "booked"][:-2]:
            await self._systems.change(
                "gosuslugi", "visits", booked[0], **{"Статус записи": VISIT_STATUSES["cancelled"]}
            )
            self.visits[booked[0]] = "cancelled"
            self.changes += 1

    async def differences(self) -> list[str]:
        """Return everything that is missing, duplicated or outdated in either system."""
        expected = Counter(f"result {id_} = {value}" for id_, value in self.results.items())
        for slot, (id_, status) in enumerate(self.visits.items()):
            expected[f"visit {id_} {VISIT_STATUSES[status]}"] += 1
            expected[f"Appointment at slot {slot} of Patient/p{slot % len(POLICIES)} {status}"] += 1
            expected[f"busy Slot s{slot}"] += status == "booked"
        found = Counter(
            f"busy Slot {slot['id']}" for slot in await self._all("Slot") if slot["status"] != "free"
        )
        for row in (await self.at_gosuslugi("results")).values():
            if not row.get("удалено"):
                values = " ".join(value["Значение"] for value in row.get("Показатели") or ())
                found[f"result {row['Номер документа']} = {values}"] += 1
        for id_, row in (await self.at_gosuslugi("visits")).items():
            found[f"visit {id_} {row.get('Статус записи')}"] += 1
        for visit in await self._all("Appointment"):
            slot = (datetime.fromisoformat(visit["start"]) - self._first_slot) // VISIT
            (patient,) = (p["actor"] for p in visit["participant"] if p["actor"].get("type") == "Patient")
            found[f"Appointment at slot {slot} of {patient.get('reference')} {visit['status']}"] += 1
        return [f"missing: {item}" for item in expected - found] + [
            f"extra: {item}" for item in found - expected
        ]
