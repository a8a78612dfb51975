"""The `medmost link` commands, which manage the links between accounts and policies."""

import os
import sys
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.text import Text

from medmost.domain.errors import Fatal
from medmost.features.citizens.links.choices import LINK_STATE_LABELS, last_day_of
from medmost.features.citizens.links.list_parts import ROUNDED, parts_of, remarks_on
from medmost.features.citizens.links.schemas import (
    ConfirmLink,
    FindLinks,
    FollowLink,
    ImportLinks,
    Link,
    ListLinks,
    RevokeLink,
)
from medmost.terminal.execute import exit_for_error, fetch, finish, perform, run_and_confirm, run_and_print
from medmost.terminal.formatting import table, translate
from medmost.terminal.options import Config, Json, Limit, Since, Until, days, pair_id
from medmost.terminal.output import err, lang, localized, out
from medmost.terminal.progress import show_progress
from medmost.translation import Message
from medmost.translation import gettext as _

app = typer.Typer()

Values = Annotated[bool, typer.Option("--values", help="show policy numbers and consents (personal data!)")]


@app.command("add")
def add(
    *,
    policy: Annotated[str, typer.Option(help="policy number")],
    consent: Annotated[Path, typer.Option(help="consent file")],
    config: Config = None,
    oid: Annotated[str, typer.Option(help="ESIA account; required for the exchange API")] = "",
    birth_date: Annotated[
        str, typer.Option(help="birth date on the consent form, DD.MM.YYYY; checked against EMIAS")
    ] = "",
    json: Json = False,
) -> None:
    """Link a policy based on a paper consent.

    Exit with 1 if the link is rejected.
    """
    row = {"oid": oid, "policy_number": policy, "birth_date": birth_date, "consent": _consent_of(consent)}
    _link(config, [row | {"explicit": True}], json=json)


@app.command("import")
def import_(
    file: Annotated[Path, typer.Argument(help="CSV or XLSX file")],
    config: Config = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="only show what would be linked")] = False,
    json: Json = False,
) -> None:
    """Link the policies listed in a CSV or XLSX file.

    The columns are policy_number, consent, birth_date or oid, and optionally signed_on, expires_on,
    withdrawn_on and status. Exit with 1 if a row is rejected.
    """
    from medmost.features.citizens.links.consent_file import read_consents
    from medmost.features.citizens.links.consent_wording import count_statuses, count_wordings

    with show_progress("file"):
        consents = read_consents(file)
    for remark in remarks_on(consents):
        err.print(remark, markup=False)
    report: dict[str, Any] = {"skipped_sheets": consents.skipped} if consents.skipped else {}
    if dry_run:
        today = datetime.now(UTC).date()
        report["wordings"] = count_wordings((row["consent"] for row in consents.rows), today)
        if statuses := count_statuses((row["status"] for row in consents.rows if "status" in row), today):
            report["statuses"] = statuses
    _link(
        config,
        consents.withdrawals.import_rows(consents.rows),
        rejected_rows=consents.rejected_rows,
        json=json,
        again=True,
        dry_run=dry_run,
        report=report,
    )


@app.command("list")
def list_(
    *,
    config: Config = None,
    state: Annotated[str | None, typer.Option(help="active, suspended, waiting, refused, revoked")] = None,
    clinic: Annotated[
        str | None, typer.Option(help="only patients registered at the clinic with this OID")
    ] = None,
    patient: Annotated[
        str | None, typer.Option(help="only this patient: policy number, SNILS or ESIA account")
    ] = None,
    since: Since = None,
    until: Until = None,
    limit: Limit = None,
    values: Values = False,
    json: Json = False,
) -> None:
    """List links."""
    query = ListLinks(limit=limit, values=values, state=state, clinic=clinic, **days(since, until))
    if patient:
        consents = fetch(config, FindLinks(patient))
        query.patient = consents[0].id if consents else 0
    run_and_print(config, query, json, print_links)


@app.command("follow")
def follow(
    pair: Annotated[int, typer.Argument(metavar="PAIR", parser=pair_id, help="pair ID of the new policy")],
    config: Config = None,
    json: Json = False,
    another: Annotated[
        bool, typer.Option("--another", help="the policy belongs to someone else: do not extend the link")
    ] = False,
) -> None:
    """Confirm that a new policy belongs to the linked citizen, and extend the link to it."""
    run_and_confirm(config, FollowLink(pair=pair, same=not another), json)


