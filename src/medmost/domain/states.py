"""State enums for pairs, their sides, deliveries, documents and requests.

The database and all output use the enum values. Each member also has a Russian and an English description of
the state and of what ends it, from which the States page of the documentation is generated. See
`domain.wait_reasons` for the reasons why a delivery waits, and `domain.rollout.stages` for the
operations that each stage allows.
"""

from enum import StrEnum
from operator import attrgetter

from medmost.translation import EMPTY, Message
from medmost.translation import gettext as _


class FastStrEnum(StrEnum):
    """A string enum with a faster `value` property, which is read dozens of times per record."""


FastStrEnum.value = property(attrgetter("_value_"))  # type: ignore[method-assign, assignment]  # Enum.value is 3x slower


class DescribedEnum(FastStrEnum):
    """A string enum whose members have a Russian and an English description."""

    ru: str
    en: str

    def __new__(cls, value: str, description: Message = EMPTY) -> DescribedEnum:
        member = str.__new__(cls, value)
        member._value_ = value
        member.ru, member.en = description
        return member


class PairState(DescribedEnum):
    """The synchronization state of a pair."""

    IN_SYNC = (
        "level",
        _("both sides are in sync, until one of them changes"),
    )
    BEHIND = (
        "behind",
        _("one side is out of date, until its delivery succeeds"),
    )
    CONFLICT = (
        "conflict",
        _("both sides changed the same field, until an operator chooses a value or the values become equal"),
    )
    INVALID = (
        "invalid",
        _("a record does not match its field mapping, until the record or the mapping is fixed"),
    )
    AMBIGUOUS = (
        "ambiguous",
        _("it is unclear which records belong together, until an operator reviews them; see `hold`"),
    )
    QUARANTINED = (
        "quarantined",
        _(
            "a system returned another patient's record, until it returns the correct one and an operator "
            "releases the pair"
        ),
    )
    REFUSED = (
        "refused",
        _("a system rejected a write permanently, until the record changes or an operator releases the pair"),
    )
    NO_CONSENT = (
        "no_consent",
        _("nothing is synchronized, until the patient's policy is linked"),
    )
    FOREIGN = (
        "foreign",
        _("the record exists only on the receiving side, until it also exists on the other side"),
    )
    WITHHELD = (
        "withheld",
        _(
            "the record must not be shown to the patient, because it is restricted or canceled, or its "
            "clinic is not connected"
        ),
    )
    CLOSED = (
        "closed",
        _("the record no longer exists on either side; the pair is permanently closed"),
    )


class Hold(DescribedEnum):
    """A reason why writes for a pair are blocked or limited to a delete. The most urgent comes first."""

    QUARANTINED = (
        "quarantined",
        _(
            "one of the records identified another patient, until it is corrected and an operator releases "
            "the pair"
        ),
    )
    IDENTITY = (
        "identity",
        _("two patients may share one policy number, until the record is corrected or an operator decides"),
    )
    SURPLUS = (
        "surplus",
        _("one side has two records for this pair, until one is deleted and an operator releases the pair"),
    )
    DUPLICATE = (
        "duplicate",
        _("another pair has the same key, until one of them releases it or an operator decides"),
    )
    ORPHANED = (
        "orphaned",
        _("the source of a copy is missing, until it is found or the copy is deleted or released"),
    )
    REASSIGNED = (
        "reassigned",
        _("the record was reassigned to another patient, until the previous copy is deleted"),
    )


class Presence(DescribedEnum):
    """Whether the record exists on one side."""

    NEVER = (
        "never",
        _("the side has never returned the record, until it does or medmost creates it"),
    )
    HERE = ("here", _("the record exists, until it is deleted"))
    GONE = (
        "gone",
        _("the record was deleted, until a new one replaces it"),
    )


class DeliveryState(DescribedEnum):
    """The state of a delivery, the outbox entry that marks one side of a pair as out of date."""

    DUE = ("due", _("it is queued, until a worker sends it"))
    IN_FLIGHT = (
        "in_flight",
        _("the request is in flight, until the response arrives or the lease expires"),
    )
    WAITING = (
        "waiting",
        _("it is deferred, until its scheduled time or until the cause is resolved"),
    )
    AWAITING = (
        "awaiting_answer",
        _("the system accepted the request and will respond later; after an hour the record is read back"),
    )
    FAILED = (
        "dead",
        _("it has been failing for 72 hours; only an update or a deletion is still retried"),
    )


class DocumentState(DescribedEnum):
    """The progress of a document through signing and registration."""

    UNSIGNED = (
        "unsigned",
        _("it is waiting for the doctor's signature, until it is signed or the record changes"),
    )
    SIGNED = (
        "signed",
        _("the doctor has signed it and medmost signs for the organization, until it is sent"),
    )
    SENT = (
        "sent",
        _("REMD has received it, until REMD reports whether it is registered"),
    )
    REGISTERED = ("registered", _("it is permanently registered in REMD"))
    WITHDRAWN = ("withdrawn", _("REMD's operator has withdrawn it, so Gosuslugi no longer shows it"))
    REFUSED = (
        "refused",
        _("REMD rejected it, until the record or the cause is fixed"),
    )


class SendResult(DescribedEnum):
    """The result of one outbound request."""

    OK = ("ok", _("the request succeeded"))
    SEEN = (
        "seen",
        _("the record was read back instead of being sent again"),
    )
    OUTDATED = (
        "outdated",
        _("the system returns the record in a different format, so the request is rebuilt"),
    )
    NOTHING = ("nothing", _("the record that was to be created does not exist"))
    DUPLICATE_KEY = (
        "twin",
        _("a record of another pair has the same key in the system"),
    )
    ACCEPTED = (
        "accepted",
        _("the system accepted the request and will respond later"),
    )
    REFUSED = ("refused", _("the system rejected the request"))
    WAIT = ("wait", _("the request failed and will be retried"))
    LATE = (
        "late",
        _("the lease expired before the request was sent, so nothing was sent"),
    )
    UNREADY = (
        "unready",
        _("there is nothing to send yet: a signature is missing"),
    )
    OTHER = ("other", _("the response referred to another record"))


class Missing(FastStrEnum):
    """The status of a value that a known record has lost. The values are stored."""

    AWAITS_SAMPLE = "sample"  # other records that had the field are read
    AWAITS_RECORD = "record"  # the next records that arrive decide
    MOVED = "moved"  # it is in another row of the same list, so the record is listed
    CLEARED = "cleared"  # a user removed it, so the record is read again and applied
    HELD = "held"  # the field is held
    MAY_BE_BACK = "back"  # the field is held, but other records have it, so this one is read again


ABSENT = (Missing.AWAITS_SAMPLE, Missing.AWAITS_RECORD)
UNDECIDED = (*ABSENT, Missing.MOVED)


class View(FastStrEnum):
    """How a user saw a record's values, the most detailed first. The value is the journal's action."""

    RECORD = "record.view"
    DOUBLE_ENTRY = "double-entry.view"
    LIST = "record.list"


class Loss(FastStrEnum):
    """The change that a replaced version lacks, the most serious first. The values are stored."""

    RESTRICTION = "restriction"
    PATIENT = "patient"  # the move to another patient
    DELETION = "deletion"
    CORRECTION = "correction"
    CHANGE = "change"  # of a record that both systems edit, so a repair can send it again
