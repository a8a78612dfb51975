"""The `System` implementation that is driven by a definition file."""

import base64
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import msgspec

from medmost.domain.errors import Fatal, Refused, Stale
from medmost.domain.record import Doc, Observation
from medmost.systems.adapter.bulk import BulkWrites
from medmost.systems.adapter.calls import RequestBuilder
from medmost.systems.adapter.composite_fields import CompositeFields
from medmost.systems.adapter.definition import language
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.id_lookups import NamedRecords
from medmost.systems.adapter.paging.by_timestamp import TimestampPaginator
from medmost.systems.adapter.paging.by_token import TokenPaginator
from medmost.systems.adapter.paging.lists import PageReader
from medmost.systems.adapter.paging.searches import search_results
from medmost.systems.adapter.paths import path_reader, sign_reader
from medmost.systems.adapter.record import RecordForm, with_retained_cleared
from medmost.systems.adapter.references import ReferenceExpander
from medmost.systems.clock_skew import RemoteClock
from medmost.systems.contract import (
    Accepted,
    CoarseTimeFilter,
    Cursor,
    Health,
    Page,
    SignedFile,
    Write,
    read_options,
    reading,
)
from medmost.systems.error_mapping import (
    RemoteError,
    after_write,
    invalid_response_error,
    rejection_error,
    stale_error,
)
from medmost.systems.health import HealthView
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.client import HttpClient, encode_json
from medmost.systems.http.gateway import ErrorForm, health_check
from medmost.systems.http.pacing import current_caller
from medmost.systems.http.tokens import TokenManager
from medmost.systems.settings import SystemSettings
from medmost.systems.signing.signer import Signer
from medmost.translation import gettext as _

OK = 200
ACCEPTED = 202
"""A successful status for a delete, because the record is read back afterward."""
MAX_FILTER_ERROR = timedelta(minutes=2)
"""A list that returns records from further before the requested time is too coarse for quick reads."""
_METHODS: dict[bool, language.Method] = {True: "POST", False: "PUT"}
"""The default HTTP methods for a create (True) and an update (False)."""


