"""The `medmost documents` commands, for signed documents of results and vaccinations."""

import sys
from pathlib import Path
from typing import Annotated

import typer

from medmost.domain.errors import Fatal
from medmost.domain.limits import MAX_SIGNATURE_BYTES
from medmost.features.federal.documents.schemas import (
    CheckDocuments,
    CheckDraftEdition,
    DisclosedDocuments,
    DocumentCheck,
    DocumentFile,
    DocumentList,
    DraftCheck,
    ListDisclosed,
    ListDocuments,
    RuleViolation,
    ShowDocument,
    SignDocument,
    WrongUnit,
)
from medmost.features.records.pairs.schemas import FindPairs
from medmost.files.access import read_limited
from medmost.i18n.formatting import describe_estimate
from medmost.terminal.config import load_command_config
from medmost.terminal.execute import exit_for_error, fetch, finish, perform, run_and_print
from medmost.terminal.formatting import at, display_name, table
from medmost.terminal.options import Clinic, Config, Json, Kind, Since, Until, days
from medmost.terminal.output import err, lang, localized, out
from medmost.terminal.responses import typed
from medmost.translation import gettext as _

app = typer.Typer()


@app.command("list")
def list_(
    *,
    config: Config = None,
    state: Annotated[str, typer.Option(help="unsigned, signed, sent, registered, refused")] = "unsigned",
    kind: Kind = None,
    clinic: Clinic = None,
    doctor: Annotated[str | None, typer.Option(help="only this doctor: SNILS or last name")] = None,
    patient: Annotated[
        str | None, typer.Option(help="only this patient: policy number, SNILS or record ID")
    ] = None,
    since: Since = None,
    until: Until = None,
    limit: Annotated[int, typer.Option(help="maximum number of results")] = 200,
    json: Json = False,
) -> None:
    """List the documents awaiting a doctor's signature, oldest first.

    Exit with 1 if there are any. With any other --state, exit with 0.
    """
    request = ListDocuments(
        state=state, limit=limit, kind=kind, clinic=clinic, doctor=doctor, **days(since, until)
    )
    if patient:
        records = fetch(config, FindPairs(patient))
        request.patient = records[0].pair if records else 0
    run_and_print(config, request, json, show)


@app.command("check")
def check(
    kind: Annotated[
        str | None, typer.Argument(metavar="KIND", help="data type (default: all that are sent)")
    ] = None,
    config: Config = None,
    limit: Annotated[int, typer.Option(help="number of recent records to check per data type")] = 1000,
    json: Json = False,
) -> None:
    """Check records for missing values, and their documents against the ministry's rules.

    The rules of an edition are read from rules/NUMBER/ in the configuration. Also list the tests and units
    that are sent as text, and the clinics' codes to map. No document is stored or sent. Exit with 1 if values
    are missing, a rule is violated or a package of rules cannot be used.
    """
    run_and_print(config, CheckDocuments(kind=kind, limit=limit), json, show_missing_data)


@app.command("vaccinations")
def vaccinations(
    archive: Annotated[
        Path | None, typer.Argument(metavar="ARCHIVE", help="ZIP file (default: the installed package)")
    ] = None,
    config: Config = None,
    json: Json = False,
) -> None:
    """Install the ministry's package for edition 220, and validate the draft of the vaccination certificate.

    Nothing is sent. If a rule is violated, copy the template into the configuration for editing. Exit with 1
    unless vaccinations can be enabled.
    """
    from medmost.features.federal.documents.rules.install import copy_template, install_package

    folder = load_command_config(config).folder
    if archive is not None:
        install_package(archive, folder)
    code, response = perform(config, CheckDraftEdition())
    if response["violations"] or response["package_errors"]:
        copy_template(folder)
    finish((code, response), json, typed(DraftCheck, _show_draft_check))


