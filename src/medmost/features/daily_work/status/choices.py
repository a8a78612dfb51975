"""Labels for the overview page and the `status` command."""

from typing import Final

from medmost.features.daily_work.tasks.causes import CAUSES
from medmost.i18n.labels import Choices, Label

HEALTH_LABELS: Final = Choices(
    {
        "healthy": Label("All systems operational"),
        "questions": Label("Running, action needed"),
        "warnings": Label("Running with warnings"),
        "partly_connected": Label("Running, not all clinics are connected"),
        "partly_paused": Label("Partly paused"),
        "all_paused": Label("Everything is paused"),
        "unhealthy": Label("Synchronization is disrupted"),
    }
)

PROBLEM_LABELS: Final = Choices(
    {
        "approval": Label("awaiting your approval"),
        "certificate": Label("certificate expires"),
        "consent": Label("consents do not cover every recipient and data type"),
        **{name: cause.label for name, cause in CAUSES.items()},
        "denied": Label("access denied"),
        "lost_webhooks": Label("webhooks do not arrive"),
        "outage": Label("unreachable"),
        "paused": Label("paused"),
        "proposed": Label("awaiting approval"),
        "registry": Label("REMD rejects the clinic's documents"),
        "stale": Label("out of date"),
        "template": Label("a document template fails"),
        "unreadable_list": Label("a list cannot be read"),
    }
)

APPROVAL_LABELS: Final = Choices(
    {
        "/bulk": Label("Bulk actions"),
        "/clinics": Label("Clinics"),
        "/stages": Label("Rollout stages"),
        "/mappings": Label("Field mappings"),
    }
)
"""The pages on which proposals are approved."""

DELIVERY_COUNT_LABELS: Final = Choices(
    {
        "due": Label("to be sent", context="number of deliveries"),
        "in_flight": Label("sending", context="number of deliveries"),
        "waiting": Label("delayed", context="number of deliveries"),
        "awaiting_answer": Label("awaiting response"),
        "dead": Label("failed", context="number of deliveries"),
    }
)

BREAKER_LABELS: Final = Choices(
    {
        "closed": Label("normal"),
        "half-open": Label("one trial request"),
        "open": Label("stopped", context="circuit breaker"),
    }
)
