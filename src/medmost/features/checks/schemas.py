"""What keeps an installation sound: checks of both systems, backups, keys, a person erased."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from medmost.operations.base import Request, operation
from medmost.operations.rights import Right

Severity = Literal["ok", "warning", "problem"]


class CheckFinding(Struct, frozen=True, kw_only=True):
    """One thing looked at. `red` asks for red whatever the severity; `fields`: which do not fit, and why;
    `todo_ru`, `todo_en`: what to do about a warning or a problem, empty where all is well.
    """

    code: str
    severity: Severity
    system: str
    ru: str
    en: str
    kind: str | None = None
    fields: dict[str, int] = {}
    red: bool = False
    todo_ru: str = ""
    todo_en: str = ""


class CheckedSystems(Struct):
    healthy: bool
    findings: list[CheckFinding]


@operation("check", Right.STATE)
class CheckSystems(Request[CheckedSystems]):
    """Both ends now, as `medmost check`"""

    def exit_code(self, answer: CheckedSystems) -> int:
        return 0 if answer.healthy else 1
