"""The `medmost system` commands, which validate and test a system defined by a file."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from medmost.domain.errors import Fatal
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.domain.record import Side
from medmost.features.setup.connect.probe_cli import print_probe
from medmost.features.setup.connect.schemas import TrySystem
from medmost.terminal.config import config_folder
from medmost.terminal.execute import finish, run_and_print
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, localized, out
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
    from medmost.config.guesses import guesses_of
    from medmost.systems.adapter.definition.capabilities import limits_of
    from medmost.systems.adapter.definition.load import load_system

    system = load_system(file)
    _check_with_mappings(system, file)
    limits = [message.as_dict() for message in limits_of(system)]
    title = {"ru": system.title.ru, "en": system.title.en}
    guesses = guesses_of(file, system.system)
    finish(
        (0, {"system": system.system, "title": title, "limits": limits, "guesses": guesses}),
        json,
        _print_validation,
    )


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


@app.command("draft")
def draft(
    files: Annotated[
        list[Path],
        typer.Argument(
            metavar="FILE...", help="OpenAPI 3 or Swagger 2 file, or saved lists such as patients.json"
        ),
    ],
    name: Annotated[str, typer.Option("--name", help="name of the new system file")] = "emias",
    config: Config = None,
    json: Json = False,
) -> None:
    """Draft a system file and mapping overlays from an API specification or saved responses.

    Every guess is marked with a comment. medmost writes to neither system until all marks are deleted.
    """
    from medmost.config.guesses import guesses_in
    from medmost.features.setup.connect.draft.files import write_draft

    written = write_draft(files, config_folder(config), name, lang())
    result = written._asdict() | {
        "files": list(map(str, written.files)),
        "guesses": guesses_in(written.files),
    }
    finish((0, result), json, _print_draft)


def _print_draft(result: dict[str, Any]) -> None:
    from medmost.features.setup.connect.draft.files import missing_list_advice

    out.print("\n".join(result["files"]))
    if kinds := ", ".join(result["missing_kinds"]):
        out.print(_(t"No list was found for these data types: {kinds}"))
        out.print(missing_list_advice(result["missing_kinds"], result["unused_paths"]))
    if count := result["skipped_references"]:
        message = _(
            "External or broken references were not followed: {count}. Bundle the specification into one file"
        )
        out.print(message.format(count=count), style="yellow")
    _print_guesses(result)


@app.command("show")
def show(
    system: Annotated[
        str, typer.Argument(metavar="SYSTEM", help="gosuslugi, emias, a system's name or a file")
    ] = "emias",
    kind: Annotated[str | None, typer.Option("--kind", help="apply the settings of this data type")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Print the effective system file, including the keys that it inherits through `extends`."""
    import yaml

    from medmost.config.guesses import MARK, guesses_in
    from medmost.config.system_files import system_names_in
    from medmost.systems.adapter.definition.load import effective_keys, load_system, system_path

    folder = config_folder(config)
    path = Path(system)
    if path.suffix not in (".yaml", ".yml"):
        name = system_names_in(folder)[Side(system)] if system in tuple(Side) else system
        path = system_path(name, folder / "systems")
    definition = load_system(path)
    known = definition.collections or dict.fromkeys((*BUILTIN_KINDS, *definition.kinds))
    if kind is not None and kind not in known:
        message = _("unknown data type {kind}; available: {allowed}")
        raise Fatal("MM-CLI-KIND", message.format(kind=kind, allowed=", ".join(known)))
    keys = effective_keys(path, kind)
    text = yaml.safe_dump(keys, allow_unicode=True, sort_keys=False, default_flow_style=None, width=110)
    marks = "".join(
        f"{MARK} {location}\n" for location in guesses_in([path])
    )  # a saved copy is still a draft
    finish((0, keys), json, lambda __: out.out(marks + text, end=""))


@app.command("try")
def try_(
    system: Annotated[str, typer.Argument(metavar="SYSTEM", help="gosuslugi or emias")],
    *,
    kind: Annotated[
        str | None,
        typer.Option("--kind", help="data type to test, or all (default: read all, write a policy)"),
    ] = None,
    values: Annotated[
        bool, typer.Option("--values", help="print received values, including personal data")
    ] = False,
    write: Annotated[bool, typer.Option("--write", help="create, update and delete a test record")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="allow writes in production")] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Test a system with real requests, and print the responses and the field coverage.

    Exit with 1 if a test fails.
    """
    if system not in tuple(Side):
        raise typer.BadParameter(localized(_("specify gosuslugi or emias")))
    request = TrySystem(side=Side(system), kind=kind, values=values, write=write, yes=yes)
    run_and_print(config, request, json, print_probe)


def _print_validation(result: dict[str, Any]) -> None:
    title = localized(Message.from_dict(result["title"]))
    out.print(_(t"{title}: the file is valid"))
    for limit in result["limits"]:
        out.print(f"– {localized(Message.from_dict(limit))}")
    _print_guesses(result)


def _print_guesses(result: dict[str, Any]) -> None:
    from medmost.config.guesses import unconfirmed_error

    if result["guesses"]:
        out.print(Message.of(unconfirmed_error(result["guesses"])), style="yellow")
