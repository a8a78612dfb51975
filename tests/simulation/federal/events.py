"""The events of a history. An event that does not apply to the current state does nothing."""

import random
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import count
from typing import Any

from medmost.domain.errors import MedmostError
from medmost.features.federal.documents.remd.error_table import load_error_actions
from simulation.federal import oracle
from simulation.federal.facts import (
    DAY,
    DIAGNOSTIC,
    LABORATORY,
    VACCINATION,
    VISIT_SECONDS,
    Booking,
    Citizen,
    Record,
    snils,
)
from simulation.federal.service import Killed
from simulation.federal.views import CALL, LETTER, open_tasks, session_of
from simulation.federal.world import World
from support.fakes.fer_hub import HubResponse
from support.fakes.fer_schema import slot_start

type Action = Callable[..., Awaitable[None]]
REMD_FAULT_PROBABILITY = 0.2
"""The probability of each fault of REMD, at each point where it can occur."""
KILL_PROBABILITIES = {"commit": 0.004, "call": 0.1}
"""The probability of a kill before and after each step. Commits are far more frequent than calls."""


@dataclass(frozen=True)
class Event:
    """An action with the type of its arguments, and its weight in random histories."""

    action: Action
    subject: str  # "citizen", "record", "booking", "new record", "new booking", "seed" or ""
    weight: float
    is_fault: bool


EVENTS: dict[str, Event] = {}


def event(subject: str, weight: float, *, is_fault: bool = False) -> Callable[[Action], Action]:
    def register(action: Action) -> Action:
        EVENTS[action.__name__.replace("_", "-")] = Event(action, subject, weight, is_fault)
        return action

    return register


# ---------------------------------------------------------------- results and vaccinations
def _enter(world: World, name: str, category: str, citizen: Citizen) -> None:
    world.records[name] = Record(name, category, citizen.name, next(world.values))
    _change(world, world.records[name])


def _change(world: World, record: Record, **members: Any) -> None:
    if record.status == "deleted":
        return
    vars(record).update(members, changed_at=time.time())
    record.retracted_at = None if record.is_valid else record.retracted_at or time.time()
    world.clinic.save_record(record, world.citizens[record.owner])


@event("new record", 7)
async def issue(world: World, name: str, citizen: Citizen) -> None:
    _enter(world, name, LABORATORY, citizen)


@event("new record", 2.5)
async def examine(world: World, name: str, citizen: Citizen) -> None:
    _enter(world, name, DIAGNOSTIC, citizen)


@event("new record", 2.5)
async def vaccinate(world: World, name: str, citizen: Citizen) -> None:
    _enter(world, name, VACCINATION, citizen)


@event("record", 6)
async def correct(world: World, record: Record) -> None:
    if record.is_valid:
        _change(world, record, status="corrected", value=next(world.values))


@event("record", 3)
async def cancel(world: World, record: Record) -> None:
    _change(world, record, status="cancelled")


@event("record", 2)
async def entered_in_error(world: World, record: Record) -> None:
    _change(world, record, status="entered-in-error")


@event("record", 2)
async def delete(world: World, record: Record) -> None:
    _change(world, record, status="deleted")


@event("record", 1)
async def reissue(world: World, record: Record) -> None:
    if not record.is_valid:
        _change(world, record, status="final", value=next(world.values))


@event("record", 2)
async def restrict(world: World, record: Record) -> None:
    _change(world, record, is_restricted=True, was_restricted=True)


@event("record", 1)
async def unrestrict(world: World, record: Record) -> None:
    if record.is_restricted:
        _change(world, record, is_restricted=False)


@event("record", 2)
async def reassign(world: World, record: Record) -> None:
    owner = "B" if record.owner == "A" else "A"
    _change(world, record, owner=owner, reassignments=record.reassignments + 1)


# ---------------------------------------------------------------- consents and cards
@event("citizen", 3)
async def consent(world: World, citizen: Citizen) -> None:
    service = world.service
    if citizen.consents or (citizen.consents_online and citizen.mistyped_snils):
        return
    citizen.consents_since = time.time()  # medmost may send a document before it responds
    refusal = ""
    try:
        with service.spared():
            if citizen.consents_online:
                text = service.pages.document("en").sha256
                await service.serve(service.pages.accept_consent(session_of(citizen), 0, text, "en"))
            else:
                paper = {"text": f"бланк № {next(world.values)}"}
                row = {
                    "oid": citizen.oid,
                    "policy_number": citizen.policy,
                    "consent": paper,
                    "explicit": True,
                }
                refused = (await service.ask("link.import", rows=[row]))["refused"]
                refusal = refused[0]["code"] if refused else ""
    except MedmostError as error:
        refusal = error.code
    if not refusal:
        citizen.is_erased = False
        return
    citizen.consents_since = None
    world.note(f"the consent is refused: {refusal}")
    if not (world.had_faults or citizen.mistyped_snils):
        world.report("refused", f"{citizen.name} cannot link: {refusal}")


