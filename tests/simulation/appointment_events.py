"""What citizens and staff can do to one appointment, and what must then be true.

The module knows only the records of the two systems. medmost synchronizes completely after each event.
"""

from collections import Counter
from datetime import UTC, datetime
from functools import partial
from typing import NamedTuple

from medmost.domain.record import Side
from simulation.documents import ENDED, patient_of, status_of
from support.memory.app import ManualClock
from support.memory.clinic import FIRST, SECOND
from support.memory.faults import rejection
from support.memory.patients import visit
from support.memory.systems import MemorySystem

TIME_MEMBERS = {Side.EMIAS: ("startTime", "endTime"), Side.GOSUSLUGI: ("Начало приёма", "Окончание приёма")}


class Entry(NamedTuple):
    patient: str
    hour: int
    status: str


class TickingClock(ManualClock):
    def tick(self):
        self.at += 1
        return datetime.fromtimestamp(self.at, UTC)


class VisitSystem(MemorySystem):
    """A system that rejects a taken slot. The portal also rejects a status that moves backward."""

    def entry(self, doc):
        hour = int(doc[TIME_MEMBERS[self.side][0]][11:13])
        return Entry(patient_of(self.side, "visits", doc), hour, status_of(self.side, doc))

    def entries(self):
        return {ref: self.entry(self.doc("visit", ref)) for ref in self.refs("visit")}

    def standing(self):
        return {ref: entry for ref, entry in self.entries().items() if entry.status not in ENDED}

    def at_hour(self, hour):
        doc = visit(self.side, FIRST, hour)
        return {name: doc[name] for name in TIME_MEMBERS[self.side]}

    async def write(self, write):
        if write.kind == "visit":
            others = self.entries()
            new = self.entry(write.doc)
            old = others.pop(write.ref, new)
            is_portal = self.side is Side.GOSUSLUGI
            if is_portal and old.status not in ("booked", new.status):
                raise rejection("status_backward", "Состояние не может вернуться")
            if new.status == "booked" and any(other[1:] == new[1:] for other in others.values()):
                raise rejection("slot_taken" if is_portal else "SIM_SLOT_TAKEN", "Время занято")
        return await super().write(write)


