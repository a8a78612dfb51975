"""Shows what records name by the ids of a system.

An appointment says `patient_id: 82`, our kinds know a policy number. Each record gets the member `medmost`
with the number that the named record shows; a write gets the id that belongs to its number.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import Any

from medmost.domain.record import Doc, Observation
from medmost.domain.values import path_writer
from medmost.systems.adapter.calls import Requests
from medmost.systems.adapter.composite_fields import MadeMembers
from medmost.systems.adapter.definition.language import NamedRecord
from medmost.systems.adapter.paths import keys_at, place_reader
from medmost.systems.adapter.record import ADDED, RecordForm
from medmost.systems.contract import Page
from medmost.systems.error_mapping import Complaint, refused

REMEMBERED = 3600.0
"""Seconds for which a number counts that a record was seen with. A write looks at the record all the same."""
BETWEEN_LISTS = 60.0
"""Seconds between two readings of a whole collection for a number that no record has."""

ListAll = Callable[[str], AsyncIterator[Page]]
"""Lists every record of a collection."""
ReadRecord = Callable[[str, str, float], Awaitable[Doc | None]]
"""Reads the record of a collection by its id until a moment; None where there is none."""


class _Known:
    """What was seen of the records that one word names."""

    def __init__(self) -> None:
        self.numbers: dict[str, tuple[str | None, float]] = {}  # id -> number, and when it was seen
        self.listed: float | None = None  # when all of them were read
        self.listing = asyncio.Lock()


class NamedRecords:
    """`words`: the name under `medmost` -> where the id stands, and whose it is."""

    def __init__(
        self,
        requests: Requests,
        words: Mapping[str, NamedRecord],
        form: RecordForm,
        list_all: ListAll,
        read: ReadRecord,
        now: Callable[[], float],
        made: MadeMembers,
    ) -> None:
        """`now` is monotonic. `made`: what else stands under `medmost`."""
        self.kept = bool(words or made.names)
        self._made = made
        self._requests, self._words, self._form = requests, words, form
        self._list_all, self._read, self._now = list_all, read, now
        self._known = {name: _Known() for name in words}

    async def shown(self, docs: list[Any], until: float) -> list[Any]:
        """Puts the numbers of the named records into the documents and returns them."""
        for name, word in self._words.items():
            reader = place_reader(word.id)
            refs = [self._ref(reader(doc)) if isinstance(doc, dict) else None for doc in docs]
            wanted = sorted({ref for ref in refs if ref is not None})
            found = await asyncio.gather(*(self._number(name, ref, until) for ref in wanted))
            numbers = dict(zip(wanted, found, strict=True))
            for doc, ref in zip(docs, refs, strict=True):
                if ref is not None and numbers[ref] is not None:
                    doc[ADDED] = {**doc.get(ADDED, {}), name: numbers[ref]}
        for doc in docs if self._made.names else ():
            if isinstance(doc, dict) and (members := dict(self._made.shown(doc))):
                doc[ADDED] = {**doc.get(ADDED, {}), **members}
        return docs

    async def written(self, doc: Doc, base: Doc | None, until: float) -> Doc:
        """Returns a copy of the document that names each record by its id.

        One that is named as in `base`, the document that `doc` was written onto, stays as it is. Raises
        Refused `unknown_parent` where the system has no record of that number.
        """
        added, former = doc.get(ADDED) or {}, (base or {}).get(ADDED) or {}
        copy = {name: value for name, value in doc.items() if name != ADDED}
        for name, word in self._words.items():
            number = added.get(name)
            if number == former.get(name):
                continue
            keys = keys_at(word.writes or word.id)
            if number is None:
                path_writer.drop(copy, keys)
                continue
            ref = await self._find(name, str(number), until)
            if ref is None:
                reason = f"{word.of}: нет записи с таким номером"
                raise refused(
                    self._requests.side, Complaint("unknown_record", reason, name, "unknown_parent")
                )
            path_writer.put(copy, keys, self._form.id_value(ref))
        for name in self._made.names:
            if added.get(name) != former.get(name):
                self._made.put(copy, name, added.get(name))
        return copy

    def _ref(self, shown: Any) -> str | None:
        """Returns the id that a place shows: by itself, or at the end of an address."""
        return self._requests.ref_in(shown) if isinstance(shown, str | int) and shown != "" else None

    async def _number(self, name: str, ref: str, until: float) -> str | None:
        number, seen = self._known[name].numbers.get(ref, (None, None))
        if seen is not None and self._now() - seen < REMEMBERED:
            return number
        return await self._look(name, ref, until)

    async def _look(self, name: str, ref: str, until: float) -> str | None:
        """Returns the number that a record shows now."""
        return self._remember(name, ref, await self._read(self._words[name].of, ref, until))

    async def _find(self, name: str, number: str, until: float) -> str | None:
        """Returns the id of the record that shows a number, as it is now.

        Not every system has a search that takes a number, so all its records are read, once in a while.
        """
        known = self._known[name]
        if (ref := await self._find_known(name, number, until)) is not None:
            return ref
        async with known.listing:  # whoever waits here finds the collection read
            if known.listed is None or self._now() - known.listed >= BETWEEN_LISTS:
                async for page in self._list_all(self._words[name].of):
                    self.seen(self._words[name].of, page.observations)
                known.listed = self._now()
        return await self._find_known(name, number, until)

    async def _find_known(self, name: str, number: str, until: float) -> str | None:
        """Does the same among the records seen so far. Each is read again: its number may be another now."""
        for ref in [ref for ref, (shown, _) in self._known[name].numbers.items() if shown == number]:
            if await self._look(name, ref, until) == number:
                return ref
        return None

    def seen(self, collection: str, observations: Iterable[Observation]) -> None:
        """Remembers the numbers of records that a list has shown whole."""
        for name, word in self._words.items():
            if word.of == collection:
                for one in observations:
                    if not one.known:
                        self._remember(name, one.ref, one.doc)

    def _remember(self, name: str, ref: str, doc: Doc | None) -> str | None:
        shown = place_reader(self._words[name].shows)(doc)
        number = str(shown) if isinstance(shown, str | int) and shown != "" else None
        self._known[name].numbers[ref] = number, self._now()
        return number
