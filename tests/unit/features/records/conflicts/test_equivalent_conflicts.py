"""Equivalent conflicts are grouped by their values, and are resolved and undone together."""

from pathlib import Path

import pytest

from medmost.features.daily_work.bulk import service as bulk
from support.console.server import ConsoleEnv, console_env, policy


async def create_conflicts(env: ConsoleEnv, *names: tuple[str, str]) -> None:
    """Create a conflict on the last name for each (Gosuslugi, EMIAS) pair in `names`."""
    backend = env.backend
    refs = [backend.emias.put("policy", policy(number)) for number in range(len(names))]
    await backend.synchronize()
    gosuslugi_refs = {
        backend.gosuslugi.doc("policy", ref)["Номер полиса"]: ref for ref in backend.gosuslugi.refs("policy")
    }
    for number, (gosuslugi, emias) in enumerate(names):
        backend.emias.edit("policy", refs[number], lastName=emias)
        backend.gosuslugi.edit("policy", gosuslugi_refs[policy(number)["policyNumber"]], Фамилия=gosuslugi)
    await backend.synchronize()


def gosuslugi_last_names(env: ConsoleEnv) -> list[str]:
    gosuslugi = env.backend.gosuslugi
    return sorted(str(gosuslugi.doc("policy", ref)["Фамилия"]) for ref in gosuslugi.refs("policy"))


def emias_last_names(env: ConsoleEnv) -> list[str]:
    emias = env.backend.emias
    return sorted(str(emias.doc("policy", ref)["lastName"]) for ref in emias.refs("policy"))


async def group_sizes(env: ConsoleEnv) -> list[int]:
    return [row["alike"] for row in (await env.operate("conflicts.page", values=True))[1]["rows"]]


async def test_name_without_a_latin_letter_is_probably_correct(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await create_conflicts(env, ("Пeтрова", "Петрова"), ("Орлова", "Oрлова"))
        rows = (await env.operate("conflicts.page", values=True))[1]["rows"]
        assert [row["likely"] for row in rows] == ["emias", "gosuslugi"]


async def test_one_decision_resolves_all_equivalent_conflicts(tmp_path: Path) -> None:
    async with console_env(tmp_path, undo_seconds=10) as env:
        await create_conflicts(
            env, ("Семенов", "Семёнов"), ("Королев", "Королёв"), ("Ежова", "Чижова"), ("Ковалёв", "Ковалев")
        )
        assert await group_sizes(env) == [2, 2, 1, 1]
        rows = (await env.operate("conflicts.page", values=True))[1]["rows"]
        assert [row["likely"] for row in rows] == [""] * 4, "only a passport says whether a name has «ё»"
        assert {row["alike"] for row in (await env.operate("conflicts.page"))[1]["rows"]} == {0}
        _, batch = await env.operate("conflicts.resolve_alike", id=rows[0]["id"], take="emias", undo=True)
        assert (batch["state"], batch["result"]["done"], await group_sizes(env)) == ("done", 2, [1, 1])
        _, undone = await env.operate("bulk.undo", id=batch["id"])
        assert (undone["result"]["undone"], await group_sizes(env)) == (2, [2, 2, 1, 1])
        await env.backend.synchronize()
        assert gosuslugi_last_names(env) == ["Ежова", "Ковалёв", "Королев", "Семенов"]


async def test_bulk_undo_reverts_changes_that_were_already_sent(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await create_conflicts(env, ("Семенов", "Семёнов"), ("Королев", "Королёв"))
        (first, _) = (await env.operate("conflicts.page"))[1]["rows"]
        _, batch = await env.operate("conflicts.resolve_alike", id=first["id"], take="emias")
        await env.backend.synchronize()
        assert gosuslugi_last_names(env) == ["Королёв", "Семёнов"]
        await env.operate("bulk.undo", id=batch["id"])
        await env.backend.synchronize()
        assert gosuslugi_last_names(env) == ["Королев", "Семенов"]
        assert (emias_last_names(env), await group_sizes(env)) == (["Королёв", "Семёнов"], [2, 2])
        with pytest.raises(Exception, match="MM-BULK-OVER"):
            await env.operate("bulk.undo", id=batch["id"])


@pytest.mark.parametrize("is_sent", [True, False])
async def test_undoing_an_approved_action_needs_approval(tmp_path: Path, is_sent: bool) -> None:
    async with console_env(tmp_path) as env:
        await create_conflicts(env, ("Семенов", "Семёнов"), ("Королев", "Королёв"))
        _, batch = await env.operate("bulk.propose", act="conflicts.resolve", take="gosuslugi", actor="anna")
        await env.operate("pause", kind="policy", paused=not is_sent)
        await env.operate("bulk.approve", id=batch["id"], actor="oleg")
        _, undo = await env.operate("bulk.undo", id=batch["id"], actor="oleg")
        await env.backend.synchronize()
        assert (undo["state"], await group_sizes(env)) == ("proposed", [])
        with pytest.raises(Exception, match="MM-BULK-SAME"):
            await env.operate("bulk.approve", id=undo["id"], actor="oleg")
        await env.operate("bulk.approve", id=undo["id"], actor="vera")
        await env.operate("pause", kind="policy", paused=False)
        await env.backend.synchronize()
        assert (gosuslugi_last_names(env), emias_last_names(env), await group_sizes(env)) == (
            ["Королев", "Семенов"],
            ["Королёв", "Семёнов"],
            [2, 2],
        )


async def test_large_group_needs_a_second_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bulk, "MAX_WITHOUT_APPROVAL", 1)
    async with console_env(tmp_path) as env:
        await env.create_conflicts(2)
        (first, _) = (await env.operate("conflicts.page"))[1]["rows"]
        _, batch = await env.operate("conflicts.resolve_alike", id=first["id"], take="emias", actor="anna")
        assert (batch["state"], await group_sizes(env)) == ("proposed", [2, 2])
