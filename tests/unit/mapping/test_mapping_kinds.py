"""Tests that both systems' documents of each kind are equivalent and are written back unchanged."""

import copy
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from medmost.domain.kinds import Owner, Style
from medmost.domain.record import BOTH, Side
from medmost.domain.requests import history
from medmost.mapping import load_mappings, mapping_hash

MAPPINGS = load_mappings()
CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"
SUBMITTED = "2026-11-20T14:23:02"
FIRST = "2026-11-20T14:23:09"
LAST = "2026-11-23T10:00:07"

DOCS: dict[str, dict[Side, dict[str, Any]]] = {
    "policy": {
        Side.GOSUSLUGI: {
            "Номер полиса": "7756410834123459",
            "Вид полиса": "Полис ОМС единого образца",
            "Фамилия": "Воробьёв",
            "Имя": "Артём",
            "Отчество": "",
            "Дата рождения": "15.03.1985",
            "Пол": "Мужской",
            "СНИЛС": "112-233-445 95",
            "Телефон": "+7(910)2206415",
            "Электронная почта": "artem@example.ru",
            "Код страховой организации": "77013",
            "Страховая организация": "АО «Страховая компания»",
            "Дата выдачи": "01.05.2012",
            "Поликлиника прикрепления": CLINIC,
            "Статус": "Действует",
            "Примечание портала": "проверено",
        },
        Side.EMIAS: {
            "policyNumber": "7756410834123459",
            "policyType": "3",
            "lastName": "Воробьёв",
            "firstName": "Артём",
            "birthDate": "1985-03-15",
            "sex": "M",
            "snils": "11223344595",
            "phone": "+79102206415",
            "email": "artem@example.ru",
            "insurer": {"code": "77013", "name": "АО «Страховая компания»", "region": 77},
            "validFrom": "2012-05-01",
            "attachment": {"lpuOid": CLINIC},
            "status": "ACTIVE",
            "ehrId": "e-1",
        },
    },
    "organization": {
        Side.GOSUSLUGI: {
            "OID": f"{CLINIC}.0.20901",
            "Полное наименование": "Филиал № 1",
            "Краткое наименование": "ГП 62 Ф 1",
            "Головная организация": CLINIC,
            "Тип": "Поликлиника",
            "ИНН": "7707083893",
            "ОГРН": "1027700132195",
            "КПП": "773601001",
            "Адрес": "ул. Красноармейская, д. 18",
            "Телефон": "+7(495)6120000",
            "Часы работы": "пн–пт 08:00–20:00",
            "Широта": "55,8027",
            "Долгота": "37,5",
            "Действует": "Нет",
        },
        Side.EMIAS: {
            "oid": f"{CLINIC}.0.20901",
            "nameFull": "Филиал № 1",
            "lpuShortName": "ГП 62 Ф 1",
            "parentOid": CLINIC,
            "type": "Поликлиника",
            "inn": "7707083893",
            "ogrn": "1027700132195",
            "kpp": "773601001",
            "defaultAddress": "ул. Красноармейская, д. 18",
            "addressPointId": 42,
            "phone": "+74956120000",
            "workTime": "пн–пт 08:00–20:00",
            "latitude": 55.8027,
            "longitude": 37.5,
            "deleteDate": "2026-10-01",
        },
    },
    "schedule": {
        Side.GOSUSLUGI: {
            "Расписание": "20417",
            "СНИЛС врача": "087-654-303 00",
            "Фамилия врача": "Зверев",
            "Имя врача": "Артём",
            "Отчество врача": "Дмитриевич",
            "Код специальности": "602",
            "Специальность": "Терапевт участковый",
            "OID организации": CLINIC,
            "Кабинет": "304",
            "Период с": "23.11.2026",
            "Период по": "06.12.2026",
            "Самозапись": "Да",
        },
        Side.EMIAS: {
            "scheduleId": 20417,
            "doctor": {
                "snils": "08765430300",
                "lastName": "Зверев",
                "firstName": "Артём",
                "secondName": "Дмитриевич",
                "employeeId": 7,
            },
            "arSpecialityId": 602,
            "arSpecialityName": "Терапевт участковый",
            "lpuOid": CLINIC,
            "room": {"number": "304"},
            "period": {"dateFrom": "2026-11-23", "dateTo": "2026-12-06"},
            "selfBooking": True,
        },
    },
    "slot": {
        Side.GOSUSLUGI: {
            "Расписание": "20417",
            "Начало": "23.11.2026 10:00",
            "Окончание": "23.11.2026 10:12",
            "Состояние": "Свободно",
            "Вид приёма": "1863",
        },
        Side.EMIAS: {
            "scheduleId": "20417",
            "startTime": "2026-11-23T10:00:00+03:00",
            "endTime": "2026-11-23T10:12:00+0300",
            "status": "FREE",
            "receptionType": {"code": "1863"},
        },
    },
    "visit": {
        Side.GOSUSLUGI: {
            "Номер полиса": "7756410834123459",
            "OID организации": CLINIC,
            "СНИЛС врача": "087-654-303 00",
            "Начало приёма": "23.11.2026 10:00",
            "Окончание приёма": "23.11.2026 10:12",
            "Кабинет": "304",
            "Врач": "Зверев А. Д.",
            "Специальность": "Терапевт участковый",
            "Статус записи": "Отменена",
            "Причина отмены": "Пациент передумал",
            "Кем записан": "Пациент",
        },
        Side.EMIAS: {
            "policyNumber": "7756410834123459",
            "lpuOid": CLINIC,
            "doctor": {"snils": "08765430300"},
            "startTime": "2026-11-23T10:00:00",
            "endTime": "2026-11-23T10:12:00+03:00",
            "roomNumber": "304",
            "doctorFio": "Зверев А. Д.",
            "specialityName": "Терапевт участковый",
            "status": "CANCELLED",
            "cancelReason": "Пациент передумал",
            "source": "PORTAL",
            "movedTo": "v-2",
        },
    },
    "result": {
        Side.GOSUSLUGI: {
            "Номер документа": "6f1b7c1e",
            "Номер полиса": "7756410834123459",
            "Категория": "Лабораторное",
            "Наименование": "Общий анализ крови",
            "Код услуги": "B03.016.002",
            "Статус": "Готов",
            "Дата взятия": "20.11.2026 08:10",
            "Дата выдачи": "21.11.2026",
            "OID организации": CLINIC,
            "Врач": "Зверев А. Д.",
            "Заключение": "Норма",
            "Показатели": [
                {
                    "Код": "1017128",
                    "Показатель": "Гемоглобин",
                    "Значение": "134,5",
                    "Единица": "г/л",
                    "Нижняя граница": "120",
                    "Верхняя граница": "160",
                    "Отклонение": "Нет",
                },
                {"Код": "1017129", "Показатель": "Эритроциты", "Значение": "3,10", "Отклонение": "Ниже"},
            ],
        },
        Side.EMIAS: {
            "documentId": "6f1b7c1e",
            "omsNumber": "7756410834123459",
            "type": "LAB",
            "title": "Общий анализ крови",
            "serviceCode": "B03.016.002",
            "status": "FINAL",
            "collectedAt": "2026-11-20T08:10:00+03:00",
            "issuedAt": "2026-11-21",
            "lpuOid": CLINIC,
            "doctorFio": "Зверев А. Д.",
            "conclusion": "Норма",
            "observations": [
                {
                    "code": "1017128",
                    "name": "Гемоглобин",
                    "value": 134.5,
                    "unit": "г/л",
                    "low": 120,
                    "high": 160.0,
                    "interpretation": "N",
                    "device": "XN-1000",
                },
                {"code": 1017129, "name": "Эритроциты", "value": 3.1, "interpretation": "L"},
            ],
        },
    },
    "vaccination": {
        Side.GOSUSLUGI: {
            "Номер полиса": "7756410834123459",
            "Инфекция": "Грипп",
            "Дата вакцинации": "05.10.2026",
            "Доза": "1",
            "Вакцина": "Ультрикс Квадри",
            "Серия": "U120825",
            "OID организации": CLINIC,
            "Реакция": "Без реакции",
        },
        Side.EMIAS: {
            "unitedNumber": "7756410834123459",
            "infectionName": "Грипп",
            "dateVaccination": "2026-10-05",
            "doseNumber": 1,
            "vaccineName": "Ультрикс Квадри",
            "series": "U120825",
            "lpuOid": CLINIC,
            "reactionKind": "Без реакции",
            "age": 41,
        },
    },
    "request": {
        Side.GOSUSLUGI: {
            "Номер полиса": "7756410834123459",
            "order": {
                "id": 2354270898,
                "orderType": "ORDER",
                "orderStatusId": 3,
                "eserviceId": "10000000109",
                "serviceName": "Прикрепление к поликлинике",
                "orderDate": f"{SUBMITTED}.000+0300",
                "orderAttributes": [
                    {"name": "region", "value": "77"},
                    {"name": "policyNumber", "value": "7756410834123459"},
                ],
                "orderAttachmentFiles": [
                    {
                        "id": "2354270898/files/eg",
                        "fileName": "a.pdf",
                        "fileSize": 48,
                        "mimeType": "application/pdf",
                    }
                ],
                "statuses": [
                    {
                        "id": 91,
                        "statusId": 3,
                        "title": "Услуга оказана",
                        "date": f"{LAST}.000+0300",
                        "finalStatus": True,
                        "comment": "Готово",
                        "originRowId": "r-2",
                    },
                    {
                        "id": 90,
                        "statusId": 17,
                        "title": "Зарегистрировано на портале",
                        "date": f"{FIRST}.586+0300",
                        "comment": "",
                    },
                ],
            },
        },
        Side.EMIAS: {
            "orderId": 2354270898,
            "serviceCode": "10000000109",
            "serviceName": "Прикрепление к поликлинике",
            "policyNumber": "7756410834123459",
            "submittedAt": f"{SUBMITTED}+03:00",
            "statusId": 3,
            "statusName": "Услуга оказана",
            "statusAt": f"{LAST}+03:00",
            "final": True,
            "files": [{"name": "a.pdf", "size": 48, "mimeType": "application/pdf"}],
            "history": [
                {
                    "id": "r-1",
                    "statusId": 17,
                    "title": "Зарегистрировано на портале",
                    "at": "2026-11-20T14:23:40+03:00",
                    "originRowId": "90",
                },
                {
                    "id": "r-2",
                    "statusId": 3,
                    "title": "Услуга оказана",
                    "at": f"{LAST}+03:00",
                    "comment": "Готово",
                },
            ],
        },
    },
}


