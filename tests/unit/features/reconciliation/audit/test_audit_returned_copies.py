"""A withdrawn copy that a restore of Gosuslugi brings back is a finding, and a repair withdraws it again."""

from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import BOTH, Side
from medmost.features.reconciliation.audit.compare import Classifier, audit
from medmost.features.reconciliation.audit.repair import plan, repair
from medmost.features.reconciliation.audit.schemas import WRONG_COPIES, AuditFinding
from medmost.features.reconciliation.audit.verify_range import RangeVerifier
from medmost.features.reconciliation.runs.slices.store import Slice
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store import settings
from medmost.store.channels import citizen_reports
from medmost.store.records import refs
from medmost.store.records.consents import links
from medmost.store.records.reads import cursors
from medmost.sync.commit import finish
from medmost.sync.matching.restored_records import rescan_setting
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.patient_links import close_link
from support.console.server import app_of
from support.memory.app import MemoryEnv, mappings, memory_env
from support.memory.patients import (
    ANNA,
    BORIS,
    document,
    records,
    register_patients,
    release_stops,
    result,
    visit,
)
from support.memory.systems import both_systems

pytestmark = pytest.mark.slow

PAST = {"starts_at": "2020-03-15T09:00:00+03:00", "ends_at": "2020-03-15T09:15:00+03:00"}
SOURCES = {
    "result": lambda: result(ANNA, "one"),
    "vaccination": lambda: document("vaccination", Side.EMIAS, policy_number=ANNA),
    "visit": lambda: visit(Side.EMIAS, ANNA, 9),
}
CORRECTIONS = {
    "result": {"conclusion": "Уточнено"},
    "vaccination": {"series": "0042"},
    "visit": {"room": "777"},
}


def request() -> dict[str, Any]:
    mapping = mappings()["request"]
    fields = mapping.read(Side.GOSUSLUGI, dict(mapping.rule.sample.gosuslugi)).fields
    return mapping.write(
        Side.GOSUSLUGI, fields | {"policy_number": ANNA}, dict(mapping.rule.sample.gosuslugi)
    )


