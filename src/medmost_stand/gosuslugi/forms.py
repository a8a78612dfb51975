"""The fields that Gosuslugi validates, under their Gosuslugi names. Other fields are stored unvalidated."""

from __future__ import annotations

from medmost_stand.data import formats
from medmost_stand.data.schema import Field, Form, VisitWords

_SNILS = formats.pattern(r"\d{3}-\d{3}-\d{3} \d{2}", "СНИЛС вида 112-233-445 95")
_PHONE = formats.pattern(r"\+7\(\d{3}\)\d{7}", "телефон вида +7(910)2206415")
_YES_NO = formats.codes("Да", "Нет")
_STATUSES = ("Записан", "Прибыл", "Завершён", "Не явился", "Отменена", "Отклонена")

_POLICIES = Form(
    "policies",
    (
        Field("Номер полиса", formats.POLICY, required=True),
        Field("Вид полиса", formats.TEXT, required=True),
        Field("Фамилия", formats.TEXT, required=True),
        Field("Имя", formats.TEXT, required=True),
        Field("Отчество", formats.TEXT),
        Field("Дата рождения", formats.RU_DATE, required=True),
        Field("Пол", formats.codes("Мужской", "Женский"), required=True),
        Field("СНИЛС", _SNILS),
        Field("Телефон", _PHONE),
        Field("Электронная почта", formats.EMAIL),
        Field("Дата выдачи", formats.RU_DATE),
        Field("Действует до", formats.RU_DATE),
        Field("Поликлиника прикрепления", formats.OID),
        Field("Статус", formats.codes("Действует", "Погашен"), required=True),
    ),
    key=("Номер полиса",),
    unique=True,
)
_ORGANIZATIONS = Form(
    "organizations",
    (
        Field("OID", formats.OID, required=True),
        Field("Полное наименование", formats.TEXT, required=True),
        Field("Краткое наименование", formats.TEXT),
        Field("Головная организация", formats.OID),
        Field("ИНН", formats.INN),
        Field("ОГРН", formats.OGRN),
        Field("КПП", formats.KPP),
        Field("Широта", formats.COMMA_NUMBER),
        Field("Долгота", formats.COMMA_NUMBER),
        Field("Действует", _YES_NO),
    ),
    key=("OID",),
    unique=True,
)
_SCHEDULES = Form(
    "schedules",
    (
        Field("Расписание", formats.IDENTIFIER, required=True),
        Field("СНИЛС врача", _SNILS, required=True),
        Field("Фамилия врача", formats.TEXT, required=True),
        Field("Имя врача", formats.TEXT, required=True),
        Field("Отчество врача", formats.TEXT),
        Field("Код специальности", formats.IDENTIFIER),
        Field("Специальность", formats.TEXT),
        Field("OID организации", formats.OID, required=True, refers="organizations"),
        Field("Кабинет", formats.IDENTIFIER),
        Field("Период с", formats.RU_DATE),
        Field("Период по", formats.RU_DATE),
        Field("Самозапись", _YES_NO),
    ),
    key=("Расписание",),
    unique=True,
)
_SLOTS = Form(
    "slots",
    (
        Field("Расписание", formats.IDENTIFIER, required=True, refers="schedules"),
        Field("Начало", formats.RU_TIME, required=True),
        Field("Окончание", formats.RU_TIME),
        Field("Состояние", formats.codes("Свободно", "Занято", "Закрыто"), required=True),
    ),
    key=("Расписание", "Начало"),
    unique=True,
)
_VISITS = Form(
    "visits",
    (
        Field("Номер полиса", formats.POLICY, required=True, refers="policies"),
        Field("OID организации", formats.OID, required=True, refers="organizations"),
        Field("СНИЛС врача", _SNILS, required=True),
        Field("Начало приёма", formats.RU_TIME, required=True),
        Field("Окончание приёма", formats.RU_TIME),
        Field("Расписание", formats.IDENTIFIER),
        Field("Статус записи", formats.codes(*_STATUSES), required=True),
        Field("Кем записан", formats.codes("Пациент", "Регистратура", "Врач")),
    ),
    key=("Номер полиса", "OID организации", "СНИЛС врача", "Начало приёма"),
    unique=False,
)
_RESULTS = Form(
    "results",
    (
        Field("Номер документа", formats.IDENTIFIER, required=True),
        Field("Номер полиса", formats.POLICY, required=True, refers="policies"),
        Field("Категория", formats.codes("Лабораторное", "Диагностическое"), required=True),
        Field("Наименование", formats.TEXT, required=True),
        Field("Статус", formats.codes("Готов", "Предварительный", "Отменён"), required=True),
        Field("Дата взятия", formats.RU_DATE_OR_TIME),
        Field("Дата выдачи", formats.RU_DATE_OR_TIME),
        Field("OID организации", formats.OID, refers="organizations"),
        Field("Показатели", formats.ITEMS),
    ),
    key=("Номер документа",),
    unique=True,
)
_VACCINATIONS = Form(
    "vaccinations",
    (
        Field("Номер полиса", formats.POLICY, required=True, refers="policies"),
        Field("Инфекция", formats.TEXT, required=True),
        Field("Дата вакцинации", formats.RU_DATE, required=True),
        Field("Доза", formats.IDENTIFIER, required=True),
        Field("OID организации", formats.OID, refers="organizations"),
    ),
    key=("Номер полиса", "Инфекция", "Дата вакцинации", "Доза"),
    unique=False,
)
_REQUESTS = Form(
    "requests", (Field("order.id", formats.IDENTIFIER, required=True),), key=("order.id",), unique=True
)

FORMS = {
    form.collection: form
    for form in (
        _POLICIES,
        _ORGANIZATIONS,
        _SCHEDULES,
        _SLOTS,
        _VISITS,
        _RESULTS,
        _VACCINATIONS,
        _REQUESTS,
    )
}

VISIT = VisitWords(
    status="Статус записи",
    booked="Записан",
    live=frozenset({"Записан", "Прибыл"}),
    onward={
        "Записан": frozenset({"Прибыл", "Завершён", "Не явился", "Отменена", "Отклонена"}),
        "Прибыл": frozenset({"Завершён", "Не явился"}),
        "Завершён": frozenset(),
        "Не явился": frozenset(),
        "Отменена": frozenset(),
        "Отклонена": frozenset(),
    },
    schedule="Расписание",
    start="Начало приёма",
    slot_schedule="Расписание",
    slot_start="Начало",
    slot_status="Состояние",
    free="Свободно",
    busy="Занято",
    cancelled="Отменена",
    rejected="Отклонена",
    cancel_reason="Причина отмены",
    period_from="Период с",
    period_to="Период по",
    keeps_grid=False,
)
