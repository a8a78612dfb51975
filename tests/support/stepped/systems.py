"""The in-memory systems of `world`, whose calls can be paused or interrupted.

Each call pauses twice: before its effect, while the request is in transit, and after it, while the response
is in transit. At each pause point, the driver can resume the caller, raise an error in it or kill it. An
abandoned request can still arrive.
"""

import copy
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from dataclasses import dataclass, field
from typing import Any

from medmost.domain.errors import MedmostError
from medmost.domain.kinds import Kind
from medmost.domain.record import Doc, Observation, Side
from medmost.mapping.compiler import KindMapping
from medmost.systems.contract import Accepted, Cursor, Page, Write
from support.memory.faults import rejection
from support.memory.records import Effect, Stored, TickingClock
from support.memory.systems import MemorySystem


@dataclass(eq=False)
class PausePoint:
    """A point before or after a call's effect at which the caller is suspended."""

    call: str  # "page", "read", "find", "write" or "delete"
    before: bool  # True if the effect has not happened yet
    # Applies the request if it arrives after its sender is gone.
    arrive: Callable[[], None] | None = None
    at: float = 0.0

    def __await__(self) -> Generator[PausePoint]:
        yield self


@dataclass(frozen=True)
class Behavior:
    """The behavior of the systems in one test."""

    uppercases: bool = False  # EMIAS stores names and comments in uppercase
    stores_idempotency_keys: bool = True  # a repeated request returns the stored response
    replays_current_state: bool = False  # a repeated create returns the current version
    unique: bool = False  # a duplicate natural key is rejected
    async_writes: bool = False  # EMIAS accepts updates and applies them later
    id_only_webhooks: bool = False  # webhooks contain the ID but not the record


@dataclass
class Webhook:
    """A webhook that has not been delivered yet."""

    id: str
    side: Side
    kind: str
    payload: dict[str, Any]


@dataclass
class AsyncWrite:
    """A write that a system has accepted but not yet applied."""

    side: Side
    apply: Callable[[], None]


Watch = Callable[["SteppedSystem", str, Stored, Effect, Doc | None], None]


@dataclass
class PendingEvents:
    """The webhooks and asynchronous writes that are still pending."""

    clock: Callable[[], float]
    webhooks: list[Webhook] = field(default_factory=list)
    jobs: list[AsyncWrite] = field(default_factory=list)


