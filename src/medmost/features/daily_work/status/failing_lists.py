"""Overview items for the changes that do not arrive although their system responds."""

from collections.abc import Collection

from medmost.domain.rollout.stages import Stage
from medmost.i18n.names import iso
from medmost.operations.base import Attention
from medmost.store.controls import stages
from medmost.store.history import incidents, lost_webhooks
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction


def lost_webhook_items(tx: Transaction, now: float) -> list[Attention]:
    """Return an item for each system in which polls keep finding changes that no webhook has announced."""
    return [
        {"what": "lost_webhooks", "code": "MM-CHECK-WEBHOOKS", "system": system, "since": iso(since)}
        for system, since in lost_webhooks.lost_since(tx, now).items()
    ]


def failing_list_items(tx: Transaction, kinds: Collection[str]) -> list[Attention]:
    """Return an item for each list that is still polled, and that no process has read since it failed."""
    failures = incidents.ongoing(tx, ["page"])
    if not failures:
        return []
    current = stages.stages(tx)
    polled = {kind for kind in kinds if current[kind].stage != Stage.STOPPED}
    read_at = cursors.cycle_finish_times(tx)
    return [
        {
            "what": "unreadable_list",
            "code": failure.code,
            "system": failure.system,
            "kind": failure.kind,
            "since": iso(failure.since),
        }
        for failure in failures
        if failure.kind in polled and (read_at.get((failure.system, failure.kind)) or 0.0) <= failure.since
    ]
