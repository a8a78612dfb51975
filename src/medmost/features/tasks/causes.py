"""The causes of tasks, with the label, severity and next step of each."""

from __future__ import annotations

from typing import Final, NamedTuple

from medmost.domain.reasons import RULES, Reason
from medmost.i18n.choices import REASON_LABELS
from medmost.i18n.labels import Choices, Label

CRITICAL, SERIOUS, MINOR = SEVERITIES = ("critical", "serious", "minor")


class Cause(NamedTuple):
    """`page` is the list in which the items are handled. `advice` says who can do what."""

    label: Label
    severity: str
    code: str
    page: str
    advice: Label


def _review(name: str, code: str, advice: Label, page: str = "") -> dict[str, Cause]:
    """Return the cause for a reason, with the label and urgency from the table of reasons."""
    severity = CRITICAL if RULES[Reason(name)].urgent else SERIOUS
    return {name: Cause(REASON_LABELS[name], severity, code, page or f"/tasks?cause={name}", advice)}


_COMPARE: Final = Label("An operator compares the patient's details, and the clinic corrects the card.")
_REMOVE: Final = Label("Two records have the same key. Remove one.")
_AUTOMATIC: Final = Label(
    "The copy is withdrawn automatically. Check for a pause, a safety stop or an outage."
)
_REPLY: Final = Label("Check the record with the clinic and reply to the citizen.")
_CLINIC: Final = Label("Ask the clinic to correct the record. The task then closes automatically.")

CAUSES: Final = {
    **_review(
        "not_withdrawn",
        "MM-NOT-WITHDRAWN",
        Label("Ask the system's support to withdraw the copy, then confirm it on the record's page."),
    ),
    **_review("misplaced", "MM-LINK-NUMBER-REUSED", _COMPARE),
    "withdrawing": Cause(
        Label("a wrong or outdated copy awaits withdrawal"),
        CRITICAL,
        "",
        "/tasks?cause=withdrawing",
        _AUTOMATIC,
    ),
    **_review(
        "correction_held",
        "MM-CORRECTION-HELD",
        Label("The citizen may have read the old values. Fix the cause so that the correction is sent."),
    ),
    **_review(
        "quarantined",
        "MM-OTHER-PERSON",
        Label("The system returned another patient's data. Nothing is sent until you review it."),
        "/waiting?state=quarantined",
    ),
    "brake": Cause(
        Label("safety stop"),
        CRITICAL,
        "",
        "/brakes",
        Label("The affected changes are not sent until an operator reviews the stop."),
    ),
    "dead": Cause(
        Label("failed delivery"),
        CRITICAL,
        "MM-DELIVERY-DEAD",
        "/dead",
        Label("Not delivered within 72 hours. Retry or discard the delivery."),
    ),
    "drift": Cause(
        Label("field held"),
        CRITICAL,
        "",
        "/drift",
        Label("The format of a field has changed. Check the mapping."),
    ),
    **_review("disowned", "", _CLINIC),
    **_review("reassigned", "", _AUTOMATIC),
    **_review("identity", "MM-LINK-NUMBER-REUSED", _COMPARE),
    **_review("disputed", "", _REPLY, "/reports"),
    **_review("new_policy", "", Label("An operator decides on the record's page.")),
    **_review("orphaned", "", Label("An operator decides on the record's page.")),
    **_review("surplus", "MM-DUPLICATE", _REMOVE),
    **_review("duplicate", "MM-DUPLICATE", _REMOVE),
    "ambiguous": Cause(
        Label("held for review"),
        SERIOUS,
        "",
        "/waiting?state=ambiguous",
        Label("An operator decides on the record's page."),
    ),
    "refused": Cause(
        Label("rejected by the system", context="problem"),
        SERIOUS,
        "MM-REFUSED",
        "/waiting?state=refused",
        Label("The system rejected the record. See its response for the reason and fix the record."),
    ),
    "conflict": Cause(
        Label("conflict"), SERIOUS, "MM-CONFLICT", "/conflicts", Label("Choose the correct value.")
    ),
    "link": Cause(
        Label("a link is suspended"),
        SERIOUS,
        "MM-LINK-SUSPENDED",
        "/links?state=suspended",
        Label(
            "A consent officer checks the reason, then resumes or revokes the link, or obtains a new consent."
        ),
    ),
    "report": Cause(Label("citizens' reports await a reply"), SERIOUS, "", "/reports", _REPLY),
    "confirmed_error": Cause(
        Label("a reported error is confirmed but not corrected"),
        SERIOUS,
        "",
        "/reports?state=confirmed",
        _CLINIC,
    ),
    "invalid": Cause(
        Label("invalid data"),
        MINOR,
        "MM-INVALID",
        "/waiting?state=invalid",
        Label("Fix the record in its system. The new version is read automatically."),
    ),
    "insurance": Cause(
        Label("a policy differs from FERZL"),
        MINOR,
        "MM-FERZL-DIFFERS",
        "/waiting?state=insurance",
        Label(
            "Ask the policyholder which policy is in force and correct the record in EMIAS. "
            "Synchronization continues."
        ),
    ),
    "unsigned": Cause(
        Label("awaiting the doctor's signature"),
        MINOR,
        "",
        "/documents",
        Label("The doctor signs it under “My documents”."),
    ),
    "entry": Cause(Label("double entry differs"), MINOR, "", "/entries", Label("Choose the correct value.")),
    "foreign": Cause(
        Label("not in the source system"),
        MINOR,
        "",
        "/waiting?state=foreign",
        Label("Have the record entered in the source system, or deleted."),
    ),
}
"""By code, the most urgent first."""
GROUP_VISIT_ADVICE: Final = Label(
    "The record is correct, but medmost cannot show a group appointment. The clinic informs the participants."
)


def is_group_visit(detail: str) -> bool:
    """Return whether the detail of a cause names this limit of medmost, which no correction can remove."""
    return detail.endswith(" group")


CAUSE_LABELS: Final = Choices({name: cause.label for name, cause in CAUSES.items()})
CAUSE_ADVICE: Final = Choices({name: cause.advice for name, cause in CAUSES.items()})
SEVERITY_LABELS: Final = Choices(
    {
        "critical": Label("urgent"),
        "minor": Label("can wait"),
        "serious": Label("important"),
    }
)
