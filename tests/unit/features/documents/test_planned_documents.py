"""In `shadow` documents are made and looked at; none is kept, signed or sent."""

from __future__ import annotations

from pathlib import Path

from medmost.features.documents.drafts import Drafts
from medmost.features.documents.dry_run import PlannedDocuments, planned_documents
from medmost.store.channels import documents
from medmost.store.controls import stages
from support.documents.clinic import clinic, deliver, record
from support.documents.samples import EDITIONS
from support.fakes.remd import Register
from support.memory.app import Town


async def planned(here: Town, look: PlannedDocuments) -> tuple[int, int, list[int]]:
    await deliver(here)
    await look.look()
    kept = await here.database.read(lambda tx: planned_documents(tx, "result"))
    assert kept is not None
    return kept.whole, kept.lacking, [one.records for one in kept.lacks]


async def test_shadow_counts_what_documents_lack(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as here:
        await here.database.write(lambda tx: stages.set_stage(tx, "result", "shadow"))
        look = PlannedDocuments(here.engine, Drafts(here.context, EDITIONS))
        here.emias.put("result", record("result", document_id="LAB-1"))
        ref = here.emias.put("result", record("result", document_id="LAB-2", doctor_snils=None))
        here.emias.put("result", record("result", document_id="LAB-3", status="preliminary"))
        assert await planned(here, look) == (1, 1, [1])
        assert (register.heard, await here.database.read(documents.count)) == ([], {})

        here.emias.edit("result", ref, **record("result", document_id="LAB-2"))
        assert await planned(here, look) == (2, 0, [])
