"""Tests for restoring a value that a conflict resolution replaced, unless the field has changed since."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from support.console.server import ConsoleEnv, console_env

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        await server.create_conflicts(1)
        yield server


async def get_conflict(env: ConsoleEnv) -> dict[str, Any]:
    _, conflict = await env.operate("conflicts.show", id=1, values=True)
    return dict(conflict)


def last_names(env: ConsoleEnv) -> set[str]:
    """Return the distinct last names in the two systems."""
    backend = env.backend
    return {backend.gosuslugi.doc("policy", ref)["Фамилия"] for ref in backend.gosuslugi.refs("policy")} | {
        backend.emias.doc("policy", ref)["lastName"] for ref in backend.emias.refs("policy")
    }


@pytest.mark.parametrize("decision", [{"take": "emias"}, {"field": "last_name", "value": "Стрижова"}])
async def test_replaced_value_is_restored_in_both_systems(env: ConsoleEnv, decision: dict[str, str]) -> None:
    await env.operate("conflicts.resolve", id=1, actor="anna", **decision)
    await env.backend.synchronize()
    assert last_names(env) == {"Ежова" if "take" in decision else "Стрижова"}
    assert "gosuslugi" in (await get_conflict(env))["former"]
    await env.operate("conflicts.restore", id=1, take="gosuslugi", actor="boris", reason="звонок пациента")
    await env.backend.synchronize()
    assert last_names(env) == {"Чижова"}
    conflict = await get_conflict(env)
    assert (conflict["decided_by"], conflict["how"], conflict["reason"]) == (
        "boris",
        "gosuslugi",
        "звонок пациента",
    )
    assert conflict["former"] == ["emias"]
    _, journal = await env.operate("journal.page", act="conflict.restore")
    assert [row["actor"] for row in journal["rows"]] == ["boris"]


async def test_resolution_can_be_changed_before_delivery(env: ConsoleEnv) -> None:
    await env.operate("pause", kind="policy", paused=True, reason="сверка", actor="anna")
    await env.operate("conflicts.resolve", id=1, take="emias", actor="anna")
    await env.operate("conflicts.restore", id=1, take="gosuslugi", actor="anna")
    await env.operate("pause", kind="policy", paused=False, actor="anna")
    await env.backend.synchronize()
    assert last_names(env) == {"Чижова"}


async def test_values_left_different_can_be_synchronized_later(env: ConsoleEnv) -> None:
    await env.operate("conflicts.resolve", id=1, leave=True)
    assert (await get_conflict(env))["former"] == ["gosuslugi", "emias"]
    await env.operate("conflicts.restore", id=1, take="emias")
    await env.backend.synchronize()
    assert last_names(env) == {"Ежова"}


async def test_restore_does_not_overwrite_newer_change(env: ConsoleEnv) -> None:
    backend = env.backend
    await env.operate("conflicts.resolve", id=1, take="emias")
    await backend.synchronize()
    (ref,) = backend.emias.refs("policy")
    backend.emias.edit("policy", ref, lastName="Новая")
    await backend.synchronize()
    assert (await get_conflict(env))["former"] == []
    with pytest.raises(Fatal) as raised:
        await env.operate("conflicts.restore", id=1, take="gosuslugi")
    assert raised.value.code == "MM-CONFLICT-STALE"
    assert last_names(env) == {"Новая"}


async def test_open_or_unknown_conflict_cannot_be_restored(env: ConsoleEnv) -> None:
    for id_ in (1, 404):
        with pytest.raises(Fatal) as raised:
            await env.operate("conflicts.restore", id=id_, take="gosuslugi")
        assert raised.value.code == "MM-CONFLICT-GONE"
