"""The base class of the HTTP-level system models, each with its own log of accepted writes (effects).

This module imports nothing from medmost, so the model cannot share a bug with the code under test.
"""

import itertools
import math
import time
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Literal
from urllib.parse import parse_qsl, unquote

import orjson

Doc = dict[str, Any]
Op = Literal["create", "put", "delete"]
EPOCH = 1_795_000_000.0
"""The Unix time at loop time zero."""
IDEMPOTENCY_KEY_SECONDS = 86_400.0
FIRST_ERROR_STATUS = 400


class Response(Exception):
    """An HTTP response. Handlers raise it to finish a request."""

    def __init__(self, status: int, body: Any = None, headers: dict[str, str] | None = None) -> None:
        super().__init__(status)
        self.status = status
        self.body = body
        self.headers = headers or {}


@dataclass(slots=True)
class StoredRecord:
    """The current version of a record in a system."""

    ref: str
    version: int
    stamp: float
    doc: Doc | None  # None if deleted
    origin: str | None
    visible_at: float = 0.0  # when the record appears in lists, after a delayed commit


@dataclass(slots=True)
class Effect:
    """An accepted write by medmost or by a user."""

    n: int
    at: float
    side: str
    collection: str
    ref: str
    version: int
    op: Op
    by: str  # "medmost" or "person"
    before: Doc | None
    after: Doc | None
    origin: str | None = None
    key: str | None = None
    expected: int | None = None
    requested_at: float = 0.0  # when the request was received; an asynchronous write is applied later


@dataclass(slots=True)
class ListRequest:
    """A request for the first page of a list, which starts a polling cycle."""

    at: float
    collection: str
    since: float | None


@dataclass
class Rules:
    """The behavior of a system, chosen at random for each run."""

    uppercases: bool = False  # stores names and comments in uppercase
    trims: bool = False  # strips leading and trailing spaces
    async_writes: bool = False  # EMIAS responds to updates with 202 and applies them later
    unique: bool = True  # rejects a duplicate natural key
    max_page_size: int = 7  # the maximum page size
    token_lifetime: float = 1800.0
    skew: float = 0.0  # seconds by which the system's clock is ahead
    id_only_webhooks: bool = False  # webhooks contain the ID but not the record
    truncates_timestamps: bool = False


NaturalKeyFunction = Callable[[str, str, Doc], Any]
"""A function from (side, collection, document) to the natural key, or None if the key is released."""


