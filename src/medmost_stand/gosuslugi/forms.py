"""The fields that Gosuslugi validates, under their Gosuslugi names. Other fields are stored unvalidated."""

from medmost_stand.data import formats
from medmost_stand.data.schema import Form, VisitFields, WireField

_SNILS = formats.pattern(r"\d{3}-\d{3}-\d{3} \d{2}", "СНИЛС вида 112-233-445 95")
_PHONE = formats.pattern(r"\+7\(\d{3}\)\d{7}", "телефон вида +7(910)2206415")
_PARTIAL_DATE = formats.or_pattern(formats.RU_DATE, r"((0[1-9]|1[0-2])\.)?\d{4}", "ММ.ГГГГ, ГГГГ")
_YES_NO = formats.codes("Да", "Нет")
_STATUSES = ("Записан", "Прибыл", "Завершён", "Не явился", "Отменена", "Отклонена")

_POLICIES = Form(
    "policies",
    (
        WireField("Номер полиса", formats.POLICY, required=True),
        WireField("Вид полиса", formats.TEXT, required=True),
        WireField("Фамилия", formats.TEXT, required=True),
        WireField("Имя", formats.TEXT, required=True),
        WireField("Отчество", formats.TEXT),
        WireField("Дата рождения", formats.RU_DATE, required=True),
        WireField("Пол", formats.codes("Мужской", "Женский"), required=True),
        WireField("СНИЛС", _SNILS),
        WireField("Телефон", _PHONE),
        WireField("Электронная почта", formats.EMAIL),
        WireField("Дата выдачи", formats.RU_DATE),
        WireField("Действует до", formats.RU_DATE),
        WireField("Поликлиника прикрепления", formats.OID),
        WireField("Статус", formats.codes("Действует", "Погашен"), required=True),
    ),
    key=("Номер полиса",),
    unique=True,
)
_ORGANIZATIONS = Form(
    "organizations",
    (
        WireField("OID", formats.OID, required=True),
        WireField("Полное наименование", formats.TEXT, required=True),
        WireField("Краткое наименование", formats.TEXT),
        WireField("Головная организация", formats.OID),
        WireField("ИНН", formats.INN),
        WireField("ОГРН", formats.OGRN),
        WireField("КПП", formats.KPP),
        WireField("Широта", formats.COMMA_NUMBER),
        WireField("Долгота", formats.COMMA_NUMBER),
        WireField("Действует", _YES_NO),
    ),
    key=("OID",),
    unique=True,
)
_SCHEDULES = Form(
    "schedules",
    (
        WireField("Расписание", formats.IDENTIFIER, required=True),
        WireField("СНИЛС врача", _SNILS, required=True),
        WireField("Фамилия врача", formats.TEXT, required=True),
        WireField("Имя врача", formats.TEXT, required=True),
        WireField("Отчество врача", formats.TEXT),
        WireField("Код специальности", formats.IDENTIFIER),
        WireField("Специальность", formats.TEXT),
        WireField("OID организации", formats.OID, required=True, refers="organizations"),
        WireField("Кабинет", formats.IDENTIFIER),
        WireField("Период с", formats.RU_DATE),
        WireField("Период по", formats.RU_DATE),
        WireField("Самозапись", _YES_NO),
    ),
    key=("Расписание",),
    unique=True,
)
_SLOTS = Form(
    "slots",
    (
        WireField("Расписание", formats.IDENTIFIER, required=True, refers="schedules"),
        WireField("Начало", formats.RU_TIME, required=True),
        WireField("Окончание", formats.RU_TIME),
        WireField("Состояние", formats.codes("Свободно", "Занято", "Закрыто"), required=True),
    ),
    key=("Расписание", "Начало"),
    unique=True,
)
_VISITS = Form(
    "visits",
    (
        WireField("Номер полиса", formats.POLICY, required=True, refers="policies"),
        WireField("OID организации", formats.OID, required=True, refers="organizations"),
        WireField("СНИЛС врача", _SNILS),
        WireField("Начало приёма", formats.RU_TIME, required=True),
        WireField("Окончание приёма", formats.RU_TIME),
        WireField("Расписание", formats.IDENTIFIER),
        WireField("Статус записи", formats.codes(*_STATUSES), required=True),
        WireField("Кем записан", formats.codes("Пациент", "Регистратура", "Врач")),
    ),
    key=("Номер полиса", "OID организации", "СНИЛС врача", "Начало приёма"),
    unique=False,
)
_RESULTS = Form(
    "results",
    (
        WireField("Номер документа", formats.IDENTIFIER, required=True),
        WireField("Номер полиса", formats.POLICY, required=True, refers="policies"),
        WireField("Категория", formats.codes("Лабораторное", "Диагностическое")),
        WireField("Наименование", formats.TEXT, required=True),
        WireField("Статус", formats.codes("Готов", "Предварительный", "Отменён"), required=True),
        WireField("Дата взятия", formats.RU_DATE_OR_TIME),
        WireField("Дата выдачи", formats.RU_DATE_OR_TIME),
        WireField("OID организации", formats.OID, refers="organizations"),
        WireField("Показатели", formats.ITEMS),
    ),
    key=("Номер документа",),
    unique=True,
)
_VACCINATIONS = Form(
    "vaccinations",
    (
        WireField("Номер полиса", formats.POLICY, required=True, refers="policies"),
        WireField("Инфекция", formats.TEXT),
        WireField("Дата вакцинации", _PARTIAL_DATE, required=True),
        WireField("Доза", formats.IDENTIFIER),
        WireField("OID организации", formats.OID, refers="organizations"),
    ),
    key=("Номер полиса", "Инфекция", "Дата вакцинации", "Доза"),
    unique=False,
)
_REQUESTS = Form(
    "requests", (WireField("order.id", formats.IDENTIFIER, required=True),), key=("order.id",), unique=True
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

VISIT = VisitFields(
    status="Статус записи",
    booked="Записан",
    live=frozenset({"Записан", "Прибыл"}),
    transitions={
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
