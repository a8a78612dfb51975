"""The log of accepted writes (`GET /stand/effects`), used to detect duplicate and lost writes."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass

import orjson

from medmost_stand.clock import moment
from medmost_stand.data.record import Record
from medmost_stand.data.schema import Body
from medmost_stand.data.storage import Storage


@dataclass(frozen=True, slots=True)
class Actor:
    """The author of a write (a client ID or "person") and the request's idempotency key, if any."""

    client: str
    key: str | None = None


def digest(body: Body) -> str:
    """Return the SHA-256 of a body, with sorted keys so that equal bodies have equal digests."""
    return hashlib.sha256(orjson.dumps(body, option=orjson.OPT_SORT_KEYS)).hexdigest()


class Effects:
    """The write log, numbered from 1 without gaps.

    Each accepted write has exactly one entry, even if it changed several records.
    """

    def __init__(self, storage: Storage) -> None:
        self._storage = storage
        self.last = int(storage.read("SELECT coalesce(max(n), 0) FROM effect")[0][0])

    def add(self, method: str, record: Record, body: Body, actor: Actor, also: Sequence[Record] = ()) -> None:
        """Log a write. `also` contains other records that the system changed as a result."""
        self.last += 1
        line = {
            "n": self.last,
            "at": moment(record.stamp).isoformat(timespec="microseconds"),
            "collection": record.collection,
            "id": record.id,
            "version": record.version,
            "method": method,
            "client": actor.client,
            "key": actor.key,
            "body_hash": digest(body),
        }
        if also:
            line["also"] = [{"collection": r.collection, "id": r.id, "version": r.version} for r in also]
        self._storage.write("INSERT INTO effect VALUES (?, ?)", (self.last, orjson.dumps(line)))

    def after(self, number: int) -> list[bytes]:
        """Return the JSON lines of the entries after entry `number`."""
        rows = self._storage.read("SELECT line FROM effect WHERE n > ? ORDER BY n", (number,))
        return [bytes(row[0]) for row in rows]

    def clear(self) -> None:
        """Delete all entries and restart the numbering (`POST /stand/reset`)."""
        self._storage.write("DELETE FROM effect")
        self.last = 0
