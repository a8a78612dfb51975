"""Detect a clinic system that was loaded again under the same address, with new IDs.

Each patient then appears as a duplicate, and no earlier ID is known to the system. A safety stop reports
this. Its release tells verification that the earlier IDs are deleted.
"""

from functools import partial
from typing import Final

from medmost.domain.record import POLICY, Observation, Side
from medmost.domain.safety_stops import SafetyStopVerdict
from medmost.store import settings
from medmost.store.records import pair_queries
from medmost.store.transaction import Transaction
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.stops.safety_stops import NEW_IDS, RELOAD_ACCEPTED_AT, trigger_safety_stop
from medmost.systems.adapter.record import LAST_VERSION

CHECKED_UNTIL: Final = "reload.checked_until"
"""The setting with the ID of the newest duplicate policy that has been checked."""
SAMPLE_SIZE: Final = 3


async def check_for_reload(poller: Poller) -> None:
    """Trigger the stop if a new duplicate policy is readable, but no sampled record from before it is."""
    context = poller.context
    database = poller.database
    duplicate = await database.read(_new_duplicate)
    if duplicate is None:
        return
    pair_id, ref = duplicate
    sample = [
        (kind, known)
        for kind, mapping in context.mappings.items()
        if mapping.kind.is_policy or mapping.kind.personal
        for known in await database.read(
            partial(pair_queries.earliest_refs, kind=kind, before=pair_id, limit=SAMPLE_SIZE)
        )
    ]
    is_reloaded = bool(sample)
    for kind, known in sample:
        is_reloaded = is_reloaded and await poller.system.read(kind, known) is None
    if is_reloaded and await poller.system.read(POLICY, ref) is None:
        return  # nothing is readable, so a later check decides

    def record(tx: Transaction) -> None:
        settings.set_setting(tx, CHECKED_UNTIL, str(pair_id))
        if is_reloaded:
            trigger_safety_stop(tx, context, SafetyStopVerdict(NEW_IDS), Side.EMIAS)

    await database.write(record)
    poller.wakeup.notify("notify")


def _new_duplicate(tx: Transaction) -> tuple[int, str] | None:
    """Return the first duplicate policy that was stored since the last check and the last accepted reload."""
    checked_until = int(settings.setting(tx, CHECKED_UNTIL) or 0)
    accepted_at = float(settings.setting(tx, RELOAD_ACCEPTED_AT) or 0)
    return pair_queries.first_duplicate_policy(tx, after=checked_until, seen_after=accepted_at)


def tombstone_of_old_id(tx: Transaction, context: Context, kind: str, ref: str) -> Observation | None:
    """Return a tombstone for an unknown ID that was last read before an accepted reload."""
    accepted_at = float(settings.setting(tx, RELOAD_ACCEPTED_AT) or 0)
    if not accepted_at or kind not in context.stated_times.kinds:
        return None
    if not pair_queries.was_seen_before(tx, kind, ref, accepted_at):
        return None
    return Observation(side=Side.EMIAS, kind=kind, ref=ref, version=LAST_VERSION, doc=None, inferred=True)
