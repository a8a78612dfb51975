"""In-memory storage for one collection, indexed by ID, modification time, origin ID and natural key."""

import random
from bisect import bisect_left, insort
from collections.abc import Hashable, Iterator
from typing import Any

from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body, Dialect, Form, at, key_of

_FIRST_ID = ""


class Index:
    """An index from normalized field values to the IDs of live records."""

    def __init__(self, form: Form, paths: tuple[str, ...]) -> None:
        self._form = form
        self._paths = paths
        self._ids: dict[Hashable, set[str]] = {}

    def key(self, body: Body) -> tuple[Hashable, ...] | None:
        """Return the index key of a body, or None if a field is missing or invalid."""
        return key_of(self._form, body, self._paths)

    def add(self, record_id: str, body: Body) -> None:
        key = self.key(body)
        if key is not None:
            self._ids.setdefault(key, set()).add(record_id)

    def remove(self, record_id: str, body: Body) -> None:
        key = self.key(body)
        if key is not None and key in self._ids:
            self._ids[key].discard(record_id)
            if not self._ids[key]:
                del self._ids[key]

    def find(self, key: tuple[Hashable, ...] | None) -> set[str]:
        """Return the IDs stored under `key`, or an empty set if `key` is None."""
        return set() if key is None else self._ids.get(key, set())


class _ValueIndex(Index):
    """An index on the raw value of one field, built the first time that the field is queried."""

    def key(self, body: Body) -> tuple[Hashable, ...] | None:
        value = at(body, self._paths[0])
        return (value,) if isinstance(value, Hashable) else None


class RecordCollection:
    """The records of one collection in one system.

    This class does not handle validation, persistence or clients.
    """

    def __init__(self, form: Form, dialect: Dialect) -> None:
        self.form = form
        self._dialect = dialect
        self._step = dialect.stamp_step
        self.records: dict[str, Record] = {}
        self._order: list[tuple[int, str]] = []
        self._origins: dict[str, list[str]] = {}
        self._live: list[str] = []
        self._indexes: dict[str, Index] = {"key": Index(form, form.key)}
        if form.collection == "visits":
            self._indexes["time"] = Index(form, (dialect.visit.schedule, dialect.visit.start))

    def put(self, record: Record, body: Body) -> None:
        """Store the latest version of a record. `body` is its parsed body, or `{}` for a tombstone."""
        old = self.records.get(record.id)
        if old is not None:
            sort_key = (old.stamp // self._step, old.id)
            del self._order[bisect_left(self._order, sort_key)]
            if not old.deleted:
                before = old.fields()
                for index in self._indexes.values():
                    index.remove(old.id, before)
        else:
            self._live.append(record.id)
            if record.origin is not None:
                self._origins.setdefault(record.origin, []).append(record.id)
        self.records[record.id] = record
        insort(self._order, (record.stamp // self._step, record.id))
        if not record.deleted:
            for index in self._indexes.values():
                index.add(record.id, body)

    def by_key(self, body: Body) -> set[str]:
        """Return the IDs of the live records that have the same natural key as `body`."""
        index = self._indexes["key"]
        return index.find(index.key(body))

    def named(self, value: Hashable) -> bool:
        """Return whether a live record has the normalized `value` as its single-field natural key."""
        return bool(self._indexes["key"].find((value,)))

    def keyed(self, key: tuple[Hashable, ...]) -> set[str]:
        """Return the IDs of the live records that have this normalized natural key."""
        return self._indexes["key"].find(key)

    def at_time(self, body: Body) -> set[str]:
        """Return the IDs of the live visits that have the same schedule and start time as `body`.

        Only the visits collection supports this lookup.
        """
        index = self._indexes["time"]
        return index.find(index.key(body))

    def by_origin(self, origin: str) -> list[Record]:
        """Return the records that were created with this origin ID, including tombstones."""
        return [self.records[record_id] for record_id in self._origins.get(origin, [])]

    def since(self, stamp: int | None) -> int:
        """Return the position of the first record modified at or after `stamp` (microseconds)."""
        return 0 if stamp is None else bisect_left(self._order, (stamp // self._step, _FIRST_ID))

    def after(self, step: int, record_id: str) -> int:
        """Return the position that follows `(step, record_id)`, even if that record has since moved.

        `step` is a timestamp in units of the dialect's `stamp_step`.
        """
        return bisect_left(self._order, (step, record_id + "\0"))

    def page(self, start: int, size: int) -> list[Record]:
        """Return up to `size` records from position `start`, ordered by timestamp and ID."""
        return [self.records[record_id] for _, record_id in self._order[start : start + size]]

    def __len__(self) -> int:
        return len(self._order)

    def __iter__(self) -> Iterator[Record]:
        return iter(self.page(0, len(self._order)))

    def sample(self, rng: random.Random) -> Record | None:
        """Return a random live record, or None if 20 attempts do not find one."""
        for _ in range(20 if self._live else 0):
            record = self.records[rng.choice(self._live)]
            if not record.deleted:
                return record
        return None

    def equal(self, filters: dict[str, Any]) -> list[Record]:
        """Return the live records that have exactly the given values at the given paths."""
        matching_ids: set[str] | None = None
        for path, value in filters.items():
            ids = self._value_index(path).find((value,))
            matching_ids = set(ids) if matching_ids is None else matching_ids & ids
        return [self.records[record_id] for record_id in sorted(matching_ids or ())]

    def _value_index(self, path: str) -> Index:
        name = "value:" + path
        if name not in self._indexes:
            index = _ValueIndex(self.form, (path,))
            for record in self.records.values():
                if not record.deleted:
                    index.add(record.id, record.fields())
            self._indexes[name] = index
        return self._indexes[name]


def found_by_key(store: RecordCollection, body: Body) -> list[Record]:
    """Return the live records that have the same natural key as `body`.

    Raises:
        RequestRejected: INVALID_FIELD, naming the key field that is missing or invalid.
    """
    form = store.form
    key = key_of(form, body, form.key)
    if key is None:
        invalid_path = next(path for path in form.key if key_of(form, body, (path,)) is None)
        problem = (
            "не заполнено"
            if at(body, invalid_path) is None
            else f"нужно {form.field(invalid_path).format.expected}"
        )
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, f"Поиск по ключу, поле «{invalid_path}»: {problem}", invalid_path
        )
    return [store.records[record_id] for record_id in sorted(store.keyed(key))]