class SystemModel:
    """Storage and request handling common to both systems.

    `on_effect` is called after every accepted write.
    """

    side = ""
    origin_field = ""  # the field that stores the origin ID
    paths: tuple[str, ...] = ()

    def __init__(self, now: Callable[[], float], rules: Rules, natural_key: NaturalKeyFunction) -> None:
        self._loop_now = now
        self.rules = rules
        self.natural_key = natural_key
        self.records: dict[str, dict[str, StoredRecord]] = {}
        self._order: dict[str, list[tuple[float, str]]] = {}
        self.first_served: dict[str, float] = {}  # the first response or accepted webhook with a record
        self.effects: list[Effect] = []
        self.on_effect: Callable[[SystemModel, Effect, StoredRecord], None] = lambda *_: None
        self.defer: Callable[[Callable[[], object]], object] = lambda call: call()
        self.keys: dict[str, tuple[float, bytes, int, bytes]] = {}
        self.list_requests: list[ListRequest] = []
        self.calls: Counter[int] = Counter()
        self.violations: list[str] = []  # protocol violations by the client
        # The ref of a visit and the time, for each rejected backward status change.
        self.backward_transitions: list[tuple[str, float]] = []
        self.rejected_writes: list[tuple[str, Doc]] = []  # (collection, document)
        self.rejected_updates: dict[str, list[Doc]] = {}  # by record ID
        self.tokens: dict[str, float] = {}
        self.subscription: tuple[str, str] | None = None
        self._ids = 0
        self._last_stamp = 0.0
        self.commit_lag = 0.0  # seconds until a new commit appears in lists
        self.renames_field = False  # True while a release has renamed a policy field

    # ------------------------------------------------------------ time
    def now(self) -> float:
        return EPOCH + self._loop_now() + self.rules.skew

    def _stamp(self) -> float:
        return self.now()

    def poll_gaps(self, since: float, until: float = math.inf) -> list[float]:
        """Return the intervals in seconds between consecutive polling cycles of each collection."""
        result: list[float] = []
        for collection in {request.collection for request in self.list_requests}:
            times = [
                request.at
                for request in self.list_requests
                if request.collection == collection and since <= request.at <= until
            ]
            result += [after - before for before, after in itertools.pairwise(times)]
        return result

    # ------------------------------------------------------------ user operations
    def user_create(self, collection: str, doc: Doc) -> str:
        return self._store(collection, None, doc, None, by="person").ref

    def user_update(self, collection: str, ref: str, doc: Doc) -> None:
        self._store(collection, ref, doc, self.records[collection][ref].origin, by="person")

    def user_delete(self, collection: str, ref: str) -> None:
        self._store(collection, ref, None, self.records[collection][ref].origin, by="person")

    def records_in(self, collection: str) -> dict[str, StoredRecord]:
        return self.records.setdefault(collection, {})

    def live_refs(self, collection: str) -> list[str]:
        return [ref for ref, stored in self.records_in(collection).items() if stored.doc is not None]

    def doc(self, collection: str, ref: str) -> Doc:
        doc = self.records_in(collection)[ref].doc
        assert doc is not None
        return doc

    def find_duplicate(self, collection: str, doc: Doc, excluding: str | None = None) -> str | None:
        wanted = self.natural_key(self.side, collection, doc)
        if wanted is None:
            return None
        for ref, stored in self.records_in(collection).items():
            if (
                ref != excluding
                and stored.doc is not None
                and self.natural_key(self.side, collection, stored.doc) == wanted
            ):
                return ref
        return None

    # ------------------------------------------------------------ storage
    def _store(
        self,
        collection: str,
        ref: str | None,
        doc: Doc | None,
        origin: str | None,
        *,
        by: str,
        key: str | None = None,
        expected: int | None = None,
        requested_at: float | None = None,
    ) -> StoredRecord:
        records = self.records_in(collection)
        order = self._order.setdefault(collection, [])
        doc = None if doc is None else self._normalize(doc)
        if ref is None:
            self._ids += 1
            ref = self._new_ref(collection)
            stored = records[ref] = StoredRecord(ref, 0, 0.0, None, origin)
            op: Op = "create"
            before = None
        else:
            stored = records[ref]
            op = "delete" if doc is None else "put"
            before = stored.doc
            order.remove((stored.stamp, ref))
        stored.version += 1
        stored.stamp = self._stamp()
        stored.doc = doc
        stored.visible_at = self.now() + self.commit_lag
        insort(order, (stored.stamp, ref))
        effect = Effect(
            len(self.effects),
            self._loop_now(),
            self.side,
            collection,
            ref,
            stored.version,
            op,
            by,
            before,
            doc,
            stored.origin,
            key,
            expected,
            self._loop_now() if requested_at is None else requested_at,
        )
        self.effects.append(effect)
        self.on_effect(self, effect, stored)
        return stored

    def _new_ref(self, collection: str) -> str:
        return f"{self.side[0]}{collection[0]}{self._ids:x}"

    def _normalize(self, doc: Doc) -> Doc:
        if self.rules.uppercases:
            doc = {
                **doc,
                **{
                    name: doc[name].upper()
                    for name in self.uppercase_fields
                    if isinstance(doc.get(name), str)
                },
            }
        if self.rules.trims:
            doc = {name: value.strip() if isinstance(value, str) else value for name, value in doc.items()}
        return doc

    uppercase_fields: tuple[str, ...] = ()

    # ------------------------------------------------------------ requests
    def handle(
        self, method: str, url: str, headers: dict[str, str], body: bytes | None
    ) -> tuple[int, dict[str, str], bytes]:
        """Handle a request and return the status, headers and body of the response."""
        path, _, query = url.partition("?")
        self.calls[int(self._loop_now() // 60)] += 1
        try:
            self._route(method, path, dict(parse_qsl(query, keep_blank_values=True)), headers, body)
        except Response as response:
            payload = b"" if response.body is None else orjson.dumps(response.body)
            return (
                response.status,
                {"Content-Type": "application/json; charset=utf-8", **response.headers},
                payload,
            )
        raise RuntimeError("the request produced no response")

    def _route(
        self, method: str, path: str, query: dict[str, str], headers: dict[str, str], body: bytes | None
    ) -> None:
        raise NotImplementedError

    def _handle_batch(self, collection: str, writes: list[Doc], key: str, version: str) -> list[Doc]:
        """Handle each write of a batch independently.

        `key` and `version` name the fields that replace the idempotency and version headers of a single
        write.
        """
        return [
            self._handle_batch_item(collection, write, write.get(key), write.get(version)) for write in writes
        ]

    def _handle_batch_item(self, collection: str, write: Doc, key: str | None, version: object) -> Doc:
        body = write["record"]
        expected = None if version is None else f'"{version}"'
        try:
            if write["method"] == "POST":
                self._create(collection, body, key, body.pop(self.origin_field, None))
            else:
                self._update(collection, write["id"], body, key, expected)
        except Response as response:
            return {
                "status": response.status,
                "record" if response.status < FIRST_ERROR_STATUS else "error": response.body,
            }
        raise RuntimeError("the write produced no response")

    def _authenticate(self, token: str | None) -> None:
        """Respond with 401 if the token is missing or expired."""
        if token is None or self.tokens.get(token.removeprefix("Bearer "), 0.0) <= self._loop_now():
            raise self.error_response(401, "TOKEN_EXPIRED", "Токен недействителен")

    def _new_token(self) -> tuple[str, int]:
        token = f"{self.side}-{len(self.tokens)}-{self._loop_now():.0f}"
        self.tokens[token] = self._loop_now() + self.rules.token_lifetime
        return token, int(self.rules.token_lifetime)

    def error_response(
        self, status: int, code: str, message: str, headers: dict[str, str] | None = None
    ) -> Response:
        raise NotImplementedError

    def serialize(self, collection: str, stored: StoredRecord) -> Doc:
        raise NotImplementedError

    # ------------------------------------------------------------ writing
    def _create(self, collection: str, body: Doc, key: str | None, origin: str | None) -> None:
        self._replay(key, body)
        self._accept(collection, body, None)
        stored = self._store(collection, None, body, origin, by="medmost", key=key)
        self._respond(201, collection, stored, key, body)

    def _update(
        self, collection: str, ref: str, body: Doc | None, key: str | None, expected: str | None
    ) -> None:
        self._replay(key, body)
        stored = self.records_in(collection).get(ref)
        if stored is None:
            raise self.not_found()
        if expected is None:
            self.violations.append(
                f"blind-write: {self.side}: a write of {collection} without an expected version"
            )
        if stored.doc is None:
            raise self.gone()
        if expected is not None and expected.strip('"') != str(stored.version):
            raise self.stale()
        if body is not None:
            self._accept(collection, body, stored)

        version = stored.version
        requested_at = self._loop_now()

        def apply_update() -> StoredRecord:
            return self._store(
                collection,
                ref,
                body,
                stored.origin,
                by="medmost",
                key=key,
                expected=version,
                requested_at=requested_at,
            )

        if self.rules.async_writes and body is not None:
            self.defer(lambda: stored.version == version and stored.doc is not None and apply_update())
            raise Response(202, {})
        self._respond(200, collection, apply_update(), key, body)

    def _accept(self, collection: str, body: Doc, stored: StoredRecord | None) -> None:
        try:
            self._validate(collection, body, stored)
        except Response:
            self.rejected_writes.append((collection, body))
            if stored is not None:
                self.rejected_updates.setdefault(stored.ref, []).append(body)
            raise

    def _validate(self, collection: str, body: Doc, stored: StoredRecord | None) -> None:
        """Apply the system's validation rules. Raise `Response` to reject the document."""

    def _replay(self, key: str | None, body: Doc | None) -> None:
        """Replay the response for a known idempotency key, or reject the request if its body differs."""
        if key is None:
            self.violations.append(f"idempotency: {self.side}: a write without an idempotency key")
            return
        at, fingerprint, status, response = self.keys.get(key, (-IDEMPOTENCY_KEY_SECONDS, b"", 0, b""))
        if self._loop_now() - at >= IDEMPOTENCY_KEY_SECONDS:
            return
        if fingerprint != _fingerprint(body):
            self.violations.append(f"idempotency: {self.side}: key {key} was reused with a different body")
            raise self.error_response(422, "KEY_REUSED", "Ключ уже использован")
        raise Response(status, orjson.loads(response))

    def _respond(
        self, status: int, collection: str, stored: StoredRecord, key: str | None, body: Doc | None
    ) -> None:
        payload = self.serialize(collection, stored)
        if key is not None:
            self.keys[key] = (self._loop_now(), _fingerprint(body), status, orjson.dumps(payload))
        raise Response(status, payload, {"ETag": f'"{stored.version}"'})

    def not_found(self) -> Response:
        raise NotImplementedError

    def gone(self) -> Response:
        raise NotImplementedError

    def stale(self) -> Response:
        raise NotImplementedError

    # ------------------------------------------------------------ lists
    def _rows(
        self, collection: str, since: float | None, after: tuple[float, str] | None = None
    ) -> list[StoredRecord]:
        """Return the records changed at or after a position, in order. Delayed commits are excluded."""
        order = self._order.get(collection, [])
        records = self.records_in(collection)
        now = self.now()
        start = 0
        if after is not None:
            start = bisect_left(order, (after[0], after[1] + "\0"))
        elif since is not None:
            start = bisect_left(order, (since, ""))
        result = [records[ref] for _, ref in order[start:]]
        return [stored for stored in result if stored.visible_at <= now]

    def _record_list_request(self, collection: str, since: float | None) -> None:
        self.list_requests.append(ListRequest(self._loop_now(), collection, since))

    def _by_origin(self, collection: str, origin: str) -> list[Doc]:
        return [
            self.serialize(collection, stored)
            for stored in self.records_in(collection).values()
            if stored.origin == origin
        ]

    def _by_key(self, collection: str, body: Doc) -> list[Doc]:
        result = (
            stored
            for stored in self.records_in(collection).values()
            if stored.doc is not None and matches(body, stored.doc)
        )
        return [self.serialize(collection, stored) for stored in result]


def matches(wanted: Any, actual: Any) -> bool:
    """Return whether `actual` contains every field of `wanted`."""
    if isinstance(wanted, dict):
        return isinstance(actual, dict) and all(
            matches(value, actual.get(name)) for name, value in wanted.items()
        )
    return bool(wanted == actual)


def _fingerprint(body: Doc | None) -> bytes:
    return orjson.dumps(body, option=orjson.OPT_SORT_KEYS)


def parts(path: str, base: str) -> list[str]:
    return [unquote(part) for part in path[len(base) :].strip("/").split("/")]


def iso(at: float) -> str:
    seconds = int(at // 1)
    return (
        time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)) + f".{int((at - seconds) * 1e6):06d}+00:00"
    )


def moscow(at: float) -> str:
    return time.strftime("%d.%m.%Y %H:%M:%S", time.gmtime(at + 10800))


def live_of(systems: Iterable[SystemModel], collection: str) -> list[tuple[SystemModel, str]]:
    return [(system, ref) for system in systems for ref in system.live_refs(collection)]
