"""The monthly totals agree with both systems, on SQLite and PostgreSQL."""

from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest

from medmost.domain.record import BOTH, Side
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.month_totals import save_samples
from medmost.features.daily_work.status.schemas import MonthTotals, ShowShift
from medmost.features.daily_work.status.shift_service import show_shift
from medmost.store import settings
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.channels import bookings
from medmost.store.channels.bookings import CallOutcome
from medmost.store.history import events, monthly_counts
from medmost.store.records.consents import link_counts, links
from medmost.sync.rereads.patient_links import close_link
from support.console.server import app_of
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, VERA, ZOYA, Clinic
from support.memory.patients import document, result
from support.memory.systems import MemorySystem
from support.memory.upgrades import run_step

HOUR = 3600
DAY = 86_400
OCTOBER, NOVEMBER, DECEMBER = (
    datetime.fromisoformat(f"2026-{month}-01T00:00+03:00").timestamp() for month in (10, 11, 12)
)
StartWorker = Callable[[str], AbstractAsyncContextManager[Clinic]]


@pytest.fixture
def clock() -> ManualClock:
    return ManualClock(OCTOBER)


@pytest.fixture(params=["sqlite", "postgresql"])
def worker(request: pytest.FixtureRequest, tmp_path: Path, clock: ManualClock) -> StartWorker:
    """Return a function that starts a worker. All workers share the database and both systems."""
    url = request.getfixturevalue("fresh_postgresql")() if request.param == "postgresql" else None
    systems = {side: MemorySystem(side, lambda: datetime.fromtimestamp(clock.at, UTC)) for side in BOTH}

    @asynccontextmanager
    async def start(name: str) -> AsyncIterator[Clinic]:
        database = await PostgresqlDatabase(url).open() if url else None
        async with memory_env(tmp_path, clock=clock, systems=systems, database=database, writer=name) as env:
            await env.database.write(partial(monthly_counts.start_counting, now=clock.at))
            clinic = Clinic(env, clock)
            clinic.app = app_of(env, tmp_path)
            yield clinic

    return start


async def totals(clinic: Clinic, month: str) -> MonthTotals:
    report = await show_shift(clinic.app, ShowShift(month=month))
    assert report.totals is not None
    return report.totals


def reported_writes(month: MonthTotals) -> Counter[tuple[str, str]]:
    return Counter(
        {(name, entry.kind): entry.count for name, system in month.systems.items() for entry in system.kinds}
    )


def applied_writes(clinic: Clinic) -> Counter[tuple[str, str]]:
    systems = clinic.env.systems
    return Counter((side.value, effect.kind) for side in BOTH for effect in systems[side].written())


async def report_event(clinic: Clinic, at: float, event: str, code: str = "") -> None:
    await clinic.env.database.write(lambda tx: events.add_event(tx, at, event, system="emias", code=code))


def booking(number: str, day: int, status: str = "booked") -> dict[str, object]:
    times = {"starts_at": f"2027-02-{day}T10:00:00+03:00", "ends_at": f"2027-02-{day}T10:15:00+03:00"}
    return document("visit", Side.GOSUSLUGI, policy_number=number, status=status, **times)


async def test_two_months_with_a_restart_and_two_workers(worker: StartWorker, clock: ManualClock) -> None:
    async with worker("main") as first, worker("main-2") as second:
        emias, gosuslugi = first.env.emias, first.env.gosuslugi
        await first.register(FIRST, ANNA)
        await second.register(SECOND, ZOYA)
        card = await first.register(THIRD, VERA)
        await first.link(FIRST, "1")
        withdrawn = await second.link(SECOND, "2")
        for day in range(6):
            clock.at += 4 * DAY
            emias.put("result", result((FIRST, SECOND)[day % 2], f"october-{day}"), f"october-{day}")
            await (first, second)[day % 2].sync()
        visit = gosuslugi.put("visit", booking(FIRST, 10))
        await second.sync()
        # The first worker stops without the responses to a create and an update that were applied.
        emias.put("result", result(FIRST, "unconfirmed"))
        emias.edit("result", "october-0", conclusion="Исправлено")
        gosuslugi.drop_responses(2)
        await first.env.engine.poll_once(["result"])
        await first.env.engine.deliverers[Side.GOSUSLUGI]._run_once()
        assert (await first.env.states("result"))["behind"] == 2
    async with worker("main") as first, worker("main-2") as second:
        clock.at += HOUR
        await second.sync()
        clock.at = NOVEMBER - 1
        await report_event(first, NOVEMBER - HOUR, "unreachable", "MM-SYS-DOWN")
        await report_event(second, NOVEMBER - HOUR / 2, "unreachable", "MM-SYS-TIMEOUT")
        await save_samples(first.app)
        in_october = applied_writes(first)

        clock.at = NOVEMBER + 2 * HOUR  # it is still October in UTC
        assert (await totals(first, "2026-11")).systems["emias"].outage_seconds == 2 * HOUR
        await report_event(first, clock.at, "reachable")
        await report_event(second, clock.at, "reachable")
        await second.link(THIRD, "3")
        assert await second.sends(THIRD, "november")
        clock.at += 10 * DAY
        emias.remove("result", "october-2")
        emias.put("result", result(FIRST, "lost request"))
        gosuslugi.drop_requests()  # this write is not applied, so only its repetition counts
        gosuslugi.put("visit", booking(FIRST, 10, "cancelled"), visit)
        for day in (11, 12):
            gosuslugi.put("visit", booking(FIRST, day))
        await first.sync()
        clock.at += HOUR
        await second.sync()
        await first.env.database.write(lambda tx: close_link(tx, first.env.context, withdrawn, "citizen"))
        await first.delete(card)  # suspends the link
        await save_samples(first.app)
        in_november = applied_writes(first) - in_october

        clock.at = DECEMBER + DAY
        october, november = await totals(second, "2026-10"), await totals(second, "2026-11")
    assert (in_october["gosuslugi", "result"], in_november["emias", "visit"]) == (8, 3)
    assert (reported_writes(october), reported_writes(november)) == (in_october, in_november)
    assert [effect.op for effect in emias.written("visit")].count("create") == 3
    assert [(month.bookings, month.cancellations) for month in (october, november)] == [(1, 0), (2, 1)]
    assert (october.linked_citizens, october.new_links, october.withdrawals) == (2, 2, 0)
    assert (november.linked_citizens, november.new_links, november.withdrawals) == (1, 1, 1)
    outages = [
        (month.systems["emias"].outages, month.systems["emias"].outage_seconds)
        for month in (october, november)
    ]
    assert outages == [(1, HOUR), (1, 2 * HOUR)]
    delays = october.systems["gosuslugi"]
    assert (delays.median_delay_seconds, delays.p95_delay_seconds) == (0.1, HOUR)
    assert (october.open_tasks, october.systems["gosuslugi"].outages) == (0, 0)


