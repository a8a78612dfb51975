"""The storage of an in-memory system, and the changes that its users make: `put`, `edit` and `remove`."""

import copy
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any, Literal
from zoneinfo import ZoneInfo

from medmost.domain.record import Doc, Observation, Side

MOSCOW = ZoneInfo("Europe/Moscow")
START = datetime(2026, 11, 23, 7, 0, tzinfo=UTC)
METADATA_FIELDS = {
    Side.GOSUSLUGI: {"ref": "id", "version": "редакция", "stamp": "изменено", "origin": "внешнийИд"},
    Side.EMIAS: {"ref": "id", "version": "version", "stamp": "updatedAt", "origin": "originId"},
}


class TickingClock:
    """A clock that advances one second on every call, so that timestamps are unique and deterministic."""

    def __init__(self, start: datetime = START) -> None:
        self.at = start

    def __call__(self) -> datetime:
        self.at += timedelta(seconds=1)
        return self.at


@dataclass
class Stored:
    """The latest version of a record. `doc` excludes server-assigned fields, and is None for a tombstone."""

    ref: str
    version: int
    doc: Doc | None
    origin: str | None
    stamp: datetime
    seq: int


@dataclass
class Effect:
    """A write that the system has applied."""

    kind: str
    ref: str
    op: Literal["create", "put", "delete"]
    version: int
    by: Literal["medmost", "person"]
    key: str | None = None


class Records:
    """The records of one system, by kind. `Stored.seq` defines the order of changes."""

    def __init__(self, side: Side, now: Callable[[], datetime] | None = None) -> None:
        self.side = side
        self.now = now or TickingClock()
        self.effects: list[Effect] = []
        self._records: dict[str, dict[str, Stored]] = {}
        self._seq = self._ids = 0
        self._mixed_up: dict[tuple[str, str], tuple[str, bool]] = {}

    # Actions of the system's users.
    def put(self, kind: str, doc: Doc, ref: str | None = None, at: datetime | None = None) -> str:
        """Create a record as a user, or replace the one at `ref`. `at` overrides its timestamp."""
        existing = self._of(kind).get(ref) if ref else None
        stored = self._store(kind, ref or self._new_ref(kind), doc, existing.origin if existing else None)
        stored.stamp = at or stored.stamp
        self._log(kind, stored, "put" if existing else "create", "person")
        return stored.ref

    def edit(self, kind: str, ref: str, **changes: Any) -> None:
        """Update top-level fields of a record as a user. A value of None removes the field."""
        doc = self.doc(kind, ref)
        for name, value in changes.items():
            doc.pop(name, None) if value is None else doc.__setitem__(name, value)
        self.put(kind, doc, ref)

    def return_wrong_record(self, kind: str, ref: str, other: str, *, keep_id: bool = True) -> None:
        """Return the record `other` whenever `ref` is requested.

        If `keep_id` is set, the response has the ID and version of the requested record.
        """
        self._mixed_up[kind, ref] = (other, keep_id)

    def return_correct_records(self) -> None:
        self._mixed_up.clear()

    def remove(self, kind: str, ref: str) -> None:
        """Delete a record as a user, leaving a tombstone."""
        stored = self._store(kind, ref, None, self._of(kind)[ref].origin)
        self._log(kind, stored, "delete", "person")

    def back_up(self) -> Callable[[], None]:
        """Return a function that restores the records and the ID counter to their current state."""
        records = copy.deepcopy(self._records)
        ids = self._ids

        def restore() -> None:
            self._records = copy.deepcopy(records)
            self._ids = ids

        return restore

    def doc(self, kind: str, ref: str) -> Doc:
        """Return a copy of a record's current document."""
        doc = self._of(kind)[ref].doc
        assert doc is not None, f"{kind} {ref} is a tombstone"
        return copy.deepcopy(doc)

    def doc_where(self, kind: str, name: str, value: object) -> Doc:
        """Return a copy of the oldest document whose field `name` has this value."""
        docs = (stored.doc for stored in self._of(kind).values() if stored.doc is not None)
        return copy.deepcopy(next(doc for doc in docs if doc[name] == value))

    def refs(self, kind: str) -> list[str]:
        """Return the refs of the existing records, oldest first."""
        return [stored.ref for stored in self._of(kind).values() if stored.doc is not None]

    def observation(self, kind: str, ref: str) -> Observation:
        """Return the result of reading a record, without counting a call or triggering faults."""
        return self._to_observation(kind, self._of(kind)[ref])

    def written(self, kind: str | None = None) -> list[Effect]:
        """Return the writes by medmost that the system has applied."""
        return [effect for effect in self.effects if effect.by == "medmost" and kind in (None, effect.kind)]

    # Storage.
    def _of(self, kind: str) -> dict[str, Stored]:
        return self._records.setdefault(kind, {})

    def _new_ref(self, kind: str) -> str:
        self._ids += 1
        return f"{self.side.value[0]}-{kind}-{self._ids}"

    def _store(self, kind: str, ref: str, doc: Doc | None, origin: str | None) -> Stored:
        self._seq += 1
        previous = self._of(kind).get(ref)
        metadata = set(METADATA_FIELDS[self.side].values())
        body = None if doc is None else {k: v for k, v in copy.deepcopy(doc).items() if k not in metadata}
        stored = Stored(ref, previous.version + 1 if previous else 1, body, origin, self.now(), self._seq)
        self._of(kind)[ref] = stored
        return stored

    def _to_observation(self, kind: str, stored: Stored) -> Observation:
        names = METADATA_FIELDS[self.side]
        doc = None
        if (kind, stored.ref) in self._mixed_up:
            ref, keep_id = self._mixed_up[kind, stored.ref]
            other = self._of(kind)[ref]
            stored = replace(stored, doc=other.doc) if keep_id else other
        if stored.doc is not None:
            local_time = stored.stamp.astimezone(MOSCOW)
            stamp = (
                local_time.strftime("%d.%m.%Y %H:%M:%S")
                if self.side is Side.GOSUSLUGI
                else local_time.isoformat()
            )
            doc = {names["ref"]: stored.ref, names["version"]: stored.version, names["stamp"]: stamp}
            if stored.origin:
                doc[names["origin"]] = stored.origin
            doc |= copy.deepcopy(stored.doc)
        return Observation(
            side=self.side,
            kind=kind,
            ref=stored.ref,
            version=stored.version,
            doc=doc,
            origin=stored.origin,
            stamp=stored.stamp,
        )

    def _log(
        self,
        kind: str,
        stored: Stored,
        op: Literal["create", "put", "delete"],
        by: Literal["medmost", "person"],
        key: str | None = None,
    ) -> None:
        self.effects.append(Effect(kind, stored.ref, op, stored.version, by, key))
