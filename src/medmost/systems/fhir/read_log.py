"""A persistent set of the resource types, Schedules, Slots and visits that this installation has read.

It distinguishes resources that the server has stopped returning from those that it never had. The entries
about Slots and visits expire when no booking can overlap them any more.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import NamedTuple, Protocol

from medmost.domain.appointments.slot_log import HOURS_PER_WEEK, expiry_of_week

Expiring = Mapping[tuple[str, str], float]
"""Pairs of names, each with the Unix time after which it is deleted."""


class RowStore(Protocol):
    """The storage of the log. `store.records.appointments.slot_log` describes the rows that expire."""

    async def add(self, inclusions: Collection[tuple[str, str]]) -> object: ...

    async def add_expiring(self, rows: Expiring) -> None: ...

    async def remove_members(self, keys: Collection[str]) -> None: ...

    async def by_members(self, keys: Collection[str]) -> set[tuple[str, str]]: ...

    async def by_owners(self, refs: Collection[str]) -> set[tuple[str, str]]: ...

    async def add_visits(self, visits: Expiring) -> None: ...

    async def visits_in(self, slots: Collection[str]) -> set[str]: ...

    async def add_used_slots(self, slots: Collection[tuple[str, str]]) -> None: ...

    async def schedules_of_used(self, slots: Collection[str]) -> set[tuple[str, str]]: ...


class LoggedSlot(NamedTuple):
    name: str
    schedule: str
    start: datetime
    expires_at: float
    is_busy: bool


class ReadLog:
    """Each entry is a row of the membership index. Resources are named by relative references."""

    def __init__(self) -> None:
        self.store: RowStore | None = None
        self._types: set[str] = set()

    async def add_type(self, type_: str) -> None:
        if type_ not in self._types:
            await self._add([f"read:{type_}"])
            self._types.add(type_)

    async def has_type(self, type_: str) -> bool:
        return type_ in self._types or await self._has_any([f"read:{type_}"])

    async def set_closed(self, type_: str, ids: Collection[str], closed: set[str]) -> None:
        """Record which of the resources that were just read are closed."""
        recorded = await self.closed(type_, ids)
        await self._add([f"closed:{type_}/{id_}" for id_ in closed - recorded])
        if self.store is not None:
            await self.store.remove_members([f"closed:{type_}/{id_}" for id_ in recorded - closed])

    async def closed(self, type_: str, ids: Collection[str]) -> set[str]:
        """Return those of the resources that were closed when they were last read."""
        return {key.partition("/")[2] for key in await self._owners([f"closed:{type_}/{id_}" for id_ in ids])}

    async def add_slots_of(self, schedules: Collection[str]) -> None:
        await self._add([f"slots:{schedule}" for schedule in schedules])

    async def has_slots_of(self, schedules: Collection[str]) -> bool:
        return await self._has_any([f"slots:{schedule}" for schedule in schedules])

    async def add_schedules(self, actors: Collection[tuple[str, str]]) -> None:
        """Record pairs of a Schedule and one of its doctors."""
        await self._add_rows({(f"actor:{doctor}", schedule) for schedule, doctor in actors})
        joined = await self._join(actors, "week:")
        await self._add_weeks({(f"{doctor}|", int(week), schedule) for schedule, doctor, week in joined})

    async def doctors_of(self, schedules: Collection[str]) -> set[str]:
        """Return the current and the former doctors of Schedules."""
        rows = await self.store.by_owners(schedules) if self.store is not None else set()
        return {key.removeprefix("actor:") for key, __ in rows if key.startswith("actor:")}

    async def schedules_of(self, doctors: Collection[str], since: datetime, end: datetime) -> set[str]:
        """Return the doctors' Schedules that have had Slots in a period, which is extended to whole weeks."""
        weeks = range(_week(since), _week(end) + 1)
        return await self._owners([f"{doctor}|{week}" for doctor in doctors for week in weeks])

    async def add_slots(self, slots: Collection[LoggedSlot]) -> None:
        """Record each Slot with its Schedule, its start and whether it is busy."""
        rows = {(f"{slot.schedule}|{_hour(slot.start)}", slot.name): slot.expires_at for slot in slots}
        statuses = {_busy_key(slot.name, slot.start): slot for slot in slots}
        await self._add_expiring(
            rows | {(key, key): slot.expires_at for key, slot in statuses.items() if slot.is_busy}
        )
        freed = await self._owners([key for key, slot in statuses.items() if not slot.is_busy])
        if self.store is not None:
            await self.store.remove_members(freed)
        weeks = {(slot.schedule, str(_week(slot.start))) for slot in slots}
        await self._add_weeks({("week:", int(week), schedule) for schedule, week in weeks})
        joined = await self._join(weeks, "actor:")
        await self._add_weeks({(f"{doctor}|", int(week), schedule) for schedule, week, doctor in joined})

    async def slots_in(self, schedules: Collection[str], since: datetime, end: datetime) -> set[str]:
        """Return the Slots that start in a period, which is extended to whole hours."""
        hours = range(_hour(since), _hour(end) + 1)
        return await self._owners([f"{schedule}|{hour}" for schedule in schedules for hour in hours])

    async def busy_at(self, slots: Collection[str], start: datetime) -> set[str]:
        """Return those of the Slots that begin at `start` and were last recorded as busy."""
        by_key = {_busy_key(slot, start): slot for slot in slots}
        return {by_key[key] for key in await self._owners(list(by_key))}

    async def schedules_with(self, slots: Collection[str]) -> set[tuple[str, str]]:
        """Return pairs of a Slot and a Schedule to which it has belonged."""
        rows = await self.store.by_owners(slots) if self.store is not None else set()
        return {(slot, key.partition("|")[0]) for key, slot in rows}

    async def add_used_slots(self, slots: Collection[tuple[str, str]]) -> None:
        """Record the Schedules of Slots that visits refer to. A past visit needs them after a purge."""
        if self.store is not None:
            await self.store.add_used_slots(slots)

    async def last_schedules(self, slots: Collection[str]) -> set[tuple[str, str]]:
        """Like `schedules_with`, but also for the Slots of visits whose other entries have expired."""
        known = await self.schedules_with(slots)
        expired = set(slots) - {slot for slot, __ in known}
        return known | (await self.store.schedules_of_used(expired) if self.store is not None else set())

    async def add_visits(self, visits: Expiring) -> None:
        """Record pairs of an Appointment and one of its Slots."""
        if self.store is not None:
            await self.store.add_visits(visits)

    async def visits_in(self, slots: Collection[str]) -> set[str]:
        """Return the Appointments that have used any of the Slots."""
        return await self.store.visits_in(slots) if self.store is not None else set()

    async def _join(self, pairs: Collection[tuple[str, str]], prefix: str) -> list[tuple[str, str, str]]:
        """Extend each pair with its Schedule's recorded doctors or weeks. Either can be read first."""
        schedules = {schedule for schedule, __ in pairs}
        recorded = defaultdict[str, list[str]](list)
        for key, schedule in await self.store.by_owners(schedules) if self.store is not None else ():
            if key.startswith(prefix):
                recorded[schedule].append(key.removeprefix(prefix))
        return [(schedule, value, other) for schedule, value in pairs for other in recorded[schedule]]

    async def _add(self, keys: list[str]) -> None:
        await self._add_rows({(key, key) for key in keys})

    async def _add_rows(self, rows: set[tuple[str, str]]) -> None:
        if self.store is not None:
            await self.store.add(rows)

    async def _add_weeks(self, rows: set[tuple[str, int, str]]) -> None:
        """Record a prefix followed by a week for each Schedule."""
        await self._add_expiring(
            {(f"{prefix}{week}", schedule): expiry_of_week(week) for prefix, week, schedule in rows}
        )

    async def _add_expiring(self, rows: Expiring) -> None:
        if self.store is not None:
            await self.store.add_expiring(rows)

    async def _owners(self, keys: list[str]) -> set[str]:
        rows = await self.store.by_members(keys) if self.store is not None else set()
        return {owner for __, owner in rows}

    async def _has_any(self, keys: list[str]) -> bool:
        return bool(await self._owners(keys))


def whole_hours(since: datetime, end: datetime) -> tuple[datetime, datetime]:
    """Return the period that `ReadLog.slots_in` covers, with an exclusive end."""
    first, last = (datetime.fromtimestamp(hour * 3600, UTC) for hour in (_hour(since), _hour(end) + 1))
    return first, last


def _busy_key(slot: str, start: datetime) -> str:
    return f"busy:{slot}|{int(start.timestamp())}"


def _hour(moment: datetime) -> int:
    return int(moment.timestamp()) // 3600


def _week(moment: datetime) -> int:
    return _hour(moment) // HOURS_PER_WEEK
