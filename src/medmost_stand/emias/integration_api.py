"""The EMIAS registration API for integration points, their credentials and their webhooks.

The API is the simulator's own model. The web page in `integration.py` offers the same operations on the same
data.
"""

import orjson
from aiohttp import web

from medmost_stand.clock import OffsetClock
from medmost_stand.data.schema import Body
from medmost_stand.data.storage import Storage
from medmost_stand.emias.points import Points
from medmost_stand.server.api import Handler, Route, json_response
from medmost_stand.server.call import Call
from medmost_stand.webhooks.endpoints import subscription_body
from medmost_stand.webhooks.subscriptions import Subscriptions

BASE = "/api/integration/v1/points"
_TEXT = {"type": "string"}
_POINT = {
    "type": "object",
    "required": ["organization"],
    "properties": {
        "name": _TEXT,
        "organization": {
            "type": "object",
            "required": ["name", "ogrn", "inn"],
            "properties": {"name": _TEXT, "ogrn": _TEXT, "inn": _TEXT},
        },
    },
}
_NOT_FOUND = {404: "Нет такой точки"}
_INVALID = {400: "Неверный JSON", 422: "Неверное поле"}


class IntegrationApi:
    """The registration handlers. `call.client` is the login of the account that owns the points."""

    def __init__(
        self, points: Points, subscriptions: Subscriptions, storage: Storage, clock: OffsetClock
    ) -> None:
        self._points = points
        self._subscriptions = subscriptions
        self._storage = storage
        self._clock = clock

    def routes(self) -> list[Route]:
        """Return the routes of the registration API."""
        point_path = f"{BASE}/{{client_id}}"
        ok = {200: "Готово"}
        created = {201: "Создано"}
        taken = {409: "Имя занято"}
        hook = subscription_body(self._subscriptions.known)
        return [
            _route("GET", BASE, self.list_own, "Свои точки интеграции", ok),
            _route(
                "PUT", point_path, self.put, "Точка интеграции", ok | created | _INVALID | taken, body=_POINT
            ),
            _route(
                "POST", f"{point_path}/secret", self.new_secret, "Новый client_secret", created | _NOT_FOUND
            ),
            _route(
                "POST", f"{point_path}/api-keys", self.new_key, "Новый ключ API", created | _NOT_FOUND | taken
            ),
            _route(
                "DELETE", f"{point_path}/api-keys/{{id}}", self.drop_key, "Отзыв ключа API", ok | _NOT_FOUND
            ),
            _route(
                "POST",
                f"{point_path}/webhooks",
                self.put_hook,
                "Уведомления",
                ok | created | _NOT_FOUND | _INVALID,
                body=hook,
            ),
            _route("DELETE", f"{point_path}/webhooks/{{id}}", self.drop_hook, "Отписка", ok | _NOT_FOUND),
        ]

    def describe_points(self, owner: str) -> list[Body]:
        """Return the API representations of an account's points, including their webhooks."""
        return [
            point.to_json()
            | {"webhooks": [hook.to_json() for hook in self._subscriptions.of(point.client_id)]}
            for point in self._points.of(owner)
        ]

    async def list_own(self, call: Call) -> web.Response:
        """Return the account's points, with only the last characters of each secret and key."""
        return _response({"points": self.describe_points(call.client)})

    async def put(self, call: Call) -> web.Response:
        """Create or update a point. A new point's secret is returned only in this response."""
        client_id = call.request.match_info["client_id"]
        point, new = self._points.put(call.client, client_id, await call.json())
        body = point.to_json()
        if new:
            plain = self._points.new_secret(call.client, client_id)
            body = self._points.own(call.client, client_id).to_json() | {"client_secret": plain}
        await self._storage.committed()
        return _response(body, 201 if new else 200)

    async def new_secret(self, call: Call) -> web.Response:
        """Return a new `client_secret`, which cannot be retrieved again, and invalidate the previous one."""
        plain = self._points.new_secret(call.client, call.request.match_info["client_id"])
        await self._storage.committed()
        return _response({"client_secret": plain}, 201)

    async def new_key(self, call: Call) -> web.Response:
        """Return the `id` and `api_key` of a new key. The key cannot be retrieved again."""
        key, plain = self._points.new_key(call.client, call.request.match_info["client_id"])
        await self._storage.committed()
        return _response({"id": key.id, "api_key": plain}, 201)

    async def drop_key(self, call: Call) -> web.Response:
        """Revoke an API key and return the updated point."""
        point = self._points.drop_key(call.client, call.request.match_info["client_id"], call.id)
        await self._storage.committed()
        return _response(point.to_json())

    async def put_hook(self, call: Call) -> web.Response:
        """Create or update the point's webhook subscription for a URL."""
        point = self._points.own(call.client, call.request.match_info["client_id"])
        hook, new = self._subscriptions.put(point.client_id, await call.json(), self._clock.seconds())
        await self._storage.committed()
        return _response(hook.to_json(), 201 if new else 200)

    async def drop_hook(self, call: Call) -> web.Response:
        """Delete a webhook subscription and its undelivered messages."""
        point = self._points.own(call.client, call.request.match_info["client_id"])
        hook = self._subscriptions.remove(point.client_id, call.id)
        await self._storage.committed()
        return _response(hook.to_json() | {"active": False})


def _route(
    method: str,
    path: str,
    handler: Handler,
    summary: str,
    responses: dict[int, str],
    *,
    body: Body | None = None,
) -> Route:
    return Route(method, path, handler, summary, "account", body=body, answers=responses)


def _response(body: Body, status: int = 200) -> web.Response:
    return json_response(orjson.dumps(body), status, {"Cache-Control": "no-store"})
