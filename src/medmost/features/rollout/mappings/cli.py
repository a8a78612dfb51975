"""The `medmost mapping` commands, which validate, test, compare and display field mappings."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import msgspec
import typer

from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import BOTH, Side
from medmost.features.rollout.mappings.schemas import (
    ApplyMappings,
    Crosswalk,
    DiffMappings,
    DriftReport,
    EndDrift,
    ShowCrosswalk,
    ShowDrift,
)
from medmost.files.access import inherit_owner, make_directory
from medmost.terminal.config import config_folder
from medmost.terminal.execute import ask_in_terminal, finish, perform, run_and_confirm, run_and_print
from medmost.terminal.options import AlwaysJson, Config, Json, KindArgument, Proposals
from medmost.terminal.output import as_json, lang, localized, out, print_error
from medmost.terminal.responses import typed
from medmost.translation import gettext as _
from medmost.translation import join

if TYPE_CHECKING:
    from medmost.mapping.compiler import KindMapping

app = typer.Typer()


def _mappings(config: Path | None) -> dict[str, KindMapping]:
    from medmost.config.system_files import kind_folders, systems_in, use_titles
    from medmost.mapping import load_mappings

    folder = config_folder(config)
    try:
        systems = systems_in(folder)
        use_titles(systems)
        return load_mappings(kind_folders(folder, systems))
    except MedmostError as error:
        print_error(error)
        raise typer.Exit(2) from error


def _load_mapping(config: Path | None, kind: str) -> KindMapping:
    mappings = _mappings(config)
    if kind not in mappings:
        allowed = ", ".join(mappings)
        print_error(Fatal("MM-CLI-KIND", _(t"unknown data type {kind}; available: {allowed}")))
        raise typer.Exit(2)
    return mappings[kind]


@app.command("check")
def check(config: Config = None, json: Json = False) -> None:
    """Validate the mappings and their overlays in the configuration directory.

    All errors are listed. Exit with 2 if there are any.
    """
    from medmost.config.system_files import kind_folders, systems_in, use_titles, validate_definitions
    from medmost.features.federal.booking.posts import read_posts
    from medmost.mapping import mapping_hash
    from medmost.mapping.crosswalk import load_crosswalks
    from medmost.mapping.load import try_mappings

    folder = config_folder(config)
    try:
        systems = systems_in(folder)
        use_titles(systems)
        mappings, errors = try_mappings(kind_folders(folder, systems))
        if not errors:
            validate_definitions(systems, mappings)
            post_warnings = read_posts(folder / "kinds")[1]
    except MedmostError as rejection:
        print_error(rejection)
        raise typer.Exit(2) from rejection
    for error in errors:
        print_error(error)
    if errors:
        raise typer.Exit(2)
    warnings = [
        text
        for mapping in mappings.values()
        for text in (
            *_unfilled_fields(mapping),
            *_undeclared(mapping),
            *_unreviewed(mapping),
            *_mixed_slot(mapping),
        )
    ]
    warnings += [
        f"{table.file}: {localized(_('skipped sheets'))}: {sheets}"
        for table in load_crosswalks(kind_folders(folder, systems).own).values()
        if (sheets := ", ".join(table.skipped_sheets))
    ]
    warnings += map(localized, post_warnings)
    version = mapping_hash(mappings)[:12]
    if json:
        finish((0, {"kinds": list(mappings), "version": version, "warnings": warnings}), json)
    for warning in warnings:
        out.print(warning)
    out.print(_(t"{len(mappings)} data types, version {version}"))


def _undeclared(mapping: KindMapping) -> Iterator[str]:
    from medmost.mapping.clinical_parts import is_declared

    if not is_declared(mapping.rule):
        yield localized(
            _(
                t"Warning: {mapping.rule.kind} does not declare clinical_parts, so unknown members of its "
                t"records are skipped without review"
            )
        )


def _unreviewed(mapping: KindMapping) -> Iterator[str]:
    """Yield a warning if the mapping does not specify whether Gosuslugi may delete the clinic's records."""
    kind = mapping.kind
    if kind.source is not Side.EMIAS and Side.GOSUSLUGI not in kind.review:
        yield localized(
            _(
                t"Warning: {kind.name} does not declare review, so deleting or renumbering a record at "
                t"Gosuslugi changes EMIAS without review. Add review.gosuslugi with deletes: all, past or "
                t"none"
            )
        )


