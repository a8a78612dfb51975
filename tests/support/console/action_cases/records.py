"""Conflicts, bulk actions, safety stops and failed deliveries."""

from collections.abc import Awaitable, Callable
from functools import partial

from medmost.domain.record import Side
from medmost.domain.safety_stops import ChangeType
from medmost.store.controls import safety_stops
from medmost.store.transaction import Transaction
from support.console.actions import UNSEEN, Case, Click
from support.console.server import ConsoleEnv, console_env, policy
from support.memory.app import mappings
from support.memory.visits import ANNA, register_anna

CONFLICTS = "/tasks?cause=conflict"
PHONE = "+79161112233"
_with_undo = partial(console_env, undo_seconds=10)


def _operation(name: str, **args: object) -> Callable[[ConsoleEnv], Awaitable[object]]:
    return lambda env: env.operate(name, **args)


def _after(
    prepare: Callable[[ConsoleEnv], Awaitable[object]], click: Click
) -> Callable[[ConsoleEnv], Awaitable[Click]]:
    async def prepare_and_click(env: ConsoleEnv) -> Click:
        await prepare(env)
        return click

    return prepare_and_click


async def _policies(env: ConsoleEnv, numbers: range) -> list[str]:
    refs = [env.backend.emias.put("policy", policy(number)) for number in numbers]
    await env.backend.synchronize()
    return refs


async def _rename_first(env: ConsoleEnv) -> None:
    env.backend.emias.edit("policy", env.backend.emias.refs("policy")[0], lastName=UNSEEN)


async def _rename_first_copy(env: ConsoleEnv) -> None:
    env.backend.gosuslugi.edit("policy", env.backend.gosuslugi.refs("policy")[0], Фамилия=UNSEEN)


# ---------------------------------------------------------------- conflicts
async def _conflicts(env: ConsoleEnv) -> None:
    await env.create_conflicts(2)


async def _deleted_copies(env: ConsoleEnv) -> None:
    """Open two conflicts on whole records, which Gosuslugi has deleted and the clinic has changed."""
    for ref in await _policies(env, range(2)):
        env.backend.emias.edit("policy", ref, phone=PHONE)
    for ref in env.backend.gosuslugi.refs("policy"):
        env.backend.gosuslugi.remove("policy", ref)
    await env.backend.synchronize()


async def _first_open(env: ConsoleEnv) -> int:
    return int((await env.operate("conflicts.page"))[1]["rows"][0]["id"])


async def _page_of_deletion(env: ConsoleEnv) -> Click:
    await _deleted_copies(env)
    return Click(f"/conflicts/{await _first_open(env)}", "^Apply$", {"answer": "gosuslugi"})


async def _resolve_first(env: ConsoleEnv) -> None:
    await env.operate("conflicts.resolve", id=await _first_open(env), take="emias")


async def _another_similar_conflict(env: ConsoleEnv) -> None:
    (ref,) = await _policies(env, range(7, 8))
    env.backend.emias.edit("policy", ref, lastName="Ежова")
    env.backend.gosuslugi.edit("policy", env.backend.gosuslugi.refs("policy")[-1], Фамилия="Чижова")


async def _decided(env: ConsoleEnv, *, undo: bool = False) -> None:
    await env.create_conflicts(1)
    await env.operate("conflicts.resolve", id=1, take="emias", undo=undo)


async def _decide_again(env: ConsoleEnv) -> None:
    await env.operate("conflicts.restore", id=1, take="gosuslugi")
    await env.operate("conflicts.restore", id=1, take="emias")


# ---------------------------------------------------------------- bulk actions
async def _proposed(env: ConsoleEnv) -> None:
    await _conflicts(env)
    await env.operate("bulk.propose", act="conflicts.resolve", take="emias", actor="anna")


async def _proposed_deletions(env: ConsoleEnv) -> None:
    await _deleted_copies(env)
    await env.operate("bulk.propose", act="conflicts.resolve", take="gosuslugi", actor="anna")


async def _approved(env: ConsoleEnv, *, undo: bool = False) -> None:
    await _proposed(env)
    await env.operate("bulk.approve", id=1, actor="oleg", undo=undo)


async def _proposed_undo(env: ConsoleEnv) -> None:
    await _approved(env)
    await env.operate("bulk.undo", id=1, actor="anna")


async def _resolved_alike(env: ConsoleEnv) -> None:
    await _conflicts(env)
    await env.operate("conflicts.resolve_alike", id=1, take="emias")


async def _end_undo_period(env: ConsoleEnv) -> None:
    env.backend.context.clock.skipped_seconds += 11  # type: ignore[attr-defined]  # a `SkippingClock`


