"""Apply changes to the history horizons, and prune the pairs that have passed them."""

from typing import Final

from medmost.domain.horizon import DAY_SECONDS, Horizon
from medmost.domain.record import BOTH
from medmost.domain.states import PairState
from medmost.store import settings
from medmost.store.history import journal
from medmost.store.records import horizon, pairs
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.channels import EXCHANGE_CHANNELS

MAX_DAYS_AHEAD: Final = 366
"""How far after its last change a record is assumed to be dated if its body is not stored."""


def apply_horizons(tx: Transaction, context: Context) -> None:
    """Record the horizons that differ from those of the last start.

    If a horizon is extended or removed, the lists are read again to find the records that were skipped. If it
    is new, the existing pairs are dated by `prune_batch` before any is pruned.
    """
    for kind in context.mappings:
        previous = int(settings.setting(tx, f"horizon.days.{kind}") or 0)
        days = context.horizons[kind].days if kind in context.horizons else 0
        if days == previous:
            continue
        settings.set_setting(tx, f"horizon.days.{kind}", str(days))
        if not previous:
            has_pairs = bool(pairs.ids_in_states(tx, [kind], list(PairState), 1))
            settings.set_setting(tx, _undated_setting(kind), "0" if has_pairs else "")
            settings.set_setting(tx, f"horizon.since.{kind}", str(context.clock.now()))
        elif not days or days > previous:
            cursors.rewind_kind(tx, kind)
            for side in BOTH:  # the new read marks the side again if it still skips records
                horizon.mark_incomplete(tx, kind, side, incomplete=False)
        entry = {"act": "horizon.set", "kind": kind, "days": days}
        journal.append(tx, context.writer, context.clock.now(), entry, [])


def prune_batch(tx: Transaction, context: Context, kind: str) -> int:
    """Date or prune one batch of a kind's pairs. Return 0 if there is nothing left to do."""
    limit = context.horizons[kind]
    if after := settings.setting(tx, _undated_setting(kind)):
        ids = pairs.ids_in_states(tx, [kind], list(PairState), horizon.BATCH_SIZE, after=int(after))
        since = float(settings.setting(tx, f"horizon.since.{kind}") or 0)
        days = {id_: _day_of(row, limit, since) for id_, row in context.load_pairs(tx, ids).items()}
        horizon.save_days(tx, kind, {id_: day for id_, day in days.items() if day is not None})
        settings.set_setting(tx, _undated_setting(kind), str(ids[-1]) if ids else "")
        return 1
    is_local = context.kind(kind).channel not in EXCHANGE_CHANNELS
    return horizon.prune(tx, kind, limit.first_day(context.elapsed_time()), keep_gosuslugi=is_local)


def _day_of(row: PairRow, limit: Horizon, since: float) -> int | None:
    """Return the latest date of a pair's records, or an upper bound if their bodies are not stored.

    A record that was ingested after `since`, when the horizon was set, already has its exact date.
    """
    states = [row.pair.side(side) for side in BOTH]
    if records := [state.current for state in states if state.current is not None]:
        return max((day for fields in records if (day := limit.day_of(fields)) is not None), default=None)
    if row.observed_at and min(row.observed_at.values()) >= since:
        return None
    changed_at = [state.modified_ms / 1000 for state in states if state.modified_ms is not None]
    return int(max(changed_at or row.observed_at.values() or [since]) // DAY_SECONDS) + MAX_DAYS_AHEAD


def _undated_setting(kind: str) -> str:
    """Return the name of the setting with the pair ID after which existing pairs have no date yet."""
    return f"horizon.undated_after.{kind}"
