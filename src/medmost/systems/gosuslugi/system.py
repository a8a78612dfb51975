"""Gosuslugi as a `System`: the exchange by its file, with the order API's details for requests."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import TYPE_CHECKING, Any

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.record import Doc, Observation
from medmost.systems.adapter.system import DescribedSystem
from medmost.systems.contract import Accepted, Cursor, KnownRecords, Page, Write, no_records
from medmost.systems.error_mapping import refuses_request
from medmost.systems.gosuslugi.orders import KIND as REQUEST
from medmost.systems.gosuslugi.orders import MOST_PUT_OFF, Orders, not_ours, order_id_of, without_order
from medmost.systems.http.client import Http
from medmost.systems.proxy import Forwarding
from medmost.systems.settings import GosuslugiSettings

if TYPE_CHECKING:
    from medmost.systems.gosuslugi.events import StatusEvents

AGAIN = "again"
"""The cursor's word for requests that came without their order; it names `MOST_PUT_OFF` of them at most."""
MOST_FAILURES = 3
"""So many failures while asking for such orders again, and the others have to wait for the next pass."""


class Gosuslugi(Forwarding):
    """Every call but a list ends within `settings.deadline` seconds, token renewals and waiting included."""

    def __init__(
        self,
        http: Http,
        settings: GosuslugiSettings,
        exchange: DescribedSystem,
        known: KnownRecords = no_records,
        events: StatusEvents | None = None,
    ) -> None:
        super().__init__(exchange)
        self._clock = http.clock
        self._settings = settings
        self._exchange = exchange
        self._orders = Orders(http, exchange, settings, events)
        self._known, self._events = known, events

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        pages = self._requests(cursor) if kind == REQUEST else self._exchange.changes(kind, cursor)
        async for page in pages:
            yield page

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        async for page in self._exchange.everything(kind):
            if kind != REQUEST:
                yield page
                continue
            whole, _ = await self._with_details(page)
            yield msgspec.structs.replace(page, observations=whole)

    async def read(self, kind: str, ref: str) -> Observation | None:
        if kind == REQUEST:
            return await self._orders.read(ref, self._end())
        return await self._exchange.read(kind, ref)

    async def write(self, write: Write) -> Observation | Accepted:
        return await (
            self._orders.write(write, self._end()) if write.kind == REQUEST else self._exchange.write(write)
        )

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        if kind == REQUEST:
            raise not_ours("a request is never deleted by the department", "ведомство не удаляет заявления")
        return await self._exchange.delete(kind, ref, expected, key)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        if kind != REQUEST:
            return await self._exchange.find(kind, origin=origin, natural=natural)
        end = self._end()
        if origin is not None:
            found = await self._exchange.find(kind, origin=origin)
        else:
            order_id = order_id_of(natural or {})
            seen = await self._exchange.read(kind, order_id, end) if order_id is not None else None
            found = [seen] if seen is not None and not seen.gone else []
        return list((await self._completed(found, end))[0])

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        seen = super().from_webhook(kind, record)
        # the exchange's row of a request lacks its order
        whole = kind != REQUEST or seen is None or seen.gone
        return seen if whole else None

    async def close(self) -> None:
        await super().close()
        if self._events is not None:
            await self._events.close()

    async def _requests(self, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yields the changed requests.

        The cursor names those that came without their order: each pass asks again.
        """
        place = None if cursor is None else {name: value for name, value in cursor.items() if name != AGAIN}
        lacking: list[str] = []
        if place is not None and cursor is not None and (refs := cursor.get(AGAIN)):
            came, lacking = await self._ask_again(refs)
            yield Page(came, _with_again(place, lacking))
        async for page in self._exchange.changes(REQUEST, place):
            whole, without = await self._with_details(page)
            lacking += [ref for ref in without if ref not in lacking]
            cursor = _with_again(page.cursor, lacking)
            yield msgspec.structs.replace(page, observations=whole, cursor=cursor)

    async def _with_details(self, page: Page) -> tuple[tuple[Observation, ...], list[str]]:
        """Returns the page's requests with their orders, and the refs of those whose order could not be had.

        The order API takes a call for each request and allows few. So an order is asked for only where the
        list shows a version that the state does not hold; the others come marked as `known`.
        """
        versions = {seen.ref: seen.version for seen in page.observations if not seen.gone}
        known = await self._known(REQUEST, versions)
        new = [seen for seen in page.observations if seen.ref not in known]
        whole, without = await self._completed(new)
        marked = (
            msgspec.structs.replace(seen, known=True) for seen in page.observations if seen.ref in known
        )
        return (*whole, *marked), without

    async def _completed(
        self, seen: Sequence[Observation], until: float | None = None
    ) -> tuple[tuple[Observation, ...], list[str]]:
        """Returns the requests with their orders, and the refs of those whose order could not be had."""
        rows = await self._orders.completed([one.doc for one in seen if one.doc is not None], until)
        orders = iter(rows)
        whole = (one if one.doc is None else msgspec.structs.replace(one, doc=next(orders)) for one in seen)
        return tuple(whole), without_order(rows)

    async def _ask_again(self, refs: list[str]) -> tuple[tuple[Observation, ...], list[str]]:
        """Returns requests that come with their order now, and the refs of the others:
        none holds up the list.

        One is asked for after the other, and few failures end it, so that they never count as an outage.
        Refs that had no turn stand first the next time.
        """
        came, lacking, failures = list[Observation](), list[str](), 0
        for number, ref in enumerate(refs):
            if failures == MOST_FAILURES:
                return tuple(came), refs[number:] + lacking
            try:
                shown = await self.read(REQUEST, ref)
            except MedmostError as error:
                lacking.append(ref)
                failures += not refuses_request(error)
            else:
                came += [] if shown is None else [shown]
        return tuple(came), lacking

    def _end(self) -> float:
        return self._clock.monotonic() + self._settings.deadline


def _with_again(place: Cursor, refs: list[str]) -> Cursor:
    return {**place, AGAIN: refs[-MOST_PUT_OFF:]} if refs else place
