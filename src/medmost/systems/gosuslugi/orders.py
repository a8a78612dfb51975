"""Read and update citizens' requests (заявления).

The exchange API lists the changed requests, and the order API provides their details. The order API is
intended for applicants and cannot set a status. The real channel for a department is СМЭВ 3. Without that
channel, new history rows are written through the exchange API, one call per row. That part is medmost's own
model of the API.
"""

import asyncio
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

import msgspec
import orjson

from medmost.domain.errors import MedmostError, Refused
from medmost.domain.record import Doc, Observation, Side
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.contract import Accepted, Write
from medmost.systems.error_mapping import (
    GatewayError,
    RemoteError,
    after_write,
    invalid_response_error,
    is_rejection,
    rejection_error,
)
from medmost.systems.http.calls import Call
from medmost.systems.http.client import HttpClient
from medmost.systems.http.urls import segment
from medmost.systems.settings import GosuslugiSettings
from medmost.translation import Message
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.systems.gosuslugi.events import StatusEvents

SIDE = Side.GOSUSLUGI
KIND = "request"
READ_BACK_DELAY_SECONDS: Final = 3600.0
"""The seconds before a request is read back, if no response to an event has arrived."""
MAX_MISSING_ORDERS = 50
"""The maximum number of missing orders. A larger number is treated as a failure of the system."""
AMBIGUOUS_ERROR_CODES = (
    "MM-SYS-DOWN",
    "MM-SYS-LOST",
    "MM-SYS-PAGE",
    "MM-SYS-WAIT",
    "MM-SYS-DENIED",
    "MM-SYS-TOKEN",
)
"""Errors that can affect either one order or the entire API. The other orders' results determine which."""


class OrdersClient:
    """A client that adds order details to exchange rows and writes history rows.

    If `events` is set, it sends the new history rows instead of the exchange API.
    """

    def __init__(
        self,
        http: HttpClient,
        exchange: DeclarativeSystem,
        settings: GosuslugiSettings,
        events: StatusEvents | None = None,
    ) -> None:
        self._events = events
        self._http = http
        self._exchange = exchange
        self._settings = settings
        self._concurrency = asyncio.Semaphore(settings.orders_in_flight)
        self._failed: set[str] = set()  # the refs that failed when the order API last appeared to be down

    async def completed(self, rows: list[Doc], until: float | None = None) -> list[Doc]:
        """Return the rows with an `order` key added. A row whose order is unavailable is left unchanged.

        `until` is the deadline for all rows. If it is None, each order gets its own timeout, which starts
        after any wait for the order API's rate limit, because a list can take longer than one timeout.

        If only some orders fail, they are deferred. If all of them fail, the API is assumed to be down and
        the first error is raised, unless the same orders also failed the previous time. That exception
        prevents a few broken orders from blocking the list forever. The error is also raised if more than
        `MAX_MISSING_ORDERS` orders fail.
        """
        tasks = [asyncio.ensure_future(self._try_add_order(row, until)) for row in rows]
        try:
            results = await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        errors = {row["id"]: error for row, error in results if error is not None}
        all_failed = len(errors) == len(rows)
        if errors and (
            (all_failed and not errors.keys() <= self._failed) or len(errors) > MAX_MISSING_ORDERS
        ):
            self._failed = set(errors)
            raise next(iter(errors.values()))
        return [row for row, __ in results]

    async def read(self, ref: str, until: float) -> Observation | None:
        observation = await self._exchange.read(KIND, ref, until)
        if observation is None or observation.doc is None:
            return observation
        return msgspec.structs.replace(
            observation, doc=await self._add_order(observation.doc, until, strict=True)
        )

    async def write(self, write: Write, until: float) -> Observation | Accepted:
        """Append the document's history rows that have no ID, oldest first, and read the request back.

        If the rows are sent as events, return `Accepted`, because they appear later.

        Raises:
            Refused: If the write is a create. Only a citizen can submit a request.
            Stale: If a user modified the request concurrently. Each row is written against the version that
                the previous row produced.
        """
        if write.ref is None:
            raise unsupported_write_error(_("a request is submitted by a citizen only"))
        if self._events is not None and (rows := new_rows(write.doc)):
            await self._events.send_statuses(order_id_of(write.doc) or write.ref, rows)
            return Accepted(READ_BACK_DELAY_SECONDS)
        version = write.expected
        read_back = False
        for index, row in enumerate(new_rows(write.doc)):
            key = f"{write.key}/{row.get('originRowId') or index}"
            row_write = msgspec.structs.replace(write, doc=row, base=None, expected=version, key=key)
            result = await self._exchange.write(row_write, until)
            if isinstance(result, Accepted):
                raise invalid_response_error(SIDE, _("unexpected response status 202"))
            version = result.version
            read_back = read_back or result.read_back
        with after_write(SIDE):
            observation = await self.read(write.ref, until)
        if observation is None:
            raise unsupported_write_error(_("the request is not known"))
        return msgspec.structs.replace(observation, read_back=read_back or observation.version != version)

    async def _try_add_order(self, row: Doc, until: float | None) -> tuple[Doc, MedmostError | None]:
        """Return the row, with its order if available, and any error that may affect other orders too."""
        try:
            return await self._add_order(row, until), None
        except MedmostError as error:
            if error.code in AMBIGUOUS_ERROR_CODES or isinstance(error, GatewayError):
                return row, error
            if is_rejection(error):
                return row, None
            raise

    async def _add_order(self, row: Doc, until: float | None, *, strict: bool = False) -> Doc:
        """Return the row with its order. If `strict` is true, a response without an order is an error."""
        order_id = row.get("orderId", row["id"])
        if not isinstance(order_id, int | str):
            return row
        async with self._concurrency:
            if until is None:
                await self._http.limits.wait_for_capacity("orders")
                until = self._http.clock.monotonic() + self._settings.deadline
            doc = await self._fetch_order(str(order_id), until)
        if strict and doc is not None and "order" not in doc:  # an error with a success status
            raise invalid_response_error(SIDE, _("the response contains no order"))
        order = None if doc is None else _extract_order(doc)
        return row if order is None else {**row, "order": order}

    async def _fetch_order(self, order_id: str, until: float) -> Doc | None:
        """Fetch an order and return the response body, or None for status 204."""
        base = self._settings.orders_path + "/order/"
        call = Call(
            operation="orders",
            method="POST",
            route=base + "{id}",
            path=base + segment(order_id),
            until=until,
            ok=(200, 204),
        )
        response = await self._http.call(call)
        return None if response.status == 204 else response.object()


