"""Count the changes that scheduled polls find although their system should have sent webhooks for them."""

from collections.abc import Collection, Mapping

from medmost.domain.record import Side
from medmost.store.database import Database
from medmost.store.history import lost_webhooks
from medmost.store.transaction import Transaction
from medmost.sync.inbound.poll import PollResult
from medmost.sync.pairs.context import Context

CLOCK_TOLERANCE_SECONDS = 60.0
"""A change can be dated this long before the previous poll that did not list it."""


class UnannouncedChanges:
    """A counter of the changes between two polls of this process. Any webhook of the system resets it.

    `subscribed` has the kinds to whose webhooks medmost subscribes. They are expected until the first webhook
    arrives. From then on, only the kinds that the system has announced are expected.
    """

    def __init__(
        self, context: Context, database: Database, subscribed: Mapping[Side, Collection[str]]
    ) -> None:
        self._context = context
        self._database = database
        self._subscribed = subscribed
        self._polled_at: dict[tuple[Side, str], float] = {}

    async def after_poll(self, side: Side, kind: str, result: PollResult, started_at: float) -> None:
        """Count a cycle's changes, unless it catches up after a start or an error, or reads old records."""
        previous = self._polled_at.pop((side, kind), None)
        if result.error is not None or result.lease_lost:
            return
        self._polled_at[side, kind] = started_at
        if previous is None:
            return
        changes = sum(at >= previous - CLOCK_TOLERANCE_SECONDS for at in result.change_times)

        def is_expected(tx: Transaction) -> bool:
            announced = lost_webhooks.announced_kinds(tx, side, self._context.mappings, started_at)
            return kind in (announced or self._subscribed.get(side, ()))

        if changes and await self._database.read(is_expected):
            await self._database.write(
                lambda tx: lost_webhooks.add_changes(tx, side, changes, start=previous, end=started_at)
            )
