"""Reads of a listed record only what the system itself writes about it: its id, version and time of change.

That tells whether the state holds the record as it is. Only the others are read whole.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from contextvars import ContextVar
from operator import attrgetter
from typing import Any, TypedDict

import msgspec
import orjson

from medmost.domain.record import Doc
from medmost.domain.values import path_writer
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.paths import keys_at, sign_reader
from medmost.systems.adapter.record import member_of, own_places
from medmost.systems.contract import KnownRecords
from medmost.systems.http.client import Answer
from medmost.systems.http.context_vars import holding

KNOWN: ContextVar[KnownRecords | None] = ContextVar("known", default=None)
"""Names the records of which this task reads only the heads from lists; None: it reads all of them whole."""


def only_heads_of(known: KnownRecords) -> AbstractContextManager[None]:
    """Has lists show no more than the heads of those records that `known` names, until the block ends."""
    return holding(KNOWN, known)


class HeadReader:
    """Reads pages whose rows, and the records in them, are plain members. Other pages are read whole."""

    def __init__(self, system: SystemFile) -> None:
        words, pages, deleted = system.list, system.list.pages, system.record.deleted
        self._items, self._record = words.items, words.record
        named = [self._items] if self._record is None else [self._items, self._record]
        self._fits = (
            words.rows == "whole"
            and all(keys_at(place) == (place,) and "{" not in place for place in named)
            and (words.skip is None or self._record is not None)
        )
        self._skipped = sign_reader(words.skip) if words.skip is not None else None
        own = {*own_places(system.record), *(deleted if isinstance(deleted, dict) else ())}
        self._names = {member: f"m{number}" for number, member in enumerate({*map(member_of, own)})}
        members = [
            (name, Any, msgspec.field(name=member, default=None)) for member, name in self._names.items()
        ]
        self._head = msgspec.json.Decoder(msgspec.defstruct("Head", members, gc=False)).decode
        beside = [pages.at, pages.total, pages.size, pages.count, words.clock]
        beside += [pages.more] if isinstance(pages.more, str) else [*(pages.more or ())]
        rows = list[msgspec.Raw] if self._record is None else list[dict[str, msgspec.Raw]]
        shown = {member_of(place): Any for place in beside if isinstance(place, str)}
        self._page = _reader_of({**shown, self._items: rows})

    def reader_at(self, place: str) -> Callable[[Any], Any]:
        """Returns a function that reads a place of a head."""
        keys, member = keys_at(place), member_of(place)
        read = attrgetter(self._names[member])
        return read if keys == (member,) else lambda head: path_writer.value_at({member: read(head)}, keys)

    def page(self, answer: Answer) -> tuple[Doc, list[msgspec.Raw], list[Any]] | None:
        """Returns what a page says of itself, its records undecoded, and their heads.

        None for any other page.
        """
        if not self._fits or answer.status != 200:
            return None
        try:
            page = self._page(answer.json())
            rows = page.pop(self._items)
            records = rows if self._record is None else self._records(rows, self._record)
            return page, records, [*map(self._head, records)]
        except (msgspec.MsgspecError, KeyError):
            return None

    def _records(self, entries: list[dict[str, msgspec.Raw]], record: str) -> list[msgspec.Raw]:
        """Returns the records of those entries that the system's file does not skip."""
        records = [entry.pop(record) for entry in entries]
        if self._skipped is None:
            return records
        around = [{name: decoded(value) for name, value in entry.items()} for entry in entries]
        return [one for one, entry in zip(records, around, strict=True) if not self._skipped(entry)]


def _reader_of(members: Mapping[str, Any]) -> Callable[[bytes], Any]:
    """Returns a function that decodes nothing but these members of a JSON object."""
    msgspec.json.encode([*members])  # without this, msgspec would miss members with Cyrillic names
    shown = TypedDict("shown", dict(members), total=False)  # type: ignore[misc]  # noqa: UP013  # known here only
    return msgspec.json.Decoder(shown).decode


def decoded(value: msgspec.Raw) -> Any:
    return orjson.loads(memoryview(value))
