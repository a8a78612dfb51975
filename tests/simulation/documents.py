"""Documents in each system's native format, written independently of medmost's mappings.

Every value that a user enters in a tracked field is a token that is unique within the run. The oracle can
therefore trace any value to its author, its time and its patient.
"""

import re
from dataclasses import dataclass
from typing import Any
from unicodedata import normalize

from support.corrections import without_correction_mark

Doc = dict[str, Any]
BOTH = ("gosuslugi", "emias")
OTHER = {"gosuslugi": "emias", "emias": "gosuslugi"}
COLLECTIONS = ("policies", "organizations", "visits", "results", "vaccinations", "requests")
KIND = {
    "policies": "policy",
    "organizations": "organization",
    "visits": "visit",
    "results": "result",
    "vaccinations": "vaccination",
    "requests": "request",
}
PERSONAL = ("visits", "results", "vaccinations", "requests")
SOURCE_SYSTEM = {"organizations": "emias", "results": "emias", "vaccinations": "emias"}
"""The authoritative system of each one-way collection."""


@dataclass(frozen=True)
class TrackedField:
    """A field that users edit, with its path in each system, its owner in a conflict and its value type."""

    name: str
    gosuslugi: str
    emias: str
    owner: str  # "gosuslugi", "emias", "latest" or "person"
    value_type: str = "text"

    def at(self, side: str) -> str:
        return self.gosuslugi if side == "gosuslugi" else self.emias


TRACKED_FIELDS: dict[str, tuple[TrackedField, ...]] = {
    "policies": (
        TrackedField("last_name", "Фамилия", "lastName", "person", "name"),
        TrackedField("phone", "Телефон", "phone", "gosuslugi", "phone"),
        TrackedField("email", "Электронная почта", "email", "gosuslugi", "email"),
        TrackedField("insurer_name", "Страховая организация", "insurer.name", "emias"),
        TrackedField("clinic_oid", "Поликлиника прикрепления", "attachment.lpuOid", "emias", "oid"),
    ),
    "organizations": (
        TrackedField("full_name", "Полное наименование", "nameFull", "emias"),
        TrackedField("hours", "Часы работы", "workTime", "emias"),
    ),
    "visits": (
        TrackedField("comment", "Комментарий", "comment", "latest"),
        TrackedField("room", "Кабинет", "roomNumber", "emias"),
        TrackedField("doctor_name", "Врач", "doctorFio", "emias"),
    ),
    "results": (
        TrackedField("title", "Наименование", "title", "emias"),
        TrackedField("conclusion", "Заключение", "conclusion", "emias"),
    ),
    "vaccinations": (
        TrackedField("vaccine", "Вакцина", "vaccineName", "emias"),
        TrackedField("reaction", "Реакция", "reactionKind", "emias"),
    ),
    "requests": (TrackedField("comment", "order.orderAttributes.comment", "comment", "gosuslugi"),),
}
RESULT_VALUES = ("Заключение", "Показатели", "Ссылка")
"""The fields that are empty in the copy of a canceled result."""
STATUS = {"gosuslugi": "Статус записи", "emias": "status"}
REASON = {"gosuslugi": "Причина отмены", "emias": "cancelReason"}
STATES = {
    "booked": ("Записан", "BOOKED"),
    "arrived": ("Прибыл", "ARRIVED"),
    "fulfilled": ("Завершён", "FULFILLED"),
    "noshow": ("Не явился", "NOSHOW"),
    "cancelled": ("Отменена", "CANCELLED"),
    "rejected": ("Отклонена", "REJECTED"),
}
NEXT_STATUSES = {
    "booked": ("arrived", "fulfilled", "noshow", "cancelled", "rejected"),
    "arrived": ("fulfilled", "noshow"),
}
ENDED = ("cancelled", "rejected")
TOOK_PLACE = ("arrived", "fulfilled", "noshow")
FINAL = ("fulfilled", "noshow", "cancelled", "rejected")
DOCTORS = ("08765430300", "11223344595")
CLOSED_HOUR = 22
"""An hour that the portal still offers although the clinic has removed it from its schedules."""
NOTE = re.compile(r" ?\[(перенос|отмена) .*")
"""The explanation that medmost appends to the comment of a visit if a move or cancellation is declined."""
CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"


def letters(number: int) -> str:
    """Encode a number in Russian letters, for fields that reject digits."""
    text = ""
    while True:
        number, digit = divmod(number, 30)
        text = chr(ord("а") + digit) + text
        if not number:
            return "Зн" + text


def token(value_type: str, number: int) -> str:
    """Return the unique value with this number, in a system-independent format."""
    if value_type == "name":
        return letters(number)
    if value_type == "phone":
        return f"7910{number:07d}"
    if value_type == "email":
        return f"n{number}@example.ru"
    if value_type == "oid":
        return f"1.2.643.5.1.13.13.12.2.77.{number}"
    return f"запись {number}"


