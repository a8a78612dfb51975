"""The form, the command and the API need an ESIA account only for the exchange API."""

import asyncio
import re
from pathlib import Path

import pytest
from typer.testing import CliRunner

from medmost.features.citizens.links import cli
from support.console.server import console_env
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic

pytestmark = pytest.mark.slow

FEDERAL = {"visit": "fer", "result": "none", "vaccination": "none", "request": "none"}


async def by_form(console, cells: dict[str, str], *_) -> str:
    async with console.browser("link-officer") as client:
        form = cells | {"paper": "№ 1", "_csrf": client.csrf_token}
        async with client.session.post(
            "/links", data=form, headers={"X-CSRF-Token": client.csrf_token}
        ) as page:
            return await page.text()


async def by_api(console, cells: dict[str, str], *_) -> str:
    async with console.browser("link-officer") as client:
        rows = [cells | {"consent": {"paper": "№ 1"}}]
        return str(await client.request("POST", "/api/v1/links", {"rows": rows}))


async def by_command(console, cells: dict[str, str], folder: Path, monkeypatch) -> str:
    """Run the command against the console's application, instead of one from a configuration."""
    loop = asyncio.get_running_loop()

    def perform(_, request):
        return asyncio.run_coroutine_threadsafe(
            console.operate("link.import", rows=request.rows), loop
        ).result()

    monkeypatch.setattr(cli, "perform", perform)
    (folder / "paper.txt").write_text("№ 1", "utf-8")
    options = [f"--{name.replace('_', '-').removesuffix('-number')}={text}" for name, text in cells.items()]
    arguments = ["add", *options, f"--consent={folder / 'paper.txt'}", "--json"]
    return (await asyncio.to_thread(CliRunner().invoke, cli.app, arguments)).output


@pytest.mark.parametrize("enter", [by_form, by_api, by_command])
@pytest.mark.parametrize(
    ("channels", "cells", "code"),
    [
        (FEDERAL, {"birth_date": ANNA["birth_date"]}, None),
        (FEDERAL, {"oid": "1"}, None),
        (FEDERAL, {}, "MM-LINK-BORN"),
        (FEDERAL, {"birth_date": "01.01.1990"}, "MM-LINK-PERSON"),
        ({}, {"birth_date": ANNA["birth_date"]}, "MM-LINK-ACCOUNT"),
    ],
)
async def test_paper_consent(tmp_path, monkeypatch, *, enter, channels, cells, code):
    clock = ManualClock()
    async with console_env(tmp_path, clock=clock, channels=channels) as console:
        await Clinic(console.backend, clock).register(FIRST, ANNA)
        output = await enter(console, cells | {"policy_number": FIRST}, tmp_path, monkeypatch)
        assert set(re.findall(r"MM-LINK-[A-Z]+", output)) == {code} - {None}
        assert len((await console.operate("link.list"))[1]) == (code is None)
