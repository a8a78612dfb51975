"""The causes of tasks: who must act on each, what to do, and what to request from a clinic."""

from collections.abc import Iterable
from enum import StrEnum, auto
from typing import Any, Final, NamedTuple

from medmost.auth.roles import RIGHTS, Role
from medmost.domain.consents.consent import Suspension
from medmost.domain.reasons import (
    CLINIC_FILE,
    FORMER_DOCTOR_CODE,
    MOVED_BOOKING,
    REPLACED_CANCELLATION,
    RULES,
    UNLINKED_REQUEST,
    UNNAMED_APPLICANT,
    UNSEEN_NOTE,
    UNSERVED_FILE,
    VIOLATION_CODE,
    Reason,
)
from medmost.domain.record import POLICY, Side
from medmost.domain.requests.progress import REQUEST
from medmost.domain.results.marks import RESULT
from medmost.domain.states import Loss
from medmost.features.daily_work.tasks.schemas import Task
from medmost.features.federal.documents.remd import error_table
from medmost.i18n.choices import REASON_LABELS
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang
from medmost.operations.rights import Right
from medmost.store.records import audit_findings

CRITICAL, SERIOUS, MINOR = SEVERITIES = ("critical", "serious", "minor")
REVIEW, REVIEW_SHOWN = REVIEWS = ("review", "review_shown")
"""The causes of records in doubt. The doubt itself is a value, so it is only in a keyed hash, the detail."""
UNREPORTED: Final = "unreported"
FINDING: Final = audit_findings.CAUSE


class Party(StrEnum):
    OPERATOR = auto()
    SHIFT_LEAD = auto()
    CONSENT_OFFICER = auto()
    REGISTRAR = auto()
    CLINIC = auto()
    PORTAL = auto()


PARTY_RIGHTS: Final[dict[str, Right]] = {
    Party.OPERATOR: Right.WORK,
    Party.SHIFT_LEAD: Right.SETTINGS,
    Party.CONSENT_OFFICER: Right.LINKS,
    Party.REGISTRAR: Right.JUDGE,
    Party.CLINIC: Right.WORK,  # an operator writes the letter
    Party.PORTAL: Right.WORK,
}


class Cause(NamedTuple):
    """A cause of tasks.

    Attributes:
        advice: Who can do what.
        severity: The minimum. A task is serious if a citizen is missing a record, and critical if Gosuslugi
            displays a wrong copy.
        hides: Whether the cause can keep a record from its citizen.
        request: What a letter asks its recipient to do, or None if only staff can act.
        command: The command that does the same as the task's page.
        page: The page of a cause that has no records.
    """

    label: Label
    code: str
    advice: Label
    party: Party = Party.OPERATOR
    severity: str = MINOR
    hides: bool = True
    request: Label | None = None
    command: str = ""
    page: str = ""


def _review(name: str, code: str, advice: Label, **options: Any) -> dict[str, Cause]:
    """Return the cause for a reason, with the label and urgency from the table of reasons."""
    if RULES[Reason(name)].urgent:
        options["severity"] = CRITICAL
    return {name: Cause(REASON_LABELS[name], code, advice, **options)}


_COMPARE: Final = Label(
    "Compare the patient's details. Have the clinic correct the card, or confirm that it is the same person."
)
_REMOVE: Final = Label("Have the duplicate deleted in its system, then check again.")
_AUTOMATIC: Final = Label(
    "The copy is withdrawn automatically. Check for a pause, a safety stop or an outage. "
    "At the stage observe, nothing is withdrawn. In a trial, staff must remove the records that they entered."
)
_REVIEW: Final = Label(
    "An operator or a shift lead reads each record under “Reviews”, and releases or withholds it."
)
_NO_REPORT: Final = Label(
    "A report can restrict its values. If the laboratory never issues reports for these values, add "
    "“fhir: {standalone_observations: true}” to the system file."
)
_REPLY: Final = Label("Check the record with the clinic and reply to the citizen.")
_CLINIC: Final = Label("Ask the clinic to correct the record. The task then closes automatically.")
_CONFIRM_PATIENT: Final = Label(
    "Check the patient's details against their documents. Correct the card, or confirm that it is correct."
)
_DELETE_DUPLICATE: Final = Label("These records have a duplicate. Delete the redundant record.")