# ---------------------------------------------------------------- safety stops
async def _stop(env: ConsoleEnv, change: ChangeType) -> None:
    """Let a threshold stop hold the changes or deletions of two policies out of three."""

    def hold(tx: Transaction) -> None:
        safety_stops.hold(tx, f"MM-BRAKE-{change.name}", system="emias", kind="policy", at=1.0)
        safety_stops.set_scope(tx, safety_stops.active(tx)[0], change, [], "")

    refs = await _policies(env, range(3))
    await env.backend.database.write(hold)
    for ref in refs[:2]:
        _change(env, ref, change)
    await env.backend.synchronize()


def _change(env: ConsoleEnv, ref: str, change: ChangeType) -> None:
    if change is ChangeType.DELETES:
        env.backend.emias.remove("policy", ref)
    else:
        env.backend.emias.edit("policy", ref, phone=PHONE)


async def _change_last(env: ConsoleEnv, change: ChangeType) -> None:
    _change(env, env.backend.emias.refs("policy")[-1], change)


async def _last_copy(env: ConsoleEnv) -> object:
    portal = env.backend.gosuslugi
    copies = [portal.doc("policy", ref) for ref in portal.refs("policy")]
    return [copy for copy in copies if copy["Номер полиса"] == policy(2)["policyNumber"]]


async def _complete_stop(env: ConsoleEnv) -> None:
    refs = await _policies(env, range(2))
    await env.backend.database.write(lambda tx: safety_stops.hold(tx, "MM-BRAKE-RULES", at=1.0))
    for ref in refs:
        _change(env, ref, ChangeType.CHANGES)
    await env.backend.synchronize()


async def _proposed_with_update(env: ConsoleEnv) -> None:
    await _complete_stop(env)
    _change(env, env.backend.emias.refs("policy")[-1], ChangeType.DELETES)
    await env.backend.synchronize()
    await env.operate("brakes.release", ids=[1], actor="anna", alone=False)


async def _proposed_release(env: ConsoleEnv) -> None:
    await _stop(env, ChangeType.DELETES)
    await env.operate("brakes.release", ids=[1], actor="anna", alone=False)


# ---------------------------------------------------------------- failed deliveries
async def _failed_correction(env: ConsoleEnv) -> str:
    """Let the correction of a published result fail, and return the delivery's ID."""
    backend = env.backend
    await register_anna(backend)
    results = mappings()["result"]
    example = {rule.name: rule.example for rule in results.rule.fields} | {"policy_number": ANNA}
    ref = backend.emias.put("result", results.write(Side.EMIAS, example, None))
    await backend.synchronize()
    assert backend.gosuslugi.refs("result")
    backend.emias.put("result", results.write(Side.EMIAS, example | {"conclusion": "Исправлено"}, None), ref)
    await backend.engine.poll_once(["result"])
    await backend.database.write(
        lambda tx: tx.execute("UPDATE delivery SET state = 'dead', reason = 'MM-SYS-DOWN'")
    )
    ((delivery,)) = (await env.operate("dead.list"))[1]
    return str(delivery["id"])


def _on_failed_correction(label: str) -> Callable[[ConsoleEnv], Awaitable[Click]]:
    async def prepare(env: ConsoleEnv) -> Click:
        return Click("/tasks?cause=dead", label, {"id": await _failed_correction(env)})

    return prepare


async def _correct_again(env: ConsoleEnv) -> None:
    results = mappings()["result"]
    (ref,) = env.backend.emias.refs("result")
    fields = results.read(Side.EMIAS, env.backend.emias.doc("result", ref)).fields
    env.backend.emias.put("result", results.write(Side.EMIAS, fields | {"conclusion": UNSEEN}, None), ref)


async def _retry(env: ConsoleEnv) -> None:
    await env.operate("dead.retry", ids=[row["id"] for row in (await env.operate("dead.list"))[1]])