class SteppedSystem(MemorySystem):
    """An in-memory system with pause points. `watch` is called after every write by medmost or a user."""

    def __init__(
        self,
        side: Side,
        pending: PendingEvents,
        stamps: TickingClock,
        mappings: dict[str, KindMapping],
        behavior: Behavior,
        watch: Watch,
    ) -> None:
        super().__init__(side, stamps, page=4)
        self.pending = pending
        self.mappings = mappings
        self.behavior = behavior
        self.watch = watch
        self._bodies: dict[str, Doc | None] = {}
        self._webhook_count = 0

    # ------------------------------------------------------------ the System contract, with pause points
    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        await self._pause("page", before=True)
        async for page in super().changes(kind, cursor):
            await self._pause("page", before=False)
            yield page

    async def read(self, kind: str, ref: str) -> Observation | None:
        await self._pause("read", before=True)
        result = await super().read(kind, ref)
        await self._pause("read", before=False)
        return result

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        await self._pause("find", before=True)
        result = await super().find(kind, origin=origin, natural=natural)
        await self._pause("find", before=False)
        return result

    async def write(self, write: Write) -> Observation | Accepted:
        await self._pause("write", before=True, arrive=lambda: run_to_completion(self._write(write)))
        response = await self._write(write)
        await self._pause("write", before=False)
        return response

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        plain = super().delete
        await self._pause(
            "delete", before=True, arrive=lambda: run_to_completion(plain(kind, ref, expected, key))
        )
        response = await plain(kind, ref, expected, key)
        await self._pause("delete", before=False)
        return response

    async def _pause(self, call: str, *, before: bool, arrive: Callable[[], None] | None = None) -> None:
        await PausePoint(call, before, arrive, self.pending.clock())

    async def _write(self, write: Write) -> Observation | Accepted:
        previous_body = self._bodies.get(write.key)
        if self.behavior.stores_idempotency_keys and previous_body is not None and previous_body != write.doc:
            raise rejection("SIM_KEY_REUSED", "Ключ уже использован для другого запроса")
        if self.behavior.async_writes and self.side is Side.EMIAS and write.ref is not None:
            self.pending.jobs.append(
                AsyncWrite(self.side, lambda: run_to_completion(MemorySystem.write(self, write)))
            )
            return Accepted()
        response = await super().write(write)
        self._bodies[write.key] = copy.deepcopy(write.doc)
        return response

    # ------------------------------------------------------------ internals
    def _replayed(self, key: str, *call: Any) -> Observation | None:
        response = super()._replayed(key, *call) if self.behavior.stores_idempotency_keys else None
        if response is not None and self.behavior.replays_current_state:
            return self.observation(call[1], response.ref)
        return response

    def _create(self, write: Write) -> Stored:
        if self.behavior.unique and self.find_duplicate(write.kind, write.doc) is not None:
            raise rejection("SIM_DUPLICATE", "Такая запись уже есть")
        if self.side is Side.EMIAS and write.kind == "visit" and self._is_slot_taken(write.doc):
            raise rejection("SIM_SLOT_TAKEN", "Время уже занято")
        return super()._create(write)

    def find_duplicate(self, kind: str, doc: Doc, excluding: str | None = None) -> str | None:
        """Return the ID of an existing record with the natural key of `doc`, or None."""
        mapping = self.mappings[kind]
        wanted = _natural(mapping, self.side, doc)
        if wanted is None:
            return None
        for ref in self.refs(kind):
            if ref != excluding and _natural(mapping, self.side, self._of(kind)[ref].doc or {}) == wanted:
                return ref
        return None

    def _is_slot_taken(self, doc: Doc) -> bool:
        """Return whether another patient has booked this doctor at the same time."""
        for ref in self.refs("visit"):
            other = self._of("visit")[ref].doc or {}
            same_slot = other.get("startTime") == doc.get("startTime") and other.get("doctor") == doc.get(
                "doctor"
            )
            if (
                same_slot
                and other.get("policyNumber") != doc.get("policyNumber")
                and other.get("status") == "BOOKED"
            ):
                return True
        return False

    def _store(self, kind: str, ref: str, doc: Doc | None, origin: str | None) -> Stored:
        if doc is not None and self.behavior.uppercases and self.side is Side.EMIAS:
            doc = {**doc, **{name: doc[name].upper() for name in ("lastName", "comment") if doc.get(name)}}
        self._before = self._of(kind)[ref].doc if ref in self._of(kind) else None
        return super()._store(kind, ref, doc, origin)

    def _log(self, kind: str, stored: Stored, op: Any, by: Any, key: str | None = None) -> None:
        super()._log(kind, stored, op, by, key)
        self._webhook_count += 1
        payload: dict[str, Any] = {"id": stored.ref, "version": stored.version}
        if not self.behavior.id_only_webhooks and stored.doc is not None:
            payload["record"] = self._to_observation(kind, stored).doc
        self.pending.webhooks.append(Webhook(f"{self.side}-{self._webhook_count}", self.side, kind, payload))
        self.watch(self, kind, stored, self.effects[-1], self._before)


def _natural(mapping: KindMapping, side: Side, doc: Doc) -> str | None:
    fields = mapping.read(side, doc).fields
    kind: Kind = mapping.kind
    return None if kind.key_released(fields) else kind.key_of(fields)


def run_to_completion(call: Coroutine[Any, Any, Any]) -> None:
    """Run a call of a plain in-memory system, which never suspends. Rejections are ignored."""
    try:
        call.send(None)
    except StopIteration, MedmostError:
        return
    raise RuntimeError("an in-memory call was suspended unexpectedly")
