"""Request and response types for viewing, testing and approving mappings, and for schema drift."""

from __future__ import annotations

from typing import Any, Literal

from msgspec import UNSET, Struct, UnsetType

from medmost.operations.base import LocalizedText, Request, Short, SideName, WriteOperation, operation
from medmost.operations.results import RuleChange, Tried, UnknownCode
from medmost.operations.rights import Right


class KindTable(Struct, frozen=True):
    """One kind as people read it. Cells mark names of fields and places by backticks."""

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

    `text`: the document as it was written, for the lines of problems.
    """

    kind: str
    side: SideName
    document: dict[str, Any]
    text: str = ""

    def exit_code(self, answer: Tried) -> int:
        return 0 if answer.fits else 1


class ChangedRecord(Struct):
    """A record that another version reads or writes otherwise; its key is masked."""

    pair: int
    key: str
    outcomes: list[str]


class DifferenceWords(Struct):
    """What differs and what becomes of the records, line by line."""

    rules: list[str]
    outcomes: dict[str, str]


class KindDifference(Struct, kw_only=True):
    """One kind between two versions.

    `was`, `now`: their hashes, empty where the kind was not there. `outcomes`: how many stored pairs would do
    what. `words`: by language. `proposed`: changed at the console, without the file.
    """

    kind: str
    was: str
    now: str
    rules: list[RuleChange] = []
    pairs: int = 0
    changed: int = 0
    outcomes: dict[str, int] = {}
    examples: list[ChangedRecord] = []
    words: dict[str, DifferenceWords] | UnsetType = UNSET
    proposed: bool | UnsetType = UNSET


@operation("mapping.diff", Right.STATE)
class DiffMappings(Request[list[KindDifference]]):
    """List pending mapping changes and their effects

    `other`: a folder of mappings to compare those at work with, instead.
    """

    other: str | None = None

    def exit_code(self, answer: list[KindDifference]) -> int:
        return 1 if answer else 0


class Applied(Struct):
    applied: list[str]


@operation("mapping.apply", Right.SETTINGS)
class ApplyMappings(WriteOperation[Applied]):
    """Approve mapping changes

    Without a kind: with every one that waits.
    """

    kind: Short | None = None


class Crosswalk(Struct):
    """`unknown`: codes met in its fields that it does not have."""

    fields: list[str]
    unknown: list[UnknownCode]


@operation("mapping.amend", Right.SETTINGS)
class AmendMapping(WriteOperation[Applied], kw_only=True):
    """Propose a mapping change without editing files

    With `means`, a code: the other system writes `means` for what this one writes as `value`. Where the
    dictionary has neither, both are a new code; a new state of a field that only moves forward comes
    after the state that the other system writes as `after`.

    Without it: the field is called `value` there by now, or, with `format`, is written in the format `value`.
    All of it holds once a second person has agreed.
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

    def exit_code(self, answer: Crosswalk) -> int:
        return 1 if answer.unknown else 0


class CodeTable(Struct):
    """`codes`: each with what Gosuslugi and EMIAS write for it."""

    name: str
    codes: list[list[str]]
    fields: list[str]
    unknown: list[UnknownCode]


@operation("mapping.crosswalks", Right.STATE)
class ListCrosswalks(Request[list[CodeTable]]):
    """List crosswalks and their missing codes"""

    def exit_code(self, answer: list[CodeTable]) -> int:
        return 1 if any(table.unknown for table in answer) else 0


class DriftFinding(Struct, kw_only=True):
    """A change in the shape of records, `at` a place of the system's. `title`: of the field, if any."""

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


class Drifted(Struct):
    """Findings, proposed patches by kind, codes that no dictionary has."""

    findings: list[DriftFinding]
    patches: dict[str, str]
    codes: list[UnknownCode]


@operation("mapping.drift", Right.STATE)
class ShowDrift(Request[Drifted]):
    """List detected format changes"""

    def exit_code(self, answer: Drifted) -> int:
        return 1 if any(finding.risk == "breaking" for finding in answer.findings) else 0


@operation("mapping.drift.end", Right.SETTINGS)
class EndDrift(WriteOperation[dict[str, list[int]]]):
    """Close a format change"""

    ids: list[int]
