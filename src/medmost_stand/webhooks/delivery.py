"""Delivery of signed webhooks from an outbox, with up to 16 concurrent requests and retries until a 2xx.

Signatures follow the Standard Webhooks specification (`webhook-id`, `webhook-timestamp` and
`webhook-signature: v1,…`). They are implemented here from the specification, independently of the library
that medmost uses to verify them.
"""

import asyncio
import base64
import hashlib
import hmac
import random
import secrets
from contextlib import suppress
from dataclasses import dataclass

import aiohttp
import orjson

from medmost_stand.clock import OffsetClock
from medmost_stand.data.record import Record
from medmost_stand.data.schema import Dialect
from medmost_stand.data.storage import Storage
from medmost_stand.faults import Faults
from medmost_stand.webhooks.subscriptions import Subscription, Subscriptions, secret_bytes

MAX_CONCURRENT_REQUESTS = 16
RECORD_LIMIT_BYTES = 16 * 1024
# backoff for a subscriber that does not respond
_INITIAL_PAUSE_SECONDS = 0.25
_MAX_PAUSE_SECONDS = 5.0
_MAX_RETRY_SECONDS = 60.0  # maximum backoff for a message that receives a non-2xx response
_SHUFFLE_SECONDS = 0.5


@dataclass(slots=True)
class WebhookMessage:
    """A message to one subscriber.

    A `persistent` message is stored in the outbox and retried until it receives a 2xx response.
    """

    id: str
    subscription: str
    collection: str
    body: bytes
    persistent: bool = True
    forged: bool = False
    attempts: int = 0


def signature(secret: bytes, message_id: str, timestamp: int, body: bytes) -> str:
    """Return the value of the `webhook-signature` header."""
    signed = f"{message_id}.{timestamp}.".encode() + body
    return "v1," + base64.b64encode(hmac.new(secret, signed, hashlib.sha256).digest()).decode()


