"""A clinic's version can be a time in whole seconds, so that a write leaves it unchanged."""

from contextlib import asynccontextmanager
from dataclasses import replace

import msgspec
import pytest

from medmost.domain.reads.rereads import StatedTimes
from medmost.domain.record import Side
from support.fakes.fer_hub import ANNA, at_gosuslugi, booking_env, open_clinic, visits
from support.memory.app import ManualClock
from support.memory.systems import MemorySystem


class OneSecondClinic(MemorySystem):
    """A clinic in which all changes to a record happen within one second."""

    def _store(self, kind, ref, doc, origin):
        first = self._of(kind).get(ref)
        stored = super()._store(kind, ref, doc, origin)
        if first is not None:
            stored = self._of(kind)[ref] = replace(stored, version=first.version, stamp=first.stamp)
        return stored

    def _to_observation(self, kind, stored):
        return msgspec.structs.replace(super()._to_observation(kind, stored), may_be_revised=True)


@asynccontextmanager
async def booked(folder, verified):
    clock = ManualClock()
    systems = {Side.GOSUSLUGI: MemorySystem(Side.GOSUSLUGI), Side.EMIAS: OneSecondClinic(Side.EMIAS)}
    times = StatedTimes(kinds=frozenset(verified))
    async with booking_env(folder, clock, systems, stated_times=times) as (env, hub):
        open_clinic(env, clock, 2)
        await env.synchronize()
        await hub.identify(ANNA)
        yield env, hub, (await hub.book((await hub.free_times())[0])).booking, clock


async def outcome(env, booking, clock):
    """Return both systems' statuses, the pair's state and the number of writes when the merge has settled."""
    for _ in range(3):
        clock.at += 600
        await env.synchronize()
    shown = (await at_gosuslugi(env, booking)).doc["Статус записи"]
    statuses = [visit["status"] for visit in visits(env)]
    return shown, statuses, list(await env.states("visit")), len(env.emias.written("visit"))


CANCELED = ("Отменена", ["CANCELLED"], ["level"], 2)


@pytest.mark.parametrize("verified", [(), ("visit",)])
async def test_cancellation_in_the_second_of_the_booking_is_confirmed(tmp_path, verified):
    async with booked(tmp_path, verified) as (env, hub, booking, clock):
        assert (await hub.cancel(booking)).code == "SUCCESS"
        assert await outcome(env, booking, clock) == CANCELED


@pytest.mark.parametrize("verified", [(), ("visit",)])
async def test_cancellation_whose_response_is_lost_is_found_by_its_values(tmp_path, verified):
    async with booked(tmp_path, verified) as (env, hub, booking, clock):
        env.emias.drop_responses(1)
        await hub.cancel(booking)
        assert await outcome(env, booking, clock) == CANCELED


async def test_replica_that_still_has_the_booking_does_not_undo_the_cancellation(tmp_path):
    async with booked(tmp_path, ("visit",)) as (env, hub, booking, clock):
        (ref,) = env.emias.refs("visit")
        before = env.emias.doc("visit", ref)
        await hub.cancel(booking)
        after = env.emias.doc("visit", ref)
        env.emias.put("visit", before, ref)
        clock.at += 1
        await env.synchronize()
        assert (await at_gosuslugi(env, booking)).doc["Статус записи"] == "Отменена"
        env.emias.put("visit", after, ref)
        assert await outcome(env, booking, clock) == CANCELED
