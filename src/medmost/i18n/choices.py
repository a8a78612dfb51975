"""Labels for the states, roles and other codes that several features display."""

from typing import Final

from medmost.domain.reasons import RULES
from medmost.i18n.labels import Choices, Label, MessageLabel
from medmost.i18n.names import Lang

PAIR_STATE_LABELS: Final = Choices(
    {
        "level": Label("in sync"),
        "behind": Label("queued"),
        "conflict": Label("conflict"),
        "invalid": Label("invalid data"),
        "ambiguous": Label("held for review"),
        "quarantined": Label("quarantined"),
        "refused": Label("rejected by the system"),
        "foreign": Label("not in the source system"),
        "no_consent": Label("no consent"),
        "finding": Label("not in sync"),
        "gap": Label("with a gap"),
        "withheld": Label("withheld"),
        "restricted": Label("withheld from the patient"),
        "recalled": Label("canceled before it was sent"),
        "not_connected": Label("clinic not connected"),
        "channel": Label("not sent by the channel"),
        "discarded": Label("delivery discarded"),
        "closed": Label("closed"),
        "insurance": Label("FERZL differs"),
        "outdated": Label("outdated copies on display"),
    }
)
"""The states of a pair, the reasons for `withheld`, and the other filters of the review list."""

FINDINGS: Final = {
    "differing": Label("differing"),
    "document_lost": Label("document not found in REMD"),
    "duplicate": Label("possible duplicates"),
    "invalid": Label("invalid data"),
    "missing_at_emias": Label("missing in EMIAS"),
    "missing_at_gosuslugi": Label("missing in Gosuslugi"),
    "neither_changed": Label("differ without any change"),
    "outdated_copy": Label("outdated copy on display"),
    "misplaced_copy": Label("copy that the citizen must not see"),
    "slot_leaked": Label("reserved without a visit"),
    "orphan": Label("refer to a missing record"),
}
"""The types of an audit's findings."""
FINDING_LABELS: Final = Choices(FINDINGS)

CONFLICT_STATE_LABELS: Final = Choices(
    {
        "open": Label("open"),
        "resolved": Label("resolved manually"),
        "decided": Label("resolved automatically"),
        "void": Label("no longer applies"),
    }
)

PRESENCE_LABELS: Final = Choices(
    {
        "gone": Label("deleted"),
        "here": Label("present"),
        "never": Label("never created"),
    }
)
"""Whether a record exists in one system."""

OPERATION_LABELS: Final = Choices(
    {
        "create": Label("create"),
        "delete": Label("delete"),
        "put": Label("change"),
    }
)

EDIT_LABELS: Final = Choices(
    {
        "field": Label("changed"),
        "record": Label("record changed"),
        "gone": Label("record deleted"),
    }
)
"""The last change to a record in one system."""

CHOSEN_SIDE_LABELS: Final = Choices(
    {"gosuslugi": Label("Keep the value of Gosuslugi"), "emias": Label("Keep the value of EMIAS")}
)
"""The actions that resolve a conflict in favor of one system."""

RESOLUTION_LABELS: Final = Choices(
    {
        "emias": Label("the EMIAS value was kept"),
        "gosuslugi": Label("the Gosuslugi value was kept"),
        "leave": Label("both values were left unchanged"),
        "value": Label("a new value was entered"),
    }
)
"""How a conflict was resolved."""

VERDICT_LABELS: Final = Choices(
    {
        "asked": Label("awaiting review"),
        "equal": Label("right"),
        "undecided": Label("awaiting review"),
        "waiting": Label("waiting for the second entry"),
    }
)
"""The double-entry verdicts that do not name a system."""

INSURANCE_LABELS: Final = Choices(
    {
        "agrees": Label("FERZL confirms the policy"),
        "ended": Label("FERZL says that the policy is not in force"),
        "in_force": Label("FERZL says that the policy is in force"),
        "nobody": Label("policy not found in FERZL"),
        "other_clinic": Label("FERZL says that the person is attached to another clinic"),
        "other_policy": Label("FERZL says that another policy of this person is in force"),
        "unclear": Label("the FERZL response is inconsistent"),
        "unknown_status": Label("FERZL reports an unknown policy status"),
    }
)
"""The findings of a policy check."""

ROLE_LABELS: Final = Choices(
    {
        "admin": Label("administrator"),
        "auditor": Label("auditor"),
        "clerk": Label("clerk"),
        "doctor": Label("doctor"),
        "link-officer": Label("consent officer"),
        "operator": Label("operator"),
        "security": Label("security officer"),
        "senior": Label("shift lead"),
        "viewer": Label("viewer"),
    }
)

LIMIT_LABELS: Final = Choices(
    {
        "min": Label("Shortest interval, minutes"),
        "max": Label("Longest interval, minutes"),
        "per_minute": Label("Max requests per minute"),
        "maintenance": Label("Maintenance"),
        "deletes_percent": Label("Deletions per cycle, % of records"),
        "deletes_least": Label("Deletions always allowed"),
        "deletes_most": Label("Max deletions per cycle"),
        "changes_percent": Label("Changes per cycle, % of records"),
        "changes_least": Label("Changes always allowed"),
        "changes_most": Label("Max changes per cycle"),
    }
)

