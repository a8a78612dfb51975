"""Waiting deliveries are released in batches, so that other writes can run in between."""

from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from medmost.store import settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.records.outbox import deliveries, wakeups

DELIVERY_COUNT = 2 * wakeups.BATCH_SIZE + 1
PAIR = (
    "INSERT INTO pair (id, kind, key_live, bucket, state, behind, row_version, g_version, g_presence, "
    "e_version, e_presence) VALUES (?, 'policy', 0, 0, 'behind', 'emias', 1, 1, 'here', 0, 'never')"
)
DELIVERY = (
    "INSERT INTO delivery (pair, side, kind, rank, state, token, not_before, attempts, first_at, reason, "
    "correlation) VALUES (?, ?, 'policy', 1, 'waiting', 0, 9e9, 0, 0, ?, '')"
)


def insert_deliveries(tx: Any) -> None:
    tx.executemany(PAIR, [(number,) for number in range(1, DELIVERY_COUNT + 3)])
    tx.executemany(DELIVERY, [(number, "emias", "held_field") for number in range(1, DELIVERY_COUNT + 1)])
    tx.execute(DELIVERY, (DELIVERY_COUNT + 1, "gosuslugi", "held_field"))
    tx.execute(DELIVERY, (DELIVERY_COUNT + 2, "emias", "stage"))


def due(tx: Any) -> int:
    return deliveries.pending(tx)["due"]


async def test_release_allows_interleaved_writes_and_survives_restart(tmp_path: Path) -> None:
    database = await SqliteDatabase(tmp_path / "state.db").open()
    await database.write(insert_deliveries)
    await database.write(lambda tx: wakeups.release(tx, "emias", ["held_field"]))
    assert await database.read(due) == wakeups.BATCH_SIZE
    await database.write(lambda tx: settings.set_setting(tx, "another", "write"))
    await database.close()

    database = await SqliteDatabase(tmp_path / "state.db").open()
    try:
        steps = 0
        while await database.write(wakeups.release_next_batch):
            steps += 1
        assert steps == 2
        assert await database.read(due) == DELIVERY_COUNT
        remaining = await database.read(
            lambda tx: tx.execute("SELECT side, reason FROM delivery WHERE state = 'waiting'").fetchall()
        )
        assert Counter(remaining) == {("gosuslugi", "held_field"): 1, ("emias", "stage"): 1}
    finally:
        await database.close()


async def test_rolled_back_batch_is_repeated(tmp_path: Path) -> None:
    database = await SqliteDatabase(tmp_path / "state.db").open()
    try:
        await database.write(insert_deliveries)
        await database.write(lambda tx: wakeups.release(tx, "emias", ["held_field"]))

        def abort(tx: Any) -> None:
            wakeups.release_next_batch(tx)
            raise RuntimeError("cut off")

        with pytest.raises(RuntimeError):
            await database.write(abort)
        assert await database.read(due) == wakeups.BATCH_SIZE
        while await database.write(wakeups.release_next_batch):
            continue
        assert await database.read(due) == DELIVERY_COUNT
    finally:
        await database.close()
