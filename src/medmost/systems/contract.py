"""The interface that every system adapter implements.

Adapters exchange documents in the system's wire format. They do not depend on field mappings or the state
database.

This module is the public API for custom adapters. It also exports `WaitReason`, the enumeration of reasons
for deferring a delivery, which an adapter needs in order to return `Unready`.
"""

import math
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from datetime import datetime
from typing import Any, Protocol, cast, runtime_checkable

import msgspec

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.wait_reasons import WaitReason as WaitReason  # noqa: PLC0414  # public re-export
from medmost.systems.http.context_vars import set_temporarily
from medmost.translation import Message

Cursor = dict[str, Any]
"""A position in a system's change feed. It is stored as JSON, and only the adapter interprets it."""

KnownRecords = Callable[[str, Mapping[str, int]], Awaitable[set[str]]]
"""A callback that takes a kind and a ref -> version mapping, and returns the refs stored at that version."""


async def no_records(_kind: str, _versions: Mapping[str, int]) -> set[str]:
    """Return an empty set. This is the `KnownRecords` callback for use without a state database."""
    return set()


StoredDocuments = Callable[[str], AsyncIterator[list[tuple[str, Doc]]]]
"""A function that yields the IDs and stored documents of a kind's records, in batches."""


class ReadOptions(msgspec.Struct, frozen=True, kw_only=True):
    """What the caller already has, so that a connector can omit requests. A connector may ignore all of it.

    Attributes:
        known: Looks up the versions that are stored. A page only counts those, in `Page.unchanged`.
        stored: Yields the stored records. Only with it does a list include the changes of embedded rows.
        known_for_seconds: How long the caller has stored records of the list. Earlier deletions are omitted.
        fresh_since: The monotonic time before which a cached referenced record is too old to use.
        is_verifying: The caller uses only the records whose own time is in its range, and needs no details
            of unlinked patients.
        resume_at: The cursor of the last page that an interrupted `everything` has yielded.
    """

    known: KnownRecords | None = None
    stored: StoredDocuments | None = None
    known_for_seconds: float | None = None
    fresh_since: float = -math.inf
    is_verifying: bool = False
    resume_at: Cursor | None = None


_READ_OPTIONS = ContextVar("read_options", default=ReadOptions())  # noqa: B039  # the default is immutable


def read_options() -> ReadOptions:
    """Return the options of the current task's reads."""
    return _READ_OPTIONS.get()


def reading(**options: Any) -> AbstractContextManager[None]:
    """Set the named `ReadOptions` for the duration of the block. The others keep their values."""
    return set_temporarily(_READ_OPTIONS, msgspec.structs.replace(read_options(), **options))


STANDALONE_PREFIX = "Observation:"
"""The prefix of the ID of a FHIR result without a report. A FHIR ID cannot contain a colon."""


class Page(msgspec.Struct, frozen=True):
    """A batch of observations and the cursor that follows them.

    The cursor can safely be stored after the page has been ingested.
    """

    observations: tuple[Observation, ...]
    cursor: Cursor
    total: int | None = None  # the size of the full list, if the system reports it
    unchanged: int = 0  # the number of records omitted because the same version is already stored
    scanned: int = 0  # the number of other entries, such as those of a history, that the cursor has passed
    warning: Message | None = None  # a doubt about the list, which does not prevent reading it
    skipped: int = 0  # the number of rows that the cursor has passed although they could not be read
    joined: int = 1  # the number of the server's pages that this one contains
    lead_seconds: float = 0.0  # how long before the caller asked for it the page was requested
    checkpoint: str = ""  # how far a list got among other entries before an error, the same on every read


class Write(msgspec.Struct, frozen=True, kw_only=True):
    """A conditional, idempotent write. If `ref` is None, it creates a record."""

    kind: str
    ref: str | None
    doc: Doc
    base: Doc | None  # the document that `doc` was derived from
    expected: int  # the version that the record must currently have
    key: str  # the idempotency key, which is the same for every retry
    origin: str | None  # the origin ID, which medmost stores in each record that it creates


class Accepted(msgspec.Struct, frozen=True):
    """The result of a write that the system accepted and will complete asynchronously."""

    patience: float = 3600.0  # seconds before the record is read back, if no notification arrives


class Unready(msgspec.Struct, frozen=True):
    """The result of a write that was not sent because it needs user input, such as a signature.

    The delivery waits, and `reason` is displayed to operators. For example, return
    `Unready(WaitReason.SIGNATURE)` for a document that has not been signed yet.
    """

    reason: WaitReason
    look_again: float = 3600.0  # seconds before the next attempt, unless the wait is ended earlier


class SignedFile(msgspec.Struct, frozen=True):
    """A record's signed document with its detached CMS signatures."""

    file: bytes
    by_doctor: bytes
    by_organization: bytes = b""  # if empty, medmost signs on behalf of the organization


@runtime_checkable
class HandsOverDocuments(Protocol):
    """A system that stores signed documents for its records."""

    async def signed_file(self, kind: str, ref: str) -> SignedFile | None:
        """Return the record's document, or None if it has not been signed yet."""
        ...


@runtime_checkable
class ComposesRecords(Protocol):
    """A system that assembles a record from several reads, so it can become valid without being changed."""

    async def read_many(self, kind: str, refs: Sequence[str]) -> list[Observation]:
        """Return the current versions of the records that exist."""
        ...


class CoarseTimeFilter(Transient):
    """A list has returned records from long before the requested time, as a filter by day does."""


