"""The Clinics page changes the selected connections only, and approves only the proposals that it shows."""

import re
import time
from collections.abc import AsyncIterator
from pathlib import Path

import lxml.html
import pytest

from medmost.store.history import clinic_activity
from support.console.server import Client, ConsoleEnv, console_env

CLINICS = [f"1.2.643.5.1.13.13.12.2.77.{number}" for number in range(700)]


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    now = time.time()
    changes = [clinic_activity.Change(oid, now, True) for oid in CLINICS]
    async with console_env(tmp_path) as env:
        await env.backend.database.write(lambda tx: clinic_activity.add(tx, changes, now, "main"))
        yield env


async def fetch(client: Client, query: str = "") -> lxml.html.HtmlElement:
    return lxml.html.fromstring((await client.request("GET", f"/clinics?lang=en{query}"))[1].decode())


async def submit(client: Client, fields: list[tuple[str, str]], action: str = "/clinics") -> tuple[int, str]:
    status, body = await client.request("POST", action, data=fields)
    return status, body.decode()


async def disconnected(env: ConsoleEnv) -> dict[str, list[str]]:
    _, rows = await env.operate("clinics.activity")
    return {row["oid"]: sorted(row["disconnected_kinds"]) for row in rows if row["disconnected_kinds"]}


async def test_list_keeps_its_filter_and_position_after_a_change(env: ConsoleEnv) -> None:
    async with env.browser("admin") as client:
        others = (await fetch(client)).xpath("//*[@id='others']//form")[0]
        await submit(client, [*others.form_values(), ("act", "disconnect")], others.action)
        assert len(await disconnected(env)) == 700
        assert (await fetch(client, "&connection=connected")).xpath("//@data-clinic") == []
        form = (await fetch(client, "&connection=disconnected&after=650")).get_element_by_id("connection")
        _, html = await submit(
            client, [*form.form_values(), ("id", CLINICS[699]), ("act", "connect")], form.action
        )
        assert re.findall(r'data-clinic="(.*?)"', html) == CLINICS[650:]
        assert (await fetch(client, "&connection=proposed")).xpath("//@data-clinic") == [CLINICS[699]]


async def test_each_group_of_proposals_is_approved_separately(env: ConsoleEnv) -> None:
    await env.operate("clinics.disconnect", clinics=["others"], actor="senior")
    await env.operate("clinics.connect", clinics=CLINICS[2:], actor="senior")
    await env.operate("clinics.connect", clinics=CLINICS[:1], kind="result", actor="senior")
    await env.operate("clinics.connect", clinics=CLINICS[1:2], actor="admin")
    everything = ["result", "vaccination", "visit"]
    async with env.browser("admin") as client:
        page = await fetch(client)
        assert len(page.xpath("//*[@data-proposal]")) == 3
        results_only, wave = page.xpath("//*[@data-proposal]//form[.//button[@value='connect']]")
        await submit(client, [*wave.form_values(), ("act", "connect")])
        assert await disconnected(env) == dict.fromkeys(CLINICS[:2], everything)
        await submit(client, [*results_only.form_values(), ("act", "connect")])
        assert await disconnected(env) == {CLINICS[0]: ["vaccination", "visit"], CLINICS[1]: everything}


async def test_connected_clinic_gets_no_proposal(env: ConsoleEnv) -> None:
    async with env.browser("admin") as client:
        _, html = await submit(client, [("id", CLINICS[0]), ("act", "connect")])
    assert "Ничего не изменилось" in html
    assert (await env.operate("clinics.proposals"))[1] == []


async def test_invalid_selection_changes_nothing(env: ConsoleEnv) -> None:
    async with env.browser("admin") as client:
        await fetch(client)
        assert "Nothing is selected." in (await submit(client, [("act", "disconnect")]))[1]
        status, html = await submit(client, [("id", CLINICS[0]), ("id", "1.2.3"), ("act", "disconnect")])
    assert (400 <= status < 500, "no such clinic: 1.2.3" in html) == (True, True)
    assert await disconnected(env) == {}


async def test_operator_sees_the_connections_without_controls(env: ConsoleEnv) -> None:
    await env.operate("clinics.disconnect", clinics=CLINICS[:1], actor="senior")
    await env.operate("clinics.connect", clinics=CLINICS[:1], actor="senior")
    async with env.browser("operator") as client:
        page = await fetch(client)
    states = [" ".join(cell.text_content().split()) for cell in page.xpath("//*[@data-state]")]
    assert re.fullmatch(r"not connected Records waiting: 0 since .+, senior awaiting approval", states[0])
    assert states[1] == "sending"
    assert page.xpath("//main//form[@method='post'] | //main//input[@type='checkbox']") == []
