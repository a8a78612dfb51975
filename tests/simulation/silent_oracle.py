"""The invariants of runs with a `SilentClinic`. This module imports nothing from medmost.

A result is identified by its document number, and a visit by its start, because every visit has its own hour.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from simulation.documents import STATES, STATUS
from simulation.effect_log import EffectLog
from simulation.silent_clinic import SilentClinic
from simulation.system_apis import MOSCOW
from simulation.system_model import Doc, Effect, StoredRecord, SystemModel

Key = tuple[str, Any]
"""A collection, and the document number, start or policy number that identifies a record in it."""
PORTAL_STATUSES = {emias: portal for portal, emias in STATES.values()}
ENDED = ("Отменена", "Отклонена")
IN_FLIGHT_SECONDS = 5.0
"""A copy that has been correct for less time may be removed by a request that was already planned."""
MAX_DELETES = 20


def key_of(side: str, collection: str, doc: Doc) -> Key:
    is_portal = side == "gosuslugi"
    if collection == "visits" and is_portal:
        return collection, datetime.strptime(doc["Начало приёма"], "%d.%m.%Y %H:%M").replace(tzinfo=MOSCOW)
    if collection == "visits":
        return collection, datetime.fromisoformat(doc["startTime"])
    if collection == "results":
        return collection, doc["Номер документа" if is_portal else "documentId"]
    return collection, doc["Номер полиса" if is_portal else "policyNumber"]


@dataclass
class SilentLog(EffectLog):
    clinic: SilentClinic | None = None
    portal: SystemModel | None = None
    linked_numbers: set[str] = field(default_factory=set)
    has_only_short_faults: bool = False
    owners: dict[Key, set[str]] = field(default_factory=lambda: defaultdict(set))
    changed_at: dict[Key, float] = field(default_factory=dict)  # by a user
    requests: dict[Key, set[str]] = field(default_factory=lambda: defaultdict(set))  # by the citizen
    last_requests: dict[Key, str] = field(default_factory=dict)  # those that no staff member has overridden
    bulk: set[Key] = field(default_factory=set)  # the deleted records whose stop nobody has released
    bulk_deletes: int = 0
    created: set[Key] = field(default_factory=set)
    hours: dict[str, set[Key]] = field(default_factory=lambda: defaultdict(set))  # of each clinic visit
    stamps: dict[str, float] = field(default_factory=dict)  # of each record's latest version
    nameless: set[Key] = field(default_factory=set)  # the copies that were made anew after a doctor departed
    written_versions: dict[str, int] = field(default_factory=dict)  # medmost's last write of each visit
    written_at: dict[str, float] = field(default_factory=dict)
    undone: set[Key] = field(default_factory=set)  # the staff undid such a write before any read showed it

    def safety_stops_released(self, collections: set[str]) -> None:
        if {"", "results"} & collections:
            self.bulk.clear()
            self.bulk_deletes = 0

    # ------------------------------------------------------------ checks of single writes
    def record_effect(self, system: SystemModel, effect: Effect, stored: StoredRecord) -> None:
        if effect.collection == "doctors":
            return
        docs = [doc for doc in (effect.before, effect.after) if doc is not None]
        keys = [key_of(effect.side, effect.collection, doc) for doc in docs]
        self.hours[effect.ref].update(keys)
        assert self.clinic is not None
        is_new_copy = effect.side == "gosuslugi" and effect.by == "medmost" and effect.before is None
        has_returned = any(keys[-1] in self.hours[ref] for ref in self.clinic.returned_without_doctor)
        if (is_new_copy and self.clinic.departed) or has_returned or keys[0] in self.nameless:
            self.nameless.add(keys[-1])
        if effect.by != "medmost":
            self.changed_at |= dict.fromkeys(keys, effect.at)
            number = docs[-1].get("policyNumber") or docs[-1]["Номер полиса"]
            self.owners[keys[-1]].add(number)
            self.stamps[effect.ref] = stored.stamp
            is_moved_copy = effect.side == "gosuslugi" and keys[0] in self.undone
            if is_moved_copy or self._undoes_unread_write(effect, stored):
                self.undone.update(keys)
            return
        self.writes += 1
        self.synced[effect.op if effect.op != "put" else "edit"] += 1
        if effect.side == "emias":
            self.changed_at |= dict.fromkeys(keys, effect.at)
            self.written_versions[effect.ref] = stored.version
            self.written_at[effect.ref] = stored.stamp
            self._check_clinic_write(effect, keys[-1])
            self.stamps[effect.ref] = stored.stamp
        else:
            self._check_portal_write(effect, keys)

    def _undoes_unread_write(self, effect: Effect, stored: StoredRecord) -> bool:
        """Return whether a deletion or an earlier timestamp looks like a replica that lacks the write."""
        assert self.clinic is not None
        looks_older = effect.after is None or stored.stamp < self.written_at.get(effect.ref, 0.0)
        written = self.written_versions.get(effect.ref, 0)
        return looks_older and self.clinic.read_versions.get(effect.ref, 0) < written

    def _check_clinic_write(self, effect: Effect, key: Key) -> None:
        assert self.clinic is not None
        # No client can detect an edit that has no new timestamp and that the replica does not have yet.
        replicated = self.clinic.replica[0]["visits"].get(effect.ref) if self.clinic.replica else None
        is_hidden = replicated is not None and replicated.stamp == self.stamps.get(effect.ref)
        before = (replicated.doc if is_hidden else effect.before) or {}
        after = effect.after or {}
        changed = {name for name in {*before, *after} if before.get(name) != after.get(name)}
        endings = {"cancel", "delete"} & {
            name for hour in self.hours[effect.ref] for name in self.requests[hour]
        }
        if effect.op == "create":
            is_asked = bool({"book", "move"} & self.requests[key]) and key not in self.created
            self.created.add(key)
        elif effect.op == "delete":
            is_asked = "delete" in endings
        elif changed <= {"status", "cancelReason"}:
            is_asked = after["status"] == "CANCELLED" and bool(endings)
        else:
            is_asked = changed <= {"startTime", "endTime"} and "move" in self.requests[key]
        if not is_asked:
            self.problems.append(f"not-asked: {effect.op} of {effect.ref} at the clinic: {sorted(changed)}")

    def _check_portal_write(self, effect: Effect, keys: list[Key]) -> None:
        after = effect.after
        if after is not None and effect.collection != "policies":
            if after["Номер полиса"] not in self.owners[keys[-1]]:
                self.problems.append(f"wrong-patient: {effect.ref} was sent to another patient")
            if after["Номер полиса"] not in self.linked_numbers:
                self.problems.append(f"no-consent: {effect.ref} was sent without a link")
        if effect.before is None or (after is not None and after.get(STATUS["gosuslugi"]) not in ENDED):
            return
        key = keys[0]
        if key in self.bulk:
            self.bulk_deletes += 1
            if self.bulk_deletes > MAX_DELETES:
                self.problems.append(f"deletes: {self.bulk_deletes} copies were deleted without a review")
        is_settled = effect.at - self.changed_at.get(key, 0.0) > IN_FLIGHT_SECONDS
        was_correct = (key, self._as_shown(effect.collection, effect.before)) in self._entered()
        if self.has_only_short_faults and is_settled and was_correct:
            self.problems.append(f"removed: {effect.ref} was a correct copy")

    # ------------------------------------------------------------ comparison of the systems
    def _entered(self) -> Counter[tuple[Key, Any]]:
        """Return what linked patients should see. Ended visits have no stated time."""
        assert self.clinic is not None
        docs = (
            (name, self.clinic.doc(name, ref))
            for name in ("policies", "results", "visits")
            for ref in self.clinic.live_refs(name)
        )
        return Counter(
            (key_of("emias", name, doc), self._as_entered(name, doc))
            for name, doc in docs
            if (name == "policies" or doc["policyNumber"] in self.linked_numbers)
            and doc.get("status") != "CANCELLED"
            and doc.get("confidentialityCode") != "R"
        )

    def _as_entered(self, collection: str, doc: Doc) -> tuple[Any, ...]:
        assert self.clinic is not None
        if collection == "results":
            return doc["policyNumber"], *(row["value"] for row in doc.get("observations", ()))
        if collection == "visits":
            doctor = self.clinic.doc("doctors", doc["doctorId"])
            return doc["policyNumber"], PORTAL_STATUSES[doc["status"]], self._name(doctor["name"])
        return (doc["lastName"],)

    def _as_shown(self, collection: str, doc: Doc) -> tuple[Any, ...]:
        if collection == "results":
            return doc["Номер полиса"], *(int(row["Значение"]) for row in doc.get("Показатели") or ())
        if collection == "visits":
            assert self.clinic is not None
            is_unknown = not doc.get("Врач") and key_of("gosuslugi", collection, doc) in self.nameless
            name = min(self.clinic.departed) if is_unknown else self._name(doc.get("Врач", ""))
            return doc["Номер полиса"], doc[STATUS["gosuslugi"]], name
        return (doc["Фамилия"],)

    def _name(self, name: str) -> str:
        """Return a doctor's name. That of a departed doctor may be any that medmost last read."""
        assert self.clinic is not None
        ref = name.partition(" ")[0]
        return ref if ref in self.clinic.departed else name

    def differences(self) -> dict[Key, str]:
        """Return a description of each record whose copy is missing, wrong or doubled."""
        assert self.portal is not None
        docs = (
            (name, self.portal.doc(name, ref))
            for name in ("policies", "results", "visits")
            for ref in self.portal.live_refs(name)
        )
        shown = Counter(
            (key_of("gosuslugi", name, doc), self._as_shown(name, doc))
            for name, doc in docs
            if doc.get(STATUS["gosuslugi"]) not in ENDED
        )
        entered = self._entered()
        return {
            item[
                0
            ]: f"{item[0][0]} {item[0][1]} {item[1][1:]} is shown {shown[item]} times, not {entered[item]}"
            for item in entered | shown
            if shown[item] != entered[item]
        }

    def missing_cancellations(self) -> Iterator[str]:
        """Yield the clinic's canceled visits that have no current copy, unless the citizen has deleted it."""
        assert self.clinic is not None
        assert self.portal is not None
        copies = (self.portal.doc("visits", ref) for ref in self.portal.live_refs("visits"))
        shown = {(key_of("gosuslugi", "visits", doc), self._as_shown("visits", doc)[-1]) for doc in copies}
        for ref in self.clinic.live_refs("visits"):
            doc = self.clinic.doc("visits", ref)
            key = key_of("emias", "visits", doc)
            is_deleted = any("delete" in self.requests[hour] for hour in self.hours[ref])
            doctor = self._as_entered("visits", doc)[-1]
            if doc["status"] == "CANCELLED" and (key, doctor) not in shown and not is_deleted:
                yield f"out-of-sync: the canceled visit {key[1]} with {doctor} is not shown"

    def lost_requests(self) -> Iterator[str]:
        """Yield the citizens' requests that the clinic does not have, although its staff did not object."""
        booked = {key for key, _ in self._entered()}
        for key, request in self.last_requests.items():
            if (key in booked) != (request in ("book", "move")):
                yield f"lost: the citizen's request to {request} {key[1]} has not reached the clinic"
