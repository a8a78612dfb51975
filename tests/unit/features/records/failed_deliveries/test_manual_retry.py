"""A delivery that has failed for three days is sent again only if a user retries it."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

from medmost.dispatch import operate
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.store.records.outbox import deliveries
from support.memory.app import ManualClock, MemoryEnv, memory_env

MAPPINGS = load_mappings()


def policy(number: int) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in MAPPINGS["policy"].rule.fields}
    return MAPPINGS["policy"].write(
        Side.EMIAS, example | {"policy_number": f"77564108341{number:05}", "snils": None}, None
    )


async def rows(env: MemoryEnv) -> list[tuple[str, str]]:
    query = "SELECT state, reason FROM delivery ORDER BY pair"
    return await env.database.read(lambda tx: tx.execute(query).fetchall())


async def test_delivery_needs_manual_retry_after_three_days(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        for number in range(2):
            env.emias.put("policy", policy(number))
        await env.engine.poll_once()
        env.gosuslugi.start_outage()
        deliverer = env.engine.deliverers[Side.GOSUSLUGI]
        for _ in range(12):
            clock.at += 6.6 * 3600
            while await deliverer._run_once():
                pass
        assert [state for state, _ in await rows(env)] == ["dead", "dead"]
        env.gosuslugi.end_outage()
        clock.at += 3600
        while await deliverer._run_once():
            pass
        assert env.gosuslugi.written() == []
        dead = await env.database.read(
            lambda tx: tx.execute("SELECT pair FROM delivery ORDER BY pair").fetchall()
        )
        app: Any = SimpleNamespace(
            context=env.context,
            database=env.database,
            wakeup=env.engine.wakeup,
            engine=SimpleNamespace(running=True),
        )
        await operate(app, "dead.retry", {"ids": [f"{dead[1][0]}.gosuslugi"]})
        while await deliverer._run_once():
            pass
        (only,) = env.gosuslugi.written()
        assert env.gosuslugi.doc("policy", only.ref)["Номер полиса"] == "7756410834100001"
        assert [state for state, _ in await rows(env)] == ["dead"]
        assert (await env.database.read(deliveries.pending))["dead"] == 1
