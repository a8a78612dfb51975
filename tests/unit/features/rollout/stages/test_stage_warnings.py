"""Users are asked what to withhold, and are told what a trial needs from them."""

from __future__ import annotations

import json
import re
import tomllib
from pathlib import Path

import pytest
import typer
from msgspec.structs import replace

from medmost.config import describe, load_config
from medmost.config.defaults import write_defaults
from medmost.features.rollout.stages import cli
from support import config_files
from support.config_files import ENVIRON, write_config
from support.console.server import console_env
from support.memory.double_entry import DEMO, clerks
from support.paths import ROOT


@pytest.mark.parametrize(("value", "warns"), [(None, True), ("[]", False), ("A26.06.049", False)])
async def test_only_an_unset_list_warns(tmp_path: Path, value: str | None, warns: bool) -> None:
    write_config(tmp_path)
    config = load_config(tmp_path, ENVIRON | ({"MEDMOST_LEGAL__IN_PERSON_SERVICES": value} if value else {}))
    assert isinstance(describe(config)["legal"]["in_person_services"], list)
    async with console_env(tmp_path, legal=config.legal) as env, env.browser("senior") as client:
        _, report = await env.operate("check")
        found = [row["severity"] for row in report["findings"] if row["code"] == "MM-CHECK-WITHHOLD"]
        assert found == ["warning"] * warns
        await env.operate("stage.set", kind="result", stage="observe")
        assert b"in_person_services" not in (await client.request("GET", "/stages"))[1]
        _, proposal = await env.operate("stage.set", kind="result", stage="full")
        assert "proposed" in proposal
        assert ("in_person_services" in proposal.get("warning_en", "")) is warns
        assert (b"in_person_services" in (await client.request("GET", "/stages"))[1]) is warns


@pytest.mark.parametrize(
    ("result", "warning"),
    [
        ({"result": "observe", "proposed": "full"}, "in_person_services"),
        ({"result": "roll-out:1"}, "in_person_services"),
        ({"visit": "double-entry"}, "больше не передаются"),
        ({"visit": "roll-out:5"}, "только часть"),
        ({"visit": "observe"}, "не попадут в ЕМИАС"),
        ({"visit": "stopped"}, "не попадут в ЕМИАС"),
        ({"visit": "observe", "proposed": "full"}, ""),
        ({"result": "shadow", "visit": "full"}, ""),
    ],
)
def test_stage_change_warns_without_changing_its_result(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    result: dict[str, str],
    warning: str,
) -> None:
    write_config(tmp_path)
    monkeypatch.setenv("HOOK", ENVIRON["HOOK"])
    monkeypatch.setattr(cli, "perform", lambda *_: (0, result))
    with pytest.raises(typer.Exit) as stopped:
        cli.stage_set("all", "full", tmp_path, json=True)
    printed = capsys.readouterr()
    assert (stopped.value.exit_code, json.loads(printed.out)) == (0, result)
    assert warning in printed.err if warning else not printed.err


async def test_waiting_bookings_are_reported_while_slots_are_published(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        for kind, warns in (("visit", True), ("slot", False)):
            await env.operate("stage.set", kind=kind, stage="observe")
            _, states = await env.operate("stage.show")
            assert ("can still book" in str(states["visit"])) is warns


def test_warning_of_the_service_is_printed_on_stderr(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    result = {"result": "observe", "proposed": "full"}
    monkeypatch.setattr(cli, "perform", lambda *_: (0, result | {"warning_ru": "ВИЧ", "warning_en": "HIV"}))
    with pytest.raises(typer.Exit):
        cli.stage_set("result", "full", tmp_path, json=True)
    printed = capsys.readouterr()
    assert (json.loads(printed.out), printed.err.strip()) == (result, "ВИЧ")


def test_init_and_the_manual_have_the_same_example(tmp_path: Path) -> None:
    write_defaults(tmp_path)
    settings = (tmp_path / "medmost.toml").read_text()
    assert "in_person_services" not in tomllib.loads(settings)["legal"]
    manuals = [(ROOT / "docs" / lang / "going-live.md").read_text() for lang in ("en", "ru")]
    init, english, russian = (
        tomllib.loads(re.findall(r"in_person_services = \[\n[^]]+]", text)[0])["in_person_services"]
        for text in (settings.replace("\n# ", "\n"), *manuals)
    )
    assert init == english == russian
    assert {"A26.06.048", "A26.06.049"} <= set(init)


async def test_gate_starts_with_the_remaining_work(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    async with clerks(tmp_path, replace(DEMO, thresholds={"cover": 1}, critical=("sex", "phone"))) as staff:
        await staff.stage("policy", "double-entry")
        await staff.enter_in_both("policy")
        gate = await staff.gate("policy")
    cli.print_gates([gate])
    printed = capsys.readouterr().out
    assert "Not ready: 49 more comparisons and an audit" in printed.splitlines()[0]
    assert "✗ created in EMIAS" in printed
    assert printed.count("field's error rate") == 1
    assert not re.search("✓|e-value|->", printed)
    cli.print_gates([gate], show_all=True)
    assert "✓" in capsys.readouterr().out


@pytest.mark.parametrize(("days", "is_slow"), [(1, False), (2, True)])
async def test_gate_names_the_alternatives_to_a_long_trial(tmp_path, monkeypatch, capsys, days, is_slow):
    monkeypatch.setenv("MEDMOST_LANG", "en")
    async with clerks(tmp_path) as staff:
        await staff.stage("policy", "double-entry")
        await staff.enter_in_both("policy")
        staff.env.context.clock.ahead += days * 86400 - 600
        cli.print_gates([await staff.gate("policy")])
    printed = " ".join(capsys.readouterr().out.split())
    assert f"days left: {49 * days}" in printed
    assert ("lower gate.thresholds" in printed) == is_slow


@pytest.mark.parametrize(
    ("appended", "profile"),
    [("", "clinic"), ("[gate]\ngrace = 5", "clinic"), ('[gate]\nprofile = "production"', "production")],
)
def test_init_selects_the_clinic_profile_and_allows_a_gate_table(tmp_path, appended, profile):
    folder = config_files.write_config(tmp_path / "old")
    assert load_config(folder, config_files.ENVIRON).gate.profile == "production"
    settings = write_defaults(tmp_path / "new")[0].read_text().replace('"test"', '"stand"')
    (folder / "medmost.toml").write_text(settings + appended)
    assert load_config(folder, config_files.ENVIRON).gate.profile == profile
