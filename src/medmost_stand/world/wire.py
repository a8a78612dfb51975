"""Serialization of system-neutral records for both systems. Requests are serialized in `orders.py`.

Each collection has two functions, `<collection>_emias` and `<collection>_gosuslugi`. Both the initial data
and the simulated user actions use them, so equal records are also equal under the field mapping.
"""

from medmost_stand.world import formatting
from medmost_stand.world.model import Body, Record


def policies_emias(record: Record) -> Body:
    return formatting.without_none(
        {
            "policyNumber": record["policy_number"],
            "policyType": record["policy_type"],
            "lastName": record["last_name"],
            "firstName": record["first_name"],
            "secondName": record["patronymic"],
            "birthDate": formatting.iso_date(record["birth_date"]),
            "sex": record["sex"],
            "snils": record["snils"],
            "phone": record["phone"],
            "email": record["email"],
            "insurer": {"code": record["insurer_code"], "name": record["insurer_name"]},
            "validFrom": formatting.iso_date(record["valid_from"]),
            "validTo": formatting.iso_date(record["valid_to"]),
            "attachment": {"lpuOid": record["clinic_oid"]},
            "status": record["status"].upper(),
        }
    )


def policies_gosuslugi(record: Record) -> Body:
    return formatting.without_none(
        {
            "Номер полиса": record["policy_number"],
            "Вид полиса": formatting.POLICY_TYPES[record["policy_type"]],
            "Фамилия": record["last_name"],
            "Имя": record["first_name"],
            "Отчество": record["patronymic"],
            "Дата рождения": formatting.russian_date(record["birth_date"]),
            "Пол": formatting.SEXES[record["sex"]],
            "СНИЛС": formatting.russian_snils(record["snils"]),
            "Телефон": formatting.russian_phone(record["phone"]),
            "Электронная почта": record["email"],
            "Код страховой организации": record["insurer_code"],
            "Страховая организация": record["insurer_name"],
            "Дата выдачи": formatting.russian_date(record["valid_from"]),
            "Действует до": formatting.russian_date(record["valid_to"]),
            "Поликлиника прикрепления": record["clinic_oid"],
            "Статус": formatting.POLICY_STATUSES[record["status"]],
        }
    )


def organizations_emias(record: Record) -> Body:
    return formatting.without_none(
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
            "deleteDate": formatting.iso_date(record["deleted_on"]),
        }
    )


def organizations_gosuslugi(record: Record) -> Body:
    return formatting.without_none(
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
            "Телефон": formatting.russian_phone(record["phone"]),
            "Часы работы": record["hours"],
            "Широта": formatting.russian_decimal(record["latitude"]),
            "Долгота": formatting.russian_decimal(record["longitude"]),
            "Действует": formatting.yes_no(record["deleted_on"] is None),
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
            "dateFrom": formatting.iso_date(record["from_date"]),
            "dateTo": formatting.iso_date(record["to_date"]),
        },
        "selfBooking": record["self_booking"],
    }


def schedules_gosuslugi(record: Record) -> Body:
    return formatting.without_none(
        {
            "Расписание": record["schedule_id"],
            "СНИЛС врача": formatting.russian_snils(record["doctor_snils"]),
            "Фамилия врача": record["doctor_last_name"],
            "Имя врача": record["doctor_first_name"],
            "Отчество врача": record["doctor_patronymic"],
            "Код специальности": str(record["speciality_code"]),
            "Специальность": record["speciality_name"],
            "OID организации": record["organization_oid"],
            "Кабинет": record["room"],
            "Период с": formatting.russian_date(record["from_date"]),
            "Период по": formatting.russian_date(record["to_date"]),
            "Самозапись": formatting.yes_no(record["self_booking"]),
        }
    )


def slots_emias(record: Record) -> Body:
    return {
        "scheduleId": record["schedule_id"],
        "startTime": formatting.iso_time(record["starts_at"]),
        "endTime": formatting.iso_time(record["ends_at"]),
        "status": record["status"].upper(),
        "receptionType": {"code": record["reception_type"]},
    }


def slots_gosuslugi(record: Record) -> Body:
    return {
        "Расписание": record["schedule_id"],
        "Начало": formatting.russian_time(record["starts_at"]),
        "Окончание": formatting.russian_time(record["ends_at"]),
        "Состояние": formatting.SLOT_STATUSES[record["status"]],
        "Вид приёма": record["reception_type"],
    }