class DeclarativeSystem:
    """A client for one system.

    If a user is waiting, every call except a list finishes within `settings.deadline` seconds. Otherwise,
    that is the timeout of each request.
    """

    def __init__(
        self,
        http: HttpClient,
        system: SystemFile,
        settings: SystemSettings,
        tokens: TokenManager | None,
        signer: Signer | None = None,
        *,
        parent: DeclarativeSystem | None = None,
    ) -> None:
        """Initialize the client. `settings.collections` lists the kinds that the system supports.

        `parent` is the client of the entire system, if this one serves only some of its collections.
        """
        self._parent = parent
        self._peers: dict[str, DeclarativeSystem] = parent._peers if parent else {}  # by collection
        self.remote_clock: RemoteClock = parent.remote_clock if parent else RemoteClock(http.clock)
        self.write_block: Fatal | None = None  # the error that every write raises
        self.side = http.side
        self._http = http
        self._system = self.definition = system
        self._settings = settings
        self._form = RecordForm(self.side, system.record)
        named = {reference.of: reference.of for reference in system.ids.values()}
        self._requests = RequestBuilder(http, system, {**named, **settings.collections})
        self._bulk = BulkWrites(http, self._requests, system.bulk) if system.bulk is not None else None
        references = ReferenceExpander(self._requests, system.references, system.records)
        self._raw_pages = _pages(self._lists_with(references))
        self._named: NamedRecords = NamedRecords(
            self._requests,
            system.ids,
            lambda name: self._peers.get(name, self),
            policies=settings.collections.get("policy"),
            composites=CompositeFields(self.side, system),
            polled=frozenset(name for kind, name in settings.collections.items() if kind not in named),
            settings=settings,
        )
        self._references = self._named if self._named.enabled else references
        self._lists = lists = self._lists_with(self._references)
        self._pages = _pages(lists)
        self._health_view = HealthView(http, tokens, lists.remote_clock, signer, settings.client_certificate)
        if parent is None:
            http.set_error_form(
                ErrorForm(bool(system.errors.code), system.errors.strict), self._probe_request
            )

    def _lists_with(self, references: ReferenceExpander | NamedRecords) -> PageReader:
        clock = self.remote_clock
        return PageReader(
            self._requests,
            self._system,
            self._form,
            references=references,
            settings=self._settings,
            remote_clock=clock,
            read=self.read,
        )

    # Reading
    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        async for page in self._pages.pages(kind, cursor):
            self.cache_references(self._settings.collections[kind], page.observations)
            yield page

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        async for page in self._pages.pages(kind, read_options().resume_at, until_end=True):
            yield page

    def position_at(self, at: datetime) -> Cursor:
        return self._pages.position_at(_truncate_to_second(at))

    async def recent_changes(self, kind: str, seconds: float) -> AsyncIterator[Page]:
        since = self._time_before(seconds)
        async for page in self._changes_since(kind, since):
            if any(record.stamp and record.stamp < since - MAX_FILTER_ERROR for record in page.observations):
                raise CoarseTimeFilter(
                    "MM-SYS-PAGE", _("the list returns records from before the requested time")
                )
            yield page

    def _time_before(self, seconds: float) -> datetime:
        """Return a time on the system's clock. It is right even if either clock has been set meanwhile."""
        unix_time = self.remote_clock.unix_time()
        now = self.remote_clock.now() if unix_time is None else datetime.fromtimestamp(unix_time, UTC)
        return now - timedelta(seconds=seconds)

    def _changes_since(self, kind: str, since: datetime) -> AsyncIterator[Page]:
        """List from exactly `since`. Nested lists, such as that of the changed cards, keep their overlap."""
        return self.changes(kind, self.position_at(since + self._lists.overlap))

    def has_spare_capacity(self, *, has_changes: bool) -> bool:
        return self._http.limits.has_spare_capacity(has_changes=has_changes)

    async def read(self, kind: str, ref: str, until: float | None = None) -> Observation | None:
        until = until or self._end()
        config = self._system.read
        if config.source == "list":
            return await self._read_from_list(kind, ref)
        values = {"id": self._form.id_value(ref)}
        try:
            response = await self._requests.on_record(
                "read",
                "GET",
                config,
                kind=kind,
                ref=ref,
                until=until,
                values=values,
                ok=config.expected_statuses,
            )
        except Refused as rejection:  # a system may report this with an error code and any status
            if rejection.said in map(str, config.gone):
                return await self._tombstone(kind, ref, None, until)
            if rejection.said in map(str, config.missing):
                return None
            raise
        if response.status in config.gone:
            return await self._tombstone(kind, ref, response, until)
        record = None if response.status in config.missing else self._requests.record_of(kind, response)
        if record is None:
            return None
        if self._references.enabled:
            await self._references.expand([record], until)
        return self._form.observation(kind, record)

    async def _read_from_list(self, kind: str, ref: str) -> Observation | None:
        with reading(known=None, resume_at=None):
            listed = {row.ref: row async for page in self.everything(kind) for row in page.observations}
        return listed.get(ref, self._missing_now(kind, ref) if self._system.read.gone else None)

    # Collections that records refer to
    def cache_references(self, collection: str, records: Sequence[Observation]) -> None:
        """Pass listed records to every kind that refers to them."""
        for client in {self, *self._peers.values()}:
            client._named.cache_records(collection, records)

    def ref_at(self, path: str, doc: Doc | None) -> str | None:
        """Return the ID at a path, whose value may also be a URL."""
        value = path_reader(path)(doc)
        return self._requests.ref_in(value) if isinstance(value, str | int) and value != "" else None

    def id_value(self, ref: str) -> str | int | None:
        return self._form.id_value(ref)

    @property
    def list_scope(self) -> str:
        return (
            "patient"
            if self._system.lists_per_patient
            else "changes"
            if self._system.lists_changes
            else "all"
        )

    @property
    def lists_whole_records(self) -> bool:
        return self._system.list.rows == "whole"

    def raw_changes(self, collection: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """List the changes to a collection without resolving its references."""
        return self._raw_pages.pages(collection, cursor, until_end=cursor is None)

    def raw_updates(self, collection: str, cursor: Cursor) -> AsyncIterator[Page]:
        """List the changes like `raw_changes`, but do not request a separate list of deletions."""
        return self._raw_pages.pages(collection, cursor, until_end=True)

    def ref_of(self, doc: Doc) -> str | None:
        return self._form.ref_of(doc)

    async def raw_record(self, collection: str, ref: str, until: float) -> Doc | None:
        """Return the raw document of a referenced record, or None if it does not exist."""
        config = self._system.read
        values = {"id": self._form.id_value(ref)}
        try:
            response = await self._requests.on_record(
                "read",
                "GET",
                config,
                kind=collection,
                ref=ref,
                until=until,
                values=values,
                ok=config.expected_statuses,
            )
        except Refused as rejection:
            if rejection.said in map(str, (*config.missing, *config.gone)):
                return None
            raise
        missing = response.status in (*config.missing, *config.gone)
        record: Doc | None = None if missing else self._requests.record_of(collection, response)
        return record

    async def signed_file(self, kind: str, ref: str) -> SignedFile | None:
        """Return a record's signed document, or None if it does not exist yet or is not configured."""
        config = self._system.document
        if config is None:
            return None
        values = {"id": self._form.id_value(ref)}
        response = await self._requests.on_record(
            "read",
            "GET",
            config,
            kind=kind,
            ref=ref,
            until=self._end(),
            values=values,
            ok=config.expected_statuses,
        )
        if response.status != OK:
            return None
        body = response.object()
        file, doctor, organization = (
            _decoded(path_reader(path)(body)) for path in (config.file, config.doctor, config.organization)
        )
        if not file or not doctor:
            raise invalid_response_error(
                self.side, _("the response is missing the document or the doctor's signature")
            )
        return SignedFile(file, doctor, organization)

    def can_search(self, kind: str) -> bool:
        """Return whether `find` can look up a natural key."""
        search = self._system.find.key
        return self._system.lists_per_patient or (search is not None and search.finds(kind))

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        find = self._system.find
        until = self._end()
        if natural and self._named.enabled:
            try:
                natural = await self._named.written(natural, None, until, for_search=True)
            except Refused:  # the key refers to a missing record, so there can be no match
                return []
        if origin is not None and (config := find.origin) is not None:
            search = partial(self._requests.find_by_origin, kind, config, origin, until)
            items = config.items
        elif natural and (by_key := find.key) is not None and by_key.finds(kind):
            search = partial(self._requests.find_by_key, kind, by_key, natural, until)
            items = by_key.items
        else:
            return []
        rows = await search_results(self._requests, self._lists, kind, search, items=items, until=until)
        rows = await self._references.expand(rows, until)
        found = [self._form.observation(kind, row) for row in rows]
        if origin is not None and any(observation.origin != origin for observation in found):
            raise invalid_response_error(self.side, _("a search by origin ID returned unrelated records"))
        return found

    # Writing
    async def write(self, write: Write, until: float | None = None) -> Observation | Accepted:
        """Write a record. If the system retains a value that an update omitted, clear it with a null.

        If the system rejects the null, the first response is returned, and the engine reports a conflict.
        """
        self._check_writable(write.kind)
        until = until or self._end()
        written = await self._write(write, until)
        if not isinstance(written, Observation) or written.doc is None or write.base is None:
            return written
        cleared = with_retained_cleared(written.doc, write.base, write.doc)
        if cleared is written.doc or written.ref != write.ref or written.read_back:
            return written
        retry = msgspec.structs.replace(
            write, doc=cleared, base=written.doc, expected=written.version, key=f"{write.key}-null"
        )
        with after_write(self.side):
            try:
                return await self._write(retry, until)
            except Refused, Stale:
                return written

    def _check_writable(self, kind: str, *, delete: bool = False) -> None:
        """Raise `Fatal` if all writes are blocked, or `Refused` if the definition does not allow this one."""
        if (block := (self._parent or self).write_block) is not None:
            raise block.with_traceback(None)
        if self._system.for_kind(kind).read_only or (delete and not self._system.can_delete):
            raise self._not_allowed()

    def _not_allowed(self) -> Refused:
        reason = _("The system file does not allow this change: make it in the system itself").ru
        return rejection_error(self.side, RemoteError("not_supported", reason))

    async def _with_ids(self, write: Write, until: float) -> Doc:
        """Return the document with resolved references. A visit's slot that does not exist is not free."""
        try:
            return await self._references.written(write.doc, write.base, until)
        except Refused as rejection:
            reference = self._system.ids.get(rejection.field or "")
            is_slot = write.kind == "visit" and reference is not None and isinstance(reference.shows, dict)
            if is_slot and rejection.field != "patient" and rejection.means == "unknown_parent":
                rejection.means = "slot_taken"
            raise

    async def _write(self, write: Write, until: float) -> Observation | Accepted:
        doc = write.doc
        method = _METHODS[write.ref is None]
        config: language.Write
        if self._references.enabled:
            doc = await self._with_ids(write, until)
        if write.ref is None:
            config = self._system.create
            body = self._form.created(doc, write.origin)
        else:
            config = self._system.change
            if config.when is not None and not sign_reader(config.when)(doc):
                raise self._not_allowed()
            body = self._form.changed(doc, write.ref, write.expected)
        sent = body
        if (
            write.ref is not None
            and write.base is not None
            and self._system.change.sends == "changed members"
        ):
            sent = self._form.changed_members(body, write.base)
        version, tag = self._form.conditions(write.base, write.expected)
        values = {
            "id": self._form.id_value(write.ref),
            "key": write.key,
            "origin": write.origin,
            "version": version,
            "tag": tag,
        }
        response = None
        is_partial = write.ref is not None and write.base is None
        guarded_ref = write.ref if self._system.change.guard is not None else None
        async with self._guarded(write.kind, guarded_ref, write.expected):
            if self._bulk is not None and not is_partial:
                response = await self._bulk.write(
                    write.kind, write.ref, values, record=sent, until=until, ok=config.expected_statuses
                )
            if response is None:
                response = await self._requests.on_record(
                    "write",
                    method,
                    config,
                    kind=write.kind,
                    ref=write.ref,
                    until=until,
                    values=values,
                    body=sent,
                    ok=config.expected_statuses,
                )
        if response.status in config.missing:
            raise self._unknown()
        if response.status in config.later:
            return Accepted()
        with after_write(self.side):
            record = self._requests.record_of(write.kind, response) if response.body else None
            written = self._form.observation_if_valid(write.kind, record)
            # The response to a partial write is not expected to match the request.
            if written is None or not (
                is_partial or written.doc is None or _contains_sent_members(written.doc, body)
            ):
                return await self._read_written(write, response, record, until)
            if self._references.enabled:
                await self._references.expand([written.doc], until)
        return written

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        self._check_writable(kind, delete=True)
        until = self._end()
        config = self._system.delete
        needs_read = config.guard is not None or self._form.tagged
        async with self._guarded(kind, ref if needs_read else None, expected) as current_doc:
            version, tag = self._form.conditions(current_doc, expected)
            values = {"id": self._form.id_value(ref), "key": key, "version": version, "tag": tag}
            response = await self._requests.on_record(
                "write",
                "DELETE",
                config,
                kind=kind,
                ref=ref,
                until=until,
                values=values,
                ok=(*config.expected_statuses, ACCEPTED),
            )
        if response.status in config.missing:
            raise self._unknown()
        if self._system.record.deleted is not None and response.body:
            record = self._form.observation_if_valid(kind, self._requests.record_of(kind, response))
            if record is not None and record.gone:
                return record
        with after_write(self.side):
            observation = await self.read(kind, ref)
        if observation is None:
            return Observation(side=self.side, kind=kind, ref=ref, version=expected + 1, doc=None)
        if observation.gone:
            return msgspec.structs.replace(observation, inferred=False)
        if self._system.infers_deletes and response.status != ACCEPTED and observation.version <= expected:
            # A replica may still have the record. If the system has retained it, verification finds it again.
            return msgspec.structs.replace(self._missing_now(kind, ref), inferred=False)
        if observation.version != expected:
            raise stale_error(self.side)
        raise invalid_response_error(self.side, _("the record still exists after it was deleted"))

    # Webhooks and health
    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        """Parse a webhook record. Return None if it must be fetched, for example to resolve references."""
        observation = self._form.observation_if_valid(kind, record)
        return (
            observation if observation is None or observation.gone or not self._references.enabled else None
        )

    async def subscribe(self, url: str, secret: str, collections: list[str]) -> None:
        webhooks = self._system.webhooks
        if webhooks is None or self.write_block is not None:
            return
        body = encode_json({"url": url, "secret": secret, "collections": collections})
        call = Call(
            operation="write",
            method="POST",
            route=webhooks.subscribe,
            path=webhooks.subscribe,
            until=self._end(),
            body=body,
            ok=(200, 201),
        )
        await self._http.call(call)

    def max_batched_writes(self, kind: str, op: str) -> int:
        return 1 if self._bulk is None else self._bulk.max_size(kind, creates=op == "create")

    async def probe(self) -> Health:
        with health_check():
            return await self._health_view.measure(self._probe_request())

    async def _probe_request(self, kind: str = "") -> None:
        """Make one authenticated request, which also records the server time."""
        collections = self._settings.collections
        now = self._form.time.write(_truncate_to_second(self._http.clock.now()))
        first = self._system.list.pages.first
        values = {"since": now, "size": 1, "offset": first, "page": first}
        if kind not in collections:
            kind = "policy" if "policy" in collections else next(iter(collections))
        await self._lists.page(kind, self._system.list.ask, values, self._end())

    def health(self) -> Health:
        return self._health_view.now()

    def set_limit(self, per_minute: int) -> None:
        self._http.limits.set_rate_limit(per_minute)

    async def close(self) -> None:
        await self._http.close()

    # Responses
    async def _read_written(
        self, write: Write, response: SystemResponse, record: Any, until: float
    ) -> Observation:
        """Read a record back after a write whose response has at most its ID or URL.

        Raises Transient if neither the response nor the record confirms the write.
        """
        ref = write.ref
        if ref is None and (at := self._system.create.id) is not None:
            ref = self._requests.ref_in(path_reader(at)(response.object()))
        ref = ref or self._form.ref_of(record)
        if ref is None and (location := response.headers.get("Location")) is not None:
            ref = self._requests.ref_in(location)
        if ref is None:
            raise invalid_response_error(self.side, _("a record in the response has no ID or version"))
        observation = await self.read(write.kind, ref, until)
        if observation is not None and observation.inferred and write.ref is None:
            # The system has named the new ID, so a replica does not have the record yet.
            return msgspec.structs.replace(
                observation, version=0, doc=write.doc, stamp=None, origin=write.origin, inferred=False
            )
        if self._system.change.method == "DELETE" and write.ref and (observation is None or observation.gone):
            # The system cancels a record by deleting it.
            return Observation(
                side=self.side, kind=write.kind, ref=ref, version=write.expected + 1, doc=write.doc
            )
        if observation is None or observation.inferred:
            raise invalid_response_error(self.side, _("the record was not found after it was written"))
        confirmed = write.ref is None or self._confirms(response, record)
        if not confirmed and observation.version == write.expected and not _is_revised(write, observation):
            raise invalid_response_error(
                self.side, _("the response did not confirm the update, and the record is unchanged")
            )
        as_written = confirmed and self._is_as_written(write, record, observation)
        return observation if as_written else msgspec.structs.replace(observation, read_back=True)

    def _confirms(self, response: SystemResponse, record: Any) -> bool:
        """Return whether a response without the full record confirms the write.

        Some systems return errors with status 200, and the definition may not describe them.
        """
        config = self._system.answer
        described = config.success is not None or config.failure is not None
        return described or not response.body or self._form.ref_of(record) is not None

    def _is_as_written(self, write: Write, record: Any, observation: Observation) -> bool:
        """Return whether the record is unchanged between the write and the read-back.

        If the response has no version, a new record is assumed to be unchanged, and an existing record's
        version must have advanced by at most one.
        """
        version = self._form.version_in(record)
        if version is not None:
            return observation.version == version
        return write.ref is None or observation.version in (
            write.expected,
            self._form.next_version(write.expected),
        )

    async def _tombstone(
        self, kind: str, ref: str, response: SystemResponse | None, until: float
    ) -> Observation:
        """Return a tombstone, with the version from the response body or from the deletion list."""
        if self._system.infers_deletes:
            return self._missing_now(kind, ref)
        if self._lists.tombstones is None:
            has_record = response is not None and response.body and self._system.record.deleted is not None
            record = self._requests.record_of(kind, response) if response and has_record else None
            return self._form.observation_if_valid(kind, record) or self._form.tombstone(kind, ref, record)
        gone = await self._lists.tombstones.of_record(kind, ref, until)
        if gone is None:
            raise invalid_response_error(self.side, _("a deleted record has no version"))
        return gone

    def _missing_now(self, kind: str, ref: str) -> Observation:
        """Return a tombstone with the system's time, rounded up because that is known to a second."""
        return self._form.tombstone_at(kind, ref, self.remote_clock.now() + timedelta(seconds=1))

    @asynccontextmanager
    async def _guarded(self, kind: str, ref: str | None, expected: int) -> AsyncIterator[Doc | None]:
        """Check the version of `ref`, if given, before the block's write and before each repeat of it."""
        if ref is None:
            yield None
            return
        guard = partial(self._guard, kind, ref, expected)
        with current_caller().guarded_by(guard):
            yield (await guard()).doc

    async def _guard(self, kind: str, ref: str, expected: int) -> Observation:
        """Return the current record. Raises Stale if its version is not the expected one."""
        observation = await self.read(kind, ref)
        if observation is None:
            raise self._unknown()
        if observation.gone or observation.version != expected:
            raise stale_error(self.side)
        return observation

    def _unknown(self) -> Refused:
        return rejection_error(
            self.side, RemoteError("not_found", _("The record does not exist in the system").ru)
        )

    def _end(self) -> float:
        return self._http.clock.monotonic() + self._settings.deadline


def _truncate_to_second(at: datetime) -> datetime:
    """Truncate a time to the second, because some systems reject fractional seconds in a query."""
    return at.replace(microsecond=0)


def _pages(lists: PageReader) -> TimestampPaginator | TokenPaginator:
    return (
        TimestampPaginator(lists)
        if lists.definition.pages.by in ("border", "whole")
        else TokenPaginator(lists)
    )


def _contains_sent_members(record: Doc, body: Doc) -> bool:
    """Return whether a response has every member that was sent. Some have only an ID and a version."""
    return body.keys() <= record.keys() or all(
        name in record or value in (None, "") for name, value in body.items()
    )


def _is_revised(write: Write, read: Observation) -> bool:
    """Return whether a member that an update changes has changed without a new version."""
    base, doc = write.base, read.doc
    if not read.may_be_revised or base is None or doc is None:
        return False
    return any(base.get(name) not in (value, doc.get(name)) for name, value in write.doc.items())


def _decoded(text: Any) -> bytes:
    """Decode base64, or return empty bytes if the value is invalid."""
    try:
        return base64.b64decode(text, validate=True) if isinstance(text, str) else b""
    except ValueError:
        return b""
