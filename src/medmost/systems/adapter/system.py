"""Calls a system as its file describes it."""

from __future__ import annotations

import base64
from collections.abc import AsyncIterator
from datetime import datetime
from functools import partial
from typing import Any

import msgspec

from medmost.domain.errors import Refused, Stale
from medmost.domain.record import Doc, Observation
from medmost.systems.adapter.bulk import BulkWrites
from medmost.systems.adapter.calls import Requests
from medmost.systems.adapter.composite_fields import MadeMembers
from medmost.systems.adapter.definition import language
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.id_lookups import NamedRecords
from medmost.systems.adapter.paging.by_timestamp import PagesByBorder
from medmost.systems.adapter.paging.by_token import PagesByToken
from medmost.systems.adapter.paging.lists import Lists
from medmost.systems.adapter.paths import place_reader
from medmost.systems.adapter.record import RecordForm, with_retained_cleared
from medmost.systems.adapter.references import References
from medmost.systems.contract import Accepted, Cursor, Health, Page, SignedFile, Write
from medmost.systems.error_mapping import Complaint, after_a_write, moved_on, page_error, refused
from medmost.systems.health import HealthView
from medmost.systems.http.client import Answer, Call, Http, encoded
from medmost.systems.http.tokens import TokenKeeper
from medmost.systems.settings import SystemSettings
from medmost.systems.signing.signer import Signer

OK = 200
ACCEPTED = 202
"""Of a delete it is as good as any other: the record is read afterwards."""
_METHODS: dict[bool, language.Method] = {True: "POST", False: "PUT"}
"""By which a record is created, and by which it is changed, where the file says nothing else."""


