"""Every short history of one appointment ends correctly (`appointment_events`).

A history has three events after the first booking, or four with `MEDMOST_FULL=1`. Each event starts from a
copy of the previous state, with a new engine as after a restart.
"""

import os
import pickle
import sqlite3
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random
from typing import NamedTuple

import pytest

from medmost.domain.appointments.table import UnlinkedBookings
from medmost.domain.reads.read_purposes import WEBHOOK
from medmost.domain.record import Side
from medmost.features.citizens.links.create import LinkRequest, open_link
from medmost.store.records.outbox import deliveries
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.rereads.patient_links import close_link
from simulation.appointment_events import Appointment, VisitSystem
from support.memory.app import memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA
from support.memory.database import InlineDatabase, empty_database
from support.memory.faults import rejection
from support.memory.patients import document, visit

EVENTS = 4 if os.environ.get("MEDMOST_FULL") else 3
QUIET = {"level", "no_consent", "withheld"}
BY_CITIZEN = {"book", "move", "comment", "cancel", "delete"}


class State(NamedTuple):
    history: tuple[str, ...]
    appointment: bytes
    database: bytes


class Snapshot(InlineDatabase):
    def __init__(self, image):
        super().__init__(Path("snapshot"))
        self.connection = sqlite3.connect(":memory:", isolation_level=None)
        self.connection.deserialize(image)

    def _open(self):
        self._writer = self.connection
        self._reader = self.connection


@asynccontextmanager
async def running(appointment, image):
    systems = {Side.GOSUSLUGI: appointment.portal, Side.EMIAS: appointment.clinic}
    database = await Snapshot(image).open()
    clock = appointment.clock
    options = {"clock": clock, "random": Random(clock.at), "unlinked_bookings": UnlinkedBookings.DECLINE}
    async with memory_env(Path(), database=database, systems=systems, **options) as env:
        yield env


async def synchronize(env, kinds=("visit",)):
    clock = env.context.clock
    latest = clock.at + 3600
    for _ in range(60):
        clock.at += 5
        writes = [len(system.effects) for system in env.systems.values()]
        await env.engine.poll_once(list(kinds))
        await env.engine.run_until_idle(0.0)
        if env.engine.pending_reads or writes != [len(system.effects) for system in env.systems.values()]:
            continue
        due_at = await env.database.read(deliveries.next_wake)
        if due_at is None or due_at > latest:
            return
        clock.at = max(clock.at, due_at)
    raise AssertionError("the writes do not end")


async def link(env, number):
    paper = str(env.context.clock.at)
    request = LinkRequest(
        account=number[-9:], policy_number=number, consent={"text": "да"}, consent_hash=paper
    )
    return (await env.database.write(lambda tx: open_link(tx, env.context, request))).id


async def first_state():
    appointment = Appointment()
    async with running(appointment, empty_database()) as env:
        for number, person in ((SECOND, ZOYA), (FIRST, ANNA)):
            appointment.clinic.put("policy", document("policy", Side.EMIAS, policy_number=number, **person))
            await synchronize(env, ("policy", "visit"))
            appointment.link_id = await link(env, number)
        await synchronize(env, ("policy", "visit"))
        return State((), pickle.dumps(appointment), env.database.connection.serialize())


async def change_consent(env, appointment, event):
    if event == "withdraw":
        await env.database.write(lambda tx: close_link(tx, env.context, appointment.link_id, "citizen"))
        appointment.link_id = None
    elif event == "link":
        appointment.link_id = await link(env, FIRST)
    else:
        assert event == "suspend"
        appointment.clinic.remove("policy", appointment.clinic.refs("policy")[-1])
        appointment.is_suspended = True
        await synchronize(env, ("policy",))


def may_need_review(history):
    """Return whether a citizen may have deleted an attended visit, or touched one that was reassigned."""
    events = set(history)
    return events >= {"attend", "delete"} or ("reassign" in events and bool(events & BY_CITIZEN))


async def play(state, event, failures):
    """Return the state after an event, or None if the history ends with a failure or a review."""
    history = (*state.history, event)
    appointment = pickle.loads(state.appointment)  # noqa: S301
    appointment.clock.at += 600
    async with running(appointment, state.database) as env:
        is_about_consent = event not in appointment.events()
        appointment.play(event)
        if is_about_consent:
            await change_consent(env, appointment, event)
        await synchronize(env)
        if set(await env.states("visit")) - QUIET:  # a quarantine ends after a second read
            appointment.clock.at += 900
            await synchronize(env, ("policy", "visit"))
        open_states = set(await env.states("visit")) - QUIET
        is_under_review = "conflict" in open_states and may_need_review(history)
        problems = [*appointment.violations(is_under_review=is_under_review)]
        problems += [] if is_under_review else sorted(open_states)
        failures += [f"{' '.join(history)}: {problem}" for problem in problems]
        if problems or is_under_review:
            return None
        appointment.follow_clinic()
        return State(history, pickle.dumps(appointment), env.database.connection.serialize())


