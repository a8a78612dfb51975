"""Restrict the acceptance tests to their own records, so that other records are never matched or changed."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from typing import Any

from medmost.domain.errors import Refused, Transient
from medmost.domain.record import Observation
from medmost.systems.contract import Accepted, Cursor, Page, System, Unready, Write
from medmost.systems.proxy import SystemProxy
from medmost.translation import gettext as _

DISCONNECTED = "MM-ACPT-CUT"


class TestRecordsOnly(SystemProxy):
    """A system wrapper that exposes only test records.

    Setting `is_disconnected` makes the system unreachable, to simulate an outage.
    """

    def __init__(self, system: System) -> None:
        super().__init__(system)  # `self.system` remains unfiltered, for cleanup
        self._start = system.position_at(datetime.now(UTC) - timedelta(minutes=2))
        self.created: dict[tuple[str, str], None] = {}  # (kind, ref) in creation order
        self.versions: dict[tuple[str, str], int] = {}  # the latest known version of each record
        self.unconfirmed_creates: list[Write] = []  # creates with an unknown outcome
        self.requests_by_key: dict[str, int] = {}  # the number of requests per idempotency key
        self.writes = 0  # writes by the engine that the system accepted
        self.rejections: list[Refused] = []
        self.is_disconnected = False

    # ------------------------------------------------------------ simulated user actions
    async def write_as_user(self, write: Write) -> Observation:
        """Write a test record directly to the system. Errors from the system propagate."""
        result = await self._write(write)
        if not isinstance(result, Observation):
            raise Refused(
                "MM-ACPT-LATER",
                _("the system asked to retry later"),
                said="accepted",
                reason="",
            )
        return result

    async def remove(self, kind: str, ref: str, key: str) -> bool:
        """Delete a record as a user would, and return whether it is gone. System errors propagate."""
        record = await self.system.read(kind, ref)
        if record is not None and not record.gone:
            await self.system.delete(kind, ref, record.version, key)
            record = await self.system.read(kind, ref)
        return record is None or record.gone

    async def changed(self, kind: str) -> AsyncIterator[Observation]:
        """Yield all records that changed since shortly before the run started, including non-test records."""
        async for page in self.system.changes(kind, self._start):
            for record in page.observations:
                yield record

    async def _write(self, write: Write) -> Observation | Accepted | Unready:
        """Write a record and track it for cleanup, even if the outcome of a create is unknown."""
        try:
            result = await self.system.write(write)
        except Transient as error:
            if write.ref is None and error.arrived:
                self.unconfirmed_creates.append(write)
            raise
        if isinstance(result, Observation):
            self._note(write.kind, result)
        return result

    def _note(self, kind: str, observation: Observation) -> None:
        self.created.setdefault((kind, observation.ref))
        self.versions[kind, observation.ref] = max(
            observation.version, self.versions.get((kind, observation.ref), 0)
        )

    # ------------------------------------------------------------ the interface used by the engine
    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:  # noqa: ARG002  # test records are few, so all are returned
        yield await self._page(kind)

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        yield await self._page(kind)

    async def _page(self, kind: str) -> Page:
        records = await asyncio.gather(
            *(self.read(kind, ref) for known, ref in list(self.created) if known == kind)
        )
        return Page(tuple(record for record in records if record is not None), {})

    async def read(self, kind: str, ref: str) -> Observation | None:
        self._reach()
        record = await self.system.read(kind, ref) if (kind, ref) in self.created else None
        if record is not None and record.ref == ref:
            self._note(kind, record)
        return record

    async def write(self, write: Write) -> Observation | Accepted | Unready:
        self._reach()
        self.requests_by_key[write.key] = self.requests_by_key.get(write.key, 0) + 1
        try:
            result = await self._write(write)
        except Refused as rejection:
            self.rejections.append(rejection)
            raise
        self.writes += 1
        return result

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        self._reach()
        result = await self.system.delete(kind, ref, expected, key)
        self.writes += 1
        return result

    async def find(
        self, kind: str, *, origin: str | None = None, natural: dict[str, Any] | None = None
    ) -> list[Observation]:
        self._reach()
        found = await self.system.find(kind, origin=origin, natural=natural)
        # The origin ID belongs to this run, so this is a create whose response was lost.
        if origin is not None:
            self.created.update({(kind, record.ref): None for record in found})
        return [record for record in found if (kind, record.ref) in self.created]

    async def subscribe(self, url: str, secret: str, collections: list[str]) -> None:
        """Do nothing, because test records are polled."""

    async def close(self) -> None:
        """Do nothing, because the caller owns the wrapped system."""

    def _reach(self) -> None:
        if self.is_disconnected:
            raise Transient(DISCONNECTED, _("disconnected by the test"), arrived=False)
