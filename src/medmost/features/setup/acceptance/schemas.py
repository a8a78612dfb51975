"""Request and response types for the acceptance tests."""

from msgspec import Struct

from medmost.operations.base import WriteOperation, operation
from medmost.operations.rights import Right

TEST_CLINIC_PREFIX = "1.2.643.5.1.13.13.12.2.77.99999.0."
"""The start of the OID of each clinic that a run creates."""

Texts = tuple[str, str, str]


class RequirementResult(Struct, frozen=True):
    """The result of testing one requirement.

    `ru` and `en` contain the requirement, the method and the expected result. `troubles` lists the reasons
    for a failure.
    """

    id: str
    ru: Texts
    en: Texts
    seconds: float
    troubles: list[tuple[str, str]] = []

    @property
    def passed(self) -> bool:
        return not self.troubles


class InapplicableRequirement(Struct, frozen=True):
    """A requirement that does not apply to the installation. It has neither passed nor failed.

    `reason` has the Russian and the English text.
    """

    id: str
    ru: Texts
    en: Texts
    reason: tuple[str, str]


class Acceptance(Struct, kw_only=True):
    """The result of an acceptance test run.

    `failed` lists the IDs of the failed requirements, `tag` marks the records that the run created, and
    `mapping` is the hash of the mappings. A requirement is either in `tried` or in `not_applicable`.
    `absent_kinds` lists the built-in data types that the clinic's system does not have.
    """

    passed: bool
    failed: list[str]
    started: str
    tag: str
    tried: list[RequirementResult]
    finished: str
    read_only: bool
    mapping: str
    not_applicable: list[InapplicableRequirement] = []
    absent_kinds: list[str] = []


@operation("accept", Right.SETTINGS)
class AcceptSystems(WriteOperation[Acceptance]):
    """Run the acceptance tests against both systems"""

    read_only: bool = False

    def exit_code(self, response: Acceptance) -> int:
        return 0 if response.passed else 1
