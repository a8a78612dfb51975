"""The reasons why a delivery can be waiting, with their user-facing descriptions.

A reason is stored as text. If it refers to another pair, the ID follows a colon, as in `parent:17`.
"""

from typing import Final

from medmost.domain.states import DescribedEnum
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _


class WaitReason(DescribedEnum):
    """The reason why a delivery in the `waiting` state is deferred."""

    TURN = (
        "turn",
        _("other requests for this patient are still in flight"),
    )
    STAGE = (
        "stage",
        _("the rollout share of this stage does not include the patient yet"),
    )
    SET_ASIDE = (
        "aside",
        _("only fields that the trial ignores differ"),
    )
    SECOND_ENTRY = (
        "entry",
        _("the slot stays free until staff enter its visit in Gosuslugi"),
    )
    UNREAD_VISIT = (
        "visit",
        _("the visit that took this slot must be read first"),
    )
    FIRST_READING = (
        "unread",
        _("the initial read of the system has not finished yet"),
    )
    PARENT = (
        "parent",
        _("the record that it references must be delivered first"),
    )
    PREVIOUS_HOLDER = (
        "number",
        _("the system still has another patient's policy with this number"),
    )
    SLOT_TAKEN = ("slot", _("the appointment slot is still taken"))
    HELD_FIELD = (
        "drift",
        _("a field is held because the system does not return it"),
    )
    CONSENT = (
        "consent",
        _("the citizen's consent does not cover this data type or its recipient"),
    )
    PAPER_CONSENT = (
        "paper",
        _("the consent is on paper, and legal.paper_recipients does not list the recipient"),
    )
    ACCOUNT = (
        "account",
        _("the paper consent has no ESIA account number, which the exchange API needs"),
    )
    STOP = ("stop", _("a safety stop holds this change"))
    DRAFT = ("draft", _("the system file or a mapping has unconfirmed guesses"))
    UNDO = (
        "undo",
        _("an operator's decision can still be undone"),
    )
    UNREACHABLE = ("unreachable", _("the system is not responding"))
    RATE_LIMIT = ("rate", _("the request is waiting for the rate limit"))
    UNANSWERED = (
        "unanswered",
        _("the write is not confirmed, and its result is not visible yet"),
    )
    ACCEPTED = (
        "accepted",
        _("the system accepted the request and will respond later"),
    )
    AT_WORK = (
        "at work",
        _("the system is still processing the first request"),
    )
    LATE = (
        "lease",
        _("the response arrived too late, so the result is being verified"),
    )
    OTHER = ("other", _("the system returned another record"))
    MISSING = (
        "missing",
        _("the system cannot find a record that it previously returned"),
    )
    UNVERIFIED = (
        "unverified",
        _("the clinic's record is missing or older than before, and must be read again first"),
    )
    REVIEW = (
        "review",
        _("the record must be read again after the upgrade"),
    )
    LAST_READ = (
        "last_read",
        _("the signed document waits until the clinic's system returns its record once more"),
    )
    BOUND = (
        "bound",
        _("the created record already belongs to another pair"),
    )
    UNREADABLE = (
        "unreadable",
        _("the record in the system does not match its field mapping"),
    )
    SIGNATURE = ("signature", _("the document is waiting for a signature"))
    FINAL = (
        "final",
        _("the record is preliminary or canceled, and a document requires a final record"),
    )
    DEFAULTS = (
        "defaults",
        _("the document's assumed values must be confirmed with gosuslugi.remd.defaults_confirmed"),
    )
    RULES = (
        "rules",
        _("the edition is not verified, so its documents wait for a usable package of the ministry's rules"),
    )
    REGISTRY = (
        "registry",
        _(
            "the document is signed, but the REMD address is not configured or REMD has not responded about "
            "the previous version"
        ),
    )
    ORGANIZATION = (
        "organization",
        _("REMD is rejecting this organization's documents, so the others wait until it accepts them"),
    )
    DUPLICATE_KEY = (
        "twin",
        _("another record in the system has the same key"),
    )


BOOKED_SLOT_WAIT_REASONS: Final = (WaitReason.SECOND_ENTRY, WaitReason.UNREAD_VISIT)
TRIAL_WAIT_REASONS: Final = (WaitReason.STAGE, WaitReason.SET_ASIDE, *BOOKED_SLOT_WAIT_REASONS)
"""The wait reasons that a change of stage can end."""
CONSENT_WAIT_REASONS: Final = (WaitReason.CONSENT, WaitReason.PAPER_CONSENT, WaitReason.ACCOUNT)
"""The waits for a consent that covers the record, which have no time limit."""
REQUESTED_WAIT_REASONS: Final = ("MM-SYS-LIMIT", "MM-SYS-WAIT", WaitReason.ACCEPTED)
"""The waits whose length the system has chosen."""
DOCUMENT_WAIT_REASONS: Final = (
    WaitReason.SIGNATURE,
    WaitReason.FINAL,
    WaitReason.DEFAULTS,
    WaitReason.RULES,
    WaitReason.REGISTRY,
    WaitReason.ORGANIZATION,
    WaitReason.LAST_READ,
)
"""The wait reasons of documents, which have no time limit.

A change to the record or a new signature ends the wait.
"""
TEMPLATE_ERROR: Final = "MM-DOC-TEMPLATE"
"""The error code, and the wait reason, of a document whose template fails. A restart ends the wait."""


def explain(reason: str) -> Message:
    """Return the Russian and English descriptions of a stored reason.

    An unknown reason is returned unchanged.
    """
    if reason.startswith("MM-"):
        return _(t"the last attempt failed with {reason}")
    name, __, pair = reason.partition(":")
    if name not in set(WaitReason):
        return verbatim(reason)
    member = WaitReason(name)
    return _(t"{member} (pair {pair})") if pair else Message.of(member)
