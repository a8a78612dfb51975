"""The invariants of the federal route.

They compare the facts with the portal, the tasks, `/link` and the status. This module imports nothing from
medmost.
"""

import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from simulation.federal.facts import DAY, LABORATORY, Booking, Citizen, Document, Record
from simulation.federal.views import CALL, LETTER, LinkPage, Task, link_page, open_tasks

if TYPE_CHECKING:
    from simulation.federal.world import World

SHOWN_AS = {"booked": "RECORDED", "cancelled": "CANCELED", "deleted": "CANCELED", "fulfilled": "SUCCESS"}
ON_ITS_WAY = ("coming", "signature", "registry", "delayed")
OUTDATED, CANCELED_BY_MISTAKE = "outdated", "shown as canceled"
MARGIN_SECONDS = 300
"""The time that medmost may take to notice a change or a deadline."""


@dataclass
class Observation:
    """Everything that can be seen from outside at one moment."""

    world: World
    tasks: list[Task]
    pages: dict[str, LinkPage]
    listed: list[Document]
    served: set[str]  # the listed documents whose files medmost serves
    status: Any

    def has_task(self, name: str, cause: str = "") -> bool:
        return any(name in task.about and cause in ("", task.cause) for task in self.tasks)

    def has_letter(self, document: Document) -> bool:
        return any(document in task.documents for task in self.tasks)

    def reader_of(self, document: Document) -> Citizen | None:
        return next((one for one in self.world.citizens.values() if one.snils == document.snils), None)

    def flaw_of(self, document: Document) -> str:
        """Return why a listed document is wrong, or an empty string."""
        record = self.world.records[document.record]
        reader = self.reader_of(document)
        flaw = ""
        if reader is None:
            flaw = "under another SNILS"
        elif reader.name != record.owner:
            flaw = "another patient's"
        elif not record.is_valid:
            flaw = record.status
        elif record.is_restricted:
            flaw = "restricted"
        if document.text is None:
            return "" if flaw or not reader.consents else CANCELED_BY_MISTAKE
        return flaw or (OUTDATED if document.text != record.text else "")

    def wrong_documents(self) -> list[tuple[Document, Record, str]]:
        flaws = ((document, self.flaw_of(document)) for document in self.listed)
        return [(document, self.world.records[document.record], flaw) for document, flaw in flaws if flaw]

    def can_be_canceled(self, document: Document) -> bool:
        """Return whether a retracted result must get a canceling version instead of a letter."""
        record = self.world.records[document.record]
        reader = self.reader_of(document)
        if reader is None or reader.consents_since is None or record.retracted_at is None:
            return False
        if document.is_erased:  # nothing is left to make a canceling version from, so a letter is enough
            return False
        is_ordinary = record.category == LABORATORY and not (record.was_restricted or record.reassignments)
        return is_ordinary and reader.consents_since < record.retracted_at


async def observe(world: World) -> Observation:
    listed = world.registry.listed()
    return Observation(
        world,
        await open_tasks(world),
        {name: await link_page(world, citizen) for name, citizen in world.citizens.items()},
        listed,
        {document.uid for document in listed if await world.registry.file(document.uid)},
        await world.service.ask("status"),
    )


async def final_violations(world: World) -> list[str]:
    """Return the violations in a world whose faults have ended and whose doctor signs."""
    seen = await observe(world)
    world.note(f"tasks: {[(task.cause, *sorted(task.about)) for task in seen.tasks]}")
    for name, page in seen.pages.items():
        rows = [(row.kind, row.state, row.warning) for row in page.records]
        world.note(f"/link of {name}: {page.warnings} warnings, {rows}")
    checks = (_wrong_documents, _valid_records, _bookings, _clinic_visits, _false_alarms, _waits)
    return [violation for check in checks for violation in check(seen)]


async def check_wrong_documents_now(world: World) -> None:
    """Check the wrong documents while the doctor is away. Only a fault may delay their remedies."""
    if world.had_faults or world.doctor_signs:
        return
    await world.live(1)
    for violation in _wrong_documents(await observe(world)):
        world.report(*violation.split(": ", 1))


# ---------------------------------------------------------------- documents
def _wrong_documents(seen: Observation) -> Iterator[str]:
    for document, record, flaw in seen.wrong_documents():
        about = f"the document of {record.name} ({record.category}) is {flaw}"
        reader = seen.reader_of(document)
        if flaw != CANCELED_BY_MISTAKE and document.uid in seen.served:
            yield f"served: {about}, and its file is served"
        if reader and reader.is_erased and not seen.has_task(record.name):
            continue  # medmost may no longer read her records, and has destroyed the file
        yield from (
            f"{invariant}: {about}, {text}" for invariant, text in _missing_remedy(seen, document, flaw)
        )
        is_told = reader is None or reader.is_erased or record.is_restricted
        if not (is_told or seen.pages[reader.name].warns_of_document()):
            yield f"no-warning: {about}, and /link does not warn"


def _missing_remedy(seen: Observation, document: Document, flaw: str) -> Iterator[tuple[str, str]]:
    record = seen.world.records[document.record]
    reader = seen.reader_of(document)
    is_waiting = not seen.world.doctor_signs
    has_letter = seen.has_letter(document)
    if seen.can_be_canceled(document):
        age = time.time() - (record.retracted_at or 0)
        if not is_waiting:
            yield "not-canceled", "and it has no canceling version"
        elif has_letter and age < DAY:
            yield "early-letter", "and a letter is due before the doctor has had a day to sign"
        elif not has_letter and time.time() - record.changed_at > DAY + MARGIN_SECONDS:
            yield "no-letter", "and no letter names it after a day without a signature"
        return
    may_get_version = reader is not None and reader.consents and reader.name == record.owner
    may_get_version &= not record.is_restricted and (record.is_valid or record.category == LABORATORY)
    if not (has_letter or (is_waiting and may_get_version)):
        yield "no-letter", "and no letter names it"


