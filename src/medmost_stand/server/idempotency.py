"""A 24-hour cache of responses, keyed by client and idempotency key."""

import hashlib
from dataclasses import dataclass

import orjson

from medmost_stand.clock import OffsetClock
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.storage import Storage

RETENTION_SECONDS = 24 * 3600


@dataclass(frozen=True, slots=True)
class StoredResponse:
    """The response to an accepted write, stored so that it can be replayed exactly."""

    status: int
    headers: dict[str, str]
    body: bytes


def fingerprint(method: str, path: str, body: object) -> str:
    """Return a digest of a request that ignores JSON formatting and key order."""
    payload = orjson.dumps([method, path, body], option=orjson.OPT_SORT_KEYS)
    return hashlib.sha256(payload).hexdigest()


class Idempotency:
    """The idempotency key store.

    Only accepted writes are stored, so a rejected write can be retried with the same key.
    """

    def __init__(self, storage: Storage, clock: OffsetClock) -> None:
        self._storage = storage
        self._clock = clock
        self._responses: dict[tuple[str, str], tuple[str, float, StoredResponse]] = {}
        for client, key, request_digest, stored_at, status, headers, body in storage.read(
            "SELECT * FROM answer"
        ):
            response = StoredResponse(int(status), orjson.loads(headers), bytes(body))
            self._responses[client, key] = (request_digest, stored_at, response)

    def get(self, client: str, key: str, request_digest: str) -> StoredResponse | None:
        """Return the stored response, or None if the key is new or has expired.

        Raises:
            RequestRejected: KEY_REUSED if the key was used for a different request.
        """
        entry = self._responses.get((client, key))
        if entry is None or entry[1] + RETENTION_SECONDS < self._clock.seconds():
            return None
        if entry[0] != request_digest:
            raise RequestRejected(
                RejectionReason.KEY_REUSED, "Этот ключ идемпотентности уже использован для другого запроса"
            )
        return entry[2]

    def store(self, client: str, key: str, request_digest: str, response: StoredResponse) -> None:
        """Store a response in the same transaction as the write that produced it."""
        stored_at = self._clock.seconds()
        self._responses[client, key] = (request_digest, stored_at, response)
        self._storage.write(
            "INSERT OR REPLACE INTO answer VALUES (?, ?, ?, ?, ?, ?, ?)",
            (
                client,
                key,
                request_digest,
                stored_at,
                response.status,
                orjson.dumps(response.headers),
                response.body,
            ),
        )

    def clear(self) -> None:
        """Delete all stored responses (`POST /stand/reset`)."""
        self._responses.clear()
        self._storage.write("DELETE FROM answer")
