"""Labels for audits, migrations and their results."""

from __future__ import annotations

from typing import Final

from medmost.i18n.labels import Choices, Label

RUN_TYPE_LABELS: Final = Choices(
    {
        "audit": Label("Audit"),
        "migration": Label("Migration"),
        "plan": Label("Migration plan"),
    }
)

RUN_LIST_LABELS: Final = Choices(
    {
        "audit": Label("Audits"),
        "migration": Label("Migrations"),
        "plan": Label("Migration plans"),
    }
)

RUN_STATE_LABELS: Final = Choices(
    {
        "asked": Label("queued"),
        "done": Label("done", context="run state"),
        "failed": Label("failed", context="run state"),
        "lost": Label("interrupted"),
        "read_only": Label("done without writes"),
        "running": Label("running"),
    }
)

TOTAL_LABELS: Final = Choices(
    {
        "findings": Label("findings"),
        "level": Label("in sync"),
        "objects": Label("records"),
        "pairs": Label("records"),
        "planned": Label("planned"),
        "read": Label("read"),
        "repaired": Label("repaired"),
    }
)
"""The counts in a run's summary."""

PLAN_LABELS: Final = Choices(
    {
        "alone": Label("valid in one system only"),
        "create": Label("create", context="planned action"),
        "delete": Label("delete", context="planned action"),
        "differ": Label("differ: manual decision"),
        "foreign": Label("not in the source system"),
        "invalid": Label("invalid data"),
        "level": Label("already paired and in sync"),
        "link": Label("pair: they agree"),
        "no_consent": Label("no consent"),
        "withheld": Label("withheld from the patient, or the clinic is not connected"),
        "refuse": Label("not paired: a possible duplicate or a rejection"),
        "unread": Label("not read yet"),
        "update": Label("update"),
    }
)
"""The planned outcome for a record in a migration."""

AUDIT_LABELS: Final = Choices(
    {
        "differing": Label("differing"),
        "document_erased": Label("document of an erased patient"),
        "document_lost": Label("document not found in REMD"),
        "document_unknown": Label("registered in REMD outside medmost"),
        "duplicate": Label("possible duplicates"),
        "emias": Label("in EMIAS"),
        "expired": Label("past"),
        "findings": Label("findings"),
        "foreign": Label("not in the source system"),
        "former": Label("replaced"),
        "from_list": Label("checked by the version in the list"),
        "gosuslugi": Label("in Gosuslugi"),
        "invalid": Label("invalid data"),
        "level": Label("in sync"),
        "missing_at_emias": Label("missing in EMIAS"),
        "missing_at_gosuslugi": Label("missing in Gosuslugi"),
        "moving": Label("changed during the audit"),
        "neither_changed": Label("differ without any change"),
        "no_consent": Label("no consent"),
        "outdated_copy": Label("outdated copy on display"),
        "misplaced_copy": Label("copy that the citizen must not see"),
        "changed_at_restore": Label("deleted or replaced around a restore"),
        "lost_at_restore": Label("lost in the restore"),
        "slot_leaked": Label("reserved without a visit"),
        "orphan": Label("refer to a missing record"),
        "recalled": Label("unchanged since the last audit"),
        "rejected": Label("rejected"),
        "registry_unavailable": Label("not compared with REMD, which is unavailable"),
        "registry_unsearchable": Label("not compared with REMD, which rejects searches"),
        "unlisted": Label("not listed by the system"),
    }
)
"""The counts and findings of an audit."""
