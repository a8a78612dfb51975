"""Black-box check of both systems for lost edits, duplicate writes and records that are out of sync.

    python tests/chaos/checker.py --gosuslugi URL --emias URL --linked FILE [--acts FILE]

The checker is based only on the simulator's HTTP API (`/stand/export`, `/stand/effects`, `/stand/planted`)
and the table of field names. It imports only the standard library, so that a bug in shared code cannot hide
a failure.

`--linked` is a file with one policy number per line. `--acts` is an NDJSON file of user edits, with the
keys `system`, `collection`, `id`, `version`, `key` and `value`. Each edit sets a unique value, which is the
email address of a policy or the conclusion of a result.

The exit code is 0 if no problems are found.
"""

import argparse
import json
import re
import sys
import unicodedata
import urllib.request
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any

Body = dict[str, Any]
MOSCOW = timezone(timedelta(hours=3))
SYSTEMS = ("gosuslugi", "emias")
ORIGIN_ID_FIELD = {"gosuslugi": "внешнийИд", "emias": "originId"}
POLICY_FIELD = {"gosuslugi": "Номер полиса", "emias": "policyNumber"}
TOMBSTONE_FIELDS = ("удалено", "deletedAt")
PERSONAL = ("visits", "results", "vaccinations", "requests")

FIELDS = {
    # The natural key, then the other fields. Each entry is `Gosuslugi name=EMIAS path`, optionally followed
    # by the name of a format or by a table of corresponding values.
    "policies": (
        "Номер полиса=policyNumber",
        """Вид полиса=policyType Полис ОМС старого образца:1,Временное свидетельство:2,Полис ОМС единого образца:3
        Фамилия=lastName name; Имя=firstName name; Отчество=secondName name; Дата рождения=birthDate date
        Пол=sex Мужской:M,Женский:F; СНИЛС=snils digits; Телефон=phone phone; Электронная почта=email
        Код страховой организации=insurer.code; Страховая организация=insurer.name; Дата выдачи=validFrom date
        Действует до=validTo date; Поликлиника прикрепления=attachment.lpuOid
        Статус=status Действует:ACTIVE,Погашен:CLOSED""",
    ),
    "organizations": (
        "OID=oid",
        """Полное наименование=nameFull; Краткое наименование=lpuShortName; Головная организация=parentOid; Тип=type
        ИНН=inn; ОГРН=ogrn; КПП=kpp; Адрес=defaultAddress; Телефон=phone phone; Часы работы=workTime
        Широта=latitude number; Долгота=longitude number; Действует=deleteDate ended""",
    ),
    "schedules": (
        "Расписание=scheduleId",
        """СНИЛС врача=doctor.snils digits; Фамилия врача=doctor.lastName; Имя врача=doctor.firstName
        Отчество врача=doctor.secondName; Код специальности=arSpecialityId number; Специальность=arSpecialityName
        OID организации=lpuOid; Кабинет=room.number; Период с=period.dateFrom date; Период по=period.dateTo date
        Самозапись=selfBooking Да:True,Нет:False""",
    ),
    "slots": (
        "Расписание=scheduleId; Начало=startTime time",
        """Окончание=endTime time; Состояние=status Свободно:FREE,Занято:BUSY,Закрыто:CLOSED
        Вид приёма=receptionType.code""",
    ),
    "visits": (
        """Номер полиса=policyNumber; OID организации=lpuOid; СНИЛС врача=doctor.snils digits
        Начало приёма=startTime time""",
        """Окончание приёма=endTime time; Расписание=scheduleId; Кабинет=roomNumber; Врач=doctorFio
        Специальность=specialityName; Причина отмены=cancelReason; Комментарий=comment
        Статус записи=status visit
        Кем записан=source Пациент:PORTAL,Регистратура:REGISTRY,Врач:DOCTOR""",
    ),
    "results": (
        "Номер документа=documentId",
        """Номер полиса=policyNumber; Категория=type Лабораторное:LAB,Диагностическое:DIAG; Наименование=title
        Код услуги=serviceCode; Статус=status Готов:FINAL,Предварительный:PRELIMINARY,Отменён:CANCELLED
        Дата взятия=collectedAt time; Дата выдачи=issuedAt time; OID организации=lpuOid; Врач=doctorFio
        Заключение=conclusion; Ссылка=documentUrl; Показатели=observations rows""",
    ),
    "vaccinations": (
        """Номер полиса=policyNumber; Инфекция=infectionName; Дата вакцинации=dateVaccination date
        Доза=doseNumber number""",
        "Вакцина=vaccineName; Серия=series; OID организации=lpuOid; Реакция=reactionKind",
    ),
    "requests": ("", ""),
    "observations": ("Код=code", "Показатель=name; Значение=value number; Единица=unit"),
}


