"""The age of the oldest due delivery counts only deliveries that a worker should have sent."""

from collections.abc import Callable
from pathlib import Path

import pytest

from medmost.domain.states import DeliveryState
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK
from medmost.store import settings
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.controls import stages
from medmost.store.history import throughput
from medmost.store.records.outbox import deliveries, overdue
from medmost.store.transaction import Transaction
from support.memory.app import memory_env

NOW = 10_000.0
KINDS = ("visit", "result")


def add(
    tx: Transaction, pair: int, kind: str, state: str, age: float, expires_in: float = 0, *, rank: int = 0
) -> None:
    until = NOW + expires_in
    row = deliveries.Delivery(
        pair, "emias", kind, rank, DeliveryState(state), 0, 0, NOW - age, until, until, "", ""
    )
    deliveries.save(tx, [row])


def scenario(tx: Transaction) -> None:
    def age(*in_maintenance: str) -> float:
        ages = overdue.oldest_due_seconds(tx, KINDS, NOW, in_maintenance)
        assert ages["gosuslugi"] == 0
        return ages["emias"]

    stages.set_stage(tx, "result", "observe")
    add(tx, 1, "result", "due", 9000)
    add(tx, 2, "visit", "dead", 9000)
    add(tx, 3, "visit", "waiting", 9000, expires_in=60)
    add(tx, 4, "visit", "in_flight", 9000, expires_in=60)
    assert age() == 0
    add(tx, 3, "visit", "waiting", 9000, expires_in=-10)
    assert age() == 10
    add(tx, 4, "visit", "in_flight", 9000, expires_in=-20)
    assert age() == 20
    add(tx, 5, "visit", "due", 30)
    assert age() == 30
    for pair in range(6, 7 + overdue.SHORT_QUEUE):  # the oldest is the last in the queue
        add(tx, pair, "visit", "due", 100 + pair)
    assert age() == 106 + overdue.SHORT_QUEUE
    assert age("emias") == 0
    settings.pause_system(tx, "emias", paused=True)
    assert age() == 0


def history_scenario(tx: Transaction) -> None:
    def age() -> float:
        return overdue.oldest_due_seconds(tx, KINDS, NOW)["emias"]

    for pair in range(overdue.SHORT_QUEUE + 1):
        add(tx, pair, "visit", "due", 9000, rank=FIRST_HISTORY_RANK)
    throughput.add(tx, {(int(NOW), "gosuslugi", 1.0): 1})
    assert age() == 9000
    throughput.add(tx, {(int(NOW) - 20, "emias", 1.0): 1})
    assert age() == 20  # history that is being sent is not overdue
    add(tx, 5000, "result", "due", 30)
    assert age() == 30


@pytest.mark.parametrize("steps", [scenario, history_scenario])
@pytest.mark.parametrize("backend", ["sqlite", "postgresql"])
async def test_only_sendable_deliveries_count(
    tmp_path: Path, steps: Callable[[Transaction], None], backend: str, request: pytest.FixtureRequest
) -> None:
    database = None
    if backend == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()
    async with memory_env(tmp_path, database=database) as here:
        await here.database.write(steps)