@event("citizen", 3)
async def withdraw(world: World, citizen: Citizen) -> None:
    if citizen.consents:
        with world.service.spared():
            await world.service.serve(world.service.pages.withdraw(session_of(citizen), 0))
        citizen.consents_since = None


@event("citizen", 2)
async def erase(world: World, citizen: Citizen) -> None:
    if not citizen.is_erased:
        with world.service.spared():
            await world.service.ask("person.erase", policy=citizen.policy)
        citizen.consents_since, citizen.is_erased = None, True
        for document in world.registry.documents:
            document.is_erased |= document.snils == citizen.snils


@event("citizen", 1)
async def rename(world: World, citizen: Citizen) -> None:
    """Change the surname, both on the card and in the citizen's account."""
    citizen.family = "Ново" + citizen.family.lower()
    world.clinic.save_card(citizen)


@event("citizen", 0)
async def mistype_snils(world: World, citizen: Citizen) -> None:
    citizen.mistyped_snils = snils(20 + ord(citizen.name))
    world.clinic.save_card(citizen)


@event("citizen", 0)
async def correct_snils(world: World, citizen: Citizen) -> None:
    citizen.mistyped_snils = ""
    world.clinic.save_card(citizen)


# ---------------------------------------------------------------- bookings
def _may_be_refused(world: World, citizen: Citizen) -> bool:
    return citizen.is_erased or bool(citizen.mistyped_snils) or world.had_faults


async def _identify(world: World, citizen: Citizen) -> tuple[str, HubResponse]:
    session = f"s{next(world.values)}"
    details = {"Last_Name": citizen.family, "First_Name": citizen.given, "Birth_Date": citizen.born}
    call = world.service.hub.identify(citizen.policy, session=session, SNILS=citizen.snils, **details)
    return session, await world.service.serve(call)


@event("new booking", 6)
async def book(world: World, name: str, citizen: Citizen) -> None:
    """Book a visit through the hub, unless the citizen has one."""
    service = world.service
    own = [world.visit_of(booking) for booking in world.bookings.values() if booking.owner == citizen.name]
    if any(visit.status == "booked" for visit in own) or not (free := world.bookable_times()):
        return
    at = free[0]
    session, response = await _identify(world, citizen)
    slots = await service.serve(service.hub.free_times(session=session))
    for slot in (slot for slot in slots if slot_start(slot) == at):
        try:
            response = await service.serve(service.hub.book(slot, session=session))
        except Killed:
            world.unanswered_times.add(at)
            return
    if response.code != "SUCCESS" or not response.booking:
        world.note(f"the booking is refused: {response.code}")
        if not _may_be_refused(world, citizen):
            world.report("refused", f"{citizen.name} cannot book a free time: {response.code}")
    elif visits := [one for one in world.clinic.visits().values() if (one.status, one.at) == ("booked", at)]:
        world.bookings[name] = Booking(name, citizen.name, response.booking, at, visits[-1].ref)
    else:
        world.report("not-booked", f"{name} is confirmed, but the clinic has no such visit")


@event("booking", 3)
async def citizen_cancels(world: World, booking: Booking) -> None:
    """Cancel a booking through the hub, which repeats a request that gets no response."""
    citizen = world.citizens[booking.owner]
    response = None
    while response is None:
        await world.service.revive()
        if booking.shown != "RECORDED" or booking.at < time.time():
            return
        with suppress(Killed):
            session, _ = await _identify(world, citizen)
            response = await world.service.serve(world.service.hub.cancel(booking.id, session=session))
    if response.code == "SUCCESS":
        booking.shown = "CANCELED"
        booking.is_canceled_by_citizen = True
    elif world.visit_of(booking).status == "booked" and not (
        booking.was_moved or _may_be_refused(world, citizen)
    ):
        world.report("refused", f"{booking.name} cannot be canceled: {response.code}")


def _change_visit(world: World, booking: Booking, **members: Any) -> bool:
    visit = world.visit_of(booking)
    if visit.status == "booked":
        world.clinic.change_visit(visit, replace(visit, **members))
    return visit.status == "booked"


@event("booking", 4)
async def clinic_moves(world: World, booking: Booking) -> None:
    free = [at for at in world.bookable_times() if at != booking.at]
    if free and _change_visit(world, booking, at=free[-1]):
        booking.was_moved = booking.moved_since_call = True


@event("booking", 2)
async def clinic_cancels(world: World, booking: Booking) -> None:
    _change_visit(world, booking, status="cancelled")


@event("booking", 1)
async def clinic_deletes(world: World, booking: Booking) -> None:
    _change_visit(world, booking, status="deleted")


@event("booking", 1.5)
async def clinic_completes(world: World, booking: Booking) -> None:
    """Let the visit take place. The service is stopped until then, which saves CPU time."""
    if (visit := world.visit_of(booking)).status == "booked":
        await world.service.restart(max(5, visit.at + VISIT_SECONDS - time.time()))
        await world.live(2)
        _change_visit(world, booking, status="fulfilled")