# ---------------------------------------------------------------- canonical records
def _parse_time(value: str, side: int) -> datetime:
    if side == 0 and "T" not in value:
        return datetime.strptime(value, "%d.%m.%Y %H:%M").replace(tzinfo=MOSCOW)
    at = datetime.fromisoformat(value)
    return (at if at.tzinfo else at.replace(tzinfo=MOSCOW)).replace(microsecond=0)


def _parse_date(value: str, side: int) -> date:
    return datetime.strptime(value, "%d.%m.%Y").date() if side == 0 else date.fromisoformat(value)  # noqa: DTZ007  # only the date is used


def _digits(value: str, _: int) -> str:
    digits = re.sub(r"\D", "", value)
    if len(digits) != 11:
        raise ValueError("11 digits were expected")
    return digits


VISIT_STATUSES = (
    ("Записан", "BOOKED"),
    ("Прибыл", "ARRIVED"),
    ("Завершён", "FULFILLED"),
    ("Не явился", "NOSHOW"),
    ("Отменена", "CANCELLED"),
    ("Отклонена", "REJECTED"),
)


def _amount(text: str) -> Any:
    """Return the text as a number if it is numeric, and unchanged otherwise."""
    return Decimal(text) if re.fullmatch(r"-?\d+(\.\d+)?", text) else text


PARSERS: dict[str, Callable[[Any, int], Any]] = {
    "": lambda value, _: str(value),
    "name": lambda value, _: " ".join(unicodedata.normalize("NFC", value).split()),
    "date": _parse_date,
    "time": _parse_time,
    "digits": _digits,
    "phone": lambda value, _: _digits(value, 0)[1:],
    "visit": lambda value, side: [names[side] for names in VISIT_STATUSES].index(value),
    "number": lambda value, _: _amount(str(value).replace(",", ".")),
}


def _rules(text: str) -> list[tuple[tuple[str, str], str]]:
    """Return `((Gosuslugi name, EMIAS path), format)` for each field."""
    rules = []
    for rule in filter(None, (entry.strip() for entry in re.split("[;\n]", text))):
        gosuslugi_name, _, remainder = rule.partition("=")
        emias_path, _, value_format = remainder.partition(" ")
        rules.append(((gosuslugi_name, emias_path), value_format))
    return rules


RULES = {collection: (_rules(key), _rules(values)) for collection, (key, values) in FIELDS.items()}
COLLECTIONS = [name for name in FIELDS if name != "observations"]


def _get_path(body: Any, path: str) -> Any:
    for step in path.split("."):
        body = body.get(step) if isinstance(body, dict) else None
    return None if body in ("", {}) else body


def _parse_value(value: Any, value_format: str, side: int) -> Any:
    if value_format == "ended":
        return value is not None if side else value == "Нет"
    if value_format == "rows":
        return [read("observations", row, side) for row in value or ()]
    if value is None:
        return None
    if ":" not in value_format:
        return PARSERS[value_format](value, side)
    choices = [choice.split(":")[side] for choice in value_format.split(",")]
    return choices.index(str(value))


def _request(body: Body, side: int) -> tuple[tuple[Any, ...], tuple[Any, ...]]:
    """Return the key and the content of an order, which Gosuslugi nests and EMIAS stores flat."""
    if side == 0:
        order = body["order"]
        number = order["id"]
        service = order["eserviceId"]
        rows = [
            (row["statusId"], _parse_time(row["date"], 1), row.get("comment") or None)
            for row in order["statuses"]
        ]
    else:
        number = body["orderId"]
        service = body["serviceCode"]
        rows = [(row["statusId"], _parse_time(row["at"], 1), row.get("comment")) for row in body["history"]]
    return (int(number),), (service, tuple(sorted(rows, key=lambda row: (row[1], row[0]))))


def without_declined_cancellation(visit: Body) -> Body:
    """Remove the note that answers a citizen who canceled a booking that staff had already moved."""
    note = "[Отмена отклонена: Поликлиника уже изменила эту запись.]"
    comment = visit.get("Комментарий")
    if visit.get("Статус записи") != "Записан" or not isinstance(comment, str) or not comment.endswith(note):
        return visit
    return {**visit, "Комментарий": comment.removesuffix(note).strip() or None}


def _is_canceled_result(collection: str, body: Body) -> bool:
    """Return whether a record is a canceled result in EMIAS."""
    return collection == "results" and body.get("status") == "CANCELLED"


