"""Confirmation messages that commands print to a terminal.

With `--json` or in a pipe, the same results are printed as JSON.
"""

from __future__ import annotations

from typing import Any, Final

from medmost.domain.pair_ids import format_pair_id
from medmost.i18n.choices import PAIR_STATE_LABELS
from medmost.terminal.formatting import display_name
from medmost.terminal.output import lang, localized, out

CONFIRMATIONS: Final = {
    "acknowledged": ("Подтверждено", "Acknowledged"),
    "added": ("Добавлен пользователь", "User added"),
    "applied": ("Применены новые сопоставления полей", "New mappings applied"),
    "changed": ("Изменено", "Changed"),
    "disabled": ("Учётная запись заблокирована", "Sign-in disabled"),
    "dropped": ("Доставка отменена", "Delivery discarded"),
    "enabled": ("Учётная запись разблокирована", "Sign-in enabled"),
    "ended": ("Поля разблокированы", "Fields released"),
    "file": ("Файл", "File"),
    "forgotten": ("Сброшено связей с записями Госуслуг", "Pairings with Gosuslugi records removed"),
    "judged": ("Разобрано", "Reviewed"),
    "let_through": ("Пропущено изменений", "Changes allowed"),
    "open_kind": ("Синхронизация возобновлена", "Synchronization resumed"),
    "paused": ("Приостановлено", "Paused"),
    "released": ("Синхронизация возобновлена", "Synchronization resumed"),
    "resolved": ("Разрешён конфликт", "Conflict resolved"),
    "resumed": ("Возобновлено", "Resumed"),
    "retried": ("Поставлено в очередь на повтор", "Queued for retry"),
    "revoked": ("Согласие отозвано, подключение", "Consent revoked, link"),
    "signed": ("Подпись принята, документ", "Signature accepted, document"),
    "run": ("Результат утверждён, запуск", "Signed off, run"),
}


OPERATIONS: Final = {
    "create": ("создание", "create"),
    "put": ("изменение", "change"),
    "delete": ("удаление", "delete"),
}


def print_confirmation(result: dict[str, Any]) -> None:
    """Print a confirmation line for each known key in an operation's result."""
    for name, value in result.items():
        if name in CONFIRMATIONS:
            items = value if isinstance(value, list) else [value]
            out.print(f"{localized(*CONFIRMATIONS[name])}: {', '.join(map(_format_item, items)) or '–'}")


def _format_item(item: Any) -> str:
    if isinstance(item, dict):  # a record that was checked again
        return (
            f"{format_pair_id(item['pair'])} ({PAIR_STATE_LABELS[lang()].get(item['state'], item['state'])})"
        )
    return display_name(str(item))
