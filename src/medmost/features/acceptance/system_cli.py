"""The `medmost system` commands, which validate and test a system defined by a file."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.text import Text

from medmost.domain.record import Side
from medmost.features.acceptance.schemas import SystemProbeResult, TrySystem
from medmost.terminal.execute import finish, run_and_print
from medmost.terminal.options import Config, Json
from medmost.terminal.output import localized, out, print_localized
from medmost.translation import Message
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.systems.adapter.definition.language import SystemFile

app = typer.Typer()


@app.command("check")
def check(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="system file (YAML)")],
    json: Json = False,
) -> None:
    """Validate a system file and list the guarantees that medmost cannot provide with it. No requests are
    sent.
    """
    from medmost.systems.adapter.definition.capabilities import limits_of
    from medmost.systems.adapter.definition.load import load_system

    system = load_system(file)
    _check_with_mappings(system, file)
    limits = [message.as_dict() for message in limits_of(system)]
    title = {"ru": system.title.ru, "en": system.title.en}
    finish((0, {"system": system.system, "title": title, "limits": limits}), json, _print_validation)


def _check_with_mappings(system: SystemFile, file: Path) -> None:
    """Apply the rules of `mapping check` that concern a clinic system's file, if its mappings are valid."""
    from medmost.config.system_files import kind_folders, validate_definitions
    from medmost.mapping.load import try_mappings

    if system.login.by == "esia" or system.system == Side.GOSUSLUGI:
        return
    systems = {Side.EMIAS: system}
    mappings, errors = try_mappings(kind_folders(file.resolve().parent.parent, systems))
    if not errors and (system.collections or {}).keys() <= mappings.keys():
        validate_definitions(systems, mappings)


@app.command("try")
def try_(
    system: Annotated[str, typer.Argument(metavar="SYSTEM", help="gosuslugi or emias")],
    *,
    kind: Annotated[str, typer.Option("--kind", help="data type to test with")] = "policy",
    write: Annotated[bool, typer.Option("--write", help="create, update and delete a test record")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="allow writes in production")] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Test a system's guarantees with real requests.

    Exit with 1 if a test fails.
    """
    if system not in tuple(Side):
        raise typer.BadParameter(localized(_("specify gosuslugi or emias")))
    request = TrySystem(side=Side(system), kind=kind, write=write, yes=yes)
    run_and_print(config, request, json, _print_probe)


def _print_validation(result: dict[str, Any]) -> None:
    title = localized(Message.from_dict(result["title"]))
    print_localized(_("{title}: the file is valid").format(title=title))
    for limit in result["limits"]:
        out.print(f"– {localized(Message.from_dict(limit))}")


def _print_probe(result: SystemProbeResult) -> None:
    for step in result.steps:
        mark = ("✓", "green") if step.kept else ("✗", "red") if step.promised else ("–", "yellow")
        reason = localized(Message(step.why_ru, step.why))
        why = f": {reason}" if reason else ""
        why += "" if step.promised or step.kept else localized(_(" (not declared in the system file)"))
        out.print(Text.assemble(mark, f" {localized(Message.of(step))}{why}"))
