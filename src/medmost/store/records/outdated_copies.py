"""Finds the copies for which `domain.visibility.shows_outdated_copy` is true, without reading every pair.

Each part of that rule has an index: `pair_cause.outdated`, `delivery.replaces_copy` and the open conflicts.
The copies that an audit has found to be wrong are counted too.
"""

from collections.abc import Sequence
from typing import Any, Final

from medmost.domain.record import Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.controls import held_changes, stages
from medmost.store.filters import RecordFilter
from medmost.store.records import audit_findings
from medmost.store.records.outbox.set_aside import IS_SET_ASIDE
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
_SILENT_STAGES: Final = ", ".join(f"'{stage}'" for stage in Stage if not stage.share)
_IS_LEFT_TO_OTHER_SERVICE: Final = (
    f"(reason = '{WaitReason.STAGE}' "
    f"OR kind IN (SELECT stage.kind FROM stage WHERE stage.stage IN ({_SILENT_STAGES}))) "
    "AND NOT EXISTS (SELECT 1 FROM booking WHERE booking.pair = item.pair AND act = 'book')"
)
_IS_HELD_BY_CONFLICT: Final = (
    "EXISTS (SELECT 1 FROM pair WHERE id = item.pair AND pair.state = 'conflict' AND g_presence = 'here') "
    "AND NOT EXISTS (SELECT 1 FROM delivery WHERE pair = item.pair AND replaces_copy = 1)"
)


def count(
    tx: Transaction,
    personal_kinds: Sequence[str],
    now: float,
    *,
    is_reachable: bool,
    forwarded_kinds: Sequence[str],
) -> int:
    """Return the number of outdated copies. `is_reachable` specifies whether Gosuslugi responds.

    Another service reports the changes to the bookings of `forwarded_kinds` that the stage leaves to it.
    """
    open_kinds = _open_kinds(tx, personal_kinds, is_reachable=is_reachable)
    parts = _parts(personal_kinds, open_kinds, forwarded_kinds, now)
    query = " UNION ALL ".join(f"SELECT COUNT(*) FROM (SELECT {rows}) AS part" for rows, _ in parts)
    return sum(row[0] for row in tx.execute(query, [value for _, values in parts for value in values]))


def page(
    tx: Transaction,
    personal_kinds: Sequence[str],
    now: float,
    chosen: RecordFilter,
    *,
    is_reachable: bool,
    forwarded_kinds: Sequence[str],
    after: int,
    limit: int,
) -> list[int]:
    """Return the next IDs of the pairs that `count` counts. Each statement follows one index in order."""
    open_kinds = _open_kinds(tx, personal_kinds, is_reachable=is_reachable)
    where, filter_values = chosen.where("item.pair")
    ids = []
    for kind in personal_kinds:
        for rows, values in _parts([kind], open_kinds, forwarded_kinds, now):
            query = f"SELECT {rows} AND pair > ? {where} ORDER BY pair LIMIT ?"
            ids += [row[0] for row in tx.execute(query, (*values, after, *filter_values, limit))]
    return sorted(ids)[:limit]


def _open_kinds(tx: Transaction, kinds: Sequence[str], *, is_reachable: bool) -> list[str]:
    """Return the kinds that are being sent to Gosuslugi now."""
    is_sending = is_reachable and Side.GOSUSLUGI not in settings.paused_systems(tx)
    return list(stages.defer_stages(tx)().open_kinds(kinds)) if is_sending else []


def _parts(
    kinds: Sequence[str], open_kinds: Sequence[str], forwarded_kinds: Sequence[str], now: float
) -> list[tuple[str, list[Any]]]:
    """Return a query for the pairs of each index, without SELECT, and its parameters. No pair is in two."""
    personal = f"kind IN ({_placeholders(kinds)})"
    undelivered = (
        f"pair FROM delivery AS item WHERE replaces_copy = 1 AND {personal} "
        f"AND (first_at <= ? OR kind NOT IN ({_placeholders(open_kinds)}) OR {_IS_OBSTRUCTED}) "
        f"AND {_IS_UNLISTED} AND NOT {IS_SET_ASIDE} "
        f"AND NOT (kind IN ({_placeholders(forwarded_kinds)}) AND {_IS_LEFT_TO_OTHER_SERVICE})"
    )
    in_conflict = (
        f"DISTINCT pair FROM conflict AS item WHERE state = 'open' AND {personal} "
        f"AND {_IS_UNLISTED} AND {_IS_HELD_BY_CONFLICT}"
    )
    # A current finding's pair has no delivery.
    found = (
        f"DISTINCT pair FROM (SELECT kind, pair FROM {audit_findings.OPENED} AND exposed = 1 "
        f"AND pair IS NOT NULL) AS item WHERE {personal} AND {_IS_UNLISTED} AND NOT ({_IS_HELD_BY_CONFLICT})"
    )
    return [
        (f"pair FROM pair_cause AS item WHERE outdated = 1 AND {personal}", [*kinds]),
        (undelivered, [*kinds, now - GRACE_SECONDS, *open_kinds, *forwarded_kinds]),
        (in_conflict, [*kinds]),
        (found, [*kinds]),
    ]


def count_held(tx: Transaction, selection: held_changes.Selection) -> int:
    """Return the number of outdated copies whose deliveries a safety stop holds."""
    held, values = selection.sql()
    return int(tx.execute(f"SELECT COUNT(*) {held} AND replaces_copy = 1", values).fetchone()[0])


def _placeholders(values: Sequence[str]) -> str:
    return ",".join("?" * len(values)) or "''"
