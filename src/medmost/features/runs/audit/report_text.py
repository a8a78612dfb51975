"""The labels of an audit report, in Russian and English."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal

from medmost.i18n.system_titles import TitledTexts

Lang = Literal["ru", "en"]
Labels = Mapping[str, tuple[str, str]]
"""Russian and English labels, keyed by name."""

_LABELS: Final[dict[str, tuple[str, str]]] = {
    "title": ("Сверка Госуслуг и ЕМИАС", "Audit of Gosuslugi and EMIAS"),
    "healthy": (
        "Системы совпадают: неизвестных расхождений нет",
        "The systems agree: no unknown differences",
    ),
    "unhealthy": (
        "Найдены новые расхождения",
        "New differences were found",
    ),
    "started": ("Начата", "Started"),
    "finished": ("Закончена", "Finished"),
    "mapping": ("Сопоставление полей", "Field mapping"),
    "objects": ("Объекты по типам данных", "Objects by data type"),
    "listed": ("Расхождения", "Differences"),
    "known": ("Уже в списке у оператора", "On an operator's list already"),
    "foreign_list": (
        "Есть только там, где их не заводят; это не расхождения",
        "They are only where none is made; these are no differences",
    ),
    "kind": ("Тип данных", "Data type"),
    "what": ("Что", "What"),
    "key": ("Ключ (скрыт)", "Key (masked)"),
    "fields": ("Поля", "Fields"),
    "ref_gosuslugi": ("Запись Госуслуг", "Gosuslugi record"),
    "ref_emias": ("Запись ЕМИАС", "EMIAS record"),
    "state": ("Состояние", "State"),
    "number": ("Число", "Number"),
    "none": ("Нет", "None"),
    "more": ("Показаны не все: см. число в таблице", "Not all are listed: see the number in the table"),
    "plan": ("Что сделает исправление", "What a repair would do"),
    "by_person": ("решает оператор", "an operator decides"),
    "at_gosuslugi": ("Госуслуги", "Gosuslugi"),
    "at_emias": ("ЕМИАС", "EMIAS"),
    "to_create": ("создать", "create"),
    "to_put": ("записать", "write"),
    "to_delete": ("удалить", "delete"),
    "by_field": ("По полям", "By field"),
    "beside": ("Счёт записей", "Counts of records"),
    "system": ("Система", "System"),
    "said": ("По данным системы", "Reported by the system"),
    "read": ("Получено", "Returned"),
    "held": ("Знает medmost", "Known to medmost"),
    "shares": ("Доли", "Shares"),
    "trend": ("Последние сверки", "The last audits"),
    "trend_findings": ("неизвестных расхождений, не больше", "unknown differences, at most"),
    "trend_level": ("доля совпадающих, не меньше, %", "share of objects in sync, at least, %"),
    "slices": ("Последняя проверка по частям", "Last verification by slice"),
    "modified_since": ("Изменены с", "Modified since"),
    "modified_until": ("Изменены до", "Modified before"),
    "verified_at": ("Последняя проверка", "Last verified"),
    "not_verified": ("ещё не проверялись", "not verified yet"),
    # Period report
    "period": ("Итоги", "In all"),
    "period_title": ("Сверки за период, дней", "Audits of a period, days"),
    "by_what": ("По видам расхождений", "By trouble"),
    "by_kind": ("По типам данных", "By data type"),
    "former_period": ("Прошлый период", "The time before"),
    "present_period": ("Этот период", "This time"),
    "change": ("Изменение", "Change"),
    "audits": ("Сверок", "Audits"),
    "healthy_audits": ("Сверок без расхождений", "Audits without a finding"),
    "objects_last": ("Объектов в последней", "Objects in the last"),
    "level_share": ("Доля совпадающих, %", "Share of objects in sync, %"),
    "found": ("Найдено расхождений", "Findings"),
    "repaired": ("Исправлено", "Repaired"),
    # Categories of objects
    "gosuslugi": ("Записей Госуслуг", "Gosuslugi records"),
    "emias": ("Записей ЕМИАС", "EMIAS records"),
    "level": ("Совпадают", "In sync"),
    "rejected": ("Отклонены и верны", "Correctly rejected"),
    "missing_at_gosuslugi": ("Нет в Госуслугах", "Missing at Gosuslugi"),
    "missing_at_emias": ("Нет в ЕМИАС", "Missing at EMIAS"),
    "differing": ("Различаются", "Differing"),
    "neither_changed": ("Различаются, хотя никто не менял", "Differ though neither changed"),
    "duplicate": ("Возможные дубли", "Possible duplicates"),
    "invalid": ("Не по сопоставлению", "Do not fit the mapping"),
    "orphan": ("Ссылаются на отсутствующую запись", "Refer to a missing record"),
    "document_lost": ("РЭМД потерял документ", "Document lost by the register"),
    "document_erased": ("Документы пациентов, чьи данные уничтожены", "Documents of erased patients"),
    "document_unknown": (
        "Документ в РЭМД от нашего имени, но не от medmost",
        "In the register in our name, not from medmost",
    ),
    "foreign": ("Нет в системе-источнике", "Not in the source system"),
    "former": ("Прежние", "Former"),
    "moving": ("Менялись при сверке", "Kept changing"),
    "no_consent": ("Без согласия", "Without consent"),
    "expired": ("Прошедшие или старше глубины истории", "Past or beyond the history horizon"),
    "recalled": ("Прочитаны как в прошлый раз", "Read as last time"),
    "from_list": ("Сверены по версии из списка", "Checked by the version in the list"),
    "unlisted": ("Заявлены, но не показаны", "Claimed, not shown"),
    "findings": ("Неизвестных", "Unknown"),
    # Manual actions during double entry
    "enter_gosuslugi": ("внести на Госуслугах", "enter at Gosuslugi"),
    "enter_emias": ("внести в ЕМИАС", "enter at EMIAS"),
    "correct": ("исправить там, где внесено неверно", "correct where it was entered wrong"),
    # Open states that explain a difference
    "conflict": ("конфликт", "conflict"),
    "refused": ("отказ системы", "refused"),
    "document": ("документ ждёт подписи или РЭМД", "document waits for a signature or РЭМД"),
    "ambiguous": ("возможный дубль", "possible duplicate"),
    "behind": ("ждёт передачи", "awaiting transfer"),
    "closed": ("закрыта", "closed"),
    "quarantined": ("карантин", "quarantined"),
}


LABELS: Final = TitledTexts(_LABELS)


def word(name: str, lang: Lang) -> str:
    """Return the label with this name in the given language."""
    ru, en = LABELS[name]
    return ru if lang == "ru" else en