def visits_emias(record: Record) -> Body:
    return formatting.without_none(
        {
            "policyNumber": record["policy_number"],
            "lpuOid": record["organization_oid"],
            "doctor": {"snils": record["doctor_snils"]},
            "startTime": formatting.iso_time(record["starts_at"]),
            "endTime": formatting.iso_time(record["ends_at"]),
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
    return formatting.without_none(
        {
            "Номер полиса": record["policy_number"],
            "OID организации": record["organization_oid"],
            "СНИЛС врача": formatting.russian_snils(record["doctor_snils"]),
            "Начало приёма": formatting.russian_time(record["starts_at"]),
            "Окончание приёма": formatting.russian_time(record["ends_at"]),
            "Расписание": record["schedule_id"],
            "Кабинет": record["room"],
            "Врач": record["doctor_name"],
            "Специальность": record["speciality_name"],
            "Статус записи": formatting.VISIT_STATUSES[record["status"]],
            "Причина отмены": record["cancel_reason"],
            "Комментарий": record["comment"],
            "Кем записан": formatting.BOOKED_BY[record["booked_by"]],
        }
    )


def results_emias(record: Record) -> Body:
    return formatting.without_none(
        {
            "documentId": record["document_id"],
            "policyNumber": record["policy_number"],
            "type": formatting.CATEGORIES[record["category"]][0],
            "title": record["title"],
            "serviceCode": record["code"],
            "status": record["status"].upper(),
            "collectedAt": formatting.iso_time(record["taken_at"]),
            "issuedAt": formatting.iso_time(record["issued_at"]),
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
                    "value": row["words"] or formatting.number(row["value"]),
                    "unit": row["unit"],
                    "low": formatting.number(row["low"]),
                    "high": formatting.number(row["high"]),
                    "interpretation": formatting.FLAGS[row["flag"]][0],
                }
                for row in record["observations"]
            ],
        }
    )


def results_gosuslugi(record: Record) -> Body:
    return formatting.without_none(
        {
            "Номер документа": record["document_id"],
            "Номер полиса": record["policy_number"],
            "Категория": formatting.CATEGORIES[record["category"]][1],
            "Наименование": record["title"],
            "Код услуги": record["code"],
            "Статус": formatting.RESULT_STATUSES[record["status"]],
            "Дата взятия": formatting.russian_time(record["taken_at"]),
            "Дата выдачи": formatting.russian_time(record["issued_at"]),
            "OID организации": record["organization_oid"],
            "Врач": record["doctor_name"],
            "Заключение": record["conclusion"],
            "Ссылка": record["document_url"],
            "Показатели": [
                {
                    "Код": row["code"],
                    "Показатель": row["name"],
                    "Значение": row["words"] or formatting.russian_decimal(formatting.number(row["value"])),
                    "Единица": row["unit"],
                    "Нижняя граница": formatting.russian_decimal(formatting.number(row["low"])),
                    "Верхняя граница": formatting.russian_decimal(formatting.number(row["high"])),
                    "Отклонение": formatting.FLAGS[row["flag"]][1],
                }
                for row in record["observations"]
            ],
        }
    )


def vaccinations_emias(record: Record) -> Body:
    return formatting.without_none(
        {
            "policyNumber": record["policy_number"],
            "infectionName": record["infection"],
            "dateVaccination": formatting.iso_date(record["date"]),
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
    return formatting.without_none(
        {
            "Номер полиса": record["policy_number"],
            "Инфекция": record["infection"],
            "Дата вакцинации": formatting.russian_date(record["date"]),
            "Доза": str(record["dose"]),
            "Вакцина": record["vaccine"],
            "Серия": record["series"],
            "OID организации": record["organization_oid"],
            "Реакция": record["reaction"],
        }
    )


def _doctor(record: Record) -> Body:
    """Serialize the doctor's SNILS and name, and the position if the record has one."""
    return formatting.without_none(
        {
            "snils": record["doctor_snils"],
            "lastName": record["doctor_last_name"],
            "firstName": record["doctor_first_name"],
            "secondName": record["doctor_patronymic"],
            "post": record.get("doctor_post"),
        }
    )
