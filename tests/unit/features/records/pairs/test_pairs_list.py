"""Tests for listing, showing and releasing pairs that need review. Lists mask the natural key."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from medmost.dispatch import operate
from medmost.features.records.pairs.cli import print_pair
from medmost.features.records.pairs.schemas import Card
from support.memory.app import MemoryEnv, memory_env
from support.memory.records import TickingClock

NUMBER = "7756410834123459"


def make_app(env: MemoryEnv) -> Any:
    """Return a stub with the `App` attributes that the operations use."""
    engine: Any = env.engine
    engine.running = True  # the test runs the deliveries itself
    return SimpleNamespace(
        database=env.database,
        context=env.context,
        engine=engine,
        wakeup=engine.wakeup,
        systems=env.systems,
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
    async with memory_env(tmp_path) as env:
        for system in env.systems.values():
            system.now = TickingClock()
        env.emias.put("policy", policy(birthDate="15 марта"))
        env.emias.put("policy", policy(policyNumber="7756410834123467"))
        await env.synchronize()
        code, (row,) = await operate(make_app(env), "pairs.list", {})
        assert (code, row["kind"], row["state"]) == (1, "policy", "invalid")
        assert NUMBER not in str(row)
        assert await operate(make_app(env), "pairs.list", {"kind": "policy", "state": "quarantined"}) == (
            0,
            [],
        )


async def test_pair_is_released_by_its_id(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        for system in env.systems.values():
            system.now = TickingClock()
        first = env.emias.put("policy", policy())
        await env.synchronize()
        env.emias.put("policy", policy())  # a duplicate with the same number
        await env.synchronize()
        code, held_pairs = await operate(make_app(env), "pairs.list", {})
        assert code == 1
        env.emias.remove("policy", first)
        await env.synchronize()
        for row in held_pairs:
            await operate(make_app(env), "pairs.release", {"pair": row["pair"]})
        await env.synchronize()
        assert await operate(make_app(env), "pairs.list", {}) == (0, [])


async def test_terminal_output_uses_field_titles(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    async with memory_env(tmp_path) as env:
        for system in env.systems.values():
            system.now = TickingClock()
        env.emias.put("policy", policy())
        await env.synchronize()
        env.emias.put("policy", policy(policyNumber="7756410834123467", birthDate="15 марта"))
        await env.synchronize()
        options = {"kind": "policy", "values": True, "titles": True}
        for number in (NUMBER, "7756410834123467"):
            _, cards = await operate(make_app(env), "pairs.show", options | {"key": number})
            print_pair(msgspec.convert(cards, list[Card]))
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
        _, (card,) = await operate(make_app(env), "pairs.show", {"kind": "policy", "key": NUMBER})
        assert "titles" not in card  # machine-readable output has no titles by default
