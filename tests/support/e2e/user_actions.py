"""User actions in the simulated systems, such as booking a visit or entering a lab result."""

import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from stand.http_browser import Visitor, new_session
from support.e2e.processes import SERVER_FIELDS, Body, MedmostService, Systems, command, until
from support.field_tables import MOSCOW


@dataclass(frozen=True)
class FreeSlot:
    """A slot that is free in both systems, and its schedule."""

    slot: Body  # in the EMIAS format
    schedule: Body  # in the EMIAS format
    starts_at: datetime

    def at_gosuslugi(self, policy_number: str, **more: Any) -> Body:
        """Return a citizen's booking of this slot."""
        doctor = self.schedule["doctor"]
        return {
            "Номер полиса": policy_number,
            "OID организации": self.schedule["lpuOid"],
            "СНИЛС врача": _format_snils(doctor["snils"]),
            "Начало приёма": f"{self.starts_at:%d.%m.%Y %H:%M}",
            "Окончание приёма": f"{datetime.fromisoformat(self.slot['endTime']):%d.%m.%Y %H:%M}",
            "Расписание": self.schedule["scheduleId"],
            "Кабинет": self.schedule["room"]["number"],
            "Врач": f"{doctor['lastName']} {doctor['firstName'][0]}.",
            "Специальность": self.schedule["arSpecialityName"],
            "Статус записи": "Записан",
            "Кем записан": "Пациент",
            **more,
        }

    def at_emias(self, policy_number: str, **more: Any) -> Body:
        """Return the front desk's booking of this slot."""
        return {
            "policyNumber": policy_number,
            "lpuOid": self.schedule["lpuOid"],
            "doctor": {"snils": self.schedule["doctor"]["snils"]},
            "startTime": self.slot["startTime"],
            "endTime": self.slot["endTime"],
            "scheduleId": self.schedule["scheduleId"],
            "roomNumber": self.schedule["room"]["number"],
            "specialityName": self.schedule["arSpecialityName"],
            "status": "BOOKED",
            "source": "REGISTRY",
            **more,
        }


def _format_snils(snils: str) -> str:
    return f"{snils[:3]}-{snils[3:6]}-{snils[6:9]} {snils[9:]}"


def plain(record: Body) -> Body:
    """Return a record without its metadata fields, as a user would submit it."""
    return {name: value for name, value in record.items() if name not in SERVER_FIELDS}


async def free_slots(systems: Systems, count: int) -> list[FreeSlot]:
    """Return slots that start in more than a day, are free in both systems and allow self-booking."""
    schedules = {row["scheduleId"]: row for row in (await systems.export("emias", "schedules")).values()}
    slots = await systems.export("gosuslugi", "slots")
    free = {
        (row.get("Расписание"), row.get("Начало"))
        for row in slots.values()
        if row.get("Состояние") == "Свободно"
    }
    visits = (await systems.export("gosuslugi", "visits")).values()
    free -= {(row.get("Расписание"), row.get("Начало приёма")) for row in visits}
    earliest = datetime.now(MOSCOW) + timedelta(days=1)
    available = []
    for slot in (await systems.export("emias", "slots")).values():
        if slot.get("status") != "FREE" or len(available) == count:
            continue
        starts_at = datetime.fromisoformat(slot["startTime"])
        schedule = schedules.get(slot["scheduleId"], {})
        if (
            starts_at > earliest
            and schedule.get("selfBooking")
            and (slot["scheduleId"], f"{starts_at:%d.%m.%Y %H:%M}") in free
        ):
            available.append(FreeSlot(slot, schedule, starts_at))
    assert len(available) == count, f"only {len(available)} free hours"
    return available


def analysis(
    policy_number: str, organization_oid: str, title: str = "Определение витамина D в крови"
) -> Body:
    """Return a lab result as an EMIAS user would submit it."""
    taken_at = datetime.now(MOSCOW).replace(microsecond=0, second=0)
    return {
        "documentId": str(uuid.uuid4()),
        "policyNumber": policy_number,
        "type": "LAB",
        "title": title,
        "serviceCode": "A09.05.235",
        "status": "FINAL",
        "collectedAt": (taken_at - timedelta(hours=5)).isoformat(),
        "issuedAt": taken_at.isoformat(),
        "lpuOid": organization_oid,
        "doctorFio": "Зверев А. Д.",
        "observations": [
            {
                "code": "1090500",
                "name": "25-гидроксивитамин D",
                "value": 31.75,
                "unit": "нг/мл",
                "low": 30,
                "high": 100,
                "interpretation": "N",
            }
        ],
    }


