"""Tests that a lab result appears as a registered document in the simulated patient portal.

A correction replaces the document, and a cancellation is reported to an operator. The simulated REMD applies
the ministry's validation rules if they are available.
"""

from __future__ import annotations

from pathlib import Path

from support.documents.schematron import FOLDER
from support.e2e.processes import command, link_all_citizens, medmost, simulator_process, until
from support.e2e.user_actions import cabinet_page


async def test_lab_result_appears_on_portal_as_document(tmp_path: Path) -> None:
    rules = ["--semd-rules", str(FOLDER)] if FOLDER.is_dir() else []
    async with simulator_process(tmp_path, people=10, arguments=["--documents", *rules]) as systems:
        linked = {citizen["policy_number"]: citizen["login"] for citizen in await link_all_citizens(systems)}
        results = await systems.export("emias", "results")
        ref, result = next(
            (ref, record)
            for ref, record in results.items()
            if (record.get("status"), record.get("type")) == ("FINAL", "LAB")
            and record["policyNumber"] in linked
        )
        login = linked[result["policyNumber"]]

        async def is_visible(text: str) -> bool:
            return text in (await cabinet_page(systems, login)).partition("Медицинские документы")[2]

        async with medmost(systems, poll=(1, 2)):
            await until(
                lambda: is_visible("Протокол лабораторного исследования"), "the document in the cabinet", 90
            )
            await systems.change("emias", "results", ref, conclusion="Исправлено лабораторией")
            await until(lambda: is_visible("Исправлено лабораторией"), "its correction", 90)
            assert await is_visible("версия 2")
            await systems.change("emias", "results", ref, status="CANCELLED")

            async def needs_an_operator() -> bool:
                """Edition 75, which the portal shows, cannot report a canceled study."""
                rejected = await command(systems, "pairs", "list", "--state", "refused", "--json")
                return "MM-DOC-CANCEL" in rejected.out

            await until(needs_an_operator, "the cancellation in the operator's list", 90)
