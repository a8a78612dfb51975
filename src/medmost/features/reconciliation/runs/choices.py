"""Labels for audits, migrations and their results."""

from typing import Final

from medmost.i18n.choices import FINDINGS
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
        "read": Label("read"),
        "objects": Label("records compared"),
        "pairs": Label("records stored"),
        "level": Label("in sync"),
        "findings": Label("findings"),
        "repaired": Label("repaired"),
        "planned": Label("planned"),
    }
)
"""The counts in a run's summary, in the order in which the list of runs and a run's page show them."""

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
        "on_request": Label("provided on request"),
        "unread": Label("not read yet"),
        "unsent": Label("not sent by the channel"),
        "update": Label("update"),
    }
)
"""The planned outcome for a record in a migration."""

AUDIT_LABELS: Final = Choices(
    {
        **FINDINGS,
        "document_erased": Label("document of an erased patient"),
        "document_unknown": Label("registered in REMD outside medmost"),
        "emias": Label("in EMIAS"),
        "expired": Label("past"),
        "findings": Label("findings"),
        "foreign": Label("not in the source system"),
        "former": Label("replaced"),
        "from_list": Label("checked by the version in the list"),
        "gosuslugi": Label("in Gosuslugi"),
        "level": Label("in sync"),
        "moving": Label("changed during the audit"),
        "no_consent": Label("no consent"),
        "changed_at_restore": Label("deleted or replaced around a restore"),
        "lost_at_restore": Label("lost in the restore"),
        "recalled": Label("unchanged since the last audit"),
        "objects": Label("records compared"),
        "rejected": Label("of which correctly rejected"),
        "registry_unavailable": Label("not compared with REMD, which is unavailable"),
        "registry_unsearchable": Label("not compared with REMD, which rejects searches"),
        "unlisted": Label("not listed by the system"),
        "unsent": Label("not sent by the channel"),
    }
)
"""The counts and findings of an audit."""
