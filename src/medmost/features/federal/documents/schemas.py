"""Requests and responses for the signed documents that are registered in РЭМД."""

from collections.abc import Sequence
from typing import Final, Literal

from msgspec import Struct

from medmost.operations.base import LocalizedText, Request, WriteOperation, operation
from medmost.operations.rights import Right

MAX_BATCH: Final = 100
"""The number of documents that a doctor can read or sign at a time."""


class DocumentLine(Struct, kw_only=True):
    """A document and the doctor who must sign it.

    `key` is masked. `emdr_id` is the number in РЭМД, and is empty until the document is registered.
    `rejection` is the reason for the last rejection, in Russian. It has РЭМД's own text only for users who
    may view values.
    """

    id: int
    kind: str
    kind_title: LocalizedText
    key: str
    pair: int
    edition: str
    edition_name: LocalizedText
    version: int
    state: str
    made_at: float
    changed_at: float
    doctor: str
    emdr_id: str = ""
    rejection: str = ""


class StoppedOrganization(Struct, kw_only=True):
    """An organization (OID) blocked by РЭМД, with the error code and the start time (Unix timestamp)."""

    organization: str
    code: str
    since: float


class Doctor(Struct):
    """A doctor who signs documents. `key` identifies the doctor in list filters."""

    key: str
    name: str


class DocumentList(Struct, kw_only=True):
    """A page of documents with summary data.

    `counts` is the number of documents in each state. `doctors` lists the signers of the documents in the
    requested state. `withheld` is the number of registered documents whose files are unavailable because the
    patient has withdrawn consent. If `withheld_margin` is not 0, it is an estimate with that likely error.
    """

    rows: list[DocumentLine]
    counts: dict[str, int]
    withheld: int = 0
    withheld_margin: int = 0
    stopped: list[StoppedOrganization] = []
    doctors: list[Doctor] = []
    warnings: list[LocalizedText] = []


@operation("documents.list", Right.RECORDS)
class ListDocuments(Request[DocumentList]):
    """List the documents in a state, oldest first

    `patient` is a pair ID and selects the documents of that pair's patient. `doctor` is a key from `doctors`,
    a SNILS or part of a name. `since` and `before` filter by creation time (Unix timestamps).
    """

    state: str = "unsigned"
    limit: int = 200
    after: int | None = None
    kind: str | None = None
    clinic: str | None = None
    patient: int | None = None
    doctor: str | None = None
    since: float | None = None
    before: float | None = None

    def exit_code(self, response: DocumentList) -> int:
        return int(self.state == "unsigned" and bool(response.rows))


class FieldLack(Struct, kw_only=True):
    """A missing or invalid value that prevents a record from becoming a document."""

    field: str
    why: LocalizedText


class DocumentFile(Struct, kw_only=True):
    """A document's file, or the record's validation errors. `id` is None for a preview."""

    id: int | None
    edition: str
    version: int
    state: str | None
    file: str
    lacks: list[FieldLack]


@operation("documents.show", Right.VALUES)
class ShowDocument(Request[DocumentFile]):
    """Get the file of a document, or preview the document for a record"""

    id: int | None = None
    kind: str | None = None
    key: str = ""
    pair: int | None = None  # the record to preview, instead of `kind` and `key`

    def exit_code(self, response: DocumentFile) -> int:
        return int(bool(response.lacks))


class OwnDocument(Struct, kw_only=True):
    """A document that awaits its doctor's signature.

    `digest` is the SHA-256 hash of `file`. `study` contains the record's title and date. `corrected_lines`
    are the lines of its text that the registered version does not have, or None if there is no such version.
    If the doctor has signed this version before, `returned` is the cause, and `rejection` has REMD's reasons.
    """

    id: int
    edition_name: LocalizedText
    study: list[str]
    made_at: float
    is_overdue: bool
    file: str
    digest: str
    corrected_lines: list[str] | None
    returned: Literal["rejected", "organization", "changed"] | None
    rejection: str


class SignedDocument(Struct, kw_only=True):
    """A document that its doctor has signed. `changed_at` is the time at which it reached its `state`."""

    id: int
    patient: str
    study: list[str]
    state: str
    changed_at: float


class OwnDocuments(Struct):
    """A doctor's next unsigned documents, and the latest of those that were signed in the last week."""

    rows: list[OwnDocument] = []
    later: int = 0  # the number of documents after this batch
    is_capped: bool = False  # there may be even more
    signed: list[SignedDocument] = []
    is_registry_failing: bool = False  # calls to REMD fail, so the signed documents wait


@operation("documents.own", Right.OWN_DOCUMENTS)
class ListOwnDocuments(Request[OwnDocuments]):
    """List your unsigned and recently signed documents"""

    signer: str = ""  # the doctor's SNILS


class OwnFile(Struct, kw_only=True):
    """The file of a document that awaits a signature. Signed and outdated documents are omitted."""

    id: int
    file: str


