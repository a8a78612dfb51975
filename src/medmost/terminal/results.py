"""What commands answer to a person at a terminal: tables and sentences.

Programs read the same answers as JSON (`--json`, or through a pipe).
"""

from __future__ import annotations

from typing import Any, Final

from medmost.terminal.formatting import named, words
from medmost.terminal.output import out, say

DONE: Final = {
    "acknowledged": ("Взято в работу", "Acknowledged"),
    "added": ("Добавлен пользователь", "User added"),
    "applied": ("Действуют новые таблицы полей", "The new mappings hold"),
    "changed": ("Изменено", "Changed"),
    "disabled": ("Больше не может войти", "May not sign in any more"),
    "dropped": ("Оставлено как есть", "Left as it is"),
    "enabled": ("Снова может войти", "May sign in again"),
    "ended": ("Поля больше не удерживаются", "Fields are held no more"),
    "file": ("Файл", "File"),
    "forgotten": ("Забыто записей на стороне Госуслуг", "Records forgotten at the side of Gosuslugi"),
    "judged": ("Решено", "Decided"),
    "let_through": ("Пропущено изменений", "Changes let through"),
    "open_kind": ("Обмен продолжен", "The exchange goes on"),
    "paused": ("Приостановлено", "Paused"),
    "released": ("Обмен продолжен", "The exchange goes on"),
    "resolved": ("Решено противоречие", "Conflict decided"),
    "resumed": ("Снова работает", "Goes on"),
    "retried": ("Отправляется снова", "Is sent again"),
    "revoked": ("Согласие отозвано, подключение", "Consent withdrawn, connection"),
    "signed": ("Подпись принята, документ", "The signature is taken, document"),
    "run": ("Итог принят", "Accepted"),
}


OPERATIONS: Final = {
    "create": ("создание", "create"),
    "put": ("изменение", "change"),
    "delete": ("удаление", "delete"),
}


def done(result: dict[str, Any]) -> None:
    """Says in a sentence what was done."""
    for name, value in result.items():
        if name in DONE:
            parts = value if isinstance(value, list) else [value]
            out.print(f"{say(*DONE[name])}: {', '.join(map(_done_part, parts)) or '–'}")


def _done_part(part: Any) -> str:
    if isinstance(part, dict):  # a record that was checked again
        return f"№ {part['pair']} ({words().get('state_' + part['state'], part['state'])})"
    return named(str(part))