async def test_links_are_counted_once_after_an_upgrade_while_they_change(
    worker: StartWorker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(link_counts, "BATCH_SIZE", 3)
    numbers = [f"77{index:014}" for index in range(9)]

    def as_after_migration(tx) -> None:
        settings.delete(tx, "links.linked")
        settings.set_setting(tx, link_counts.POSITION_SETTING, "0")

    async with worker("main") as clinic:
        env = clinic.env
        await env.link(*numbers[:8])
        await env.database.write(as_after_migration)
        assert await env.database.write(link_counts.count_next_batch)
        for id_ in (2, 7):  # only the first has been counted
            await env.database.write(partial(links.revoke, id_=id_, at=OCTOBER))
        await env.link(numbers[8])
        assert (await current_status(env.engine)).linked_citizens is None
        assert (await totals(clinic, "2026-10")).linked_citizens is None
        await run_step(env, "upgrade.linked_citizens")
        assert (await current_status(env.engine)).linked_citizens == 7
        await clinic.erase(numbers[0])
        month = await totals(clinic, "2026-10")
        assert (month.linked_citizens, month.withdrawals) == (6, 1)


async def test_call_that_the_hub_has_abandoned_is_no_booking(worker: StartWorker) -> None:
    def write(tx) -> None:
        calls = [bookings.start_call(tx, pair, "book", NOVEMBER - 1, NOVEMBER + 9) for pair in (1, 2, 3)]
        calls.append(bookings.start_call(tx, 4, "cancel", NOVEMBER - 1, NOVEMBER + 9))
        bookings.end(tx, calls[0], CallOutcome.TAKEN, NOVEMBER, "main")
        for call in calls * 2:
            bookings.end(tx, call, CallOutcome.DONE, NOVEMBER, "main")
        bookings.change(tx, calls[1], CallOutcome.HUNG_UP, "main-2")

    async with worker("main") as clinic:
        await clinic.env.database.write(write)
        month = await totals(clinic, "2026-10")
    assert (month.bookings, month.cancellations) == (1, 1)


async def test_totals_are_kept_for_25_months(worker: StartWorker, clock: ManualClock) -> None:
    async with worker("main") as clinic:
        database = clinic.env.database
        await clinic.env.link(FIRST)
        for today, expected in (("2028-11-30T23:59", 1), ("2028-12-01T00:00", None)):
            clock.at = datetime.fromisoformat(f"{today}+03:00").timestamp()
            await database.write(partial(monthly_counts.purge, now=clock.at))
            assert (await totals(clinic, "2026-10")).new_links == expected
        assert await database.read(partial(monthly_counts.totals, month="2026-10")) == {}


async def test_withdrawal_on_paper_is_not_counted_again_when_the_link_ends(worker: StartWorker) -> None:
    async with worker("main") as clinic:
        env = clinic.env
        await env.link(FIRST, SECOND)
        await env.database.write(
            lambda tx: tx.execute("UPDATE link SET suspension = 'withdrawn' WHERE id = 1")
        )
        await env.database.write(lambda tx: link_counts.add_withdrawals(tx, "id", [1, 2], OCTOBER))
        assert (await totals(clinic, "2026-10")).withdrawals == 1