CAUSES: Final = {
    **_review(
        "not_withdrawn",
        "MM-NOT-WITHDRAWN",
        Label("Ask the system's support to withdraw the copy, then confirm the withdrawal."),
        party=Party.PORTAL,
        request=Label("These copies are wrong or outdated. Remove them from the citizens' accounts."),
        command="records release --withdrawn",
    ),
    **_review("misplaced", "MM-LINK-NUMBER-REUSED", _COMPARE, request=_CONFIRM_PATIENT),
    **_review(
        "other_snils",
        "",
        Label(
            "Have the clinic check each card's SNILS, and then check the records again. If the SNILS still "
            "differs, the document gets a letter to REMD's operator, and its doctor signs a new one."
        ),
        request=_CONFIRM_PATIENT,
        command="records release",
    ),
    "withdrawing": Cause(
        Label("a wrong or outdated copy awaits withdrawal"), "", _AUTOMATIC, severity=CRITICAL
    ),
    **_review(
        "discarded",
        "MM-DELIVERY-DEAD",
        Label(
            "The record is not sent until it changes or you check it again. If its copy was removed, the "
            "citizen may have read outdated values."
        ),
    ),
    **_review(
        "correction_held",
        "MM-CORRECTION-HELD",
        Label("The citizen may have read the old values. Fix the cause so that the correction is sent."),
        party=Party.CLINIC,
        request=Label(
            "The corrected version could not be sent, and the patient may have read the previous one. "
            "Contact the patient, and fix the record."
        ),
    ),
    **_review(
        "quarantined",
        "MM-OTHER-PERSON",
        Label(
            "The system returned another patient's data. Inform the security officer. Accept the new details "
            "only after the clinic has confirmed them."
        ),
        request=_CONFIRM_PATIENT,
        command="records release",
    ),
    "brake": Cause(
        Label("safety stop"),
        "",
        Label("The affected changes are not sent until an operator reviews the stop."),
        severity=CRITICAL,
        command="safety-stops release",
        page="/brakes",
    ),
    "dead": Cause(
        Label("failed delivery"),
        "MM-DELIVERY-DEAD",
        Label("Not delivered within 72 hours. Retry or discard the delivery."),
        severity=CRITICAL,
        command="failed-deliveries retry",
    ),
    FINDING: Cause(
        Label("an audit found a difference"),
        "MM-AUDIT-APART",
        Label(
            "A shift lead reviews the planned repair and starts it. If no repair is planned, have the record "
            "corrected in its system, and run an audit."
        ),
        Party.SHIFT_LEAD,
        SERIOUS,
        command="audit --repair",
    ),
    "paper_recipients": Cause(
        Label("new records are waiting, because paper consents do not cover REMD"),
        "MM-LINK-RECIPIENT",
        Label(
            "If your paper consent form names REMD as a recipient, add it to this list under [legal] in "
            'medmost.toml, and restart medmost: paper_recipients = ["remd"]. If the form does not name REMD, '
            "ask the citizens to accept the current consent at /link."
        ),
        Party.SHIFT_LEAD,
        CRITICAL,
    ),
    "account": Cause(
        Label("new records are waiting, because paper consents have no ESIA account number"),
        "MM-LINK-ACCOUNT",
        Label(
            "The exchange API needs the account. Import these consents again with the column oid, or ask the "
            "citizens to sign in at /link."
        ),
        Party.CONSENT_OFFICER,
        SERIOUS,
    ),
    REVIEW_SHOWN: Cause(Label("records with a copy await a review"), "", _REVIEW, severity=CRITICAL),
    REVIEW: Cause(Label("records await a review"), "", _REVIEW, severity=SERIOUS),
    UNREPORTED: Cause(
        Label("laboratory values have had no report for over a day"),
        "",
        _NO_REPORT,
        Party.SHIFT_LEAD,
        SERIOUS,
    ),
    "labels": Cause(
        Label("new records are waiting, because labels cannot be read"),
        "",
        Label(
            "The clinic system no longer returns a field that restricts records. Ask the clinic to restore "
            "it, or correct the mapping. If the clinic confirms that its staff removed the restrictions, end "
            "the hold under “Format changes”: the waiting records and those that lost a restriction are "
            "then published."
        ),
        Party.SHIFT_LEAD,
        CRITICAL,
        command="mapping drift",
        page="/drift",
    ),
    "drift": Cause(
        Label("field held"),
        "",
        Label(
            "The format of a field may have changed, so check the mapping. Staff may also have cleared these "
            "values or released restricted records themselves. If the clinic confirms that, end the hold "
            "under “Format changes”. Their edits are then delivered."
        ),
        Party.SHIFT_LEAD,
        CRITICAL,
        command="mapping drift",
        page="/drift",
    ),
    **_review(
        "disowned",
        "",
        _CLINIC,
        party=Party.CLINIC,
        severity=SERIOUS,
        hides=False,
        request=Label("These records belong to another person. Move them to that patient, or delete them."),
    ),
    **_review("reassigned", "", _AUTOMATIC),
    **_review(
        "identity", "MM-LINK-NUMBER-REUSED", _COMPARE, request=_CONFIRM_PATIENT, command="records release"
    ),
    **_review(
        "disputed",
        "",
        Label(
            "Gosuslugi still shows a delivered record until the report is confirmed. "
            "Check the record with the clinic today and reply to the citizen."
        ),
        hides=False,
        request=Label("The patient reports that these records are not theirs. Tell us whose they are."),
    ),
    **_review(
        "new_policy",
        "MM-NEW-POLICY",
        Label("Compare the patient's details, and decide whether the link applies to this policy."),
        severity=SERIOUS,
        request=_CONFIRM_PATIENT,
        command="link follow",
    ),
    **_review(
        "write_not_shown",
        "MM-WRITE-NOT-SHOWN",
        Label(
            "Ask the clinic whether it has the citizen's change. If it was lost, an audit with repair sends "
            "it again. If the clinic has undone it, release the record with the command."
        ),
        party=Party.CLINIC,
        request=Label("Your system accepted a change to these records but does not show it. Tell us why."),
        command="records release",
    ),
    **_review(
        "went_back",
        "MM-WENT-BACK",
        Label(
            "The clinic's system returns an earlier version, probably after a restore from a backup. "
            "Gosuslugi is unchanged. Have the clinic enter the lost change again, and follow “Recovering "
            "from data loss”. If the earlier version is correct, release the record with the command."
        ),
        party=Party.CLINIC,
        request=Label(
            "Your system has lost changes to these records. Enter each change again before you edit the "
            "record in any other way, because a saved record is published. If the system was restored from "
            "a backup, tell us the time of that backup."
        ),
        hides=False,
        command="records release",
    ),
    **_review(
        "moved_value",
        "",
        Label(
            "If the system has changed its format, correct the mapping and check the record again. If staff "
            "have corrected the value's type, release the record with the command to clear the value."
        ),
        hides=False,
        command="records release",
    ),
    **_review(
        "unread_change",
        "",
        Label("Correct the mapping of the held field. These records are then read again."),
        hides=False,
    ),
    **_review(
        "unknown_id",
        "",
        Label(
            "Ask the clinic whether these records are deleted, closed to medmost or damaged. If its system "
            "responds in this way only for deleted records, add the response to read.gone in the system file."
        ),
        party=Party.CLINIC,
        request=Label("Your system no longer returns these records. Tell us whether they were deleted."),
        hides=False,
    ),
    **_review(
        "orphaned",
        "",
        Label(
            "Find out whether the source record was deleted or replaced, for example during a restore. If it "
            "was, have this copy deleted, and the task closes. If the copy is correct, run “medmost records "
            "release --pair ID”. For a visit or a request, that creates the missing record from the copy."
        ),
        command="records release",
    ),
    **_review(
        "lost_booking",
        "",
        Label(
            "The citizen sees the original booking, and cannot cancel it on the portal. Have the clinic call "
            "the patient, and then run “medmost records release --pair ID”. Otherwise, the task closes after "
            "the day of the visit."
        ),
        request=Label(
            "These visits were booked on Gosuslugi, which no longer shows their moves or cancellations. Call "
            "each patient, confirm the visit's time or its cancellation, and ask them to make any further "
            "change through the clinic."
        ),
        hides=False,
        command="records release",
    ),
    **_review("surplus", "MM-DUPLICATE", _REMOVE, request=_DELETE_DUPLICATE),
    **_review("duplicate", "MM-DUPLICATE", _REMOVE, request=_DELETE_DUPLICATE),
    "ambiguous": Cause(Label("held for review"), "", Label("An operator decides on the record's page.")),
    "refused": Cause(
        Label("rejected by the system", context="problem"),
        "MM-REFUSED",
        Label("The system rejected the record. See its response for the reason and fix the record."),
        Party.CLINIC,
        request=Label("Gosuslugi rejected these records. Correct them, and they will be sent again."),
    ),
    "conflict": Cause(
        Label("conflict"),
        "MM-CONFLICT",
        Label("Choose the correct value."),
        request=Label("The two systems have different values. Tell us which one is correct."),
        command="conflicts resolve",
    ),
    "link": Cause(
        Label("a link is suspended"),
        "MM-LINK-SUSPENDED",
        Label(
            "A consent officer checks the reason, then resumes or revokes the link, or obtains a new consent."
        ),
        Party.CONSENT_OFFICER,
        SERIOUS,
        request=_CONFIRM_PATIENT,
        command="link confirm",
    ),
    "report": Cause(
        Label("citizens' reports await a reply"),
        "",
        _REPLY,
        severity=SERIOUS,
        hides=False,
        request=Label("The patient reports an error. Tell us whether the record is correct."),
    ),
    "confirmed_error": Cause(
        Label("a reported error is confirmed but not corrected"),
        "",
        _CLINIC,
        Party.CLINIC,
        SERIOUS,
        hides=False,
        request=Label("The patient reported an error, and it is confirmed. Correct the record."),
    ),
    MOVED_BOOKING: Cause(
        Label("the clinic must call the patient about a moved visit"),
        "",
        Label(
            "Gosuslugi cannot show a new time or address, so it shows the booking as canceled. Have the "
            "clinic call the patient, and then dismiss the record. The task also closes when the visit has "
            "passed or is canceled."
        ),
        severity=SERIOUS,
        hides=False,
        request=Label(
            "You have moved these visits, which were booked on Gosuslugi. The portal cannot show that, so "
            "call each patient, and confirm the new time and address."
        ),
    ),
    REPLACED_CANCELLATION: Cause(
        Label("the clinic's decision has replaced the citizen's cancellation"),
        "",
        Label(
            "The citizen canceled the request before seeing the decision, and the decision stands. Tell the "
            "clinic, and then dismiss the record. The task also closes if the clinic takes the decision back."
        ),
        severity=SERIOUS,
        hides=False,
        request=Label(
            "The applicants canceled these requests before they saw your decision, which Gosuslugi now "
            "shows. Ask each applicant whether the decision should stand, and change the status if not."
        ),
    ),
    UNNAMED_APPLICANT: Cause(
        Label("the clinic was not told that another account may have applied"),
        "",
        Label(
            "The clinic's system rejects the applicant's account, so the request was sent without it. Have "
            "the clerk check the applicant's authority before commenting, and then dismiss the request."
        ),
        severity=SERIOUS,
        hides=False,
        request=Label(
            "Somebody other than the patient may have submitted these requests, and will read your comments. "
            "Check each applicant's authority first."
        ),
    ),
    "invalid": Cause(
        Label("invalid data"),
        "MM-INVALID",
        Label("Have the record corrected in its system. If the value is valid, change the field mapping."),
        Party.CLINIC,
        request=Label("Correct these values, and the records will be sent automatically."),
    ),
    "insurance": Cause(
        Label("a policy differs from FERZL"),
        "MM-FERZL-DIFFERS",
        Label(
            "Ask the policyholder which policy is in force and correct the record in EMIAS. "
            "Synchronization continues."
        ),
        Party.CLINIC,
        hides=False,
        request=Label("Ask the patient which policy is in force, and correct the card."),
    ),
    "defaults": Cause(
        Label("documents await the confirmation of assumed values"),
        "",
        Label(
            "These documents would state values that the records lack: a first visit, outpatient care or "
            "payment by OMS. If they are correct, add “defaults_confirmed = true” under [gosuslugi.remd] in "
            "systems.toml. Otherwise, copy assumed.xml to documents/ and edit it. Then restart medmost."
        ),
        Party.SHIFT_LEAD,
        SERIOUS,
    ),
    "rules": Cause(
        Label("documents await the ministry's package of rules"),
        "",
        Label(
            "Their edition is not verified, so they are signed only after they pass its rules, and the "
            "package is missing or unusable. Run “medmost documents check” for the reason. For vaccinations, "
            "install the package with “medmost documents vaccinations ARCHIVE”."
        ),
        Party.SHIFT_LEAD,
        SERIOUS,
    ),
    "last_read": Cause(
        Label("a signed document waits because its record cannot be read"),
        "",
        Label(
            "medmost reads a record and its patient's card again before it registers a document, and this "
            "has failed for an hour. The document is registered as soon as both can be read."
        ),
        Party.CLINIC,
        SERIOUS,
        request=Label("Let medmost read these records and their patients' cards again."),
    ),
    UNSERVED_FILE: Cause(
        Label("the document cannot be opened until its new version is signed"),
        "",
        Label(
            "The registered file has a note on the specimen that is no longer shown. The doctor signs the "
            "version without it under “My documents”."
        ),
        Party.CLINIC,
        request=Label("Ask the doctor to sign these documents under “My documents”."),
    ),
    "doctor_absent": Cause(
        Label("the doctor of a booked visit is on leave or has left"),
        "",
        Label(
            "Ask the clinic to call these patients. The task closes when the visits are moved or canceled."
        ),
        Party.CLINIC,
        SERIOUS,
        hides=False,
        request=Label(
            "These visits were booked on Gosuslugi, and their doctor is on leave or has left. Call the "
            "patients, and move or cancel the visits."
        ),
    ),
    "unsigned": Cause(
        Label("awaiting the doctor's signature"),
        "",
        Label("The doctor signs it under “My documents”."),
        Party.CLINIC,
        request=Label("Ask the doctor to sign these documents under “My documents”."),
    ),
    UNSEEN_NOTE: Cause(
        Label("a note on the specimen has changed, and the citizen cannot see it"),
        "",
        Label(
            "Ask the laboratory whether the note affects the result. If it does, have the report corrected. "
            "Then dismiss the record. Its copy stays on display."
        ),
        hides=False,
        request=Label(
            "A note on the specimen was added or changed after these results were published, and the "
            "patient cannot see it. If it affects a result, correct the report."
        ),
    ),
    UNLINKED_REQUEST: Cause(
        Label("requests or decisions are not delivered, because the patient has no link"),
        "MM-LINK-REQUESTS",
        Label(
            "Set legal.request_basis and restart medmost to forward them. If it is set, check the rollout "
            "stage, and that the patient's policy describes the same person in both systems. If staff answer "
            "these requests in another way, dismiss them."
        ),
        hides=False,
    ),
    CLINIC_FILE: Cause(
        Label("a file that the clinic added to a request is not delivered"),
        "",
        Label(
            "The file stays in the clinic's request, but medmost cannot send it to Gosuslugi. Have the "
            "clinic give it to the applicant in another way, and then dismiss the request."
        ),
        hides=False,
        request=Label(
            "Applicants do not receive the files that you add to requests. Send them in another way."
        ),
    ),
    "entry": Cause(
        Label("double entry differs"),
        "",
        Label("Choose the correct value."),
        Party.REGISTRAR,
        command="entries judge",
        page="/entries",
    ),
    "foreign": Cause(
        Label("not in the source system"),
        "",
        Label("Have the record entered in the source system or deleted, or accept it as it is."),
        hides=False,
    ),
}
"""By code, the most urgent first."""
FLAGGED: Final = {
    UNSEEN_NOTE: RESULT,
    REPLACED_CANCELLATION: REQUEST,
    UNNAMED_APPLICANT: REQUEST,
    MOVED_BOOKING: "visit",
}
"""The causes that are flags of a pair, which a dismissal clears. The other causes are accepted instead."""
DISMISSIBLE: Final = FLAGGED | {UNLINKED_REQUEST: REQUEST, CLINIC_FILE: REQUEST}
"""The causes that an operator dismisses without a reason, with their data types."""
FORMER_DOCTOR: Final = f"{Side.GOSUSLUGI} {FORMER_DOCTOR_CODE}"
"""The detail of the only rejection that can be dismissed. Its record is correct, but nobody can sign it."""
CAUSE_LABELS: Final = Choices({name: cause.label for name, cause in CAUSES.items()})
CAUSE_ADVICE: Final = Choices({name: cause.advice for name, cause in CAUSES.items()})
LOSS_LABELS: Final = Choices(
    {
        Loss.DELETION: Label("the clinic has lost the record's deletion"),
        Loss.RESTRICTION: Label("the clinic has lost a restriction"),
        Loss.PATIENT: Label("the clinic has lost the record's move to another patient"),
        Loss.CORRECTION: Label("the clinic has lost a correction"),
        Loss.CHANGE: Label("the clinic has lost a move, cancellation or edit"),
    }
)
"""The labels for the detail of the cause `went_back`."""
REMD_WITHDRAWAL: Final = "remd_withdrawal"
REMD_DOCTOR: Final = "remd_doctor"
REMD_SIGNATURE: Final = "remd_signature"
SHARED_NUMBER: Final = "shared_number"
LETTER_REQUESTS: Final = Choices(
    {name: cause.request for name, cause in CAUSES.items() if cause.request}
    | {
        REMD_WITHDRAWAL: Label("To the REMD operator: these documents are wrong or outdated. Withdraw them."),
        SHARED_NUMBER: Label(
            "Another card has the same policy number. A likely cause is a newborn who is registered with the "
            "mother's policy. If the cards describe different people, keep both, and enter each person's own "
            "number. Merge the cards only if they describe one person."
        ),
        REMD_SIGNATURE: Label(
            "REMD keeps rejecting the doctor's signature. Have the doctor's certificate checked or replaced, "
            "and tell us, so that we can return the documents for signing."
        ),
        REMD_DOCTOR: Label(
            "REMD rejected the doctor's details. Compare them with FRMR. "
            "If you correct FRMR, tell us, so that we can send the documents again."
        ),
    }
)
SEVERITY_LABELS: Final = Choices(
    {
        "critical": Label("urgent"),
        "minor": Label("can wait"),
        "serious": Label("important"),
    }
)
PARTY_LABELS: Final = Choices(
    {
        Party.OPERATOR: Label("operator"),
        Party.SHIFT_LEAD: Label("shift lead"),
        Party.CONSENT_OFFICER: Label("consent officer"),
        Party.REGISTRAR: Label("clerk"),
        Party.CLINIC: Label("clinic"),
        Party.PORTAL: Label("Gosuslugi support"),
    }
)
GROUP_VISIT_ADVICE: Final = Label(
    "The record is correct, but medmost cannot show a group appointment. The clinic informs the participants."
)
FORMER_DOCTOR_TITLE: Final = Label("the doctor has left and cannot sign")
FORMER_DOCTOR_ADVICE: Final = Label(
    "These documents are not sent unless the clinic names another doctor in the record. If the doctor still "
    "works there, have the clinic correct the position, and check the records again. Otherwise, dismiss them."
)
OTHER_ZONE_TITLE: Final = Label("visits or slots are in another time zone")
OTHER_ZONE_ADVICE: Final = Label(
    "Citizens see Moscow time without a zone. If all clinics of this system are in Moscow's zone, add "
    "“time_zone: Europe/Moscow” to its system file and restart medmost. The records are then sent. Clinics "
    "in other zones are not supported and must not add this line, or their patients will see the wrong hour."
)
SHARED_NUMBER_ADVICE: Final = Label(
    "Two cards have had the same policy number. A likely cause is a newborn who is registered with the "
    "mother's policy. Have the clinic enter each person's own number, or merge the cards if they describe "
    "one person. Then check again, and have a consent officer resume the suspended link."
)
REMD_ADVICE: Final = {
    error_table.DICTIONARY: Label(
        "An administrator loads the dictionary that the response names with “medmost dictionaries load”. The "
        "documents that need it then return to their doctors automatically."
    ),
    error_table.VERSION: Label(
        "REMD does not accept this version. Ask the REMD operator to withdraw or replace the earlier "
        "document. If the number was only taken, check the record again to create the next version."
    ),
    error_table.CERTIFICATE: Label(
        "REMD rejects the organization's signature only on these documents. An administrator finds the cause "
        "in the response. Then check the records again. The doctors' signatures remain valid."
    ),
    error_table.ORGANIZATION: Label(
        "REMD rejects the organization only in these documents. An administrator compares the response with "
        "its registration. Then check the records again. The doctors' signatures remain valid."
    ),
    error_table.OTHER: Label(
        "The clinic cannot correct this error. An administrator follows the response, or asks the REMD "
        "operator. Then check the records again. An unchanged document needs no new signature."
    ),
    VIOLATION_CODE: Label(
        "The document violates the ministry's rules. An administrator runs “medmost documents check”, and "
        "corrects the template or the package, or has the clinic correct the value that the rule names. The "
        "documents then go to their doctors automatically."
    ),
}
"""The advice for each rejected document that only an administrator can resolve."""
_OTHER_HOLDER_ADVICE: Final = Label(
    "If a newborn's card has the mother's policy number, do not revoke her link. Resume it after the child's "
    "card has its own number."
)
_REASSIGNED_VISIT_ADVICE: Final = Label(
    "If the visit also has a conflict, resolve that in favor of the clinic's system to close this task. A "
    "booking that was canceled through FER cannot be restored. If the move was a mistake, tell the citizen."
)


