"""Reading and writing of record metadata according to a system's definition."""

from datetime import datetime, timedelta
from typing import Any, NamedTuple

from medmost.domain.errors import Transient
from medmost.domain.placeholders import HELD, is_unreadable
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.values import path_writer
from medmost.systems.adapter.definition.language import MetadataKey, Record, SystemFile
from medmost.systems.adapter.paths import (
    ReaderAt,
    keys_at,
    keys_in,
    members_of,
    path_reader,
    sign_reader,
    spellings,
)
from medmost.systems.adapter.times import BEGINNING, time_form
from medmost.systems.error_mapping import invalid_response_error
from medmost.translation import gettext as _

_MICROSECOND = timedelta(microseconds=1)
MAX_AUTHOR_LENGTH = 200
ADDED = "medmost"
"""The member that contains the values medmost adds to a record (`NamedRecords`). It is never sent."""
UNREADABLE = "?"
"""The member of `ADDED` with the references whose targets were not found, and the paths of their IDs."""
LAST_VERSION = 2**53 - 1
"""The version of a deletion that has none. No later version can supersede it."""


def unreadable_references(doc: Doc | None) -> dict[str, str]:
    added = doc.get(ADDED) if doc else None
    return added.get(UNREADABLE, {}) if isinstance(added, dict) else {}


def with_reference(doc: Doc, name: str, values: Any) -> Doc:
    """Return a copy of a document in which an unreadable reference has these values."""
    added = {member: value for member, value in doc[ADDED].items() if member != UNREADABLE}
    if others := {other: path for other, path in unreadable_references(doc).items() if other != name}:
        added[UNREADABLE] = others
    elif is_unreadable(doc):
        doc = {member: value for member, value in doc.items() if member != HELD}
    return doc | {ADDED: added | {name: values}}


def own_members(system: SystemFile) -> frozenset[str]:
    """Return the top-level members that contain system metadata in the records of any kind."""
    records = [system.record, *(system.for_kind(kind).record for kind in system.kinds)]
    paths = [path for record in records for path in metadata_paths(record)]
    keys = [keys[0] for path in paths for keys in spellings(path)]
    return frozenset(key for key in keys if isinstance(key, str))


def metadata_paths(record: Record) -> frozenset[str]:
    """Return the paths of the system's metadata, which cannot be mapped to fields.

    A status field is not metadata, even if one of its values marks the record as deleted.
    """
    paths = (
        record.id_at,
        record.version.at,
        record.version.tag,
        record.changed.at,
        record.changed.by,
        record.origin,
        _deleted_flag(record),
    )
    return frozenset(path for path in paths if path is not None)


def _deleted_flag(record: Record) -> str | None:
    return record.deleted if isinstance(record.deleted, str) else None


class SkippedRow(NamedTuple):
    """A list row without an ID or a version. It has a placeholder if its ID is known."""

    placeholder: Observation | None = None


ListedRecord = Observation | SkippedRow | None
Row = tuple[Any, str, int, ListedRecord]
"""A list row: the modification time, ID, version and record.

The record is None if this version is already stored. The time is in the system's format.
"""


