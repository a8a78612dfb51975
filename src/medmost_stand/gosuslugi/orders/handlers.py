"""Handlers that simulate the real order API, `/api/gusmev/…`. Submission is in `push.py`."""

import re
import uuid
from datetime import datetime
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.auth.tokens import Claims
from medmost_stand.clock import MOSCOW
from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.orders.access import OrderAccess, can_view, check_applicant, check_can_view
from medmost_stand.gosuslugi.orders.creation import OrderFactory, parse_meta
from medmost_stand.gosuslugi.orders.files import REQUEST, RESULT, OrderFiles
from medmost_stand.gosuslugi.orders.processing import OrderProcessor
from medmost_stand.gosuslugi.orders.rules import Orders
from medmost_stand.gosuslugi.orders.settings import OrderSettings, order_error
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

_StatusRow = dict[str, Any]
_TIMESTAMP = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3})([ +-]\d\d:?\d\d|Z)?")
_MESSAGE_ID_NAMESPACE = uuid.UUID("71e35026-ade1-11e9-9931-00155d040494")


class OrderCalls:
    """The applicant's API. The simulator assumes that a department can also read orders submitted to it."""

    def __init__(
        self,
        system: System,
        orders: Orders,
        access: OrderAccess,
        *,
        factory: OrderFactory,
        processor: OrderProcessor,
        files: OrderFiles,
    ) -> None:
        self._system = system
        self._orders = orders
        self._access = access
        self._factory = factory
        self._processor = processor
        self._files = files

    async def details(self, call: Call) -> web.Response:
        """Return the order details, or 204 if the order does not exist.

        `order` is a string that contains JSON. It is null while the files are being verified, unless the
        order was already visible as a draft.
        """
        record = self._system.get("requests", call.id)
        check_can_view(self._access.claims(call), record)
        code, message, visible = self._processor.status(record.id)
        order = orjson.dumps(record.fields()["order"]).decode() if visible else None
        message_id = str(uuid.uuid5(_MESSAGE_ID_NAMESPACE, record.id))
        return json_response(
            orjson.dumps({"code": code, "message": message, "messageId": message_id, "order": order})
        )

    async def create(self, call: Call) -> web.Response:
        """Create a draft from `region`, `serviceCode` and `targetCode`. A later push submits it."""
        claims = self._access.claims(call)
        meta = parse_meta(await call.json())
        service = self._access.service(meta, claims)
        self._access.count_application(service, claims)
        record = self._factory.draft(meta, service, claims)
        await self._system.storage.committed()
        return json_response(orjson.dumps({"orderId": int(record.id)}))

    async def cancel(self, call: Call) -> web.Response:
        """Cancel an order and return an empty 200, or the documented 405 if its status forbids it."""
        check_applicant(self._access.claims(call), self._system.get("requests", call.id))
        try:
            self._orders.cancel(call.id, Actor(call.client))
        except RequestRejected as rejection:
            if rejection.reason is RejectionReason.CANCEL_NOT_ALLOWED:
                raise RequestRejected(rejection.reason, rejection.text, status=405) from None
            raise
        await self._system.storage.committed()
        return web.Response(status=200)

    async def statuses(self, call: Call) -> web.Response:
        """Handle `getOrdersStatus`: return a page with the current statuses of the specified orders."""
        claims = self._access.claims(call)
        order_ids = [
            part.strip() for part in call.request.query.get("orderIds", "").split(",") if part.strip()
        ]
        if not all(
            order_id.isascii() and order_id.isdigit() and len(order_id) < 19 for order_id in order_ids
        ):
            raise RequestRejected(
                RejectionReason.BAD_REQUEST, "orderIds: нужны номера заявлений через запятую", "orderIds"
            )
        return _page(call, [self._status(claims, order_id) for order_id in order_ids])

    async def updated_after(self, call: Call) -> web.Response:
        """Handle `getUpdatedAfter`: return the orders whose status changed after the specified time."""
        claims = self._access.claims(call)
        after = _moscow_time(call.request.query.get("updatedAfter", ""))
        rows = [self._status(claims, record.id) for record in self._system.collections["requests"]]
        return _page(call, [row for row in rows if row["status"] and row["status"]["updated"] > after])

    async def download(self, call: Call) -> web.Response:
        """Return a file of an order.

        `objectId` is the ID of the order or of one of its status rows, and `mnemonic` is the file name.
        """
        parts = call.request.match_info
        claims = self._access.claims(call)
        kind = parts["object_type"]
        name = call.request.query.get("mnemonic", "")
        if kind not in (REQUEST, RESULT):
            raise order_error(
                "bad_request", "objectType: 2 — файлы заявления, 3 — файлы результата", "objectType"
            )
        record = self._find_order(parts["object_id"])
        check_can_view(claims, record)
        order = record.fields()["order"]
        if claims.subject is None and order.get("personType") == "PERSON" and kind == REQUEST:
            # The simulator assumes that a department receives these files only through СМЭВ.
            raise order_error("access_denied_personal_data")
        file = self._files.get(order, kind, name)
        if file is None:
            raise order_error("not_found", "Такого файла у заявления нет", "mnemonic")
        return web.Response(body=file[0], content_type=file[1].partition(";")[0])

    def _find_order(self, object_id: str) -> Record:
        records = self._system.collections["requests"].records
        if object_id in records:
            return records[object_id]
        first = int(object_id) // 10 if object_id.isascii() and object_id.isdigit() else 0
        # Status IDs count up from ten times the order ID, so they can run into the next order's range.
        for number in (first, first - 1):
            record = records.get(str(number))
            if record is not None and not record.deleted:
                ids = {str(row["id"]) for row in record.fields()["order"]["statuses"]}
                if object_id in ids:
                    return record
        raise RequestRejected(RejectionReason.NOT_FOUND, "Такого заявления нет")

    def _status(self, claims: Claims, order_id: str) -> _StatusRow:
        record = self._system.collections["requests"].records.get(order_id)
        if record is None or record.deleted or not can_view(claims, record):
            return {"orderId": int(order_id), "orderSearchStatus": "NOT_FOUND", "status": None}
        return {"orderId": int(order_id), "orderSearchStatus": "FOUND", "status": _status_of(record)}


