"""A write that the rate limit has delayed is checked again (rule: checked-after-waiting)."""

import asyncio
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.domain.safety_stops import ChangeType
from medmost.store import settings
from medmost.store.controls import clinic_connections, connection_scans, safety_stops, stages
from medmost.store.controls.clinic_connections import OTHERS, Connections, KindConnections
from medmost.store.transaction import Transaction
from medmost.sync.matching.link_checks import report_death
from medmost.sync.outbound import send_guard
from medmost.sync.pairs.context import Context
from medmost.sync.rereads.connections import plan_all
from medmost.sync.rereads.patient_links import close_link
from medmost.systems.http.pacing import Caller, calling_as
from support.memory.app import MemoryEnv
from support.memory.backlog import add_history, add_organizations, days_ago
from support.memory.patients import ANNA, BORIS, VERA, records, release_stops, result, results
from support.memory.rate_limited import RESPONSE_SECONDS, LimitedApi, limited_env, simulated

pytestmark = pytest.mark.slow

Change = Callable[[Transaction, Context], object]
Checks = list[tuple[int, int]]
ANNAS_LINK = 1
LINK_CHANGES: dict[str, Change] = {
    "withdrawal": lambda tx, context: close_link(tx, context, ANNAS_LINK, "citizen"),
    "suspension": lambda tx, context: report_death(tx, context, ANNAS_LINK),
}
CONTROLS: dict[str, Change] = {
    "paused kind": lambda tx, _: stages.set_paused(tx, "result", True),
    "paused system": lambda tx, _: settings.pause_system(tx, "gosuslugi", True),
    "stage": lambda tx, _: stages.set_stage(tx, "result", "observe"),
    "trial": lambda tx, _: stages.set_stage(tx, "result", "shadow"),
    "disconnection": lambda tx, _: clinic_connections.save(
        tx, Connections(result=KindConnections({OTHERS: False}))
    ),
    "safety stop": lambda tx, context: safety_stops.hold(tx, "environment", at=context.clock.now()),
}


def count_results(env: MemoryEnv, patient: str) -> int:
    return sum(number == patient for _, number in results(env, Side.GOSUSLUGI))


async def apply(env: MemoryEnv, change: Change) -> None:
    """Commit a change, and wait for the requests that were already in flight."""
    await env.database.write(lambda tx: change(tx, env.context))
    await asyncio.sleep(RESPONSE_SECONDS)


@pytest.fixture
def checks(monkeypatch: pytest.MonkeyPatch) -> Checks:
    """The numbers of checked and of allowed requests in each read."""
    counts: Checks = []
    allowed_pairs = send_guard._allowed_pairs

    def count(tx: Transaction, **arguments: Any) -> set[int]:
        allowed = allowed_pairs(tx, **arguments)
        counts.append((len(arguments["requests"]), len(allowed)))
        return allowed

    monkeypatch.setattr(send_guard, "_allowed_pairs", count)
    return counts


@pytest.mark.parametrize("has_bulk_api", [True, False])
@pytest.mark.parametrize("change", LINK_CHANGES)
def test_waiting_history_is_not_sent_after_the_link_ends(
    tmp_path: Path, change: str, has_bulk_api: bool
) -> None:
    count = 120 if has_bulk_api else 20

    async def scenario() -> None:
        async with limited_env(tmp_path, LimitedApi(60)) as (env, target):
            target.has_bulk_api = has_bulk_api
            add_history(env, 3 * count)
            await env.engine.poll_once()
            await asyncio.sleep(4.5)
            await apply(env, LINK_CHANGES[change])
            sent = count_results(env, ANNA)
            assert 0 < sent < count
            await asyncio.sleep(150)
            assert [count_results(env, patient) for patient in (ANNA, BORIS, VERA)] == [sent, count, count]

    simulated(scenario())


@pytest.mark.parametrize("control", CONTROLS)
def test_waiting_history_obeys_a_new_control(tmp_path: Path, control: str) -> None:
    def undo(tx: Transaction) -> None:
        stages.set_paused(tx, "result", False)
        stages.set_stage(tx, "result", "full")
        settings.pause_system(tx, "gosuslugi", False)
        clinic_connections.save(tx, Connections())
        connection_scans.start_connection(tx, "result", [OTHERS])

    async def scenario() -> None:
        async with limited_env(tmp_path, LimitedApi(60)) as (env, target):
            target.has_bulk_api = False
            add_history(env, 30)
            await env.engine.poll_once()
            await asyncio.sleep(4.5)
            await apply(env, CONTROLS[control])
            sent = results(env, Side.GOSUSLUGI)
            await asyncio.sleep(60)
            assert results(env, Side.GOSUSLUGI) == sent
            assert 0 < len(sent) < 30
            await env.database.write(undo)
            await plan_all(env.context, env.database)
            await release_stops(env)
            await asyncio.sleep(120)
            assert results(env, Side.GOSUSLUGI) == results(env, Side.EMIAS)

    simulated(scenario())


def test_write_that_was_queued_behind_waiting_writes_is_checked(tmp_path: Path) -> None:
    """Only the first requests wait for the next minute. The others then start without a wait."""
    api = LimitedApi(300)

    async def scenario() -> None:
        async with limited_env(tmp_path, api) as (env, target):
            target.has_bulk_api = False
            await asyncio.gather(*(api.call() for _ in range(220)))
            await asyncio.sleep(58)
            add_organizations(env, 250)
            await env.engine.poll_once()
            await asyncio.sleep(1.5)
            await apply(env, CONTROLS["paused system"])
            sent = len(env.gosuslugi.refs("organization"))
            await asyncio.sleep(30)
            assert len(env.gosuslugi.refs("organization")) == sent == 50

    simulated(scenario())


