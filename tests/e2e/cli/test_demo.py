"""`make demo` leaves one printed citizen unconnected, and the cabinet knows who is connected."""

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
STARTS = 120.0


async def test_one_printed_citizen_can_still_connect_emias(tmp_path: Path) -> None:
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
    printed = ""
    try:
        async with asyncio.timeout(STARTS):
            while "Ctrl-C" not in printed:
                line = await demo.stdout.readline()
                assert line, printed
                printed += line.decode()
        [connected] = re.findall(r"Cabinet logins: (\S+) /", printed)
        [newcomer] = re.findall(r"EMIAS not yet connected: (\S+) /", printed)
        assert "ЕМИАС подключён" in await cabinet(ports[1], connected, until="ЕМИАС подключён")
        assert "Подключить ЕМИАС" in await cabinet(ports[1], newcomer)
    finally:
        demo.send_signal(signal.SIGINT)
        await demo.communicate()
    assert demo.returncode == 0


async def cabinet(port: int, login: str, until: str = "") -> str:
    """The cabinet's first page, once it says this."""
    deadline = time.monotonic() + 30
    async with new_session() as session:
        visitor = Visitor(f"http://127.0.0.1:{port}", session)
        text = (await visitor.enter(login)).text
        while until not in text:
            assert time.monotonic() < deadline, text
            await asyncio.sleep(0.2)
            text = (await visitor.open("/cabinet")).text
    return text