def format_value(value_type: str, side: str, value: str) -> str:
    if value_type == "phone":
        return f"+7({value[1:4]}){value[4:]}" if side == "gosuslugi" else "+" + value
    return value


def normalize_value(value_type: str, value: Any) -> str | None:
    """Return a value without differences in case, whitespace or formatting, or None if it is empty."""
    if not isinstance(value, str) or not value:
        return None
    return (
        re.sub(r"\D", "", value)
        if value_type == "phone"
        else NOTE.sub("", " ".join(normalize("NFC", value).split()).casefold())
    )


def get(doc: Doc, path: str) -> Any:
    if path == "order.orderAttributes.comment":
        return next(
            (
                attribute["value"]
                for attribute in doc["order"]["orderAttributes"]
                if attribute["name"] == "comment"
            ),
            None,
        )
    value: Any = doc
    for step in path.split("."):
        value = value.get(step) if isinstance(value, dict) else None
    return without_correction_mark(value) if path == "Заключение" else value


def put(doc: Doc, path: str, value: Any) -> Doc:
    if path == "order.orderAttributes.comment":
        rest = [attribute for attribute in doc["order"]["orderAttributes"] if attribute["name"] != "comment"]
        return {
            **doc,
            "order": {**doc["order"], "orderAttributes": [*rest, {"name": "comment", "value": value}]},
        }
    head, _, rest_of_path = path.partition(".")
    return {**doc, head: put(doc.get(head) or {}, rest_of_path, value) if rest_of_path else value}


def patient_of(side: str, collection: str, doc: Doc) -> str | None:
    """Return the policy number in a record."""
    if collection == "organizations":
        return None
    if collection == "requests" and side == "gosuslugi":
        if "order" not in doc:
            return doc.get("Номер полиса")
        return next(
            (
                attribute["value"]
                for attribute in doc["order"]["orderAttributes"]
                if attribute["name"] == "policyNumber"
            ),
            None,
        )
    return doc.get("Номер полиса" if side == "gosuslugi" else "policyNumber")


def status_of(side: str, doc: Doc) -> str:
    label = doc.get(STATUS[side])
    return next((name for name, labels in STATES.items() if labels[side == "emias"] == label), "")


def natural_key(side: str, collection: str, doc: Doc) -> Any:
    """Return the natural key of a record, or None for a visit that has released its slot."""
    is_gosuslugi = side == "gosuslugi"
    if collection == "policies":
        return patient_of(side, collection, doc)
    if collection == "organizations":
        return doc.get("OID" if is_gosuslugi else "oid")
    if collection == "results":
        return doc.get("Номер документа" if is_gosuslugi else "documentId")
    if collection == "requests":
        return str(doc["order"]["id"] if is_gosuslugi else doc["orderId"])
    if collection == "vaccinations":
        if is_gosuslugi:
            day = "-".join(reversed(doc["Дата вакцинации"].split(".")))
            dose = doc["Доза"]
            return (doc["Номер полиса"], doc["Инфекция"], day, int(dose)) if dose.isdigit() else None
        key = (doc["policyNumber"], doc.get("infectionName"), doc["dateVaccination"], doc.get("doseNumber"))
        return None if None in key else key
    return slot_of(side, doc) if status_of(side, doc) not in ("cancelled", "rejected") else None


def slot_of(side: str, doc: Doc) -> tuple[str, str, str, str]:
    """Return the patient, clinic, doctor and start time of a visit, regardless of its status."""
    if side == "gosuslugi":
        day, _, at = doc["Начало приёма"].partition(" ")
        starts = "-".join(reversed(day.split("."))) + "T" + at
        return (
            doc["Номер полиса"],
            doc["OID организации"],
            re.sub(r"\D", "", doc.get("СНИЛС врача", "")),
            starts,
        )
    return (doc["policyNumber"], doc["lpuOid"], doc.get("doctor", {}).get("snils", ""), doc["startTime"][:16])


# ---------------------------------------------------------------- new documents
def new_document(side: str, collection: str, patient: str, key: Any, values: dict[str, str]) -> Doc:
    """Return a new document for `patient` with this natural key and a value in every tracked field."""
    doc = _BUILDERS[collection](side == "gosuslugi", patient, key)
    for tracked in TRACKED_FIELDS[collection]:
        doc = put(doc, tracked.at(side), format_value(tracked.value_type, side, values[tracked.name]))
    return doc


RARE_FIELD = {"gosuslugi": "Действует до", "emias": "validTo"}
"""A field that one policy in four has. Users never clear it."""
RENAMED = "validUntil"
"""The name of that field after the EMIAS release."""


def _rare(is_gosuslugi: bool, patient: str) -> Doc:
    return (
        {}
        if int(patient[-5:]) % 4
        else {RARE_FIELD["gosuslugi"]: "31.12.2030"}
        if is_gosuslugi
        else {RARE_FIELD["emias"]: "2030-12-31"}
    )