_APPROVE = Click("/bulk/1", "^Approve")
_RESUME = Click("/brakes/1", "^Resume sync", {"reason": "confirmed"})
KEEP_GOSUSLUGI = Case(
    route="/conflicts/{id_:int}",
    name="deletion in a list",
    prepare=_after(_deleted_copies, Click(CONFLICTS, "^Keep: Gosuslugi")),
    interfere=_resolve_first,
    edit=_rename_first,
)
RESOLVE_ALIKE = Case(
    route="/conflicts/{id_:int}/alike",
    prepare=_after(_conflicts, Click("/conflicts/1", "similar.*EMIAS")),
    interfere=_another_similar_conflict,
    edit=_rename_first,
)
APPROVE_RELEASE = Case(
    route="/bulk/{id_:int}/approve",
    name="safety stop",
    prepare=_after(_proposed_release, _APPROVE),
    interfere=partial(_change_last, change=ChangeType.DELETES),
    spared=_last_copy,
    edit=_rename_first_copy,
)
CASES = [
    Case(
        route="/conflicts/{id_:int}",
        prepare=_after(_conflicts, Click(CONFLICTS, "^Keep: EMIAS")),
        interfere=_operation("conflicts.resolve", id=1, take="gosuslugi"),
        edit=_rename_first,
        sends={"gosuslugi": 1},
    ),
    KEEP_GOSUSLUGI,
    Case(
        route="/conflicts/{id_:int}",
        name="deletion on its page",
        prepare=_page_of_deletion,
        interfere=_resolve_first,
        edit=_rename_first,
    ),
    RESOLVE_ALIKE,
    Case(
        route="/conflicts/{id_:int}/alike",
        name="in a list",
        prepare=_after(_conflicts, Click(CONFLICTS, "similar.*EMIAS")),
        interfere=_another_similar_conflict,
        edit=_rename_first,
    ),
    Case(
        route="/conflicts/{id_:int}/undo",
        prepare=_after(partial(_decided, undo=True), Click("/conflicts/1", "^Undo")),
        interfere=_end_undo_period,
        environment=_with_undo,
    ),
    Case(
        route="/conflicts/{id_:int}/restore",
        prepare=_after(_decided, Click("/conflicts/1", "^Gosuslugi")),
        interfere=_decide_again,
        edit=_rename_first,
    ),
    Case(
        route="/bulk",
        prepare=_after(_conflicts, Click(CONFLICTS, "for all", {"answer": "emias"})),
        interfere=None,
    ),
    Case(
        route="/bulk/{id_:int}/approve",
        prepare=_after(_proposed, _APPROVE),
        interfere=_operation("bulk.withdraw", id=1),
        edit=_rename_first,
    ),
    Case(
        route="/bulk/{id_:int}/approve",
        name="deletions",
        prepare=_after(_proposed_deletions, _APPROVE),
        interfere=None,
        edit=_rename_first,
    ),
    Case(
        route="/bulk/{id_:int}/approve",
        name="undo",
        prepare=_after(_proposed_undo, Click("/bulk/2", "^Approve")),
        interfere=None,
        edit=_rename_first,
    ),
    APPROVE_RELEASE,
    Case(
        route="/bulk/{id_:int}/approve",
        name="complete stop",
        prepare=_after(_proposed_with_update, _APPROVE),
        interfere=None,
        edit=_rename_first,
        sends={"gosuslugi": 1},
    ),
    Case(
        route="/bulk/{id_:int}/withdraw",
        prepare=_after(_proposed, Click("/bulk/1", "^Withdraw")),
        interfere=_operation("bulk.approve", id=1, actor="oleg"),
    ),
    Case(
        route="/bulk/{id_:int}/undo",
        name="stop",
        prepare=_after(partial(_approved, undo=True), Click("/bulk/1", "^Undo")),
        interfere=_end_undo_period,
        environment=_with_undo,
    ),
    Case(
        route="/bulk/{id_:int}/undo",
        name="approved",
        prepare=_after(_approved, Click("/bulk/1", "^Restore")),
        interfere=None,
    ),
    Case(
        route="/bulk/{id_:int}/undo",
        name="of one user",
        prepare=_after(_resolved_alike, Click("/bulk/1", "^Restore")),
        interfere=_operation("conflicts.restore", id=1, take="gosuslugi"),
        edit=_rename_first,
    ),
    Case(
        route="/brakes/{id_:int}",
        prepare=_after(partial(_stop, change=ChangeType.CHANGES), _RESUME),
        interfere=partial(_change_last, change=ChangeType.CHANGES),
        spared=_last_copy,
        edit=_rename_first,
        sends={"gosuslugi": 2},
        asks=True,
    ),
    Case(
        route="/brakes/{id_:int}",
        name="selected",
        prepare=_after(
            partial(_stop, change=ChangeType.CHANGES),
            Click(
                "/brakes/1", "^Allow selected", {"reason": "confirmed", "id": ["1.gosuslugi", "2.gosuslugi"]}
            ),
        ),
        interfere=None,
        edit=_rename_first,
        sends={"gosuslugi": 2},
    ),
    Case(
        route="/brakes/{id_:int}",
        name="complete",
        prepare=_after(_complete_stop, _RESUME),
        interfere=None,
        edit=_rename_first,
        sends={"gosuslugi": 2},
        asks=True,
    ),
    Case(
        route="/brakes/{id_:int}",
        name="deletions",
        prepare=_after(
            partial(_stop, change=ChangeType.DELETES), Click("/brakes", "^Resume", {"reason": "confirmed"})
        ),
        interfere=partial(_change_last, change=ChangeType.DELETES),
        spared=_last_copy,
    ),
    Case(
        route="/dead",
        name="retry",
        prepare=_on_failed_correction("^Retry"),
        interfere=_retry,
        edit=_correct_again,
        sends={"gosuslugi": 1},
    ),
    Case(
        route="/dead",
        name="discard",
        prepare=_on_failed_correction("^Discard"),
        interfere=_retry,
        edit=_correct_again,
    ),
]
EXEMPT: dict[str, str] = {}
