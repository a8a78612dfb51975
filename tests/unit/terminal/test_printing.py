"""Tests that commands print text verbatim, even if a name, address or message looks like markup."""

import pytest

from medmost.domain.errors import Fatal
from medmost.features.citizens.links.cli import print_links
from medmost.features.citizens.links.schemas import Link
from medmost.features.daily_work.notifications import cli as notices
from medmost.features.daily_work.notifications.schemas import Taken
from medmost.features.daily_work.safety_stops import cli as safety_stops
from medmost.features.daily_work.safety_stops.schemas import SafetyStop
from medmost.features.daily_work.status import cli as show
from medmost.features.daily_work.status.cli import print_status, print_synced
from medmost.features.daily_work.status.schemas import KindStatus, Status, SyncResult
from medmost.features.rollout.mappings import diff_cli
from medmost.features.rollout.mappings.schemas import DriftReport
from medmost.features.setup.checks.cli import print_findings
from medmost.features.setup.checks.schemas import CheckedSystems, CheckFinding
from medmost.terminal import formatting
from medmost.terminal.output import out, print_error
from support.responses import response

COUNTS = ("pairs", "level", "behind", *show.REVIEW_STATES, *show.EXCLUDED_STATES)
TEXTS = [
    "[/2025]",
    "список [red].csv",
    "f [/]",
    "[bold]",
    "a\\[b]",
    "url[5,5]",
    ":warning:",
    "[link=x]y[/link]",
]


@pytest.mark.parametrize("text", TEXTS)
@pytest.mark.parametrize("lang", ["ru", "en"])
def test_error_is_printed_verbatim(
    text: str, lang: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", lang)
    error = Fatal("MM-CFG-VALUE", f"значение {text} не подходит", f"the value {text} does not fit")
    print_error(error)
    assert capsys.readouterr().err == f"{error.text(lang)}\n"


@pytest.mark.parametrize("text", TEXTS)
def test_results_are_printed_verbatim(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    safety_stop = response(SafetyStop, code=next(iter(safety_stops.REASONS)), system="emias", why=text)
    finding = response(CheckFinding, severity="problem", ru=text, en=text)
    printers = [
        lambda: print_findings(response(CheckedSystems, findings=[finding])),
        lambda: print_synced(response(SyncResult, errors={"policy emias": text})),
        lambda: print_links([response(Link, state="active", oid=text)]),
        lambda: notices.print_test_results([response(Taken, name=text)]),
        lambda: diff_cli.show_drift(response(DriftReport, patches={"policy": text})),
        lambda: safety_stops.print_safety_stops([safety_stop]),
    ]
    for printer in printers:
        printer()
        printed = capsys.readouterr()
        assert text in printed.out + printed.err


def test_piped_tables_are_not_truncated(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    kind = dict.fromkeys(COUNTS, 1_234_567_890) | dict.fromkeys(show.EXCLUDED_STATES, 0) | {"stage": "full"}
    print_status(response(Status, kinds={"a_kind_with_a_long_name": response(KindStatus, **kind)}))
    printed = capsys.readouterr().out
    assert printed.count("1234567890") == len(COUNTS) - len(show.EXCLUDED_STATES)
    assert "a_kind_with_a_long_name" in printed


@pytest.mark.parametrize("text", [*TEXTS, "", "Зои\u0306", "漢", "two\nlines", "a\tb", "\a"])
def test_long_table_is_piped_like_a_short_one(text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    rows = formatting.table("name", "number")
    rows.add_row(text, "1")
    rows.add_row("Иванова", "")
    printed = []
    for limit in (2, 1):
        monkeypatch.setattr(formatting, "MAX_WRAPPED_ROWS", limit)
        with out.capture() as capture:
            out.print(rows)
        printed.append(capture.get())
    assert printed[0] == printed[1] != ""
