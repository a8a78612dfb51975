"""The reasons why a citizen does not see a record, and who can do what about each."""

from typing import Final

from msgspec.structs import replace

from medmost.features.daily_work.patients.schemas import Explanation
from medmost.features.daily_work.tasks.causes import (
    CAUSES,
    GROUP_VISIT_ADVICE,
    OTHER_ZONE_ADVICE,
    OTHER_ZONE_TITLE,
    Party,
)
from medmost.i18n.choices import REJECTED_ORGANIZATION_ADVICE
from medmost.i18n.labels import Choices, Label

_CONSENT: Final = Label(
    "The citizen can consent at your /link address, or on paper through a consent officer."
)
_AUTOMATIC: Final = Label("No action is needed. Sending continues automatically.")
_CORRECTION: Final = Label("An operator asks the clinic to correct the record, which is then sent again.")
CORRECTION_ADVICE: Final = {
    Party.PORTAL: Label("An operator asks the support of Gosuslugi to correct the record."),
    Party.SHIFT_LEAD: Label("A shift lead removes the cause, as the record's task describes."),
    Party.OPERATOR: Label("An operator decides in the record's task."),
}
"""The advice for an invalid or rejected record that the clinic cannot correct, by the party that can."""
_COPY: Final = Label("The citizen can request the record at the clinic.")
_ASK_SUPPORT: Final = Label(
    "Sending is retried. An operator sends the error on the record's page to the system's support."
)
_EXPLANATIONS: Final = {
    **{name: (cause.label, cause.advice) for name, cause in CAUSES.items()},
    "invalid": (CAUSES["invalid"].label, _CORRECTION),
    "group_visit": (Label("a group appointment"), GROUP_VISIT_ADVICE),
    "other_zone": (OTHER_ZONE_TITLE, OTHER_ZONE_ADVICE),
    "refused": (CAUSES["refused"].label, _CORRECTION),
    "conflict": (CAUSES["conflict"].label, Label("An operator decides on the record's page.")),
    "never_linked": (Label("the policy has never been linked"), _CONSENT),
    "erased": (Label("the patient's data was erased, except the IDs and times of upcoming visits"), _CONSENT),
    "withdrawn": (Label("the consent was withdrawn"), _CONSENT),
    "consent_ended": (Label("the consent is no longer valid"), _CONSENT),
    "uncovered": (
        Label("the consent does not cover this data type or its recipient"),
        Label("The citizen can accept the current consent at your /link address."),
    ),
    "link_refused": (Label("the link was rejected"), _CONSENT),
    "link_waiting": (Label("the link awaits verification in EMIAS"), _AUTOMATIC),
    "suspended": (Label("a link is suspended"), Label("A consent officer reviews it under “Consents”.")),
    "paused": (
        Label("sending is paused, or a safety stop or field hold applies"),
        Label("An operator can end a pause or safety stop. A shift lead can end a field hold."),
    ),
    "waiting": (
        Label("the rollout stage does not include this record yet"),
        Label("A shift lead can advance the rollout stage."),
    ),
    "coming": (Label("queued for sending"), _AUTOMATIC),
    "parent": (
        Label("the policy or another related record must be sent first"),
        Label("An operator checks why that record is held."),
    ),
    "delayed": (Label("a system is not responding"), _AUTOMATIC),
    "failing": (Label("the system responds to this record with an error"), _ASK_SUPPORT),
    "failing_correction": (Label("the system responds to the correction with an error"), _ASK_SUPPORT),
    "registry": (Label("awaiting registration in REMD"), _AUTOMATIC),
    "rejected_organization": (Label("REMD rejects the clinic's documents"), REJECTED_ORGANIZATION_ADVICE),
    "no_remd_address": (
        Label("the REMD address is not configured"),
        Label("An administrator sets gosuslugi.remd.url in systems.toml, and restarts medmost."),
    ),
    "not_final": (
        Label("the result is preliminary or canceled"),
        Label("It is sent after the clinic issues a final result."),
    ),
    "hidden": (Label("registered in REMD, but Gosuslugi hides this edition"), _COPY),
    "moved": (
        Label("the visit was moved, so Gosuslugi shows it as canceled"),
        Label("The clinic tells the patient the new time."),
    ),
    "not_booked": (Label("the visit was not booked through Gosuslugi"), _COPY),
    "clinic_only": (Label("the channel does not send this record"), _COPY),
    "not_connected": (Label("the clinic is not connected"), _COPY),
    "recalled": (
        Label("canceled before it was sent"),
        Label("It is sent only if the clinic issues it again."),
    ),
    "horizon": (Label("older than the history horizon"), _COPY),
    "restricted": (
        Label("withheld from the patient: restricted by the clinic, or to be communicated in person"),
        Label("Only the clinic can disclose it. Do not tell the citizen its contents."),
    ),
}
IN_REVIEW: Final = Label("withheld from the patient because of a doubt: see “Reviews”")
BY_NAME: Final = Label(
    "withheld from the patient: its text names a test that a doctor must communicate in person"
)
VISIBLE_LABELS: Final = Choices(
    {
        "yes": Label("visible"),
        "no": Label("not visible"),
        "previous": Label("visible, may be outdated"),
        "notice": Label("correction notice"),
        "wrong": Label("wrong copy"),
    }
)


def explanation(code: str, since: float | None = None, *, advice: Label | None = None) -> Explanation:
    """Return the explanation of a cause. `advice` replaces its usual advice."""
    label, usual_advice = _EXPLANATIONS[code]
    text, todo = ({"ru": item.text("ru"), "en": item.text("en")} for item in (label, advice or usual_advice))
    return Explanation(code, text, todo, since)


def restricted_for(label: Label, since: float | None) -> Explanation:
    """Return the explanation `restricted` with a reason that needs access to values."""
    text = {"ru": label.text("ru"), "en": label.text("en")}
    return replace(explanation("restricted", since), text=text)


def page_of(code: str) -> str:
    """Return the page on which staff can end a cause, or an empty string if no action is needed."""
    pages = {
        "suspended": "/tasks?cause=link",
        "failing_correction": "/tasks?cause=outdated",
        "unsigned": "/documents",
        "rejected_organization": "/documents?state=signed",
        "other_zone": "/tasks?cause=invalid",
        "paused": "/stages",
        "waiting": "/stages",
    }
    pages |= {"parent": "/tasks?kind=policy", "delayed": "/systems", "no_remd_address": "/systems"}
    return pages.get(code, f"/tasks?cause={code}" if code in CAUSES else "")
