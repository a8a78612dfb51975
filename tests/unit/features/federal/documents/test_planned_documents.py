"""In the `shadow` stage, documents are rendered and checked, but not stored, signed or sent."""

from pathlib import Path

from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.federal.documents.dry_run import PlannedDocuments, planned_documents
from medmost.store.channels import documents
from medmost.store.controls import stages
from support.documents.clinic import clinic, deliver, record
from support.documents.samples import EDITIONS
from support.fakes.remd import Register
from support.memory.app import MemoryEnv


async def planned_counts(env: MemoryEnv, dry_run: PlannedDocuments) -> tuple[int, int, list[int]]:
    await deliver(env)
    await dry_run.check()
    summary = await env.database.read(lambda tx: planned_documents(tx, "result"))
    assert summary is not None
    return summary.whole, summary.lacking, [problem.records for problem in summary.lacks]


async def test_shadow_stage_counts_incomplete_documents(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "shadow"))
        dry_run = PlannedDocuments(env.engine, DraftBuilder(env.context, EDITIONS))
        env.emias.put("result", record("result", document_id="LAB-1"))
        ref = env.emias.put("result", record("result", document_id="LAB-2", doctor_snils=None))
        env.emias.put("result", record("result", document_id="LAB-3", status="preliminary"))
        assert await planned_counts(env, dry_run) == (1, 1, [1])
        assert (register.received, await env.database.read(documents.count)) == ([], {})

        env.emias.edit("result", ref, **record("result", document_id="LAB-2"))
        assert await planned_counts(env, dry_run) == (2, 0, [])
