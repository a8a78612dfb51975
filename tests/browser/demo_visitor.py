"""A running demo, and the steps that it prints."""

import os
import re
import signal
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import aiohttp
from playwright.async_api import Page, expect
from tools.ports import free_port

from browser.chromium import save_screenshot
from support.e2e.processes import SYSTEMS, Process, Systems, until

TAKES_PICTURES = bool(os.environ.get("MEDMOST_PICTURES"))
TIMEOUT_SECONDS = 240
DESKTOP = {"width": 1280, "height": 900}


class Step(NamedTuple):
    address: str
    login: str
    password: str
    labels: list[str]  # the tabs and buttons that the text quotes


def printed_steps(output: str) -> list[Step]:
    steps = []
    for block in re.split(r"(?m)^  \d\. ", output)[1:]:
        (address,) = re.findall(r"http://\S+", block)
        ((login, password),) = re.findall(r"(\S+) / (\S+)", block) or [steps[-1][1:3]]
        text = " ".join(block.split())
        steps.append(Step(address, login, password, re.findall("[«“](.+?)[»”]", text)))
    return steps


@asynccontextmanager
async def running_demo(
    directory: Path, *options: str, lang: str = "ru"
) -> AsyncIterator[tuple[Process, Systems]]:
    ports = [free_port() for _ in range(3)]
    environ = {"DEMO_PORTS": ",".join(map(str, ports)), "MEDMOST_LANG": lang, "PYTHONUNBUFFERED": "1"}
    arguments = ["medmost.cli.start", "demo", "--life", "0", "--folder", str(directory / "demo"), *options]
    arguments += [] if TAKES_PICTURES else ["--people", "20"]
    demo = Process("demo", arguments, directory / "demo.log", os.environ | environ)
    console, *urls = (f"http://127.0.0.1:{port}" for port in ports)

    async def has_started() -> bool:
        assert demo.running, demo.tail()
        return "Ctrl-C" in demo.log.read_text()

    await demo.start()
    try:
        await until(has_started, "the start screen", TIMEOUT_SECONDS)
        async with aiohttp.ClientSession() as session:
            yield (
                demo,
                Systems(directory / "demo", dict(zip(SYSTEMS, urls, strict=True)), console, {}, session),
            )
    finally:
        await interrupt(demo)


async def interrupt(demo: Process) -> None:
    async def has_exited() -> bool:
        return not demo.running

    if demo.running:
        os.kill(demo.pid, signal.SIGINT)
    await until(has_exited, "the demo to stop", TIMEOUT_SECONDS)


async def reload_until(page: Page, text: str) -> None:
    async def is_shown() -> bool:
        await page.reload()
        return text in await page.locator("main").text_content()

    await until(is_shown, text, TIMEOUT_SECONDS)


async def add_result(page: Page, step: Step, *, takes_pictures: bool = False) -> str:
    """Add a result to the printed card, and return the patient's policy number."""
    await page.goto(step.address)
    await page.get_by_label("Логин").fill(step.login)
    await page.get_by_label("Пароль").fill(step.password)
    await page.get_by_role("button", name="Войти").click()
    number = await page.locator("dd").first.inner_text()
    if takes_pictures:
        await save_screenshot(page, "stand-registry")
    await page.get_by_role("link", name=step.labels[0]).click()
    await page.get_by_role("button", name="Дальше").click()
    await page.locator("input[name^=value-]").first.fill("137,25")
    if takes_pictures:
        await save_screenshot(page, "stand-result")
    await page.get_by_role("button", name="Внести").click()
    await expect(page.get_by_role("status")).to_contain_text("Внесено")
    return number
