"""Requests and responses for listing, searching for, displaying and releasing pairs."""

from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Struct, UnsetType

from medmost.domain.record import Fields
from medmost.domain.states import PairState
from medmost.features.administration.journal.schemas import JournalEntry
from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation, schema_name
from medmost.operations.rights import Right

MANUAL_REVIEW_STATES = (PairState.AMBIGUOUS, PairState.QUARANTINED, PairState.REFUSED, PairState.INVALID)
"""The pair states that require manual review."""
GAP = "gap"
"""A pseudo-state for list filters. It selects the records that are synchronized without some value."""
INSURANCE = "insurance"
"""A pseudo-state for list filters. It selects the policies on which ФЕРЗЛ and EMIAS disagree."""
OUTDATED = "outdated"
"""A pseudo-state for list filters. It selects the outdated copies that the overview counts."""
LIST_STATES = (
    "quarantined",
    "ambiguous",
    "refused",
    "invalid",
    INSURANCE,
    "foreign",
    GAP,
    "withheld",
    OUTDATED,
    "conflict",
)
"""The states by which the API filters the list of pairs."""


@schema_name("End")
class SideSummary(Struct):
    """A record in one system. `presence` is `here`, `never` or `gone`."""

    ref: str | None
    presence: str


@schema_name("UnfitField")
class InvalidField(Struct, kw_only=True):
    """A field that is invalid in one system, and the reason.

    `value` is the received value. It is included only if values were requested.
    """

    side: str
    field: str
    reason: str
    value_class: str
    allowed: str
    title: LocalizedText
    value: Any = UNSET


def shown_state(state: str, findings: list[str]) -> str:
    """Return the state to display. A record with a finding is not in sync, whatever is stored about it."""
    return "finding" if findings and state in ("level", "closed", "channel") else state


class OutdatedCopy(Struct, kw_only=True):
    """Why Gosuslugi displays an outdated copy, and since when. Times are Unix timestamps.

    `cause` is `failing`, `dead`, `outage`, `paused`, `safety_stop`, `stage`, `waiting`, `queued`, `held`,
    `conflict` or `finding`. `since` is when medmost detected the difference.
    """

    cause: str
    why: LocalizedText
    since: float | None
    age_seconds: int | None
    last_error: str | None
    next_attempt: float | None

    def describe(self, lang: str) -> str:
        return f"{self.why[lang]} ({self.last_error})" if self.last_error else self.why[lang]


@schema_name("Line")
class PairSummary(Struct, kw_only=True):
    """A list entry for a pair. The key is masked.

    In the state `withheld`, `withheld_for` is `restricted`, `recalled` or `not_connected`. In the state
    `refused`, it is `discarded` if an operator has discarded the delivery. It is `channel` if the channel
    never sends the record, and no operator is needed.
    """

    pair: int
    kind: str
    key: str
    state: str
    hold: str | None
    refused: str | None
    problems: list[InvalidField]
    gosuslugi: SideSummary
    emias: SideSummary
    kind_title: LocalizedText
    gaps: list[InvalidField] = []
    withheld_for: str | None = None
    findings: list[str] = []  # the types of the open findings of audits
    outdated: OutdatedCopy | None = None  # only in the list of outdated copies

    @property
    def shown_state(self) -> str:
        return shown_state(self.withheld_for or self.state, self.findings)


class UnreadRecord(Struct, kw_only=True):
    """An invalid record. `value` is the received value, and is included only if values were requested."""

    pair: int
    ref: str | None
    key: str
    value: Any = UNSET


class ProposedChange(Struct):
    """A mapping change that is awaiting approval by a second user.

    For a new code, `means` is the equivalent code in the other system.
    """

    means: str
    by: str


