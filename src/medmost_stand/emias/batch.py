"""The EMIAS `:batch` endpoint, which runs up to 500 operations and responds with status 207."""

from typing import Any

import orjson
from aiohttp import web

from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.system import System
from medmost_stand.emias.wire import error_object, status_of
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call
from medmost_stand.server.idempotency import StoredResponse, fingerprint

MAX_BATCH_SIZE = 500


class EmiasBatch:
    """A handler that runs a list of single-record operations in order.

    The request body is `{"items":[{"method","id","version","idempotencyKey","record"}]}`.
    """

    def __init__(self, system: System) -> None:
        self._system = system

    async def run(self, call: Call) -> web.Response:
        """Return `{"status","record"}` or `{"status","error"}` for each item.

        A rejected item does not affect the others.
        """
        items = (await call.json()).get("items")
        if not isinstance(items, list) or not all(isinstance(item, dict) for item in items):
            raise RequestRejected(
                RejectionReason.INVALID_FIELD, "Поле «items»: нужен список операций", "items"
            )
        if len(items) > MAX_BATCH_SIZE:
            raise RequestRejected(
                RejectionReason.TOO_LARGE, f"В пакете не больше {MAX_BATCH_SIZE} операций", "items"
            )
        results = [self._run_item(call, item) for item in items]
        await self._system.storage.committed()
        return json_response(b'{"items":[' + b",".join(results) + b"]}", 207)

    def _run_item(self, call: Call, item: dict[str, Any]) -> bytes:
        try:
            status, record = self._apply(call, item)
        except RequestRejected as rejection:
            return orjson.dumps({"status": status_of(rejection), "error": error_object(rejection)})
        return b'{"status":%d,"record":%b}' % (status, record)

    def _apply(self, call: Call, item: dict[str, Any]) -> tuple[int, bytes]:
        method = item.get("method")
        record_id = str(item.get("id"))
        record = item.get("record")
        key = item.get("idempotencyKey")
        actor = Actor(call.client, key if isinstance(key, str) else None)
        serialize = self._system.dialect.listed
        if method == "GET":
            return 200, serialize(self._system.get(call.collection, record_id))
        if method == "DELETE":
            return 200, serialize(self._system.delete(call.collection, record_id, _version(item), actor))
        if not isinstance(record, dict):
            raise RequestRejected(RejectionReason.INVALID_FIELD, "Поле «record»: нужен объект", "record")
        if method == "PUT":
            expected = _version(item)
            if expected is None:
                raise RequestRejected(
                    RejectionReason.VERSION_REQUIRED, "Поле «version»: нужна версия записи", "version"
                )
            return 200, serialize(self._system.replace(call.collection, record_id, record, expected, actor))
        if method == "POST":
            return 201, self._create(call, record, actor)
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, "Поле «method»: GET, POST, PUT или DELETE", "method"
        )

    def _create(self, call: Call, body: dict[str, Any], actor: Actor) -> bytes:
        # Use the fingerprint of a single POST, so that a retry outside a batch counts as the same request.
        request_digest = fingerprint("POST", f"/api/v1/{call.collection}", body)
        cached = self._system.idempotency.get(call.client, actor.key, request_digest) if actor.key else None
        if cached is not None:
            return cached.body
        record: Record = self._system.create(call.collection, body, actor)
        serialized = self._system.dialect.listed(record)
        if actor.key:
            headers = {"Location": f"/api/v1/{call.collection}/{record.id}", "ETag": f'"{record.version}"'}
            self._system.idempotency.store(
                call.client, actor.key, request_digest, StoredResponse(201, headers, serialized)
            )
        return serialized


def _version(item: dict[str, Any]) -> int | None:
    version = item.get("version")
    if version is None:
        return None
    if isinstance(version, bool) or not str(version).strip('"').isdigit():
        raise RequestRejected(RejectionReason.INVALID_FIELD, "Поле «version»: нужна версия записи", "version")
    return int(str(version).strip('"'))
