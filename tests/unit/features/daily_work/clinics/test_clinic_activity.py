"""The Clinics page counts each change of a clinic once, and lists problems first."""

import re
import time
from collections.abc import AsyncIterator, Awaitable
from datetime import UTC, datetime
from pathlib import Path

import pytest

from medmost.domain.record import BOTH, Side
from medmost.domain.safety_stops import ChangeType
from medmost.features.daily_work.clinics.cli import print_clinics
from medmost.features.daily_work.clinics.presenters import describe_state
from medmost.features.daily_work.clinics.schemas import ClinicActivity, ListClinicActivity
from medmost.features.daily_work.clinics.service import list_clinic_activity
from medmost.features.setup.acceptance import sample_records
from medmost.store.controls import safety_stops
from medmost.store.history import clinic_activity
from medmost.store.leader import SoleProcess
from medmost.store.records.indexes import clinics
from medmost.store.transaction import Transaction
from medmost.sync.engine.housekeeping import run_housekeeping
from support.console.server import Client, console_env
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic
from support.memory.patients import document, result
from support.memory.systems import MemorySystem

DAY = 86_400


def oid(number: int) -> str:
    return f"1.2.643.5.1.13.13.12.2.77.{number}"


@pytest.fixture
async def city(tmp_path: Path) -> AsyncIterator[Clinic]:
    clock = ManualClock()
    systems = {side: MemorySystem(side, lambda: datetime.fromtimestamp(clock.at, UTC)) for side in BOTH}
    async with memory_env(tmp_path, clock=clock, systems=systems) as env:
        city = Clinic(env, clock)
        await city.register(FIRST, ANNA | {"clinic_oid": None})
        await city.link(FIRST)
        yield city


def add_result(city: Clinic, clinic: int, patient: str = FIRST, **changes: str) -> str:
    name = f"result-{len(city.env.emias.refs('result'))}"
    return city.env.emias.put("result", result(patient, name, organization_oid=oid(clinic)) | changes)


async def listed(city: Clinic, search: str | None = None) -> list[ClinicActivity]:
    await city.sync()
    return await list_clinic_activity(city.app, ListClinicActivity(search))


async def test_creates_edits_and_deletes_count_once(city: Clinic) -> None:
    ref = add_result(city, 1)
    await city.sync()
    city.clock.at += DAY
    edited_at = city.clock.at
    city.env.emias.put("result", result(FIRST, "result-0", organization_oid=oid(1), title="Калий"), ref)
    await city.sync()
    city.clock.at += DAY
    city.env.emias.remove("result", ref)
    (row,) = await listed(city)
    assert (row.changes_today, row.changes_in_7_days, row.state) == (1, 3, "sending")
    assert (row.last_result_at, row.last_change_at) == (edited_at, city.clock.at)
    assert await listed(city) == [row]


async def test_unlinked_result_counts_but_its_reread_after_linking_does_not(city: Clinic) -> None:
    await city.register(SECOND, ZOYA | {"clinic_oid": None})
    add_result(city, 1, SECOND)
    (row,) = await listed(city)
    assert row.changes_today == 1
    await city.link(SECOND, "2")
    assert await listed(city) == [row]
    assert city.has_sent("result-0")


async def test_citizens_booking_is_not_the_clinics_change(city: Clinic) -> None:
    visit = document("visit", Side.GOSUSLUGI, policy_number=FIRST, organization_oid=oid(1))
    city.env.gosuslugi.put("visit", visit)
    (row,) = await listed(city)
    assert (row.state, row.changes_in_7_days, row.last_change_at) == ("inactive", 0, None)
    assert city.env.emias.refs("visit")


async def test_policy_is_a_change_but_not_a_result(city: Clinic) -> None:
    await city.register(SECOND, ZOYA | {"clinic_oid": oid(1)})
    (row,) = await listed(city)
    assert (row.changes_today, row.last_result_at) == (1, None)


@pytest.mark.parametrize(
    ("days", "count", "state"),
    [(2.9, 1, "sending"), (3.1, 1, "quiet"), (29, 0, "quiet"), (31, 0, "inactive")],
)
async def test_history_does_not_make_a_clinic_look_active(
    city: Clinic, days: float, count: int, state: str
) -> None:
    add_result(city, 1)
    city.clock.at += days * DAY
    (row,) = await listed(city)
    assert (row.changes_today, row.changes_in_7_days, row.state) == (0, count, state)


