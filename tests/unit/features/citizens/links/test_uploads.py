"""A consent officer previews and imports a list in the console, and sees the terms of each paper."""

import asyncio
import io
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass
from html import unescape
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from medmost.domain.errors import Transient
from medmost.features.citizens.links import list_parts, upload_service
from support.console.server import Client, ConsoleEnv, console_env, policy
from support.memory.app import ManualClock

HEADER = "Учётная запись ЕСИА;Номер полиса;Согласие;Дата отзыва\n"


def line(number: int, text: str = "да", withdrawn: str = "") -> str:
    return f"{1000 + number};77{number:014};{text};{withdrawn}\n"


@dataclass
class Officer:
    env: ConsoleEnv
    client: Client

    async def open(self, path: str = "/links/upload") -> str:
        return unescape((await self.client.request("GET", path))[1].decode())

    async def post(self, path: str, data: Any) -> str:
        html = {"Accept": "text/html", "X-CSRF-Token": self.client.csrf_token}
        async with self.client.session.post(path, data=data, headers=html) as response:
            return unescape(await response.text())

    async def upload(self, *lines: str, header: str = HEADER) -> str:
        form = aiohttp.FormData()
        form.add_field("file", io.BytesIO("".join((header, *lines)).encode("cp1251")), filename="list.csv")
        return await self.post("/links/upload", form)

    async def decide(self, page: str, act: str = "import") -> str:
        id_ = re.findall(r'name="id" value="(\w+)"', page)[0]
        seen = " ".join(re.findall(r'name="seen" value="([^"]+)"', page))
        return await self.post("/links/upload/decide", {"id": id_, "act": act, "seen": seen})

    async def links(self) -> list[tuple[str, str]]:
        return [(link["oid"], link["state"]) for link in (await self.env.operate("link.list"))[1]]

    async def register(self, *numbers: int) -> None:
        for number in numbers:
            self.env.backend.emias.put("policy", policy(number) | {"birthDate": f"19{50 + number}-11-08"})
        await self.env.backend.synchronize()


def counts(page: str) -> list[int]:
    return [int(count) for count in re.findall(r'<dd data-rows="\w+">(\d+)', page)]


@pytest.fixture
async def officer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Officer]:
    monkeypatch.setattr(upload_service, "WAIT_SECONDS", 60.0)
    async with console_env(tmp_path, clock=ManualClock()) as env, env.browser("link-officer") as client:
        officer = Officer(env, client)
        await officer.register(1, 2, 3)
        await officer.open("/links?lang=en")
        yield officer