@pytest.mark.parametrize("kind", MAPPINGS)
def test_both_documents_map_to_same_fields(kind: str) -> None:
    mapping = MAPPINGS[kind]
    by_side = {side: mapping.read(side, DOCS[kind][side]) for side in BOTH}
    assert by_side[Side.GOSUSLUGI].problems == by_side[Side.EMIAS].problems == ()
    for field in mapping.kind.fields:
        g = by_side[Side.GOSUSLUGI].fields[field.name]
        e = by_side[Side.EMIAS].fields[field.name]
        assert history.in_sync(g, e) if field.style is Style.GROW else field.same(g, e), field.name
    assert (
        mapping.kind.key_of(by_side[Side.GOSUSLUGI].fields)
        == mapping.kind.key_of(by_side[Side.EMIAS].fields)
        is not None
    )


@pytest.mark.parametrize("side", BOTH)
@pytest.mark.parametrize("kind", MAPPINGS)
def test_writing_equal_values_changes_nothing(kind: str, side: Side) -> None:
    doc = DOCS[kind][side]
    other = MAPPINGS[kind].read(side.other, DOCS[kind][side.other]).fields
    assert MAPPINGS[kind].write(side, other, doc) == doc


def _writes_all(kind: str, side: Side) -> bool:
    """Return whether every field of the kind can be written to `side`, as a create requires."""
    locations = [field.location(side) for field in MAPPINGS[kind].rule.fields]
    return all(location is not None and location.writes for location in locations)


