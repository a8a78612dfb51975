"""What many deliveries waited for is over: they go on in parts, and others write between them."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from medmost.store import settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.records import deliveries, wakeups

MANY = 2 * wakeups.BATCH_SIZE + 1
PAIR = (
    "INSERT INTO pair (id, kind, key_live, bucket, state, behind, row_version, g_version, g_presence, "
    "e_version, e_presence) VALUES (?, 'policy', 0, 0, 'behind', 'emias', 1, 1, 'here', 0, 'never')"
)
DELIVERY = (
    "INSERT INTO delivery (pair, side, kind, rank, state, token, not_before, attempts, first_at, reason, "
    "correlation) VALUES (?, ?, 'policy', 1, 'waiting', 0, 9e9, 0, 0, ?, '')"
)


def enter(tx: Any) -> None:
    tx.executemany(PAIR, [(number,) for number in range(1, MANY + 3)])
    tx.executemany(DELIVERY, [(number, "emias", "held_field") for number in range(1, MANY + 1)])
    tx.execute(DELIVERY, (MANY + 1, "gosuslugi", "held_field"))
    tx.execute(DELIVERY, (MANY + 2, "emias", "stage"))


def due(tx: Any) -> int:
    return deliveries.pending(tx)["due"]


async def test_others_write_between_the_parts_and_a_restart_goes_on(tmp_path: Path) -> None:
    database = await SqliteDatabase(tmp_path / "state.db").open()
    await database.write(enter)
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
        assert await database.read(due) == MANY
        left = await database.read(
            lambda tx: tx.execute("SELECT side, reason FROM delivery WHERE state = 'waiting'").fetchall()
        )
        assert Counter(left) == {("gosuslugi", "held_field"): 1, ("emias", "stage"): 1}
    finally:
        await database.close()


async def test_part_that_is_rolled_back_is_done_again(tmp_path: Path) -> None:
    database = await SqliteDatabase(tmp_path / "state.db").open()
    try:
        await database.write(enter)
        await database.write(lambda tx: wakeups.release(tx, "emias", ["held_field"]))

        def cut_off(tx: Any) -> None:
            wakeups.release_next_batch(tx)
            raise RuntimeError("cut off")

        with pytest.raises(RuntimeError):
            await database.write(cut_off)
        assert await database.read(due) == wakeups.BATCH_SIZE
        while await database.write(wakeups.release_next_batch):
            continue
        assert await database.read(due) == MANY
    finally:
        await database.close()