STAGE_LABELS: Final = Choices(
    {
        "double-entry": Label("double entry"),
        "full": Label("full"),
        "observe": Label("observe"),
        "roll-out": Label("for {share} % of patients"),
        "shadow": Label("trial without writing"),
        "stopped": Label("stopped"),
    }
)

EVENT_LABELS: Final = Choices(
    {
        "ambiguous": Label("possible duplicate"),
        "anchor": Label("journal checkpoint not stored externally"),
        "audit": Label("audit"),
        "brake": Label("safety stop"),
        "certificate": Label("certificate"),
        "checkpoint": Label("daily journal checkpoint"),
        "dead": Label("not delivered in 72 hours", context="event"),
        "booking": Label("bookings have not reached the clinic"),
        "disk": Label("disk space"),
        "outdated": Label("a correction is held"),
        "not-withdrawn": Label("a copy cannot be withdrawn"),
        "disputed": Label("a citizen reported another person's record"),
        "drift": Label("format change"),
        "insurance": Label("a policy differs from FERZL"),
        "link": Label("a link needs review"),
        "outage": Label("system not responding"),
        "page": Label("a list cannot be read"),
        "patient": Label("a citizen may have seen wrong data"),
        "quarantined": Label("another patient's data returned"),
        "reading": Label("unusually many records opened"),
        "reassigned": Label("record reassigned to another patient"),
        "refused": Label("rejections"),
        "registry": Label("REMD is not accepting documents"),
        "secret": Label("a key or password expires soon"),
        "sign-in": Label("citizens cannot sign in"),
        "stale": Label("data out of date"),
        "still": Label("a run has stalled"),
        "token": Label("access denied"),
        "unreachable": Label("system not responding"),
        "writes": Label("writes keep failing"),
        "remd": Label("documents do not reach REMD"),
        "fer": Label("visit statuses do not reach FER"),
        "smev3": Label("request statuses do not reach SMEV 3"),
        "signer": Label("the signing program keeps failing"),
        "fer-bookings": Label("bookings through FER keep failing"),
        "fer-forward": Label("the existing booking service keeps failing"),
        "fer-address": Label("FER calls from an address that is not allowed"),
        "fer-overload": Label("booking through FER is overloaded"),
        "ferzl": Label("policy checks in FERZL keep failing"),
        "jobs": Label("a background job keeps timing out"),
        "scheduled-audit": Label("the scheduled audit has failed"),
        "notifications": Label("notifications are not delivered"),
    }
)
"""The events and groups of events that cause notifications."""

REJECTED_ORGANIZATION_ADVICE: Final = Label(
    "An administrator must correct the organization's certificate or its registration. The signed documents "
    "are then sent automatically."
)
ADVICE_LABELS: Final = Choices(
    {
        "approval": Label("Review the proposal and approve it."),
        "certificate": Label("Order and register a new one in time."),
        "consent": Label(
            "Ask the citizens to renew their consent, or disable the channel. medmost check lists the "
            "recipients."
        ),
        "gap": Label(
            "These records are sent without a missing or unusable value. The clinic can correct it."
        ),
        "outdated": Label(
            "Gosuslugi shows an earlier or wrong version of these records. A record's page shows why, and "
            "the system's last response."
        ),
        "withheld": Label(
            "These records are restricted, a doctor must communicate them in person, or their clinic is "
            "not connected."
        ),
        "denied": Label("Waiting does not help. Check the key, secret and certificate with medmost check."),
        "lost_webhooks": Label(
            "Every change waits for a poll. Check console.public_url, the proxy and the webhook secret."
        ),
        "outage": Label("Changes are queued and will be sent when the system responds."),
        "paused": Label("An operator paused sending. Changes are queued."),
        "proposed": Label("Another user must approve it."),
        "registry": REJECTED_ORGANIZATION_ADVICE,
        "stale": Label("This data has not been updated recently. Check the polling schedule and limits."),
        "template": Label("Documents wait until an administrator corrects the file and restarts medmost."),
        "unreadable_list": Label("Changes may be missing. Report the error to the system's administrator."),
    }
)
"""The recommended action for each type of problem."""

LOOKALIKE_LABELS: Final = Choices(
    {
        "hyphen": Label("another hyphen"),
        "latin": Label("Latin letters"),
        "space": Label("another space"),
    }
)
"""The differences that `formatting.subtle_differences` detects."""


def stage_name(stage: str, lang: Lang) -> str:
    """Return the display name of a stage, including its share of patients."""
    name, _, share = stage.partition(":")
    return STAGE_LABELS[lang].get(name, stage).format(share=share)


REASON_LABELS: Final[dict[str, Label]] = {
    reason: MessageLabel(rule.label.en) for reason, rule in RULES.items() if rule.label
}
HOLD_LABELS: Final = Choices(REASON_LABELS)
