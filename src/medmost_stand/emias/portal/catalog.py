"""The numeric IDs that the portal uses for records.

The IDs fit in 64 bits and are stable for the lifetime of a record. Their lengths match the real ones: 11
digits for `availableResourceId`, 9 for `complexResourceId`, and 12 for `referralId` and `appointmentId`.
"""

import hashlib
from collections.abc import Callable, Iterator
from typing import Any

from medmost_stand.data.record import Record
from medmost_stand.data.records import RecordCollection
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System


def stable_id(kind: str, name: str, digits: int) -> int:
    """Derive a stable number with `digits` digits from a name."""
    digest = int.from_bytes(hashlib.blake2b(f"{kind}:{name}".encode(), digest_size=8).digest())
    minimum: int = 10 ** (digits - 1)
    return minimum + digest % (9 * minimum)


def appointment_id(record: Record) -> int:
    """Return the 12-digit ID of a visit. It is derived by hashing if the record ID has another format.

    Visits created by EMIAS have 12-digit record IDs, but seeded visits do not.
    """
    return (
        int(record.id) if record.id.isdigit() and len(record.id) == 12 else stable_id("visit", record.id, 12)
    )


def short_name(doctor: Body) -> str:
    """Return a doctor's last name and initials, such as «Иванов И. И.»."""
    initials = [f"{doctor[field][0]}." for field in ("firstName", "secondName") if doctor.get(field)]
    return " ".join([str(doctor.get("lastName", "")), *initials])


class Catalog:
    """Lookup of a system's records by their portal IDs.

    A lookup table is rebuilt when its collection changes.
    """

    def __init__(self, system: System) -> None:
        self.system = system
        self._tables: dict[str, tuple[tuple[RecordCollection, int, int], dict[int, Record]]] = {}

    def resource(self, resource_id: int) -> Body | None:
        """Return the schedule with this `availableResourceId`, or None."""
        return self._find("schedules", resource_id, lambda record: self.resource_id(record.fields()))

    def lpu(self, lpu_id: int) -> Body | None:
        """Return the organization with this `lpuId`, or None."""
        return self._find(
            "organizations", lpu_id, lambda record: self.lpu_id(str(record.fields().get("oid")))
        )

    def resource_id(self, schedule: Body) -> int:
        return stable_id("resource", str(schedule["scheduleId"]), 11)

    def complex_id(self, schedule: Body) -> int:
        return stable_id("complex", str(schedule["scheduleId"]), 9)

    def lpu_id(self, oid: str) -> int:
        return stable_id("lpu", oid, 8)

    def organization(self, oid: str) -> Body:
        """Return the organization with this OID, or an empty dictionary if it does not exist."""
        return next(self._keyed("organizations", oid), {})

    def schedule(self, schedule_id: Any) -> Body | None:
        """Return the schedule with this `scheduleId`, or None."""
        return next(self._keyed("schedules", str(schedule_id)), None)

    def live(self, collection: str) -> Iterator[Body]:
        """Return the bodies of all live records in a collection."""
        return (record.fields() for record in self.system.collections[collection] if not record.deleted)

    def _keyed(self, collection: str, value: str) -> Iterator[Body]:
        store = self.system.collections[collection]
        return (store.records[record_id].fields() for record_id in sorted(store.keyed((value,))))

    def _find(self, collection: str, portal_id: int, get_portal_id: Callable[[Record], int]) -> Body | None:
        store = self.system.collections[collection]
        newest = store.page(len(store) - 1, 1)
        # Compare the `RecordCollection` object too, because resetting the simulator replaces it.
        state = (store, len(store), newest[0].stamp if newest else 0)
        cached = self._tables.get(collection)
        if cached is None or cached[0] != state:
            cached = (state, {get_portal_id(record): record for record in store if not record.deleted})
            self._tables[collection] = cached
        record = cached[1].get(portal_id)
        return None if record is None else record.fields()
