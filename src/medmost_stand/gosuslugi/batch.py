"""The batch endpoint of the exchange API: up to 100 operations per request, each with its own result.

The endpoint is the simulator's own design.
"""

from typing import Any

import orjson
from aiohttp import web

from medmost_stand.data.effects import Actor
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.exchange import GosuslugiExchange, version_of
from medmost_stand.gosuslugi.wire import error_object, status_of
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

MAX_BATCH_SIZE = 100


class GosuslugiBatch:
    """The handler that runs the operations of a batch in order.

    The request body is `{"operations":[{"method","id","редакция","requestId","record"}]}`.
    """

    def __init__(self, system: System, exchange: GosuslugiExchange) -> None:
        self._system = system
        self._exchange = exchange

    async def run(self, call: Call) -> web.Response:
        """Return `{"results":[{"status","record"|"error"}]}`.

        A rejected operation does not stop the others.
        """
        operations = (await call.json()).get("operations")
        if not isinstance(operations, list) or not all(
            isinstance(operation, dict) for operation in operations
        ):
            raise RequestRejected(
                RejectionReason.BAD_REQUEST, "Поле «operations»: нужен список операций", "operations"
            )
        if len(operations) > MAX_BATCH_SIZE:
            text = f"В пакете не больше {MAX_BATCH_SIZE} операций"
            raise RequestRejected(RejectionReason.BAD_REQUEST, text, "operations")
        results = [self._run_operation(call, operation) for operation in operations]
        await self._system.storage.committed()
        return json_response(b'{"results":[' + b",".join(results) + b"]}")

    def _run_operation(self, call: Call, operation: dict[str, Any]) -> bytes:
        try:
            status, record = self._apply(call, operation)
        except RequestRejected as rejection:
            return orjson.dumps({"status": status_of(rejection), "error": error_object(rejection)})
        return b'{"status":%d,"record":%b}' % (status, record)

    def _apply(self, call: Call, operation: dict[str, Any]) -> tuple[int, bytes]:
        method = operation.get("method")
        record_id = str(operation.get("id"))
        body = operation.get("record")
        key = operation.get("requestId")
        raw_version = operation.get("редакция")
        actor = Actor(call.client, key if isinstance(key, str) else None)
        expected = None if raw_version is None else version_of(str(raw_version))
        serialize = self._system.dialect.listed
        if method == "GET":
            return 200, serialize(self._system.get(call.collection, record_id))
        if method == "DELETE":
            return 200, serialize(self._system.delete(call.collection, record_id, expected, actor))
        if not isinstance(body, dict):
            raise RequestRejected(RejectionReason.BAD_REQUEST, "Поле «record»: нужен объект", "record")
        if method == "POST":
            return 201, self._exchange.create_idempotent(call.collection, body, actor).body
        if method != "PUT":
            raise RequestRejected(
                RejectionReason.BAD_REQUEST, "Поле «method»: GET, POST, PUT или DELETE", "method"
            )
        if expected is None:
            raise RequestRejected(
                RejectionReason.VERSION_REQUIRED, "Поле «редакция»: нужна редакция записи", "редакция"
            )
        return 200, serialize(self._system.replace(call.collection, record_id, body, expected, actor))