@pytest.mark.parametrize(
    ("kind", "side"), [(kind, side) for kind in MAPPINGS for side in BOTH if _writes_all(kind, side)]
)
def test_new_document_reads_as_its_source(kind: str, side: Side) -> None:
    mapping = MAPPINGS[kind]
    fields = mapping.read(side.other, DOCS[kind][side.other]).fields
    reading = mapping.read(side, mapping.write(side, fields, None))
    assert reading.problems == ()
    for name, value in fields.items():
        assert (
            history.in_sync(reading.fields[name], value)
            if name == "history"
            else reading.fields[name] == value
        )


@pytest.mark.parametrize("kind", MAPPINGS)
def test_examples_round_trip(kind: str) -> None:
    mapping = MAPPINGS[kind]
    for field in mapping.rule.fields:
        for side in BOTH:
            location = field.location(side)
            if field.rows or field.example is None or location is None or not location.writes:
                continue
            doc = mapping.write(side, {field.name: field.example}, None)
            assert mapping.read(side, doc).fields[field.name] == field.example, field.name


def test_write_changes_only_specified_fields() -> None:
    doc = DOCS["policy"][Side.EMIAS]
    before = copy.deepcopy(doc)
    written = MAPPINGS["policy"].write(Side.EMIAS, {"insurer_name": "ООО «Другая»", "phone": None}, doc)
    assert doc == before
    expected = copy.deepcopy(doc)
    expected["insurer"]["name"] = "ООО «Другая»"
    del expected["phone"]
    assert written == expected


