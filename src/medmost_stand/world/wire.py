"""Serialization of system-neutral records for both systems. Requests are serialized in `orders.py`.

Each collection has two functions, `<collection>_emias` and `<collection>_gosuslugi`. Both the initial data
and the simulated user actions use them, so equal records are also equal under the field mapping.
"""

from __future__ import annotations

from medmost_stand.world import spelling
from medmost_stand.world.model import Body, Record


def policies_emias(record: Record) -> Body:
    return spelling.without_none(
        {
            "policyNumber": record["policy_number"],
            "policyType": record["policy_type"],
            "lastName": record["last_name"],
            "firstName": record["first_name"],
            "secondName": record["patronymic"],
            "birthDate": spelling.iso_date(record["birth_date"]),
            "sex": record["sex"],
            "snils": record["snils"],
            "phone": record["phone"],
            "email": record["email"],
            "insurer": {"code": record["insurer_code"], "name": record["insurer_name"]},
            "validFrom": spelling.iso_date(record["valid_from"]),
            "validTo": spelling.iso_date(record["valid_to"]),
            "attachment": {"lpuOid": record["clinic_oid"]},
            "status": record["status"].upper(),
        }
    )


def policies_gosuslugi(record: Record) -> Body:
    return spelling.without_none(
        {
            "Номер полиса": record["policy_number"],
            "Вид полиса": spelling.POLICY_TYPES[record["policy_type"]],
            "Фамилия": record["last_name"],
            "Имя": record["first_name"],
            "Отчество": record["patronymic"],
            "Дата рождения": spelling.russian_date(record["birth_date"]),
            "Пол": spelling.SEXES[record["sex"]],
            "СНИЛС": spelling.russian_snils(record["snils"]),
            "Телефон": spelling.russian_phone(record["phone"]),
            "Электронная почта": record["email"],
            "Код страховой организации": record["insurer_code"],
            "Страховая организация": record["insurer_name"],
            "Дата выдачи": spelling.russian_date(record["valid_from"]),
            "Действует до": spelling.russian_date(record["valid_to"]),
            "Поликлиника прикрепления": record["clinic_oid"],
            "Статус": spelling.POLICY_STATUSES[record["status"]],
        }
    )


def organizations_emias(record: Record) -> Body:
    return spelling.without_none(
        {
            "oid": record["oid"],
            "nameFull": record["full_name"],
            "lpuShortName": record["short_name"],
            "parentOid": record["parent_oid"],
            "type": record["type"],
            "inn": record["inn"],
            "ogrn": record["ogrn"],
            "kpp": record["kpp"],
            "defaultAddress": record["address"],
            "phone": record["phone"],
            "workTime": record["hours"],
            "latitude": record["latitude"],
            "longitude": record["longitude"],
            "deleteDate": spelling.iso_date(record["deleted_on"]),
        }
    )


def organizations_gosuslugi(record: Record) -> Body:
    return spelling.without_none(
        {
            "OID": record["oid"],
            "Полное наименование": record["full_name"],
            "Краткое наименование": record["short_name"],
            "Головная организация": record["parent_oid"],
            "Тип": record["type"],
            "ИНН": record["inn"],
            "ОГРН": record["ogrn"],
            "КПП": record["kpp"],
            "Адрес": record["address"],
            "Телефон": spelling.russian_phone(record["phone"]),
            "Часы работы": record["hours"],
            "Широта": spelling.russian_decimal(record["latitude"]),
            "Долгота": spelling.russian_decimal(record["longitude"]),
            "Действует": spelling.yes_no(record["deleted_on"] is None),
        }
    )


def schedules_emias(record: Record) -> Body:
    return {
        "scheduleId": record["schedule_id"],
        "doctor": _doctor(record),
        "arSpecialityId": record["speciality_code"],
        "arSpecialityName": record["speciality_name"],
        "lpuOid": record["organization_oid"],
        "room": {"number": record["room"]},
        "period": {
            "dateFrom": spelling.iso_date(record["from_date"]),
            "dateTo": spelling.iso_date(record["to_date"]),
        },
        "selfBooking": record["self_booking"],
    }


def schedules_gosuslugi(record: Record) -> Body:
    return spelling.without_none(
        {
            "Расписание": record["schedule_id"],
            "СНИЛС врача": spelling.russian_snils(record["doctor_snils"]),
            "Фамилия врача": record["doctor_last_name"],
            "Имя врача": record["doctor_first_name"],
            "Отчество врача": record["doctor_patronymic"],
            "Код специальности": str(record["speciality_code"]),
            "Специальность": record["speciality_name"],
            "OID организации": record["organization_oid"],
            "Кабинет": record["room"],
            "Период с": spelling.russian_date(record["from_date"]),
            "Период по": spelling.russian_date(record["to_date"]),
            "Самозапись": spelling.yes_no(record["self_booking"]),
        }
    )


def slots_emias(record: Record) -> Body:
    return {
        "scheduleId": record["schedule_id"],
        "startTime": spelling.iso_time(record["starts_at"]),
        "endTime": spelling.iso_time(record["ends_at"]),
        "status": record["status"].upper(),
        "receptionType": {"code": record["reception_type"]},
    }


def slots_gosuslugi(record: Record) -> Body:
    return {
        "Расписание": record["schedule_id"],
        "Начало": spelling.russian_time(record["starts_at"]),
        "Окончание": spelling.russian_time(record["ends_at"]),
        "Состояние": spelling.SLOT_STATUSES[record["status"]],
        "Вид приёма": record["reception_type"],
    }