async def explore(state, event, failures):
    """Play an event and all of its continuations, and return the number of histories."""
    following = await play(state, event, failures)
    if following is None or len(following.history) > EVENTS:
        return 1
    appointment = pickle.loads(following.appointment)  # noqa: S301
    events = [*appointment.events(), "withdraw" if appointment.link_id else "link"]
    return 1 + sum([await explore(following, name, failures) for name in events])


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("first", ["book", "enter"])
@pytest.mark.ci_variants(first=1)
async def test_every_short_history_ends_correctly(first):
    failures = []
    count = await explore(await first_state(), first, failures)
    assert not failures, "\n".join(failures)
    assert count > 7**EVENTS


@pytest.mark.parametrize(
    "history",
    [
        "enter staff-cancel withdraw reopen link",
        "enter attend withdraw unattend link",
        "enter withdraw attend cancel unattend link",
        "book withdraw delete reopen link",
        "book new-id-move staff-delete reopen-original cancel",
        "book suspend cancel reopen",
        "book move withdraw reassign",
    ],
)
async def test_what_staff_take_back_stays_taken_back(history):
    failures = []
    state = await first_state()
    for event in history.split():
        state = await play(state, event, failures)
        assert state is not None, failures


async def test_cancellation_that_is_undone_and_repeated_under_a_suspended_link_arrives():
    state = await first_state()
    for event in ("book", "suspend", "cancel", "reopen"):
        state = await play(state, event, [])
    appointment = pickle.loads(state.appointment)  # noqa: S301
    (ref,) = appointment.portal.refs("visit")
    async with running(appointment, state.database) as env:
        for status, standing in (("Записан", 1), ("Отменена", 0)):
            appointment.portal.edit("visit", ref, **{"Статус записи": status})
            await synchronize(env)
            assert (len(appointment.portal.standing()), len(appointment.clinic.standing())) == (
                standing,
                standing,
            )


async def test_stale_replica_does_not_revive_a_deleted_successor(monkeypatch):
    state = await play(await first_state(), "enter", [])
    appointment = pickle.loads(state.appointment)  # noqa: S301
    clinic = appointment.clinic
    appointment.play("new-id-move")
    stale = await clinic.read("visit", appointment.ref)
    appointment.play("staff-delete")
    clinic.edit("visit", appointment.original_ref)  # it is now listed after the tombstone
    read = clinic.read

    async def read_from_replica(kind, ref):
        return stale if ref == stale.ref else await read(kind, ref)

    monkeypatch.setattr(clinic, "read", read_from_replica)
    async with running(appointment, state.database) as env:
        await synchronize(env)
        assert (appointment.portal.standing(), await env.states("visit")) == ({}, {"level": 1})


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_late_version_does_not_revive_a_moved_visit(is_deleted):
    state = await play(await first_state(), "enter", [])
    appointment = pickle.loads(state.appointment)  # noqa: S301
    clinic = appointment.clinic
    original = appointment.ref
    late = await clinic.read("visit", original)
    appointment.play("new-id-move")
    async with running(appointment, state.database) as env:
        await synchronize(env)
        if is_deleted:  # the late version is newer than the successor, but older than its own tombstone
            clinic.edit("visit", original, status="BOOKED")
            late = await clinic.read("visit", original)
            clinic.remove("visit", original)
            await synchronize(env)
        shown = appointment.portal.entries()
        records = [env.context.map_observation(late)]
        await env.database.write(lambda tx: ingest_mapped(tx, env.context, records, purpose=WEBHOOK))
        assert await env.states("visit") == {"level": 1}
        await synchronize(env)
        assert (appointment.portal.entries(), await env.states("visit")) == (shown, {"level": 1})


@pytest.mark.parametrize("history", ["withdraw book", "enter withdraw staff-delete"])
async def test_booking_is_withdrawn_if_the_portal_rejects_its_ending(monkeypatch, history):
    *earlier, last = history.split()
    state = await first_state()
    failures = []
    for event in earlier:
        state = await play(state, event, failures)

    async def reject(*_):
        raise rejection("unknown_policy", "Полис не найден")

    monkeypatch.setattr(VisitSystem, "write", reject)
    state = await play(state, last, failures)
    assert state, failures
    monkeypatch.undo()
    for event in ("restore" if "enter" in earlier else "enter", "link"):  # that removal is no request
        state = await play(state, event, failures)
        assert state, failures


async def test_booking_that_the_clinic_rejects_is_withdrawn_if_the_portal_rejects_the_answer(monkeypatch):
    state = await first_state()
    appointment = pickle.loads(state.appointment)  # noqa: S301
    appointment.clinic.put("visit", visit(Side.EMIAS, SECOND, appointment.hour))

    async def reject(_):
        raise rejection("unknown_policy", "Полис не найден")

    async with running(appointment, state.database) as env:
        await synchronize(env)
        monkeypatch.setattr(appointment.portal, "write", reject)
        ref = appointment.portal.put("visit", visit(Side.GOSUSLUGI, FIRST, appointment.hour))
        await synchronize(env)
        assert (ref in appointment.portal.standing(), await env.states("visit")) == (False, {"level": 1})