async def test_clinics_that_need_attention_come_first(
    city: Clinic, capsys: pytest.CaptureFixture[str]
) -> None:
    add_result(city, 30)
    await city.sync()
    city.clock.at += 4 * DAY
    add_result(city, 10)
    add_result(city, 2)
    add_result(city, 20, issuedAt="вчера")
    add_result(city, 20, issuedAt="вчера")

    def prepare(tx: Transaction) -> None:
        clinics.save(tx, [(10_000, oid(1))])  # known from before the counters started
        safety_stops.hold(tx, "MM-BRAKE-DELETES", system="emias", kind="visit", at=city.clock.at)
        safety_stops.set_scope(tx, safety_stops.active(tx)[0], ChangeType.DELETES, [oid(40), ""], "")

    await city.env.database.write(prepare)
    rows = await listed(city)
    assert [(row.oid, row.state, row.records_in_tasks, row.safety_stops) for row in rows] == [
        (oid(40), "inactive", 0, [1]),
        (oid(30), "quiet", 0, []),
        (oid(20), "sending", 2, []),
        (oid(2), "sending", 0, []),
        (oid(10), "sending", 0, []),
        (oid(1), "inactive", 0, []),
    ]
    assert describe_state(rows[-1], "en") == "nothing counted yet"
    capsys.readouterr()
    print_clinics(rows)
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()[1::2]] == [
        row.oid for row in rows
    ]
    await city.env.database.write(lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHURN", at=city.clock.at))
    assert [row.safety_stops for row in await listed(city)] == [[1, 2], *[[2]] * 5]


async def test_search_matches_a_name_or_an_oid(city: Clinic) -> None:
    names = {"short_name": "ГП № 62", "full_name": "Городская поликлиника № 62"}
    city.env.emias.put("organization", document("organization", Side.EMIAS, oid=oid(1), **names))
    await city.env.engine.poll_once(["organization"])
    add_result(city, 1)
    add_result(city, 2)
    for search in ("гп №62", "поликлиника № 62", oid(1)):
        assert [row.name for row in await listed(city, search)] == ["ГП № 62"]


async def test_silence_counts_from_the_first_start_after_the_upgrade(city: Clinic) -> None:
    await city.env.database.write(lambda tx: clinics.save(tx, [(10_000, oid(1))]))
    states = []
    for days in (0, 2.9, 0.2, 27):
        city.clock.at += days * DAY
        await run_housekeeping(city.env.context, city.env.database, SoleProcess())
        states += [(row.state, describe_state(row, "en")) for row in await listed(city)]
    uncounted = ("inactive", "nothing counted yet")
    assert states == [uncounted, uncounted, ("quiet", "quiet, nothing counted yet"), uncounted]


async def test_clinic_of_an_acceptance_test_is_not_listed(city: Clinic) -> None:
    test_clinic = sample_records.TestRecords("run", datetime.now(UTC)).oid
    ref = city.env.emias.put("result", result(FIRST, "test", organization_oid=test_clinic))
    add_result(city, 2)
    await city.sync()
    city.env.emias.remove("result", ref)
    assert [row.oid for row in await listed(city)] == [oid(2)]


async def fetch_page(client: Client, path: str) -> str:
    return (await client.request("GET", path))[1].decode()


async def test_page_lists_700_clinics_in_parts(tmp_path: Path) -> None:
    now = time.time()
    oids = [oid(number) for number in range(700)]

    def prepare(tx: Transaction) -> None:
        clinic_activity.add(tx, [clinic_activity.Change(clinic, now, True) for clinic in oids], now, "main")
        clinics.save(tx, enumerate(oids))

    async with console_env(tmp_path) as env, env.browser("viewer") as client:
        await env.backend.database.write(prepare)
        for query, expected, following in (("", oids[:50], ["?after=50"]), ("?after=650", oids[650:], [])):
            html = await fetch_page(client, f"/clinics{query}")
            assert re.findall(r'data-clinic="(.*?)"', html) == expected
            assert re.findall(r'rel="next" href="(.*?)"', html) == following
        assert len((await client.request("GET", "/api/v1/clinics/activity"))[1]) == 700
        assert f'value="{oid(99)}" selected' in await fetch_page(client, f"/tasks?clinic={oid(99)}")


async def test_task_count_is_a_link_only_for_roles_that_can_follow_it(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        policy = document("policy", Side.EMIAS, clinic_oid=oid(1))
        env.backend.emias.put("policy", policy | {"birthDate": "вчера"})
        await env.backend.synchronize()
        for role, has_link in (("operator", True), ("admin", False)):
            async with env.browser(role) as client:
                html = await fetch_page(client, "/clinics?lang=en")
            assert "With tasks: 1." in html
            assert ('href="/tasks?clinic=1.2.' in html) is has_link


async def test_silent_clinics_and_laboratories_stand_out(tmp_path: Path) -> None:
    now = time.time()

    def count(clinic: int, days_ago: int, is_result: bool) -> Awaitable[None]:
        change = clinic_activity.Change(oid(clinic), now - days_ago * DAY, is_result)
        return env.backend.database.write(lambda tx: clinic_activity.add(tx, [change], now, "main"))

    async with console_env(tmp_path) as env, env.browser("viewer") as client:
        for change in ((1, 0, True), (2, 218, True), (2, 0, False)):
            await count(*change)
        assert "data-quiet-clinics" not in await fetch_page(client, "/")
        await count(3, 4, True)
        assert "have sent nothing for 3 days or more: 1<" in await fetch_page(client, "/?lang=en")
        html = await fetch_page(client, "/clinics?lang=en")
    assert re.findall(r'<td data-state .*?class="pill (\w+)">(.*?)<', html) == [
        ("pending", "quiet for 4 d"),
        ("good", "sending"),
        ("pending", "no recent results"),
    ]


async def test_page_is_in_the_main_menu(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        for role in ("viewer", "operator", "senior", "admin"):
            async with env.browser(role) as client:
                html = await fetch_page(client, "/")
            assert 'href="/clinics"' in html.partition('id="menu"')[2].partition("<details")[0], role