def advice_for(task: Task, lang: Lang) -> list[str]:
    """Return the advice for a task's causes."""
    if is_group_visit(task.detail):
        return [GROUP_VISIT_ADVICE.text(lang)]
    if task.detail == FORMER_DOCTOR:
        return [FORMER_DOCTOR_ADVICE.text(lang)]
    if is_other_zone(task.detail):
        return [OTHER_ZONE_ADVICE.text(lang)]
    if awaits_resource(task.cause, task.detail):
        return [_NO_REPORT.text(lang)]
    if is_shared_number(task.cause, task.kind):
        return [SHARED_NUMBER_ADVICE.text(lang)]
    if code := administrator_rejection(task.cause, task.detail):
        own = [CAUSE_ADVICE[lang][task.cause]] if task.cause == "correction_held" else []
        return [REMD_ADVICE[code].text(lang), *own]
    if task.cause in REVIEWS:
        return list(filter(None, [_REVIEW.text(lang), task.description.get(lang)]))
    advice = list(dict.fromkeys(CAUSE_ADVICE[lang][cause] for cause in task.causes))
    if "link" in task.causes and task.detail in ("", Suspension.OTHER_PERSON):
        advice.append(_OTHER_HOLDER_ADVICE.text(lang))
    if (task.cause, task.kind) == ("reassigned", "visit"):
        advice.insert(0, _REASSIGNED_VISIT_ADVICE.text(lang))
    return advice


