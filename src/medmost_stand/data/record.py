"""The stored form of a record."""

from dataclasses import dataclass
from typing import Any

import orjson


@dataclass(frozen=True, slots=True)
class Record:
    """One version of a record.

    `stamp` is the modification time in microseconds since the Unix epoch. `body` is JSON without the fields
    that the server generates.
    """

    collection: str
    id: str
    version: int
    stamp: int
    origin: str | None
    deleted: bool
    body: bytes

    def fields(self) -> dict[str, Any]:
        """Parse the body into a new dictionary, which the caller may modify."""
        return dict(orjson.loads(self.body))


def joined(head: bytes, body: bytes) -> bytes:
    """Merge two serialized JSON objects. `head` must not have its closing brace."""
    return head + b"}" if len(body) <= 2 else head + b"," + body[1:]