class UnreadCause(Struct, kw_only=True):
    """A group of records that are invalid for the same reason.

    Attributes:
        code: The value that is missing from the field's dictionary.
        codes: The codes that the other system uses for this field, with their labels.
        new_codes: Codes received from the other system that are also missing from the dictionary.
        ordered: Whether the field only moves forward, so that a new code needs a position in the order.
        proposed: The proposed fix and its author, if there is one.
        moved_to: The name that the system appears to have renamed the field to.
        refs: The system's IDs of up to 200 of these records.
    """

    side: str
    kind: str
    field: str
    title: LocalizedText
    reason: str
    value_class: str
    allowed: str
    count: int
    code: str = ""
    codes: dict[str, str] = {}
    new_codes: list[str] = []
    ordered: bool = False
    proposed: ProposedChange | None = None
    moved_to: str = ""
    refs: list[str] = []
    rows: list[UnreadRecord] = []


@operation("pairs.causes", Right.RECORDS)
class ListCauses(Request[list[UnreadCause]]):
    """List the causes of invalid records, most frequent first"""

    kind: str | None = None
    values: bool = False


@operation("pairs.list", Right.RECORDS)
class ListPairs(Request[list[PairSummary]]):
    """List records that need review

    `clinic` and `assigned_to` filter as in the list of conflicts. If `values` is true, the response includes
    the invalid values.
    """

    kind: str | None = None
    state: str | None = None
    after: int | None = None
    limit: int | None = None
    clinic: Short | None = None
    assigned_to: Short | None = None
    values: bool = False

    def exit_code(self, response: list[PairSummary]) -> int:
        return 1 if response else 0


class Clinic(Struct):
    """The OID and name of a medical organization."""

    oid: str
    name: str


@operation("clinics.list", Right.RECORDS)
class ListClinics(Request[list[Clinic]]):
    """List the clinics with records that need review"""

    oid: str = ""  # return only this clinic, even if it has no such records


@operation("pairs.find", Right.RECORDS)
class FindPairs(Request[list[PairSummary]]):
    """Find a patient's records by policy number

    `policy_number` is a current or previous policy number, or a SNILS. It can also identify a single record:
    by its ID in either system, by its pair ID, or by the masked key from a review list.
    """

    policy_number: Short


class RecordName(Struct):
    """A label for a record: the patient and a summary, such as a specialty and an appointment time."""

    pair: int
    person: str
    about: list[str]


@operation("pairs.name", Right.VALUES)
class NamePairs(Request[list[RecordName]]):
    """Get the patient name and a summary for each record"""

    pairs: Annotated[list[Annotated[int, Meta(ge=0, le=2**53)]], Meta(max_length=50)]


class MaskedRecord(Struct):
    """A description of a record without personal data. `policy` is its patient's masked policy number."""

    pair: int
    kind: str
    key: str
    policy: str


@operation("pairs.describe", Right.JOURNAL)
class DescribePairs(Request[list[MaskedRecord]]):
    """Get the data type, masked key and masked policy number of each record"""

    pairs: Annotated[list[Annotated[int, Meta(ge=0, le=2**53)]], Meta(max_length=500)]


class CardSide(Struct, kw_only=True):
    """One side of a pair.

    The current values (`now`) and the baseline (`settled`) are included only if values were requested.
    """

    ref: str | None
    version: int
    presence: str
    unanswered: str | None
    problems: list[str]
    now: Fields | UnsetType | None = UNSET
    settled: Fields | UnsetType | None = UNSET


class PairDelivery(Struct, kw_only=True):
    """A pending delivery to one system, with the number of attempts and the reason for the delay."""

    side: str
    state: str
    attempts: int
    since: float
    next: float
    reason: str
    why: LocalizedText
    correlation: str | None
    response: str | None = None  # the system's last error code and text


class SentRow(Struct):
    """A row in the status history of a service request, and the channel used to send it to Gosuslugi.

    `channel` is empty if medmost did not send the row.
    """

    status: str
    at: str
    channel: str