def _show_draft_check(response: DraftCheck) -> None:
    if response.has_examples:
        out.print(_("The clinic has no complete vaccination yet, so built-in examples are used."))
    if response.incomplete:
        message = _("Vaccinations with missing data: {count}. Run medmost documents check vaccination.")
        out.print(message.format(count=response.incomplete), style="yellow")
    message = _("Documents that were checked and pass the ministry's rules: {count}")
    out.print(message.format(count=response.passing))
    for error in (*response.lacks, *response.package_errors):
        out.print(error[lang()], style="red")
    for row in response.violations:
        out.print(f"{row.file}:{row.line}: {row.rule[lang()]} (× {row.documents})", style="red")
    if response.violations or response.package_errors:
        out.print(
            _("The template is in documents/220/. Edit it, and run medmost documents vaccinations again.")
        )
    if response.is_passed and response.settings:
        out.print(
            _("Vaccinations can be enabled. Set these in systems.toml, and restart medmost:"), style="green"
        )
        out.print("\n".join(response.settings))
    elif response.is_passed:
        out.print(
            _("Vaccinations are enabled. If you have edited the template, restart medmost."), style="green"
        )


@app.command("templates")
def templates(
    directory: Annotated[Path, typer.Argument(metavar="DIR", help="a new directory for the copies")],
    json: Json = False,
) -> None:
    """Copy the built-in document templates to a directory, as a starting point for your own."""
    from medmost.features.federal.documents.cda.editions import copy_builtin_templates

    try:
        copy_builtin_templates(directory)
    except Fatal as error:
        raise exit_for_error(error) from error
    finish((0, {"directory": str(directory)}), json, lambda result: out.print(result["directory"]))


@app.command("show")
def show_(
    what: Annotated[str, typer.Argument(metavar="ID", help="document ID, or a data type if a key follows")],
    key: Annotated[str | None, typer.Argument(help="parts of the record's key, joined by |")] = None,
    *,
    config: Config = None,
    file: Annotated[Path | None, typer.Option("--file", help="write the document to this file")] = None,
    pair: Annotated[bool, typer.Option("--pair", help="the ID is a pair's, as in documents check")] = False,
    json: Json = False,
) -> None:
    """Print a document, or preview a record's document without sending it.

    Exit with 1 if values are missing.
    """
    if key is None and not what.isdecimal():
        raise typer.BadParameter(localized(_("specify either an ID, or KIND and KEY")))
    if key is not None:
        request = ShowDocument(kind=what, key=key)
    else:
        request = ShowDocument(pair=int(what)) if pair else ShowDocument(id=int(what))
    run_and_print(config, request, json, lambda response: _write_document(response, file))


def _write_document(response: DocumentFile, file: Path | None) -> None:
    for problem in response.lacks:
        err.print(problem.why[lang()], style="red")
    if not response.lacks:
        _write(response.file.encode(), file)


def _write(content: bytes, file: Path | None) -> None:
    """Write the content to a file or stdout unchanged, because the signature covers these exact bytes."""
    if file is None:
        sys.stdout.buffer.write(content)
        return
    file.touch(mode=0o600)
    file.write_bytes(content)
    out.print(str(file))


@app.command("disclosed")
def disclosed(config: Config = None, json: Json = False) -> None:
    """List the registered documents to report to REMD's operator, because they disclose a withheld result.

    They have a test of legal.in_person_services, or a note on a specimen that also serves a withheld result.
    Exit with 1 if there are any.
    """
    run_and_print(config, ListDisclosed(), json, _show_disclosed)


def _show_disclosed(response: DisclosedDocuments) -> None:
    if not response.rows:
        out.print(_("No matching documents"))
        return
    reasons = {
        "test": _("a withheld test"),
        "note": _("a note on a shared specimen"),
        "undecided": _("undecided: it awaits a review"),
    }
    output = table("ID", "РЭМД", *localized(_("Clinic|Contains")).split("|"))
    for row in response.rows:
        output.add_row(str(row.document), row.emdr_id or row.uid, row.clinic, localized(reasons[row.reason]))
    out.print(output)
    out.print(_("Review the undecided documents. Ask REMD's operator to withdraw the others."))


