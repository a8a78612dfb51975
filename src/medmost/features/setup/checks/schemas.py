"""Requests and responses for diagnostic checks."""

from typing import Any, Literal

from msgspec import Struct

from medmost.operations.base import Request, operation
from medmost.operations.rights import Right
from medmost.translation import EMPTY, Message

Severity = Literal["ok", "warning", "problem"]


class CheckFinding(Struct, frozen=True, kw_only=True):
    """The result of one check.

    Attributes:
        fields: The number of invalid sample records for each field and reason.
        red: Whether to display the finding in red regardless of its severity.
        minor: Whether the warning is usually harmless, so that only `check --all` prints it.
        todo_ru: The recommended action in Russian. It is empty if the check passed.
        todo_en: The recommended action in English.
        lines: The lines that the recommended action adds to a file.
    """

    code: str
    severity: Severity
    system: str
    ru: str
    en: str
    kind: str | None = None
    fields: dict[str, int] = {}
    red: bool = False
    minor: bool = False
    todo_ru: str = ""
    todo_en: str = ""
    lines: list[str] = []

    @classmethod
    def create(cls, *, message: Message, todo: Message = EMPTY, **fields: Any) -> CheckFinding:
        """Create a finding from its message and its recommended action."""
        return cls(ru=message.ru, en=message.en, todo_ru=todo.ru, todo_en=todo.en, **fields)


class CheckedSystems(Struct):
    healthy: bool
    findings: list[CheckFinding]


@operation("check", Right.STATE)
class CheckSystems(Request[CheckedSystems]):
    """Check both systems now, like `medmost check`"""

    def exit_code(self, response: CheckedSystems) -> int:
        return 0 if response.healthy else 1


class UnverifiedGroup(Struct, frozen=True):
    """The age in seconds of the oldest record in a group that has not been read again."""

    kind: str
    group: str
    seconds: float
    limit_seconds: float | None
    overdue: bool


class Unverified(Struct):
    groups: list[UnverifiedGroup]


@operation("unverified", Right.STATE)
class ShowUnverified(Request[Unverified]):
    """Show how long ago the clinic's records were last verified"""
