"""Requests and responses for the patient page."""

from msgspec import Struct

from medmost.features.citizens.links.schemas import PaperConsent
from medmost.features.records.pairs.schemas import PairSummary
from medmost.operations.base import LocalizedText, Request, Short, operation
from medmost.operations.rights import Right


class Explanation(Struct):
    """A cause, its start as a Unix timestamp if it is known, and who can do what about it."""

    code: str
    text: LocalizedText
    advice: LocalizedText
    since: float | None = None


class PatientLink(Struct, kw_only=True):
    """A current or previous link. `differing` names the attributes that no longer match the consent."""

    id: int
    state: str
    account: str
    created_at: float
    suspended_at: float | None
    ended_at: float | None
    reason: LocalizedText | None
    differing: list[str]
    paper: PaperConsent | None = None  # its text is empty for a user who may see neither links nor values


class PolicyPeriod(Struct):
    """A period in which the patient had a number. `number` is empty if only its digest is stored."""

    number: str
    is_current: bool
    since: float | None = None
    until: float | None = None


class PatientRecord(Struct, kw_only=True):
    """A record, and what Gosuslugi displays of it: `yes`, `no`, `previous`, `notice` or `wrong`."""

    record: PairSummary
    title: str
    date: str
    visible: str
    cause: Explanation | None
    task: str | None
    booking_status: str = ""  # with its reason, as Gosuslugi displays them
    declined: str | None = None  # the last rejection of the citizen's request


class Patient(Struct, kw_only=True):
    """A patient with one page of records. `obstacle` is None if the link is active."""

    pair: int
    name: str
    birth_dates: list[str]
    obstacle: Explanation | None
    links: list[PatientLink]
    numbers: list[PolicyPeriod]
    policies: list[PairSummary]
    records: list[PatientRecord]
    more: int | None
    polled_at: float | None


@operation("patients.find", Right.RECORDS)
class FindPatients(Request[list[int]]):
    """Find patients by policy number, SNILS, account or document number

    The response has one pair ID for each patient.
    """

    text: Short


@operation("patients.show", Right.RECORDS)
class ShowPatient(Request[Patient]):
    """Get the patient of a record, and whether the citizen sees each record"""

    pair: int
    after: int | None = None
    values: bool = False


@operation("patients.read", Right.WORK)
class ReadPatient(Request[list[int]]):
    """Poll now, and list the patient's records that had not been read"""

    pair: int | None = None
