"""A safety stop holds the new copy of a moved record, but not the removal of the previous patient's copy."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.pair import Pair
from medmost.domain.patients.reassignment import has_other_patients_copy
from medmost.domain.record import Side, SideState
from medmost.domain.states import Hold, Presence
from support.memory.app import ManualClock, mappings, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, ZOYA, Clinic
from support.memory.fhir_clinic import FhirClinic, observation, patient, ref, report
from support.memory.patients import document, records, release_stops, result, stops, visit

pytestmark = pytest.mark.slow


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[Clinic]:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        for number, person in ((FIRST, ANNA), (SECOND, ZOYA)):
            await clinic.register(number, person)
            await clinic.link(number, account=number)
        yield clinic


def annas(kind: str, number: int) -> dict[str, Any]:
    if kind == "visit":
        return visit(Side.EMIAS, FIRST, number)
    if kind == "vaccination":
        return document(kind, Side.EMIAS, policy_number=FIRST, date=f"2026-01-{number + 1:02}")
    return result(FIRST, f"d-{number}")


async def sync(clinic: Clinic, kind: str) -> list[str]:
    """Return the patients of the records on display."""
    for _ in range(2):
        clinic.clock.at += 61
        await clinic.env.engine.poll_once(["policy", kind])
        await clinic.sync()
    return [copy["policy_number"] for copy in records(clinic.env, Side.GOSUSLUGI, kind)]


@pytest.mark.parametrize("kind", ["result", "vaccination", "visit"])
async def test_moved_record_leaves_its_first_patient_during_an_unrelated_stop(
    clinic: Clinic, kind: str
) -> None:
    env = clinic.env
    moved, *duplicates = (env.emias.put(kind, annas(kind, number)) for number in range(23))
    assert await sync(clinic, kind) == [FIRST] * 23
    for id_ in duplicates:
        env.emias.remove(kind, id_)
    await sync(clinic, kind)
    assert await stops(env)
    env.emias.edit(kind, moved, policyNumber=SECOND)
    assert await sync(clinic, kind) == [FIRST] * 22
    await release_stops(env)
    assert (await sync(clinic, kind)).count(SECOND) == 1


@pytest.mark.parametrize("others", [SECOND, THIRD])
async def test_mass_move_triggers_a_stop_even_if_few_new_patients_are_linked(
    clinic: Clinic, others: str
) -> None:
    env = clinic.env
    first, *refs = (env.emias.put("result", annas("result", number)) for number in range(25))
    await sync(clinic, "result")
    env.emias.edit("result", first, policyNumber=SECOND)
    for id_ in refs:
        env.emias.edit("result", id_, policyNumber=others)
    assert await sync(clinic, "result") == []
    assert await stops(env) == [("MM-BRAKE-DELETES", "deletes:25/20")]
    for id_ in refs:
        env.emias.edit("result", id_, policyNumber=FIRST)
    await sync(clinic, "result")
    await release_stops(env)
    assert sorted(await sync(clinic, "result")) == sorted([SECOND] + [FIRST] * 24)


async def test_move_to_an_unidentified_card_removes_the_copy_during_a_stop(tmp_path: Path) -> None:
    moved, *duplicates = (report("#o", id=f"r{n}", contained=[observation()]) for n in range(23))
    server = FhirClinic(patient(), patient("unknown", identifier=None), moved, *duplicates)
    async with server.synchronized(tmp_path) as env:
        for duplicate in duplicates:
            server.put(duplicate | {"status": "entered-in-error"})
        await env.synchronize()
        assert await stops(env)
        assert len(env.gosuslugi.refs("result")) == 23
        server.put(moved | {"subject": ref("Patient/unknown")})
        await env.synchronize()
        assert len(env.gosuslugi.refs("result")) == 22


async def test_delivered_copy_no_longer_counts_as_moved(clinic: Clinic) -> None:
    env = clinic.env
    moved, *duplicates = (env.emias.put("result", annas("result", number)) for number in range(23))
    await sync(clinic, "result")
    env.emias.edit("result", moved, policyNumber=SECOND)
    await sync(clinic, "result")
    for id_ in duplicates:
        env.emias.remove("result", id_)
    await sync(clinic, "result")
    assert await stops(env)
    copies = {env.gosuslugi.doc("result", id_)["Номер полиса"]: id_ for id_ in env.gosuslugi.refs("result")}
    env.gosuslugi.remove("result", copies[SECOND])
    assert SECOND in await sync(clinic, "result")


@pytest.mark.parametrize("origin", ["mm-1", None])
def test_citizens_own_booking_is_not_a_copy(origin: str | None) -> None:
    booking = SideState(presence=Presence.HERE, origin=origin)
    pair = Pair(id=1, kind="visit", gosuslugi=booking, emias=SideState(presence=Presence.GONE))
    pair.holds.add(Hold.REASSIGNED)
    assert has_other_patients_copy(pair, mappings()["visit"].kind) == bool(origin)
