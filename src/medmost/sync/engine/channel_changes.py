"""Keeps a kind on the channel by which its records reached Gosuslugi, until somebody lets them go.

Another channel knows the records by other ids and versions.
Read through it, each of them would look deleted or new.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from medmost.domain.errors import Fatal
from medmost.domain.pairing import forget_side
from medmost.domain.record import Side
from medmost.domain.stages import Stage
from medmost.domain.states import Hold
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import cursors, deliveries, pairs, refs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.channels import BY_EXCHANGE, EXCHANGE

G = Side.GOSUSLUGI
BATCH = 500


def recognise_channels(tx: Transaction, context: Context, channels: Mapping[str, str]) -> None:
    """Notes the channel of each kind. A kind without records at Gosuslugi may change it freely.

    Raises Fatal MM-CHANNEL-CHANGED where records were
    exchanged through another channel than the configured one.
    """
    for kind in context.mappings:
        configured, noted = channels.get(kind, EXCHANGE), settings.setting(tx, f"channel.{kind}") or EXCHANGE
        if configured == noted or {configured, noted} <= BY_EXCHANGE:
            continue
        if pairs.ids_at_side(tx, kind, G.value, 0, 1):
            raise _changed(kind, noted, configured)
        settings.set_setting(tx, f"channel.{kind}", configured)
        cursors.forget_cursor(tx, G.value, kind)
        entry = {"act": "channel", "kind": kind, "from": noted, "to": configured}
        journal.append(tx, context.writer, context.clock.now(), entry, [])


def _changed(kind: str, noted: str, configured: str) -> Fatal:
    steps = f"medmost stage set {kind} stopped; medmost channel forget {kind}"
    return Fatal(
        "MM-CHANNEL-CHANGED",
        f"записи типа данных {kind} связаны с Госуслугами через канал {noted}, "
        f"а в systems.toml теперь {configured}: "
        f"верните прежний канал или забудьте эту сторону: {steps}",
        f"records of {kind} are paired with Gosuslugi through the channel {noted}, and systems.toml now says "
        f"{configured}: bring the former channel back, or forget that side: {steps}",
    )


async def forget_channel(context: Context, database: Database, kind: str, actor: str) -> int:
    """Forgets what is known of a kind at Gosuslugi, as if it had never been met there.

    Returns how many pairs knew it. The records themselves stay, at both systems. What was cut off goes on
    when it is asked for again. Raises Fatal MM-CHANNEL-BUSY for a kind that is not stopped or still has a
    request under way.
    """
    forgotten = after = 0
    while True:
        last, number = await database.write(partial(_forget_batch, context=context, kind=kind, after=after))
        forgotten, after = forgotten + number, last
        if not number:
            break

    def end(tx: Transaction) -> None:
        refs.forget_side(tx, kind, G.value)
        cursors.forget_cursor(tx, G.value, kind)
        entry = {"act": "channel.forget", "kind": kind, "forgotten": forgotten, "actor": actor}
        journal.append(tx, context.writer, context.clock.now(), entry, [])

    await database.write(end)
    return forgotten


def _forget_batch(tx: Transaction, context: Context, kind: str, after: int) -> tuple[int, int]:
    """Returns the last pair of the batch and how many there were."""
    if stages.stages(tx)[kind].stage != Stage.STOPPED or deliveries.any_in_flight(tx, kind, G.value):
        raise Fatal(
            "MM-CHANNEL-BUSY",
            f"Сначала остановите тип данных (medmost stage set {kind} stopped) и дождитесь конца "
            "отправленных запросов",
            f"first stop the data type (medmost stage set {kind} stopped) and let the requests under way end",
        )
    ids = pairs.ids_at_side(tx, kind, G.value, after, BATCH)
    work = UnitOfWork(tx, context, "channel.forget")
    work.load(ids)
    for row in (work.rows[id_] for id_ in ids):
        forget_side(row.pair, G)
        row.seen.pop(G.value, None)
        if row.pair.hold in (
            Hold.DUPLICATE,
            Hold.SURPLUS,
        ):  # its rival may have been at Gosuslugi only: if not, it is held again
            row.pair.hold = None
        work.drop_row(row.pair.id, G)
        replan(work, row)
    if ids:
        work.commit(forgotten=len(ids))
    return (ids[-1] if ids else after), len(ids)
