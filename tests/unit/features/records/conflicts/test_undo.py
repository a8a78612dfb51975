"""A conflict decision is sent after a short delay and can be undone until then."""

import asyncio
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from support.console.server import ConsoleEnv, console_env, policy


def last_names(env: ConsoleEnv) -> list[tuple[str, str]]:
    gosuslugi = env.backend.gosuslugi
    emias = env.backend.emias
    gosuslugi_names = [str(gosuslugi.doc("policy", ref)["Фамилия"]) for ref in gosuslugi.refs("policy")]
    emias_names = [str(emias.doc("policy", ref)["lastName"]) for ref in emias.refs("policy")]
    return list(zip(gosuslugi_names, emias_names, strict=True))


async def open_conflicts(env: ConsoleEnv) -> list[int]:
    return [row["id"] for row in (await env.operate("conflicts.page"))[1]["rows"]]


@pytest.mark.parametrize(
    "decision", [{"take": "emias"}, {"field": "last_name", "value": "Новикова"}, {"leave": True}]
)
async def test_undone_decision_has_no_effect(tmp_path: Path, decision: dict[str, object]) -> None:
    async with console_env(tmp_path, undo_seconds=10) as env:
        await env.create_conflicts(1)
        (id_,) = await open_conflicts(env)
        before = last_names(env)
        await env.operate("conflicts.resolve", id=id_, actor="anna", undo=True, **decision)
        assert await open_conflicts(env) == []
        await env.backend.synchronize()
        assert last_names(env) == before
        assert (await env.operate("conflicts.show", id=id_))[1][
            "undo_until"
        ] > env.backend.context.clock.now()
        await env.operate("conflicts.undo", id=id_, actor="anna")
        assert await open_conflicts(env) == [id_]
        env.backend.skip_waits()
        await env.operate("conflicts.resolve", id=id_, take="gosuslugi", actor="anna")
        await env.backend.synchronize()
        assert last_names(env) == [("Чижова", "Чижова")]


async def test_decision_and_undo_survive_a_restart(tmp_path: Path) -> None:
    """The database contains everything that a new process needs to delay or undo a decision."""
    async with console_env(tmp_path, undo_seconds=10) as env:
        await env.create_conflicts(2)
        decided, undone = await open_conflicts(env)
        for id_ in (decided, undone):
            await env.operate("conflicts.resolve", id=id_, take="emias", undo=True)
        systems = env.backend.systems
    async with console_env(tmp_path, undo_seconds=10, systems=systems) as env:
        await env.operate("conflicts.undo", id=undone)
        assert await open_conflicts(env) == [undone]
        await env.backend.database.write(
            lambda tx: tx.execute("UPDATE delivery SET not_before = 0, state = 'due'")
        )
        await env.backend.synchronize()
        assert last_names(env) == [("Чижова", "Ежова")] * 2  # an early delivery is postponed again


async def test_decision_is_sent_after_the_undo_period(tmp_path: Path) -> None:
    async with console_env(tmp_path, undo_seconds=1) as env:
        await env.create_conflicts(1)
        (id_,) = await open_conflicts(env)
        await env.operate("conflicts.resolve", id=id_, take="emias", undo=True)
        await asyncio.sleep(1.1)
        with pytest.raises(Fatal, match="MM-CONFLICT-OVER"):
            await env.operate("conflicts.undo", id=id_)
        await env.backend.synchronize()
        assert last_names(env) == [("Ежова", "Ежова")]


async def test_decision_on_a_delete_conflict_can_be_undone(tmp_path: Path) -> None:
    async with console_env(tmp_path, undo_seconds=10) as env:
        ref = env.backend.emias.put("policy", policy(1))
        await env.backend.synchronize()
        env.backend.emias.remove("policy", ref)
        (gosuslugi_ref,) = env.backend.gosuslugi.refs("policy")
        env.backend.gosuslugi.edit("policy", gosuslugi_ref, Телефон="+7(916)1112233")
        await env.backend.synchronize()
        (id_,) = await open_conflicts(env)
        for winner in ("gosuslugi", "emias"):
            await env.operate("conflicts.resolve", id=id_, take=winner, undo=True)
            await env.operate("conflicts.undo", id=id_)
            assert await open_conflicts(env) == [id_]
        env.backend.skip_waits()
        await env.operate("conflicts.resolve", id=id_, take="emias")
        await env.backend.synchronize()
        assert env.backend.gosuslugi.refs("policy") == []
