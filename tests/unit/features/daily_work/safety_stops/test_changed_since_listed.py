"""A release sends only the values that its page has listed."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.domain.safety_stops import ChangeType
from medmost.store.controls import safety_stops, stages
from medmost.store.transaction import Transaction
from medmost.sync.rereads.due_pairs import recheck
from support.console.actions import Click, find_form, open_page
from support.console.server import ConsoleEnv, console_env, policy
from support.memory.patients import ANNA, document, records, register_patients, result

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


@pytest.mark.parametrize("names", [("Чижова", "Чижова"), ("Ежова", "Чижова")], ids=["after", "before"])
async def test_saving_the_same_values_hides_no_change(env: ConsoleEnv, names: tuple[str, str]) -> None:
    refs = await stop(env, ChangeType.CHANGES)
    await rename(env, "Ежова", *refs)
    listed = (await env.operate("brakes.show", id=1))[1]
    for name in names:
        await rename(env, name, refs[0])
    assert (await env.operate("brakes.release", ids=[1], as_of=listed["as_of"]))[1]["still_held"] == 1
    assert published(env) == ["Ежова", "Рыбова"]


@pytest.mark.parametrize("change", [ChangeType.CHANGES, None])
async def test_record_that_is_saved_again_unchanged_is_released(
    env: ConsoleEnv, change: ChangeType | None
) -> None:
    refs = await stop(env, change)
    await rename(env, "Ежова", *refs)
    listed = (await env.operate("brakes.show", id=1))[1]
    await rename(env, "Ежова", *refs)
    assert (await env.operate("brakes.release", ids=[1], as_of=listed["as_of"]))[1] == {"released": [1]}
    assert published(env) == ["Ежова", "Ежова"]


@pytest.mark.parametrize(
    ("is_planned", "name", "sent"),
    [(True, "Ежова", "Ежова"), (True, "Чижова", "Рыбова"), (False, "Чижова", "Рыбова")],
    ids=["unchanged", "changed", "changed before its recheck"],
)
async def test_delivery_from_an_earlier_release_stays_held_only_if_it_changes(
    env: ConsoleEnv, is_planned: bool, name: str, sent: str
) -> None:
    def upgrade(tx: Transaction) -> None:
        """Leave the deliveries as migration 0065 does."""
        tx.execute("UPDATE delivery SET digest = ''")
        if is_planned:
            recheck(tx, env.backend.context, [(1, ""), (2, "")])

    refs = await stop(env, ChangeType.CHANGES)
    await rename(env, "Ежова", *refs)
    listed = (await env.operate("brakes.show", id=1))[1]
    await env.backend.database.write(upgrade)
    await rename(env, name, refs[0])
    await env.operate("brakes.release", ids=[1], as_of=listed["as_of"])
    assert published(env) == ["Ежова", sent]


async def test_listed_create_that_has_changed_stays_held_and_is_counted(env: ConsoleEnv) -> None:
    backend = env.backend

    async def save(number: str, title: str, ref: str | None = None) -> str:
        ref = backend.emias.put("result", result(ANNA, number, title=title), ref)
        await backend.synchronize()
        return ref

    def titles() -> list[str]:
        return sorted(fields["title"] for fields in records(backend, Side.GOSUSLUGI, "result"))

    await register_patients(backend)
    await backend.database.write(lambda tx: safety_stops.hold(tx, "MM-BRAKE-CANARY", kind="result", at=1.0))
    ref = await save("a", "listed")
    await save("b", "unchanged")
    listed = (await env.operate("brakes.show", id=1))[1]
    await save("a", "unseen", ref)
    await save("c", "later")
    released = (await env.operate("brakes.release", ids=[1], as_of=listed["as_of"]))[1]
    assert (released, titles()) == ({"released": [1], "still_held": 1}, ["later", "unchanged"])
    await save("a", "replanned", ref)
    assert titles() == ["later", "unchanged"]
    listed = (await env.operate("brakes.show", id=2))[1]
    assert listed["count"] == {"result": 1}
    await env.operate("brakes.release", ids=[2], as_of=listed["as_of"])
    assert titles() == ["later", "replanned", "unchanged"]


async def test_successor_of_a_complete_stop_holds_no_update_that_was_queued_later(env: ConsoleEnv) -> None:
    refs = await stop(env, None)
    await rename(env, "Ежова", refs[0])
    listed = (await env.operate("brakes.show", id=1))[1]
    await rename(env, "Чижова", *refs)
    assert (await env.operate("brakes.release", ids=[1], as_of=listed["as_of"]))[1]["still_held"] == 1
    assert published(env) == ["Рыбова", "Чижова"]


@pytest.mark.parametrize("is_released", [False, True], ids=["listed", "released"])
async def test_deletion_of_a_result_is_sent_although_its_copy_changes_first(
    env: ConsoleEnv, is_released: bool
) -> None:
    def hold(tx: Transaction) -> None:
        safety_stops.hold(tx, "MM-BRAKE-DELETES", system="emias", kind="result", at=1.0)
        safety_stops.set_scope(tx, safety_stops.active(tx)[0], ChangeType.DELETES, [], "")
        stages.set_paused(tx, "result", True)

    backend = env.backend
    await register_patients(backend)
    ref = backend.emias.put("result", result(ANNA, "a"))
    await backend.synchronize()
    await backend.database.write(hold)
    backend.emias.remove("result", ref)
    await backend.synchronize()
    listed = (await env.operate("brakes.show", id=1))[1]
    release = {"ids": [1], "only": [listed["rows"][0]["id"]], "as_of": listed["as_of"]}
    if is_released:
        await env.operate("brakes.release", **release)
    edited = document("result", Side.GOSUSLUGI, policy_number=ANNA, document_id="a", title="edited")
    backend.gosuslugi.put("result", edited, backend.gosuslugi.refs("result")[0])
    await backend.synchronize()
    if not is_released:
        await env.operate("brakes.release", **release)
    await backend.database.write(lambda tx: stages.set_paused(tx, "result", False))
    await backend.synchronize()
    assert records(backend, Side.GOSUSLUGI, "result") == []


async def test_approval_counts_the_records_that_changed_after_the_proposal(env: ConsoleEnv) -> None:
    refs = await stop(env, None)
    env.backend.emias.remove("policy", refs[0])
    await rename(env, "Ежова", refs[1])
    proposed = (await env.operate("brakes.release", ids=[1], actor="anna", alone=False))[1]
    await rename(env, "Чижова", refs[1])
    click = Click(f"/bulk/{proposed['proposal']}", "^Approve")
    async with env.browser("senior") as client:
        form = find_form(await open_page(client, click.page), click, "/bulk/{id}/approve")
        page = await open_page(client, (await form.submit(client))[1])
    assert "were not sent: 1." in page.text_content()
    assert "Чижова" not in published(env)
