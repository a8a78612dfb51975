"""A clinic whose API does not announce every change. This module imports nothing from medmost.

Its versions are timestamps, it deletes rows without a trace, and it can serve reads from a lagging replica or
to an account that has lost its permissions. `silent/system.yaml` describes it to medmost.
"""

from bisect import insort
from copy import copy
from typing import Any, NoReturn

from simulation.system_apis import Emias
from simulation.system_model import Doc, Response, StoredRecord, iso, parts

ALL = ""
"""The collection that stands for all collections."""
CONFIRMATION_SECONDS = 30.0
"""The shortest time after which medmost confirms that a record is missing."""


class SilentClinic(Emias):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.natural_key = _natural_key
        self.replica: tuple[Any, Any] | None = None
        self.denied: set[str] = set()
        self.departed: set[str] = set()  # the doctors whom the API no longer returns
        self.read_versions: dict[str, int] = {}  # the highest version of each record that a read has returned
        self.missing_at: dict[str, list[float]] = {}  # the consecutive reads that did not find each record
        self.returned_without_doctor: set[str] = set()  # the visits that medmost could take for deleted
        self._is_reading = False
        self._forced_stamp: float | None = None

    # ------------------------------------------------------------ changes that no list announces
    def _stamp(self) -> float:
        return self._forced_stamp or self.now()

    def update_silently(self, collection: str, ref: str, doc: Doc, *, seconds_earlier: float = 0.0) -> None:
        """Change a record without a later timestamp, as a child row or a long transaction does."""
        self._forced_stamp = self.records_in(collection)[ref].stamp - seconds_earlier
        try:
            self.user_update(collection, ref, doc)
        finally:
            self._forced_stamp = None

    def age(self, collection: str, ref: str, seconds: float) -> None:
        """Make an initial record older."""
        stored = self.records_in(collection)[ref]
        self._order[collection].remove((stored.stamp, ref))
        stored.stamp -= seconds
        insort(self._order[collection], (stored.stamp, ref))

    # ------------------------------------------------------------ what a reader sees
    def freeze_replica(self) -> None:
        records = {
            name: {ref: copy(stored) for ref, stored in of_name.items()}
            for name, of_name in self.records.items()
        }
        self.replica = records, {name: list(order) for name, order in self._order.items()}

    def _route(
        self, method: str, path: str, query: dict[str, str], headers: dict[str, str], body: bytes | None
    ) -> NoReturn:
        is_read = method == "GET" or path.endswith(":search")
        collection = parts(path, "/api/v1")[0].partition(":")[0]
        primary = self.records, self._order
        self._is_reading = is_read
        if is_read and self.denied & {ALL, collection}:
            self.records, self._order = {}, {}
        elif is_read and self.replica is not None:
            self.records, self._order = self.replica
        try:
            super()._route(method, path, query, headers, body)
        finally:
            self.records, self._order = primary
            self._is_reading = False

    def _is_visible(self, stored: StoredRecord | None) -> bool:
        return stored is not None and stored.doc is not None and stored.ref not in self.departed

    def serialize(self, collection: str, stored: StoredRecord) -> Doc:
        if self._is_reading:
            self.read_versions[stored.ref] = max(stored.version, self.read_versions.get(stored.ref, 0))
            misses = self.missing_at.pop(stored.ref, [0.0])
            has_no_doctor = (stored.doc or {}).get("doctorId") in self.departed
            if has_no_doctor and misses[-1] - misses[0] >= CONFIRMATION_SECONDS:
                self.returned_without_doctor.add(stored.ref)
        return {
            name: value for name, value in super().serialize(collection, stored).items() if name != "version"
        }

    def _rows(
        self, collection: str, since: float | None, after: tuple[float, str] | None = None
    ) -> list[StoredRecord]:
        return [stored for stored in super()._rows(collection, since, after) if self._is_visible(stored)]

    def _by_origin(self, collection: str, origin: str) -> list[Doc]:
        return [doc for doc in super()._by_origin(collection, origin) if "deletedAt" not in doc]

    def _handle_record(
        self, method: str, collection: str, ref: str, headers: dict[str, str], payload: Any
    ) -> None:
        stored = self.records_in(collection).get(ref)
        if stored is None or not self._is_visible(stored):
            if self._is_reading:
                self.missing_at.setdefault(ref, []).append(self.now())
            raise self.not_found()
        if method != "GET" and (expected := headers.get("If-Match")):
            is_current = expected == f'"{iso(stored.stamp)}"'
            headers = headers | {"If-Match": f'"{stored.version if is_current else 0}"'}
        try:
            super()._handle_record(method, collection, ref, headers, payload)
        except Response as response:
            if method == "DELETE" and response.status == 200:
                raise Response(204) from None
            raise

    def is_slot_taken(self, body: Doc) -> bool:
        return False  # every visit has its own hour


def _natural_key(_side: str, collection: str, doc: Doc) -> Any:
    if collection == "visits":
        return (doc["policyNumber"], doc["startTime"]) if doc["status"] == "BOOKED" else None
    return doc.get({"policies": "policyNumber", "results": "documentId"}.get(collection, "snils"))