# ---------------------------------------------------------------- the staff
@event("", 2.5)
async def doctor_away(world: World) -> None:
    world.doctor_signs = False


@event("", 1.5)
async def day_passes(world: World) -> None:
    await oracle.check_wrong_documents_now(world)
    world.loop.jump(DAY + 600)
    await world.live()
    await oracle.check_wrong_documents_now(world)


@event("", 2)
async def letter_answered(world: World) -> None:
    """Let REMD's operator withdraw the documents that the letters name, and an operator confirm that."""
    with world.service.spared():
        for task in await open_tasks(world):
            if task.cause == LETTER and task.documents:
                for document in task.documents:
                    document.is_withdrawn = True
                world.note(f"REMD's operator withdraws {sorted(task.about)}")
                await world.service.ask("pairs.release", pair=task.pair, withdrawn=True)


@event("", 1.5)
async def patient_called(world: World) -> None:
    """Let the clinic call the patients whose visits it has moved, and an operator confirm that."""
    with world.service.spared():
        for task in await open_tasks(world):
            if task.cause == CALL:
                await world.service.ask("tasks.accept", pairs=[task.pair], reason="the patient knows")
                for booking in (world.bookings[name] for name in task.about):
                    booking.announced_at = world.visit_of(booking).at
                    booking.moved_since_call = False
                    world.note(f"the clinic calls about {booking.name}")


async def work_on_tasks(world: World) -> None:
    """Resend what REMD has rejected, and confirm the people whose cards are right."""
    service = world.service
    cards_are_right = not any(citizen.mistyped_snils for citizen in world.citizens.values())
    causes = {"refused", "correction_held"} | (
        {"identity", "quarantined", "misplaced"} if cards_are_right else set()
    )
    try:
        for task in await open_tasks(world):
            if task.cause in causes and task.pair:
                is_same_person = task.cause == "identity" and task.pair not in world.released_pairs
                world.released_pairs.add(task.pair)  # next time, the operator assigns the record instead
                world.note(f"an operator releases {sorted(task.about)}: {task.cause}")
                await service.ask("pairs.release", pair=task.pair, same_person=is_same_person)
        for link in await service.ask("link.list", state="suspended") if cards_are_right else ():
            world.note("the officer confirms a link")
            await service.ask("link.confirm", id=link["id"])
    except MedmostError as error:
        world.note(f"medmost refuses that: {error.code}")


@event("", 1.5)
async def all_well(world: World) -> None:
    """End every fault, let the doctor return, and let the staff work through their tasks."""
    world.network.down.clear()
    world.network.faults.enabled = False
    world.registry.has_fault = world.service.dies_at = lambda _: False
    world.registry.rejection_code = lambda: ""
    world.registry.silent = False
    world.doctor_signs = True
    await world.live()
    await work_on_tasks(world)


# ---------------------------------------------------------------- faults, which last until `all-well`
@event("", 1)
async def restart(world: World) -> None:
    await world.service.restart()


@event("", 0.7, is_fault=True)
async def remd_down(world: World) -> None:
    world.network.down.add("remd")


@event("", 0.5, is_fault=True)
async def remd_silent(world: World) -> None:
    """Let REMD register documents without reporting the results."""
    world.registry.silent = True


@event("", 0.5, is_fault=True)
async def hub_down(world: World) -> None:
    world.network.down.add("hub")


@event("", 0.5, is_fault=True)
async def clinic_down(world: World) -> None:
    world.network.down.add("clinic")


@event("seed", 1, is_fault=True)
async def network_fails(world: World, seed: int) -> None:
    world.network.start_faults(seed)


@event("seed", 1, is_fault=True)
async def remd_fails(world: World, seed: int) -> None:
    """Let REMD lose, repeat and reorder its messages, and reject documents with any of its codes."""
    rng = random.Random(seed)
    codes = sorted(load_error_actions())

    def has_fault(fault: str) -> bool:
        if occurs := rng.random() < REMD_FAULT_PROBABILITY:
            world.count(fault, "remd")
        return occurs

    world.registry.has_fault = has_fault
    world.registry.rejection_code = lambda: rng.choice(codes) if has_fault("refusal") else ""


@event("seed", 1, is_fault=True)
async def crashes(world: World, seed: int) -> None:
    """Kill the process at random commits and calls, also while it recovers."""
    rng = random.Random(seed)
    world.service.dies_at = lambda point: (
        rng.random() < KILL_PROBABILITIES["commit" if "commit" in point else "call"]
    )


@event("", 1, is_fault=True)
async def kill(world: World) -> None:
    """Kill the process once, after its next write to another system has had its effect."""
    writes = count()
    world.service.dies_at = lambda point: point.startswith("after a call") and not next(writes)
