"""The `medmost audit` command and its output."""

from collections import Counter
from pathlib import Path
from typing import Annotated

import typer

from medmost.features.daily_work.status.cli import EXCLUDED_STATES, print_skipped
from medmost.features.reconciliation.audit.report_text import LABELS
from medmost.features.reconciliation.audit.schemas import (
    LETTER,
    MAX_DISPLAYED_FINDINGS,
    REGISTRY_REMARKS,
    WRONG_COPIES,
    AuditNow,
    AuditResult,
    ComparedPeriods,
    Scope,
    ShowPeriod,
)
from medmost.terminal.execute import run_and_print
from medmost.terminal.formatting import at, display_name, table, translate
from medmost.terminal.options import Config, Json, Kind
from medmost.terminal.output import lang, localized, out
from medmost.translation import gettext as _
from medmost.translation import verbatim


def audit(
    *,
    config: Config = None,
    kind: Kind = None,
    repair: Annotated[bool, typer.Option("--repair", help="fix the differences")] = False,
    report: Annotated[
        Path | None, typer.Option("--report", help="write the report to an .html, .xlsx or .json file")
    ] = None,
    period: Annotated[
        int | None,
        typer.Option("--period", help="compare the audit results of this many days with the previous period"),
    ] = None,
    scope: Annotated[
        Scope,
        typer.Option(
            "--scope",
            help="full: all records; sliced: all records, in slices shared among the workers; "
            "nightly: recent changes and the next share of the other records",
        ),
    ] = "full",
    emias_restored_to: Annotated[
        str | None,
        typer.Option(
            "--emias-restored-to",
            metavar="TIME",
            help="the time of the backup from which the clinic's system was restored, such as "
            "2027-03-15T02:00; a missing visit that was booked later is then lost, not deleted",
        ),
    ] = None,
    json: Json = False,
) -> None:
    """Compare both systems by key and field.

    Exit with 1 if there are new differences, or if --repair leaves some.
    """
    target = str(report.resolve()) if report else None
    if period is not None:
        run_and_print(config, ShowPeriod(days=period, report=target, lang=lang()), json, print_period)
    request = AuditNow(
        kind=kind, repair=repair, report=target, lang=lang(), scope=scope, emias_restored_to=emias_restored_to
    )
    run_and_print(config, request, json, print_audit)


def print_period(result: ComparedPeriods) -> None:
    """Print the audit statistics of the current and the previous period side by side."""
    current = result.present
    previous = result.former
    rows = table("", _("current period"), _("previous"))
    labels = {
        "audits": localized(_("audits")),
        "objects": translate("Records", context="count"),
        "found": translate("Findings"),
        "repaired": translate("repaired"),
    }
    for name, label in labels.items():
        rows.add_row(label, str(getattr(current, name)), str(getattr(previous, name)))
    out.print(rows)
    for name, count in current.by_kind.items():
        out.print(f"  {display_name(name)}: {count}")


def _print_totals(result: AuditResult) -> None:
    """Print a table in which each record is in sync, known or new, and then the counts that it omits."""
    totals = table(
        translate("Data type"),
        translate("Records", context="count"),
        translate("In sync"),
        _("known differences"),
        _("new"),
    )
    has_others = any(row.get("other_findings") for row in result.totals)
    if has_others:
        totals.add_column(localized(_("Other findings")), style="bold red")
    overall = Counter[str]()
    for row in result.totals:
        counts = Counter({name: value for name, value in row.items() if isinstance(value, int)})
        overall += counts
        records = counts["objects"] - counts["foreign"] - counts["withheld"] - counts["moving"]
        in_sync = counts["level"] - counts["level_copies"]
        differing = records - in_sync
        new = min(differing, counts["findings"] - counts["other_findings"])
        others = [counts["other_findings"]] if has_others else []
        totals.add_row(*map(str, (row["title"], records, in_sync, differing - new, new, *others)))
    out.print(totals)
    notes = {
        "foreign": EXCLUDED_STATES["foreign"],
        "withheld": _(
            "Records not counted because they are withheld or their clinic is not connected: {count}"
        ),
        "unsent": EXCLUDED_STATES["unsent"],
        "moving": _("Records not counted because they changed during the audit: {count}"),
    }
    for name, note in notes.items():
        if overall[name]:
            out.print(note.format(count=overall[name]))