def _mixed_slot(mapping: KindMapping) -> Iterator[str]:
    """Yield a warning if the owner of a part of an appointment's slot overrides the clinic's decision."""
    from medmost.mapping import load_mappings

    kind = mapping.kind
    if not kind.is_appointment or kind.source is not None:
        return
    usual = load_mappings()["visit"].kind.slot_fields if kind.name == "visit" else ()
    names = [
        field.name
        for field in kind.fields
        if field.only is None and field.source is not Side.EMIAS
        if (
            kind.has_own_owner(field.name)
            if field.name in kind.slot_key
            else field.name in usual and field.name not in kind.slot_fields
        )
    ]
    if names:
        yield localized(
            _(
                t"Warning: {kind.name} sets its own owner for {', '.join(names)}, so simultaneous moves can "
                t"produce a slot that neither the citizen nor the clinic chose. Use owner: emias"
            )
        )


def _unfilled_fields(mapping: KindMapping) -> Iterator[str]:
    """Yield a warning for each system that requires a field that the other system does not have."""
    from medmost.features.rollout.mappings.missing_required import unfilled
    from medmost.systems.error_mapping import system_title

    for side in BOTH:
        if fields := unfilled(mapping, side):
            titles = join(", ", (field.title for field in fields))
            yield localized(
                _(
                    t"{mapping.rule.kind}: {system_title(side)} will reject new records because required "
                    t"fields have no value ({titles}). Add constants for them, or set creates: [{side.other}]"
                )
            )


