"""What the overview draws and a card tells: counts of deliveries,
one id for a record's whole way, what is paused.
"""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import orjson
import pytest

from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.features.status.live_counts import quantile
from medmost.i18n.journal_entries import story_of
from medmost.store.history import journal, throughput
from medmost.store.history.throughput import COARSE, FINE_FOR, STEP, Throughput
from support.memory.app import Town, town
from support.memory.records import TickingClock

NUMBER = "7756410834123459"
POLICY = {
    "policyNumber": NUMBER, "policyType": "3", "lastName": "Воробьёва", "firstName": "Алёна",
    "birthDate": "1985-03-15", "sex": "F", "snils": "11223344595", "status": "ACTIVE",
}  # fmt: skip


def at(here: Town) -> Any:
    """What the operations use of an App."""
    engine: Any = here.engine
    engine.running = True  # delivering is left to the test
    return SimpleNamespace(
        database=here.database, context=here.context, engine=engine, bell=engine.bell, systems=here.systems
    )


async def test_carried_records_are_drawn_by_step(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        now, told = here.context.clock.now(), Throughput()
        for seconds in (0.05, 0.4, 0.4, 7.0):
            told.carried("emias", now, seconds)
        await here.database.write(lambda tx: throughput.add(tx, told.take()))
        told.carried("emias", now, 0.4)  # another process adds its own
        await here.database.write(lambda tx: throughput.add(tx, told.take()))
        _, drawn = await operate(at(here), "traffic", {"span": "hour"})
        assert len(drawn["at"]) == 60
        assert drawn["emias"]["carried"][-1] + drawn["emias"]["carried"][-2] == 5
        assert {10.0} < set(drawn["emias"]["most"])
        assert set(drawn["gosuslugi"]["carried"]) == {0}


def test_a_share_is_answered_by_its_bound() -> None:
    counted = [(0.5, 94), (1.0, 5), (60.0, 1)]
    assert [quantile(counted, share) for share in (0.5, 0.95, 1.0)] == [0.5, 1.0, 60.0]
    assert quantile([], 0.5) is None


async def test_old_steps_are_counted_together(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        now = here.context.clock.now() // COARSE * COARSE
        old = int(now - FINE_FOR - 2 * COARSE)
        counts = {(old + STEP * number, "emias", 0.5): 1 for number in range(5)} | {
            (int(now), "emias", 0.5): 7
        }
        await here.database.write(lambda tx: throughput.add(tx, counts))
        for _ in range(2):
            await here.database.write(lambda tx: throughput.downsample(tx, now))
        rows = await here.database.read(lambda tx: throughput.since(tx, 0, STEP))
        assert rows == [(old, "emias", 0.5, 5), (int(now), "emias", 0.5, 7)]


async def test_one_id_leads_from_page_to_write(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        here.emias.put("policy", POLICY)
        await here.settles()
        (pair,) = await here.database.read(lambda tx: [row[0] for row in tx.execute("SELECT id FROM pair")])
        entries = await here.database.read(lambda tx: [orjson.loads(one) for one in journal.story(tx, pair)])
        steps = story_of(entries, pair, "ru")
        carried = next(step for step in steps if step.tone == "carried")
        same = [step.what for step in reversed(steps) if step.way == carried.way]
        assert carried.way
        assert same[0].startswith("Прочитано")
        assert same[1:] == ["Отправляется в Госуслуги", "Госуслуги: создание, принято"]


@pytest.mark.parametrize("system", ["gosuslugi", "emias"])
async def test_a_paused_system_is_sent_nothing(tmp_path: Path, system: str) -> None:
    async with town(tmp_path) as here:
        sides = {"emias": here.emias, "gosuslugi": here.gosuslugi}
        await operate(at(here), "pause", {"kind": system, "paused": True, "actor": "anna"})
        here.emias.put("policy", POLICY)
        await here.settles()
        assert bool(here.gosuslugi.refs("policy")) == (system == "emias")
        await operate(at(here), "pause", {"kind": system, "paused": False, "actor": "anna"})
        await here.settles()
        assert all(side.refs("policy") for side in sides.values())


async def test_a_refused_record_is_tried_again_on_request(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        for system in here.systems.values():
            system.now = TickingClock()
        shut = [True]
        here.gosuslugi.refuses("policy", "closed", "Приём закрыт", lambda _doc: shut[0])
        here.emias.put("policy", POLICY)
        await here.settles()
        assert await here.states("policy") == {"refused": 1}
        (pair,) = await here.database.read(lambda tx: [row[0] for row in tx.execute("SELECT id FROM pair")])
        shut[0] = False
        assert (await operate(at(here), "pairs.release", {"pair": pair}))[0] == 0
        await here.settles()
        assert await here.states("policy") == {"level": 1}


async def test_a_person_is_found_by_snils(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        here.emias.put("policy", POLICY)
        here.emias.put(
            "policy", POLICY | {"policyNumber": "7756410834123467", "snils": None, "lastName": "Зяблик"}
        )
        await here.settles()
        _, (found,) = await operate(at(here), "pairs.find", {"policy_number": "112-233-445 95"})
        _, (same,) = await operate(at(here), "pairs.find", {"policy_number": NUMBER})
        assert found == same
        assert (await operate(at(here), "pairs.find", {"policy_number": "08765430300"}))[1] == []
        with pytest.raises(Fatal, match="MM-CLI-SEARCH"):
            await operate(at(here), "pairs.find", {"policy_number": "11223344596"})