@pytest.fixture
async def env(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[MemoryEnv]:
    monkeypatch.setattr(Classifier.confirm_copies, "__defaults__", ((0.0,),))
    async with memory_env(tmp_path, systems=both_systems()) as env:
        await register_patients(env)
        yield env


@dataclass
class Scenario:
    """One record of Anna's, and a backup of Gosuslugi that has its copy."""

    env: MemoryEnv
    kind: str
    source: str
    copy: str
    doc: dict[str, Any]
    restore_backup: Callable[[], None]

    @classmethod
    async def start(
        cls, env: MemoryEnv, kind: str, doc: dict[str, Any] | None = None, side: Side = Side.EMIAS
    ) -> Scenario:
        env.systems[side].put(kind, SOURCES[kind]() if doc is None else doc)
        await env.synchronize()
        (source,) = env.emias.refs(kind)
        (copy,) = env.gosuslugi.refs(kind)
        return cls(env, kind, source, copy, env.emias.doc(kind, source), env.gosuslugi.back_up())

    async def change(self, event: str) -> None:
        env = self.env
        if event == "deleted":
            env.emias.remove(self.kind, self.source)
        elif event == "restricted":
            env.emias.edit(self.kind, self.source, confidentialityCode="R")
        elif event == "refiled":
            env.emias.edit(self.kind, self.source, policyNumber=BORIS)
        elif event == "undone":
            env.emias.put(self.kind, self.doc, self.source)
        elif event == "entered again":
            self.source = env.emias.put(self.kind, self.doc)
        elif event == "corrected":
            fields = records(env, Side.EMIAS, self.kind)[0] | CORRECTIONS[self.kind]
            env.emias.put(self.kind, document(self.kind, Side.EMIAS, **fields), self.source)
        elif event == "invalid":
            env.emias.edit(self.kind, self.source, conclusion="Другое", status="?")
        elif event == "disowned":
            await env.database.write(self._disown)
        elif event == "unlinked":
            await env.database.write(lambda tx: close_link(tx, env.context, 1, "citizen"))
        else:
            assert event == "linked"
            await env.link(ANNA)
        await env.synchronize()

    def _disown(self, tx: Any) -> None:
        context = self.env.context
        pair = refs.pair_ids(tx, self.kind, Side.EMIAS.value, [self.source])[self.source]
        about: Any = {"pair": pair, "link": 1, "kind": self.kind, "author": "1", "at": context.clock.now()}
        topic = citizen_reports.Topic.NOT_MINE
        contents = citizen_reports.ReportContents("1", "")
        patient = links.patient_index(context.cipher, ANNA)
        id_ = citizen_reports.add(tx, context.cipher, contents, topic=topic, patient=patient, **about)
        report = citizen_reports.by_id(tx, context.cipher, id_)
        assert report is not None
        confirmed = citizen_reports.ReportState.CONFIRMED
        citizen_reports.decide(tx, context.cipher, report, state=confirmed, reply="", by="o", at=about["at"])
        work = UnitOfWork(tx, context, "test")
        (row,) = work.open_pairs([pair])
        row.pair.ownership.disputed = True
        replan(work, row)
        finish(work)

    def shown(self) -> list[dict[str, Any]]:
        return records(self.env, Side.GOSUSLUGI, self.kind)

    async def restore(self, *, is_polled: bool = False) -> None:
        """Restore Gosuslugi. With `is_polled`, medmost notices that, and lists every record again."""
        env = self.env
        self.restore_backup()
        if is_polled:

            def rewind(tx: Any) -> None:
                settings.set_setting(tx, rescan_setting(Side.GOSUSLUGI), str(env.context.clock.now()))
                cursors.rewind_system(tx, Side.GOSUSLUGI.value)

            await env.database.write(rewind)
            await env.engine.poll_once()

    async def findings(self) -> list[AuditFinding]:
        env = self.env
        report = await audit(
            env.context, env.database, env.systems, [self.kind], lambda *_: None, pauses=(0, 0)
        )
        await plan(env.context, env.database, env.systems, report.findings)
        return report.findings

    async def sliced_findings(self) -> list[AuditFinding]:
        """Verify each system, and confirm the findings again as the last step of a sliced audit does."""
        env = self.env
        last_step = Classifier(env.context, env.database, env.systems)
        for side in BOTH:
            classifier = Classifier(env.context, env.database, env.systems)
            part = Slice(task="verify", kind=self.kind, side=side.value, since_ms=0, until_ms=2**42)
            await RangeVerifier(env.context, env.database, env.systems[side], classifier, part).verify(0)
            await last_step.add_earlier_findings((await classifier.confirm((0, 0))).findings)
        return (await last_step.confirm((0, 0))).findings

    async def repair(self, findings: list[AuditFinding]) -> list[AuditFinding]:
        """Repair the findings, and return those that are left to an operator."""
        env = self.env
        summary = await repair(env.context, env.database, env.systems, findings)
        await release_stops(env)
        await env.synchronize()
        await env.synchronize()
        return summary.left


def wrong_copies(findings: list[AuditFinding]) -> list[tuple[str, str | None]]:
    return [(item.what, item.refs["gosuslugi"]) for item in findings if item.what in WRONG_COPIES]


WITHDRAWALS = [
    (kind, events, what)
    for kind in SOURCES
    for events, what in (
        ("restricted", "misplaced_copy"),
        ("refiled", "misplaced_copy"),
        ("disowned", "misplaced_copy"),
        ("deleted", "outdated_copy"),
        ("restricted,unlinked", "misplaced_copy"),
        ("unlinked,deleted", "outdated_copy"),
    )
] + [("result", "unlinked,corrected", "outdated_copy"), ("result", "invalid", "outdated_copy")]


@pytest.mark.parametrize("is_polled", [False, True])
@pytest.mark.parametrize(("kind", "events", "what"), WITHDRAWALS)
@pytest.mark.ci_variants(every=3)
async def test_a_repair_withdraws_a_returned_copy_again(
    env: MemoryEnv, kind: str, events: str, what: str, is_polled: bool
) -> None:
    scenario = await Scenario.start(env, kind)
    original = scenario.shown()
    for event in events.split(","):
        await scenario.change(event)
    shown = scenario.shown()
    states = await env.states(kind)
    assert original[0] not in shown
    assert await scenario.findings() == []
    clinic_writes = env.emias.written(kind)
    await scenario.restore(is_polled=is_polled)
    findings = await scenario.findings()
    is_retraction_queued = is_polled and kind == "visit" and "deleted" in events
    if not is_retraction_queued:
        assert (
            wrong_copies(findings)
            == wrong_copies(await scenario.sliced_findings())
            == [(what, scenario.copy)]
        )
    assert all(item.plan.startswith("gosuslugi ") for item in findings)
    assert await scenario.repair(findings) == []
    assert scenario.shown() == shown
    assert (await scenario.findings(), await env.states(kind)) == ([], states)
    assert env.emias.written(kind) == clinic_writes


@pytest.mark.parametrize("is_polled", [False, True])
async def test_the_copy_of_a_deleted_past_visit_is_not_sent_to_the_clinic(
    env: MemoryEnv, is_polled: bool
) -> None:
    scenario = await Scenario.start(env, "visit", visit(Side.EMIAS, ANNA, 9, **PAST))
    await scenario.change("deleted")
    assert scenario.shown() == []
    await scenario.restore(is_polled=is_polled)
    await env.synchronize()
    findings = await scenario.findings()
    assert [(item.what, item.plan) for item in findings] == [("outdated_copy", "gosuslugi delete")]
    await scenario.repair(findings)
    assert (scenario.shown(), env.emias.refs("visit"), await env.states("visit")) == ([], [], {})


async def test_a_second_restore_is_repaired_like_the_first(env: MemoryEnv) -> None:
    scenario = await Scenario.start(env, "result")
    await scenario.change("restricted")
    for __ in range(2):
        await scenario.restore()
        await scenario.repair(await scenario.findings())
        assert scenario.shown() == []
    await scenario.change("undone")
    assert len(scenario.shown()) == 1


ENDED_REASONS = [
    *((kind, events) for kind in SOURCES for events in ("restricted,undone", "refiled,undone")),
    ("result", "deleted,entered again"),
    ("result", "unlinked,corrected,linked"),
]


@pytest.mark.parametrize("mode", ["full", "polled", "sliced"])
@pytest.mark.parametrize(("kind", "events"), ENDED_REASONS)
@pytest.mark.ci_variants(every=5)
async def test_a_returned_copy_stays_if_the_reason_has_ended(
    env: MemoryEnv, kind: str, events: str, mode: str
) -> None:
    scenario = await Scenario.start(env, kind)
    for event in events.split(","):
        await scenario.change(event)
    shown = scenario.shown()
    await scenario.restore(is_polled=mode == "polled")
    findings = await (scenario.sliced_findings() if mode == "sliced" else scenario.findings())
    assert wrong_copies(findings) == []
    await scenario.repair(findings)
    assert (env.gosuslugi.refs(kind), scenario.shown()) == ([scenario.copy], shown)
    assert (await scenario.findings(), await env.states(kind)) == ([], {"level": 1})
    if "corrected" not in events:
        await scenario.change("corrected")
        assert scenario.shown() != shown
    await scenario.change("restricted")
    assert scenario.shown() == []
    await scenario.restore()
    assert wrong_copies(await scenario.findings()) == [("misplaced_copy", scenario.copy)]


@pytest.mark.parametrize("is_removed", [False, True])
async def test_the_canceled_copy_of_a_deleted_visit_is_no_finding(env: MemoryEnv, is_removed: bool) -> None:
    scenario = await Scenario.start(env, "visit")
    await scenario.change("deleted")
    scenario.restore_backup = env.gosuslugi.back_up()
    if is_removed:
        env.gosuslugi.remove("visit", scenario.copy)
        await env.synchronize()
    await scenario.restore()
    assert [fields["status"] for fields in scenario.shown()] == ["cancelled"]
    assert await scenario.findings() == await scenario.sliced_findings() == []


async def test_a_lagging_list_is_no_finding(env: MemoryEnv, monkeypatch: pytest.MonkeyPatch) -> None:
    scenario = await Scenario.start(env, "result")
    pages = [page async for page in env.gosuslugi.everything("result")]
    await scenario.change("restricted")

    async def lagging_list(_kind: str) -> AsyncIterator[Any]:
        for page in pages:
            yield page

    monkeypatch.setattr(env.gosuslugi, "everything", lagging_list)
    assert await scenario.findings() == []


@pytest.mark.parametrize("kind", SOURCES)
async def test_a_queued_withdrawal_is_sent_once(env: MemoryEnv, kind: str) -> None:
    scenario = await Scenario.start(env, kind)
    await scenario.change("restricted")
    await scenario.restore()
    for __ in range(2):
        await repair(env.context, env.database, env.systems, await scenario.findings())
    assert sum((await env.states(kind)).values()) == 2
    await env.synchronize()
    assert (scenario.shown(), await env.states(kind)) == ([], {"withheld": 1})


@pytest.mark.parametrize("patient", [ANNA, BORIS])
@pytest.mark.parametrize("event", ["deleted", "restricted"])
async def test_a_booking_that_reuses_the_id_is_sent_to_the_clinic(
    env: MemoryEnv, event: str, patient: str
) -> None:
    restore = env.gosuslugi.back_up()
    scenario = await Scenario.start(env, "visit", visit(Side.EMIAS, ANNA, 9, **PAST))
    await scenario.change(event)
    restore()
    assert env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, patient, 11)) == scenario.copy
    findings = await scenario.findings()
    assert wrong_copies(findings) == []
    await scenario.repair(findings)
    assert [(fields["policy_number"], fields["status"]) for fields in scenario.shown()] == [
        (patient, "booked")
    ]
    assert len(env.emias.written("visit")) == 1


