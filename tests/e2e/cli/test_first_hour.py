"""Run the commands of the quick start, docs/*/index.md, with only the ports and directory changed."""

import asyncio
import os
import signal
from contextlib import suppress
from pathlib import Path

import pytest
from tools.ports import free_port

from support.documented_commands import shell_blocks
from support.documented_output import assert_start_screen
from support.e2e.guides import read_guide, run_shell
from support.e2e.processes import until
from support.paths import ROOT

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _outside_make(monkeypatch: pytest.MonkeyPatch) -> None:
    """Remove the options and variables of `make test`, which the guide's `make demo` would inherit."""
    for name in ("MAKEFLAGS", "MFLAGS", "MAKEOVERRIDES", "MAKELEVEL", "ARGS"):
        monkeypatch.delenv(name, raising=False)


async def test_demo_output_matches_guide(tmp_path: Path) -> None:
    start, *_ = shell_blocks(read_guide("index", "ru"))
    console, gosuslugi, emias = (free_port() for _ in range(3))
    environ = os.environ | {
        "DEMO_PORTS": f"{console},{gosuslugi},{emias}",
        "ARGS": f"--folder {tmp_path / 'demo'} --people 20 --life 0",
        "PYTHONUNBUFFERED": "1",
    }
    log = tmp_path / "demo.log"
    with log.open("wb") as out:
        demo = await asyncio.create_subprocess_exec(
            "bash", "-euc", start, cwd=ROOT, env=environ, stdout=out, stderr=out, start_new_session=True
        )
    try:

        async def read_banner() -> str | None:
            assert demo.returncode is None, log.read_text()
            text = log.read_text()
            return text if "Ctrl-C" in text else None

        lines = await until(read_banner, "the addresses", 120)
        assert_start_screen(read_guide("index", "ru"), lines)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(demo.pid, signal.SIGINT)
        await asyncio.wait_for(demo.wait(), 30)


async def test_single_run_synchronizes_both_systems(tmp_path: Path) -> None:
    script = shell_blocks(read_guide("index"))[-1].replace('ARGS="', f'ARGS="--folder {tmp_path / "demo"} ')
    ports = ",".join(str(free_port()) for _ in range(3))
    code, output = await run_shell(script, ROOT, os.environ | {"DEMO_PORTS": ports}, 280)
    assert code == 0, output
    linked_percent = int(output.partition("подключено ")[2].partition(" %")[0])
    assert linked_percent >= 60, output
    assert "{" not in output, "the output contains a raw log record or an unformatted message"
