"""An SQLite database that is replaced by an older copy of itself (rule: rollback-stops-sending)."""

from __future__ import annotations

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.record import BOTH, Side
from medmost.features.erasure.schemas import ErasePerson
from medmost.features.erasure.service import erase_person
from medmost.store import erasure
from medmost.store.records import links
from medmost.store.recovery_files import RecoveryFiles, Withdrawal
from medmost.sync.engine.recovery import check_for_rollback, recover, withdraw_durably
from support.memory.app import Town, town
from support.memory.patients import (
    ANNA,
    BORIS,
    VERA,
    register_patients,
    release_stops,
    result,
    results,
    stops,
    visit,
    visits,
)
from support.memory.systems import MemorySystem, both_systems

G, E = BOTH


class Machine:
    """A directory in which medmost is started and stopped, with a backup taken after the first run."""

    def __init__(self, root: Path) -> None:
        self.folder, self.backup = root / "live", root / "backup"
        self.systems: dict[Side, MemorySystem] = both_systems()
        self.files = RecoveryFiles(self.folder / "state.db")
        self.folder.mkdir()

    @asynccontextmanager
    async def run(self, *, people: bool = False) -> AsyncIterator[Town]:
        async with town(self.folder, systems=self.systems, people=people) as here:
            await check_for_rollback(here.context, here.database, RecoveryFiles(self.folder / "state.db"))
            yield here

    async def prepare(self, *, people: bool = False) -> None:
        async with self.run(people=people) as here:
            await register_patients(here)
            here.emias.put("result", result(ANNA, "old"))
            await here.settles()
        shutil.copytree(self.folder, self.backup)

    def restore_file(self) -> None:
        shutil.copy(self.backup / "state.db", self.folder / "state.db")

    def restore_snapshot(self) -> None:
        shutil.rmtree(self.folder)
        shutil.copytree(self.backup, self.folder)


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


async def test_restarts_trigger_no_stop(machine: Machine) -> None:
    await machine.prepare()
    for hour in (9, 10):
        async with machine.run() as here:
            here.gosuslugi.put("visit", visit(G, ANNA, hour))
            await here.settles()
            assert await stops(here) == []


@pytest.mark.parametrize(
    ("restore", "evidence"),
    [(Machine.restore_file, "journal:behind"), (Machine.restore_snapshot, "origin:unknown")],
)
async def test_rollback_stops_sending_and_reuses_no_identifier(
    machine: Machine, restore: Any, evidence: str
) -> None:
    await machine.prepare()
    async with machine.run() as here:
        here.gosuslugi.put("visit", visit(G, ANNA, 10))
        await here.settles()
    restore(machine)
    async with machine.run() as here:
        here.gosuslugi.put("visit", visit(G, BORIS, 11))
        await here.settles()
        assert await stops(here) == [("MM-BRAKE-ROLLBACK", evidence)]
        assert visits(here, E) == [(ANNA, 10, "booked")]
        events = await here.database.read(lambda tx: tx.execute("SELECT event, code FROM event").fetchall())
        assert ("brake", "MM-BRAKE-ROLLBACK") in events
        await release_stops(here)
        await here.settles()
        assert visits(here, E) == visits(here, G) == [(ANNA, 10, "booked"), (BORIS, 11, "booked")]
        assert len({write.key for write in here.emias.written("visit")}) == 2
    async with machine.run() as here:
        await here.settles()
        assert await stops(here) == []


async def test_recreated_record_gets_new_idempotency_key(machine: Machine) -> None:
    async def delete_copy(here: Town) -> None:
        here.gosuslugi.remove("result", *here.gosuslugi.refs("result"))
        await here.settles()

    await machine.prepare()
    async with machine.run() as here:
        await delete_copy(here)
        await delete_copy(here)
    machine.restore_file()
    async with machine.run() as here:
        await release_stops(here)
        await here.settles()
        await delete_copy(here)
        assert results(here, G) == [("old", ANNA)]
        assert len({write.key for write in here.gosuslugi.written("result")}) == 4


async def test_withdrawal_survives_rollback(machine: Machine) -> None:
    await machine.prepare()
    async with machine.run() as here:
        assert await withdraw_durably(here.context, here.database, 3, "citizen")
    machine.files.append(Withdrawal(2, "", 1.0))  # an earlier link that had the same ID
    with (machine.folder / "state.db.withdrawals").open("ab") as log:
        log.write(b'\n{"type":"withdr\xff')  # cut off by a crash
    machine.restore_file()
    async with machine.run() as here:
        await release_stops(here)
        here.emias.put("result", result(VERA, "withdrawn"))
        here.emias.put("result", result(BORIS, "linked"))
        await here.settles()
        assert results(here, G) == [("linked", BORIS), ("old", ANNA)]


@pytest.mark.parametrize("people", [False, True], ids=["shared key", "patient keys"])
async def test_erasure_survives_rollback(machine: Machine, people: bool) -> None:
    await machine.prepare(people=people)
    async with machine.run(people=people) as here:
        names = SimpleNamespace(name="test", operator="")
        config = SimpleNamespace(environment=names, legal=names, folder=machine.folder)
        app: Any = SimpleNamespace(context=here.context, database=here.database, config=config)
        await erase_person(app, ErasePerson(ANNA, actor="officer"))
    machine.restore_file()
    async with machine.run(people=people) as here:
        await release_stops(here)
        here.emias.put("result", result(ANNA, "new"))
        await here.settles()
        index = links.patient_index(here.context.cipher, ANNA)
        assert await here.database.read(lambda tx: erasure.pairs_of(tx, [index])) == {}
        assert results(here, G) == [("old", ANNA)]


async def test_restore_by_operator_triggers_no_stop(machine: Machine) -> None:
    await machine.prepare()
    async with machine.run() as here:
        await withdraw_durably(here.context, here.database, 3, "citizen")
    machine.restore_file()
    async with town(machine.folder, systems=machine.systems) as here:
        assert await here.database.write(lambda tx: recover(tx, here.context, machine.files)) == 1
    async with machine.run() as here:
        assert await stops(here) == []
