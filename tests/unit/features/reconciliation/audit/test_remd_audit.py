"""The audit queries РЭМД for documents that it has lost and for documents that medmost did not send."""

from pathlib import Path

import pytest
from msgspec import structs

from medmost.domain.record import BOTH
from medmost.features.administration.erasure.schemas import ErasePerson
from medmost.features.administration.erasure.service import erase_person
from medmost.features.federal.documents.cda.parse import organization_and_patient
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import plan, repair
from medmost.features.reconciliation.audit.schemas import AuditReport
from medmost.store.channels import documents
from medmost.systems.http.transport import HttpResponse
from medmost.systems.soap.envelope import fault
from support.documents.clinic import clinic, deliver, record, sign_all
from support.fakes.fer_hub import BORIS
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv
from support.memory.citizen import operator_app
from support.memory.visits import ANNA

pytestmark = pytest.mark.slow

OTHER_UID = "3f2b6c1e-7777-4111-8222-000000000186"


async def run_audit(env: MemoryEnv) -> AuditReport:
    systems = {side: env.engine.deliverers[side].system for side in BOTH}
    report = await audit(env.context, env.database, systems, ["result"], lambda *_: None, pauses=(0.0,))
    await plan(env.context, env.database, systems, report.findings)
    return report


async def run_repair(env: MemoryEnv, report: AuditReport) -> int:
    systems = {side: env.engine.deliverers[side].system for side in BOTH}
    return (await repair(env.context, env.database, systems, report.findings)).queued


@pytest.mark.parametrize("one_patient_at_a_time", [False, True])
async def test_lost_document_is_found_and_registered_again(
    tmp_path: Path, one_patient_at_a_time: bool
) -> None:
    register = Register()
    clock = ManualClock()
    register.one_patient_at_a_time = one_patient_at_a_time
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        for number in ("LAB-1", "LAB-2"):
            env.emias.put("result", record("result", document_id=number))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        clock.at += 1000
        assert ((await run_audit(env)).healthy, len(register.registered)) == (True, 2)
        lost, file = register.registered.popitem()
        report = await run_audit(env)
        (finding,) = report.findings
        assert (finding.what, finding.plan) == ("document_lost", "gosuslugi create")
        assert finding.refs["emias"] in env.emias.refs("result")
        assert finding.key
        assert await run_repair(env, report) == 1
        register._number = lambda _: "186.77.27.01.000000777"
        await register.work()
        assert register.registered[lost] == file
        document = await env.database.read(lambda tx: documents.by_uid(tx, env.context.cipher, lost))
        assert document.contents.emdr_id == "186.77.27.01.000000777"
        assert (await run_audit(env)).healthy


@pytest.mark.parametrize(
    "change", [{"conclusion": "Исправлено"}, {"confidentialityCode": "NOPAT"}, {"policyNumber": BORIS}]
)
async def test_lost_document_is_not_registered_again_after_an_unpolled_change(tmp_path: Path, change) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        clock.at += 1000
        register.registered.clear()
        report = await run_audit(env)
        assert [finding.what for finding in report.findings] == ["document_lost"]
        env.emias.edit("result", ref, **change)
        assert await run_repair(env, report) == 0
        await register.work()
        assert register.registered == {}


async def test_document_not_sent_by_medmost_is_listed_as_foreign(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        (file,) = register.registered.values()
        register.registered[OTHER_UID] = file
        report = await run_audit(env)
        assert [(finding.what, finding.refs["gosuslugi"]) for finding in report.foreign] == [
            ("document_unknown", OTHER_UID)
        ]
        counts = report.kinds["result"]
        assert (counts.document_unknown, counts.foreign, report.healthy) == (1, 1, True)


async def test_document_of_an_erased_patient_is_not_attributed_to_another_program(tmp_path: Path) -> None:
    register = Register()
    remd = register.at(tmp_path)
    async with clinic(tmp_path, remd=remd) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        (file,) = register.registered.values()
        register.registered[OTHER_UID] = file
        remd.settings = structs.replace(
            remd.settings, organizations={organization_and_patient(file)[0]: "1.1"}
        )
        await erase_person(operator_app(env, tmp_path), ErasePerson(ANNA, actor="officer"))
        report = await run_audit(env)
        counts = report.kinds["result"]
        assert (counts.document_erased, counts.document_unknown, report.healthy) == (1, 1, True)
        assert [finding.refs["gosuslugi"] for finding in report.foreign] == [OTHER_UID]


async def test_registry_without_search_reports_no_lost_documents(tmp_path: Path) -> None:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        clock.at += 1000
        register.searches = False
        assert (await run_audit(env)).healthy
        assert (await run_audit(env)).kinds["result"].registry_unsearchable == 1


@pytest.mark.parametrize(("status", "failures"), [(429, 99), (500, 99), (403, 99), (502, 1)])
@pytest.mark.ci_variants(every=3)
async def test_failed_search_is_repeated_and_then_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, status: int, failures: int
) -> None:
    monkeypatch.setattr("medmost.systems.retries.RECORD_DELAYS", (0.0, 0.0))
    register = Register()
    clock = ManualClock()
    responses = [HttpResponse(status, {}, fault("error").replace(b"Client", b"Server"))] * failures
    search = register._search
    register._search = lambda message: responses.pop() if responses else search(message)
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        clock.at += 1000
        report = await run_audit(env)
        assert (report.healthy, report.findings) == (failures == 1, [])
        assert report.kinds["result"].registry_unavailable == (failures > 1)