def test_cleared_field_is_blank_on_portal() -> None:
    written = MAPPINGS["policy"].write(
        Side.GOSUSLUGI, {"phone": None, "valid_to": None}, DOCS["policy"][Side.GOSUSLUGI]
    )
    assert written == {**DOCS["policy"][Side.GOSUSLUGI], "Телефон": ""}


def test_alias_in_use_is_preserved() -> None:
    doc = DOCS["result"][Side.EMIAS]
    written = MAPPINGS["result"].write(Side.EMIAS, {"policy_number": "7752700898000013"}, doc)
    assert written == {**doc, "omsNumber": "7752700898000013"}
    assert "omsNumber" not in MAPPINGS["result"].write(Side.EMIAS, {"policy_number": None}, doc)


def test_rows_keep_unmapped_members() -> None:
    mapping = MAPPINGS["result"]
    doc = DOCS["result"][Side.EMIAS]
    rows = copy.deepcopy(mapping.read(Side.EMIAS, doc).fields["observations"])
    rows[0]["value"] = "140"
    rows.append({**rows[1], "code": "1", "name": "Лейкоциты", "value": "5.5"})
    written = mapping.write(Side.EMIAS, {"observations": rows[::-1]}, doc)
    assert written["observations"] == [
        {"code": "1", "name": "Лейкоциты", "value": 5.5, "interpretation": "L"},
        doc["observations"][1],
        {**doc["observations"][0], "value": 140},
    ]


def test_visit_defines_states_and_rejection_rule() -> None:
    kind = MAPPINGS["visit"].kind
    assert kind.field("status").style is Style.FORWARD
    assert kind.field("cancel_reason").leader == "status"
    assert kind.key_released({"status": "cancelled"})
    assert not kind.key_released({"status": "fulfilled"})
    assert "fulfilled" in kind.final["status"]
    assert kind.write_back_fields(Side.EMIAS, "HOUR_GIVEN_AWAY", "slot_taken") == {
        "status": "rejected",
        "cancel_reason": None,
    }
    assert kind.write_back_fields(Side.GOSUSLUGI, "slot_taken", "slot_taken") is None
    assert "cancelled" not in kind.field("status").order["arrived"]


def test_policy_field_owners_match_design() -> None:
    owners = {name: {f.name for f in MAPPINGS["policy"].kind.fields if f.owner is name} for name in Owner}
    assert owners[Owner.GOSUSLUGI] == {"phone", "email"}
    assert owners[Owner.PERSON] == {
        "policy_type",
        "last_name",
        "first_name",
        "patronymic",
        "birth_date",
        "sex",
        "snils",
    }
    assert owners[Owner.LATEST] == set()


def test_parents_come_before_their_children() -> None:
    order = list(MAPPINGS)
    for mapping in MAPPINGS.values():
        for parent in mapping.kind.parents.values():
            assert order.index(parent) <= order.index(mapping.kind.name)


def test_hash_is_stable_and_depends_on_kinds() -> None:
    assert mapping_hash(MAPPINGS) == mapping_hash(load_mappings())
    assert mapping_hash(MAPPINGS) != mapping_hash({"policy": MAPPINGS["policy"]})


@pytest.mark.parametrize(
    ("wire", "expected"),
    [
        (5.4, "5,4"),
        (5, "5"),
        (5.0, "5,0"),
        ("5.0", "5,0"),
        ("5,0", "5,0"),
        ("5.40", "5,40"),
        (123456789012345678, "123456789012345678"),
        *(
            (text, text)
            for text in ("не обнаружено", "<0.5", "> 100", "1:160", "+++", "3,5-5,2", "0057", "12.05.2026")
        ),
    ],
)
def test_measured_value_reaches_the_citizen_as_written(wire: Any, expected: str) -> None:
    mapping = MAPPINGS["result"]
    row = {"code": "1", "name": "Белок", "value": wire, "low": wire}
    reading = mapping.read(Side.EMIAS, {**DOCS["result"][Side.EMIAS], "observations": [row]})
    assert reading.problems == ()
    (portal_row,) = mapping.write(Side.GOSUSLUGI, reading.fields, None)["Показатели"]
    assert (portal_row["Значение"], portal_row["Нижняя граница"]) == (expected, expected)
    assert (
        mapping.read(Side.GOSUSLUGI, mapping.write(Side.GOSUSLUGI, reading.fields, None)).fields[
            "observations"
        ]
        == (reading.fields["observations"])
    )