async def test_list_is_linked_only_after_its_preview_is_confirmed(
    officer: Officer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(list_parts, "PART_BYTES", 400)
    preview = await officer.upload(line(1), line(2, "не согласен"), line(4), "1;2;3;4;5;6\n", line(3))
    assert (counts(preview), await officer.links()) == ([2, 0, 3], [])
    rejected = re.findall(r'data-rejected="MM-LINK-(\w+)">\s*<th scope="row">(\d+)', preview)
    assert rejected == [("CONSENT", "3"), ("PERSON", "4"), ("ROW", "5")]
    assert "7700000000000002" not in preview
    await officer.register(4)  # the preview has shown its row as rejected
    for _ in range(2):
        result = await officer.decide(preview)
        assert (counts(result), "The import is complete" in result) == ([2, 0, 3], True)
    assert await officer.links() == [("1001", "active"), ("1003", "active")]
    assert officer.env.app.uploads["link-officer"].consents is None
    entries = (await officer.env.operate("journal.page", act="link.add"))[1]
    assert "link-officer" in str(entries)


async def test_preview_names_the_links_that_the_list_suspends(officer: Officer) -> None:
    await officer.decide(await officer.upload(line(1, "№ 1 от 01.02.2026"), line(2)))
    preview = await officer.upload(line(9), line(1, "№ 1 от 01.02.2026", "01.11.2026"), line(2))
    assert "withdraws or ends their consent: 1." in preview
    assert re.findall(r'data-rejected="MM-LINK-(\w+)', preview) == ["CONSENT", "PERSON"]
    assert await officer.links() == [("1001", "active"), ("1002", "active")]
    assert "were suspended: 1." in await officer.decide(preview)
    assert await officer.links() == [("1001", "suspended"), ("1002", "active")]


async def test_withdrawal_or_erasure_after_the_preview_prevails(officer: Officer) -> None:
    lines = [line(number, f"№ {number} от 01.02.2026") for number in (1, 2, 3)]
    await officer.decide(await officer.upload(lines[0]))
    preview = await officer.upload(*lines)
    assert counts(preview) == [2, 1, 0]
    await officer.env.operate("link.revoke", id=1)
    await officer.env.operate("person.erase", policy=f"77{2:014}")
    assert re.findall(r'data-rejected="MM-LINK-(\w+)', await officer.decide(preview)) == ["WITHDRAWN"] * 2
    assert await officer.links() == [("1001", "revoked"), ("1003", "active")]


async def test_replaced_discarded_or_expired_list_is_not_imported(
    officer: Officer, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = await officer.upload(line(1))
    second = await officer.upload(line(2))
    assert "MM-LINK-UPLOAD" in await officer.decide(first)
    await officer.decide(second, "discard")
    assert "MM-LINK-UPLOAD" in await officer.decide(second)
    monkeypatch.setattr(upload_service, "KEEP_SECONDS", 0.0)
    assert "There is no uploaded list" in await officer.upload(line(3))
    assert (await officer.links(), officer.env.app.uploads) == ([], {})


async def test_unreadable_file_is_explained(officer: Officer) -> None:
    page = await officer.upload(line(1), header="Фамилия;Имя;Отчество;Дата\n")
    assert re.search(r"list.csv: .*expected columns.*MM-CLI-FILE", page)
    assert "Import the list" not in page
    page = await officer.upload()
    assert ("no consents below its header" in page, "Import the list" in page) == (True, False)
    assert "The file is larger than 10 MB" in await officer.upload("1" * 11_000_000)
    assert "choose a file" in await officer.post("/links/upload", {"file": ""})


async def test_long_list_runs_in_the_background_and_reports_an_interruption(
    officer: Officer, monkeypatch: pytest.MonkeyPatch
) -> None:
    preview = await officer.upload(line(1), line(2))
    started = asyncio.Event()
    proceed = asyncio.Event()

    async def slow_import(_app: object, _request: object, progress: Any) -> None:
        progress("links", 1, 2)
        started.set()
        await proceed.wait()
        raise Transient("MM-STO-BUSY", "занято", "busy")

    monkeypatch.setattr(upload_service, "import_links", slow_import)
    monkeypatch.setattr(upload_service, "WAIT_SECONDS", 0.0)
    await officer.decide(preview)
    await started.wait()
    assert "Importing rows: 1 of 2" in await officer.decide(preview, "discard")
    assert "still being imported" in await officer.upload(line(3))
    assert "Your latest list: list.csv" in await officer.open("/links")
    proceed.set()
    await asyncio.gather(*officer.env.app.background_tasks)
    assert "stopped partway" in await officer.open()


async def test_rejected_rows_are_paginated(officer: Officer) -> None:
    page = await officer.upload(*(line(number, "нет") for number in range(upload_service.PAGE_SIZE + 1)))
    assert (page.count("data-rejected"), "?after=100" in page) == (100, True)
    assert (await officer.open("/links/upload?after=100")).count("data-rejected") == 1


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"paper": "№ 3 от 20.12.2029"}, "paper"),
        ({"birth_date": " "}, "birth_date"),
        ({"paper": "№ 3 от 01.02.2026 до 20.12.2029"}, None),
    ],
)
async def test_form_rejects_a_future_signature_and_a_blank_birth_date(
    officer: Officer, changes: dict[str, str], field: str | None
) -> None:
    form = {"oid": "1001", "policy_number": f"77{1:014}", "birth_date": "08.11.1951", "paper": "да"}
    page = await officer.post("/links", form | changes)
    assert re.findall(r'name="(\w+)" value="[^"]*" aria-invalid', page) == ([field] if field else [])
    assert len(await officer.links()) == (field is None)


async def test_links_show_the_papers_text_and_last_day(officer: Officer) -> None:
    text = "№ 3 от 01.02.2026 на 2 года"
    await officer.decide(await officer.upload(line(1, text)))
    (link,) = (await officer.env.operate("link.list"))[1]
    (with_values,) = (await officer.env.operate("link.list", values=True))[1]
    assert (link["paper"]["text"], with_values["paper"]["text"]) == ("", text)
    last_day = link["paper"]["last_day"]
    assert last_day.startswith("2028-0")
    listing = await officer.open("/links")
    patient = re.findall(r'href="(/patients/\d+)"', listing)[0]
    exported = await officer.post("/exports/links", {"format": "csv"})
    for page in (listing, await officer.open(patient), exported):
        assert (text in page, last_day in page) == (True, True)
    async with officer.env.browser("viewer") as viewer:
        page = (await viewer.request("GET", f"{patient}?lang=en"))[1].decode()
        assert (text in page, last_day in page) == (False, True)