@app.command("try")
def try_(
    kind: KindArgument,
    file: Annotated[Path, typer.Argument(help="file with a JSON record")],
    side: Annotated[Side, typer.Option("--from", help="system that the record comes from")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Convert a record to the other system's format and back.

    All errors are listed. Exit with 1 if there are any.
    """
    from medmost.features.rollout.mappings.preview_cli import show_likely_paths, show_trial
    from medmost.mapping.preview import trial_result, try_record

    mapping = _load_mapping(config, kind)
    doc, text = _record(file)
    trial = try_record(mapping, side, doc, text)
    if json:
        as_json(msgspec.to_builtins(trial_result(trial)))
    else:
        show_trial(mapping, trial)
        show_likely_paths(mapping, side, doc)
    raise typer.Exit(0 if trial.is_valid else 1)


def _record(file: Path) -> tuple[Any, str]:
    """Return the parsed JSON record in a file, and the file's text.

    Print an error and exit with status 2 if the file is not valid JSON in UTF-8.
    """
    import orjson

    from medmost.files.access import read_limited_text

    try:
        text = read_limited_text(file)
        return orjson.loads(text), text
    except orjson.JSONDecodeError as error:
        print_error(Fatal("MM-CLI-FILE", _(t"{file.name}, line {error.lineno}: invalid JSON")))
        raise typer.Exit(2) from error
    except UnicodeDecodeError as error:
        print_error(Fatal("MM-CLI-FILE", _(t"{file.name} is not UTF-8")))
        raise typer.Exit(2) from error


@app.command("docs")
def docs(
    folder: Annotated[Path, typer.Argument(help="output directory")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Write the mapping tables as Markdown, HTML and XLSX, in Russian and English."""
    from medmost.features.rollout.mappings.table_files import html, write_xlsx
    from medmost.features.rollout.mappings.tables import markdown

    mappings = _mappings(config)
    make_directory(folder)
    for language in ("ru", "en"):
        (folder / f"mapping.{language}.md").write_text(markdown(mappings, language), encoding="utf-8")
        (folder / f"mapping.{language}.html").write_text(html(mappings, language), encoding="utf-8")
        write_xlsx(folder / f"mapping.{language}.xlsx", mappings, language)
    files = sorted(map(str, folder.glob("mapping.*")))
    finish((0, {"files": files}), json, lambda _: out.print("\n".join(files)))


@app.command("schema")
def schema(_json: AlwaysJson = False) -> None:
    """Print the JSON Schema of mapping files, for use in an editor."""
    import orjson

    from medmost.features.rollout.mappings.reference import json_schema

    out.print_json(orjson.dumps(json_schema()).decode())


@app.command("diff")
def diff(
    folder: Annotated[
        Path | None, typer.Argument(metavar="DIR", help="directory with the mappings to compare")
    ] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Compare mappings with the active ones and count the affected records.

    Without a directory, show the changes awaiting approval. Exit with 1 if there are differences.
    """
    from medmost.features.rollout.mappings.diff_cli import show_difference

    other = None if folder is None else str(folder.resolve())
    run_and_print(config, DiffMappings(other=other), json, show_difference)


@app.command("apply")
def apply(
    kind: Annotated[str | None, typer.Argument(help="data type (default: all)")] = None,
    proposals: Proposals = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Approve the changed mapping of one or all data types, and send the held changes."""
    request = ApplyMappings(kind=kind, seen=" ".join(proposals) if proposals else None)
    ask_in_terminal(config, request, json, always=True)
    run_and_confirm(config, request, json)


@app.command("crosswalk")
def crosswalk(
    name: Annotated[str, typer.Argument(help="name of the crosswalk")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Show a crosswalk and the fields that use it.

    Exit with 1 if received codes are missing from it.
    """
    from medmost.features.rollout.mappings.diff_cli import show_crosswalk
    from medmost.mapping.crosswalk import load_crosswalks

    try:
        tables = load_crosswalks(config_folder(config) / "kinds")
    except MedmostError as error:
        print_error(error)
        raise typer.Exit(2) from error
    if name not in tables:
        available = ", ".join(tables)
        print_error(Fatal("MM-CLI-CROSSWALK", _(t"unknown crosswalk {name}; available: {available}")))
        raise typer.Exit(2)
    code, result = perform(config, ShowCrosswalk(name=name))
    rows = [
        {
            "code": value,
            "gosuslugi": rule.wire(Side.GOSUSLUGI),
            "emias": rule.wire(Side.EMIAS),
            "title": title,
        }
        for (value, rule), title in zip(tables[name].codes.items(), tables[name].titles.values(), strict=True)
    ]
    finish(
        (code, {"file": str(tables[name].file), "rows": rows, **result}),
        json,
        typed(Crosswalk, lambda response: show_crosswalk(response, tables[name])),
    )


@app.command("drift")
def drift(
    patch: Annotated[
        Path | None, typer.Option("--patch", help="write the suggested overlays to this directory")
    ] = None,
    end: Annotated[list[int] | None, typer.Option("--end", help="close the finding with this ID")] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """List record format changes, held fields and unknown codes.

    Exit with 1 if a field is held.
    """
    from medmost.features.rollout.mappings.diff_cli import show_drift

    if end:
        request = EndDrift(ids=end)
        ask_in_terminal(config, request, json)
        run_and_confirm(config, request, json)
    code, result = perform(config, ShowDrift())
    if patch is not None:
        result["written"] = _write_patches(patch, result["patches"])
    finish(
        (code, result), json, typed(DriftReport, lambda report: show_drift(report, result.get("written", ())))
    )


def _write_patches(folder: Path, patches: dict[str, str]) -> list[str]:
    """Write the proposed overlays and return their paths.

    If a kind already has a file, add the suffix `.proposed` so that the user's overlay is not overwritten.
    """
    make_directory(folder)
    written = []
    for kind, text in patches.items():
        target = folder / f"{kind}.yaml"
        if target.exists():
            target = folder / f"{kind}.yaml.proposed"
        target.write_text(text, encoding="utf-8")
        inherit_owner(target)
        written.append(str(target))
    return written


@app.command("show")
def show(
    kind: KindArgument,
    python: Annotated[
        bool, typer.Option("--python", help="print the compiled code for both directions")
    ] = False,
    yaml: Annotated[
        bool,
        typer.Option("--yaml", help="print the mapping file, as a starting point for your own in kinds/"),
    ] = False,
    config: Config = None,
    json: Json = False,
) -> None:
    """Print a data type's mapping as a table, a file or compiled code."""
    from medmost.features.rollout.mappings.tables import markdown
    from medmost.mapping.load import BUILTIN_DIR, kind_files

    mapping = _load_mapping(config, kind)
    if yaml:
        files = (*kind_files(BUILTIN_DIR), *kind_files(config_folder(config) / "kinds"))
        source = next(file for file in files if file.stem == kind)
        format_name = "yaml"
        text = source.read_text(encoding="utf-8").rstrip()
    elif python:
        format_name = "python"
        text = "\n".join(f"# {side.value}\n{mapping.source(side)}" for side in Side)
    else:
        format_name = "markdown"
        text = markdown({kind: mapping}, lang())
    finish((0, {"kind": kind, "format": format_name, "text": text}), json, lambda _: out.print(text))
