"""Test of the citizen accounts that `make demo` prints.

One account is not yet connected to EMIAS, and the Gosuslugi personal account displays the state of each.
"""

from __future__ import annotations

import asyncio
import os
import re
import signal
import sys
import time
from pathlib import Path

import pytest

from stand.visiting import Visitor, new_session
from support.ports import free_port

pytestmark = pytest.mark.slow
STARTUP_TIMEOUT_SECONDS = 120.0


async def test_demo_prints_connected_and_unconnected_citizen(tmp_path: Path) -> None:
    ports = [free_port() for _ in range(3)]
    environ = {
        **os.environ,
        "DEMO_PORTS": ",".join(map(str, ports)),
        "MEDMOST_LANG": "en",
        "PYTHONUNBUFFERED": "1",
    }
    command = ["-m", "medmost_demo.demo", "--people", "20", "--life", "0", "--folder", str(tmp_path / "demo")]
    demo = await asyncio.create_subprocess_exec(
        sys.executable,
        *command,
        env=environ,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    assert demo.stdout is not None
    output = ""
    try:
        async with asyncio.timeout(STARTUP_TIMEOUT_SECONDS):
            while "Ctrl-C" not in output:
                line = await demo.stdout.readline()
                assert line, output
                output += line.decode()
        [connected] = re.findall(r"Cabinet logins: (\S+) /", output)
        [unconnected] = re.findall(r"EMIAS not yet connected: (\S+) /", output)
        assert "ЕМИАС подключён" in await account_page(ports[1], connected, until="ЕМИАС подключён")
        assert "Подключить ЕМИАС" in await account_page(ports[1], unconnected)
    finally:
        demo.send_signal(signal.SIGINT)
        await demo.communicate()
    assert demo.returncode == 0


async def account_page(port: int, login: str, until: str = "") -> str:
    """Sign in and return the home page of the personal account, once it contains the text `until`."""
    deadline = time.monotonic() + 30
    async with new_session() as session:
        visitor = Visitor(f"http://127.0.0.1:{port}", session)
        text = (await visitor.enter(login)).text
        while until not in text:
            assert time.monotonic() < deadline, text
            await asyncio.sleep(0.2)
            text = (await visitor.open("/cabinet")).text
    return text
