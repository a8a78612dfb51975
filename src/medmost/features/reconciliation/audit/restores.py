"""A list of the copies that were deleted or replaced around the restore of a system (rule: restored-system).

A new record can receive a lost record's ID and be deleted or edited before medmost reads it. That looks like
a change of the lost record, so only a person who knows the record can tell whether the change was intended.
"""

from collections.abc import Collection
from typing import Final

from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.record import BOTH
from medmost.features.reconciliation.audit.schemas import MAX_LISTED, AuditFinding
from medmost.store import settings
from medmost.store.records import pair_queries
from medmost.store.transaction import Transaction
from medmost.sync.matching.restored_records import rescan_setting
from medmost.sync.pairs.context import Context

REPORTED_FOR_SECONDS: Final = 7 * DAY_SECONDS


def changed_around_restore(tx: Transaction, context: Context, kinds: Collection[str]) -> list[AuditFinding]:
    """Return the personal records that were deleted or got another key within a day of a detected restore."""
    found = {}
    for side in BOTH:
        detected_at = float(settings.setting(tx, rescan_setting(side)) or 0)
        if context.clock.now() - detected_at > REPORTED_FOR_SECONDS:
            continue
        period_ms = int(detected_at - DAY_SECONDS) * 1000, int(detected_at + DAY_SECONDS) * 1000
        for kind in map(context.kind, kinds):
            if not kind.personal or kind.source is side.other:
                continue
            ids = pair_queries.ids_deleted_or_rekeyed(tx, kind.name, side, period_ms, MAX_LISTED)
            for id_, row in context.load_pairs(tx, ids).items():
                fields = row.pair.side(side.other).baseline
                found[id_] = AuditFinding(
                    kind=kind.name,
                    what="changed_at_restore",
                    refs={at.value: row.pair.side(at).ref for at in BOTH},
                    key=kind.masked_key(fields) if fields else "",
                    plan="person",
                )
    return list(found.values())
