"""A release sends only the values that its page has listed."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.safety_stops import ChangeType
from medmost.store.controls import safety_stops, stages
from medmost.store.transaction import Transaction
from support.console.actions import Click, find_form, open_page
from support.console.server import ConsoleEnv, console_env, policy

pytestmark = pytest.mark.slow
RESUME = Click("/brakes/1", "^Resume sync", {"reason": "confirmed"})
SELECTED = Click(
    "/brakes/1", "^Allow selected", {"reason": "confirmed", "id": ["1.gosuslugi", "2.gosuslugi"]}
)


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def stop(env: ConsoleEnv, change: ChangeType | None) -> list[str]:
    """Publish two policies, start a threshold stop or a complete one, and return their IDs in EMIAS."""

    def hold(tx: Transaction) -> None:
        code = f"MM-BRAKE-{change.name if change else 'CANARY'}"
        safety_stops.hold(tx, code, system="emias", kind="policy", at=1.0)
        if change:
            safety_stops.set_scope(tx, safety_stops.active(tx)[0], change, [], "")

    refs = [env.backend.emias.put("policy", policy(number)) for number in range(2)]
    await env.backend.synchronize()
    await env.backend.database.write(hold)
    return refs


async def rename(env: ConsoleEnv, name: str, *refs: str) -> None:
    for ref in refs:
        env.backend.emias.edit("policy", ref, lastName=name)
    await env.backend.synchronize()


def published(env: ConsoleEnv) -> list[str]:
    portal = env.backend.gosuslugi
    return sorted(portal.doc("policy", ref)["Фамилия"] for ref in portal.refs("policy"))


@pytest.mark.parametrize("change", [ChangeType.CHANGES, None], ids=["threshold", "complete"])
@pytest.mark.parametrize("click", [RESUME, SELECTED], ids=["all", "selected"])
@pytest.mark.parametrize("count", [1, 2])
async def test_changed_records_stay_held_and_are_counted(
    env: ConsoleEnv, change: ChangeType | None, click: Click, count: int
) -> None:
    refs = await stop(env, change)
    await rename(env, "Ежова", *refs)
    async with env.browser("senior") as client:
        form = find_form(await open_page(client, click.page), click, "/brakes/{id}")
        await rename(env, "Чижова", *refs[:count])
        page = await open_page(client, (await form.submit(client))[1])
    await env.backend.synchronize()
    assert f"were not sent: {count}." in page.text_content()
    assert published(env) == ["Ежова"] * (2 - count) + ["Рыбова"] * count
    (rest,) = await env.backend.database.read(safety_stops.active)
    listed = (await env.operate("brakes.show", id=rest.id))[1]
    await env.operate("brakes.release", ids=[rest.id], as_of=listed["as_of"])
    assert published(env) == ["Ежова"] * (2 - count) + ["Чижова"] * count
    assert await env.backend.database.read(safety_stops.active) == []


async def test_listed_deletion_is_released_although_its_copy_has_changed(env: ConsoleEnv) -> None:
    for ref in await stop(env, ChangeType.DELETES):
        env.backend.emias.remove("policy", ref)
    await env.backend.synchronize()
    listed = (await env.operate("brakes.show", id=1))[1]
    env.backend.gosuslugi.edit("policy", env.backend.gosuslugi.refs("policy")[0], Фамилия="Рыбова")
    await env.backend.synchronize()
    assert (await env.operate("brakes.release", ids=[1], as_of=listed["as_of"]))[1] == {"released": [1]}
    assert published(env) == []


async def test_listed_update_that_became_a_deletion_stays_held(env: ConsoleEnv) -> None:
    refs = await stop(env, None)
    await rename(env, "Ежова", *refs)
    listed = (await env.operate("brakes.show", id=1))[1]
    env.backend.emias.remove("policy", refs[0])
    await env.backend.synchronize()
    assert (await env.operate("brakes.release", ids=[1], as_of=listed["as_of"]))[1]["still_held"] == 1
    assert published(env) == ["Ежова", "Рыбова"]


async def test_released_change_is_held_again_if_it_changes_before_it_is_sent(env: ConsoleEnv) -> None:
    refs = await stop(env, ChangeType.CHANGES)
    await rename(env, "Ежова", *refs)
    await env.backend.database.write(lambda tx: stages.set_paused(tx, "policy", True))
    await env.operate("brakes.release", ids=[1], only=SELECTED.fields["id"])
    await rename(env, "Чижова", refs[0])
    await env.backend.database.write(lambda tx: stages.set_paused(tx, "policy", False))
    await env.backend.synchronize()
    assert published(env) == ["Ежова", "Рыбова"]
