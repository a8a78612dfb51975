"""Test of the demo's start screen and its showcase citizen, whose records appear after linking."""

import asyncio
import os
import re
import signal
import time
from pathlib import Path

import pytest
from tools.ports import free_port

from stand.http_browser import Visitor, new_session
from support.documented_output import assert_start_screen
from support.e2e.guides import read_guide
from support.e2e.processes import Process, until

pytestmark = pytest.mark.slow
STARTUP_TIMEOUT_SECONDS = 120.0
EMPTY_SECTIONS = ("Предстоящих записей нет.", "Записей нет.", "Результатов нет.", "Прививок нет.")


@pytest.mark.smoke
async def test_showcase_citizen_sees_records_only_after_linking(tmp_path: Path) -> None:
    ports = [free_port() for _ in range(3)]
    environ = {
        **os.environ,
        "DEMO_PORTS": ",".join(map(str, ports)),
        "MEDMOST_LANG": "en",
        "OPENSSL_ENGINES": str(tmp_path),  # as on a machine without the GOST engine
        "PYTHONUNBUFFERED": "1",
    }
    arguments = ["demo", "--people", "20", "--life", "0", "--folder", str(tmp_path / "demo")]
    demo = Process("demo", ["medmost.cli.start", *arguments], tmp_path / "demo.log", environ)

    async def read_banner() -> str | None:
        assert demo.running, demo.tail()
        text = demo.log.read_text()
        return text if "Ctrl-C" in text else None

    async def has_exited() -> bool:
        return not demo.running

    await demo.start()
    try:
        output = await until(read_banner, "the start screen", STARTUP_TIMEOUT_SECONDS)
        assert f"Web console: http://127.0.0.1:{ports[0]}/" in output
        assert re.findall(r"^  (\d)\. ", output, re.MULTILINE) == ["1", "2", "3"]
        assert re.findall(".*[А-я].*", re.sub(r"«[^»]*»", "", output)) == [
            "По-русски: MEDMOST_LANG=ru medmost demo"
        ]
        as_make = output.replace("medmost demo --", "make demo ARGS=--").replace("medmost demo", "make demo")
        assert_start_screen(read_guide("index"), as_make)
        staff, showcase, *others = re.findall(r"(\S+) / Demo-", output)
        assert (staff, others) == ("operator", ["registrar", "operator"])
        linked = re.findall(r"(moskvich\d+) /", (tmp_path / "demo" / "logins.txt").read_text())[0]
        await portal_page(ports[1], linked, "/cabinet", containing="ЕМИАС подключён")
        await portal_page(ports[1], showcase, "/cabinet", containing="Подключить ЕМИАС")
        health = await portal_page(ports[1], showcase, "/cabinet/health")
        assert [text for text in EMPTY_SECTIONS if text not in health] == []
        await link_policy(ports[0], ports[1], showcase)
        await portal_page(ports[1], showcase, "/cabinet/health", containing="Дата Инфекция Доза Вакцина")
    finally:
        if demo.running:
            os.kill(demo.pid, signal.SIGINT)
        await until(has_exited, "the demo to stop")
    assert demo.code == 0


@pytest.mark.release
async def test_federal_demo_registers_documents_and_books_once(tmp_path: Path) -> None:
    ports = ",".join(str(free_port()) for _ in range(3))
    environ = os.environ | {"DEMO_PORTS": ports, "MEDMOST_LANG": "en", "PYTHONUNBUFFERED": "1"}
    arguments = ["demo", "--channels", "--once", "--folder", str(tmp_path / "demo")]
    demo = Process("demo", ["medmost.cli.start", *arguments], tmp_path / "demo.log", environ)

    async def has_exited() -> bool:
        return not demo.running

    await demo.start()
    try:
        await until(has_exited, "the summary", 2 * STARTUP_TIMEOUT_SECONDS)
    finally:
        await demo.stop()
    output = demo.log.read_text()
    assert demo.code == 0, output
    assert re.search(r"documents registered: [1-9]", output)
    assert "visits booked: 3, moved: 1, canceled: 1" in output


async def link_policy(console_port: int, portal_port: int, login: str) -> None:
    """Sign in through ESIA on the citizen's page and accept the consent."""
    async with new_session() as session:
        await Visitor(f"http://127.0.0.1:{portal_port}", session).enter(login)
        console = Visitor(f"http://127.0.0.1:{console_port}", session)
        await session.put(f"http://127.0.0.1:{portal_port}/stand/esia", json={"auto_login": login})
        await console.open("/link/login")
        consent = await console.open("/link/consent?at=0")
        assert (await console.send(consent, "/link/consent", agreed="yes")).status == 200


async def portal_page(port: int, login: str, path: str, containing: str = "") -> str:
    """Sign in and return the text of a page of the personal account, once it has the given text."""
    deadline = time.monotonic() + 60
    async with new_session() as session:
        visitor = Visitor(f"http://127.0.0.1:{port}", session)
        await visitor.enter(login)
        while containing not in (text := (await visitor.open(path)).text):
            assert time.monotonic() < deadline, text
            await asyncio.sleep(0.2)
    return text
