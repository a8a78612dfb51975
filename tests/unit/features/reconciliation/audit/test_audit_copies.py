"""The audit finds the wrong copies that an earlier release left on display, and a repair retracts them."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import BOTH, Side
from medmost.features.reconciliation.audit.compare import Classifier, audit
from medmost.features.reconciliation.audit.repair import release_quarantined, repair
from medmost.features.reconciliation.audit.restores import changed_around_restore
from medmost.features.reconciliation.audit.schemas import AuditReport
from medmost.features.reconciliation.audit.verify_range import RangeVerifier
from medmost.features.reconciliation.runs.slices.store import Slice
from medmost.sync.inbound import single_record
from medmost.sync.matching import previous_pairs
from medmost.sync.pairs import planning
from medmost.sync.pairs.consents import stored_values
from medmost.sync.rereads.patient_links import close_link
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.horizon import DAY, dated, prune, started
from support.memory.patients import ANNA, BORIS, records, register_patients, result, visit
from support.memory.systems import both_systems

pytestmark = pytest.mark.slow

CORRECTED = {"conclusion": "Уточнено"}
MOVED = {"policyNumber": BORIS}
RESTRICTED = {"confidentialityCode": "R"}


@contextmanager
def earlier_release() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(planning, "plan_retractions", lambda *_: {})
        patch.setattr(stored_values, "summary_of", lambda *_: None)
        patch.setattr(previous_pairs, "restore", lambda *_: None)
        for name in ("update_summary", "is_correction", "verify_mismatch"):
            patch.setattr(single_record, name, lambda *_, **__: False)
        yield


async def full_audit(env: MemoryEnv) -> AuditReport:
    return await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=(0,))


async def sliced_findings(env: MemoryEnv) -> set[str]:
    classifier = Classifier(env.context, env.database, env.systems)
    for side in BOTH:
        part = Slice(task="verify", kind="result", side=side.value, since_ms=0, until_ms=2**42)
        await RangeVerifier(env.context, env.database, env.systems[side], classifier, part).verify(0)
    return {finding.what for finding in (await classifier.confirm((0,))).findings}


async def repair_and_send(env: MemoryEnv, report: AuditReport) -> None:
    await release_quarantined(env.context, env.database, env.systems, ["result"])
    assert (await repair(env.context, env.database, env.systems, report.findings)).left == []
    await env.engine.run_until_idle(0.0)


@pytest.mark.parametrize(
    ("block", "change", "finding"),
    [
        ("invalid", CORRECTED | {"status": "?"}, "outdated_copy"),
        ("invalid", MOVED | {"status": "?"}, "misplaced_copy"),
        ("unlinked", CORRECTED, "outdated_copy"),
        ("unlinked", None, "outdated_copy"),
        ("unlinked", RESTRICTED, "misplaced_copy"),
        ("unlinked", {}, None),
        ("pruned", CORRECTED, "outdated_copy"),
        ("pruned", None, "outdated_copy"),
        ("pruned", MOVED, "misplaced_copy"),
        ("pruned", RESTRICTED, "misplaced_copy"),
        ("pruned", {}, None),
    ],
)
async def test_wrong_copy_is_a_finding_until_a_repair_retracts_it(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    block: str,
    change: dict[str, Any] | None,
    finding: str | None,
) -> None:
    monkeypatch.setattr(Classifier.confirm_copies, "__defaults__", ((0.0,),))
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as env:
        ref = env.emias.put("result", dated("result", Side.EMIAS, 0))
        await env.synchronize()
        (shown,) = records(env, Side.GOSUSLUGI, "result")
        with earlier_release():
            clock.at += 40 * DAY if block == "pruned" else DAY
            await prune(env)
            await env.database.write(lambda tx: tx.execute("UPDATE pruned_ref SET version = NULL"))
            if block == "unlinked":
                await env.database.write(lambda tx: close_link(tx, env.context, 1, "citizen"))
            env.emias.remove("result", ref) if change is None else env.emias.edit("result", ref, **change)
            await env.synchronize()
        report = await full_audit(env)
        assert (
            [item.what for item in report.findings]
            == [*await sliced_findings(env)]
            == [*filter(None, [finding])]
        )
        assert report.kinds["result"].known == {}
        await repair_and_send(env, report)
        assert (shown in records(env, Side.GOSUSLUGI, "result")) is (finding is None)
        assert await sliced_findings(env) == set()


@pytest.mark.parametrize("first", BOTH)
async def test_repair_retracts_a_pruned_copy_that_was_quarantined(tmp_path: Path, first: Side) -> None:
    clock = ManualClock()
    async with started(tmp_path, clock, 30) as before:
        ref = before.emias.put("result", dated("result", Side.EMIAS, 0))
        await before.synchronize()
        clock.at += 40 * DAY
        await prune(before)
        await before.database.write(lambda tx: tx.execute("DELETE FROM pruned_ref"))
    before.emias.edit("result", ref, **MOVED)
    async with started(tmp_path, clock, 0, before) as env:
        with earlier_release():
            for side in (first, first.other):
                await env.engine.pollers[side].poll_once("result")
        assert await env.states("result") == {"quarantined": 1}
        report = await full_audit(env)
        assert [item.what for item in report.findings] == ["misplaced_copy"]
        await repair_and_send(env, report)
        assert env.gosuslugi.refs("result") == []


async def test_copies_that_were_deleted_or_replaced_around_a_restore_are_listed(tmp_path: Path) -> None:
    clock = ManualClock()
    systems = both_systems()
    clock.at = systems[Side.EMIAS].now().timestamp()
    async with memory_env(tmp_path, systems=systems, clock=clock) as env:
        await register_patients(env)
        listed = partial(changed_around_restore, context=env.context, kinds=["result", "visit"])
        restore = env.emias.back_up()
        lost = [
            env.emias.put("result", result(ANNA, "lost")),
            env.emias.put("visit", visit(Side.EMIAS, ANNA, 9)),
        ]
        env.emias.put("result", result(ANNA, "reveals the restore"))
        await env.synchronize()
        restore()
        env.emias.remove("result", env.emias.put("result", result(BORIS, "mistake")))
        env.emias.put(
            "visit", visit(Side.EMIAS, ANNA, 11), env.emias.put("visit", visit(Side.EMIAS, ANNA, 10))
        )
        await env.synchronize()
        assert await env.database.read(listed) == []
        env.emias.put("result", result(BORIS, "new"))
        await env.synchronize()
        assert [item.refs["emias"] for item in await env.database.read(listed)] == lost
