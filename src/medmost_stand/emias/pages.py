"""Keyset pagination for EMIAS lists, ordered by (updatedAt, id), with opaque signed page tokens."""

import base64
import hashlib
import hmac

import orjson

from medmost_stand.data.record import Record
from medmost_stand.data.records import RecordCollection
from medmost_stand.data.rejection import RejectionReason, RequestRejected

MAX_PAGE_SIZE = 1000


class PageTokens:
    """A codec for page tokens, which contain the collection and the position of the last listed record.

    Clients must treat the tokens as opaque. The position is a (timestamp, ID) pair instead of an offset. A
    record that changes between two page requests moves to the end of the list and is returned again, so no
    record is skipped.
    """

    def __init__(self, secret: bytes) -> None:
        self._secret = secret

    def write(self, record: Record) -> str:
        """Return the token for the page that follows `record`."""
        payload = orjson.dumps([record.collection, record.stamp, record.id])
        return base64.urlsafe_b64encode(self._sign(payload) + payload).rstrip(b"=").decode()

    def position(self, store: RecordCollection, token: str) -> int:
        """Return the position at which the list continues.

        Raises:
            RequestRejected: BAD_PAGE if this system did not issue the token for this collection.
        """
        try:
            raw = base64.urlsafe_b64decode(token.encode() + b"=" * (-len(token) % 4))
        except ValueError:
            raw = b""
        signature = raw[:16]
        payload = raw[16:]
        if not payload or not hmac.compare_digest(signature, self._sign(payload)):
            raise RequestRejected(RejectionReason.BAD_PAGE, "pageToken не выдан этой системой", "pageToken")
        collection, stamp, record_id = orjson.loads(payload)
        if collection != store.form.collection:
            raise RequestRejected(
                RejectionReason.BAD_PAGE, f"pageToken выдан для списка {collection}", "pageToken"
            )
        return store.after(stamp, record_id)

    def _sign(self, payload: bytes) -> bytes:
        return hmac.new(self._secret, payload, hashlib.sha256).digest()[:16]


def page_size(text: str | None) -> int:
    """Parse the page size, or reject it with INVALID_FIELD. The default is `MAX_PAGE_SIZE`."""
    if text is None:
        return MAX_PAGE_SIZE
    if not text.isascii() or not text.isdigit() or not 1 <= int(text) <= MAX_PAGE_SIZE:
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, f"pageSize: нужно число от 1 до {MAX_PAGE_SIZE}", "pageSize"
        )
    return int(text)