class RecordForm:
    """A converter from rows to observations and from documents to request bodies."""

    def __init__(self, side: Side, record: Record, reader_at: ReaderAt = path_reader) -> None:
        """Initialize the converter. `reader_at` supports rows that are not dicts (`record_headers`)."""
        self._side = side
        self._record = record
        self.time = time_form(record.changed.form, record.changed.zone)
        self._ref = reader_at(record.id_at)
        self._version = reader_at(record.version.at)
        self._by_time = record.version.order == "time"
        self._stamp = reader_at(record.changed.at)
        self._author = path_reader(record.changed.by) if record.changed.by is not None else None
        self._origin = path_reader(record.origin) if record.origin is not None else _nothing
        self._deleted = sign_reader(record.deleted, reader_at) if record.deleted is not None else _nothing
        tag = record.version.tag or (record.version.at if self._by_time else None)
        self.tagged = tag is not None  # preconditions need a value from the document
        self._tag = path_reader(tag) if tag is not None else _nothing
        own: dict[MetadataKey, str | None] = {
            "id": record.id_at,
            "version": record.version.at,
            "origin": record.origin,
        }
        never = {record.changed.at, record.changed.by, _deleted_flag(record), record.version.tag, ADDED}
        sent = {path for name, path in own.items() if name in record.sent}
        in_change = (never | {*own.values()}) - sent
        self._never_created = _split_paths({*never, *own.values()})
        self._never_changed = _split_paths(in_change)
        self._in_each_change = frozenset(member for path in sent if path for member in members_of(path))

    def header(self, row: Any) -> Row:
        """Return a row's metadata without the record.

        Raises Transient MM-SYS-PAGE if the ID or version is missing, because such a row cannot even be stored
        as invalid.
        """
        ref = self._ref(row)
        version = self.version(self._version(row))
        if ref.__class__ is int:
            ref = str(ref)
        if ref.__class__ is not str or not ref or version is None:
            has_id = ref.__class__ is str and ref
            key, path = ("version", self._record.version.at) if has_id else ("id", self._record.id_at)
            message = _("a record in the response has no ID or version at `{path}` (record.{key})")
            raise invalid_response_error(self._side, message.format(path=path, key=key))
        return self._stamp(row), ref, version, None

    def observation(self, kind: str, row: Any) -> Observation:
        """Convert a row to an observation. Raises Transient MM-SYS-PAGE as `header` does."""
        if row.__class__ is not dict:
            raise invalid_response_error(self._side, _("a list item in the response is not an object"))
        changed, ref, version, __ = self.header(row)
        origin = self._origin(row)
        return Observation(
            side=self._side,
            kind=kind,
            ref=ref,
            version=version,
            doc=None if self._deleted(row) else row,
            origin=origin if origin.__class__ is str and origin else None,
            stamp=self.parse_time(changed),
            author=self._author_of(row) if self._author is not None else "",
            may_be_revised=self._by_time,
        )

    def observation_if_valid(self, kind: str, record: Any) -> Observation | None:
        """Convert a payload to an observation, or return None if it is not a valid record."""
        try:
            return self.observation(kind, record)
        except Transient:  # the payload is only a hint, so the record is fetched instead
            return None

    def ref_of(self, row: Any) -> str | None:
        """Return a row's ID, even if the row is otherwise incomplete."""
        ref = self._ref(row)
        return str(ref) if isinstance(ref, str | int) and ref != "" else None

    def version_in(self, row: Any) -> int | None:
        """Return a row's version, even if the row is otherwise incomplete."""
        return self.version(self._version(row))

    def next_version(self, version: int) -> int | None:
        """Return the version after one more update, or None if versions are timestamps."""
        return None if self._by_time else version + 1

    def is_deleted(self, row: Any) -> bool:
        return bool(self._deleted(row))

    def stamp(self, row: Any) -> datetime | None:
        """Return a row's modification time."""
        return self.parse_time(self._stamp(row))

    def _author_of(self, row: Any) -> str:
        """Return the author of the last change, or an empty string if the row has none."""
        author = self._author(row) if self._author is not None else None
        return author[:MAX_AUTHOR_LENGTH] if isinstance(author, str) else ""

    def tombstone(self, kind: str, ref: str, row: Any) -> Observation:
        """Return a tombstone for a summary row. If the row has no version, the deletion is permanent."""
        version = self.version_in(row)
        version = LAST_VERSION if version is None else version
        return Observation(
            side=self._side, kind=kind, ref=ref, version=version, doc=None, stamp=self.stamp(row)
        )

    def tombstone_at(self, kind: str, ref: str, at: datetime) -> Observation:
        """Return a tombstone for a record that was missing at a time. A later record can reuse its ID."""
        version = (at - BEGINNING) // _MICROSECOND if self._by_time else LAST_VERSION
        return Observation(
            side=self._side, kind=kind, ref=ref, version=version, doc=None, stamp=at, inferred=True
        )

    def id_value(self, ref: str | None) -> str | int | None:
        """Convert an ID to the type that request bodies use."""
        as_text = isinstance(self._record.id, str) or self._record.id.form == "text"
        return ref if as_text or ref is None or not ref.isdigit() else int(ref)

    def version(self, value: Any) -> int | None:
        """Convert a version to an integer for ordering, or return None if it is invalid."""
        if self._by_time:
            at = self.parse_time(value)
            return None if at is None else (at - BEGINNING) // _MICROSECOND
        if value.__class__ is int:
            return int(value) if value >= 0 else None
        if isinstance(value, str) and value.isascii() and value.isdigit():
            return int(value[:18])
        return None

    def conditions(self, doc: Doc | None, expected: int) -> tuple[Any, Any]:
        """Return the version and tag for a conditional write, in the system's format."""
        if not self.tagged:
            return expected, None
        tag = self._tag(doc)
        return (self._version(doc) if self._by_time else expected), tag

    def created(self, doc: Doc, origin: str | None) -> Doc:
        """Return the body of a create: the document without metadata, plus the origin ID."""
        body = _without(doc, self._never_created)
        if origin is not None and self._record.origin is not None:
            path_writer.put(body, keys_at(self._record.origin), origin)
        return body

    def changed(self, doc: Doc, ref: str, expected: int) -> Doc:
        """Return the body of an update: the document with only the metadata that the system requires."""
        body = _without(doc, self._never_changed)
        if not self._record.sent:
            return body
        if "id" in self._record.sent and self._ref(body) is None:
            path_writer.put(body, keys_in(doc, self._record.id_at), self.id_value(ref))
        if "version" in self._record.sent and not self._by_time:
            path_writer.put(body, keys_in(doc, self._record.version.at), expected)
        return body

    def changed_members(self, body: Doc, base: Doc) -> Doc:
        """Return a partial update with the members that differ from `base`. A removed member is null.

        A changed section is sent in full, with null for its removed members, so the result is the same
        whether the system merges or replaces it.
        """
        before = _without(base, self._never_changed)
        included = {
            name: value
            for name, value in body.items()
            if name in self._in_each_change or value != before.get(name)
        }
        sent: Doc = _with_nulls(
            included, {name: value for name, value in before.items() if name in included or name not in body}
        )
        return sent

    def parse_time(self, value: Any) -> datetime | None:
        """Parse a timestamp in the system's format, or return None if it is invalid."""
        if value is None or value.__class__ is datetime:  # missing or already parsed
            return value
        try:
            return self.time.read(value)
        except (
            ValueError,
            TypeError,
            OverflowError,
        ):  # a record is valid without a timestamp, and lists check for it separately
            return None


class _Paths(NamedTuple):
    """A set of paths, split into top-level names and nested paths."""

    names: frozenset[str]
    deeper: tuple[path_writer.Keys, ...]


def _split_paths(paths: set[str | None]) -> _Paths:
    keys = [keys for path in paths if path is not None for keys in spellings(path)]
    names = frozenset(key[0] for key in keys if len(key) == 1 and isinstance(key[0], str))
    return _Paths(names, tuple(key for key in keys if key[0] not in names))


def _without(doc: Doc, paths: _Paths) -> Doc:
    body = dict(doc)
    for name in paths.names:
        body.pop(name, None)
    for keys in paths.deeper:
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
    removed = {name: None for name in before if name not in value}
    return {name: _with_nulls(member, before.get(name)) for name, member in value.items()} | removed


def _nothing(_doc: Any) -> None:
    return None
