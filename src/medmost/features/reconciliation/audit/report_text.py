"""The labels of an audit report, in Russian and English."""

from collections.abc import Mapping
from typing import Final, Literal

from medmost.i18n.system_titles import TitledTexts
from medmost.translation import Message
from medmost.translation import gettext as _

Lang = Literal["ru", "en"]
Labels = Mapping[str, Message]
"""Russian and English labels, keyed by name."""

_LABELS: Final[dict[str, Message]] = {
    "title": _("Audit of Gosuslugi and EMIAS"),
    "healthy": _("The systems agree: no unknown differences"),
    "connecting": _("The audit is incomplete: the records of newly connected clinics are still being queued"),
    "unhealthy": _("New differences were found"),
    "started": _("Started"),
    "finished": _("Finished"),
    "signed": _("Signed off"),
    "approver": _("Approver"),
    "signed_at": _("Signed at"),
    "mapping": _("Field mapping"),
    "objects": _("Objects by data type"),
    "listed": _("Differences"),
    "known": _("Already awaiting review"),
    "foreign_list": _("These records are never created in the other system, so they are not differences"),
    "kind": _("Data type"),
    "what": _("Category"),
    "key": _("Key (masked)"),
    "fields": _("Fields"),
    "ref_gosuslugi": _("Gosuslugi record"),
    "ref_emias": _("EMIAS record"),
    "state": _("State"),
    "number": _("Count"),
    "none": _("None"),
    "more": _("The list is truncated: see the table for the total"),
    "plan": _("Repair plan"),
    "by_person": _("an operator decides"),
    "at_gosuslugi": _("Gosuslugi"),
    "at_emias": _("EMIAS"),
    "to_create": _("create"),
    "to_put": _("write"),
    "to_delete": _("delete"),
    "to_match": _("match with the record that was entered again"),
    "to_move": _("move the original visit again"),
    "to_keep": _("keep the returned copy"),
    "to_forget": _("release the ID"),
    "by_field": _("By field"),
    "beside": _("Record counts"),
    "system": _("System"),
    "said": _("Reported by the system"),
    "read": _("Returned"),
    "held": _("Known to medmost"),
    "shares": _("Proportions"),
    "trend": _("Recent audits"),
    "trend_findings": _("unknown differences (maximum)"),
    "trend_level": _("share of objects in sync (minimum), %"),
    "slices": _("Last verification by slice"),
    "modified_since": _("Modified since"),
    "modified_until": _("Modified before"),
    "verified_at": _("Last verified"),
    "not_verified": _("not verified yet"),
    # Period report
    "period": _("Total"),
    "period_title": _("Audit summary, period in days"),
    "by_what": _("By problem"),
    "by_kind": _("By data type"),
    "former_period": _("Previous period"),
    "present_period": _("Current period"),
    "change": _("Change"),
    "audits": _("Audits"),
    "healthy_audits": _("Audits without findings"),
    "objects_last": _("Objects in the last audit"),
    "level_share": _("Share of objects in sync, %"),
    "found": _("Findings"),
    "repaired": _("Repaired"),
    # Categories of objects
    "gosuslugi": _("Gosuslugi records"),
    "emias": _("EMIAS records"),
    "level": _("In sync"),
    "rejected": _("Correctly rejected"),
    "missing_at_gosuslugi": _("Missing in Gosuslugi"),
    "missing_at_emias": _("Missing in EMIAS"),
    "differing": _("Differing"),
    "neither_changed": _("Different without a recorded change"),
    "duplicate": _("Possible duplicates"),
    "invalid": _("Do not match the mapping"),
    "orphan": _("Refer to a missing record"),
    "outdated_copy": _("Outdated copies on display"),
    "misplaced_copy": _("Copies that the citizen must not see"),
    "changed_at_restore": _("Deleted or replaced around a restore"),
    "lost_at_restore": _("Lost in the restore"),
    "slot_leaked": _("Reserved slots without a visit"),
    "document_lost": _("Documents missing from the registry"),
    "document_erased": _("Documents of erased patients"),
    "document_unknown": _("Registered documents that medmost did not send"),
    "foreign": _("Not in the source system"),
    "former": _("Replaced"),
    "moving": _("Changed during the audit"),
    "no_consent": _("No consent"),
    "unsent": _("Not sent by the channel"),
    "expired": _("Past or beyond the history horizon"),
    "recalled": _("Unchanged since the last audit"),
    "from_list": _("Checked by the version in the list"),
    "unlisted": _("Counted but not listed by the system"),
    "skipped": _("Skipped as unreadable"),
    "registry_unavailable": _("Not compared with REMD, which is unavailable"),
    "registry_unsearchable": _("Not compared with REMD, which rejects searches"),
    "findings": _("Unknown differences"),
    # Manual actions during double entry
    "enter_gosuslugi": _("enter in Gosuslugi"),
    "enter_emias": _("enter in EMIAS"),
    "correct": _("correct the system with the wrong value"),
    # Records that are held because they have returned to a replaced version
    "lost_deletion": _("not published, because the clinic has lost its deletion"),
    "lost_restriction": _("not published, because the clinic has lost its restriction"),
    "lost_patient": _("not published, because the clinic has lost its move to another patient"),
    "lost_correction": _("not published, because the clinic has lost its correction"),
    # Open states that explain a difference
    "conflict": _("conflict"),
    "refused": _("rejected by the system"),
    "document": _("document is awaiting a signature or REMD"),
    "second_entry": _("the slot stays free until staff enter its visit in Gosuslugi"),
    "gap": _("a value is omitted"),
    "withheld": _("withheld from the patient, or the clinic is not connected"),
    "ambiguous": _("possible duplicate"),
    "behind": _("awaiting transfer"),
    "closed": _("closed"),
    "quarantined": _("quarantined"),
}

LABELS: Final = TitledTexts(_LABELS)


def label(name: str, lang: Lang) -> str:
    """Return the label with this name in the given language."""
    return LABELS[name].text(lang)
