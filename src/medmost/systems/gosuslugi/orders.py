"""Requests (заявления): what changed is listed by the exchange, details come from the real order API.

The order API is an applicant's and cannot set a status (the department's real
channel is СМЭВ 3), so new history rows go through the exchange, one call per row (our model).
"""

from __future__ import annotations

import asyncio
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

import msgspec
import orjson

from medmost.domain.errors import MedmostError, Refused
from medmost.domain.record import Doc, Observation, Side
from medmost.systems.adapter.system import DescribedSystem
from medmost.systems.contract import Accepted, Write
from medmost.systems.error_mapping import Complaint, after_a_write, page_error, refused, refuses_request
from medmost.systems.http.client import Call, Http
from medmost.systems.http.urls import segment
from medmost.systems.settings import GosuslugiSettings

if TYPE_CHECKING:
    from medmost.systems.gosuslugi.events import StatusEvents

SIDE = Side.GOSUSLUGI
KIND = "request"
PATIENCE: Final = 3600.0
"""Seconds after which the request is looked at, where nothing has been heard of an event."""
MOST_PUT_OFF = 50
"""Orders that may be missing at a time; more of them are the system's trouble."""
DOUBTFUL = (
    "MM-SYS-DOWN", "MM-SYS-LOST", "MM-SYS-PAGE", "MM-SYS-WAIT", "MM-SYS-DENIED", "MM-SYS-TOKEN",
)  # fmt: skip
"""Errors that may be about one order or about the whole order API: the other orders tell."""


class Orders:
    """Completes exchange rows with their order and writes history rows.

    `events`: tells the portal of new rows, where they do not go by the exchange.
    """

    def __init__(
        self,
        http: Http,
        exchange: DescribedSystem,
        settings: GosuslugiSettings,
        events: StatusEvents | None = None,
    ) -> None:
        self._events = events
        self._http = http
        self._exchange = exchange
        self._settings = settings
        self._at_once = asyncio.Semaphore(settings.orders_in_flight)
        self._failed: set[str] = set()  # refs whose order failed when the order API seemed to be out of order

    async def completed(self, rows: list[Doc], until: float | None = None) -> list[Doc]:
        """Returns the rows with `order` inside. Rows whose order cannot be had stay as they are.

        `until`: for all of them. Without it each order has the time of a single call, and waits however long
        the order API's limit of calls a minute asks: a list is longer than that.

        Raises an error of the order API itself. An order that fails among others that come is put off alone.
        Where none comes the API seems to be out of order; what fails a second time by itself holds up nothing
        any more.
        """
        tasks = [asyncio.ensure_future(self._tried(row, until)) for row in rows]
        try:
            tried = await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        errors = {row["id"]: error for row, error in tried if error is not None}
        none_came = len(errors) == len(rows)
        if errors and ((none_came and not errors.keys() <= self._failed) or len(errors) > MOST_PUT_OFF):
            self._failed = set(errors)
            raise next(iter(errors.values()))
        return [row for row, _ in tried]

    async def read(self, ref: str, until: float) -> Observation | None:
        seen = await self._exchange.read(KIND, ref, until)
        if seen is None or seen.doc is None:
            return seen
        return msgspec.structs.replace(seen, doc=await self._complete(seen.doc, until, alone=True))

    async def write(self, write: Write, until: float) -> Observation | Accepted:
        """Adds the rows that the document has without an id, oldest first, and reads the request back.

        By events the rows show later.

        Raises Refused for a create: only a citizen submits a request. Each row goes against the version that
        the row before it made, so a person's change in between is Stale.
        """
        if write.ref is None:
            raise not_ours("a request is submitted by a citizen only", "заявление подаёт только гражданин")
        if self._events is not None and (rows := new_rows(write.doc)):
            for row in rows:
                await self._events.tell(order_id_of(write.doc) or write.ref, row)
            return Accepted(PATIENCE)
        version, read_back = write.expected, False
        for number, row in enumerate(new_rows(write.doc)):
            key = f"{write.key}/{row.get('originRowId') or number}"
            part = msgspec.structs.replace(write, doc=row, base=None, expected=version, key=key)
            taken = await self._exchange.write(part, until)
            if isinstance(taken, Accepted):
                raise page_error(SIDE, "status 202 was not expected", "неожиданный код ответа 202")
            version, read_back = taken.version, read_back or taken.read_back
        with after_a_write(SIDE):
            shown = await self.read(write.ref, until)
        if shown is None:
            raise not_ours("the request is not known", "такого заявления нет в системе")
        return msgspec.structs.replace(shown, read_back=read_back or shown.version != version)

    async def _tried(self, row: Doc, until: float | None) -> tuple[Doc, MedmostError | None]:
        """Returns the row, completed if possible, and an error that may be about more than this order."""
        try:
            return await self._complete(row, until), None
        except MedmostError as error:
            if error.code in DOUBTFUL:
                return row, error
            if refuses_request(error):
                return row, None
            raise

    async def _complete(self, row: Doc, until: float | None, *, alone: bool = False) -> Doc:
        """Returns the row with its order inside; `alone` raises where the answer holds none."""
        order_id = row.get("orderId", row["id"])
        if not isinstance(order_id, int | str):
            return row
        async with self._at_once:
            if until is None:
                await self._http.gate.room("orders")
                until = self._http.clock.monotonic() + self._settings.deadline
            doc = await self._order(str(order_id), until)
        if alone and doc is not None and "order" not in doc:  # an error in spite of its status
            raise page_error(SIDE, "the answer holds no order", "в ответе нет заявления")
        order = None if doc is None else _inside(doc)
        return row if order is None else {**row, "order": order}

    async def _order(self, order_id: str, until: float) -> Doc | None:
        """The answer about an order; None for 204."""
        base = self._settings.orders_path + "/order/"
        call = Call(
            operation="orders",
            method="POST",
            route=base + "{id}",
            path=base + segment(order_id),
            until=until,
            ok=(200, 204),
        )
        answer = await self._http.call(call)
        return None if answer.status == 204 else answer.object()


