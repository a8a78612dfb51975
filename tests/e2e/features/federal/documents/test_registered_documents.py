"""Tests that a lab result appears as a registered document in the simulated patient portal.

A correction and a cancellation each replace the document. The simulated REMD applies the ministry's
validation rules if they are available.
"""

from pathlib import Path

from support.documents.schematron import FOLDER
from support.e2e.processes import medmost, simulator_process, until
from support.e2e.register_kills import RESULT_KINDS, link_patient_with_lab_result
from support.e2e.user_actions import cabinet


async def test_lab_result_appears_on_portal_as_document(tmp_path: Path) -> None:
    rules = ["--semd-rules", str(FOLDER)] if FOLDER.is_dir() else []
    async with simulator_process(
        tmp_path, people=10, arguments=["--documents", *rules], kinds=RESULT_KINDS
    ) as systems:
        ref, login = await link_patient_with_lab_result(systems)

        async def is_visible(text: str) -> bool:
            return text in (await read_page()).partition("Медицинские документы")[2]

        async with cabinet(systems, login) as read_page, medmost(systems, poll=(1, 2)):
            await until(
                lambda: is_visible("Протокол лабораторного исследования"), "the document in the cabinet", 90
            )
            await systems.change("emias", "results", ref, conclusion="Исправлено лабораторией")
            await until(lambda: is_visible("Исправлено лабораторией"), "its correction", 90)
            assert await is_visible("версия 2")
            await systems.change("emias", "results", ref, status="CANCELLED")
            await until(lambda: is_visible("версия 3"), "its cancellation", 90)
            assert not await is_visible("Гемоглобин")
