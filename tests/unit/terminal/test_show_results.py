"""Tests that commands print tables and messages to a terminal, and JSON to a pipe."""

import sys
from typing import Any

import msgspec
import pytest
import typer

from medmost.features.daily_work.safety_stops.cli import print_safety_stops
from medmost.features.daily_work.safety_stops.schemas import SafetyStop
from medmost.features.daily_work.status import cli as show
from medmost.features.daily_work.status.cli import print_status
from medmost.features.daily_work.status.schemas import KindStatus, Status, SystemStatus
from medmost.features.records.pairs.cli import print_review_list
from medmost.features.records.pairs.schemas import InvalidField, PairSummary
from medmost.features.rollout.stages.cli import print_stage_change
from medmost.features.setup.checks.cli import print_findings
from medmost.features.setup.checks.schemas import CheckedSystems, CheckFinding
from medmost.terminal import output, results
from medmost.terminal.execute import finish
from medmost.terminal.responses import typed
from support.responses import response

COUNTS = ("pairs", "level", "behind", *show.REVIEW_STATES, *show.EXCLUDED_STATES)
PAIR = response(
    PairSummary,
    pair=17,
    kind="policy",
    kind_title={"ru": "Полис", "en": "Policy"},
    key="77******9726",
    state="invalid",
    problems=[
        response(InvalidField, field="birth_date", title={"ru": "Дата рождения", "en": "Date of birth"})
    ],
)


def test_waiting_records_are_printed_with_titles(capsys: pytest.CaptureFixture[str]) -> None:
    print_review_list([PAIR])
    printed = capsys.readouterr().out
    assert "Полис" in printed
    assert "Дата рождения" in printed
    assert "P-17" in printed
    assert "birth_date" not in printed


def test_action_result_is_printed_as_a_message(capsys: pytest.CaptureFixture[str]) -> None:
    results.print_confirmation({"paused": ["visit", "result"]})
    assert capsys.readouterr().out == "Приостановлено: Записи на приём, Результаты исследований\n"


@pytest.mark.parametrize(
    ("terminal", "json", "prefix"), [(True, False, "Прио"), (True, True, "{"), (False, False, "{")]
)
def test_piped_output_is_json(
    terminal: bool, json: bool, prefix: str, capsys: pytest.CaptureFixture[str], monkeypatch: Any
) -> None:
    monkeypatch.setattr(sys.stdout, "isatty", lambda: terminal)
    with pytest.raises(typer.Exit):
        finish((0, {"paused": ["visit"]}), json, at_terminal=results.print_confirmation)
    assert capsys.readouterr().out.startswith(prefix)


def test_narrow_terminal_does_not_truncate_numbers(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(output.out, "width", 80)
    numbers = dict.fromkeys(COUNTS, 1234567) | dict.fromkeys(show.EXCLUDED_STATES, 0) | {"stage": "full"}
    print_status(response(Status, kinds={"organization": response(KindStatus, **numbers)}))
    assert capsys.readouterr().out.count("1234567") == len(COUNTS) - len(show.EXCLUDED_STATES)


def test_status_lists_pauses_and_safety_stops(capsys: pytest.CaptureFixture[str]) -> None:
    systems = {name: response(SystemStatus, paused=name == "emias") for name in ("gosuslugi", "emias")}
    kinds = {name: response(KindStatus, stage="full", paused=name == "visit") for name in ("policy", "visit")}
    stop = response(SafetyStop, code="MM-BRAKE-DELETE", system="emias", kind="policy")
    print_status(response(Status, systems=systems, kinds=kinds, brakes=[stop]))
    printed = capsys.readouterr().out
    assert "в очереди: ЕМИАС, Записи на приём." in printed
    assert "MM-BRAKE-DELETE: Полисы → ЕМИАС." in printed


@pytest.mark.parametrize(("limit", "warns"), [(2, True), (3, False), (None, False)])
def test_possibly_truncated_list_prints_a_warning(
    capsys: pytest.CaptureFixture[str], limit: int | None, warns: bool
) -> None:
    with pytest.raises(typer.Exit):
        finish((0, [1, 2]), json=True, limit=limit)
    printed = capsys.readouterr()
    assert ("Показаны первые 2" in printed.err) is warns
    assert "Показаны" not in printed.out


def test_safety_stop_is_printed_in_words_and_moscow_time(capsys: pytest.CaptureFixture[str]) -> None:
    stop = {"id": 1, "code": "MM-BRAKE-DELETES", "system": "emias", "kind": "policy"}
    print_safety_stops([SafetyStop(**stop, since="2026-12-25T18:47:14Z", why="deletes:45/20")])
    printed = capsys.readouterr().out
    assert "25.12.2026 21:47" in printed
    assert "45 при пороге 20" in printed


def test_findings_are_marked_and_wrapped_between_words(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(output.out, "width", 40)
    text = " ".join(["сертификат"] * 9)
    findings = [response(CheckFinding, code="MM-X", severity=level, ru=text) for level in ("ok", "problem")]
    print_findings(response(CheckedSystems, findings=findings), show_all=True)
    printed = capsys.readouterr().out
    assert max(map(len, printed.splitlines())) <= 40
    assert printed.split()[:-7] == f"✓ MM-X {text} ✗ MM-X {text}".split()


def test_proposed_stage_names_the_next_command(capsys: pytest.CaptureFixture[str]) -> None:
    print_stage_change(
        {"policy": "shadow", "proposed": "full", "by": "anna", "next": "medmost stage approve"}
    )
    assert "(full). Другой пользователь должен выполнить: medmost stage approve" in capsys.readouterr().out


def test_response_with_another_schema_is_printed_as_json(capsys: pytest.CaptureFixture[str]) -> None:
    typed(list[SafetyStop], print_safety_stops)([{"id": 1}])
    assert msgspec.json.decode(capsys.readouterr().out) == [{"id": 1}]


def test_status_explains_the_records_outside_its_table(capsys: pytest.CaptureFixture[str]) -> None:
    kind = response(KindStatus, stage="full", pairs=12, level=10, invalid=1, foreign=1)
    print_status(response(Status, kinds={"result": kind}))
    printed = capsys.readouterr().out
    assert "10 из 11" in printed
    assert "нет в системе-источнике: 1" in printed