def _policy(is_gosuslugi: bool, patient: str, key: Any) -> Doc:
    rare = _rare(is_gosuslugi, patient)
    if is_gosuslugi:
        return {
            **rare,
            "Номер полиса": patient,
            "Вид полиса": "Полис ОМС единого образца",
            "Имя": "Алёна",
            "Дата рождения": "15.03.1985",
            "Пол": "Женский",
            "Код страховой организации": "77013",
            "Статус": "Действует",
        }
    return {
        **rare,
        "policyNumber": patient,
        "policyType": "3",
        "firstName": "Алёна",
        "birthDate": "1985-03-15",
        "sex": "F",
        "insurer": {"code": "77013"},
        "status": "ACTIVE",
    }


def as_other_patient(side: str, policy: Doc) -> Doc:
    """Return a policy with the same number but a different holder."""
    if side == "gosuslugi":
        return {**policy, "Имя": "Борис", "Дата рождения": "02.01.1950", "Пол": "Мужской"}
    return {**policy, "firstName": "Борис", "birthDate": "1950-01-02", "sex": "M"}


def _organization(is_gosuslugi: bool, patient: str, key: Any) -> Doc:
    if is_gosuslugi:
        return {"OID": key, "Тип": "Поликлиника", "Действует": "Да"}
    return {"oid": key, "type": "Поликлиника"}


def _visit(is_gosuslugi: bool, patient: str, key: Any) -> Doc:
    doctor = key[3]
    if is_gosuslugi:
        snils = f"{doctor[:3]}-{doctor[3:6]}-{doctor[6:9]} {doctor[9:]}"
        return {
            "Номер полиса": patient,
            "OID организации": CLINIC,
            "СНИЛС врача": snils,
            **slot_fields(is_gosuslugi, key),
            "Статус записи": "Записан",
            "Кем записан": "Пациент",
        }
    return {
        "policyNumber": patient,
        "lpuOid": CLINIC,
        "doctor": {"snils": doctor},
        **slot_fields(is_gosuslugi, key),
        "status": "BOOKED",
        "source": "PORTAL",
    }


def slot_fields(is_gosuslugi: bool, key: Any) -> Doc:
    day, hour, minute, _ = key
    if is_gosuslugi:
        return {
            "Начало приёма": f"{day:02d}.12.2026 {hour:02d}:{minute:02d}",
            "Окончание приёма": f"{day:02d}.12.2026 {hour:02d}:{minute + 12:02d}",
        }
    return {
        "startTime": f"2026-12-{day:02d}T{hour:02d}:{minute:02d}:00+03:00",
        "endTime": f"2026-12-{day:02d}T{hour:02d}:{minute + 12:02d}:00+03:00",
    }


def is_canceled_result(collection: str, doc: Doc | None) -> bool:
    """Return whether a record of either system is a canceled result."""
    statuses = ((doc or {}).get("status"), (doc or {}).get("Статус"))
    return collection == "results" and not {"CANCELLED", "Отменён"}.isdisjoint(statuses)


def shows_values(copy: Doc) -> bool:
    return any(copy.get(name) for name in RESULT_VALUES)


def _result(is_gosuslugi: bool, patient: str, key: Any) -> Doc:
    if is_gosuslugi:
        return {
            "Номер документа": key,
            "Номер полиса": patient,
            "Категория": "Лабораторное",
            "Статус": "Готов",
            "Показатели": [],
        }
    rows = [
        {
            "code": "1017128",
            "name": "Гемоглобин общий",
            "value": 134.5,
            "unit": "г/л",
            "low": 120,
            "high": 160,
            "interpretation": "N",
        }
    ]
    return {
        "documentId": key,
        "policyNumber": patient,
        "type": "LAB",
        "status": "FINAL",
        "observations": rows,
    }


def _vaccination(is_gosuslugi: bool, patient: str, key: Any) -> Doc:
    date, dose = key
    if is_gosuslugi:
        year, month, day = date.split("-")
        return {
            "Номер полиса": patient,
            "Инфекция": "Грипп",
            "Дата вакцинации": f"{day}.{month}.{year}",
            "Доза": str(dose),
        }
    return {"policyNumber": patient, "infectionName": "Грипп", "dateVaccination": date, "doseNumber": dose}


def _request(is_gosuslugi: bool, patient: str, key: Any) -> Doc:
    number, row = key
    at = "2026-11-18T09:23:02+03:00"  # before a run starts
    if not is_gosuslugi:
        raise ValueError("a request can only be created in Gosuslugi")
    return {
        "order": {
            "id": number,
            "eserviceId": "10000000109",
            "serviceName": "Прикрепление к поликлинике",
            "orderDate": at,
            "orderAttributes": [{"name": "policyNumber", "value": patient}],
            "statuses": [{"id": row, "statusId": 2, "title": f"шаг {row}", "date": at}],
            "currentStatusHistoryId": row,
        }
    }


_BUILDERS = {
    "policies": _policy,
    "organizations": _organization,
    "visits": _visit,
    "results": _result,
    "vaccinations": _vaccination,
    "requests": _request,
}
