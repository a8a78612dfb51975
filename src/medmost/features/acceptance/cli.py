"""The `medmost accept` command, which tests the configured systems and writes a report to sign."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer
from rich.text import Text

from medmost import __version__
from medmost.features.acceptance.schemas import AcceptSystems
from medmost.terminal.config import load_command_config
from medmost.terminal.execute import finish, perform
from medmost.terminal.options import Config, Json
from medmost.terminal.output import localized, out


def accept(
    config: Config = None,
    report: Annotated[
        Path | None, typer.Option("--report", help="directory for the report: HTML, JUnit, JSON")
    ] = None,
    read_only: Annotated[
        bool, typer.Option("--read-only", help="skip writes, for use in production")
    ] = False,
    json: Json = False,
) -> None:
    """Run the acceptance tests, then delete the test records.

    The tests cover two-way sync, duplicates and rejections. Exit with 1 if a test fails.
    """
    from medmost.features.acceptance.report import write_protocol

    code, result = perform(config, AcceptSystems(read_only=read_only))
    if report is not None:
        settings = load_command_config(config)
        facts = {
            "version": __version__,
            "environment": settings.environment.name,
            "mapping": result["mapping"],
            "gosuslugi": settings.systems.gosuslugi.base_url,
            "emias": settings.systems.emias.base_url,
        }
        result = result | {"files": [str(report / name) for name in write_protocol(result, facts, report)]}
    finish((code, result), json, _show)


def _show(result: dict[str, Any]) -> None:
    for requirement in result["tried"]:
        mark = ("✗", "red") if requirement["troubles"] else ("✓", "green")
        out.print(
            Text.assemble(
                mark, f" {requirement['id']} {localized(requirement['ru'][0], requirement['en'][0])}"
            )
        )
        for ru, en in requirement["troubles"]:
            out.print(f"    {localized(ru, en)}")
    good = localized("Испытания пройдены", "The tests passed")
    out.print(good if result["passed"] else localized("Испытания не пройдены", "The tests failed"))
    for name in result.get("files", ()):
        out.print(name)
