"""Audits and double entry."""

from medmost.domain.record import Side
from medmost.features.reconciliation.runs import store as runs
from support.console.actions import UNSEEN, Case, Click
from support.console.findings import audited_finding, spoil
from support.console.front_desk import FrontDesk
from support.console.server import ConsoleEnv
from support.memory.silent_edits import edit_without_version


async def _run_list(env: ConsoleEnv) -> Click:
    return Click("/runs", "^Run audit$", {"kind": "result"})


async def _audit_results(env: ConsoleEnv) -> None:
    await env.operate("audit", kind="result")


async def _finished_audit(env: ConsoleEnv) -> Click:
    await _audit_results(env)
    return Click("/runs/audit/1", "^Sign off")


async def _sign(env: ConsoleEnv) -> None:
    await env.backend.database.write(lambda tx: runs.sign(tx, 1, "another", 1.0))


async def _record_with_finding(env: ConsoleEnv) -> Click:
    return Click(f"/findings/review?id={(await audited_finding(env))['id']}", "^Repair$")


async def _find_another_field(env: ConsoleEnv) -> None:
    spoil(env, *env.backend.gosuslugi.refs("result"), "Заключение")
    await _audit_results(env)


async def _edit_source(env: ConsoleEnv) -> None:
    (ref,) = env.backend.emias.refs("result")
    edit_without_version(env.backend, "result", ref, "emias", title=UNSEEN)


async def _mismatch(env: ConsoleEnv) -> Click:
    desk = FrontDesk(env)
    await desk.stage("policy", "double-entry")
    desk.enter(Side.GOSUSLUGI, "policy")
    await desk.read()
    desk.enter(Side.EMIAS, "policy", phone="+79990000000")
    await desk.read()
    await desk.expire_grace_period()
    return Click("/entries", "^medmost is wrong$")


async def _judge(env: ConsoleEnv) -> None:
    await env.operate("entries.judge", ids=[1], verdict="emias")


async def _mistaken_verdict(env: ConsoleEnv) -> Click:
    await _mismatch(env)
    await env.operate("entries.judge", ids=[1], verdict="medmost")
    return Click("/entries?verdict=medmost", "^both are acceptable$")


CASES = [
    Case(route="/runs", prepare=_run_list, interfere=_audit_results),
    Case(route="/runs/{what:str}/{id_:int}/sign", prepare=_finished_audit, interfere=_sign, asks=True),
    Case(
        route="/findings/repair",
        prepare=_record_with_finding,
        interfere=_find_another_field,
        edit=_edit_source,
    ),
    Case(route="/entries/{id_:int}", prepare=_mismatch, interfere=_judge),
    Case(route="/entries/{id_:int}", name="changed", prepare=_mistaken_verdict, interfere=_judge),
]
EXEMPT: dict[str, str] = {}