def visits_emias(record: Record) -> Body:
    return spelling.without_none(
        {
            "policyNumber": record["policy_number"],
            "lpuOid": record["organization_oid"],
            "doctor": {"snils": record["doctor_snils"]},
            "startTime": spelling.iso_time(record["starts_at"]),
            "endTime": spelling.iso_time(record["ends_at"]),
            "scheduleId": record["schedule_id"],
            "roomNumber": record["room"],
            "doctorFio": record["doctor_name"],
            "specialityName": record["speciality_name"],
            "status": record["status"].upper(),
            "cancelReason": record["cancel_reason"],
            "comment": record["comment"],
            "source": record["booked_by"].upper(),
        }
    )


def visits_gosuslugi(record: Record) -> Body:
    return spelling.without_none(
        {
            "Номер полиса": record["policy_number"],
            "OID организации": record["organization_oid"],
            "СНИЛС врача": spelling.russian_snils(record["doctor_snils"]),
            "Начало приёма": spelling.russian_time(record["starts_at"]),
            "Окончание приёма": spelling.russian_time(record["ends_at"]),
            "Расписание": record["schedule_id"],
            "Кабинет": record["room"],
            "Врач": record["doctor_name"],
            "Специальность": record["speciality_name"],
            "Статус записи": spelling.VISIT_STATUSES[record["status"]],
            "Причина отмены": record["cancel_reason"],
            "Комментарий": record["comment"],
            "Кем записан": spelling.BOOKED_BY[record["booked_by"]],
        }
    )


def results_emias(record: Record) -> Body:
    return spelling.without_none(
        {
            "documentId": record["document_id"],
            "policyNumber": record["policy_number"],
            "type": spelling.CATEGORIES[record["category"]][0],
            "title": record["title"],
            "serviceCode": record["code"],
            "status": record["status"].upper(),
            "collectedAt": spelling.iso_time(record["taken_at"]),
            "issuedAt": spelling.iso_time(record["issued_at"]),
            "lpuOid": record["organization_oid"],
            "doctorFio": record["doctor_name"],
            "doctor": _doctor(record),
            "studyCode": record["study_code"],
            "specimen": record["specimen"],
            "device": record["device"],
            "conclusion": record["conclusion"],
            "documentUrl": record["document_url"],
            "observations": [
                {
                    "code": row["code"],
                    "name": row["name"],
                    "value": row["words"] or spelling.number(row["value"]),
                    "unit": row["unit"],
                    "low": spelling.number(row["low"]),
                    "high": spelling.number(row["high"]),
                    "interpretation": spelling.FLAGS[row["flag"]][0],
                }
                for row in record["observations"]
            ],
        }
    )


def results_gosuslugi(record: Record) -> Body:
    return spelling.without_none(
        {
            "Номер документа": record["document_id"],
            "Номер полиса": record["policy_number"],
            "Категория": spelling.CATEGORIES[record["category"]][1],
            "Наименование": record["title"],
            "Код услуги": record["code"],
            "Статус": spelling.RESULT_STATUSES[record["status"]],
            "Дата взятия": spelling.russian_time(record["taken_at"]),
            "Дата выдачи": spelling.russian_time(record["issued_at"]),
            "OID организации": record["organization_oid"],
            "Врач": record["doctor_name"],
            "Заключение": record["conclusion"],
            "Ссылка": record["document_url"],
            "Показатели": [
                {
                    "Код": row["code"],
                    "Показатель": row["name"],
                    "Значение": row["words"] or spelling.russian_decimal(spelling.number(row["value"])),
                    "Единица": row["unit"],
                    "Нижняя граница": spelling.russian_decimal(spelling.number(row["low"])),
                    "Верхняя граница": spelling.russian_decimal(spelling.number(row["high"])),
                    "Отклонение": spelling.FLAGS[row["flag"]][1],
                }
                for row in record["observations"]
            ],
        }
    )


def vaccinations_emias(record: Record) -> Body:
    return spelling.without_none(
        {
            "policyNumber": record["policy_number"],
            "infectionName": record["infection"],
            "dateVaccination": spelling.iso_date(record["date"]),
            "doseNumber": record["dose"],
            "vaccineName": record["vaccine"],
            "series": record["series"],
            "lpuOid": record["organization_oid"],
            "reactionKind": record["reaction"],
            "doctor": _doctor(record),
            "vaccineCode": record["vaccine_code"],
            "groupCode": record["group_code"],
            "caseNumber": record["case_number"],
            "cardNumber": record["card_number"],
        }
    )


def vaccinations_gosuslugi(record: Record) -> Body:
    return spelling.without_none(
        {
            "Номер полиса": record["policy_number"],
            "Инфекция": record["infection"],
            "Дата вакцинации": spelling.russian_date(record["date"]),
            "Доза": str(record["dose"]),
            "Вакцина": record["vaccine"],
            "Серия": record["series"],
            "OID организации": record["organization_oid"],
            "Реакция": record["reaction"],
        }
    )


def _doctor(record: Record) -> Body:
    """Serialize the doctor's SNILS and name, and the position if the record has one."""
    return spelling.without_none(
        {
            "snils": record["doctor_snils"],
            "lastName": record["doctor_last_name"],
            "firstName": record["doctor_first_name"],
            "secondName": record["doctor_patronymic"],
            "post": record.get("doctor_post"),
        }
    )
