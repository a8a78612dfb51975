"""The data layer of one simulated system: records, validation, the write log and change listeners."""

from collections.abc import Callable, Iterable

import orjson

from medmost_stand.clock import OffsetClock
from medmost_stand.data.effects import Actor, Effects
from medmost_stand.data.record import Record
from medmost_stand.data.records import RecordCollection
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.rules import WriteValidator
from medmost_stand.data.schema import Body, Dialect, at
from medmost_stand.data.storage import Storage
from medmost_stand.server.idempotency import Idempotency

Listener = Callable[[Record], None]
_SAVE = "INSERT OR REPLACE INTO record VALUES (?, ?, ?, ?, ?, ?, ?)"


class System:
    """The records of one system. Every write goes through this class, whatever its source.

    The methods are synchronous. They validate first, so nothing has changed if they raise `RequestRejected`.
    The caller must await `storage.committed()` before sending a response.
    """

    def __init__(self, dialect: Dialect, storage: Storage, clock: OffsetClock) -> None:
        self.dialect = dialect
        self.storage = storage
        self.clock = clock
        self.effects = Effects(storage)
        self.idempotency = Idempotency(storage, clock)
        self.listeners: list[Listener] = []
        self._load_records(())
        rows = storage.read("SELECT collection, id, version, stamp, origin, deleted, body FROM record")
        self._load_records(Record(c, i, v, s, o, bool(d), bytes(b)) for c, i, v, s, o, d, b in rows)

    def _load_records(self, records: Iterable[Record]) -> None:
        self.collections = {
            name: RecordCollection(self.dialect.forms[name], self.dialect)
            for name in self.dialect.collections
        }
        self.rules = WriteValidator(self.dialect, self.collections)
        for record in sorted(records, key=lambda record: (record.stamp, record.id)):
            if record.collection not in self.collections:
                # Skip a collection whose definition file was not loaded in this run. Its records stay in the
                # database.
                continue
            self.collections[record.collection].put(record, record.fields())

    def seed(self, records: Iterable[Record]) -> None:
        """Replace all data with the records of a generated world.

        The records are not validated, because planted records may violate the rules on purpose.
        """
        seeded = list(records)
        self.storage.write("DELETE FROM record")
        self.storage.write_many(
            _SAVE, ((r.collection, r.id, r.version, r.stamp, r.origin, r.deleted, r.body) for r in seeded)
        )
        self.effects.clear()
        self.idempotency.clear()
        self._load_records(seeded)

    def get(self, collection: str, record_id: str) -> Record:
        """Return a record or its tombstone, or raise `RequestRejected` (NOT_FOUND)."""
        record = self.collections[collection].records.get(record_id)
        if record is None:
            raise RequestRejected(RejectionReason.NOT_FOUND, "Такой записи нет")
        return record

    def create(self, collection: str, body: Body, actor: Actor, record_id: str | None = None) -> Record:
        """Create a record with version 1. The origin ID is read from the origin field of `body`."""
        origin = self._origin(body)
        body = self._client_fields(body)
        self.rules.check(collection, body, None, None, actor.client)
        record = self._store(collection, record_id or self.dialect.new_id(), 1, origin, body)
        self.effects.add("POST", record, body, actor, self._update_slots(collection, None, body))
        return record

    def replace(
        self, collection: str, record_id: str, body: Body, expected: int | None, actor: Actor
    ) -> Record:
        """Replace the body of a record and increment its version.

        The stored values of `movedFrom` and `movedTo` are preserved, because the system sets them.
        """
        old = self._get_at_version(collection, record_id, expected)
        if old.deleted:
            raise RequestRejected(RejectionReason.GONE, "Запись удалена")
        before = old.fields()
        preserved = {name: before[name] for name in ("movedFrom", "movedTo") if name in before}
        body = self._client_fields(body) | preserved
        self.rules.check(collection, body, before, record_id, actor.client)
        record = self._store(collection, record_id, old.version + 1, old.origin, body)
        self.effects.add("PUT", record, body, actor, self._update_slots(collection, before, body))
        return record

    def delete(self, collection: str, record_id: str, expected: int | None, actor: Actor) -> Record:
        """Replace a record with a tombstone. Deleting it again returns the existing tombstone."""
        old = self._get_at_version(collection, record_id, expected)
        if old.deleted:
            return old
        record = self._store(collection, record_id, old.version + 1, old.origin, None)
        self.effects.add("DELETE", record, {}, actor, self._update_slots(collection, old.fields(), None))
        return record

    def move(self, visit_id: str, changes: Body, expected: int | None, actor: Actor) -> Record:
        """Reschedule a booked visit.

        Create and return a new record with `movedFrom`. The original record remains, with a canceled status.
        """
        vocabulary = self.dialect.visit
        old = self._get_at_version("visits", visit_id, expected)
        if old.deleted:
            raise RequestRejected(RejectionReason.GONE, "Запись удалена")
        before = old.fields()
        if at(before, vocabulary.status) != vocabulary.booked:
            raise RequestRejected(
                RejectionReason.STATUS_BACKWARD,
                "Перенести можно только предстоящую запись",
                vocabulary.status,
            )
        moved = (
            before
            | self._client_fields(changes)
            | {"movedFrom": visit_id, vocabulary.status: vocabulary.booked}
        )
        moved.pop("movedTo", None)
        self.rules.check("visits", moved, None, visit_id, actor.client)
        record = self._store("visits", self.dialect.new_id(), 1, None, moved)
        cancelled_body = before | {
            vocabulary.status: vocabulary.cancelled,
            vocabulary.cancel_reason: "Перенесена на другое время",
            "movedTo": record.id,
        }
        cancelled = self._store("visits", visit_id, old.version + 1, old.origin, cancelled_body)
        slots = [
            *self._update_slots("visits", before, cancelled_body),
            *self._update_slots("visits", None, moved),
        ]
        self.effects.add("MOVE", record, moved, actor, [cancelled, *slots])
        return record

    def put_unchecked(self, collection: str, record_id: str, body: Body, actor: Actor) -> Record:
        """Store the next version of a record without validation.

        This is for endpoints that apply their own rules, such as the one that changes the status of an order.
        """
        old = self.get(collection, record_id)
        record = self._store(collection, record_id, old.version + 1, old.origin, body)
        self.effects.add("PUT", record, body, actor)
        return record

    def put_external(self, collection: str, record_id: str, body: Body, actor: Actor) -> Record:
        """Store a record that another service owns, under that service's ID and without validation."""
        record = self._store(collection, record_id, 1, None, body)
        self.effects.add("POST", record, body, actor)
        return record

    def _get_at_version(self, collection: str, record_id: str, expected: int | None) -> Record:
        record = self.get(collection, record_id)
        if expected is not None and record.version != expected:
            raise RequestRejected(
                RejectionReason.VERSION_MISMATCH,
                f"Запись изменилась: сейчас версия {record.version}, в запросе {expected}",
                headers={"ETag": f'"{record.version}"'},
            )
        return record

    def _origin(self, body: Body) -> str | None:
        origin = body.get(self.dialect.origin_field)
        if origin is None or origin == "":
            return None
        if not isinstance(origin, str) or len(origin) > 200:
            field = self.dialect.origin_field
            raise RequestRejected(
                RejectionReason.INVALID_FIELD, f"Поле «{field}»: нужна строка до 200 знаков", field
            )
        return origin

    def _client_fields(self, body: Body) -> Body:
        return {name: value for name, value in body.items() if name not in self.dialect.server_fields}

    def _store(
        self, collection: str, record_id: str, version: int, origin: str | None, body: Body | None
    ) -> Record:
        raw = orjson.dumps(body or {})
        record = Record(collection, record_id, version, self.clock.stamp(), origin, body is None, raw)
        self.collections[collection].put(record, body or {})
        self.storage.write(_SAVE, (collection, record_id, version, record.stamp, origin, record.deleted, raw))
        for listener in self.listeners:
            listener(record)
        return record

    def _update_slots(self, collection: str, before: Body | None, after: Body | None) -> list[Record]:
        """Update the slots affected by a change to a visit, and return the changed slots.

        Only EMIAS manages slots. Booking a visit occupies its slot. Canceling, moving or deleting the visit
        frees the slot.
        """
        vocabulary = self.dialect.visit
        if collection != "visits" or not vocabulary.keeps_grid:
            return []
        old_slot = self._slot_key(before)
        new_slot = self._slot_key(after)
        if old_slot == new_slot:
            return []
        changed = (
            [] if old_slot is None else self._set_slot_status(old_slot, vocabulary.busy, vocabulary.free)
        )
        if new_slot is not None and after is not None and at(after, vocabulary.status) == vocabulary.booked:
            changed += self._set_slot_status(new_slot, vocabulary.free, vocabulary.busy)
        return changed

    def _slot_key(self, visit: Body | None) -> tuple[str, object] | None:
        vocabulary = self.dialect.visit
        if visit is None or at(visit, vocabulary.status) in (vocabulary.cancelled, vocabulary.rejected):
            return None
        schedule = at(visit, vocabulary.schedule)
        start = at(visit, vocabulary.start)
        return None if schedule is None or start is None else (schedule, start)

    def _set_slot_status(self, slot_key: tuple[str, object], old: str, new: str) -> list[Record]:
        vocabulary = self.dialect.visit
        slots = self.collections["slots"]
        changed = []
        for slot_id in sorted(
            slots.by_key({vocabulary.slot_schedule: slot_key[0], vocabulary.slot_start: slot_key[1]})
        ):
            slot = slots.records[slot_id]
            body = slot.fields()
            if at(body, vocabulary.slot_status) == old:
                body[vocabulary.slot_status] = new
                changed.append(self._store("slots", slot_id, slot.version + 1, slot.origin, body))
        return changed
