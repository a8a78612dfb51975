"""The `requests` collection of the exchange API: changed orders and the department's status updates.

These endpoints are the simulator's own design. Order details come from the order API in `orders`, which
follows the real one.
"""

from aiohttp import web

from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.exchange import GosuslugiExchange, actor_of, version_of
from medmost_stand.gosuslugi.orders.access import is_department_order
from medmost_stand.gosuslugi.orders.rules import Orders
from medmost_stand.gosuslugi.orders.services import DEPARTMENT
from medmost_stand.server.call import Call


class RequestCalls:
    """Handlers to read orders and add statuses. A department cannot submit or delete orders."""

    def __init__(self, system: System, exchange: GosuslugiExchange, orders: Orders) -> None:
        self._system = system
        self._exchange = exchange
        self._orders = orders
        self._hidden_ids = {
            record.id for record in system.collections["requests"] if not is_department_order(record)
        }
        system.listeners.append(self._track_visibility)

    def _track_visibility(self, record: Record) -> None:
        if record.collection != "requests":
            return
        if is_department_order(record):
            self._hidden_ids.discard(record.id)  # A draft becomes visible when it is submitted.
        else:
            self._hidden_ids.add(record.id)

    async def list_records(self, call: Call) -> web.Response:
        """Return a page of orders, excluding drafts and other departments' orders."""
        if not self._hidden_ids:
            return await self._exchange.list_records(call)
        return await self._exchange.list_records(call, exclude=self._hidden_ids)

    async def read(self, call: Call) -> web.Response:
        """Return the summary of an order, or 403 if it belongs to another department."""
        record = self._system.get("requests", call.id)
        check_department_order(record)
        return self._exchange.record_response(record)

    async def add_status(self, call: Call) -> web.Response:
        """Append `{statusId, title, comment, at, originRowId}` to the status history.

        `originRowId` is the idempotency key.
        """
        body = await call.json()
        expected = version_of(call.request.headers.get("If-Match"))
        check_department_order(self._system.get("requests", call.id))
        record = self._orders.add_status(call.id, body, expected, actor_of(call))
        await self._system.storage.committed()
        return self._exchange.record_response(record)

    async def search(self, call: Call) -> web.Response:
        """Find an order by `{"orderId": …}`."""
        record = self._system.collections["requests"].records.get(str((await call.json()).get("orderId")))
        matches = (
            [record] if record is not None and not record.deleted and is_department_order(record) else []
        )
        return self._exchange.page(matches, 0, 1, len(matches))


def check_department_order(record: Record) -> None:
    """Raise `RequestRejected`: NOT_ALLOWED for another department's order, or NOT_FOUND for a draft."""
    if is_department_order(record):
        return
    if record.fields()["order"].get("stateOrgCode", DEPARTMENT) == DEPARTMENT:
        raise RequestRejected(RejectionReason.NOT_FOUND, "Такого заявления нет")
    raise RequestRejected(
        RejectionReason.NOT_ALLOWED, "У пользователя нет прав для работы с текущим заявлением"
    )
