"""Partial decoding of listed records: only the ID, version and modification time.

The header is enough to determine whether a version is already stored. Only the other records are fully
decoded.
"""

from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Any, TypedDict

import msgspec

from medmost.domain.record import Doc
from medmost.systems.adapter.definition.language import Sign, SystemFile
from medmost.systems.adapter.paths import keys_at, members_of, path_reader, sign_reader
from medmost.systems.adapter.record import metadata_paths
from medmost.systems.http.calls import SystemResponse
from medmost.systems.http.record_filter import parse_records


class RecordHeaderReader:
    """A header decoder for pages whose rows and records are at simple paths.

    Other pages are fully decoded.
    """

    def __init__(self, system: SystemFile) -> None:
        config = system.list
        pages = system.list.pages
        deleted = system.record.deleted
        self._items = config.items
        self._record = config.record
        named = [self._items] if self._record is None else [self._items, self._record]
        page_members = _members_in(*pages.paths, config.clock)
        # The rows and their records stay undecoded, so no other path may lead into them.
        self._supported = (
            config.rows == "whole"
            and system.record.version.order != "time"  # such a version does not identify the content
            and all(keys_at(path) == (path,) and "{" not in path for path in named)
            and self._items not in page_members
            and (config.skip is None or self._record not in (None, *_members_in(config.skip)))
        )
        self._skipped = sign_reader(config.skip) if config.skip is not None else None
        header_members = _members_in(*metadata_paths(system.record), deleted)
        self._names = {member: f"m{number}" for number, member in enumerate(header_members)}
        members = [
            (name, Any, msgspec.field(name=member, default=None)) for member, name in self._names.items()
        ]
        self._head = msgspec.json.Decoder(msgspec.defstruct("Head", members, gc=False)).decode
        rows = list[msgspec.Raw] if self._record is None else list[dict[str, msgspec.Raw]]
        self._page = _reader_of({**dict.fromkeys(page_members, Any), self._items: rows})

    def reader_at(self, path: str) -> Callable[[Any], Any]:
        """Return a function that reads a path from a decoded header, as `path_reader` does from a record."""
        if keys_at(path) == (path,):
            return attrgetter(self._names[path])
        read = path_reader(path)
        attributes = {member: self._names[member] for member in members_of(path)}
        return lambda head: read({member: getattr(head, name) for member, name in attributes.items()})

    def page(self, response: SystemResponse) -> tuple[Doc, list[msgspec.Raw], list[Any], int] | None:
        """Return the page metadata, the raw records, their headers and the number of skipped items.

        Return None if the page is unsupported.
        """
        if not self._supported or response.status != 200:
            return None
        try:
            page = self._page(response.json())
            rows = page.pop(self._items)
            records = rows if self._record is None else self._records(rows, self._record)
            return page, records, [*map(self._head, records)], len(rows) - len(records)
        except msgspec.MsgspecError, KeyError, RecursionError, UnicodeError:
            return None

    def _records(self, entries: list[dict[str, msgspec.Raw]], record: str) -> list[msgspec.Raw]:
        """Return the records of the entries that do not match the definition's `skip` condition."""
        records = [entry.pop(record) for entry in entries]
        if self._skipped is None:
            return records
        envelopes = [{name: decoded(value) for name, value in entry.items()} for entry in entries]
        return [raw for raw, entry in zip(records, envelopes, strict=True) if not self._skipped(entry)]


def _members_in(*settings: Sign | None) -> set[str]:
    """Return the top-level members that these paths and conditions read."""
    paths = [setting for setting in settings if isinstance(setting, str)]
    paths += [path for setting in settings if isinstance(setting, dict) for path in setting]
    return {member for path in paths for member in members_of(path)}


def _reader_of(members: Mapping[str, Any]) -> Callable[[bytes], Any]:
    """Return a function that decodes only these members of a JSON object."""
    msgspec.json.encode([*members])  # without this, msgspec would miss members with Cyrillic names
    shown = TypedDict("shown", dict(members), total=False)  # type: ignore[misc]  # noqa: UP013  # dynamic fields
    return msgspec.json.Decoder(shown).decode


def decoded(value: msgspec.Raw) -> Any:
    return parse_records(memoryview(value), 0)