class WebhookOutbox:
    """The webhook outbox of one system and the tasks that deliver its messages."""

    def __init__(
        self,
        dialect: Dialect,
        storage: Storage,
        clock: OffsetClock,
        subscriptions: Subscriptions,
        faults: Faults,
    ) -> None:
        self._dialect = dialect
        self._storage = storage
        self._clock = clock
        self._subscriptions = subscriptions
        self._faults = faults
        self._queue: asyncio.Queue[WebhookMessage] = asyncio.Queue()
        # subscription ID -> (end of the pause in event loop time, length of the pause)
        self._paused: dict[str, tuple[float, float]] = {}
        self._senders: list[asyncio.Task[None]] = []
        self._session: aiohttp.ClientSession | None = None
        self._random = random.Random()

    def on_change(self, record: Record) -> None:
        """Queue a message for each subscriber, in the same transaction as the change."""
        subscribers = self._subscriptions.interested(record.collection)
        if not subscribers:
            return
        body = self._body(record)
        for subscription in subscribers:
            message = WebhookMessage("msg_" + secrets.token_hex(16), subscription.id, record.collection, body)
            row = (message.id, message.subscription, message.collection, message.body)
            self._storage.write("INSERT INTO outbox VALUES (?, ?, ?, ?)", row)
            self._enqueue(message)

    def _body(self, record: Record) -> bytes:
        payload = {
            "collection": record.collection,
            "id": record.id,
            "version": record.version,
            "event": "deleted" if record.deleted else "changed",
        }
        serialized = self._dialect.listed(record)
        if not record.deleted and len(serialized) < RECORD_LIMIT_BYTES:
            if self._faults.rules:
                return orjson.dumps(
                    self._faults.distort_webhook(
                        record.collection, payload | {"record": orjson.loads(serialized)}
                    )
                )
            return orjson.dumps(payload)[:-1] + b',"record":' + serialized + b"}"
        return orjson.dumps(payload)

    def _enqueue(self, message: WebhookMessage) -> None:
        """Apply the matching webhook faults to a message and queue the resulting messages."""
        shuffled = False
        lost = False
        outgoing = [message]
        for rule in self._faults.draw_hooks(message.collection) if self._faults.rules else ():
            if rule.effect == "webhook-duplicate":
                outgoing += [_copy(message) for _ in range(rule.arguments["times"])]
            elif rule.effect == "webhook-forged":
                outgoing.append(_forged(message))
            elif rule.effect == "webhook-shuffle":
                shuffled = True
            else:
                lost = True
        if lost:
            self._remove_from_outbox(message)
            return
        for outgoing_message in outgoing:
            if shuffled:
                self._enqueue_after(self._random.random() * _SHUFFLE_SECONDS, outgoing_message)
            else:
                self._queue.put_nowait(outgoing_message)

    async def start(self) -> None:
        """Queue the messages that a previous run did not deliver, and start the sender tasks."""
        self._session = aiohttp.ClientSession(
            timeout=aiohttp.ClientTimeout(total=10),
            connector=aiohttp.TCPConnector(limit=MAX_CONCURRENT_REQUESTS),
        )
        for row in self._storage.read("SELECT id, subscription, collection, body FROM outbox ORDER BY rowid"):
            self._queue.put_nowait(WebhookMessage(row[0], row[1], row[2], bytes(row[3])))
        self._senders = [asyncio.create_task(self._sender()) for _ in range(MAX_CONCURRENT_REQUESTS)]

    async def stop(self) -> None:
        """Stop sending. Undelivered messages stay in the outbox."""
        for sender in self._senders:
            sender.cancel()
        for sender in self._senders:
            with suppress(asyncio.CancelledError):
                await sender
        if self._session is not None:
            await self._session.close()

    def clear(self) -> None:
        """Empty the outbox and the queue (`POST /stand/reset`)."""
        self._storage.write("DELETE FROM outbox")
        while not self._queue.empty():
            self._queue.get_nowait()

    async def _sender(self) -> None:
        while True:
            message = await self._queue.get()
            await self._storage.committed()
            subscription = self._subscriptions.get(message.subscription)
            if subscription is None:
                self._remove_from_outbox(message)
                continue
            until, _ = self._paused.get(subscription.id, (0.0, 0.0))
            wait = until - asyncio.get_running_loop().time()
            if wait > 0:
                self._enqueue_after(wait, message)
                continue
            await self._deliver(subscription, message)

    async def _deliver(self, subscription: Subscription, message: WebhookMessage) -> None:
        status = await self._post(subscription, message)
        if status is None:
            self._pause(subscription.id)
            if message.persistent:
                self._queue.put_nowait(message)
            return
        self._paused.pop(subscription.id, None)
        if 200 <= status < 300 or not message.persistent:
            self._remove_from_outbox(message)
            await self._storage.committed()
        else:
            message.attempts += 1
            self._enqueue_after(min(_MAX_RETRY_SECONDS, 0.25 * 2**message.attempts), message)

    async def _post(self, subscription: Subscription, message: WebhookMessage) -> int | None:
        """Send a message and return the response status, or None if no response is received."""
        if self._session is None:
            return None
        secret = secrets.token_bytes(24) if message.forged else secret_bytes(subscription.secret)
        timestamp = int(self._clock.seconds())
        headers = {
            "Content-Type": "application/json",
            "webhook-id": message.id,
            "webhook-timestamp": str(timestamp),
            "webhook-signature": signature(secret, message.id, timestamp, message.body),
        }
        try:
            async with self._session.post(
                subscription.url, data=message.body, headers=headers, allow_redirects=False
            ) as response:
                return response.status
        except aiohttp.ClientError, TimeoutError, OSError:
            return None

    def _pause(self, subscription_id: str) -> None:
        now = asyncio.get_running_loop().time()
        until, pause = self._paused.get(subscription_id, (0.0, _INITIAL_PAUSE_SECONDS / 2))
        # Concurrent requests fail together, so double the pause only once for each burst of failures.
        if until <= now:
            pause = min(_MAX_PAUSE_SECONDS, pause * 2)
            self._paused[subscription_id] = (now + pause, pause)

    def _enqueue_after(self, seconds: float, message: WebhookMessage) -> None:
        asyncio.get_running_loop().call_later(seconds, self._queue.put_nowait, message)

    def _remove_from_outbox(self, message: WebhookMessage) -> None:
        if message.persistent:
            self._storage.write("DELETE FROM outbox WHERE id = ?", (message.id,))


def _copy(message: WebhookMessage) -> WebhookMessage:
    return WebhookMessage(
        message.id, message.subscription, message.collection, message.body, persistent=False
    )


def _forged(message: WebhookMessage) -> WebhookMessage:
    payload = orjson.loads(message.body)
    payload["version"] += 1000
    if "record" in payload:
        payload["record"] = dict.fromkeys(payload["record"]) | {"id": payload["id"]}
    body = orjson.dumps(payload)
    return WebhookMessage(
        "msg_" + secrets.token_hex(16), message.subscription, message.collection, body, False, True
    )