class DescribedSystem:
    """Every call but a list ends within `settings.deadline` seconds, token renewals and waiting included."""

    def __init__(
        self,
        http: Http,
        system: SystemFile,
        settings: SystemSettings,
        tokens: TokenKeeper | None,
        signer: Signer | None = None,
    ) -> None:
        """`settings.collections` names the kinds that the system keeps."""
        self.side = http.side
        self._http = http
        self._system = system
        self._settings = settings
        self._form = RecordForm(self.side, system.record)
        named = {word.of: word.of for word in system.ids.values()}
        self._requests = Requests(http, system, {**named, **settings.collections})
        self._bulk = BulkWrites(http, self._requests, system.bulk) if system.bulk is not None else None
        references = References(self._requests, system.references, system.records)
        self._named = NamedRecords(
            self._requests,
            system.ids,
            self._form,
            partial(_pages(self._lists_with(references)).pages, cursor=None, chase=True),
            self._read_named,
            http.clock.monotonic,
            MadeMembers(self.side, system),
        )
        self._references = self._named if self._named.kept else references
        self._lists = lists = self._lists_with(self._references)
        self._pages = _pages(lists)
        self._pulse = HealthView(http, tokens, lists.their_time, signer)

    def _lists_with(self, references: References | NamedRecords) -> Lists:
        clock = self._http.clock
        return Lists(self._requests, self._system, self._form, references, self._settings, clock, self.read)

    # ------------------------------------------------------------ reading
    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        async for page in self._pages.pages(kind, cursor):
            self._named.seen(self._settings.collections[kind], page.observations)
            yield page

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        async for page in self._pages.pages(kind, None, chase=True):
            yield page

    def position_at(self, at: datetime) -> Cursor:
        return self._pages.position_at(_whole_second(at))

    async def read(self, kind: str, ref: str, until: float | None = None) -> Observation | None:
        until = until or self._end()
        words = self._system.read
        values = {"id": self._form.id_value(ref)}
        try:
            answer = await self._requests.on_record(
                "read", "GET", words, kind, ref, until, values=values, ok=words.understood
            )
        except Refused as refusal:  # a system may say so by a code, whatever the status
            if refusal.said in map(str, words.gone):
                return await self._tombstone(kind, ref, None, until)
            if refusal.said in map(str, words.missing):
                return None
            raise
        if answer.status in words.gone:
            return await self._tombstone(kind, ref, answer, until)
        record = None if answer.status in words.missing else self._requests.record_of(kind, answer)
        if record is None:
            return None
        if self._references.kept:
            await self._references.shown([record], until)
        return self._form.observation(kind, record)

    async def _read_named(self, collection: str, ref: str, until: float) -> Doc | None:
        """Returns a record that others name, as the system shows it; None where there is none."""
        words = self._system.read
        values = {"id": self._form.id_value(ref)}
        try:
            answer = await self._requests.on_record(
                "read", "GET", words, collection, ref, until, values=values, ok=words.understood
            )
        except Refused as refusal:
            if refusal.said in map(str, (*words.missing, *words.gone)):
                return None
            raise
        missing = answer.status in (*words.missing, *words.gone)
        record: Doc | None = None if missing else self._requests.record_of(collection, answer)
        return record

    async def signed_file(self, kind: str, ref: str) -> SignedFile | None:
        """Returns the signed document of a record; None where there is none yet, or the file knows no way."""
        words = self._system.document
        if words is None:
            return None
        values = {"id": self._form.id_value(ref)}
        answer = await self._requests.on_record(
            "read", "GET", words, kind, ref, self._end(), values=values, ok=words.understood
        )
        if answer.status != OK:
            return None
        shown = answer.object()
        file, doctor, organization = (
            _decoded(place_reader(place)(shown)) for place in (words.file, words.doctor, words.organization)
        )
        if not file or not doctor:
            raise page_error(self.side, "a document without a signature", "документ без подписи")
        return SignedFile(file, doctor, organization)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        find, until = self._system.find, self._end()
        if natural and self._named.kept:
            try:
                natural = await self._named.written(natural, None, until)
            except Refused:  # what the key names is not there, so neither is the record
                return []
        if origin is not None and (words := find.origin) is not None:
            values = {"origin": origin}
            answer = await self._requests.search(
                kind, until, at=words.at, method=words.method, ask=words.ask, values=values
            )
            items = words.items
        elif natural and (by_key := find.key) is not None and by_key.finds(kind):
            answer = await self._requests.find_by_key(kind, by_key, natural, until)
            items = by_key.items
        else:
            return []
        body = self._requests.page_of(answer)
        rows = await self._references.shown(self._requests.found(kind, body, items), until)
        found = [self._form.observation(kind, row) for row in rows]
        if origin is not None and any(seen.origin != origin for seen in found):
            raise page_error(
                self.side, "a search by our mark is ignored", "поиск по нашей метке не действует"
            )
        if self._lists.goes_on(body, len(rows)):
            raise page_error(self.side, "a search finds more than a page", "поиск находит больше страницы")
        return found

    # ------------------------------------------------------------ writing
    async def write(self, write: Write, until: float | None = None) -> Observation | Accepted:
        """Write a record. If the system retains a value that an update omitted, clear it with a null.

        If the system rejects the null, the first response is returned, and the engine reports a conflict.
        """
        until = until or self._end()
        written = await self._write(write, until)
        if not isinstance(written, Observation) or written.doc is None or write.base is None:
            return written
        cleared = with_retained_cleared(written.doc, write.base, write.doc)
        if cleared is written.doc or written.ref != write.ref or written.read_back:
            return written
        again = msgspec.structs.replace(
            write, doc=cleared, base=written.doc, expected=written.version, key=f"{write.key}-null"
        )
        with after_a_write(self.side):
            try:
                return await self._write(again, until)
            except (Refused, Stale):
                return written

    async def _write(self, write: Write, until: float) -> Observation | Accepted:
        doc, method = write.doc, _METHODS[write.ref is None]
        words: language.Write
        if self._references.kept:
            doc = await self._references.written(doc, write.base, until)
        if write.ref is None:
            words = self._system.create
            body = self._form.created(doc, write.origin)
        else:
            words = self._system.change
            body = self._form.changed(doc, write.ref, write.expected)
            if words.guard is not None:
                await self._guard(write.kind, write.ref, write.expected)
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
        answer, part = None, write.ref is not None and write.base is None
        if self._bulk is not None and not part:
            answer = await self._bulk.write(write.kind, write.ref, values, sent, until, words.understood)
        if answer is None:
            answer = await self._requests.on_record(
                "write",
                method,
                words,
                write.kind,
                write.ref,
                until,
                values=values,
                body=sent,
                ok=words.understood,
            )
        if answer.status in words.missing:
            raise self._unknown()
        if answer.status in words.later:
            return Accepted()
        with after_a_write(self.side):
            record = self._requests.record_of(write.kind, answer) if answer.body else None
            written = self._form.observation_if_whole(write.kind, record)
            # a part of a record is shown otherwise than it was sent
            if written is None or not (part or written.doc is None or _shows(written.doc, body)):
                return await self._read_written(write, answer, record, until)
            if self._references.kept:
                await self._references.shown([written.doc], until)
        return written

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        until, words = self._end(), self._system.delete
        shown = None
        if words.guard is not None or self._form.tagged:
            shown = (await self._guard(kind, ref, expected)).doc
        version, tag = self._form.conditions(shown, expected)
        values = {"id": self._form.id_value(ref), "key": key, "version": version, "tag": tag}
        answer = await self._requests.on_record(
            "write", "DELETE", words, kind, ref, until, values=values, ok=(*words.understood, ACCEPTED)
        )
        if answer.status in words.missing:
            raise self._unknown()
        if self._system.record.deleted is not None and answer.body:
            record = self._form.observation_if_whole(kind, self._requests.record_of(kind, answer))
            if record is not None and record.gone:
                return record
        with after_a_write(self.side):
            seen = await self.read(kind, ref)
        if seen is None:
            return Observation(side=self.side, kind=kind, ref=ref, version=expected + 1, doc=None)
        if seen.gone:
            return seen
        if seen.version != expected:
            raise moved_on(self.side)
        raise page_error(self.side, "a deleted record is still there", "удалённая запись осталась на месте")

    # ------------------------------------------------------------ webhooks and health
    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        """What others refer to cannot be looked up here: such a record is only a hint and has to be read."""
        seen = self._form.observation_if_whole(kind, record)
        return seen if seen is None or seen.gone or not self._references.kept else None

    async def subscribe(self, url: str, secret: str, collections: list[str]) -> None:
        webhooks = self._system.webhooks
        if webhooks is None:
            return
        body = encoded({"url": url, "secret": secret, "collections": collections})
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

    async def probe(self) -> Health:
        return await self._pulse.after(self._look())

    async def _look(self) -> None:
        """One authenticated call that hears the system's clock."""
        kept = self._settings.collections
        now = self._form.time.write(_whole_second(self._http.clock.now()))
        first = self._system.list.pages.first
        values = {"since": now, "size": 1, "offset": first, "page": first}
        kind = "policy" if "policy" in kept else next(iter(kept))
        await self._lists.page(kind, self._system.list.ask, values, self._end())

    def health(self) -> Health:
        return self._pulse.now()

    def set_limit(self, per_minute: int) -> None:
        self._http.gate.allow(per_minute)

    async def close(self) -> None:
        await self._http.close()

    # ------------------------------------------------------------ answers
    async def _read_written(self, write: Write, answer: Answer, record: Any, until: float) -> Observation:
        """Reads the record after a write whose answer does not hold it whole, but perhaps its id or address.

        Raises Transient where neither the answer nor the record shows that anything was written.
        """
        ref = write.ref
        if ref is None and (at := self._system.create.id) is not None:
            ref = self._requests.ref_in(place_reader(at)(answer.object()))
        ref = ref or self._form.ref_of(record)
        if ref is None and (location := answer.headers.get("Location")) is not None:
            ref = self._requests.ref_in(location)
        if ref is None:
            raise page_error(
                self.side, "an item has no id or version", "у записи нет идентификатора или версии"
            )
        seen = await self.read(write.kind, ref, until)
        if seen is None:
            raise page_error(self.side, "a written record is not there", "записанной записи нет")
        confirmed = write.ref is None or self._confirms(answer, record)
        if not confirmed and seen.version == write.expected:
            en, ru = (
                "neither the answer nor the record shows a change",
                "ни ответ, ни запись не показывают изменения",
            )
            raise page_error(self.side, en, ru)
        as_written = confirmed and self._is_as_written(write, record, seen)
        return seen if as_written else msgspec.structs.replace(seen, read_back=True)

    def _confirms(self, answer: Answer, record: Any) -> bool:
        """Tells whether an answer without the record says that it was written.

        Some systems send an error with status 200, which their file may not describe.
        """
        words = self._system.answer
        described = words.success is not None or words.failure is not None
        return described or not answer.body or self._form.ref_of(record) is not None

    def _is_as_written(self, write: Write, record: Any, seen: Observation) -> bool:
        """Tells whether nobody has changed a record between our write and our reading it.

        Where the answer tells no version, a new record is taken to be as it was made, and of a known one the
        version has to be the next.
        """
        version = self._form.version_in(record)
        if version is not None:
            return seen.version == version
        return write.ref is None or seen.version in (write.expected, self._form.next_version(write.expected))

    async def _tombstone(self, kind: str, ref: str, answer: Answer | None, until: float) -> Observation:
        """Returns a deleted record with its version, which its own body or the list of deletes tells."""
        if self._lists.tombstones is None:
            record = self._requests.record_of(kind, answer) if answer is not None and answer.body else None
            return self._form.observation_if_whole(kind, record) or self._form.gone(kind, ref, record)
        gone = await self._lists.tombstones.of_record(kind, ref, until)
        if gone is None:
            raise page_error(self.side, "a deleted record has no version", "у удалённой записи нет версии")
        return gone

    async def _guard(self, kind: str, ref: str, expected: int) -> Observation:
        """Returns the record as it is now.

        Raises Stale where that is not the version that a write goes against.
        """
        seen = await self.read(kind, ref)
        if seen is None:
            raise self._unknown()
        if seen.gone or seen.version != expected:
            raise moved_on(self.side)
        return seen

    def _unknown(self) -> Refused:
        return refused(self.side, Complaint("not_found", "Записи нет в системе"))

    def _end(self) -> float:
        return self._http.clock.monotonic() + self._settings.deadline


def _whole_second(at: datetime) -> datetime:
    """Returns the beginning of a second: some systems refuse to be asked for a part of one."""
    return at.replace(microsecond=0)


def _pages(lists: Lists) -> PagesByBorder | PagesByToken:
    return PagesByBorder(lists) if lists.words.pages.by in ("border", "whole") else PagesByToken(lists)


def _shows(record: Doc, body: Doc) -> bool:
    """Does an answer show each member that was sent? Some systems answer with an id and a version only."""
    return body.keys() <= record.keys() or all(
        name in record or value in (None, "") for name, value in body.items()
    )


def _decoded(text: Any) -> bytes:
    """Reads base64; nothing where it is none."""
    try:
        return base64.b64decode(text, validate=True) if isinstance(text, str) else b""
    except ValueError:
        return b""