@runtime_checkable
class ListsRecentChanges(Protocol):
    """A system whose lists can serve quick reads."""

    def recent_changes(self, kind: str, seconds: float) -> AsyncIterator[Page]:
        """Yield the changes of the last `seconds`, without the overlap, or raise `CoarseTimeFilter`."""
        ...

    def has_spare_capacity(self, *, has_changes: bool) -> bool:
        """Return whether a round of quick reads may start. It may use more if the last one `has_changes`."""
        ...


@runtime_checkable
class MayHideDeletes(Protocol):
    """A system whose file cannot specify whether the server lists deleted records."""

    async def detects_deletes(self, kind: str) -> bool: ...


@runtime_checkable
class BatchesWrites(Protocol):
    """A system that may combine concurrent writes into one request."""

    def max_batched_writes(self, kind: str, op: str) -> int: ...


@runtime_checkable
class ReservesSlots(Protocol):
    """A system in which medmost reserves a slot separately from creating the visit."""

    async def finish_reservations(self) -> list[str]:
        """Free the slots of interrupted bookings and cancellations, and return their IDs."""
        ...

    async def leaked_slots(self) -> list[str]:
        """Return the IDs of the future slots that medmost has reserved and that no visit uses."""
        ...

    async def free_slot(self, ref: str) -> bool:
        """Free a slot if it is still leaked, and return whether it was."""
        ...


@runtime_checkable
class FindsVisits(Protocol):
    """A system that can search for a patient's visits."""

    async def visits_of(
        self, kind: str, cards: Sequence[str], since: float, known: frozenset[str]
    ) -> list[Observation]:
        """Return the active visits from a Unix time on, except those with a `known` ID or origin ID."""
        ...


def batch_size_of(system: object, kind: str, op: str) -> int:
    """Return how many concurrent writes (`create` or `put`) a system or channel now sends in one request."""
    # This runs for every write, and `isinstance` with a protocol is slow.
    is_batching = hasattr(system, "max_batched_writes")
    return cast("BatchesWrites", system).max_batched_writes(kind, op) if is_batching else 1


async def complete_record(system: System, observation: Observation) -> Observation | None:
    """Return the complete record for a list entry.

    A list can omit the details of a version that is already stored. In that case, the record is fetched.
    """
    return await system.read(observation.kind, observation.ref) if observation.known else observation


class Health(msgspec.Struct, frozen=True, kw_only=True):
    """A system's health, as reported by `medmost check` and the console."""

    reachable: bool
    breaker: str  # closed, open, half-open
    token_seconds: int | None
    certificate_days: int | None
    calls_per_minute: int
    last_ok: str | None  # the time of the last successful response (ISO 8601, UTC)
    skew_seconds: float | None
    remote_time: float | None = None  # an estimate of its Unix time that the local clock cannot affect
    signer: str | None = None
    warning: str | None = None  # displayed in red if no real system would accept the signature
    warning_en: str | None = None
    # The environment that the system reports (stand, test or production). Real systems may not report one.
    environment: str | None = None
    overloaded: bool = False  # a custom class, which has no throttle, asks for less frequent polls
    rate_limited: bool = False  # the system has recently returned status 429
    retries_per_minute: int = 0
    retries_held_back: int = 0  # retries suppressed by the retry budget since startup
    trouble: MedmostError | None = None  # the error, if the probe failed
    client_certificate_days: int | None = None  # `certificate_days` is for the signing certificate
    is_idle: bool = False  # the last request has succeeded, and no other is in flight

    @property
    def days_to_first_expiry(self) -> int | None:
        """The days until the signing or the client certificate expires, whichever is first."""
        both = (self.certificate_days, self.client_certificate_days)
        return min((days for days in both if days is not None), default=None)

    def with_trouble(self, error: MedmostError) -> Health:
        return msgspec.structs.replace(self, trouble=error)


class System(Protocol):
    """An external system that medmost synchronizes.

    Methods may only raise `Transient`, `Stale`, `Refused` or `Fatal` from `domain.errors`.
    """

    side: Side

    def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield pages of records changed since `cursor`, or since the start if it is None.

        The range includes an overlap to catch late commits. Each page contains the next cursor. A record may
        be returned more than once. A row may be omitted only if it cannot be read, and must then be counted
        in `Page.skipped`. `read_options` describes what the caller already has.
        """
        ...

    def everything(self, kind: str) -> AsyncIterator[Page]:
        """Yield all records, including tombstones if the system lists them."""
        ...

    def position_at(self, at: datetime) -> Cursor:
        """Return a cursor, valid for every kind, for the time `at` on the system's clock."""
        ...

    async def read(self, kind: str, ref: str) -> Observation | None:
        """Return the current version of a record, or None if the system does not know `ref`.

        None is never interpreted as a deletion.
        """
        ...

    async def write(self, write: Write) -> Observation | Accepted | Unready:
        """Create or update a record. Return the resulting record, or the reason it is not available yet."""
        ...

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        """Delete a record at version `expected` and return its tombstone. `key` is the idempotency key."""
        ...

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        """Return the records that have an origin ID, or a natural key in wire format.

        Tombstones are only returned when searching by origin ID.
        """
        ...

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        """Parse the record in a webhook. Return None if it is incomplete and must be fetched."""
        ...

    async def subscribe(self, url: str, secret: str, collections: list[str]) -> None:
        """Register `url` to receive webhooks for `collections`. This operation is idempotent."""
        ...

    async def probe(self) -> Health:
        """Make one authenticated request and return the health. An outage never raises an exception."""
        ...

    def health(self) -> Health:
        """Return the health as of the most recent request, without making a new one."""
        ...

    def set_limit(self, per_minute: int) -> None:
        """Set the maximum number of calls per minute, for all processes combined."""
        ...

    async def close(self) -> None: ...
