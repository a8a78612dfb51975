"""What a system itself writes about its records, read and written as its file describes it."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, NamedTuple

from medmost.domain.errors import Transient
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.values import path_writer
from medmost.systems.adapter.definition.language import OwnWord, Record
from medmost.systems.adapter.paths import ReaderAt, keys_at, place_reader, sign_reader
from medmost.systems.adapter.times import BEGINNING, time_form
from medmost.systems.error_mapping import page_error

_MICROSECOND = timedelta(microseconds=1)
LONGEST_AUTHOR = 200
ADDED = "medmost"
"""The member under which medmost shows what it adds to a record (`NamedRecords`). No system sees it."""
LAST_VERSION = 2**53 - 1
"""Of a deleted record whose system tells no version: no later one takes it back."""


def own_members(record: Record) -> frozenset[str]:
    """Returns the members of a document that hold nothing but what the system itself writes."""
    keys = [keys_at(place)[0] for place in own_places(record)]
    return frozenset(key for key in keys if isinstance(key, str))


def own_places(record: Record) -> frozenset[str]:
    """Returns the places that the system itself writes: no field of a kind lies there.

    A status that says among other things that a record is deleted is none of them.
    """
    places = (
        record.id_at,
        record.version.at,
        record.version.tag,
        record.changed.at,
        record.changed.by,
        record.origin,
        _flag(record),
    )
    return frozenset(place for place in places if place is not None)


def _flag(record: Record) -> str | None:
    return record.deleted if isinstance(record.deleted, str) else None


Row = tuple[Any, str, int, Observation | None]
"""A row of a list: when the record was changed, its id, its version and the record itself.

None stands for a record that the state holds in this version. Its time is left as the system writes it.
"""


class RecordForm:
    """Turns a system's rows into observations, and documents into what a write carries."""

    def __init__(self, side: Side, record: Record, reader_at: ReaderAt = place_reader) -> None:
        """`reader_at`: for rows that are no documents (`adapter.heads`)."""
        self._side = side
        self._record = record
        self.time = time_form(record.changed.form, record.changed.zone)
        self._ref = reader_at(record.id_at)
        self._version = reader_at(record.version.at)
        self._by_time = record.version.order == "time"
        self._stamp = reader_at(record.changed.at)
        self._author = place_reader(record.changed.by) if record.changed.by is not None else None
        self._origin = place_reader(record.origin) if record.origin is not None else _nothing
        self._deleted = sign_reader(record.deleted, reader_at) if record.deleted is not None else _nothing
        tag = record.version.tag or (record.version.at if self._by_time else None)
        self.tagged = tag is not None  # is a condition written with what only the document shows?
        self._tag = place_reader(tag) if tag is not None else _nothing
        own: dict[OwnWord, str | None] = {
            "id": record.id_at,
            "version": record.version.at,
            "origin": record.origin,
        }
        never = {record.changed.at, record.changed.by, _flag(record), record.version.tag, ADDED}
        sent = {place for word, place in own.items() if word in record.sent}
        in_change = (never | {*own.values()}) - sent
        self._never_created = _divided({*never, *own.values()})
        self._never_changed = _divided(in_change)
        self._in_each_change = frozenset(
            member_of(place) for word, place in own.items() if place and word in record.sent
        )

    def head(self, row: Any) -> Row:
        """Returns what a row says of its record, without the record.

        Raises Transient MM-SYS-PAGE for a row without id or version: it could not be kept as invalid.
        """
        ref, version = self._ref(row), self.version(self._version(row))
        if ref.__class__ is int:
            ref = str(ref)
        if ref.__class__ is not str or not ref or version is None:
            raise page_error(
                self._side, "an item has no id or version", "у записи нет идентификатора или версии"
            )
        return self._stamp(row), ref, version, None

    def observation(self, kind: str, row: Any) -> Observation:
        """Returns the record that a row shows. Raises Transient MM-SYS-PAGE as `head` does."""
        if row.__class__ is not dict:
            raise page_error(self._side, "an item is not an object", "элемент списка не является записью")
        changed, ref, version, _ = self.head(row)
        origin = self._origin(row)
        return Observation(
            side=self._side,
            kind=kind,
            ref=ref,
            version=version,
            doc=None if self._deleted(row) else row,
            origin=origin if origin.__class__ is str and origin else None,
            stamp=self.moment(changed),
            author=self._author_of(row) if self._author is not None else "",
        )

    def observation_if_whole(self, kind: str, record: Any) -> Observation | None:
        """The record that a webhook brought; None where it brought none that counts."""
        try:
            return self.observation(kind, record)
        except Transient:  # a message is only a hint: what is not a record is read instead
            return None

    def ref_of(self, row: Any) -> str | None:
        """The id that a row shows, whatever else it lacks."""
        ref = self._ref(row)
        return str(ref) if isinstance(ref, str | int) and ref != "" else None

    def version_in(self, row: Any) -> int | None:
        """The version that a row shows, whatever else it lacks."""
        return self.version(self._version(row))

    def next_version(self, version: int) -> int | None:
        """The version that one more change makes; None where versions are times."""
        return None if self._by_time else version + 1

    def is_deleted(self, row: Any) -> bool:
        return bool(self._deleted(row))

    def stamp(self, row: Any) -> datetime | None:
        """When a row says that its record was changed."""
        return self.moment(self._stamp(row))

    def _author_of(self, row: Any) -> str:
        """Returns who has changed the record, as its row says; nothing where it names nobody."""
        author = self._author(row) if self._author is not None else None
        return author[:LONGEST_AUTHOR] if isinstance(author, str) else ""

    def gone(self, kind: str, ref: str, row: Any) -> Observation:
        """A deleted record of which only a short row is left.

        Without a version there it is the last one for good.
        """
        version = self.version_in(row)
        version = LAST_VERSION if version is None else version
        return Observation(
            side=self._side, kind=kind, ref=ref, version=version, doc=None, stamp=self.stamp(row)
        )

    def id_value(self, ref: str | None) -> str | int | None:
        """An id as the body of a request carries it."""
        as_text = isinstance(self._record.id, str) or self._record.id.form == "text"
        return ref if as_text or ref is None or not ref.isdigit() else int(ref)

    def version(self, value: Any) -> int | None:
        """A version as the whole number that orders it; None for what is none."""
        if self._by_time:
            at = self.moment(value)
            return None if at is None else (at - BEGINNING) // _MICROSECOND
        if value.__class__ is int:
            return int(value) if value >= 0 else None
        if isinstance(value, str) and value.isascii() and value.isdigit():
            return int(value[:18])
        return None

    def conditions(self, doc: Doc | None, expected: int) -> tuple[Any, Any]:
        """What a write may name of the version it goes against: version and tag in the system's form."""
        if not self.tagged:
            return expected, None
        tag = self._tag(doc)
        return (self._version(doc) if self._by_time else expected), tag

    def created(self, doc: Doc, origin: str | None) -> Doc:
        """What a create carries: the document without the system's own words, with our mark."""
        body = _without(doc, self._never_created)
        if origin is not None and self._record.origin is not None:
            path_writer.put(body, keys_at(self._record.origin), origin)
        return body

    def changed(self, doc: Doc, ref: str, expected: int) -> Doc:
        """What a change carries: the document with those own words only that the system wants to see."""
        body = _without(doc, self._never_changed)
        if not self._record.sent:
            return body
        if "id" in self._record.sent and self._ref(body) is None:
            path_writer.put(body, keys_at(self._record.id_at), self.id_value(ref))
        if "version" in self._record.sent and not self._by_time:
            path_writer.put(body, keys_at(self._record.version.at), expected)
        return body

    def changed_members(self, body: Doc, base: Doc) -> Doc:
        """What a change carries that holds only what has changed since `base`; a member that is gone is null.

        A section goes whole, with null for what it has lost:
        so it counts whether the system merges or replaces it.
        """
        before = _without(base, self._never_changed)
        kept = {
            name: value
            for name, value in body.items()
            if name in self._in_each_change or value != before.get(name)
        }
        sent: Doc = _with_nulls(
            kept, {name: value for name, value in before.items() if name in kept or name not in body}
        )
        return sent

    def moment(self, value: Any) -> datetime | None:
        """A moment that the system has written; None for what is none."""
        if value is None or value.__class__ is datetime:  # it was read before
            return value
        try:
            return self.time.read(value)
        except (
            ValueError,
            TypeError,
            OverflowError,
        ):  # a record counts without its stamp; a list tells by itself
            return None