def administrator_rejection(cause: str, detail: str) -> str:
    """Return the key in `REMD_ADVICE` of a rejection that the clinic cannot resolve, or an empty string."""
    side, __, code = detail.partition(" ")
    is_rejection = cause in ("refused", "correction_held") and side == Side.GOSUSLUGI
    if not is_rejection:
        return ""
    return code if code in REMD_ADVICE else error_table.administrator_code(code)


def is_shared_number(cause: str, kind: str) -> bool:
    """Return whether a cause is about cards with one policy number, which may describe different people."""
    return cause == Reason.DUPLICATE and kind == POLICY


def awaits_resource(cause: str, detail: str) -> bool:
    """Return whether records wait for a FHIR report that may restrict them. They need no correction."""
    return cause == "invalid" and detail.endswith(" no_report")


def is_group_visit(detail: str) -> bool:
    """Return whether the detail of a cause names this limit of medmost, which no correction can remove."""
    return detail.endswith(" group")


def is_other_zone(detail: str) -> bool:
    """Return whether the detail of a cause names a start outside Moscow's time zone."""
    return detail.endswith(" zone")


def can_work_on(role: Role, parties: Iterable[str]) -> bool:
    """Return whether a role can open a task and act for any of its parties."""
    return Right.RECORDS in RIGHTS[role] and any(PARTY_RIGHTS[party] in RIGHTS[role] for party in parties)


def is_for(role: Role, parties: Iterable[str]) -> bool:
    """Return whether a role can act for any of these parties. A role that can never act sees every task."""
    rights = RIGHTS[role] & set(PARTY_RIGHTS.values())
    return not rights or any(PARTY_RIGHTS[party] in rights for party in parties)
