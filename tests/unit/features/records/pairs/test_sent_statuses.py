"""Tests that a request's page shows the channel through which each status was sent to Gosuslugi."""

import re
from pathlib import Path

import msgspec
import pytest

from medmost.features.records.pairs.cli import print_pair
from medmost.features.records.pairs.schemas import Card
from support.console.server import console_env

pytestmark = pytest.mark.slow


async def test_each_status_shows_its_channel(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    async with console_env(tmp_path, people=40) as env:
        backend = env.backend
        await backend.link(
            *(backend.emias.doc("policy", ref)["policyNumber"] for ref in backend.emias.refs("policy"))
        )
        await backend.synchronize()
        query = "SELECT id, e_ref FROM pair WHERE kind = 'request' AND state = 'level' AND g_ref != ''"
        rows = await backend.database.read(lambda tx: tx.execute(query).fetchall())
        pair, ref = next(
            (pair, ref) for pair, ref in rows if not backend.emias.doc("request", ref).get("final")
        )
        row = {"id": "r-9", "statusId": 15, "title": "Нужно исправить", "at": "2026-12-20T10:00:07+03:00"}
        history = [*backend.emias.doc("request", ref)["history"], row]
        backend.emias.edit(
            "request", ref, history=history, statusId=15, statusName=row["title"], statusAt=row["at"]
        )
        await backend.synchronize()
        async with env.browser("senior") as client:
            headers = {"Accept": "text/html"}
            async with client.session.get(f"/pairs/{pair}", headers=headers) as response:
                page = await response.text()
        table = re.search(r"<h2>Статусы, отправленные на Госуслуги</h2>.*?</table>", page, re.DOTALL)
        assert table is not None, page
        channels = dict(re.findall(r'(?s)<th scope="row">(.*?)</th>.*?data-label="Канал">(.*?)<', table[0]))
        assert channels.pop("Нужно исправить") == "через API обмена"
        assert "medmost не отправлял" in channels.values()
        order = str(backend.emias.doc("request", ref)["orderId"])
        _, cards = await env.operate("pairs.show", kind="request", key=order, values=True, titles=True)
        print_pair(msgspec.convert(cards, list[Card]))
        assert re.search(
            r"Нужно исправить, [^\n]*: (через API обмена|through the exchange API)", capsys.readouterr().out
        )
