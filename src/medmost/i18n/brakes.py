"""Descriptions of brakes (safety stops), which block writes until an operator reviews them, and of drift.

The conditions that trigger a brake are implemented elsewhere. These texts must not contain record data,
because brakes are reported in notifications and metrics.
"""

from __future__ import annotations

from typing import Final

import msgspec


class Reason(msgspec.Struct, frozen=True):
    """The cause of a brake and the recommended action, in Russian and English."""

    ru: str
    en: str
    do_ru: str
    do_en: str

    def text(self, lang: str = "ru") -> str:
        return self.ru if lang == "ru" else self.en

    def advice(self, lang: str = "ru") -> str:
        return self.do_ru if lang == "ru" else self.do_en


_CONFIRM_ADVICE_RU: Final = "Уточните в поддержке системы, ожидаемо ли это; затем medmost brakes release"
_CONFIRM_ADVICE_EN: Final = (
    "Check with that system's operators that this is intended, then run medmost brakes release"
)

REASONS: Final[dict[str, Reason]] = {  # by code
    "MM-BRAKE-DELETES": Reason(
        "слишком много удалений за цикл опроса",
        "too many deletes in one polling cycle",
        _CONFIRM_ADVICE_RU,
        _CONFIRM_ADVICE_EN,
    ),
    "MM-BRAKE-CHANGES": Reason(
        "за цикл опроса изменилась большая часть записей",
        "most records changed in one polling cycle",
        _CONFIRM_ADVICE_RU,
        _CONFIRM_ADVICE_EN,
    ),
    "MM-BRAKE-EMPTY": Reason(
        "система возвращает пустой список записей",
        "the system returns an empty list instead of its records",
        _CONFIRM_ADVICE_RU,
        _CONFIRM_ADVICE_EN,
    ),
    "MM-BRAKE-VERSIONS": Reason(
        "номера версий уменьшились: система восстановлена из резервной копии",
        "version numbers decreased: the system was restored from a backup",
        "Уточните дату резервной копии; выполните сверку: medmost audit; затем medmost brakes release",
        "Find out the age of the backup, compare with medmost audit, then run medmost brakes release",
    ),
    "MM-BRAKE-ROLLBACK": Reason(
        "база данных medmost могла потерять изменения при переключении на реплику или восстановлении",
        "medmost's database may have lost its latest changes: a failover or a restored copy",
        "Проверьте последние отзывы согласия и удаления данных (medmost link list); "
        "выполните сверку: medmost audit; затем medmost brakes release",
        "Check the latest consent withdrawals and erasures (medmost link list); "
        "run medmost audit; then medmost brakes release",
    ),
    "MM-BRAKE-CANARY": Reason(
        "контрольная запись пропала или изменилась",
        "the canary record is missing or has changed",
        "Проверьте адрес системы; восстановите контрольную запись или medmost brakes release",
        "Check that this is the correct system; restore the canary record or run medmost brakes release",
    ),
    "MM-BRAKE-ENVIRONMENT": Reason(
        "среда системы не совпадает с указанной в настройках",
        "the system reports a different environment than the configured one",
        "Исправьте base_url или environment; затем medmost brakes release",
        "Correct base_url or environment, then run medmost brakes release",
    ),
    "MM-BRAKE-RULES": Reason(
        "в настройках изменились адрес, учётная запись или файл системы",
        "the configured address, account or file of a system has changed",
        "Убедитесь, что это та же система (medmost check, medmost audit); затем medmost brakes release",
        "Verify that it is the same system (medmost check, medmost audit), then run medmost brakes release",
    ),
    "MM-BRAKE-MAPPING": Reason(
        "изменилось сопоставление полей типа данных",
        "the data type's mapping has changed",
        "Проверьте, как изменятся записи: medmost mapping diff; затем medmost mapping apply",
        "Review the effect on records with medmost mapping diff, then run medmost mapping apply",
    ),
    "MM-GATE-BACK": Reason(
        "тип данных возвращён на двойной ввод или пробный запуск из-за ошибок medmost",
        "the data type was returned to double entry or shadow because medmost made errors",
        "Просмотрите ошибки: medmost entries list; исправьте сопоставление полей; "
        "проверьте критерии: medmost gate show",
        "Review the errors with medmost entries list and fix the mapping; "
        "medmost gate show reports when you can continue",
    ),
}

DRIFTS: Final[dict[str, tuple[str, str]]] = {
    "MM-DRIFT-RENAMED": ("поле переименовано", "a field was renamed"),
    "MM-DRIFT-LOST": ("поле больше не передаётся", "a field is no longer returned"),
    "MM-DRIFT-RETYPED": ("изменился тип значений поля", "a field's values have a different type"),
    "MM-DRIFT-FORMAT": ("изменился формат значений поля", "a field's values have a different format"),
    "MM-DRIFT-CODE": ("в поле новые коды", "a field has new codes"),
}
"""Descriptions of schema drift, by code. Drift puts the affected field on hold (rule: held-field)."""