def _valid_records(seen: Observation) -> Iterator[str]:
    for record in seen.world.records.values():
        citizen = seen.world.citizens[record.owner]
        right = [
            document
            for document in seen.listed
            if (document.record, document.text) == (record.name, record.text) and not seen.flaw_of(document)
        ]
        about = f"{record.name} ({record.category})"
        if len(right) > 1 and sum(not seen.has_letter(document) for document in right) > 1:
            yield f"duplicate: {about} is listed {len(right)} times"
        if record.is_valid and citizen.consents and not (record.is_restricted or citizen.mistyped_snils):
            if not right:
                yield f"not-shown: {about} is not listed"
            elif not any(document.uid in seen.served for document in right):
                yield f"not-shown: {about} is listed, but its file is not served"
            elif all(seen.has_letter(document) for document in right):
                yield f"false-task: a letter asks to withdraw the right document of {about}"


# ---------------------------------------------------------------- bookings
def _is_moved(world: World, booking: Booking) -> bool:
    """Return whether the clinic expects the patient at another time than she has booked."""
    visit = world.visit_of(booking)
    return visit.status == "booked" and visit.at != booking.at and visit.at > time.time()


def _bookings(seen: Observation) -> Iterator[str]:
    world = seen.world
    for name, booking in world.bookings.items():
        visit = world.visit_of(booking)
        citizen = world.citizens[booking.owner]
        expected = {SHOWN_AS[visit.status]}
        if booking.was_moved:  # the hub knows no new time, but medmost can miss a move
            expected = {"CANCELED"} if visit.status == "booked" else expected | {"CANCELED"}
        if visit.status == "fulfilled" and citizen.is_erased:
            expected.add("RECORDED")
        if booking.is_canceled_by_citizen and visit.status == "booked" and not seen.has_task(name):
            yield f"lost: the citizen has canceled {name}, but the clinic expects her"
        elif booking.shown not in expected and not seen.has_task(name):
            yield f"out-of-sync: {name} is {visit.status} at the clinic and {booking.shown} on the portal"
        elif _is_moved(world, booking):
            if booking.announced_at != visit.at and not seen.has_task(name, CALL):
                yield f"not-called: {name} is moved and shown as canceled, and no task asks for a call"
            if not citizen.is_erased and not seen.pages[citizen.name].shows_time(visit.at):
                yield f"no-warning: {name} is moved, and /link does not show its new time"
        if seen.has_task(name, CALL) and not (_is_moved(world, booking) and booking.moved_since_call):
            yield f"false-task: {name} needs no call"


def _clinic_visits(seen: Observation) -> Iterator[str]:
    world = seen.world
    confirmed = {booking.ref for booking in world.bookings.values()}
    booked = [visit for visit in world.clinic.visits().values() if visit.status == "booked"]
    for visit in booked:
        if visit.ref not in confirmed and visit.at not in world.unanswered_times:
            yield "not-asked: the clinic expects a patient whose booking was refused"
    patients = Counter(visit.at for visit in booked)
    free = world.clinic.free_times()
    for at in (at for at in world.clinic.times if at > time.time()):
        if patients[at] != (at not in free):
            yield f"slot: a {'free' if at in free else 'busy'} slot has {patients[at]} patients"


# ---------------------------------------------------------------- tasks, warnings and the status
def _false_alarms(seen: Observation) -> Iterator[str]:
    world = seen.world
    troubled = {name for name, citizen in world.citizens.items() if citizen.mistyped_snils}
    misled = set(troubled)
    for document, record, _ in seen.wrong_documents():
        troubled.add(record.name)
        misled |= {reader.name} if (reader := seen.reader_of(document)) else set(world.citizens)
    for document in seen.listed:
        # Without a consent, medmost may not search REMD for a lost result, so it assumes the earlier version.
        reader = seen.reader_of(document)
        if reader and not (reader.consents or document.is_confirmed) and document.version > 1:
            troubled.add(document.record)
            misled.add(reader.name)
    copies = Counter((document.record, document.snils) for document in seen.listed if document.text)
    for name in (name for (name, _), number in copies.items() if number > 1):
        troubled.add(name)
        misled.add(world.records[name].owner)
    for name, booking in world.bookings.items():
        if SHOWN_AS[world.visit_of(booking).status] != booking.shown or _is_moved(world, booking):
            troubled.add(name)
            misled.add(booking.owner)
    owners = {name: one.owner for name, one in (world.records | world.bookings).items()}
    for task in seen.tasks:
        if task.cause != CALL and troubled.isdisjoint(task.about | {owners.get(name) for name in task.about}):
            yield f"false-task: nothing is wrong with {sorted(task.about)}, but it has the task {task.cause}"
        elif task.cause == LETTER and not any(document in seen.listed for document in task.documents):
            yield f"false-task: the letter about {sorted(task.about)} names no listed document"
    for name, page in seen.pages.items():
        if name not in misled and page.warns():
            yield f"false-warning: /link warns {name}, who sees nothing wrong"


def _waits(seen: Observation) -> Iterator[str]:
    for name, page in seen.pages.items():
        for row in page.records:
            if row.state in ON_ITS_WAY and not seen.world.citizens[name].mistyped_snils:
                yield f"stuck: /link tells {name} that a {row.kind} is on its way ({row.state})"
    status = seen.status
    behind = [kind for kind, counts in status["kinds"].items() if counts["behind"]]
    if not seen.tasks and (not status["healthy"] or behind or any(status["deliveries"].values())):
        yield f"stuck: no task is open, but healthy is {status['healthy']}, {behind=}, {status['deliveries']}"
