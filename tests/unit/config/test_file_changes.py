"""Commands name the configuration files that the running service has not loaded."""

import asyncio
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import typer

from medmost.cli.main import config_show
from medmost.cli.quick_status import quick_status
from medmost.config import Config, load_config
from medmost.config.file_changes import changed_files, load_with_digests
from medmost.domain.errors import Fatal
from medmost.features.rollout.stages.schemas import ShowStages
from medmost.server.control_socket import serve_control
from medmost.terminal.execute import perform
from support.config_files import ENVIRON, write_config
from support.console.server import console_env


def append(path: Path, text: str = "\n") -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(text)


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Config:
    monkeypatch.setenv("HOOK", ENVIRON["HOOK"])
    write_config(tmp_path)
    append(tmp_path / "kinds/visit.yaml", "extends: visit\n")
    return load_with_digests(tmp_path, partial(load_config, tmp_path, ENVIRON))


def test_edited_added_and_removed_files_are_named(config: Config) -> None:
    names = ["medmost.toml", "systems.toml", "systems/emias.yaml", "systems/emias/kinds/policy.yaml"]
    names += ["templates/request.xml", "documents/1/edition.yaml"]
    names += ["kinds/crosswalks/post.csv", "kinds/crosswalks/sex.XLSX"]
    for name in names:
        append(config.folder / name)
    (config.folder / "kinds/visit.yaml").unlink()
    assert changed_files(config) == sorted([*names, "kinds/visit.yaml"])


def test_other_files_need_no_restart(config: Config) -> None:
    for name in ("secrets/token", "templates/consent.yaml", "systems/draft.yaml", "kinds/visit.yaml~"):
        append(config.folder / name)
    append(config.folder / "kinds/crosswalks/~$post.xlsx")
    (config.folder / "medmost.toml").touch()
    assert changed_files(config) == []


async def test_commands_warn_on_stderr(config: Config, capsys: pytest.CaptureFixture[str]) -> None:
    async def operate(name: str, *_: Any) -> tuple[int, Any]:
        if name != "status":
            raise Fatal("MM-NTF-NOBODY", "нет получателей", "no recipients")
        return 0, {}

    def count_warnings() -> int:
        assert quick_status(["status", "--json", f"--config={config.folder}"]) == 0
        config_show(config.folder)
        with pytest.raises(typer.Exit):
            perform(config.folder, ShowStages())
        return capsys.readouterr().err.count("medmost.toml изменён")

    async with serve_control(config.folder, operate, partial(changed_files, config)):
        assert await asyncio.to_thread(count_warnings) == 0
        append(config.folder / "medmost.toml")
        assert await asyncio.to_thread(count_warnings) == 3


async def test_check_names_the_files_that_it_has_not_checked(config: Config) -> None:
    async with console_env(config.folder, file_digests=config.file_digests) as env:
        append(config.folder / "kinds/visit.yaml")
        _, report = await env.operate("check")
    (finding,) = [finding for finding in report["findings"] if finding["code"] == "MM-CHECK-RESTART"]
    assert (finding["severity"], finding["en"].split()[-1]) == ("warning", "kinds/visit.yaml")
