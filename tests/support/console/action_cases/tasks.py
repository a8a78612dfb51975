"""Tasks, held records, citizens' reports, suspended links and signatures."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from medmost.domain.record import Side
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.console.actions import UNSEEN, Case, Click
from support.console.server import ConsoleEnv
from support.memory.clinic import ANNA, FIRST, SECOND, VERA, ZOYA
from support.memory.patients import document, result
from support.memory.tasks import BAD_TIME, NORTH


async def _card(env: ConsoleEnv, number: str, person: dict[str, Any]) -> None:
    """Create or overwrite the card with a policy number."""
    env.backend.emias.put("policy", document("policy", Side.EMIAS, policy_number=number, **person), number)
    await env.backend.synchronize()


async def _result(env: ConsoleEnv, ref: str, **changes: str) -> None:
    env.backend.emias.put("result", result(FIRST, ref, organization_oid=NORTH) | changes, ref)
    await env.backend.synchronize()


async def _linked_patient(env: ConsoleEnv) -> None:
    await _card(env, FIRST, ANNA)
    row = {"oid": "1000000001", "policy_number": FIRST, "consent": {"text": "да"}}
    assert (await env.operate("link.import", rows=[row]))[1]["linked"]


async def _task_page(env: ConsoleEnv) -> str:
    (task,) = (await env.operate("tasks.list"))[1]
    return f"/tasks/{task['id']}"


async def _pair(env: ConsoleEnv, kind: str, *states: str) -> int:
    return (await env.backend.database.read(lambda tx: pairs.ids_in_states(tx, [kind], list(states), 1)))[0]


def _on_task(
    prepare: Callable[[ConsoleEnv], Awaitable[object]], label: str, **fields: str
) -> Callable[[ConsoleEnv], Awaitable[Click]]:
    async def prepare_and_click(env: ConsoleEnv) -> Click:
        await prepare(env)
        return Click(await _task_page(env), label, fields)

    return prepare_and_click


# ---------------------------------------------------------------- tasks
async def _invalid_result(env: ConsoleEnv) -> None:
    await _linked_patient(env)
    await _result(env, "first", **BAD_TIME)


async def _wait_of_second_result(env: ConsoleEnv) -> object:
    details = (await env.operate("tasks.show", task=(await _task_page(env)).removeprefix("/tasks/")))[1]
    return details["items"][1]


async def change_notes(env: ConsoleEnv, refs: tuple[str, ...] = ("first",)) -> None:
    """Give results a new version with a hidden note."""
    for ref in refs:
        await _result(env, ref)

    def flag(tx: Transaction) -> None:
        work = UnitOfWork(tx, env.backend.context, "test")
        for row in work.open_pairs(pairs.ids_in_states(tx, ["result"], ["level"], 9)):
            row.pair.result.has_unseen_note |= row.pair.emias.ref in refs
            replan(work, row)
        finish(work)

    await env.backend.database.write(flag)


async def unseen_notes(env: ConsoleEnv, refs: tuple[str, ...] = ("first",)) -> None:
    await _linked_patient(env)
    await change_notes(env, refs)


async def dismiss_first(env: ConsoleEnv) -> None:
    await env.operate("tasks.accept", pairs=[await _pair(env, "result", "level")], reason="")


async def _exchange_a_note(env: ConsoleEnv) -> None:
    await dismiss_first(env)
    await change_notes(env, ("third",))


async def _selected_note(env: ConsoleEnv) -> Click:
    await unseen_notes(env, ("first", "second"))
    return Click(await _task_page(env), "^Dismiss selected", {"id": str(await _pair(env, "result", "level"))})


async def _doubted_result(env: ConsoleEnv) -> Click:
    await _linked_patient(env)
    await _result(env, "first", conclusion="ВИЧ отрицает.")
    return Click("/reviews", "^Release")


# ---------------------------------------------------------------- reports, identities and links
async def _report(env: ConsoleEnv) -> None:
    await _linked_patient(env)
    await _result(env, "first")
    await env.operate("report.file", pair=await _pair(env, "result", "level"))


async def _new_policy(env: ConsoleEnv) -> Click:
    await _linked_patient(env)
    await _card(env, SECOND, ANNA | {"last_name": "Синицына"})
    return Click(f"/pairs/{await _pair(env, 'policy', 'ambiguous')}/identity", "^This is the same person")


async def _quarantined_card(env: ConsoleEnv) -> Click:
    await _card(env, FIRST, ANNA)
    await _card(env, FIRST, ZOYA)
    pair = await _pair(env, "policy", "quarantined")
    review = (await env.operate("pairs.identity", pair=pair))[1]
    return Click(f"/pairs/{pair}/identity", "^Accept the identity", {"seen": review["seen"]})


async def _replace_holder(env: ConsoleEnv, person: dict[str, Any]) -> None:
    await _card(env, FIRST, person)
    await env.operate("pairs.release", pair=await _pair(env, "policy", "quarantined"))
    await env.backend.synchronize()


def _suspended_link(page: str = "") -> Callable[[ConsoleEnv], Awaitable[Click]]:
    async def prepare(env: ConsoleEnv) -> Click:
        await _linked_patient(env)
        await _replace_holder(env, ZOYA)
        return Click(page or await _task_page(env), "^Checked, resume")

    return prepare


CASES = [
    Case(
        route="/tasks/{task:str}",
        name="note",
        prepare=_on_task(_invalid_result, "^Save", note="Called the clinic"),
        interfere=None,
    ),
    Case(
        route="/tasks/{task:str}", name="owner", prepare=_on_task(_invalid_result, "^Assign"), interfere=None
    ),
    Case(
        route="/tasks/{task:str}/letter",
        prepare=_on_task(_invalid_result, "^Write the letter"),
        interfere=lambda env: _result(env, "second", **BAD_TIME),
        spared=_wait_of_second_result,
    ),
    Case(
        route="/reviews",
        prepare=_doubted_result,
        interfere=lambda env: _result(env, "first", conclusion="ВИЧ обнаружен."),
        edit=lambda env: _result(env, "first", conclusion=f"ВИЧ отрицает. {UNSEEN}"),
        sends={Side.GOSUSLUGI: 1},
        asks=True,
    ),
    Case(
        route="/pairs/accept", name="one", prepare=_on_task(unseen_notes, "^Dismiss$"), interfere=change_notes
    ),
    Case(route="/pairs/accept", name="selected", prepare=_selected_note, interfere=change_notes),
    Case(
        route="/pairs/accept",
        name="all",
        prepare=_on_task(partial(unseen_notes, refs=("first", "second")), "^Dismiss all"),
        interfere=_exchange_a_note,
    ),
    Case(
        route="/reports/{id_:int}/decide",
        prepare=_on_task(_report, "^It is theirs", reply="Checked"),
        interfere=lambda env: env.operate("report.decide", id=1, confirmed=True, reply="Removed"),
    ),
    Case(
        route="/pairs/{pair:int}/follow",
        prepare=_new_policy,
        interfere=lambda env: _card(env, SECOND, ANNA | {"last_name": "Лесина"}),
    ),
    Case(
        route="/pairs/{pair:int}/identity",
        prepare=_quarantined_card,
        interfere=lambda env: _card(env, FIRST, VERA),
        edit=lambda env: _card(env, FIRST, ZOYA | {"insurer_name": UNSEEN}),
        sends={"gosuslugi": 1},
    ),
    *(
        Case(
            route="/links/{id_:int}/confirm",
            name=name,
            role="link-officer",
            prepare=_suspended_link(page),
            interfere=partial(_replace_holder, person=VERA),
            asks=True,
        )
        for name, page in (("list", "/links"), ("task", ""))
    ),
]
EXEMPT = {
    **dict.fromkeys(("/pairs/{pair:int}/release", "/patients/{pair:int}/read"), "only reads a record again"),
    **dict.fromkeys(
        ("/signing", "/documents/{id_:int}/sign"), "a signature is valid only for the version that was signed"
    ),
    "/links/{id_:int}/revoke": "a withdrawal of consent is never refused, and a link's ID is never reused",
    "/pairs/{pair:int}/report": "a report is never refused, and a repeat returns the existing one",
    "/pairs/{pair:int}/reopen": "only returns one record to its task",
    "/pairs/{pair:int}/withdrawn": "applies only while this record's copy awaits a withdrawal",
}