async def test_a_citizens_restricted_booking_is_withdrawn_again(env: MemoryEnv) -> None:
    scenario = await Scenario.start(env, "visit", visit(Side.GOSUSLUGI, ANNA, 9), Side.GOSUSLUGI)
    await scenario.change("restricted")
    assert scenario.shown() == []
    clinic_writes = env.emias.written("visit")
    await scenario.restore()
    await scenario.repair(await scenario.findings())
    assert (scenario.shown(), env.emias.written("visit")) == ([], clinic_writes)
    assert await scenario.findings() == []


@pytest.mark.parametrize("kind", ["request", "visit"])
async def test_a_citizens_returned_record_is_held_and_not_deleted(
    env: MemoryEnv, tmp_path: Path, kind: str
) -> None:
    doc = request() if kind == "request" else visit(Side.GOSUSLUGI, ANNA, 9)
    scenario = await Scenario.start(env, kind, doc, Side.GOSUSLUGI)
    await scenario.change("deleted")
    if scenario.shown():
        env.gosuslugi.remove(kind, scenario.copy)
        await env.synchronize()
    clinic_writes = env.emias.written(kind)
    await scenario.restore()
    findings = await scenario.findings()
    assert [ref for _, ref in wrong_copies(findings)] == [scenario.copy]
    await scenario.repair(findings)
    (shown,) = scenario.shown()
    assert (await env.states(kind))["ambiguous"] == 1
    assert env.emias.written(kind) == clinic_writes
    if kind == "visit":
        assert shown["status"] == "rejected"
        query = "SELECT id FROM pair WHERE state = 'ambiguous'"
        (pair,) = await env.database.read(lambda tx: tx.execute(query).fetchone())
        await release_pair(app_of(env, tmp_path), ReleasePair(pair=pair))  # as the manual says
        await env.synchronize()
        assert "ambiguous" not in await env.states(kind)
        assert (scenario.shown(), env.emias.written(kind)) == ([shown], clinic_writes)


async def test_a_citizens_booking_of_a_deleted_visit_is_canceled_again(env: MemoryEnv) -> None:
    scenario = await Scenario.start(env, "visit", visit(Side.GOSUSLUGI, ANNA, 9), Side.GOSUSLUGI)
    await scenario.change("deleted")
    shown = scenario.shown()
    await scenario.restore()
    findings = await scenario.findings()
    assert wrong_copies(findings) == [("outdated_copy", scenario.copy)]
    await scenario.repair(findings)
    assert (scenario.shown(), env.emias.refs("visit")) == (shown, [])


async def test_a_refiled_copy_does_not_join_the_pair_of_an_unlinked_patient(env: MemoryEnv) -> None:
    await env.database.write(lambda tx: close_link(tx, env.context, 2, "citizen"))
    scenario = await Scenario.start(env, "result")
    await scenario.change("refiled")
    await scenario.restore(is_polled=True)
    await scenario.repair(await scenario.findings())
    assert (scenario.shown(), await env.states("result")) == ([], {"no_consent": 1})
