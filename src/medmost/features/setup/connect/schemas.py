"""Request and response types for the system probe."""

from msgspec import Struct

from medmost.domain.record import Side
from medmost.features.rollout.mappings.schemas import Coverage
from medmost.operations.base import WriteOperation, operation
from medmost.operations.rights import Right


class TracedRequest(Struct, frozen=True, kw_only=True):
    """A request, the key of the system file that defines it, and the response.

    `expected` maps keys of the file to their paths. `sent` and `received` describe the bodies.
    """

    request: str
    key: str
    sent: str
    expected: dict[str, str]
    status: int | None
    received: str


class Step(Struct, frozen=True):
    """The result of checking one capability of a system, with the reason if the check failed.

    `promised` is False if the system file does not declare the capability.
    """

    ru: str
    en: str
    kept: bool
    why: str = ""
    promised: bool = True
    why_ru: str = ""
    kind: str = ""
    requests: list[TracedRequest] = []
    explained: bool = False  # `why` states why the step does not count
    lines: list[str] = []  # the corrections, each group after a comment that names its file

    @property
    def broken(self) -> bool:
        return self.promised and not self.kept


class SystemProbeResult(Struct):
    side: Side
    kind: str  # the first of `kinds`
    steps: list[Step]
    kinds: list[str]
    coverage: dict[str, Coverage]


@operation("system.try", Right.SETTINGS)
class TrySystem(WriteOperation[SystemProbeResult]):
    """Check that a system behaves as its system file declares

    `write` also writes a test record. In production, this requires `yes`. Without `kind`, every kind is
    read, and the test record is a policy. `values` includes personal data in the result.
    """

    side: Side
    kind: str | None = None
    values: bool = False
    write: bool = False
    yes: bool = False

    def exit_code(self, response: SystemProbeResult) -> int:
        return int(any(step.broken for step in response.steps))
