"""Labels for the citizen's pages."""

from typing import Final

from medmost.i18n.labels import Choices, CitizenLabel

POLICY_STATE_LABELS: Final = Choices(
    {
        "adult": CitizenLabel("the patient's own consent is required"),
        "ended": CitizenLabel("the representative's consent has ended"),
        "expired": CitizenLabel("the consent has expired"),
        "free": CitizenLabel("not linked"),
        "own_consent": CitizenLabel("managed by the patient"),
        "linked": CitizenLabel("linked"),
        "other": CitizenLabel("another policy of this person is linked"),
        "suspended": CitizenLabel("sending is suspended"),
        "too_young": CitizenLabel("a representative's consent is required"),
        "unmatched": CitizenLabel("linked, records not shown"),
        "unverified": CitizenLabel("not verified by Gosuslugi"),
        "withdrawn": CitizenLabel("the consent was withdrawn"),
    }
)

POLICY_HELP_LABELS: Final = Choices(
    {
        "adult": CitizenLabel("This person is an adult and must consent from their own Gosuslugi account."),
        "ended": CitizenLabel(
            "The patient has reached the age at which their own consent is required, so sending has "
            "stopped. To resume it, the patient must log in with their own Gosuslugi account and "
            "consent."
        ),
        "expired": CitizenLabel(
            "The consent has expired, so sending has stopped. To resume it, consent again."
        ),
        "withdrawn": CitizenLabel(
            "The clinic has recorded the withdrawal of the paper consent, so sending has stopped. To resume "
            "it, consent again."
        ),
        "own_consent": CitizenLabel("This person manages their consent from their own Gosuslugi account."),
        "free": CitizenLabel("The policy is not linked, so no medical records are shown here."),
        "other": CitizenLabel(
            "Only one policy per person can be linked at a time. To link this one, unlink the other first."
        ),
        "suspended": CitizenLabel(
            "The details of this policy are being checked. Until the check is complete, no records "
            "are sent or shown. Contact support if you have questions."
        ),
        "too_young": CitizenLabel(
            "A parent or another legal representative must consent for a child from their own "
            "Gosuslugi account."
        ),
        "unmatched": CitizenLabel(
            "The consent is in effect, but the records are not shown here, because the details at Gosuslugi "
            "could not be matched with the clinic's card. To see the records, ask the clinic to check the "
            "policy number, SNILS, birth date and first name on the card."
        ),
        "unverified": CitizenLabel(
            "A child's policy can be linked only after Gosuslugi has verified it. Check its number in your "
            "account."
        ),
    }
)
"""The explanation of each policy state other than `linked`."""

DONE_LABELS: Final = Choices(
    {
        "error": CitizenLabel("Your report has been sent. The reply will appear on this page."),
        "linked": CitizenLabel(
            "Done: the policy is linked. The status of each record is shown under “Records sent”."
        ),
        "not_mine": CitizenLabel(
            "Your report has been sent. The record is hidden on this site and is no longer sent. The reply "
            "will appear on this page."
        ),
        "withdrawn": CitizenLabel(
            "The policy is unlinked and your consent is withdrawn. Medical records are no longer sent under "
            "it, but policy data is still processed."
        ),
    }
)
"""The confirmations of a citizen's actions."""

CONSEQUENCE_LABELS: Final = Choices(
    {
        "stops": CitizenLabel("What stops"),
        "continues": CitizenLabel("What continues"),
        "retained": CitizenLabel("What is retained"),
    }
)

SENT_KIND_LABELS: Final = Choices(
    {
        "request": CitizenLabel(
            "Requests: those you submit on Gosuslugi are sent to EMIAS, and their status and replies "
            "are sent back."
        ),
        "result": CitizenLabel("Test results: sent to Gosuslugi when the clinic issues them."),
        "result_remd": CitizenLabel(
            "Test results: sent to REMD after the doctor signs them. Gosuslugi decides which "
            "documents from REMD it shows."
        ),
        "vaccination": CitizenLabel("Vaccinations: sent to Gosuslugi."),
        "vaccination_none": CitizenLabel(
            "Vaccinations: not sent yet. When the clinic enables them, they will be sent to REMD under this "
            "consent."
        ),
        "vaccination_remd": CitizenLabel(
            "Vaccinations: sent to REMD after the doctor signs them. They may not appear on Gosuslugi."
        ),
        "visit": CitizenLabel("Appointments: synchronized both ways as soon as they are booked or changed."),
        "visit_fer": CitizenLabel("Appointments: only those booked through Gosuslugi, with their status."),
    }
)
"""The description of each kind that is sent, by `KIND_CHANNEL` or by `KIND`."""

