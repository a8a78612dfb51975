"""The `medmost accept` command, which tests the configured systems and writes a report to sign."""

from pathlib import Path
from typing import Annotated

import typer
from rich.text import Text

from medmost import __version__
from medmost.features.setup.acceptance.schemas import Acceptance, AcceptSystems
from medmost.terminal.config import load_command_config
from medmost.terminal.execute import finish, perform
from medmost.terminal.options import Config, Json
from medmost.terminal.output import localized, out
from medmost.terminal.responses import typed
from medmost.translation import Message
from medmost.translation import gettext as _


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
    from medmost.features.setup.acceptance.report import write_protocol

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
    finish((code, result), json, typed(Acceptance, lambda response: _show(response, result.get("files", []))))


def _show(result: Acceptance, files: list[str]) -> None:
    for requirement in result.tried:
        mark = ("✗", "red") if requirement.troubles else ("✓", "green")
        title = localized(Message(requirement.ru[0], requirement.en[0]))
        out.print(Text.assemble(mark, f" {requirement.id} {title}"))
        for message in requirement.troubles:
            out.print(f"    {localized(Message(*message))}")
    for skipped in result.not_applicable:
        line = _("{id} {title}: not applicable").format(
            id=skipped.id, title=Message(skipped.ru[0], skipped.en[0])
        )
        out.print(Text(f"– {localized(line)}", style="dim"))
    good = localized(_("The tests passed"))
    out.print(good if result.passed else localized(_("The tests failed")))
    if result.not_applicable:
        note = _(
            "Requirements that do not apply to these channels or this system, and were not tested: {count}"
        )
        out.print(note.format(count=len(result.not_applicable)))
    if result.absent_kinds:
        note = _("Not applicable, because the clinic's system does not have them: {kinds}")
        out.print(note.format(kinds=", ".join(result.absent_kinds)))
    for name in files:
        out.print(name)