def vaccination(policy_number: str, organization_oid: str, vaccine: str = "Ультрикс Квадри") -> Body:
    """Return today's vaccination as an EMIAS user would submit it."""
    return {
        "policyNumber": policy_number,
        "infectionName": "Грипп",
        "dateVaccination": f"{datetime.now(MOSCOW):%Y-%m-%d}",
        "doseNumber": 1,
        "vaccineName": vaccine,
        "series": "К77-1105",
        "lpuOid": organization_oid,
        "reactionKind": "без реакции",
    }


@asynccontextmanager
async def cabinet(
    systems: Systems, login: str, page: str = "/cabinet/health"
) -> AsyncIterator[Callable[[], Awaitable[str]]]:
    """Yield a function that returns the current text of a page of the citizen's personal account.

    Only the first call signs in through ESIA, so the function is cheap enough to poll.
    """

    async def read_page() -> str:
        response = await Visitor(systems.urls["gosuslugi"], session).enter(login, page)
        assert (response.status, response.path) == (200, page), response.text[:3000]
        return response.text

    async with new_session() as session:
        yield read_page


async def cabinet_page(systems: Systems, login: str, page: str = "/cabinet/health") -> str:
    """Sign in through ESIA and return the text of a page of the citizen's personal account."""
    async with cabinet(systems, login, page) as read_page:
        return await read_page()


async def find_record(systems: Systems, system: str, collection: str, **equal: Any) -> Body | None:
    """Return the newest live record with the given field values. A dotted name refers to a nested field."""
    for record in reversed((await systems.export(system, collection)).values()):
        if all(_value(record, path) == value for path, value in equal.items()) and "deletedAt" not in record:
            return record
    return None


def _value(record: Body, path: str) -> Any:
    value: Any = record
    for step in path.split("."):
        value = value.get(step) if isinstance(value, dict) else None
    return value


async def wait_for_initial_sync(service: MedmostService, within: float = 60.0) -> Body:
    """Wait until every kind has been read from both systems and the resulting writes are delivered."""

    async def fetch_status() -> Body | None:
        status = await service.status()
        unread = [kind for kind, numbers in status["kinds"].items() if numbers["freshness_seconds"] is None]
        pending = sum(number for state, number in status["deliveries"].items() if state != "dead")
        return None if unread or pending else status

    return await until(fetch_status, "the first synchronization", within)


async def policies_at_both(systems: Systems, count: int) -> list[tuple[str, str, str]]:
    """Return active policies with a phone that both systems have, as (number, Gosuslugi ID, EMIAS ID)."""
    emias_refs = {
        policy["policyNumber"]: policy["id"]
        for policy in (await systems.export("emias", "policies")).values()
        if "phone" in policy
    }
    gosuslugi_policies = await systems.export("gosuslugi", "policies")
    matches = [
        (number, str(policy["id"]), emias_refs[number])
        for policy in gosuslugi_policies.values()
        if (number := policy.get("Номер полиса")) in emias_refs
        and policy.get("Телефон")
        and policy.get("Статус") == "Действует"
    ]
    assert len(matches) >= count, f"only {len(matches)} policies at both"
    return matches[:count]


async def wait_for_webhooks(systems: Systems) -> None:
    """Verify that both systems send webhooks, by changing a policy in each and waiting for the other."""
    number, gosuslugi_ref, emias_ref = (await policies_at_both(systems, 1))[0]
    email = f"{uuid.uuid4().hex[:12]}@post.example"
    await systems.change("gosuslugi", "policies", gosuslugi_ref, **{"Электронная почта": email})
    await until(
        lambda: find_record(systems, "emias", "policies", policyNumber=number, email=email),
        "a webhook of Gosuslugi",
    )
    insurer = f"АО «Страховая {uuid.uuid4().hex[:6]}»"
    code = {"code": "77099", "name": insurer}
    await systems.change("emias", "policies", emias_ref, insurer=code)
    fields = {"Номер полиса": number, "Страховая организация": insurer}
    await until(lambda: find_record(systems, "gosuslugi", "policies", **fields), "a webhook of EMIAS")


async def ok(systems: Systems, *arguments: str, code: int = 0, **environ: str) -> Any:
    """Run a command, assert that it exits with `code`, and return its output, parsed if it is JSON."""
    result = await command(systems, *arguments, **environ)
    assert result.code == code, f"medmost {' '.join(arguments)}: {result}"
    return result.json() if result.out.lstrip().startswith(("{", "[")) else result.out
