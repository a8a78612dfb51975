"""Partial decoding of listed records: only the ID, version and modification time.

The header is enough to determine whether a version is already stored. Only the other records are fully
decoded.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from contextvars import ContextVar
from operator import attrgetter
from typing import Any, TypedDict

import msgspec

from medmost.domain.record import Doc
from medmost.domain.values import path_writer
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.paths import keys_at, sign_reader
from medmost.systems.adapter.record import member_of, metadata_paths
from medmost.systems.contract import KnownRecords
from medmost.systems.http.client import SystemResponse
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.record_filter import parse_records

KNOWN: ContextVar[KnownRecords | None] = ContextVar("known", default=None)
"""The current task's lookup for already stored records. If it is None, every record is fully decoded."""


def headers_only_for(known: KnownRecords) -> AbstractContextManager[None]:
    """Return a context in which lists decode only the headers of the records that `known` reports."""
    return set_temporarily(KNOWN, known)


class RecordHeaderReader:
    """A header decoder for pages whose rows and records are at simple paths.

    Other pages are fully decoded.
    """

    def __init__(self, system: SystemFile) -> None:
        config, pages, deleted = system.list, system.list.pages, system.record.deleted
        self._items, self._record = config.items, config.record
        named = [self._items] if self._record is None else [self._items, self._record]
        self._supported = (
            config.rows == "whole"
            and all(keys_at(path) == (path,) and "{" not in path for path in named)
            and (config.skip is None or self._record is not None)
        )
        self._skipped = sign_reader(config.skip) if config.skip is not None else None
        header_paths = {*metadata_paths(system.record), *(deleted if isinstance(deleted, dict) else ())}
        self._names = {member: f"m{number}" for number, member in enumerate({*map(member_of, header_paths)})}
        members = [
            (name, Any, msgspec.field(name=member, default=None)) for member, name in self._names.items()
        ]
        self._head = msgspec.json.Decoder(msgspec.defstruct("Head", members, gc=False)).decode
        page_paths = [pages.at, pages.total, pages.size, pages.count, config.clock]
        page_paths += [pages.more] if isinstance(pages.more, str) else [*(pages.more or ())]
        rows = list[msgspec.Raw] if self._record is None else list[dict[str, msgspec.Raw]]
        page_members = {member_of(path): Any for path in page_paths if isinstance(path, str)}
        self._page = _reader_of({**page_members, self._items: rows})

    def reader_at(self, path: str) -> Callable[[Any], Any]:
        """Return a function that reads a path from a decoded header."""
        keys, member = keys_at(path), member_of(path)
        read = attrgetter(self._names[member])
        return read if keys == (member,) else lambda head: path_writer.value_at({member: read(head)}, keys)

    def page(self, response: SystemResponse) -> tuple[Doc, list[msgspec.Raw], list[Any]] | None:
        """Return the page metadata, the raw records and their headers, or None if the page is unsupported."""
        if not self._supported or response.status != 200:
            return None
        try:
            page = self._page(response.json())
            rows = page.pop(self._items)
            records = rows if self._record is None else self._records(rows, self._record)
            return page, records, [*map(self._head, records)]
        except (msgspec.MsgspecError, KeyError, RecursionError, UnicodeError):
            return None

    def _records(self, entries: list[dict[str, msgspec.Raw]], record: str) -> list[msgspec.Raw]:
        """Return the records of the entries that do not match the definition's `skip` condition."""
        records = [entry.pop(record) for entry in entries]
        if self._skipped is None:
            return records
        envelopes = [{name: decoded(value) for name, value in entry.items()} for entry in entries]
        return [raw for raw, entry in zip(records, envelopes, strict=True) if not self._skipped(entry)]


def _reader_of(members: Mapping[str, Any]) -> Callable[[bytes], Any]:
    """Return a function that decodes only these members of a JSON object."""
    msgspec.json.encode([*members])  # without this, msgspec would miss members with Cyrillic names
    shown = TypedDict("shown", dict(members), total=False)  # type: ignore[misc]  # noqa: UP013  # dynamic fields
    return msgspec.json.Decoder(shown).decode


def decoded(value: msgspec.Raw) -> Any:
    return parse_records(memoryview(value), 0)
