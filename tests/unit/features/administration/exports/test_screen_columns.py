"""A file from a console page has that page's labels and time zone. The API keeps its names and offsets."""

import csv
import io
from pathlib import Path

from medmost.features.administration.exports.screen_columns import HEADERS
from medmost.features.administration.exports.service import LISTS
from medmost.i18n.formatting import at
from support.console.server import Client, console_env


async def exported(client: Client, path: str) -> list[dict[str, str]]:
    body = {"body": {"state": "resolved"}} if "/api/" in path else {"data": {"state": "resolved"}}
    text = (await client.request("POST", f"{path}?lang=en", **body))[1].decode("utf-8-sig")
    return list(csv.DictReader(io.StringIO(text)))


def test_every_column_has_a_label() -> None:
    for what, (_, _, columns) in LISTS.items():
        assert what == "waiting" or set(HEADERS[what]) - {"record"} == set(columns)


async def test_conflicts_and_journal_are_exported_as_on_screen(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await env.create_conflicts(1)
        (conflict,) = (await env.operate("conflicts.page"))[1]["rows"]
        await env.operate("conflicts.resolve", id=conflict["id"], take="emias", actor="anna")
        async with env.browser("security") as client:
            (row,) = await exported(client, "/exports/conflicts")
            (raw,) = await exported(client, "/api/v1/exports/conflicts")
            journal = await exported(client, "/exports/journal")
    assert list(raw)[:7] == ["id", "kind", "field", "key", "state", "since", "decided_by"]
    assert (raw["how"], raw["since"][-6:]) == ("emias", "+00:00")
    assert (row["Field"], row["Since"]) == (conflict["title"]["en"], at(conflict["since"], "en"))
    assert "EMIAS" in row["Decision"]
    (entry,) = (entry for entry in journal if entry["User"] == "anna")
    assert entry["What happened"].startswith("Conflict resolved")
    assert entry["When"] == row["Decided at"]
