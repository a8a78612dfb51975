"""A threshold stop holds one sort of write, in one direction, for the clinics that caused it."""

from collections.abc import AsyncIterator
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from medmost.auth import store as accounts
from medmost.dispatch import run
from medmost.domain.record import Side
from medmost.domain.safety_stops import Limit
from medmost.domain.wait_reasons import WaitReason
from medmost.features.daily_work.bulk.schemas import ApproveBulk
from medmost.features.daily_work.safety_stops.schemas import (
    ListSafetyStops,
    ReleaseSafetyStops,
    ShowSafetyStop,
)
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.controls import safety_stops
from medmost.store.records.outbox import deliveries
from medmost.store.records.reads.cursors import MIN_PERIOD_SECONDS
from support.console.server import app_of, console_env
from support.memory.app import MemoryEnv, memory_env
from support.memory.backlog import days_ago
from support.memory.patients import (
    ANNA,
    BORIS,
    VISIT_YEAR,
    document,
    records,
    register_patients,
    result,
    visit,
)

pytestmark = pytest.mark.slow

ALLOWED = 6


def oid(clinic: int) -> str:
    return f"1.2.643.5.1.13.13.12.2.77.{clinic}"


class City:
    """Clinics whose visits are in sync."""

    def __init__(self, env: MemoryEnv, folder: Path) -> None:
        self.env = env
        self.app = app_of(env, folder)
        self._days = count(1)
        self.fields: dict[str, dict[str, Any]] = {}

    def new_visit(self, side: Side, clinic: int, patient: str = ANNA) -> str:
        day = f"{VISIT_YEAR + next(self._days)}-03-15"
        times = {"starts_at": f"{day}T09:00:00+03:00", "ends_at": f"{day}T09:15:00+03:00"}
        fields = times | {"organization_oid": oid(clinic)}
        ref = self.env.systems[side].put("visit", visit(side, patient, 9, **fields))
        self.fields[ref] = fields
        return ref

    async def fill(self, clinics: int, each: int) -> list[list[str]]:
        refs = [[self.new_visit(Side.EMIAS, clinic) for _ in range(each)] for clinic in range(clinics)]
        await self.sync()
        return refs

    async def sync(self) -> None:
        await self.env.engine.poll_once(["visit", "result"])
        await self.env.engine.run_until_idle(0.0)

    async def delete(self, *refs: str) -> None:
        for ref in refs:
            self.env.emias.remove("visit", ref)
        await self.sync()

    async def cancel(self, *refs: str) -> None:
        for ref in refs:
            self.env.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "cancelled", **self.fields[ref]), ref)
        await self.sync()

    def booked(self, clinic: int | None = None, side: Side = Side.GOSUSLUGI) -> int:
        visits = [fields for fields in records(self.env, side, "visit") if fields["status"] == "booked"]
        return sum(clinic is None or fields["organization_oid"] == oid(clinic) for fields in visits)

    async def stops(self) -> list[tuple[str, list[str]]]:
        return [(stop.holds, stop.clinics) for stop in await run(self.app, ListSafetyStops())]


