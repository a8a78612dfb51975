"""The confirmations that a page displays after an action. The `said` query parameter selects one."""

import re
from typing import Any, Final, cast

from medmost.i18n.effects import describe_damage
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang, Titles, kind_label
from medmost.operations.base import WriteOperation
from medmost.operations.effects import Damage, Harm, total_damage
from medmost.translation import verbatim

CONFIRMATION_LABELS: Final = Choices(
    {
        "accepted": Label("Accepted. The records stay as they are."),
        "acknowledged": Label("Acknowledged. No one else will be notified of the incidents that you saw."),
        "alike": Label("Applied to all similar conflicts."),
        "another": Label("Saved: this is another person, so the link does not apply."),
        "brake": Label("Synchronization resumed."),
        "brake_partly": Label("These changes are being sent. The rest are still held."),
        "brake_proposed": Label("Nothing has been sent yet. A shift lead must approve the deletions."),
        "bulk_done": Label("The bulk action is done."),
        "bulk_none": Label("Nothing is selected."),
        "bulk_partly": Label("Partly done. Some records were skipped."),
        "bulk_undone": Label("Undone in all records."),
        "bulk_proposed": Label("Proposed. A shift lead must approve it."),
        "bulk_withdrawn": Label("The proposal is withdrawn."),
        "clinics_connected": Label("Connected. The waiting records are queued for sending."),
        "clinics_disconnected": Label("Disconnected. New records wait, and existing copies stay current."),
        "clinics_rejected": Label("The proposal is rejected. No connection has changed."),
        "code_none": Label("Choose what the code means, or type the other system's value."),
        "document_signed": Label("Signature accepted. The organization's signature is added automatically."),
        "document_signed_without_time": Label(
            "Signature accepted, but it has no signing time, which REMD may require."
        ),
        "drift": Label("The format change is closed, and the field is being sent."),
        "dropped": Label("Delivery discarded."),
        "followed": Label("The link now also applies to this policy."),
        "held_again": Label("The cause is still there: the record is held again."),
        "hurried": Label("Polling started."),
        "judged": Label("The verdict is saved. You can change it under Reviewed."),
        "letter_written": Label("Send this letter. Its records now wait for a reply."),
        "limits": Label("The new limits are in effect."),
        "link_confirmed": Label("The check was recorded."),
        "linked": Label("The policy is linked, and its records are being sent."),
        "mapping": Label("The mapping is approved."),
        "mapping_rejected": Label("Rejected. The previous mapping remains in effect."),
        "nothing": Label("Nothing changed."),
        "noticed": Label("The notification settings are saved."),
        "passkey": Label("The passkey is added."),
        "passkey_removed": Label("The passkey is removed."),
        "password": Label("Password changed. Previous sessions have ended."),
        "paused": Label("Sending is paused."),
        "proposed": Label("Proposed. Another user must approve it."),
        "task_saved": Label("The task is saved."),
        "read_new": Label("New or changed records were read from EMIAS."),
        "read_nothing": Label("No new records were read for this patient."),
        "released": Label("Checked. The record is released."),
        "reviewed": Label("The decision is saved. You can reverse it on this page."),
        "reopened": Label("The record is back in its task."),
        "repair_partly": Label(
            "Not everything was repaired. See the records and their tasks for the reasons."
        ),
        "repair_queued": Label("The repair is queued, but has not been written yet."),
        "repaired": Label("Repaired."),
        "report_decided": Label("The decision was saved. The citizen will see it on their page."),
        "report_unseen": Label(
            "The decision was saved. The citizen will not see it on their page, so phone them."
        ),
        "resolved": Label("Conflict resolved."),
        "restored": Label("The previous value is being restored."),
        "resumed": Label("Sending resumed."),
        "retried": Label("Being sent again."),
        "revoked": Label(
            "Consent withdrawn. Medical records are no longer sent, and document files are no longer "
            "provided, even to REMD."
        ),
        "run_asked": Label("Queued. It will start as soon as synchronization is idle."),
        "sessions": Label("The other sessions have ended."),
        "signed": Label("The result is signed off."),
        "stage": Label("The stage is changed."),
        "trial_restarted": Label("The trial is restarted."),
        "undone": Label("Undone. Nothing was sent."),
        "user_prepared": Label(
            "No user has signed in under this name yet. The clinic will apply at the first OpenID sign-in."
        ),
        "user": Label("The user is saved."),
    }
)
_WARNINGS: Final = frozenset(
    {"bulk_none", "bulk_partly", "code_none", "held_again", "nothing", "repair_partly"}
)
_DAMAGE: Final = re.compile(r"~(delete|overwrite|cancel|retract)\.(gosuslugi|emias)\.(\w+)\.([0-9]{1,12})")
_SKIPPED: Final = re.compile(r"~skipped\.([0-9]{1,12})")
_SKIPPED_LABEL: Final = Label(
    "Records that changed after you saw them and were not sent: {count}. Review them again."
)


def said(operation: WriteOperation[Any], wording: str) -> str:
    """Return the `said` parameter for an operation that has run. It reports the effect that was applied."""
    if operation.applied and all(effect.is_empty for effect in operation.applied):
        return "nothing" + skipped_suffix(operation)
    damage = total_damage(part for effect in operation.applied for part in effect.damage)
    suffixes = "".join(f"~{part.does}.{part.system}.{part.kind}.{part.count}" for part in damage)
    return wording + suffixes + skipped_suffix(operation)


def skipped_suffix(operation: WriteOperation[Any]) -> str:
    """Return the part of a `said` parameter that reports the records that had changed."""
    count = sum(effect.skipped for effect in operation.applied)
    return f"~skipped.{count}" if count else ""


def describe_confirmation(parameter: str, lang: Lang, titles: Titles) -> tuple[str, bool]:
    """Return the text that a `said` parameter selects, and whether it is a warning."""
    wording = parameter.partition("~")[0]
    if wording not in CONFIRMATION_LABELS[lang]:
        return "", False
    damage = [
        Damage(cast(Harm, does), system, kind, int(count))
        for does, system, kind, count in _DAMAGE.findall(parameter)
        if kind_label(kind, titles) != verbatim(kind)  # a link must not put its own words on the page
    ]
    sentences = [CONFIRMATION_LABELS[lang][wording], *describe_damage(damage, lang, titles, is_done=True)]
    if skipped := _SKIPPED.search(parameter):
        sentences.append(_SKIPPED_LABEL.text(lang).format(count=int(skipped[1])))
    return " ".join(sentences), bool(skipped) or wording in _WARNINGS
