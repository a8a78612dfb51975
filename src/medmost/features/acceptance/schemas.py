"""Request and response types for the acceptance tests and the system probe."""

from __future__ import annotations

from msgspec import Struct

from medmost.domain.record import Side
from medmost.operations.base import WriteOperation, operation
from medmost.operations.rights import Right

Texts = tuple[str, str, str]


class RequirementResult(Struct, frozen=True):
    """`ru` and `en`: requirement, method, expected result. `troubles`: why it does not hold."""

    id: str
    ru: Texts
    en: Texts
    seconds: float
    troubles: list[tuple[str, str]] = []

    @property
    def passed(self) -> bool:
        return not self.troubles


class Acceptance(Struct):
    """What a run of the test programme came to. `failed`: ids; `tag` marks its records; `mapping`: a hash."""

    passed: bool
    failed: list[str]
    started: str
    tag: str
    tried: list[RequirementResult]
    finished: str
    read_only: bool
    mapping: str


@operation("accept", Right.SETTINGS)
class AcceptSystems(WriteOperation[Acceptance]):
    """The test programme against both systems"""

    read_only: bool = False

    def exit_code(self, answer: Acceptance) -> int:
        return 0 if answer.passed else 1


class Step(Struct, frozen=True):
    """One promise of a system, and why it counts as broken.

    `promised` is False for what the system's file does not say.
    """

    ru: str
    en: str
    kept: bool
    why: str = ""
    promised: bool = True
    why_ru: str = ""

    @property
    def broken(self) -> bool:
        return self.promised and not self.kept


class TriedSystem(Struct):
    side: Side
    kind: str
    steps: list[Step]


@operation("system.try", Right.SETTINGS)
class TrySystem(WriteOperation[TriedSystem]):
    """Whether a system keeps what it promises

    `write`: also with a test record; `yes`: in production, too.
    """

    side: Side
    kind: str = "policy"
    write: bool = False
    yes: bool = False

    def exit_code(self, answer: TriedSystem) -> int:
        return int(any(step.broken for step in answer.steps))
