"""Hold a delivery that causes an unexpected exception as a failed delivery, so that the others continue.

An unconfirmed write stays recorded, so a retry starts with a read-back (rule: look-before-repeat).
"""

from functools import partial

from medmost import failures
from medmost.domain.placeholders import RECORD_FAILED
from medmost.domain.record import Side
from medmost.store.database import Database
from medmost.store.history import events, journal
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context


async def hold_delivery(
    context: Context, database: Database, side: Side, pair: int, error: Exception, *, token: int | None = None
) -> None:
    """Hold a due delivery or, if `token` is given, the delivery that is in flight under that token.

    The pair is not loaded, because its content may be the cause of the exception.
    """
    event = "a delivery cannot be processed, holding it as a dead letter"
    failures.report(error, event, RECORD_FAILED, system=side.value, pair=pair)
    await database.write(partial(_hold, context=context, side=side, pair=pair, token=token))


def _hold(tx: Transaction, context: Context, side: Side, pair: int, token: int | None) -> None:
    kind = deliveries.mark_failed(tx, pair, side.value, RECORD_FAILED, token)
    now = context.clock.now()
    if kind is not None:
        events.add_event(tx, now, "dead", system=side.value, kind=kind, code=RECORD_FAILED)
        entry = {"act": "answer", "side": side.value, "code": RECORD_FAILED, "pairs": {str(pair): "dead"}}
        journal.append(tx, context.writer, now, entry, [pair])
