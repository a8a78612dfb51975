"""The `medmost check` command, which checks both systems and can write a report for an access application."""

from collections import Counter
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from medmost import __version__
from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.setup.checks.schemas import CheckedSystems, CheckFinding, CheckSystems
from medmost.terminal.config import load_command_config
from medmost.terminal.execute import finish, perform
from medmost.terminal.options import Config, Json
from medmost.terminal.output import lang, localized, out, print_wrapped
from medmost.terminal.responses import typed
from medmost.translation import Message
from medmost.translation import gettext as _

_ANSWERS = ("MM-CHECK-BOOKING", "MM-CHECK-DOCUMENTS", "MM-CHECK-DOCTORS")
"""The findings that say whether a citizen can book and a result can be sent. They are always printed."""


def check(
    config: Config = None,
    report: Annotated[
        Path | None,
        typer.Option("--report", help="write an .html or .json report for the access application"),
    ] = None,
    json: Json = False,
    *,
    show_all: Annotated[
        bool, typer.Option("--all", help="also print the checks that passed and the unused fields")
    ] = False,
) -> None:
    """Check the connection to both systems and suggest fixes.

    The checks cover connectivity, signatures, tokens and sample records. Exit with 1 if one fails.
    """
    from medmost.features.setup.checks.report import check_report_target, write_check_report

    if report is not None:
        check_report_target(report)
    code, result = perform(config, CheckSystems())
    if report is not None:
        write_check_report(result, _installation_details(config), report, lang())
        result = result | {"report": str(report)}
    finish(
        (code, result),
        json,
        typed(CheckedSystems, lambda response: print_findings(response, report, show_all=show_all)),
    )


def _installation_details(config: Path | None) -> dict[str, str]:
    """Return the installation details for the report header. They contain no secrets."""
    settings = load_command_config(config)
    details = {
        "when": f"{datetime.now().astimezone():%d.%m.%Y %H:%M %z}",
        "where": settings.environment.name,
        "version": __version__,
    }
    for side, system in ((Side.GOSUSLUGI, settings.systems.gosuslugi), (Side.EMIAS, settings.systems.emias)):
        details |= {
            f"address_{side.value}": system.base_url,
            f"title_{side.value}": localized(SYSTEM_NAMES[side]),
        }
    return details


def print_findings(result: CheckedSystems, report: Path | None = None, *, show_all: bool = False) -> None:
    """Print the problems and warnings, each recommended action once, and a summary line."""
    marks = {"ok": ("✓", "green"), "warning": ("!", "yellow"), "problem": ("✗", "red")}
    by_action: dict[str, list[CheckFinding]] = {}
    findings = [finding for finding in result.findings if show_all or not finding.minor]
    for finding in findings:
        if show_all or finding.red or finding.severity != "ok" or finding.code in _ANSWERS:
            action = localized(Message(finding.todo_ru, finding.todo_en)) if finding.todo_ru else ""
            by_action.setdefault(action, []).append(finding)
    for action in sorted(by_action, key=bool, reverse=True):
        for finding in by_action[action]:
            mark, color = marks[finding.severity]
            message = f"{finding.code} {localized(Message.of(finding))}"
            print_wrapped(f"{mark} ", message, prefix_style=color, style="bold red" if finding.red else "")
        if action:
            print_wrapped("    ", action)
        for line in (line for finding in by_action[action] for line in finding.lines):
            out.print(line, soft_wrap=True)
    counts = Counter(finding.severity for finding in findings)
    summary = _("Checks passed: {passed}, warnings: {warnings}, problems: {problems}")
    print_wrapped(
        "",
        localized(
            summary.format(passed=counts["ok"], warnings=counts["warning"], problems=counts["problem"])
        ),
    )
    if hidden := len(result.findings) - len(findings):
        out.print(_(t"Notes about unused fields: {hidden} (medmost check --all)"))
    if report:
        out.print(_(t"Report: {report}"))