class PairCard(Struct, kw_only=True):
    """A record in both systems, with its planned writes and its journal entries (`story`).

    `would_do` maps each system to the planned operation and fields. `history` is the status history of a
    service request, and is included only if values were requested.
    """

    pair: int
    kind: str
    state: str
    hold: str | None
    refused: str | None
    declined: str | None  # the last rejection of a citizen's request, in the system's own words
    sides: dict[str, CardSide]
    would_do: dict[str, tuple[str, list[str]]]
    conflicts: list[str]
    deliveries: list[PairDelivery]
    story: list[JournalEntry]
    history: list[SentRow] = []
    gaps: list[InvalidField] = []
    waiting_records: int = 0  # the number of records that cannot be sent before this one
    explanation: LocalizedText = {}  # the reason on the patient's page; only the command adds it
    findings: list[str] = []  # as in a list entry


class InsuranceCheck(Struct):
    """The result of the latest ФЕРЗЛ check of a policy. `since` is when this result was first received."""

    finding: str
    at: float
    since: float
    differs: bool


class Card(PairCard, kw_only=True):
    """A `PairCard` with additional data for display.

    `open` maps fields to the IDs of their open conflicts. `unfit` lists the invalid fields. `codes` contains
    the labels of coded values.
    """

    kind_title: LocalizedText
    key: str
    fields: list[str]
    unfit: list[InvalidField]
    titles: dict[str, LocalizedText]
    codes: dict[str, dict[str, str]]
    open: dict[str, int]
    insurance: InsuranceCheck | None = None
    has_patient: bool = False
    incoming: dict[str, str] = {}  # the JSON of an invalid record by system, if values were requested
    reasons: list[str] = []  # all review reasons; `hold` is the first
    display: str = ""  # what the citizen should see of a personal record (`domain.visibility.Display`)
    visible: str = ""  # what the citizen sees of it now (`display.on_display`)
    outdated: OutdatedCopy | None = None
    remd_numbers: list[str] = []  # of the registered versions, oldest first
    withheld_for: str | None = None  # as in a list entry
    unsynchronized: list[str] = []  # the fields that only one system has

    @property
    def shown_state(self) -> str:
        return shown_state(self.withheld_for or self.state, self.findings)


@operation("pairs.show", Right.RECORDS)
class ShowPairs(Request[list[PairCard]]):
    """Get every pair with a given key

    The parts of `key` are separated by `|`. If `key` is empty, `kind` is any identifier that `FindPairs`
    accepts. If `titles` is true, each result is a `Card`.
    """

    kind: str
    key: str = ""
    values: bool = False
    titles: bool = False


@operation("pairs.card", Right.RECORDS)
class ShowCard(Request[Card]):
    """Get the details of a record"""

    pair: int
    values: bool = False


class ReleasedPair(Struct):
    pair: int
    state: str


class Released(Struct):
    released: list[ReleasedPair]


class ShownPerson(Struct, kw_only=True):
    """One column of an identity review. `attributes` is empty if the person is unknown or was erased."""

    role: Literal["stored", "incoming", "recipient", "holder", "linked"]
    side: str = ""
    attributes: dict[str, str]
    since: float | None = None
    until: float | None = None


class IdentityReview(Struct, kw_only=True):
    """The people whom a held pair involves. `seen` changes whenever they do."""

    pair: int
    people: list[ShownPerson]
    differing: list[str]
    entered_at: float | None
    can_accept: bool
    can_merge: bool
    seen: str


@operation("pairs.identity", Right.VALUES)
class ShowIdentity(Request[IdentityReview]):
    """The people between whom a held record must be decided"""

    pair: int


@operation("pairs.release", Right.WORK)
class ReleasePair(WriteOperation[Released]):
    """Release a held record"""

    pair: int | None = None
    kind: str | None = None
    key: str | None = None
    check_only: bool = False  # read again, but accept no identity
    same_person: bool = False  # the similar people whom the card has described are one person
    withdrawn: bool = False  # the copy that medmost could not retract was withdrawn by other means
    seen: str | None = None  # `IdentityReview.seen` of the comparison that the user has confirmed

    def exit_code(self, response: Released) -> int:
        return 1 if any(entry.state in MANUAL_REVIEW_STATES for entry in response.released) else 0