@operation("documents.own_files", Right.OWN_DOCUMENTS)
class ShowOwnFiles(Request[list[OwnFile]]):
    """Get the files of your documents"""

    ids: Sequence[int] = ()
    signer: str = ""  # the doctor's SNILS


class LackCount(Struct, kw_only=True):
    """The number of records with the same validation error."""

    kind: str
    why: LocalizedText
    records: int


class ClinicLackCount(LackCount, kw_only=True):
    """The number of records of one clinic (OID) and its branches with the same validation error."""

    clinic: str


class TextCount(Struct, kw_only=True):
    """The number of a clinic's records whose documents contain a test or a unit only as text.

    `value` is the clinic's code or spelling, and is empty if it sends none. `name` is the name of a test.
    """

    clinic: str
    dictionary: str
    value: str
    name: str
    records: int


class WrongUnit(Struct, kw_only=True):
    """A unit that has another unit's code in a document which an earlier release has sent to РЭМД."""

    document: int
    emdr_id: str
    clinic: str
    unit: str
    coded_as: str


class RuleViolation(Struct, kw_only=True):
    """The number of records whose documents violate one of the ministry's rules.

    `example` is the pair ID of one of these records.
    """

    kind: str
    edition: str
    rule: LocalizedText
    records: int
    example: int


class DocumentCheck(Struct, kw_only=True):
    """Validation results.

    `whole` is the number of records whose documents can be signed. `lacks` is sorted by descending frequency,
    and `lacks_by_clinic` and `as_text` by clinic first. `codes` contains the lines of `gosuslugi.remd.codes`
    to fill in, as TOML. `warnings` names the editions that citizens may not see.

    `violating` is the number of complete records whose documents violate the ministry's rules.
    `package_errors` explains why packages of rules cannot be used, and `without_rules` lists the editions
    that have no package. `passing` is the number of documents that were checked against a package and
    violate no rule.
    """

    whole: int
    lacking: int
    lacks: list[LackCount]
    warnings: list[LocalizedText] = []
    lacks_by_clinic: list[ClinicLackCount] = []
    as_text: list[TextCount] = []
    codes: str = ""
    wrong_units: list[WrongUnit] = []
    violating: int = 0
    violations: list[RuleViolation] = []
    package_errors: list[LocalizedText] = []
    without_rules: list[str] = []
    passing: int = 0


@operation("documents.check", Right.RECORDS)
class CheckDocuments(Request[DocumentCheck]):
    """Check records for missing data that their documents require"""

    kind: str | None = None
    limit: int = 1000

    def exit_code(self, response: DocumentCheck) -> int:
        return int(bool(response.lacking or response.violating or response.package_errors))


class PlacedViolation(Struct):
    """A violated rule, the line of the template that writes its element, and the number of documents."""

    file: str
    line: int
    rule: LocalizedText
    documents: int


class DraftCheck(Struct, kw_only=True):
    """The result of validating the draft of the vaccination certificate.

    `incomplete` counts the clinic's records with missing data, and `has_examples` means that no complete one
    was found. `lacks` names what the validation needs. `settings` are those that enable vaccinations.
    """

    has_examples: bool
    incomplete: int
    passing: int = 0
    lacks: list[LocalizedText] = []
    package_errors: list[LocalizedText] = []
    violations: list[PlacedViolation] = []
    settings: list[str] = []

    @property
    def is_passed(self) -> bool:
        return bool(self.passing) and not (self.lacks or self.package_errors or self.violations)


@operation("documents.vaccinations", Right.RECORDS)
class CheckDraftEdition(Request[DraftCheck]):
    """Validate the draft of the vaccination certificate by the ministry's rules"""

    def exit_code(self, response: DraftCheck) -> int:
        return int(not response.is_passed)


DisclosureReason = Literal["test", "note", "undecided"]


class DisclosedDocument(Struct, kw_only=True):
    """A document with a withheld test, or with a note on a specimen that also serves a withheld result.

    `uid` is its `localUid`. `emdr_id` is empty if РЭМД has not confirmed its registration yet.
    """

    document: int
    version: int
    emdr_id: str
    uid: str
    clinic: str
    reason: DisclosureReason


class DisclosedDocuments(Struct):
    rows: list[DisclosedDocument]


@operation("documents.disclosed", Right.RECORDS)
class ListDisclosed(Request[DisclosedDocuments]):
    """List the registered documents that disclose a withheld result"""

    def exit_code(self, response: DisclosedDocuments) -> int:
        return int(bool(response.rows))


class Signed(Struct, omit_defaults=True):
    signed: int
    lacks_signing_time: bool = False  # РЭМД may reject such a signature


@operation("documents.sign", Right.WORK)
class SignDocument(WriteOperation[Signed]):
    """Submit the doctor's signature for a document"""

    id: int
    signature: bytes
    signer: str | None = None  # if set, a document of any other doctor (SNILS) is reported as missing
