"""Counts the copies for which `domain.visibility.shows_outdated_copy` is true, without reading every pair.

Each part of that rule has an index: `pair_cause.outdated`, `delivery.replaces_copy` and the open conflicts.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from medmost.domain.record import Side
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.controls import held_changes, stages
from medmost.store.records.set_aside import IS_SET_ASIDE
from medmost.store.transaction import Transaction

GRACE_SECONDS: Final = 60
"""How long a delivery that nothing obstructs may take before its copy is counted."""
_ROUTINE_WAITS: Final = ", ".join(
    f"'{reason}'" for reason in (WaitReason.TURN, WaitReason.UNDO, WaitReason.ACCEPTED, WaitReason.AT_WORK)
)
_IS_OBSTRUCTED: Final = (
    f"state = 'dead' OR attempts > 1 OR (state = 'waiting' AND reason NOT IN ({_ROUTINE_WAITS}))"
)
_IS_UNLISTED: Final = "NOT EXISTS (SELECT 1 FROM pair_cause WHERE pair = item.pair AND outdated = 1)"
_IS_HELD_BY_CONFLICT: Final = (
    "EXISTS (SELECT 1 FROM pair WHERE id = item.pair AND pair.state = 'conflict' AND g_presence = 'here') "
    "AND NOT EXISTS (SELECT 1 FROM delivery WHERE pair = item.pair AND replaces_copy = 1)"
)


def count(tx: Transaction, personal_kinds: Sequence[str], now: float, *, is_reachable: bool) -> int:
    """Return the number of outdated copies. `is_reachable` specifies whether Gosuslugi responds."""
    is_sending = is_reachable and Side.GOSUSLUGI not in settings.paused_systems(tx)
    open_kinds = list(stages.defer_stages(tx)().open_kinds(personal_kinds)) if is_sending else []
    personal = f"kind IN ({_placeholders(personal_kinds)})"
    query = (
        f"SELECT COUNT(*) FROM pair_cause WHERE outdated = 1 AND {personal} "
        f"UNION ALL SELECT COUNT(*) FROM delivery AS item WHERE replaces_copy = 1 AND {personal} "
        f"AND (first_at <= ? OR kind NOT IN ({_placeholders(open_kinds)}) OR {_IS_OBSTRUCTED}) "
        f"AND {_IS_UNLISTED} AND NOT {IS_SET_ASIDE} "
        f"UNION ALL SELECT COUNT(DISTINCT pair) FROM conflict AS item WHERE state = 'open' AND {personal} "
        f"AND {_IS_UNLISTED} AND {_IS_HELD_BY_CONFLICT}"
    )
    values = [*personal_kinds, *personal_kinds, now - GRACE_SECONDS, *open_kinds, *personal_kinds]
    return sum(row[0] for row in tx.execute(query, values))


def count_held(tx: Transaction, selection: held_changes.Selection) -> int:
    """Return the number of outdated copies whose deliveries a safety stop holds."""
    held, values = selection.sql()
    return int(tx.execute(f"SELECT COUNT(*) {held} AND replaces_copy = 1", values).fetchone()[0])


def _placeholders(values: Sequence[str]) -> str:
    return ",".join("?" * len(values)) or "''"