RECORD_KIND_LABELS: Final = Choices(
    {
        "policy": CitizenLabel("OMS policy"),
        "request": CitizenLabel("Request"),
        "result": CitizenLabel("Test result"),
        "vaccination": CitizenLabel("Vaccination"),
        "visit": CitizenLabel("Appointment"),
    }
)

RECORD_STATE_LABELS: Final = Choices(
    {
        "both": CitizenLabel("Visible on Gosuslugi"),
        "checked": CitizenLabel("Under review"),
        "clinic_only": CitizenLabel("At the clinic only"),
        "coming": CitizenLabel("Queued for sending"),
        "correcting": CitizenLabel("Being corrected: do not rely on the previous version"),
        "delayed": CitizenLabel("Sending is delayed"),
        "hidden": CitizenLabel("Registered, but Gosuslugi does not show this type of document"),
        "moved": CitizenLabel("Moved by the clinic: Gosuslugi shows it as canceled"),
        "not_withdrawn": CitizenLabel("Staff must have it removed from Gosuslugi"),
        "not_booked": CitizenLabel("At the clinic only: not booked through Gosuslugi"),
        "invalid": CitizenLabel("Invalid data, needs correction"),
        "not_connected": CitizenLabel("Not sent: this clinic is not connected"),
        "recalled": CitizenLabel("Not sent: the clinic has canceled this record"),
        "not_final": CitizenLabel("Not sent: the result is not final"),
        "paused": CitizenLabel("Sending is paused"),
        "portal_only": CitizenLabel("On Gosuslugi only"),
        "refused": CitizenLabel("Rejected by the recipient: staff will have it corrected and sent again"),
        "registered": CitizenLabel("Registered in REMD. Look for it on Gosuslugi"),
        "registered_shown": CitizenLabel("Registered in REMD. You can see it on Gosuslugi"),
        "registry": CitizenLabel("Awaiting registration in REMD"),
        "signature": CitizenLabel("Awaiting the doctor's signature"),
        "uncovered": CitizenLabel("Not sent: your consent does not cover this record"),
        "waiting": CitizenLabel("Sending is not enabled yet"),
    }
)

RECORD_WARNING_LABELS: Final = Choices(
    {
        "canceled": CitizenLabel(
            "The clinic has canceled this record, but Gosuslugi still shows it. Do not rely on it."
        ),
        "canceling": CitizenLabel("You have canceled this visit. The clinic has not confirmed that yet."),
        "moved": CitizenLabel("The visit stands at the time shown here. Check its place with the clinic."),
        "outdated": CitizenLabel("The copy on Gosuslugi is outdated."),
        "shown_canceled": CitizenLabel(
            "Gosuslugi shows this visit as canceled, but the clinic has not canceled it. Contact the clinic."
        ),
    }
)

FIELD_VALUE_LABELS: Final = Choices(
    {
        "policy_policy_type_old": CitizenLabel("Old-format policy"),
        "policy_policy_type_single": CitizenLabel("Standard policy"),
        "policy_policy_type_temporary": CitizenLabel("Temporary certificate"),
        "policy_sex_female": CitizenLabel("Female"),
        "policy_sex_male": CitizenLabel("Male"),
        "policy_status_active": CitizenLabel("Active"),
        "policy_status_closed": CitizenLabel("Closed"),
        "result_category_diagnostic": CitizenLabel("Diagnostic"),
        "result_category_laboratory": CitizenLabel("Laboratory"),
        "result_flag_abnormal": CitizenLabel("abnormal"),
        "result_flag_high": CitizenLabel("high"),
        "result_flag_low": CitizenLabel("low"),
        "result_flag_normal": CitizenLabel("normal"),
        "result_status_cancelled": CitizenLabel("Canceled", context="test result"),
        "result_status_final": CitizenLabel("Final"),
        "result_status_preliminary": CitizenLabel("Preliminary"),
        "visit_booked_by_doctor": CitizenLabel("Doctor"),
        "visit_booked_by_patient": CitizenLabel("Patient"),
        "visit_booked_by_registry": CitizenLabel("Front desk"),
        "visit_status_arrived": CitizenLabel("Arrived"),
        "visit_status_booked": CitizenLabel("Booked"),
        "visit_status_cancelled": CitizenLabel("Canceled", context="appointment"),
        "visit_status_fulfilled": CitizenLabel("Completed"),
        "visit_status_noshow": CitizenLabel("Missed"),
        "visit_status_rejected": CitizenLabel("Rejected"),
    }
)
"""The codes of the built-in kinds, by `KIND_FIELD_CODE`."""

