"""Request and response types for viewing, testing and approving mappings, and for schema drift."""

from typing import Any, Literal

from msgspec import UNSET, Struct, UnsetType

from medmost.operations.base import (
    LocalizedText,
    Request,
    Short,
    SideName,
    WriteOperation,
    operation,
    schema_name,
)
from medmost.operations.results import RuleChange, Tried, UnknownCode
from medmost.operations.rights import Right


class KindTable(Struct, frozen=True):
    """The mapping of one kind as a table. Field names and paths in the cells are enclosed in backticks."""

    kind: str
    title: str
    facts: str
    columns: list[str]
    rows: list[list[str]]


@operation("mapping.tables", Right.STATE)
class ShowTables(Request[list[KindTable]]):
    """Get the active field mappings as tables"""

    lang: Literal["ru", "en"] = "ru"


@operation("mapping.try", Right.STATE)
class TryMapping(Request[Tried]):
    """Test a mapping with a record

    `text` is the source text of `document`. It is used to report line numbers.
    """

    kind: str
    side: SideName
    document: dict[str, Any]
    text: str = ""

    def exit_code(self, response: Tried) -> int:
        return 0 if response.fits else 1


class ChangedRecord(Struct):
    """A record that the other mapping version reads or writes differently. Its key is masked."""

    pair: int
    key: str
    outcomes: list[str]


class DifferenceDescriptions(Struct):
    """Descriptions of the changed rules and of their effects on the records, in one language."""

    rules: list[str]
    outcomes: dict[str, str]


class KindDifference(Struct, kw_only=True):
    """The differences between two versions of a kind's mapping.

    `was` and `now` are the hashes of the versions, or empty if a version has no such kind. `outcomes` counts
    the stored pairs by effect. `words` contains the descriptions by language. `proposed` is true if the
    change was proposed in the console and is not in the file. `proposal_id` identifies all pending changes
    of the kind.
    """

    kind: str
    was: str
    now: str
    rules: list[RuleChange] = []
    pairs: int = 0
    changed: int = 0
    outcomes: dict[str, int] = {}
    examples: list[ChangedRecord] = []
    words: dict[str, DifferenceDescriptions] | UnsetType = UNSET
    proposed: bool | UnsetType = UNSET
    proposal_id: str | UnsetType = UNSET


@operation("mapping.diff", Right.STATE)
class DiffMappings(Request[list[KindDifference]]):
    """List pending mapping changes and their effects

    If `other` is given, the active mappings are compared with those in that directory instead.
    """

    other: str | None = None

    def exit_code(self, response: list[KindDifference]) -> int:
        return 1 if response else 0


class Applied(Struct):
    applied: list[str]


@operation("mapping.apply", Right.SETTINGS)
class ApplyMappings(WriteOperation[Applied]):
    """Approve mapping changes

    Without `kind`, all pending changes are approved. If `seen` is given, it must list the ID of each
    proposal, separated by spaces.
    """

    kind: Short | None = None


class Crosswalk(Struct):
    """The fields that use a crosswalk, and the codes found in them that it does not contain."""

    fields: list[str]
    unknown: list[UnknownCode]


@operation("mapping.amend", Right.SETTINGS)
class AmendMapping(WriteOperation[Applied], kw_only=True):
    """Propose a mapping change without editing files

    With `means`, the change adds a code: `value` on `side` corresponds to `means` in the other system. If the
    dictionary contains neither, they become a new code. In a forward-only field, the new state follows the
    state that the other system calls `after`.

    Without `means`, `value` is the field's new name on `side`, or its new format if `format` is set.

    The change takes effect when a second user approves it.
    """

    kind: str
    field: Short
    side: SideName
    value: Short
    means: Short = ""
    after: Short = ""
    format: bool = False


@operation("mapping.reject", Right.SETTINGS)
class RejectMapping(WriteOperation[Applied]):
    """Reject a proposed mapping change"""

    kind: str


@operation("mapping.crosswalk", Right.STATE)
class ShowCrosswalk(Request[Crosswalk]):
    """Get a crosswalk's fields and missing codes"""

    name: str

    def exit_code(self, response: Crosswalk) -> int:
        return 1 if response.unknown else 0


class CodeTable(Struct):
    """A crosswalk. Each row of `codes` contains a code and its values in Gosuslugi and EMIAS."""

    name: str
    codes: list[list[str]]
    fields: list[str]
    unknown: list[UnknownCode]


@operation("mapping.crosswalks", Right.STATE)
class ListCrosswalks(Request[list[CodeTable]]):
    """List crosswalks and their missing codes"""

    def exit_code(self, response: list[CodeTable]) -> int:
        return 1 if any(table.unknown for table in response) else 0


class DriftFinding(Struct, kw_only=True):
    """A change in a system's record format, at the path `at`. `title` names the mapped field, if any.

    `clinics` contains the names, by OID, of the clinics that a hold covers. It is empty if that covers all.
    """

    id: int
    system: str
    kind: str
    field: str
    at: str
    what: str
    risk: str
    moved_to: str
    formats: str
    since: float
    title: LocalizedText | None
    clinics: dict[str, str] = {}


@schema_name("Drifted")
class DriftReport(Struct):
    """The detected format changes, the proposed patches by kind, and the unknown codes."""

    findings: list[DriftFinding]
    patches: dict[str, str]
    codes: list[UnknownCode]


@operation("mapping.drift", Right.STATE)
class ShowDrift(Request[DriftReport]):
    """List detected format changes"""

    def exit_code(self, response: DriftReport) -> int:
        return 1 if any(finding.risk == "breaking" for finding in response.findings) else 0


@operation("mapping.drift.end", Right.SETTINGS)
class EndDrift(WriteOperation[dict[str, list[int]]]):
    """Close a format change"""

    ids: list[int]


class FieldCoverage(Struct, kw_only=True):
    """The numbers of sampled records, or rows of a list, in which a mapped field has a value and is valid.

    `absent` means that none has the member at all. `suggestion` is then the likeliest unmapped member.
    """

    field: str
    at: str
    total: int
    present: int
    valid: int
    absent: bool
    suggestion: str | None = None


class Coverage(Struct, kw_only=True):
    """The coverage of a mapping. `unmapped` has the number of values at each path that no field reads."""

    records: int
    fields: list[FieldCoverage]
    unmapped: dict[str, int]