class Appointment:
    """Both systems. `expected` lists the visits that must stand at the clinic after the last event."""

    def __init__(self):
        self.clock = TickingClock()
        self.portal = VisitSystem(Side.GOSUSLUGI, self.clock.tick)
        self.clinic = VisitSystem(Side.EMIAS, self.clock.tick)
        self.link_id = None
        self.is_suspended = False
        self.ref = None  # the clinic's record with which staff work
        self.original_ref = None
        self.deleted_doc = None
        self.hour = 6
        self.last_hour = 6
        self.known_hours = set()
        self.expected = []

    @property
    def is_linked(self):
        return self.link_id is not None and not self.is_suspended

    def events(self):
        """Return the possible events by name."""
        return self._citizen_events() | self._staff_events()

    def play(self, name):
        """Let an event happen. Only a citizen's request may make medmost change the clinic's visits."""
        asked = self.events()[name]() if name in self.events() else None
        self.expected = asked if isinstance(asked, list) else [*self.clinic.standing().values()]
        self.known_hours |= {entry.hour for entry in self.portal.entries().values() if entry.patient == FIRST}

    def _citizen_events(self):
        own = {ref: entry for ref, entry in self.portal.entries().items() if entry.patient == FIRST}
        ref = max(reversed(own), key=lambda ref: own[ref].status not in ENDED, default=None)
        events = {} if self.clinic.standing() else {"book": self._book}
        if ref is not None:
            events["delete"] = partial(self._end, ref, deletes=True)
        if ref is not None and own[ref].status == "booked":
            events["cancel"] = partial(self._end, ref, deletes=False)
            events["move"] = partial(self._move, ref)
            events["comment"] = partial(self.portal.edit, "visit", ref, Комментарий=f"Вопрос {self.clock.at}")
        return events

    def _book(self):
        self.portal.put("visit", visit(Side.GOSUSLUGI, FIRST, self.hour))
        return [Entry(FIRST, self.hour, "booked")] if self.is_linked else None

    def _end(self, ref, *, deletes):
        shown = self.portal.entries()[ref]
        if deletes:
            self.portal.remove("visit", ref)
        else:
            self.portal.edit("visit", ref, **{"Статус записи": "Отменена"})
        return [
            entry for entry in self.clinic.standing().values() if entry != shown or entry.status != "booked"
        ]

    def _move(self, ref):
        self.last_hour += 1
        self.portal.edit("visit", ref, **self.portal.at_hour(self.last_hour))
        return [Entry(FIRST, self.last_hour, "booked")] if self.is_linked else None

    def _staff_events(self):
        entry = self.clinic.entries().get(self.ref)
        edit = partial(partial, self.clinic.edit, "visit", self.ref)
        events = {} if self.clinic.standing() else {"enter": self._enter}
        if events and self.original_ref in self.clinic.entries():
            events["reopen-original"] = self._reopen_original
        if entry is None:
            is_restorable = self.deleted_doc is not None
            restore = partial(self.clinic.put, "visit", self.deleted_doc, self.ref)
            return events | ({"restore": restore} if is_restorable else {})
        name, label = ("unrestrict", "N") if self._is_restricted(self.ref) else ("restrict", "R")
        events[name] = edit(confidentialityCode=label)
        events["reassign"] = edit(policyNumber=SECOND if entry.patient == FIRST else FIRST)
        events["staff-delete"] = self._delete
        if entry.status != "booked":
            name = "reopen" if entry.status in ENDED else "unattend"
            return events | {name: edit(status="BOOKED", cancelReason=None)}
        return events | {
            "attend": edit(status="FULFILLED"),
            "staff-cancel": edit(status="CANCELLED", cancelReason="Врач в отпуске"),
            "staff-move": partial(self._reschedule, has_new_id=False),
            "new-id-move": partial(self._reschedule, has_new_id=True),
        }

    def _enter(self):
        self.ref = self.clinic.put("visit", visit(Side.EMIAS, FIRST, self.hour))

    def _delete(self):
        self.deleted_doc = self.clinic.doc("visit", self.ref)
        self.clinic.remove("visit", self.ref)

    def _reschedule(self, *, has_new_id):
        self.last_hour += 1
        moved = self.clinic.doc("visit", self.ref) | self.clinic.at_hour(self.last_hour)
        if not has_new_id:
            self.clinic.put("visit", moved, self.ref)
            return
        self.original_ref = self.ref
        self.ref = self.clinic.put("visit", moved | {"movedFrom": self.ref, "movedTo": None})
        self.clinic.edit("visit", self.original_ref, status="CANCELLED", movedTo=self.ref)

    def _reopen_original(self):
        self.ref = self.original_ref
        self.original_ref = None
        self.clinic.edit("visit", self.ref, status="BOOKED")

    def _is_restricted(self, ref):
        return self.clinic.doc("visit", ref).get("confidentialityCode") == "R"

    def follow_clinic(self):
        """Let staff continue with the visit that stands, which medmost may have created."""
        for ref, entry in self.clinic.standing().items():
            self.ref = ref
            self.hour = entry.hour
            self.deleted_doc = None

    def violations(self, *, is_under_review):
        """Yield what is wrong. During a review, only a false booking or an unasked write is."""
        standing = self.clinic.standing()
        if [*standing.values()] != self.expected:
            yield f"the clinic has {[*standing.values()]} instead of {self.expected}"
        true = Counter(entry for ref, entry in standing.items() if not self._is_restricted(ref))
        shown = Counter(self.portal.standing().values())
        for entry in shown - true:
            has_old_status = (
                entry.patient == FIRST and not self.is_linked and entry[:2] in {e[:2] for e in true}
            )
            if not has_old_status and (entry.status == "booked" or not is_under_review):
                yield f"the portal shows {entry}, which is false"
        for entry in () if is_under_review else true - shown:
            if entry.patient == SECOND or self.is_linked:
                yield f"the portal lacks {entry}"
        for entry in () if self.is_linked else self.portal.entries().values():
            if entry.patient == FIRST and entry.hour not in self.known_hours:
                yield f"{entry} was disclosed without a link"