def read(collection: str, body: Body, side: int) -> tuple[tuple[Any, ...], tuple[Any, ...]]:
    """Return a record's natural key and its other fields in canonical form.

    Raise ValueError, TypeError, KeyError or ArithmeticError if the record is invalid.
    """
    if collection == "requests":
        return _request(body, side)
    body = without_declined_cancellation(body)
    if _is_canceled_result(collection, body):  # a copy of it must have no values
        body = {**body, "conclusion": None, "documentUrl": None, "observations": []}
    key, values = (
        tuple(_parse_value(_get_path(body, names[side]), value_format, side) for names, value_format in part)
        for part in RULES[collection]
    )
    return key, values


# ---------------------------------------------------------------- system snapshots
CORRECTION_MARK = re.compile(r"\AРезультат (исправлен|дополнен) [\d.]{10} \d\d:\d\d(\n|\Z)")


class Snapshot:
    """The records, accepted writes and planted differences that one simulated system exports."""

    def __init__(self, system: str, url: str) -> None:
        self.system = system
        self.side = SYSTEMS.index(system)
        self._url = url.rstrip("/")
        self.planted: Body = self._get("/stand/planted")[0]
        self.effects = self._get("/stand/effects?after=0")
        self.records = {
            name: {str(record["id"]): record for record in self._get(f"/stand/export/{name}")}
            for name in COLLECTIONS
        }
        for result in self.records["results"].values():
            if conclusion := result.get("Заключение"):  # medmost marks a corrected result in the first line
                result["Заключение"] = CORRECTION_MARK.sub("", conclusion) or None

    def _get(self, path: str) -> list[Body]:
        with urllib.request.urlopen(self._url + path, timeout=60) as response:  # noqa: S310  # the simulator's URL
            return [json.loads(line) for line in response.read().splitlines() if line.strip()]

    def live(self, collection: str) -> dict[str, Body]:
        return {
            ref: record
            for ref, record in self.records[collection].items()
            if not any(name in record for name in TOMBSTONE_FIELDS)
        }

    def expected_differences(self, collection: str) -> set[str]:
        """Return the IDs of the planted records that a correct sync leaves for an operator to review."""
        planted = self.planted[collection]
        return {
            str(ref)
            for name in ("conflict", "invalid", "foreign", "ambiguous")
            for ref in planted.get(name, ())
        }


RecordsByKey = dict[tuple[Any, ...], dict[str, tuple[Any, ...]]]


def _by_key(snapshot: Snapshot, collection: str) -> tuple[RecordsByKey, set[str]]:
    by_key: RecordsByKey = defaultdict(dict)
    unreadable = set()
    for ref, body in snapshot.live(collection).items():
        try:
            key, values = read(collection, body, snapshot.side)
        except ValueError, TypeError, KeyError, ArithmeticError:  # the last is for an invalid number
            unreadable.add(ref)
        else:
            by_key[key][ref] = values
    return by_key, unreadable


# ---------------------------------------------------------------- checks
def find_differences(portal: Snapshot, clinic: Snapshot, linked: Collection[str]) -> list[str]:
    """Describe each record that exists in only one system or differs, unless it was planted that way."""
    problems = []
    for collection in COLLECTIONS:
        portal_records, portal_invalid = _by_key(portal, collection)
        clinic_records, clinic_invalid = _by_key(clinic, collection)
        expected_differences = portal.expected_differences(collection) | clinic.expected_differences(
            collection
        )
        problems += [
            f"{collection} {ref}: unreadable"
            for ref in (portal_invalid | clinic_invalid) - expected_differences
        ]
        for key in portal_records.keys() | clinic_records.keys():
            left = dict(portal_records.get(key, {}))
            right = dict(clinic_records.get(key, {}))
            for ref, values in list(left.items()):
                match = next((other for other, other_rest in right.items() if other_rest == values), None)
                if match is not None:
                    del left[ref], right[match]
            left = {ref: values for ref, values in left.items() if not _is_rejected(portal, collection, ref)}
            right = {
                ref: values
                for ref, values in right.items()
                if not _is_clinic_only(clinic, collection, ref, linked)
            }
            if not (left.keys() | right.keys()) & expected_differences:
                problems += (
                    [f"{collection} {', '.join(sorted(left.keys() | right.keys()))} apart"]
                    if left or right
                    else []
                )
        if collection in PERSONAL:
            problems += [
                f"{collection} {ref}: at the portal without consent"
                for ref, record in portal.live(collection).items()
                if _patient(record) not in linked and ref not in expected_differences
            ]
    return problems


def _patient(body: Body) -> str | None:
    return next((str(body[name]) for name in POLICY_FIELD.values() if body.get(name)), None)


def _is_rejected(portal: Snapshot, collection: str, ref: str) -> bool:
    """Return whether the clinic rejected a visit. It then exists only in Gosuslugi, with the reason."""
    return collection == "visits" and portal.records[collection][ref].get("Статус записи") == "Отклонена"


