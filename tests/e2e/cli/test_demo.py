"""Test of the demo's start screen and its showcase citizen, whose records appear after linking."""

from __future__ import annotations

import asyncio
import os
import re
import signal
import sys
import time
from pathlib import Path

import pytest
from tools.ports import free_port

from stand.http_browser import Visitor, new_session

pytestmark = pytest.mark.slow
STARTUP_TIMEOUT_SECONDS = 120.0
EMPTY_SECTIONS = ("Предстоящих записей нет.", "Записей нет.", "Результатов нет.", "Прививок нет.")


async def test_showcase_citizen_sees_records_only_after_linking(tmp_path: Path) -> None:
    ports = [free_port() for _ in range(3)]
    environ = {
        **os.environ,
        "DEMO_PORTS": ",".join(map(str, ports)),
        "MEDMOST_LANG": "en",
        "PYTHONUNBUFFERED": "1",
    }
    command = ["-m", "medmost", "demo", "--people", "20", "--life", "0", "--folder", str(tmp_path / "demo")]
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
        assert f"Web console: http://127.0.0.1:{ports[0]}/" in output
        assert re.findall(r"^  (\d)\. ", output, re.MULTILINE) == ["1", "2", "3"]
        assert "MEDMOST_LANG=ru medmost demo" in output
        staff, showcase = re.findall(r"(\S+) / Demo-", output)
        assert staff == "operator"
        linked = re.findall(r"(moskvich\d+) /", (tmp_path / "demo" / "logins.txt").read_text())[0]
        await portal_page(ports[1], linked, "/cabinet", until="ЕМИАС подключён")
        await portal_page(ports[1], showcase, "/cabinet", until="Подключить ЕМИАС")
        health = await portal_page(ports[1], showcase, "/cabinet/health")
        assert [text for text in EMPTY_SECTIONS if text not in health] == []
        await link_policy(ports[0], ports[1], showcase)
        await portal_page(ports[1], showcase, "/cabinet/health", until="Дата Инфекция Доза Вакцина")
    finally:
        demo.send_signal(signal.SIGINT)
        await demo.communicate()
    assert demo.returncode == 0


async def link_policy(console_port: int, portal_port: int, login: str) -> None:
    """Sign in through ESIA on the citizen's page and accept the consent."""
    async with new_session() as session:
        await Visitor(f"http://127.0.0.1:{portal_port}", session).enter(login)
        console = Visitor(f"http://127.0.0.1:{console_port}", session)
        await session.put(f"http://127.0.0.1:{portal_port}/stand/esia", json={"auto_login": login})
        await console.open("/link/login")
        consent = await console.open("/link/consent?at=0")
        assert (await console.send(consent, "/link/consent", agreed="yes")).status == 200


async def portal_page(port: int, login: str, path: str, until: str = "") -> str:
    """Sign in and return the text of a page of the personal account, once it contains `until`."""
    deadline = time.monotonic() + 60
    async with new_session() as session:
        visitor = Visitor(f"http://127.0.0.1:{port}", session)
        await visitor.enter(login)
        while until not in (text := (await visitor.open(path)).text):
            assert time.monotonic() < deadline, text
            await asyncio.sleep(0.2)
    return text
