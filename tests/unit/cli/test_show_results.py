"""Tests that commands print tables and messages to a terminal, and JSON to a pipe."""

from __future__ import annotations

import sys
from typing import Any

import pytest
import typer

from medmost.features.pairs.cli import print_review_list
from medmost.features.status import cli as show
from medmost.features.status.cli import print_status_plain
from medmost.terminal import output, results
from medmost.terminal.execute import finish

PAIR = {
    "pair": 17,
    "kind": "policy",
    "kind_title": {"ru": "Полис", "en": "Policy"},
    "key": "77******9726",
    "state": "invalid",
    "hold": None,
    "refused": None,
    "problems": [
        {"side": "emias", "field": "birth_date", "title": {"ru": "Дата рождения", "en": "Date of birth"}}
    ],
}


def test_waiting_records_are_printed_with_titles(capsys: pytest.CaptureFixture[str]) -> None:
    print_review_list([PAIR])
    printed = capsys.readouterr().out
    assert "Полис" in printed
    assert "Дата рождения" in printed
    assert "birth_date" not in printed


def test_action_result_is_printed_as_a_message(capsys: pytest.CaptureFixture[str]) -> None:
    results.print_confirmation({"paused": ["visit", "result"]})
    assert capsys.readouterr().out == "Приостановлено: Записи на приём, Результаты исследований\n"


@pytest.mark.parametrize(
    ("terminal", "json", "begins"), [(True, False, "Прио"), (True, True, "{"), (False, False, "{")]
)
def test_piped_output_is_json(
    terminal: bool, json: bool, begins: str, capsys: pytest.CaptureFixture[str], monkeypatch: Any
) -> None:
    monkeypatch.setattr(sys.stdout, "isatty", lambda: terminal)
    with pytest.raises(typer.Exit):
        finish((0, {"paused": ["visit"]}), json, at_terminal=results.print_confirmation)
    assert capsys.readouterr().out.startswith(begins)


def test_narrow_terminal_does_not_truncate_numbers(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(output.out, "width", 80)
    numbers = dict.fromkeys(show.COLUMNS, 1234567) | {"stage": "full"}
    print_status_plain({"systems": {}, "kinds": {"organization": numbers}, "deliveries": {}})
    assert capsys.readouterr().out.count("1234567") == len(show.COLUMNS) - 1


def test_status_lists_pauses_and_safety_stops(capsys: pytest.CaptureFixture[str]) -> None:
    numbers = dict.fromkeys(show.COLUMNS, 0) | {"stage": "full"}
    system = {"reachable": True, "token_seconds": None}
    stop = {"code": "MM-BRAKE-DELETE", "system": "emias", "kind": "policy"}
    print_status_plain(
        {
            "systems": {"gosuslugi": system, "emias": system | {"paused": True}},
            "kinds": {"policy": numbers, "visit": numbers | {"paused": True}},
            "deliveries": {},
            "brakes": [stop],
        }
    )
    printed = capsys.readouterr().out
    assert "копятся: emias, visit\n" in printed
    assert "MM-BRAKE-DELETE policy → emias\n" in printed


@pytest.mark.parametrize(("limit", "told"), [(2, True), (3, False), (None, False)])
def test_possibly_truncated_list_prints_a_warning(
    capsys: pytest.CaptureFixture[str], limit: int | None, told: bool
) -> None:
    with pytest.raises(typer.Exit):
        finish((0, [1, 2]), json=True, limit=limit)
    printed = capsys.readouterr()
    assert ("Показаны первые 2" in printed.err) is told
    assert "Показаны" not in printed.out
