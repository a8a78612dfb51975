"""The exit code and the printed counts of an audit describe the differences that remain."""

from pathlib import Path

import msgspec
import pytest

from medmost.dispatch import operate
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.cli import print_audit
from medmost.features.reconciliation.audit.compare import Classifier
from medmost.features.reconciliation.audit.confirmation import Confirmer
from medmost.features.reconciliation.audit.repair import repair as repair_findings
from medmost.features.reconciliation.audit.schemas import MISSING_AT, AuditFinding, AuditResult
from medmost.store.controls import stages
from medmost.terminal.output import out
from support.console.server import app_of
from support.memory.app import ManualClock, MemoryEnv
from support.memory.horizon import dated, started

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def english_without_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    initialize = Confirmer.__init__
    monkeypatch.setattr(Confirmer, "__init__", lambda *args, **_: initialize(*args[:5], (0.0,)))
    monkeypatch.setattr(Classifier.confirm_copies, "__defaults__", ((0.0,),))


async def audit(
    env: MemoryEnv, folder: Path, *, repair: bool, kind: str = "result"
) -> tuple[int, AuditResult, str]:
    request = {"kind": kind, "repair": repair, "lang": "en"}
    code, fields = await operate(app_of(env, folder), "audit", request, lambda *_: None)
    result = msgspec.convert(fields, AuditResult)
    with out.capture() as printed:
        print_audit(result)
    return code, result, printed.get()


def printed_counts(result: AuditResult, text: str) -> list[int]:
    row = next(line for line in text.splitlines() if result.totals[0]["title"] in line)
    return [int(word) for word in row.split() if word.isdigit()]


@pytest.mark.parametrize("change", [{"confidentialityCode": "R"}, {"conclusion": "Уточнено"}])
@pytest.mark.parametrize(
    ("stage", "paused", "remaining"), [("observe", False, 1), ("full", True, 1), ("full", False, 0)]
)
async def test_repair_fails_if_it_is_not_delivered(
    tmp_path: Path, change: dict[str, str], stage: str, paused: bool, remaining: int
) -> None:
    async with started(tmp_path, ManualClock(), 30) as env:
        ref = env.emias.put("result", dated("result", Side.EMIAS, 0))
        await env.synchronize()
        await env.database.write(lambda tx: stages.set_stage(tx, "result", stage))
        await env.database.write(lambda tx: stages.set_paused(tx, "result", paused))
        env.emias.edit("result", ref, **change)
        code, result, text = await audit(env, tmp_path, repair=True)
        assert (code, len(result.repaired.pending)) == (remaining, remaining)
        assert (result.repaired.queued, result.repaired.left) == (1, [])
        assert f"Repaired: {1 - remaining} of 1" in text
        assert ("not repaired: 1" in text) == bool(remaining)
        assert (await audit(env, tmp_path, repair=False))[0] == remaining


async def test_one_repair_restores_a_lost_copy_whose_update_is_being_retried(tmp_path: Path) -> None:
    async with started(tmp_path, ManualClock(), 30) as env:
        ref = env.emias.put("result", dated("result", Side.EMIAS, 0))
        await env.synchronize()
        env.emias.edit("result", ref, conclusion="Уточнено")
        env.gosuslugi.drop_requests()
        await env.engine.poll_once(["result"])
        await env.engine.run_until_idle(0.0)
        env.gosuslugi._of("result").clear()  # the portal is restored
        finding = AuditFinding(kind="result", what=MISSING_AT[Side.GOSUSLUGI], key="", refs={"emias": ref})
        await repair_findings(env.context, env.database, env.engine.systems, [finding])
        await env.engine.run_until_idle(0.0)
        (copy,) = env.gosuslugi.refs("result")
        assert "Уточнено" in env.gosuslugi.doc("result", copy)["Заключение"]


@pytest.mark.parametrize(
    ("kind", "stage"), [("result", "shadow"), ("result", "roll-out:1"), ("visit", "double-entry")]
)
async def test_withdrawal_during_a_trial_counts_as_repaired(tmp_path: Path, kind: str, stage: str) -> None:
    async with started(tmp_path, ManualClock(), 30) as env:
        ref = env.emias.put(kind, dated(kind, Side.EMIAS, 0))
        await env.synchronize()
        await env.database.write(lambda tx: stages.set_stage(tx, kind, stage))
        env.emias.edit(kind, ref, confidentialityCode="R")
        code, result, text = await audit(env, tmp_path, repair=True, kind=kind)
        assert (code, len(result.findings), env.gosuslugi.refs(kind)) == (0, 1, [])
        assert "writes are disabled" not in text
        assert printed_counts(result, text) == [1, 0, 0, 1]


async def test_table_adds_up_without_foreign_records(tmp_path: Path) -> None:
    async with started(tmp_path, ManualClock(), 30) as env:
        env.emias.put("result", dated("result", Side.EMIAS, 0))
        env.gosuslugi.put("result", dated("result", Side.GOSUSLUGI, 0) | {"Номер документа": "other"})
        await env.synchronize()
        _, result, text = await audit(env, tmp_path, repair=False)
        (row,) = (line for line in text.splitlines() if result.totals[0]["title"] in line)
        assert [word for word in row.split() if word.isdigit()] == ["1", "1", "0", "0"]
        assert "not in the source system: 1" in text
        assert result.totals[0]["objects"] == 2


@pytest.mark.parametrize(("change", "level"), [({}, 2), ({"conclusion": "Уточнено"}, 1)])
async def test_restricted_record_is_never_printed_as_in_sync(
    tmp_path: Path, change: dict[str, str], level: int
) -> None:
    async with started(tmp_path, ManualClock(), 30) as env:
        ref = env.emias.put("result", dated("result", Side.EMIAS, 0))
        env.emias.put("result", dated("result", Side.EMIAS, 0) | {"documentId": "other"})
        await env.synchronize()
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "shadow"))
        env.emias.edit("result", ref, confidentialityCode="R", **change)
        _, result, text = await audit(env, tmp_path, repair=False)
        assert (printed_counts(result, text)[:2], result.totals[0]["level"]) == ([2, 1], level)
        assert "audit --repair" in text
        await env.synchronize()
        _, result, text = await audit(env, tmp_path, repair=False)
        assert printed_counts(result, text) == [1, 1, 0, 0]
        assert "withheld or their clinic is not connected: 1" in text


@pytest.mark.parametrize(
    ("origin", "paused", "remaining", "actor"),
    [
        (Side.EMIAS, False, 0, "gosuslugi"),
        (Side.EMIAS, True, 1, "gosuslugi"),
        (Side.GOSUSLUGI, False, 1, "person"),
    ],
)
async def test_double_entry_repairs_only_its_own_copy_of_a_deleted_visit(
    tmp_path: Path, origin: Side, paused: bool, remaining: int, actor: str
) -> None:
    async with started(tmp_path, ManualClock(), 30) as env:
        env.systems[origin].put("visit", dated("visit", origin, 3))
        await env.synchronize()
        await env.database.write(lambda tx: stages.set_stage(tx, "visit", "double-entry"))
        await env.database.write(lambda tx: stages.set_paused(tx, "visit", paused))
        env.emias.remove("visit", *env.emias.refs("visit"))
        code, result, _ = await audit(env, tmp_path, repair=True, kind="visit")
        assert (code, result.repaired.queued) == (remaining, 1 - remaining)
        assert result.findings[0].plan.startswith(actor)
