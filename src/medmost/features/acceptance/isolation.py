"""Shows the programme its own test records alone: nobody else's is read, matched or changed."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from typing import Any

from medmost.domain.errors import Refused, Transient
from medmost.domain.record import Observation
from medmost.systems.contract import Accepted, Cursor, Page, System, Unready, Write
from medmost.systems.proxy import Forwarding

CUT = "MM-ACPT-CUT"


class TestRecordsOnly(Forwarding):
    """Passes on what concerns test records.

    While `cut` is set the system cannot be reached, as in an outage.
    """

    def __init__(self, system: System) -> None:
        super().__init__(system)  # without blinkers, for whoever clears up
        self._began = system.position_at(datetime.now(UTC) - timedelta(minutes=2))
        self.made: dict[tuple[str, str], None] = {}  # (kind, ref) in the order of making
        self.versions: dict[tuple[str, str], int] = {}  # the newest one seen of each
        self.lost: list[Write] = []  # creates of which no answer says what came of them
        self.keys: dict[str, int] = {}  # idempotency key -> times it was sent
        self.writes = 0  # requests of the sync that the system took
        self.refusals: list[Refused] = []
        self.cut = False

    # ------------------------------------------------------------ what a person does here
    async def enter(self, write: Write) -> Observation:
        """A test record as the system itself takes it. Raises what the system raises."""
        answer = await self._write(write)
        if not isinstance(answer, Observation):
            raise Refused(
                "MM-ACPT-LATER",
                "система ответила «позже»",
                "the system answered «later»",
                said="accepted",
                reason="",
            )
        return answer

    async def remove(self, kind: str, ref: str, key: str) -> bool:
        """A person removes a record. Whether it is gone now. Raises what the system raises."""
        seen = await self.system.read(kind, ref)
        if seen is not None and not seen.gone:
            await self.system.delete(kind, ref, seen.version, key)
            seen = await self.system.read(kind, ref)
        return seen is None or seen.gone

    async def changed(self, kind: str) -> AsyncIterator[Observation]:
        """All that the system's list shows since shortly before the programme began, whose ever it is."""
        async for page in self.system.changes(kind, self._began):
            for seen in page.observations:
                yield seen

    async def _write(self, write: Write) -> Observation | Accepted | Unready:
        """Takes note of every record made, and of those that may have been."""
        try:
            answer = await self.system.write(write)
        except Transient as error:
            if write.ref is None and error.arrived:
                self.lost.append(write)
            raise
        if isinstance(answer, Observation):
            self._note(write.kind, answer)
        return answer

    def _note(self, kind: str, seen: Observation) -> None:
        self.made.setdefault((kind, seen.ref))
        self.versions[kind, seen.ref] = max(seen.version, self.versions.get((kind, seen.ref), 0))

    # ------------------------------------------------------------ the system as the sync sees it
    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:  # noqa: ARG002  # they are few: all of them, each time
        yield await self._page(kind)

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        yield await self._page(kind)

    async def _page(self, kind: str) -> Page:
        seen = await asyncio.gather(
            *(self.read(kind, ref) for known, ref in list(self.made) if known == kind)
        )
        return Page(tuple(one for one in seen if one is not None), {})

    async def read(self, kind: str, ref: str) -> Observation | None:
        self._reach()
        seen = await self.system.read(kind, ref) if (kind, ref) in self.made else None
        if seen is not None and seen.ref == ref:
            self._note(kind, seen)
        return seen

    async def write(self, write: Write) -> Observation | Accepted | Unready:
        self._reach()
        self.keys[write.key] = self.keys.get(write.key, 0) + 1
        try:
            answer = await self._write(write)
        except Refused as refused:
            self.refusals.append(refused)
            raise
        self.writes += 1
        return answer

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        self._reach()
        answer = await self.system.delete(kind, ref, expected, key)
        self.writes += 1
        return answer

    async def find(
        self, kind: str, *, origin: str | None = None, natural: dict[str, Any] | None = None
    ) -> list[Observation]:
        self._reach()
        found = await self.system.find(kind, origin=origin, natural=natural)
        if origin is not None:  # the mark is the programme's own: a create of ours whose answer was lost
            self.made.update({(kind, one.ref): None for one in found})
        return [one for one in found if (kind, one.ref) in self.made]

    async def subscribe(self, url: str, secret: str, collections: list[str]) -> None:
        """Test records are looked at, not waited for."""

    async def close(self) -> None:
        """The system belongs to who lent it."""

    def _reach(self) -> None:
        if self.cut:
            raise Transient(CUT, "связь прервана программой испытаний", "cut by the programme", arrived=False)