class OrderAdmin:
    """The admin API for the order settings, under `/stand/` (loopback only)."""

    def __init__(self, settings: OrderSettings) -> None:
        self._settings = settings

    async def show(self, _: Call) -> web.Response:
        """Return the current settings."""
        return json_response(orjson.dumps(self._settings))

    async def change(self, call: Call) -> web.Response:
        """Update the settings in the request body and return all settings."""
        self._settings.change(await call.json())
        return await self.show(call)


def _moscow_time(text: str) -> str:
    """Normalize a timestamp to the format of `updated`: Moscow time with milliseconds and no offset.

    The specification requires this format. One client of the real service appends `+0300`, and the plus
    sign can arrive as a space.
    """
    match = _TIMESTAMP.fullmatch(text)
    try:
        if match is None:
            raise ValueError("form")
        timestamp = datetime.fromisoformat(match[1] + (match[2] or "+0300").replace(" ", "+"))
        return timestamp.astimezone(MOSCOW).replace(tzinfo=None).isoformat(timespec="milliseconds")
    except ValueError, OverflowError:
        message = "updatedAfter: нужно московское время ГГГГ-ММ-ДДTЧЧ:ММ:СС.ССС"
        raise RequestRejected(RejectionReason.BAD_REQUEST, message, "updatedAfter") from None


def _status_of(record: Record) -> dict[str, object]:
    order = record.fields()["order"]
    return {
        "statusId": order["orderStatusId"],
        "statusName": order["orderStatusName"],
        "updated": str(order["updated"]).removesuffix("+0300"),
    }


def _page(call: Call, rows: list[_StatusRow]) -> web.Response:
    query = call.request.query
    numbers = [query.get("pageNum", "0"), query.get("pageSize", "5")]
    if not all(number.isascii() and number.isdigit() and len(number) < 10 for number in numbers) or not int(
        numbers[1]
    ):
        raise RequestRejected(RejectionReason.BAD_REQUEST, "pageNum и pageSize: нужны числа", "pageNum")
    page = int(numbers[0])
    size = int(numbers[1])
    content = rows[page * size : (page + 1) * size]
    return json_response(orjson.dumps({"count": len(content), "totalCount": len(rows), "content": content}))
