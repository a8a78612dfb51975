"""Confirmation messages that commands print to a terminal.

With `--json` or in a pipe, the same results are printed as JSON.
"""

from __future__ import annotations

from typing import Any, Final

from medmost.terminal.formatting import display_name, translations
from medmost.terminal.output import localized, out

CONFIRMATIONS: Final = {
    "acknowledged": ("Взято в работу", "Acknowledged"),
    "added": ("Добавлен пользователь", "User added"),
    "applied": ("Действуют новые таблицы полей", "New mappings applied"),
    "changed": ("Изменено", "Changed"),
    "disabled": ("Больше не может войти", "Sign-in disabled"),
    "dropped": ("Оставлено как есть", "Left unchanged"),
    "enabled": ("Снова может войти", "Sign-in enabled"),
    "ended": ("Поля больше не удерживаются", "Fields released"),
    "file": ("Файл", "File"),
    "forgotten": ("Забыто записей на стороне Госуслуг", "Gosuslugi records removed from the state"),
    "judged": ("Решено", "Decided"),
    "let_through": ("Пропущено изменений", "Changes allowed"),
    "open_kind": ("Обмен продолжен", "Synchronization resumed"),
    "paused": ("Приостановлено", "Paused"),
    "released": ("Обмен продолжен", "Synchronization resumed"),
    "resolved": ("Решено противоречие", "Conflict resolved"),
    "resumed": ("Снова работает", "Resumed"),
    "retried": ("Отправляется снова", "Queued for retry"),
    "revoked": ("Согласие отозвано, подключение", "Consent revoked, link"),
    "signed": ("Подпись принята, документ", "Signature accepted, document"),
    "run": ("Итог принят", "Accepted"),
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
        return f"№ {item['pair']} ({translations().get('state_' + item['state'], item['state'])})"
    return display_name(str(item))