def _is_clinic_only(clinic: Snapshot, collection: str, ref: str, linked: Collection[str]) -> bool:
    """Return whether a record gets no copy: it is unlinked, a rescheduled visit or a canceled result."""
    record = clinic.records[collection][ref]
    if _is_canceled_result(collection, record):
        return True  # a copy that differs is still reported, because it has no match
    return collection in PERSONAL and (
        _patient(record) not in linked or record.get("movedTo") in clinic.records[collection]
    )


def find_duplicates(snapshot: Snapshot) -> list[str]:
    """Describe each write that was applied twice.

    Duplicates are detected by idempotency key, by origin ID and by the natural key of created records.
    """
    writes = [effect for effect in snapshot.effects if effect["client"] != "person"]
    keys = Counter(str(effect["key"]) for effect in writes if effect["key"])
    problems = [
        f"{snapshot.system}: key {key} had {count} effects" for key, count in keys.items() if count > 1
    ]
    for collection in COLLECTIONS:
        origin_field = ORIGIN_ID_FIELD[snapshot.system]
        origin_ids = Counter(
            str(record[origin_field])
            for record in snapshot.records[collection].values()
            if record.get(origin_field)
        )
        problems += [
            f"{snapshot.system} {collection}: mark {origin_id} × {count}"
            for origin_id, count in origin_ids.items()
            if count > 1
        ]
        created = {
            str(effect["id"])
            for effect in writes
            if effect["collection"] == collection and effect["method"] == "POST"
        }
        for refs in _by_key(snapshot, collection)[0].values():
            active = {ref for ref in refs if not _is_cancelled(collection, snapshot.records[collection][ref])}
            if len(active) > 1 and active & created:
                problems.append(f"{snapshot.system} {collection}: {', '.join(sorted(active))} are one thing")
    return problems


def _is_cancelled(collection: str, body: Body) -> bool:
    """Return whether a record is a canceled or rejected visit, whose slot can be booked again."""
    statuses = {body.get("Статус записи"), body.get("status")}
    return collection == "visits" and bool(statuses & {"Отменена", "Отклонена", "CANCELLED", "REJECTED"})


def find_lost(portal: Snapshot, clinic: Snapshot, edits: Iterable[Body]) -> tuple[int, list[str]]:
    """Return the number of edits checked, and a description of each value that is missing from a system."""
    latest_versions: dict[tuple[str, str], int] = {}
    for snapshot in (portal, clinic):
        for effect in snapshot.effects:
            if effect["client"] == "person":
                latest_versions[snapshot.system, str(effect["id"])] = int(effect["version"])
    fields = {"policies": ("Электронная почта", "email"), "results": ("Заключение", "conclusion")}
    checked = 0
    problems = []
    for edit in edits:
        if latest_versions.get((edit["system"], edit["id"]), 0) > edit["version"]:
            continue  # A later edit superseded this one.
        checked += 1
        collection = edit["collection"]
        for snapshot in (portal, clinic):
            key = RULES[collection][0][0][0][snapshot.side]
            field = fields[collection][snapshot.side]
            values = [
                record.get(field)
                for record in snapshot.live(collection).values()
                if str(record.get(key)) == edit["key"]
            ]
            if values != [edit["value"]]:
                problems.append(f"{edit['value']} is not at {snapshot.system}: {len(values)} records")
    return checked, problems


def run_checks(gosuslugi: str, emias: str, linked: Collection[str], edits: Iterable[Body] = ()) -> Body:
    """Run all checks.

    The result has lists of problems under `find_differences`, `find_duplicates` and `find_lost`, the number of edits checked under
    `followed`, and the number of medmost's writes under `writes`.
    """
    portal = Snapshot("gosuslugi", gosuslugi)
    clinic = Snapshot("emias", emias)
    checked, missing = find_lost(portal, clinic, edits)
    writes = sum(effect["client"] != "person" for snapshot in (portal, clinic) for effect in snapshot.effects)
    return {
        "differences": find_differences(portal, clinic, linked),
        "duplicates": find_duplicates(portal) + find_duplicates(clinic),
        "lost": missing,
        "verified_actions": checked,
        "writes": writes,
    }


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    for system in SYSTEMS:
        parser.add_argument(f"--{system}", required=True, metavar="URL")
    parser.add_argument("--linked", type=Path, required=True)
    parser.add_argument("--acts", type=Path)
    args = parser.parse_args()
    edits = [json.loads(line) for line in args.acts.read_text().splitlines()] if args.acts else []
    report = run_checks(args.gosuslugi, args.emias, set(args.linked.read_text().split()), edits)
    sys.stdout.write(json.dumps(report, ensure_ascii=False, indent=1) + "\n")
    return 1 if report["differences"] or report["duplicates"] or report["lost"] else 0


if __name__ == "__main__":
    sys.exit(main())