def print_audit(result: AuditResult) -> None:
    """Print the counts for each kind and the newly found differences."""
    _print_totals(result)
    print_skipped({kind: counts.skipped for kind, counts in result.kinds.items()})
    if result.lines:
        findings = table(
            translate("Data type"), _("difference"), translate("Record"), translate("fields"), _("repair")
        )
        for kind, what, key, fields, __, __, repair in result.lines:
            findings.add_row(kind, what, key, fields, repair)
        out.print(findings)
    if (omitted := len(result.findings) - len(result.lines)) > 0:
        out.print(_(t"{omitted} more: medmost audit --report FILE.html"))
    if released := result.repaired and result.repaired.released:
        out.print(_(t"Released from quarantine: {released}"))
    print_coverage(result)
    _print_repaired(result)
    print_repair_advice(result)
    if lost := sum(counts.lost_at_restore for counts in result.kinds.values()):
        out.print(_(t"Records lost in the restore: {lost}"))
    elif result.healthy:
        out.print(_("No new differences"))


def _print_repaired(result: AuditResult) -> None:
    """Print how many findings a repair has fixed. One that now awaits an operator is not among them."""
    summary = result.repaired
    if not (summary and result.findings):
        return
    total = len(result.findings)
    repaired = max(total - len(summary.left) - len(summary.pending) - summary.listed, 0)
    out.print(_(t"Repaired: {repaired} of {total}"))
    if summary.listed:
        out.print(_(t"Awaiting an operator: {summary.listed}, see medmost tasks"))
    for finding in summary.held[:MAX_DISPLAYED_FINDINGS]:
        reason = localized(LABELS[finding.plan.removeprefix("person ")])
        out.print(f"  {display_name(finding.kind)} {finding.key}: {reason}")


def print_coverage(result: AuditResult) -> None:
    """Print the omitted comparisons, and when the oldest slice of each partial audit was verified."""
    if result.connecting:
        out.print(LABELS["connecting"])
    for kind, counts in result.kinds.items():
        for remark in (LABELS[name] for name in REGISTRY_REMARKS if getattr(counts, name)):
            out.print(verbatim("{name}. {remark}").format(name=display_name(kind), remark=remark))
    for kind in result.partial:
        times = [part.verified_at for part in result.slices if part.kind == kind]
        if None in times:
            message = _("some slices have not been verified yet")
        else:
            oldest = at(min(filter(None, times)))
            message = _(t"the oldest slice was verified on {oldest}")
        name = display_name(kind)
        out.print(_(t"{name}: audited in part; {message}"))


def print_repair_advice(result: AuditResult) -> None:
    """Explain how the findings get fixed: by manual entry, by medmost at a later stage, or by a repair."""
    findings = result.findings
    if result.repaired:
        findings = [*result.repaired.left, *result.repaired.pending]
        if findings:
            message = _("Findings not repaired: {count}, of which still queued: {queued}")
            out.print(message.format(count=len(findings), queued=len(result.repaired.pending)), style="red")
    # Shadow mode withdraws wrong copies, so they do not wait for a later stage.
    in_shadow = {row.kind for row in result.unsent if row.stage == "shadow"}
    waiting = [item for item in findings if not (item.kind in in_shadow and item.what in WRONG_COPIES)]
    kinds = {finding.kind for finding in waiting}
    unsent = {row.kind: row for row in result.unsent if row.kind in kinds}
    manual = sum(finding.plan.startswith(("person enter_", "person correct")) for finding in findings)
    if manual:
        out.print(_(t"Double entry: staff must enter {manual} of them, see medmost entries list"))
    for row in unsent.values():
        out.print(
            _(
                t"{row.title}: writes are disabled in stage {row.stage}. The differences will be fixed when "
                t"writes are enabled, see medmost stage show"
            )
        )
    if letters := sum(finding.plan == LETTER for finding in findings):
        out.print(_(t"Documents that only REMD's operator can withdraw: {letters}"))
    repairable = len(findings) - manual - letters - sum(finding.kind in unsent for finding in waiting)
    has_lost = any(counts.lost_at_restore for counts in result.kinds.values())
    if has_lost and not result.repaired:
        out.print(_("To fix them, repeat this command with --repair"))
    elif repairable and not result.repaired:
        out.print(_("To fix them: medmost audit --repair"))
