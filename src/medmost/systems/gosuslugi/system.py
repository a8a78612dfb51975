"""The Gosuslugi `System`, which combines the exchange API with request details from the order API."""

from collections.abc import AsyncIterator, Sequence
from typing import TYPE_CHECKING, Any

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.record import Doc, ListedVersions, Observation
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.contract import Accepted, Cursor, KnownRecords, Page, Write, no_records
from medmost.systems.error_mapping import is_rejection
from medmost.systems.gosuslugi.orders import KIND as REQUEST
from medmost.systems.gosuslugi.orders import (
    MAX_MISSING_ORDERS,
    OrdersClient,
    order_id_of,
    unsupported_write_error,
    without_order,
)
from medmost.systems.http.client import HttpClient
from medmost.systems.proxy import SystemProxy
from medmost.systems.settings import GosuslugiSettings
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.systems.gosuslugi.events import StatusEvents

MISSING_ORDERS_KEY = "again"
"""The cursor key that lists requests whose order is missing. It holds at most `MAX_MISSING_ORDERS` refs."""
MAX_RETRY_FAILURES = 3
"""The number of failed retries of missing orders after which the rest wait for the next polling cycle."""


class Gosuslugi(SystemProxy):
    """The Gosuslugi client. Its timeouts are those of `DeclarativeSystem`."""

    def __init__(
        self,
        http: HttpClient,
        settings: GosuslugiSettings,
        exchange: DeclarativeSystem,
        known: KnownRecords = no_records,
        events: StatusEvents | None = None,
    ) -> None:
        super().__init__(exchange)
        self._clock = http.clock
        self._settings = settings
        self._exchange = exchange
        self._orders = OrdersClient(http, exchange, settings, events)
        self._known = known
        self._events = events

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        pages = self._changed_requests(cursor) if kind == REQUEST else self._exchange.changes(kind, cursor)
        async for page in pages:
            yield page

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        async for page in self._exchange.everything(kind):
            if kind != REQUEST:
                yield page
                continue
            detailed, __ = await self._with_details(page)
            yield msgspec.structs.replace(page, observations=detailed)

    async def read(self, kind: str, ref: str) -> Observation | None:
        if kind == REQUEST:
            return await self._orders.read(ref, self._deadline())
        return await self._exchange.read(kind, ref)

    async def write(self, write: Write) -> Observation | Accepted:
        return await (
            self._orders.write(write, self._deadline())
            if write.kind == REQUEST
            else self._exchange.write(write)
        )

    def max_batched_writes(self, kind: str, op: str) -> int:
        return 1 if kind == REQUEST else self._exchange.max_batched_writes(kind, op)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        if kind == REQUEST:
            raise unsupported_write_error(_("a request is never deleted by the department"))
        return await self._exchange.delete(kind, ref, expected, key)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        if kind != REQUEST:
            return await self._exchange.find(kind, origin=origin, natural=natural)
        deadline = self._deadline()
        if origin is not None:
            matches = await self._exchange.find(kind, origin=origin)
        else:
            order_id = order_id_of(natural or {})
            observation = (
                await self._exchange.read(kind, order_id, deadline) if order_id is not None else None
            )
            matches = [observation] if observation is not None and not observation.gone else []
        return list((await self._add_orders(matches, deadline))[0])

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        observation = super().from_webhook(kind, record)
        # A request in the exchange API does not include its order.
        is_complete = kind != REQUEST or observation is None or observation.gone
        return observation if is_complete else None

    async def close(self) -> None:
        await super().close()
        if self._events is not None:
            await self._events.close()

    async def _changed_requests(self, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield the changed requests.

        The cursor lists the requests whose order is missing, and each polling cycle retries them.
        """
        position = (
            None
            if cursor is None
            else {name: value for name, value in cursor.items() if name != MISSING_ORDERS_KEY}
        )
        missing: list[str] = []
        if position is not None and cursor is not None and (refs := cursor.get(MISSING_ORDERS_KEY)):
            recovered, missing = await self._retry_missing_orders(refs)
            yield Page(recovered, _with_missing_refs(position, missing))
        async for page in self._exchange.changes(REQUEST, position):
            detailed, missing_on_page = await self._with_details(page)
            missing += [ref for ref in missing_on_page if ref not in missing]
            cursor = _with_missing_refs(page.cursor, missing)
            yield msgspec.structs.replace(page, observations=detailed, cursor=cursor)

    async def _with_details(self, page: Page) -> tuple[tuple[Observation, ...], list[str]]:
        """Return the page's requests with their orders, and the refs whose order could not be fetched.

        The order API needs one call per request and has a low rate limit. An order is therefore fetched only
        if the listed version is not stored yet. The other requests are marked as `known`.
        """
        versions = ListedVersions()
        for listed in page.observations:
            if not listed.gone:
                versions.add(listed.ref, listed.version, listed.modified_ms)
        known = await self._known(REQUEST, versions)
        new = [observation for observation in page.observations if observation.ref not in known]
        detailed, missing_on_page = await self._add_orders(new)
        marked = (
            msgspec.structs.replace(observation, known=True)
            for observation in page.observations
            if observation.ref in known
        )
        return (*detailed, *marked), missing_on_page

    async def _add_orders(
        self, observations: Sequence[Observation], until: float | None = None
    ) -> tuple[tuple[Observation, ...], list[str]]:
        """Return the requests with their orders, and the refs whose order could not be fetched."""
        rows = await self._orders.completed(
            [observation.doc for observation in observations if observation.doc is not None], until
        )
        orders = iter(rows)
        detailed = (
            observation if observation.doc is None else msgspec.structs.replace(observation, doc=next(orders))
            for observation in observations
        )
        return tuple(detailed), without_order(rows)

    async def _retry_missing_orders(self, refs: list[str]) -> tuple[tuple[Observation, ...], list[str]]:
        """Retry missing orders. Return the recovered requests and the refs that are still missing.

        Errors do not block the list. The requests are fetched sequentially, and the loop stops after a few
        failures so that they are never treated as an outage. Refs that were not tried come first next time.
        """
        recovered = list[Observation]()
        missing = list[str]()
        failures = 0
        for index, ref in enumerate(refs):
            if failures == MAX_RETRY_FAILURES:
                return tuple(recovered), refs[index:] + missing
            try:
                observation = await self.read(REQUEST, ref)
            except MedmostError as error:
                missing.append(ref)
                failures += not is_rejection(error)
            else:
                recovered += [] if observation is None else [observation]
        return tuple(recovered), missing

    def _deadline(self) -> float:
        return self._clock.monotonic() + self._settings.deadline


def _with_missing_refs(position: Cursor, refs: list[str]) -> Cursor:
    return {**position, MISSING_ORDERS_KEY: refs[-MAX_MISSING_ORDERS:]} if refs else position