def member_of(place: str) -> str:
    """The member of a document that a place lies in."""
    key = keys_at(place)[0]
    return key if isinstance(key, str) else key[0]


class _Places(NamedTuple):
    """Members of a document by name, and places deeper in it."""

    names: frozenset[str]
    deeper: tuple[path_writer.Keys, ...]


def _divided(places: set[str | None]) -> _Places:
    keys = [keys_at(place) for place in places if place is not None]
    names = frozenset(key[0] for key in keys if len(key) == 1 and isinstance(key[0], str))
    return _Places(names, tuple(key for key in keys if key[0] not in names))


def _without(doc: Doc, places: _Places) -> Doc:
    body = dict(doc)
    for name in places.names:
        body.pop(name, None)
    for keys in places.deeper:
        if path_writer.value_at(body, keys) is not None:
            path_writer.drop(body, keys)
    return body


def with_retained_cleared(stored: Doc, base: Doc, sent: Doc) -> Doc:
    """Return `stored` with a null for each value that `sent` removed from `base` but the system retained.

    The same object is returned if there is no such value.
    """
    result = stored
    for name, before in base.items():
        after = sent.get(name)
        if after is before or name == ADDED or before in (None, "", [], {}):
            continue
        if name not in sent and stored.get(name) == before:
            result = result | {name: None}
        elif all(isinstance(value, dict) for value in (before, after, stored.get(name))):
            section = with_retained_cleared(stored[name], before, sent[name])
            result = result if section is stored[name] else result | {name: section}
    return result


def _with_nulls(value: Any, before: Any) -> Any:
    if not isinstance(value, dict) or not isinstance(before, dict):
        return value
    gone = {name: None for name in before if name not in value}
    return {name: _with_nulls(member, before.get(name)) for name, member in value.items()} | gone


def _nothing(_doc: Any) -> None:
    return None
