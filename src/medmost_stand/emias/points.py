"""The registry of EMIAS integration points, which is the simulator's own model.

An integration point has a client ID, a client secret, API keys and an owning organization.
"""

import re
import secrets
import uuid
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

import orjson

from medmost_stand.auth.registration import Organization, Secret, digest, named, organization_of
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.storage import Storage

_META = "points"
_CLIENT = re.compile(r"[a-z][a-z0-9-]{2,63}")
MAX_API_KEYS = 5  # more than one, so that keys can be rotated without downtime


@dataclass(frozen=True, slots=True)
class Point:
    """A registered integration point. `allowed` is true if it may use the exchange API."""

    client_id: str
    name: str
    organization: Organization
    secret: Secret | None = None
    keys: tuple[Secret, ...] = ()
    allowed: bool = True

    def to_json(self) -> Body:
        """Return the API representation for the owner, with only the last characters of each secret."""
        return {
            "client_id": self.client_id,
            "name": self.name,
            "organization": self.organization.to_json(),
            "client_secret": None if self.secret is None else self.secret.to_json(),
            "api_keys": [key.to_json() for key in self.keys],
        }


class Points:
    """The store of integration points.

    Points are stored in the same database as the records. The points in `preregistered` are not
    stored, and are added again at every start.
    """

    def __init__(self, storage: Storage, preregistered: Sequence[Point] = ()) -> None:
        self._storage = storage
        self._points: dict[str, Point] = {}
        self._by_key: dict[str, str] = {}
        raw = storage.meta(_META)
        for row in orjson.loads(raw) if raw else []:
            self._index(_point_from_row(row))
        self._preregistered_ids = {point.client_id for point in preregistered}
        for point in preregistered:
            self._index(point)

    def get(self, client_id: str) -> Point | None:
        """Return the point with this client ID, or None."""
        return self._points.get(client_id)

    def by_key(self, api_key: str) -> Point | None:
        """Return the point that owns an API key, or None."""
        client_id = self._by_key.get(digest(api_key))
        return None if client_id is None else self._points[client_id]

    # ------------------------------------------------------------ operations of one account
    def of(self, owner: str) -> list[Point]:
        """Return an account's points, sorted by client ID."""
        points = [point for point in self._points.values() if point.organization.owner == owner]
        return sorted(points, key=lambda point: point.client_id)

    def put(self, owner: str, client_id: str, body: Body) -> tuple[Point, bool]:
        """Create or update a point. Return the point and whether it is new.

        Raises:
            RequestRejected: If another account owns the client ID, or a field is invalid.
        """
        if not _CLIENT.fullmatch(client_id):
            text = "client_id: от 3 до 64 строчных латинских букв, цифр и дефисов, сначала буква"
            raise RequestRejected(RejectionReason.INVALID_FIELD, text, "client_id")
        old = self._points.get(client_id)
        if old is not None and old.organization.owner != owner:
            raise RequestRejected(RejectionReason.DUPLICATE, "Этот client_id уже занят", "client_id")
        submitted = body.get("organization")
        organization = organization_of(submitted if isinstance(submitted, dict) else {}, owner)
        name = named(str(body.get("name") or client_id), "name", "название до 255 знаков")
        point = (
            Point(client_id, name, organization)
            if old is None
            else replace(old, name=name, organization=organization)
        )
        self._put(point)
        return point, old is None

    def new_secret(self, owner: str, client_id: str) -> str:
        """Generate a client secret and invalidate the previous one. The result cannot be retrieved again."""
        plain = secrets.token_urlsafe(24)
        self._put(replace(self.own(owner, client_id), secret=Secret.of("secret", plain)))
        return plain

    def new_key(self, owner: str, client_id: str) -> tuple[Secret, str]:
        """Generate an API key. Return its stored form and the plain key, which cannot be retrieved again."""
        point = self.own(owner, client_id)
        if len(point.keys) >= MAX_API_KEYS:
            raise RequestRejected(
                RejectionReason.DUPLICATE,
                f"У точки уже {MAX_API_KEYS} ключей: отзовите один из них",
                "api_keys",
            )
        plain = secrets.token_urlsafe(24)
        key = Secret.of(uuid.uuid4().hex[:8], plain)
        self._put(replace(point, keys=(*point.keys, key)))
        return key, plain

    def drop_key(self, owner: str, client_id: str, key_id: str) -> Point:
        """Revoke an API key and return the updated point, or raise `RequestRejected` (NOT_FOUND)."""
        point = self.own(owner, client_id)
        remaining = tuple(key for key in point.keys if key.id != key_id)
        if len(remaining) == len(point.keys):
            raise RequestRejected(RejectionReason.NOT_FOUND, "Такого ключа нет")
        self._put(replace(point, keys=remaining))
        return self._points[client_id]

    def own(self, owner: str, client_id: str) -> Point:
        """Return a point that the account owns, or raise `RequestRejected` (NOT_FOUND)."""
        point = self._points.get(client_id)
        if point is None or point.organization.owner != owner:
            raise RequestRejected(RejectionReason.NOT_FOUND, "У вас нет такой точки интеграции", "client_id")
        return point

    def _put(self, point: Point) -> None:
        self._index(point)
        rows = [
            asdict(stored)
            for stored in self._points.values()
            if stored.client_id not in self._preregistered_ids
        ]
        self._storage.put_meta(_META, orjson.dumps(rows))

    def _index(self, point: Point) -> None:
        self._by_key = {key: name for key, name in self._by_key.items() if name != point.client_id}
        self._points[point.client_id] = point
        self._by_key |= {key.digest: point.client_id for key in point.keys}


def _point_from_row(row: dict[str, Any]) -> Point:
    secret = None if row["secret"] is None else Secret(**row["secret"])
    keys = tuple(Secret(**key) for key in row["keys"])
    organization = Organization(**row["organization"])
    fields: dict[str, Any] = row | {"organization": organization, "secret": secret, "keys": keys}
    return Point(**fields)