@pytest.mark.parametrize("change", [LINK_CHANGES["withdrawal"], CONTROLS["trial"]])
def test_waiting_retraction_is_sent_although_new_data_is_not(
    tmp_path: Path, checks: Checks, change: Change
) -> None:
    api = LimitedApi(60)

    async def scenario() -> list[str]:
        async with limited_env(tmp_path, api) as (env, _):
            env.emias.put("result", result(ANNA, "wrong"), at=days_ago(3))
            await env.engine.poll_once()
            await asyncio.sleep(70)
            await apply(env, change)
            await asyncio.gather(*(api.call() for _ in range(54)))
            await asyncio.sleep(50)
            (ref,) = env.emias.refs("result")
            env.emias.put("result", result(ANNA, "wrong", status="cancelled"), ref)
            await env.engine.poll_once()
            await asyncio.sleep(5)
            assert api.between(70, 200) == [0] * 54
            await asyncio.sleep(10)
            return [fields["status"] for fields in records(env, Side.GOSUSLUGI, "result")]

    assert simulated(scenario()) == ["cancelled"]
    assert checks == [(1, 1)]


def stop_deletions(tx: Transaction, context: Context) -> None:
    safety_stops.hold(tx, "MM-BRAKE-DELETES", system="emias", kind="result", at=context.clock.now())
    safety_stops.set_scope(tx, *safety_stops.active(tx), ChangeType.DELETES, [], "deletes:21/20")


@pytest.mark.parametrize("stage", ["full", "shadow"])
@pytest.mark.parametrize("control", [stop_deletions, CONTROLS["paused kind"], CONTROLS["stage"]])
def test_waiting_deletion_obeys_a_new_control(
    tmp_path: Path, checks: Checks, stage: str, control: Change
) -> None:
    api = LimitedApi(60)

    async def scenario() -> int:
        async with limited_env(tmp_path, api) as (env, _):
            ref = env.emias.put("result", result(ANNA, "deleted"), at=days_ago(3))
            await env.engine.poll_once()
            await asyncio.sleep(70)
            await apply(env, lambda tx, _: stages.set_stage(tx, "result", stage))
            await asyncio.gather(*(api.call() for _ in range(54)))
            await asyncio.sleep(50)
            env.emias.remove("result", ref)
            await env.engine.poll_once()
            await asyncio.sleep(5)
            await apply(env, control)
            await asyncio.sleep(30)
            return count_results(env, ANNA)

    assert simulated(scenario()) == 1
    assert checks == [(1, 0)]


def test_batch_is_checked_in_one_read(tmp_path: Path, checks: Checks) -> None:
    api = LimitedApi(60)

    async def scenario() -> None:
        async with limited_env(tmp_path, api) as (env, _):
            add_history(env, 300)
            await env.engine.poll_once()
            await asyncio.sleep(30)

    simulated(scenario())
    assert len(checks) <= len(api.calls) < 30
    assert sum(checked for checked, _ in checks) == sum(allowed for _, allowed in checks) >= 200


@pytest.mark.parametrize("has_bulk_api", [True, False])
def test_nothing_is_checked_below_the_limit(tmp_path: Path, checks: Checks, has_bulk_api: bool) -> None:
    async def scenario() -> int:
        async with limited_env(tmp_path, LimitedApi(60_000)) as (env, target):
            target.has_bulk_api = has_bulk_api
            add_history(env, 90)
            await env.engine.poll_once()
            await asyncio.sleep(10)
            return len(results(env, Side.GOSUSLUGI))

    assert simulated(scenario()) == 90
    assert checks == []


@pytest.mark.parametrize("status", [200, 503])
def test_only_a_successful_write_exempts_the_next_one(status: int) -> None:
    """A booking in several steps must not stop halfway."""
    api = LimitedApi(60)
    api.statuses[1] = status

    async def is_first() -> bool:
        return not api.calls

    async def scenario() -> None:
        with calling_as(
            Caller(
                has_waited=True,
                delivery=SimpleNamespace(is_allowed=is_first, renew_lease=Caller().renew_lease),
            )
        ):
            for _ in range(2):
                try:
                    await api.call(1)
                except Transient:
                    continue

    simulated(scenario())
    assert len(api.calls) == (2 if status == 200 else 1)


@pytest.mark.parametrize("control", ["paused system", "safety stop"])
def test_writes_of_a_rejected_batch_obey_a_new_control(tmp_path: Path, control: str) -> None:
    """They are sent individually, so most of them wait for a connection."""
    api = LimitedApi(600_000, in_flight=1)
    api.statuses[2] = 413

    async def scenario() -> None:
        connections = dict.fromkeys(Side, 1)
        async with limited_env(tmp_path, api, in_flight=256, connections=connections) as (env, _):
            add_organizations(env, 80)
            await env.engine.poll_once()
            await asyncio.sleep(3)
            await apply(env, CONTROLS[control])
            sent = len(env.gosuslugi.refs("organization"))
            assert 10 < sent < 50
            await asyncio.sleep(10)
            assert len(env.gosuslugi.refs("organization")) == sent

    simulated(scenario())