@pytest.fixture
async def city(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[City]:
    database = None
    if getattr(request, "param", "") == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()
    async with memory_env(tmp_path, database=database) as env:
        env.context.limits.deletes = env.context.limits.changes = Limit(percent=0, least=ALLOWED)
        await register_patients(env)
        run_until_idle = env.engine.run_until_idle
        env.engine.run_until_idle = lambda *_: run_until_idle(0.0)
        yield City(env, tmp_path)


@pytest.mark.parametrize("city", ["sqlite", "postgresql"], indirect=True)
async def test_deleted_day_holds_only_the_deletes_of_its_clinic(city: City) -> None:
    ill, other = await city.fill(clinics=2, each=9)
    await city.delete(*ill[:8])
    assert await city.stops() == [("deletes", [oid(0)])]
    city.new_visit(Side.GOSUSLUGI, 0, BORIS)
    await city.cancel(ill[8], other[0])
    await city.delete(other[1])
    assert (city.booked(0), city.booked(1), city.booked(0, Side.EMIAS)) == (9, 7, 1)
    (stop,) = await run(city.app, ListSafetyStops())
    held = await run(city.app, ShowSafetyStop(id=stop.id))
    assert (held.count, held.deletes) == ({"visit": 8}, 8)
    await run(city.app, ReleaseSafetyStops(ids=[stop.id], only=[held.rows[0].id], from_cli=True))
    assert city.booked(0) == 8
    await run(city.app, ReleaseSafetyStops(ids=[stop.id], from_cli=True))
    assert (city.booked(0), await city.stops()) == (1, [])


async def test_commands_do_not_wait_for_held_changes_and_name_the_clinic(city: City) -> None:
    clinic = document("organization", Side.EMIAS, oid=oid(0), short_name="ГП № 7", parent_oid=None)
    city.env.emias.put("organization", clinic)
    await city.env.synchronize()
    (ill,) = await city.fill(clinics=1, each=9)
    await city.delete(*ill[:8])
    assert await city.env.database.read(lambda tx: deliveries.count_waiting_for(tx, WaitReason.STOP)) == 8
    assert await city.env.database.read(deliveries.next_wake) is None
    (stop,) = await run(city.app, ListSafetyStops())
    assert stop.clinic_names == {oid(0): "ГП № 7"}


async def test_mass_change_holds_only_the_updates_of_its_clinic(city: City) -> None:
    ill, other = await city.fill(clinics=2, each=9)
    await city.cancel(*ill[:8])
    assert await city.stops() == [("changes", [oid(0)])]
    city.new_visit(Side.EMIAS, 0)
    await city.cancel(other[0])
    await city.delete(ill[8])
    assert (city.booked(0), city.booked(1)) == (9, 8)


async def test_stop_holds_one_direction(city: City) -> None:
    (refs,) = await city.fill(clinics=1, each=9)
    await city.delete(*refs[:8])
    city.env.gosuslugi.remove("visit", city.env.gosuslugi.refs("visit")[8])
    await city.sync()
    assert (city.booked(), city.booked(side=Side.EMIAS)) == (8, 0)


async def test_spread_deletion_holds_all_clinics_but_no_booking(city: City) -> None:
    clinics = await city.fill(clinics=8, each=2)
    await city.delete(*(refs[0] for refs in clinics[:7]))
    assert await city.stops() == [("deletes", [])]
    city.new_visit(Side.GOSUSLUGI, 0, BORIS)
    await city.delete(clinics[7][0])
    assert (city.booked(), city.booked(side=Side.EMIAS)) == (17, 9)


@pytest.mark.parametrize(("batch", "passed"), [(1, ALLOWED), (3, 0), (7, 0)])
async def test_deletion_cannot_pass_a_stop_clinic_by_clinic(city: City, batch: int, passed: int) -> None:
    first, *others = await city.fill(clinics=9, each=7)
    await city.delete(*first)
    for refs in others:
        await city.delete(*refs[:batch])
    assert (city.booked(), await city.stops()) == (63 - passed, [("deletes", [])])


async def _release_during(city: City, *deleted: str) -> None:
    """Open the stop's page, let the clinics delete more visits, and release what the page lists."""
    (stop,) = await run(city.app, ListSafetyStops())
    page = await run(city.app, ShowSafetyStop(id=stop.id))
    await city.delete(*deleted)
    await run(city.app, ReleaseSafetyStops(ids=[stop.id], as_of=page.as_of))


@pytest.mark.parametrize("city", ["sqlite", "postgresql"], indirect=True)
async def test_stop_ends_although_traffic_continues(city: City) -> None:
    (refs,) = await city.fill(clinics=1, each=10)
    await city.delete(*refs[:7])
    await _release_during(city, refs[7])
    await city.sync()
    assert city.booked() == 3, "the unseen deletion is held"
    await city.delete(refs[8])
    assert city.booked() == 2, "a deletion after the release is sent"
    await _release_during(city, refs[9])
    assert (city.booked(), await city.stops()) == (0, [])


async def test_released_stop_counts_anew_and_keeps_its_clinics(city: City) -> None:
    ill, *others = await city.fill(clinics=8, each=13)
    await city.delete(*(refs[0] for refs in others))
    await _release_during(city, others[0][1])
    await city.delete(*ill[:ALLOWED])
    clock = city.env.context.clock
    clock.skipped_seconds += MIN_PERIOD_SECONDS + 1
    await city.delete(others[1][1])
    assert city.booked() == 104 - 7 - ALLOWED - 1, "the counts of two periods do not add up"
    await city.delete(*ill[ALLOWED:])
    assert (city.booked(0), city.booked(1), await city.stops()) == (7, 12, [("deletes", [])])


async def test_obsolete_proposal_does_not_open_a_stop(city: City) -> None:
    (refs,) = await city.fill(clinics=1, each=10)
    await city.delete(*refs[:7])
    (stop,) = await run(city.app, ListSafetyStops())
    page = await run(city.app, ShowSafetyStop(id=stop.id))
    proposed = await run(city.app, ReleaseSafetyStops(ids=[stop.id], actor="anna", from_cli=False))
    await run(city.app, ReleaseSafetyStops(ids=[stop.id], only=[row.id for row in page.rows]))
    await city.delete(refs[7])
    await run(city.app, ApproveBulk(id=proposed.proposal, actor="vera"))
    await city.delete(*refs[8:])
    assert city.booked() == 3


async def test_deletes_without_a_write_do_not_count(city: City) -> None:
    refs = [city.new_visit(Side.EMIAS, 0, "7700000000000008") for _ in range(9)]  # the patient is not linked
    await city.sync()
    await city.delete(*refs)
    assert await city.stops() == []


async def test_earlier_cycles_do_not_make_a_clinic_suspect(city: City) -> None:
    first, second = await city.fill(clinics=2, each=7)
    await city.delete(*first[:ALLOWED])
    city.env.context.clock.skipped_seconds += MIN_PERIOD_SECONDS
    await city.delete(*second)
    assert (city.booked(), await city.stops()) == (8, [("deletes", [oid(1)])])


async def test_copies_that_the_portal_lost_are_held_but_new_results_are_sent(city: City) -> None:
    env = city.env
    for number in range(8):
        env.emias.put("result", result(ANNA, f"r{number}"))
    await city.sync()
    for ref in env.gosuslugi.refs("result"):
        env.gosuslugi.remove("result", ref)
    env.emias.put("result", result(ANNA, "new"))
    await city.sync()
    assert [fields["document_id"] for fields in records(env, Side.GOSUSLUGI, "result")] == ["new"]


async def test_stop_from_an_earlier_release_remains_complete(city: City) -> None:
    (refs,) = await city.fill(clinics=1, each=8)
    await city.env.database.write(
        lambda tx: safety_stops.hold(tx, "MM-BRAKE-DELETES", system="emias", kind="visit", at=1.0)
    )
    city.new_visit(Side.EMIAS, 1)
    await city.delete(*refs)
    assert (city.booked(0), city.booked(1), await city.stops()) == (8, 0, [("all", [])])


async def test_old_record_can_be_let_through_a_complete_stop(city: City) -> None:
    env = city.env
    await env.database.write(lambda tx: safety_stops.hold(tx, "MM-BRAKE-CANARY", at=1.0))
    env.emias.put("result", result(ANNA, "old"), at=days_ago(400))
    env.emias.put("result", result(ANNA, "new"))
    await city.sync()
    (stop,) = await run(city.app, ListSafetyStops())
    held = await run(city.app, ShowSafetyStop(id=stop.id))
    await run(city.app, ReleaseSafetyStops(ids=[stop.id], only=[held.rows[0].id], from_cli=True))
    assert [fields["document_id"] for fields in records(env, Side.GOSUSLUGI, "result")] == ["old"]


async def test_stop_does_not_hold_a_forbidden_copy_whose_source_is_also_deleted(city: City) -> None:
    env = city.env
    refs = [env.emias.put("result", result(ANNA, f"r{number}")) for number in range(9)]
    await city.sync()
    for ref in refs[:8]:
        env.emias.remove("result", ref)
    await city.sync()
    assert [holds for holds, _ in await city.stops()] == ["deletes"]
    env.emias.put("result", result(ANNA, "r8", access_label="restricted"), refs[8])
    await env.engine.poll_once(["result"])
    env.emias.remove("result", refs[8])
    await city.sync()
    shown = sorted(fields["document_id"] for fields in records(env, Side.GOSUSLUGI, "result"))
    assert shown == [f"r{number}" for number in range(8)]


@pytest.mark.parametrize("city", ["sqlite", "postgresql"], indirect=True)
async def test_stop_lists_the_deletions_sent_before_it_and_the_clinics_behind_it(city: City) -> None:
    clinics = await city.fill(clinics=4, each=4)
    await city.cancel(clinics[3][3])
    await city.delete(*clinics[0][:2])
    await city.delete(clinics[1][0])
    await city.delete(*clinics[1][1:], *clinics[2][:2], *clinics[3][:2])
    (stop,) = await run(city.app, ListSafetyStops())
    held = await run(city.app, ShowSafetyStop(id=stop.id, circumstances=True))
    facts = held.circumstances
    assert (stop.clinics, facts.clinics) == ([], [(oid(1), 3), (oid(2), 2), (oid(3), 2)])
    assert (facts.sent_count, len(facts.sent), facts.is_partial) == (3, 3, False)
    assert {row.pair for row in facts.sent}.isdisjoint(row.pair for row in held.rows)


@pytest.mark.parametrize(("own", "status"), [(0, 200), (1, 403)])
async def test_limited_clerk_sees_no_counts_of_another_clinics_stop(
    tmp_path: Path, own: int, status: int
) -> None:
    async with console_env(tmp_path) as env:
        env.backend.context.limits.deletes = Limit(percent=0, least=ALLOWED)
        await register_patients(env.backend)
        city = City(env.backend, tmp_path)
        (refs,) = await city.fill(clinics=1, each=9)
        await city.delete(*refs[:8])
        (stop,) = await run(city.app, ListSafetyStops())
        await env.backend.database.write(lambda tx: accounts.set_organization(tx, "clerk", oid(own)))
        async with env.browser("clerk") as client:
            listed = (await client.request("GET", "/brakes"))[1]
            assert (await client.request("GET", f"/api/v1/brakes/{stop.id}"))[0] == status
            page_status, page = await client.request("GET", f"/brakes/{stop.id}")
    assert b"data-brake=" in listed
    assert (b"data-held" in listed) == (status == 200)
    assert (page_status, "data-origin" in str(page)) == (status, False)
