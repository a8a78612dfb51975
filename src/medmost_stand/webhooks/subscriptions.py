"""Webhook subscriptions of a system. There is at most one for each client and URL."""

import base64
import binascii
import uuid
from dataclasses import dataclass
from urllib.parse import urlsplit

import orjson

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.storage import Storage


@dataclass(frozen=True, slots=True)
class Subscription:
    """A webhook URL and its signing secret, in the Standard Webhooks format (`whsec_` and base64)."""

    id: str
    client: str
    url: str
    secret: str
    collections: tuple[str, ...]
    created: float

    def to_json(self) -> Body:
        """Return the API representation, which omits the secret."""
        return {"id": self.id, "url": self.url, "collections": list(self.collections), "active": True}


def secret_bytes(secret: str) -> bytes:
    """Decode the key in a `whsec_` secret, or raise `ValueError` if the secret is invalid."""
    if not secret.startswith("whsec_"):
        raise ValueError("whsec_")
    try:
        key = base64.b64decode(secret.removeprefix("whsec_"), validate=True)
    except binascii.Error as error:
        raise ValueError("base64") from error
    if not 16 <= len(key) <= 64:
        raise ValueError("length")
    return key


class Subscriptions:
    """The subscription store. With `--state`, subscriptions persist across restarts."""

    def __init__(self, storage: Storage, known: tuple[str, ...]) -> None:
        self._storage = storage
        self.known = known
        self._by_id: dict[str, Subscription] = {}
        for row in storage.read("SELECT id, client, url, secret, collections, created FROM subscription"):
            subscription_id, client, url, secret, collections, created = row
            subscribed = tuple(orjson.loads(collections))
            self._by_id[subscription_id] = Subscription(
                subscription_id, client, url, secret, subscribed, created
            )

    def put(self, client: str, body: Body, now: float) -> tuple[Subscription, bool]:
        """Create or update the subscription for a URL. Return the subscription and whether it is new."""
        url, secret, collections = _parse_request(body, self.known)
        old = next((s for s in self._by_id.values() if s.client == client and s.url == url), None)
        subscription = Subscription(
            old.id if old else str(uuid.uuid4()),
            client,
            url,
            secret,
            collections,
            old.created if old else now,
        )
        self._by_id[subscription.id] = subscription
        self._storage.write(
            "INSERT OR REPLACE INTO subscription VALUES (?, ?, ?, ?, ?, ?)",
            (subscription.id, client, url, secret, orjson.dumps(collections), subscription.created),
        )
        return subscription, old is None

    def of(self, client: str) -> list[Subscription]:
        """Return a client's subscriptions, oldest first."""
        return sorted(
            (s for s in self._by_id.values() if s.client == client), key=lambda s: (s.created, s.id)
        )

    def get(self, subscription_id: str) -> Subscription | None:
        """Return a subscription by ID regardless of its owner, or None if it does not exist."""
        return self._by_id.get(subscription_id)

    def interested(self, collection: str) -> list[Subscription]:
        """Return the subscriptions that include a collection."""
        return [s for s in self._by_id.values() if collection in s.collections]

    def remove(self, client: str, subscription_id: str) -> Subscription:
        """Delete a subscription and its undelivered messages, and return the subscription.

        Raises:
            RequestRejected: NOT_FOUND if it does not exist or belongs to another client.
        """
        subscription = self._by_id.get(subscription_id)
        if subscription is None or subscription.client != client:
            raise RequestRejected(RejectionReason.NOT_FOUND, "Такой подписки нет")
        del self._by_id[subscription_id]
        self._storage.write("DELETE FROM subscription WHERE id = ?", (subscription_id,))
        self._storage.write("DELETE FROM outbox WHERE subscription = ?", (subscription_id,))
        return subscription


def _parse_request(body: Body, known: tuple[str, ...]) -> tuple[str, str, tuple[str, ...]]:
    url = body.get("url")
    secret = body.get("secret")
    collections = body.get("collections", list(known))
    if not isinstance(url, str) or urlsplit(url).scheme not in ("http", "https") or not urlsplit(url).netloc:
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, "Поле «url»: нужен адрес http:// или https://", "url"
        )
    try:
        secret_bytes(secret if isinstance(secret, str) else "")
    except ValueError:
        text = "Поле «secret»: нужна строка whsec_ и base64 от 16–64 байт"
        raise RequestRejected(RejectionReason.INVALID_FIELD, text, "secret") from None
    if not isinstance(collections, list) or not collections or not set(map(str, collections)) <= set(known):
        text = f"Поле «collections»: список из {', '.join(known)}"
        raise RequestRejected(RejectionReason.INVALID_FIELD, text, "collections")
    return url, str(secret), tuple(collections)
