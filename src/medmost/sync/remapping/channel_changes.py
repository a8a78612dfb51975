"""Prevent a kind from switching its Gosuslugi channel until an operator resets the existing pairs.

Each channel identifies records by its own IDs and versions. If existing records were read through a different
channel, each of them would appear to be deleted or new.
"""

from collections.abc import Mapping
from functools import partial

from medmost.domain.errors import Fatal
from medmost.domain.pairing import reset_side
from medmost.domain.record import Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import Hold, PairState
from medmost.store import settings
from medmost.store.controls import connection_scans, stages
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import pair_queries, pairs, refs
from medmost.store.records.indexes import causes
from medmost.store.records.outbox import deliveries
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.channels import EXCHANGE, EXCHANGE_CHANNELS, ON_REQUEST_CHANNELS
from medmost.translation import gettext as _

BATCH = 500


def verify_channels(tx: Transaction, context: Context, channels: Mapping[str, str]) -> None:
    """Verify and store the configured channel of each kind.

    A kind that has no records in Gosuslugi can change its channel freely. Raise `Fatal` (MM-CHANNEL-CHANGED)
    if records were exchanged through a channel other than the configured channel.
    """
    for kind in context.mappings:
        configured = channels.get(kind, EXCHANGE)
        stored = settings.setting(tx, f"channel.{kind}") or EXCHANGE
        if configured == stored or {configured, stored} <= EXCHANGE_CHANNELS:
            continue
        if pair_queries.any_at_side(tx, Side.GOSUSLUGI, kind, include_deleted=True):
            raise _channel_changed_error(kind, stored, configured)
        settings.set_setting(tx, f"channel.{kind}", configured)
        cursors.delete_cursor(tx, Side.GOSUSLUGI.value, kind)
        _plan_again(tx, kind, stored, configured)
        entry = {"act": "channel", "kind": kind, "from": stored, "to": configured}
        journal.append(tx, context.writer, context.clock.now(), entry, [])


def _plan_again(tx: Transaction, kind: str, stored: str, configured: str) -> None:
    """Schedule the pairs that gain or lose a task or a delivery (rule: unsent-records-are-quiet)."""
    was_unsent = stored in ON_REQUEST_CHANNELS
    if was_unsent != (configured in ON_REQUEST_CHANNELS):
        states = {*causes.STATES, PairState.IN_SYNC} if was_unsent else causes.STATES
        counts = pair_queries.count_open(tx, kind)
        connection_scans.start_channel_change(tx, kind, sorted(filter(counts.get, states)))


def _channel_changed_error(kind: str, stored: str, configured: str) -> Fatal:
    commands = f"medmost stage set {kind} stopped; medmost channel forget {kind}"
    return Fatal(
        "MM-CHANNEL-CHANGED",
        _(
            t"records of {kind} are paired with Gosuslugi through the channel {stored}, but systems.toml "
            t"specifies {configured}: restore the previous channel, or reset that side: {commands}"
        ),
    )


async def reset_channel(context: Context, database: Database, kind: str, actor: str) -> int:
    """Clear the Gosuslugi side of every pair of a kind, and return the number of pairs affected.

    The records themselves remain in both systems. An interrupted call can be resumed by calling this function
    again. Raise `Fatal` (MM-CHANNEL-BUSY) if the kind is not stopped or still has a request in flight.
    """
    total = 0
    after: int | None = 0
    while after is not None:
        after, count = await database.write(partial(_reset_batch, context=context, kind=kind, after=after))
        total += count
    delete_refs = partial(refs.delete_batch, kind=kind, side=Side.GOSUSLUGI.value, limit=BATCH)
    while await database.write(delete_refs) == BATCH:
        continue

    def finish(tx: Transaction) -> None:
        cursors.delete_cursor(tx, Side.GOSUSLUGI.value, kind)
        entry = {"act": "channel.forget", "kind": kind, "forgotten": total, "actor": actor}
        journal.append(tx, context.writer, context.clock.now(), entry, [])

    await database.write(finish)
    return total


def _reset_batch(tx: Transaction, context: Context, kind: str, after: int) -> tuple[int | None, int]:
    """Clear the Gosuslugi side of one page of pairs. Return its last ID and the number of cleared pairs."""
    if stages.stages(tx)[kind].stage != Stage.STOPPED or deliveries.any_in_flight(
        tx, kind, Side.GOSUSLUGI.value
    ):
        raise Fatal(
            "MM-CHANNEL-BUSY",
            _(t"stop the data type (medmost stage set {kind} stopped) and wait for its requests to finish"),
        )
    ids, last = pairs.page_at_side(tx, kind, Side.GOSUSLUGI.value, after, BATCH)
    work = UnitOfWork(tx, context, "channel.forget")
    work.load(ids)
    for row in (work.rows[id_] for id_ in ids):
        reset_side(row.pair, Side.GOSUSLUGI)
        row.observed_at.pop(Side.GOSUSLUGI.value, None)
        # The duplicate may have existed only in Gosuslugi. Otherwise, the hold is set again.
        row.pair.holds -= {Hold.DUPLICATE, Hold.SURPLUS}
        work.drop_delivery(row.pair.id, Side.GOSUSLUGI)
        replan(work, row)
    if ids:
        finish(work, forgotten=len(ids))
    return last, len(ids)
