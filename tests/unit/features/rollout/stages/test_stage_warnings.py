"""Users are told what a trial needs from them."""

import json
import re
from pathlib import Path

import pytest
import typer
from msgspec.structs import replace

from medmost.config import load_config
from medmost.config.defaults import write_defaults
from medmost.features.rollout.stages import cli
from support import config_files
from support.config_files import ENVIRON, write_config
from support.console.server import console_env
from support.memory.double_entry import DEMO, clerks


@pytest.mark.parametrize(
    ("result", "warning"),
    [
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
