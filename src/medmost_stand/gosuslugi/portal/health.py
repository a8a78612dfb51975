"""Data for the citizen's pages on the portal: policies, visits, results, vaccinations and orders."""

from collections import defaultdict
from dataclasses import dataclass
from datetime import datetime

from medmost_stand.clock import MOSCOW
from medmost_stand.data.record import Record
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.wire import policy_of

_ORDER_DATE = "%Y-%m-%dT%H:%M:%S.%f%z"


@dataclass(frozen=True, slots=True)
class MedicalRecords:
    """A citizen's medical records.

    Upcoming visits are in chronological order, and the other lists are newest first. A missing field has an
    empty string as its value.
    """

    upcoming: list[Body]
    past: list[Body]
    results: list[Body]
    vaccinations: list[Body]


def policies_of(system: System, policy_number: str) -> list[tuple[str, Body]]:
    """Return `(ID, fields)` for the policies with this number, of which there is normally one.

    Missing fields default to an empty string, so the template can use any field.
    """
    records = system.collections["policies"].equal({"Номер полиса": policy_number})
    policies = [(record.id, defaultdict(str, record.fields())) for record in records]
    for _, policy in policies:
        clinics = system.collections["organizations"].equal({"OID": policy.get("Поликлиника прикрепления")})
        if clinics:
            policy["Поликлиника прикрепления"] = clinics[0].fields()["Полное наименование"]
    return list(policies)


def health_of(system: System, policy_number: str) -> MedicalRecords:
    """Return the visits, results and vaccinations for a policy number."""
    visits = _patient_records(system, "visits", policy_number, "Начало приёма")
    clinics_by_oid = {
        record.fields().get("OID"): record.fields() for record in _live(system, "organizations")
    }
    for visit in visits:
        clinic = clinics_by_oid.get(visit.get("OID организации"), {})
        visit["Место"] = clinic.get("Краткое наименование") or clinic.get("Полное наименование") or ""
    now = system.clock.now()
    upcoming = [
        visit
        for visit in visits
        if visit.get("Статус записи") == "Записан" and _parse_time(visit.get("Начало приёма")) >= now
    ]
    return MedicalRecords(
        upcoming=upcoming[::-1],
        past=[visit for visit in visits if visit not in upcoming],
        results=_patient_records(system, "results", policy_number, "Дата выдачи"),
        vaccinations=_patient_records(system, "vaccinations", policy_number, "Дата вакцинации"),
    )


def _live(system: System, collection: str) -> list[Record]:
    return [record for record in system.collections[collection] if not record.deleted]


def _patient_records(system: System, collection: str, policy_number: str, date_field: str) -> list[Body]:
    records = system.collections[collection].equal({"Номер полиса": policy_number})
    bodies: list[Body] = [defaultdict(str, record.fields() | {"id": record.id}) for record in records]
    for body in bodies:
        body["Показатели"] = [defaultdict(str, row) for row in body.get("Показатели") or []]
    return sorted(bodies, key=lambda body: _parse_time(body.get(date_field)), reverse=True)


def _parse_time(text: object) -> datetime:
    for time_format in ("%d.%m.%Y %H:%M", "%d.%m.%Y", "%m.%Y", "%Y"):
        try:
            return datetime.strptime(str(text), time_format).replace(tzinfo=MOSCOW)
        except ValueError:
            continue
    return datetime(1, 1, 2, tzinfo=MOSCOW)  # Records without a valid date sort last.


def orders_of(system: System, policy_number: str) -> list[Body]:
    """Return the orders for a policy number, newest first, each with its status history in time order."""
    orders = [record.fields()["order"] for record in _live(system, "requests")]
    matching = [order for order in orders if policy_of(order) == policy_number]
    for order in matching:
        order.setdefault("currentStatusHistory", {})
        rows = sorted(order.get("statuses", []), key=lambda row: str(row.get("date")))
        order["rows"] = [
            {"comment": ""} | row | {"formatted_date": _format_date(row.get("date"))} for row in rows
        ]
        order["submitted"] = _format_date(order.get("orderDate"))
    return sorted(matching, key=lambda order: str(order.get("orderDate")), reverse=True)


def _format_date(text: object) -> str:
    try:
        timestamp = datetime.strptime(str(text), _ORDER_DATE).astimezone(MOSCOW)
    except ValueError:
        return str(text or "")
    return timestamp.strftime("%d.%m.%Y %H:%M")
