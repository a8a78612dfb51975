"""Webhook subscription endpoints. Each system serves them with its own base path and list key."""

from collections.abc import Sequence
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.clock import OffsetClock
from medmost_stand.data.storage import Storage
from medmost_stand.server.api import Route, json_response
from medmost_stand.server.call import Call
from medmost_stand.webhooks.subscriptions import Subscriptions


def subscription_body(collections: Sequence[str]) -> dict[str, Any]:
    """Return the OpenAPI schema of a subscription request."""
    return {
        "type": "object",
        "required": ["url", "secret"],
        "properties": {
            "url": {"type": "string", "format": "uri"},
            "secret": {"type": "string", "pattern": "^whsec_"},
            "collections": {"type": "array", "items": {"enum": list(collections)}},
        },
    }


class SubscriptionCalls:
    """The subscription handlers. `list_name` is the JSON key of the items in a list response."""

    def __init__(
        self, subscriptions: Subscriptions, storage: Storage, clock: OffsetClock, list_name: str
    ) -> None:
        self._subscriptions = subscriptions
        self._storage = storage
        self._clock = clock
        self._list_name = list_name

    def routes(self, base: str) -> list[Route]:
        """Return the subscription routes under the path `base`."""
        errors = {400: "Неверное тело", 422: "Неверное поле"}
        removed = {200: "Удалена", 204: "Нет такой", 404: "Нет такой"}
        return [
            Route(
                "POST",
                base,
                self.put,
                "Подписка, одна на адрес",
                body=subscription_body(self._subscriptions.known),
                answers={200: "Была", 201: "Новая", **errors},
            ),
            Route("GET", base, self.list_own, "Свои подписки", answers={200: "Список"}),
            Route("DELETE", base + "/{id}", self.remove, "Отписка", answers=removed),
        ]

    async def put(self, call: Call) -> web.Response:
        """Create (201) or update (200) the subscription for a URL. The secret is never returned."""
        body = await call.json()
        subscription, new = self._subscriptions.put(call.client, body, self._clock.seconds())
        await self._storage.committed()
        return json_response(orjson.dumps(subscription.to_json()), 201 if new else 200)

    async def list_own(self, call: Call) -> web.Response:
        """Return the caller's subscriptions."""
        rows = [subscription.to_json() for subscription in self._subscriptions.of(call.client)]
        return json_response(orjson.dumps({self._list_name: rows}))

    async def remove(self, call: Call) -> web.Response:
        """Delete a subscription and return it, marked as inactive."""
        subscription = self._subscriptions.remove(call.client, call.id)
        await self._storage.committed()
        return json_response(orjson.dumps(subscription.to_json() | {"active": False}))