STATUS_LABELS: Final = Choices(
    {
        "all": CitizenLabel("All records received so far have been sent. Last checked: {detail}."),
        "booked_only": CitizenLabel("Gosuslugi shows only the appointments that were booked through it."),
        "checked": CitizenLabel("Records under review: {detail}."),
        "coming": CitizenLabel("Records waiting to be sent: {detail}."),
        "hidden": CitizenLabel(
            "Documents of a type that Gosuslugi does not show: {detail}. Ask the clinic for a copy."
        ),
        "held": CitizenLabel("Sending is paused. The records will be sent when it resumes."),
        "not_connected": CitizenLabel(
            "Records from clinics that are not connected: {detail}. Ask the clinic for a copy."
        ),
        "not_final": CitizenLabel(
            "Records without a final result: {detail}. Only final results are sent to REMD."
        ),
        "not_sent": CitizenLabel("These records are not sent to Gosuslugi."),
        "signature": CitizenLabel("Documents awaiting the doctor's signature: {detail}."),
        "uncovered": CitizenLabel(
            "Records that your consent does not cover: {detail}. They are sent after you accept the current "
            "consent."
        ),
        "silent_emias": CitizenLabel("EMIAS is not responding. Sending will resume automatically."),
        "silent_gosuslugi": CitizenLabel(
            "Gosuslugi is not accepting data right now. Sending will resume automatically."
        ),
        "soon": CitizenLabel("All records received so far have been sent."),
        "stage": CitizenLabel("Records of this type are not being sent yet."),
    }
)
"""The explanations of why records have or have not been sent."""

OWN_REPORT_TOPIC_LABELS: Final = Choices(
    {"error": CitizenLabel("error in a record"), "not_mine": CitizenLabel("this is not my record")}
)

OWN_REPORT_STATE_LABELS: Final = Choices(
    {
        "open": CitizenLabel("under review"),
        "confirmed": CitizenLabel("confirmed"),
        "rejected": CitizenLabel("rejected"),
    }
)

REPORT_OUTCOME_LABELS: Final = Choices(
    {
        "error_confirmed": CitizenLabel("The error was confirmed."),
        "error_open": CitizenLabel("Your report is awaiting review."),
        "error_rejected": CitizenLabel("No error was found."),
        "not_mine_confirmed": CitizenLabel(
            "The record was confirmed not to be yours. It stays hidden on this site and is not sent."
        ),
        "not_mine_open": CitizenLabel(
            "The record is hidden on this site and is not sent until a decision is made."
        ),
        "not_mine_rejected": CitizenLabel(
            "The review found that the record is yours. It is no longer blocked."
        ),
    }
)
"""The outcome of a report, by `TOPIC_STATE`."""

REPORT_ACTION_LABELS: Final = Choices(
    {"error": CitizenLabel("Report an error"), "not_mine": CitizenLabel("This is not my record")}
)

REPORT_EXPLANATION_LABELS: Final = Choices(
    {
        "error": CitizenLabel(
            "A staff member will review your report and reply on the “My policies” page. Only the "
            "organization that created the record can correct it. Until then, the record is sent as "
            "usual."
        ),
        "not_mine": CitizenLabel(
            "The record will be hidden from this site and will no longer be sent. We will notify the "
            "security contact, and a staff member will check whose record it is. A copy that was "
            "already sent may remain on Gosuslugi until the clinic corrects the record."
        ),
    }
)

REPORT_PROMPT_LABELS: Final = Choices(
    {"error": CitizenLabel("What is wrong?"), "not_mine": CitizenLabel("Comment (optional)")}
)

REPORT_SUBMIT_LABELS: Final = Choices(
    {
        "error": CitizenLabel("Send the report"),
        "not_mine": CitizenLabel("Hide the record and send the report"),
    }
)

TEMPLATE_LABELS: Final = {
    "policy_state_labels": POLICY_STATE_LABELS,
    "policy_help_labels": POLICY_HELP_LABELS,
    "done_labels": DONE_LABELS,
    "consequence_labels": CONSEQUENCE_LABELS,
    "own_report_topic_labels": OWN_REPORT_TOPIC_LABELS,
    "own_report_state_labels": OWN_REPORT_STATE_LABELS,
    "report_outcome_labels": REPORT_OUTCOME_LABELS,
    "report_action_labels": REPORT_ACTION_LABELS,
    "report_explanation_labels": REPORT_EXPLANATION_LABELS,
    "report_prompt_labels": REPORT_PROMPT_LABELS,
    "report_submit_labels": REPORT_SUBMIT_LABELS,
}
"""The labels that the templates use, by variable name."""
