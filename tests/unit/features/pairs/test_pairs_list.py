"""Tests for listing, showing and releasing pairs that need review. Lists mask the natural key."""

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


def app_of(here: Town) -> Any:
    """Return a stub with the `App` attributes that the operations use."""
    engine: Any = here.engine
    engine.running = True  # the test runs the deliveries itself
    return SimpleNamespace(
        database=here.database,
        context=here.context,
        engine=engine,
        wakeup=engine.wakeup,
        systems=here.systems,
    )


def policy(**overrides: Any) -> dict[str, Any]:
    return {
        "policyNumber": NUMBER,
        "policyType": "3",
        "lastName": "Воробьёва",
        "firstName": "Алёна",
        "birthDate": "1985-03-15",
        "sex": "F",
        "snils": "11223344595",
        "status": "ACTIVE",
        **overrides,
    }


async def test_pairs_that_need_review_are_listed_with_masked_keys(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        for system in here.systems.values():
            system.now = TickingClock()
        here.emias.put("policy", policy(birthDate="15 марта"))
        here.emias.put("policy", policy(policyNumber="7756410834123467"))
        await here.settles()
        code, (row,) = await operate(app_of(here), "pairs.list", {})
        assert (code, row["kind"], row["state"]) == (1, "policy", "invalid")
        assert NUMBER not in str(row)
        assert await operate(app_of(here), "pairs.list", {"kind": "policy", "state": "quarantined"}) == (
            0,
            [],
        )


async def test_pair_is_released_by_its_id(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        for system in here.systems.values():
            system.now = TickingClock()
        first = here.emias.put("policy", policy())
        await here.settles()
        here.emias.put("policy", policy())  # a duplicate with the same number
        await here.settles()
        code, held = await operate(app_of(here), "pairs.list", {})
        assert code == 1
        here.emias.remove("policy", first)
        await here.settles()
        for row in held:
            await operate(app_of(here), "pairs.release", {"pair": row["pair"]})
        await here.settles()
        assert await operate(app_of(here), "pairs.list", {}) == (0, [])


async def test_terminal_output_uses_field_titles(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    async with town(tmp_path) as here:
        for system in here.systems.values():
            system.now = TickingClock()
        here.emias.put("policy", policy())
        await here.settles()
        here.emias.put("policy", policy(policyNumber="7756410834123467", birthDate="15 марта"))
        await here.settles()
        options = {"kind": "policy", "values": True, "titles": True}
        for number in (NUMBER, "7756410834123467"):
            _, cards = await operate(app_of(here), "pairs.show", options | {"key": number})
            print_pair(cards)
        output = capsys.readouterr().out
        for title in (
            "Полис",
            "Фамилия: Воробьёва",
            "Дата рождения: 15.03.1985",
            "Дата рождения: неверный формат",
        ):
            assert title in output
        for name in ("last_name", "birth_date", "format"):
            assert name not in output
        _, (card,) = await operate(app_of(here), "pairs.show", {"kind": "policy", "key": NUMBER})
        assert "titles" not in card  # machine-readable output has no titles by default