@app.command("sign")
def sign(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from documents list")],
    file: Annotated[Path, typer.Argument(help="the doctor's detached signature (.sig, .p7s)")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Upload the doctor's signature. The organization's signature is added automatically."""
    from medmost.terminal.results import print_confirmation

    code, result = perform(config, SignDocument(id=id_, signature=read_limited(file, MAX_SIGNATURE_BYTES)))
    if result.get("lacks_signing_time"):
        warning = _(
            "The signature has no signing time, which REMD may require. Enable it in your signing program."
        )
        err.print(warning, style="yellow")
    finish((code, result), json, at_terminal=print_confirmation)


def show(response: DocumentList) -> None:
    for block in response.stopped:
        since = at(block.since)
        message = localized(_("REMD is rejecting the documents of organization"))
        out.print(f"{message} {block.organization}: {block.code} ({since})", style="red")
    if count := response.withheld:
        margin = response.withheld_margin
        withheld = localized(describe_estimate(count, margin)) if margin else count
        out.print(_(t"Consent withdrawn, files withheld: {withheld}"))
    if not response.rows:
        out.print(_("No matching documents"))
        return
    has_numbers = any(row.emdr_id for row in response.rows)
    titles = localized(_("Document|Record|Doctor|Created")).split("|")
    output = table("ID", *titles, *(["РЭМД"] if has_numbers else []))
    for row in response.rows:
        name = f"{row.edition_name[lang()]} ({row.edition})\n{row.rejection}".strip()
        number = [row.emdr_id] if has_numbers else []
        output.add_row(str(row.id), name, row.key, row.doctor, at(row.made_at), *number)
    out.print(output)


def show_missing_data(response: DocumentCheck) -> None:
    valid = response.whole
    invalid = response.lacking
    out.print(_(t"{valid} records can become documents, {invalid} have missing data"))
    if response.passing:
        message = _("Documents that were checked and pass the ministry's rules: {count}")
        out.print(message.format(count=response.passing), style="green")
    if response.violating:
        message = _("Other records, whose documents violate the ministry's rules: {count}")
        out.print(message.format(count=response.violating), style="red")
    clinics = {row.clinic for row in response.lacks_by_clinic} | {row.clinic for row in response.as_text}
    for clinic in sorted(clinics):
        _show_clinic(response, clinic)
    for edition in dict.fromkeys(row.edition for row in response.violations):
        _show_violations(edition, [row for row in response.violations if row.edition == edition])
    for error in response.package_errors:
        out.print(error[lang()], style="red")
    if response.without_rules:
        message = _("Not checked against the ministry's rules, because there is no package in: {folders}")
        folders = ", ".join(f"rules/{number}/" for number in response.without_rules)
        out.print(message.format(folders=folders), style="yellow")
    if response.wrong_units:
        _show_wrong_units(response.wrong_units)
    for warning in response.warnings:
        out.print(warning[lang()], style="yellow")
    if response.codes:
        out.print()
        out.print(_("Add these lines to systems.toml, fill in the official codes and restart:"))
        out.print(response.codes)


def _show_clinic(response: DocumentCheck, clinic: str) -> None:
    out.print()
    out.print(_(t"Clinic {clinic}") if clinic else _("Records without a clinic"))
    if lacks := [row for row in response.lacks_by_clinic if row.clinic == clinic]:
        output = table(*localized(_("Records|Data type|Missing data")).split("|"))
        for lack in lacks:
            output.add_row(str(lack.records), display_name(lack.kind), lack.why[lang()])
        out.print(output)
    if as_text := [row for row in response.as_text if row.clinic == clinic]:
        output = table(*localized(_("Records|Sent as text|Dictionary")).split("|"))
        for row in as_text:
            value = row.value or localized(_("not specified"))
            output.add_row(str(row.records), f"{row.name}: {value}" if row.name else value, row.dictionary)
        out.print(output)


def _show_violations(edition: str, rows: list[RuleViolation]) -> None:
    out.print()
    out.print(_(t"{display_name(rows[0].kind)}, edition {edition}"))
    output = table(*localized(_("Records|Example (pair ID)|Violated rule")).split("|"))
    for row in rows:
        output.add_row(str(row.records), str(row.example), row.rule[lang()])
    out.print(output)


def _show_wrong_units(rows: list[WrongUnit]) -> None:
    out.print()
    out.print(
        _(
            "An earlier release gave these units a wrong or uncertain code. The text of the documents is "
            "right, and the next correction of each result fixes the code."
        )
    )
    output = table("ID", "РЭМД", *localized(_("Clinic|Unit|Coded as")).split("|"))
    for row in rows:
        output.add_row(str(row.document), row.emdr_id, row.clinic, row.unit, row.coded_as)
    out.print(output)
