"""Pairs: a record at both systems, held for a person, let go, looked at, found by its patient."""

from __future__ import annotations

from typing import Annotated, Any

from msgspec import UNSET, Meta, Struct, UnsetType

from medmost.domain.record import Fields
from medmost.domain.states import PairState
from medmost.features.journal.schemas import JournalEntry
from medmost.operations.base import Act, Request, Short, Words, operation
from medmost.operations.rights import Right

FOR_A_PERSON = (PairState.AMBIGUOUS, PairState.QUARANTINED, PairState.REFUSED, PairState.INVALID)
"""States of pairs that wait for a person."""
INSURANCE = "insurance"
"""Stands for a state in lists: policies of which ФЕРЗЛ says otherwise than EMIAS."""


class End(Struct):
    """A record in one of the systems. `presence`: here, never, gone."""

    ref: str | None
    presence: str


class UnfitField(Struct):
    """A field that does not fit its mapping at one side, and why.

    `value`: what the system shows there, only where values were asked for.
    """

    side: str
    field: str
    reason: str
    value_class: str
    allowed: str
    title: Words
    value: Any = UNSET


class Line(Struct):
    """A pair in a list; its key is masked."""

    pair: int
    kind: str
    key: str
    state: str
    hold: str | None
    refused: str | None
    problems: list[UnfitField]
    gosuslugi: End
    emias: End
    kind_title: Words


class UnreadRecord(Struct, kw_only=True):
    """`value`: what the system shows there, only where values were asked for."""

    pair: int
    ref: str | None
    key: str
    value: Any = UNSET


class ProposedChange(Struct):
    """A change of the mapping that waits for a second person. `means`: of a code, what the other writes."""

    means: str
    by: str


class UnreadCause(Struct, kw_only=True):
    """Records that could not be read for the same reason.

    `code`: the value that the field's dictionary lacks. `codes`: what the other system writes in this field,
    with what people call it; `new_codes`: what it has written besides, and the dictionary lacks, too.
    `ordered`: the field only moves forward, so that a new code needs its place. `proposed`: what somebody has
    proposed to do, by whom. `moved_to`: the name that the system seems to have given the field.
    `refs`: its ids of all these records, up to 200.
    """

    side: str
    kind: str
    field: str
    title: Words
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
    """Why records could not be read, the most frequent cause first"""

    kind: str | None = None
    values: bool = False


@operation("pairs.list", Right.RECORDS)
class ListPairs(Request[list[Line]]):
    """Records that wait for a person

    `clinic`, `assigned_to`: as in the list of conflicts. `values`: with those that do not fit.
    """

    kind: str | None = None
    state: str | None = None
    after: int | None = None
    limit: int | None = None
    clinic: Short | None = None
    assigned_to: Short | None = None
    values: bool = False

    def exit_code(self, answer: list[Line]) -> int:
        return 1 if answer else 0


class Clinic(Struct):
    """An organization by its OID, and how it is called."""

    oid: str
    name: str


@operation("clinics.list", Right.RECORDS)
class ListClinics(Request[list[Clinic]]):
    """Clinics whose records wait for a person"""


@operation("pairs.find", Right.RECORDS)
class FindPairs(Request[list[Line]]):
    """Records of a person by the number of a policy

    `policy_number`: a former one, too, or a SNILS; or what names a single record: its id at either system,
    its number here, or its masked key as lists of what waits for a person show it.
    """

    policy_number: Short


class RecordName(Struct):
    """Whose a record is, and what it is about: a speciality and an hour, an infection and a day."""

    pair: int
    person: str
    about: list[str]


@operation("pairs.name", Right.VALUES)
class NamePairs(Request[list[RecordName]]):
    """Whose these records are, and what they are about"""

    pairs: Annotated[list[Annotated[int, Meta(ge=0, le=2**53)]], Meta(max_length=50)]


class CardSide(Struct):
    """`now`, `settled`: the fields, only where values were asked for."""

    ref: str | None
    version: int
    presence: str
    unanswered: str | None
    problems: list[str]
    now: Fields | UnsetType | None = UNSET
    settled: Fields | UnsetType | None = UNSET


class PairDelivery(Struct):
    """What is under way to one side, how often it was tried, and in words why it waits."""

    side: str
    state: str
    attempts: int
    since: float
    next: float
    reason: str
    why: Words
    correlation: str | None


class SentRow(Struct):
    """A row of a request's history, and the channel by which medmost sent it to Gosuslugi.

    `channel` is empty for a row that medmost has not sent.
    """

    status: str
    at: str
    channel: str


class PairCard(Struct, kw_only=True):
    """A record at both sides, what would be done next, its story from the journal.

    `would_do`: system -> operation and fields. `history`: of a request, where values are shown.
    """

    pair: int
    kind: str
    state: str
    hold: str | None
    refused: str | None
    sides: dict[str, CardSide]
    would_do: dict[str, tuple[str, list[str]]]
    conflicts: list[str]
    deliveries: list[PairDelivery]
    story: list[JournalEntry]
    history: list[SentRow] = []


class InsuranceCheck(Struct):
    """What ФЕРЗЛ said of a policy when it was asked last. `since`: since when it has said so."""

    finding: str
    at: float
    since: float
    differs: bool


class Card(PairCard, kw_only=True):
    """The same for people.

    `open`: its open conflicts by field. `unfit`: what does not fit. `codes`: how the values of fields read.
    """

    kind_title: Words
    key: str
    fields: list[str]
    unfit: list[UnfitField]
    titles: dict[str, Words]
    codes: dict[str, dict[str, str]]
    open: dict[str, int]
    insurance: InsuranceCheck | None = None


@operation("pairs.show", Right.RECORDS)
class ShowPairs(Request[list[PairCard]]):
    """Every pair with this key: its parts are joined by `|`

    Without a key, `kind` is whatever names a record, as in `FindPairs`. `titles`: each as a Card.
    """

    kind: str
    key: str = ""
    values: bool = False
    titles: bool = False


@operation("pairs.card", Right.RECORDS)
class ShowCard(Request[Card]):
    """The card of a record"""

    pair: int
    values: bool = False


class ReleasedPair(Struct):
    pair: int
    state: str


class Released(Struct):
    released: list[ReleasedPair]


@operation("pairs.release", Right.WORK)
class ReleasePair(Act[Released]):
    """Let a held record go"""

    pair: int | None = None
    kind: str | None = None
    key: str | None = None

    def exit_code(self, answer: Released) -> int:
        return 1 if any(one.state in FOR_A_PERSON for one in answer.released) else 0
