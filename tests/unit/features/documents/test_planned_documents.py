"""In the `shadow` stage, documents are rendered and checked, but not stored, signed or sent."""

from __future__ import annotations

from pathlib import Path

from medmost.features.documents.drafts import DraftBuilder
from medmost.features.documents.dry_run import PlannedDocuments, planned_documents
from medmost.store.channels import documents
from medmost.store.controls import stages
from support.documents.clinic import clinic, deliver, record
from support.documents.samples import EDITIONS
from support.fakes.remd import Register
from support.memory.app import Town


async def planned_counts(here: Town, dry_run: PlannedDocuments) -> tuple[int, int, list[int]]:
    await deliver(here)
    await dry_run.check()
    summary = await here.database.read(lambda tx: planned_documents(tx, "result"))
    assert summary is not None
    return summary.whole, summary.lacking, [problem.records for problem in summary.lacks]


async def test_shadow_stage_counts_incomplete_documents(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        await here.database.write(lambda tx: stages.set_stage(tx, "result", "shadow"))
        dry_run = PlannedDocuments(here.engine, DraftBuilder(here.context, EDITIONS))
        here.emias.put("result", record("result", document_id="LAB-1"))
        ref = here.emias.put("result", record("result", document_id="LAB-2", doctor_snils=None))
        here.emias.put("result", record("result", document_id="LAB-3", status="preliminary"))
        assert await planned_counts(here, dry_run) == (1, 1, [1])
        assert (register.heard, await here.database.read(documents.count)) == ([], {})

        here.emias.edit("result", ref, **record("result", document_id="LAB-2"))
        assert await planned_counts(here, dry_run) == (2, 0, [])
