"""One contract for every dialect of every system.

Adapters speak wire documents; they know nothing of mapping or state.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from datetime import datetime
from typing import Any, Protocol, runtime_checkable

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.wait_reasons import WaitReason

Cursor = dict[str, Any]
"""A system's own position in its list of changes: opaque to everyone but its adapter, kept as JSON."""


KnownRecords = Callable[[str, Mapping[str, int]], Awaitable[set[str]]]
"""Tells which records of a kind, given as ref -> version, the state holds in just that version."""


async def no_records(_kind: str, _versions: Mapping[str, int]) -> set[str]:
    """Knows no record: for systems that are asked without a state."""
    return set()


class Page(msgspec.Struct, frozen=True):
    """Some observations and the position after them.

    The position is safe to keep once the page is absorbed.
    """

    observations: tuple[Observation, ...]
    cursor: Cursor
    total: int | None = None  # how many the whole list holds, where the system says so
    unchanged: int = 0  # further records on it, left out because the state holds them in the version shown


class Write(msgspec.Struct, frozen=True, kw_only=True):
    """One conditional, idempotent write. `ref` None means create."""

    kind: str
    ref: str | None
    doc: Doc
    base: Doc | None  # the document `doc` was written onto
    expected: int
    key: str  # idempotency key, the same for each repetition
    origin: str | None  # our own id inside a record that we create


class Accepted(msgspec.Struct, frozen=True):
    """The system took the request and will show the result later."""

    patience: float = 3600.0  # seconds until the record is looked at, where nothing has been heard


class Unready(msgspec.Struct, frozen=True):
    """Nothing has left yet: something is missing that people bring, and the delivery waits for it."""

    reason: WaitReason
    look_again: float = 3600.0  # seconds, where nobody says that it has come


class SignedFile(msgspec.Struct, frozen=True):
    """The signed document of a record, with detached signatures (CMS)."""

    file: bytes
    by_doctor: bytes
    by_organization: bytes = b""  # empty: medmost signs for the organisation


@runtime_checkable
class HandsOverDocuments(Protocol):
    """A system that keeps signed documents of its records."""

    async def signed_file(self, kind: str, ref: str) -> SignedFile | None:
        """Returns the document of a record; None where it is not signed yet."""
        ...


async def whole(system: System, seen: Observation) -> Observation | None:
    """Returns what a list has shown, with the details that it left out because the state has them."""
    return await system.read(seen.kind, seen.ref) if seen.known else seen


class Health(msgspec.Struct, frozen=True, kw_only=True):
    """What `medmost check` and the console ask a system about."""

    reachable: bool
    breaker: str  # closed, open, half-open
    token_seconds: int | None
    certificate_days: int | None
    calls_per_minute: int
    last_ok: str | None  # UTC, ISO
    skew_seconds: float | None
    signer: str | None = None
    warning: str | None = None  # to be shown in red: a signature that no real system would accept
    warning_en: str | None = None
    # what the system says it is (stand, test, production); real ones may say nothing
    environment: str | None = None
    overloaded: bool = False  # more than one call in twenty fails
    retries_per_minute: int = 0
    retries_held_back: int = 0  # by the retry budget, since the start
    trouble: MedmostError | None = None  # what the probe met, where it was not answered

    def with_trouble(self, error: MedmostError) -> Health:
        return msgspec.structs.replace(self, trouble=error)


class System(Protocol):
    """Raises Transient, Stale, Refused or Fatal (domain.errors) and nothing else."""

    side: Side

    def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Pages since `cursor` (None: from the beginning), with an overlap for late commits.

        Each page brings its own next position. A record may come more than once; none is left out.
        """
        ...

    def everything(self, kind: str) -> AsyncIterator[Page]:
        """Every record there is, tombstones too where the system lists them."""
        ...

    def position_at(self, at: datetime) -> Cursor:
        """The place in every list of changes at a moment of the system's clock."""
        ...

    async def read(self, kind: str, ref: str) -> Observation | None:
        """The present version; None where the system does not know the ref, which is never a delete."""
        ...

    async def write(self, write: Write) -> Observation | Accepted | Unready: ...

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation: ...

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        """Records with our origin id, or with the natural key given in wire form.

        Tombstones only by origin.
        """
        ...

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        """The record inside a webhook as an observation; None where it is not whole and has to be read."""
        ...

    async def subscribe(self, url: str, secret: str, collections: list[str]) -> None:
        """Have changes of these collections sent to `url`; harmless when that is so already."""
        ...

    async def probe(self) -> Health:
        """One real authenticated call; never raises for an outage."""
        ...

    def health(self) -> Health: ...

    def set_limit(self, per_minute: int) -> None:
        """So many calls a minute from now on, by all processes together."""
        ...

    async def close(self) -> None: ...