@pytest.mark.parametrize(
    ("wire", "expected"), [("↑", "Выше"), ("↓", "Ниже"), ("*", "Есть"), ("+", "Выше"), ("норма", "Нет")]
)
def test_interpretation_symbol_is_read(wire: str, expected: str) -> None:
    mapping = MAPPINGS["result"]
    row = {"code": "1", "name": "Белок", "value": 5, "interpretation": wire}
    reading = mapping.read(Side.EMIAS, {**DOCS["result"][Side.EMIAS], "observations": [row]})
    assert reading.problems == ()
    assert mapping.write(Side.GOSUSLUGI, reading.fields, None)["Показатели"][0]["Отклонение"] == expected


@pytest.mark.parametrize("masked", [{"firstName": "А***"}, {"email": "a***@example.ru"}])
def test_masked_value_is_invalid(masked: dict[str, str]) -> None:
    assert MAPPINGS["policy"].read(Side.EMIAS, {**DOCS["policy"][Side.EMIAS], **masked}).errors


@pytest.mark.parametrize(
    ("wire", "expected"), [(1, "1"), ("2", "2"), ("V1", "V1"), ("RV2", "RV2"), ("бустер", "бустер")]
)
def test_dose_reaches_the_citizen_as_written(wire: Any, expected: str) -> None:
    mapping = MAPPINGS["vaccination"]
    reading = mapping.read(Side.EMIAS, {**DOCS["vaccination"][Side.EMIAS], "doseNumber": wire})
    assert reading.problems == ()
    assert mapping.write(Side.GOSUSLUGI, reading.fields, None)["Доза"] == expected


@pytest.mark.parametrize(
    "placeholder", [None, "", "-", "—", "---", "нет", "Отсутствует", "б/о", "Б/И", "не указано", "."]
)
@pytest.mark.parametrize(
    ("kind", "name"), [("policy", "firstName"), ("policy", "lastName"), ("schedule", "lastName")]
)
def test_placeholder_for_missing_name_is_accepted(kind: str, name: str, placeholder: str | None) -> None:
    mapping = MAPPINGS[kind]
    doc = copy.deepcopy(DOCS[kind][Side.EMIAS])
    (doc if name in doc else doc["doctor"])[name] = placeholder
    reading = mapping.read(Side.EMIAS, doc)
    assert reading.problems == ()
    new_doc = mapping.write(Side.GOSUSLUGI, reading.fields, None)
    assert "-" in new_doc.values()  # a system that requires a name rejects an empty one
    assert mapping.read(Side.GOSUSLUGI, new_doc).fields == reading.fields
    assert mapping.write(Side.EMIAS, reading.fields, doc) == doc


@pytest.mark.parametrize("side", BOTH)
def test_record_without_last_name_member_is_invalid(side: Side) -> None:
    doc = {key: value for key, value in DOCS["policy"][side].items() if key not in ("lastName", "Фамилия")}
    assert [(problem.field, problem.reason) for problem in MAPPINGS["policy"].read(side, doc).problems] == [
        ("last_name", "missing")
    ]
    doc = {key: value for key, value in DOCS["policy"][side].items() if key not in ("firstName", "Имя")}
    assert MAPPINGS["policy"].read(side, doc).problems == ()


@pytest.mark.parametrize(
    ("kind", "field", "text", "value"),
    [
        ("policy", "birth_date", "1.2.1980", "1980-02-01"),
        ("policy", "birth_date", "12 мая 1980 г.", "1980-05-12"),
        ("policy", "birth_date", "1980-02-01", "1980-02-01"),
        ("policy", "status", "действует", "active"),
        ("visit", "status", " записан ", "booked"),
        ("visit", "status", "booked", "booked"),
    ],
)
def test_typed_value_accepts_common_spellings(kind: str, field: str, text: str, value: str) -> None:
    assert MAPPINGS[kind].typed(field, text) == value


@pytest.mark.parametrize("text", ["31.02.1980", "01.02.80", "завтра"])
def test_invalid_typed_date_is_rejected(text: str) -> None:
    with pytest.raises(Fatal, match="MM-MAP-VALUE"):
        MAPPINGS["policy"].typed("birth_date", text)