@app.command("confirm")
def confirm(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from link list")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Resume a suspended link after checking it."""
    run_and_confirm(config, ConfirmLink(id=id_), json)


@app.command("revoke")
def revoke(
    id_: Annotated[int, typer.Argument(metavar="ID", help="ID from link list")],
    config: Config = None,
    json: Json = False,
) -> None:
    """Withdraw a consent: stop synchronizing medical records and erase their stored contents."""
    run_and_confirm(config, RevokeLink(id=id_), json)


def _link(
    config: Path | None,
    rows: Iterable[dict[str, Any]],
    *,
    rejected_rows: list[dict[str, Any]] | None = None,
    json: bool = False,
    again: bool = False,
    dry_run: bool = False,
    report: dict[str, Any] | None = None,
) -> None:
    """Link the rows and exit. If a later part fails, the results so far are still reported."""
    total: dict[str, Any] = {
        "linked": [],
        "present": 0,
        "refused": rejected_rows or [],
        "later": None,
        "rounded": True,
        **(report or {}),
    }
    code = 1 if rejected_rows else 0
    for number, part in enumerate(parts_of(rows)):
        try:
            request = ImportLinks(rows=part, again=again, deliver=True, dry_run=dry_run, wait=True)
            exit_code, result = perform(config, request)
        except typer.Exit as stopped:
            if number == 0:
                raise
            code = stopped.exit_code
            break
        code = max(code, exit_code)
        total["refused"] = sorted(total["refused"] + result["refused"], key=lambda row: row["row"])
        total["rounded"] = total["rounded"] and result["rounded"]
        total["later"] = result["later"] or total["later"]
        for name in ("linked", "present", *(name for name in ("would_link", "unchecked") if name in result)):
            total[name] = total[name] + result[name] if name in total else result[name]
    as_json = json or not sys.stdout.isatty()
    if not (as_json and _is_same_stream()):
        not_linked(total)
    finish((code, total), as_json, linked)


def _is_same_stream() -> bool:
    """Return whether stdout and stderr are the same file, in which case errors would appear twice."""
    try:
        return os.path.sameopenfile(1, 2)
    except OSError:  # one of the streams is closed
        return False


def _consent_of(file: Path) -> dict[str, Any]:
    """Return the name and hash of a scanned consent. The file itself is not stored."""
    import hashlib

    from medmost.domain.limits import MAX_TABLE_BYTES
    from medmost.features.citizens.links.consent_file import unreadable
    from medmost.files.access import read_limited

    try:
        paper = read_limited(file, MAX_TABLE_BYTES)
    except OSError as error:
        raise exit_for_error(unreadable(file, error)) from error
    if not paper.strip(b"\0\t\r\n "):
        raise exit_for_error(Fatal("MM-CLI-FILE", _(t"{file} is empty: scan the consent again")))
    return {"file": file.name, "sha256": hashlib.sha256(paper).hexdigest()}


def print_links(rows: list[Link]) -> None:
    """Print a table of links, with the reason for each rejection or suspension."""
    if not rows:
        out.print(_("No linked policies"))
        return
    listed = table("ID", _("account"), _("policy"), translate("State"), _("consent text"), _("last day"))
    for link in rows:
        cause = link.refusal or link.suspension
        state = LINK_STATE_LABELS[lang()].get(link.state, link.state)
        reason = f": {localized(Message.from_dict(cause))} ({cause['code']})" if cause else ""
        listed.add_row(
            str(link.id),
            str(link.oid),
            link.policy_number,
            state + reason,
            Text(link.paper.text if link.paper else ""),
            last_day_of(link.paper, lang()),
        )
    out.print(listed)
    out.print(_(t"Total: {len(rows)}"))


def _line(rejected: dict[str, Any]) -> int:
    """Return the row's line in the file, or its row number if it has no line."""
    return int(rejected.get("line") or rejected["row"])


def _not_checked(rows: list[dict[str, Any]], *, dry_run: bool) -> None:
    """Report the rows that could not be verified with EMIAS, the reason and what happens next."""
    cause = rows[0]
    lines = _spans(sorted(map(_line, rows)))
    message = _(t"{cause['code']}: lines {lines}: {Message.from_dict(cause)}.")
    if not dry_run:
        message = _(t"{message} They will be verified when the system is available. See medmost link list")
    err.print(message, markup=False)


def _spans(numbers: list[int]) -> str:
    """Format sorted numbers as ranges, such as 2–5, 9."""
    spans: list[list[int]] = []
    for number in numbers:
        if spans and number == spans[-1][1] + 1:
            spans[-1][1] = number
        else:
            spans.append([number, number])
    ranges = [str(first) if first == last else f"{first}–{last}" for first, last in spans[:20]]
    return ", ".join(ranges) + (" …" if len(spans) > 20 else "")


def linked(result: dict[str, Any]) -> None:
    """Print the counts of linked, already linked and rejected rows, or the forecast of a dry run."""
    for name, title in (("wordings", _("consent text")), ("statuses", _("status"))):
        if not (wordings := result.get(name)):
            continue
        listed = table(title, _("rows"), _("accepted"))
        for wording in wordings:
            accepted = localized(_("yes")) if wording["accepted"] else localized(_("no"))
            listed.add_row(Text(wording["text"]), str(wording["count"]), accepted)
        out.print(listed)
    present = result["present"]
    rejected = len(result["refused"])
    if "would_link" in result:
        number = result["would_link"]
        message = _(
            t"{number} would be linked, {present} already linked, {rejected} rejected; nothing was changed"
        )
    else:
        number = len(result["linked"])
        message = _(t"{number} linked, {present} already linked, {rejected} rejected")
    if unchecked := len(result.get("unchecked", ())):
        message = _(t"{message}; {unchecked} not checked")
    out.print(message)


def not_linked(result: dict[str, Any]) -> None:
    """Print each rejected row to stderr, and a notice if reading the backlog is postponed."""
    for row in result["refused"]:
        location = localized(_(t"line {_line(row)}, policy"))
        if "sheet" in row:
            location = localized(
                _('sheet "{sheet}", {location}').format(sheet=row["sheet"], location=location)
            )
        rest = f": {location} {row['policy_number']}: {localized(Message.from_dict(row))}"
        err.print(Text.assemble((row["code"], "red"), rest))
    if unchecked := result.get("unchecked"):
        _not_checked(unchecked, dry_run="would_link" in result)
    if result["rounded"]:
        err.print(ROUNDED)
    if result["later"]:
        err.print(_(t"{result['later']}: the backlog will be read when the system is available"))
