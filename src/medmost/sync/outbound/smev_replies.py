"""Process the asynchronous SMEV replies to status events for service requests.

A reply arrives through the SMEV queue some time after the event was sent. A successful event appears in the
history of the service request, so only rejections need processing here.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import structlog

from medmost.domain.errors import MedmostError, Refused, Unusable
from medmost.domain.record import Side
from medmost.domain.states import DeliveryState, SendResult
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.outbox import deliveries
from medmost.store.records.reads import inbox
from medmost.store.transaction import Transaction
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.sync.pairs.context import Context
from medmost.systems.gosuslugi.events import StatusEvents, order_from_message_id
from medmost.systems.gosuslugi.smev3 import Smev3Response
from medmost.translation import gettext as _

log = structlog.get_logger()
KIND: Final = "request"
POLL_SECONDS: Final = 30.0
REJECTED_EVENTS: Final = "smev3"
"""The source name under which `store.records.reads.inbox` stores the IDs of rejected messages."""


async def rejected_events(database: Database, messages: Sequence[str]) -> set[str]:
    """Return the IDs in `messages` that were rejected. A rejected message ID is never reused."""
    return await database.read(lambda tx: inbox.known_webhooks(tx, REJECTED_EVENTS, messages))


class SmevReplyConsumer:
    """A consumer of the SMEV reply queue. `notify` wakes the delivery loop for Gosuslugi."""

    def __init__(
        self, context: Context, database: Database, events: StatusEvents, notify: Callable[[], None]
    ) -> None:
        self._context = context
        self._database = database
        self._events = events
        self._notify = notify

    async def check(self) -> int:
        """Process all pending replies and return their number.

        Each reply is acknowledged only after its transaction has committed.
        """
        processed = 0
        try:
            while (reply := await self._events.next_response()) is not None:
                if await self._database.write(partial(apply_reply, context=self._context, response=reply)):
                    self._notify()
                await self._events.acknowledge(reply)
                processed += 1
        except Unusable:  # a failure of the local database, not of SMEV
            raise
        except MedmostError as error:
            log.warning("reading SMEV replies failed, retrying at the next poll", code=error.code)
        return processed


def apply_reply(tx: Transaction, context: Context, response: Smev3Response) -> bool:
    """Apply a rejection to the delivery of the affected service request.

    Return whether anything changed. Processing the same rejection again has no effect.
    """
    is_new_rejection = response.rejection and inbox.store_webhook_ids(
        tx, REJECTED_EVENTS, [response.to], context.clock.now()
    )
    key = (
        context.key_index(context.kind(KIND), {"order_id": order_from_message_id(response.to)})
        if is_new_rejection
        else None
    )
    if key is None:
        return False
    rejection = response.rejection
    error = Refused(
        "MM-SMEV-REFUSED",
        _("the portal rejected the status update for the service request"),
        said="MM-SMEV-REFUSED",
        reason=rejection,
    )
    changed = False
    for pair in pairs.ids_by_keys(tx, KIND, [key]).get(key, ()):
        row = pairs.by_ids(tx, context.cipher, [pair]).get(pair)
        delivery = deliveries.of_pairs(tx, [pair]).get((pair, Side.GOSUSLUGI.value))
        sent = None if row is None else row.pair.side(Side.GOSUSLUGI).sent
        if delivery is None or sent is None or delivery.state is not DeliveryState.AWAITING:
            continue  # the event is already in the history, or it is being resent
        delivery.state = DeliveryState.IN_FLIGHT
        delivery.lease_until = context.clock.now() + context.lease
        deliveries.save(tx, [delivery])
        request = OutboundRequest(
            pair=pair,
            side=Side.GOSUSLUGI,
            kind=KIND,
            token=delivery.token,
            lease_until=0.0,
            op=sent.op,
            ref=sent.ref,
            doc=sent.doc,
            base=None,
            expected=sent.expected,
            key=sent.key,
            origin=sent.origin,
            natural_key=None,
            unconfirmed=False,
            read_only=False,
            is_retry=False,
            deadline_passed=True,
            correlation=delivery.correlation,
            first_at=delivery.first_at,
        )
        apply_results(tx, context, [Outcome(request=request, result=SendResult.REFUSED, error=error)])
        changed = True
    return changed