def without_order(rows: list[Doc]) -> list[str]:
    """The refs of completed rows whose order could not be had."""
    return [row["id"] for row in rows if "order" not in row]


def _inside(doc: Doc) -> Any:
    """The order in an answer.

    What is not the object it should be stays as it is: the mapping tells people so.
    """
    inside = doc.get("order")
    if not isinstance(inside, str):
        return inside
    try:
        return orjson.loads(inside)
    except orjson.JSONDecodeError:
        return inside


def order_id_of(natural: Doc) -> str | None:
    """The order id in a natural key, however deep the mapping puts it."""
    order = natural.get("order")
    inside = order.get("id") if isinstance(order, dict) else None
    found = inside if inside is not None else natural.get("orderId", natural.get("id"))
    return str(found) if isinstance(found, int | str) and found != "" else None


def new_rows(doc: Doc) -> list[Doc]:
    """History rows that the system has not got yet, in the form in which it takes them, oldest first."""
    order = doc.get("order")
    rows = order.get("statuses") if isinstance(order, dict) else None
    fresh = [row for row in rows or [] if isinstance(row, dict) and row.get("id") is None]
    return [
        {
            "statusId": row.get("statusId"),
            "title": row.get("title"),
            "comment": row.get("comment"),
            "at": row.get("date"),
            "originRowId": row.get("originRowId"),
        }
        for row in sorted(fresh, key=_time)
    ]


def not_ours(en: str, ru: str) -> Refused:
    return refused(SIDE, Complaint(f"medmost: {en}", ru))


def _time(row: Doc) -> tuple[bool, float]:
    try:
        return False, datetime.fromisoformat(str(row.get("date"))).timestamp()
    except ValueError:  # goes last; the system will say what is wrong with it
        return True, 0.0