def without_order(rows: list[Doc]) -> list[str]:
    """Return the refs of the rows whose order could not be fetched."""
    return [row["id"] for row in rows if "order" not in row]


def _extract_order(doc: Doc) -> Any:
    """Extract the order from a response, decoding it if it is a JSON string.

    An invalid value is returned unchanged, so that the mapping reports it to users.
    """
    order = doc.get("order")
    if not isinstance(order, str):
        return order
    try:
        return orjson.loads(order)
    except orjson.JSONDecodeError:
        return order


def order_id_of(natural: Doc) -> str | None:
    """Return the order ID from a natural key, whether it is nested or at the top level."""
    order = natural.get("order")
    nested_id = order.get("id") if isinstance(order, dict) else None
    order_id = nested_id if nested_id is not None else natural.get("orderId", natural.get("id"))
    return str(order_id) if isinstance(order_id, int | str) and order_id != "" else None


def new_rows(doc: Doc) -> list[Doc]:
    """Return the history rows that the system does not have yet, in its write format and oldest first."""
    order = doc.get("order")
    rows = order.get("statuses") if isinstance(order, dict) else None
    unsent = [row for row in rows or [] if isinstance(row, dict) and row.get("id") is None]
    return [
        {
            "statusId": row.get("statusId"),
            "title": row.get("title"),
            "comment": row.get("comment"),
            "at": row.get("date"),
            "originRowId": row.get("originRowId"),
        }
        for row in sorted(unsent, key=_row_sort_key)
    ]


def unsupported_write_error(message: Message) -> Refused:
    """Return a rejection for an operation that medmost cannot perform on a request."""
    return rejection_error(SIDE, RemoteError(f"medmost: {message.en}", message.ru))


def _row_sort_key(row: Doc) -> tuple[bool, float]:
    try:
        return False, datetime.fromisoformat(str(row.get("date"))).timestamp()
    except ValueError:  # sort it last, and let the system report the invalid date
        return True, 0.0
