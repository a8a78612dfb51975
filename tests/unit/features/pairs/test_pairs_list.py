"""What waits for a person is listed by number, with a key that names nobody."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.dispatch import operate
from medmost.features.pairs.cli import print_pair
from support.memory.app import Town, town
from support.memory.records import TickingClock

NUMBER = "7756410834123459"


def at(here: Town) -> Any:
    """What the operations use of an App."""
    engine: Any = here.engine
    engine.running = True  # delivering is left to the test
    return SimpleNamespace(
        database=here.database, context=here.context, engine=engine, bell=engine.bell, systems=here.systems
    )


def policy(**other: Any) -> dict[str, Any]:
    return {
        "policyNumber": NUMBER, "policyType": "3", "lastName": "Воробьёва", "firstName": "Алёна",
        "birthDate": "1985-03-15", "sex": "F", "snils": "11223344595", "status": "ACTIVE", **other,
    }  # fmt: skip


async def test_what_waits_is_listed_masked(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        for system in here.systems.values():
            system.now = TickingClock()
        here.emias.put("policy", policy(birthDate="15 марта"))
        here.emias.put("policy", policy(policyNumber="7756410834123467"))
        await here.settles()
        code, (told,) = await operate(at(here), "pairs.list", {})
        assert (code, told["kind"], told["state"]) == (1, "policy", "invalid")
        assert NUMBER not in str(told)
        assert await operate(at(here), "pairs.list", {"kind": "policy", "state": "quarantined"}) == (0, [])


async def test_a_pair_is_released_by_its_number(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        for system in here.systems.values():
            system.now = TickingClock()
        first = here.emias.put("policy", policy())
        await here.settles()
        here.emias.put("policy", policy())  # a second one for the same number
        await here.settles()
        code, held = await operate(at(here), "pairs.list", {})
        assert code == 1
        here.emias.remove("policy", first)
        await here.settles()
        for one in held:
            await operate(at(here), "pairs.release", {"pair": one["pair"]})
        await here.settles()
        assert await operate(at(here), "pairs.list", {}) == (0, [])


async def test_a_terminal_shows_a_record_by_titles(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    async with town(tmp_path) as here:
        for system in here.systems.values():
            system.now = TickingClock()
        here.emias.put("policy", policy())
        await here.settles()
        here.emias.put("policy", policy(policyNumber="7756410834123467", birthDate="15 марта"))
        await here.settles()
        wish = {"kind": "policy", "values": True, "titles": True}
        for number in (NUMBER, "7756410834123467"):
            _, cards = await operate(at(here), "pairs.show", wish | {"key": number})
            print_pair(cards)
        shown = capsys.readouterr().out
        for title in (
            "Полис",
            "Фамилия: Воробьёва",
            "Дата рождения: 15.03.1985",
            "Дата рождения: не тот формат",
        ):
            assert title in shown
        for name in ("last_name", "birth_date", "format"):
            assert name not in shown
        _, (card,) = await operate(at(here), "pairs.show", {"kind": "policy", "key": NUMBER})
        assert "titles" not in card  # programs read what they read before
