"""End a safety stop for unannounced deletions when its records have returned (rule: guards-end)."""

from functools import partial
from random import Random
from typing import Final, NamedTuple

from medmost.domain.record import BOTH
from medmost.domain.states import Presence
from medmost.store.controls import held_changes, safety_stops
from medmost.store.controls.drift import RETURNED
from medmost.store.controls.safety_stops import SafetyStopRow
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import delivery_topics
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.rereads.current_versions import CurrentVersions
from medmost.sync.stops.safety_stops import MAX_TRIGGER_PAIRS, release

SAMPLE_SIZE: Final = 3
MIN_RETURNED_SHARE: Final = 0.75
"""Staff may really have deleted some of the records while all of them were invisible."""


class _Progress(NamedTuple):
    """The IDs of the first records whose deletions a stop holds, and whether it may end."""

    missing: list[str]
    is_over: bool


def recoverable_stops(tx: Transaction) -> list[SafetyStopRow]:
    return [stop for stop in safety_stops.active(tx) if safety_stops.load_trigger(tx, stop)]


async def check_stop(poller: Poller, stop: SafetyStopRow, records: CurrentVersions) -> None:
    """Look for a few of the missing records. Before the stop ends, read all that it still holds."""
    context = poller.context
    progress = await poller.database.read(partial(_progress, context=context, stop=stop))
    refs = progress.missing
    Random(context.clock.now()).shuffle(refs)  # noqa: S311  # not for security
    await records.read(refs[:SAMPLE_SIZE])
    if not (records.has_found_records or progress.is_over):
        return
    await records.read(refs[SAMPLE_SIZE:])
    await records.finish()
    if await records.require_witness(set()) is None:
        await poller.database.write(partial(_end_if_over, context=context, stop=stop, read=set(refs)))
        poller.wakeup.notify("notify", *delivery_topics(BOTH))


def _end_if_over(tx: Transaction, context: Context, stop: SafetyStopRow, read: set[str]) -> None:
    for current in safety_stops.by_ids(tx, [stop.id]):
        progress = _progress(tx, context, current)
        if progress.is_over and read.issuperset(progress.missing):
            release(tx, context, [current], "medmost", RETURNED)


def _progress(tx: Transaction, context: Context, stop: SafetyStopRow) -> _Progress:
    if (trigger := safety_stops.load_trigger(tx, stop)) is None:
        return _Progress([], is_over=False)
    selection = held_changes.held_by(stop, [stop.kind])
    held = {entry.pair for entry in held_changes.page(tx, selection, 0, MAX_TRIGGER_PAIRS)}
    rows = context.load_pairs(tx, sorted(held.union(trigger.pairs)))
    present = {id_ for id_, row in rows.items() if row.pair.emias.presence == Presence.HERE}
    returned = len(present.intersection(trigger.pairs))
    have_returned = returned > trigger.allowed or returned >= MIN_RETURNED_SHARE * len(trigger.pairs)
    is_below_limit = sum(held_changes.count(tx, selection).values()) <= trigger.allowed
    missing = [ref for id_ in sorted(held - present) if (ref := rows[id_].pair.emias.ref)]
    return _Progress(missing, have_returned and is_below_limit)
