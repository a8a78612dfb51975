"""Tests that a long consent list is imported in batches, with one summary for the entire list."""

from pathlib import Path
from typing import Any

import orjson
import pytest
import typer

from medmost.features.citizens.links import cli as links
from medmost.features.citizens.links import list_parts
from medmost.features.citizens.links.schemas import ImportLinks


def test_long_list_is_sent_in_batches(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    batch_sizes: list[int] = []

    def perform(_: Path | None, request: ImportLinks) -> tuple[int, Any]:
        rows = request.rows
        batch_sizes.append(len(rows))
        rejection = {"policy_number": "", "code": "MM-LINK-POLICY", "ru": "", "en": ""}
        rejected = [
            rejection | {name: row[name] for name in ("row", "line")}
            for row in rows
            if row["policy_number"] == "7"
        ]
        linked = [row["row"] for row in rows if row["policy_number"] != "7"]
        return int(bool(rejected)), {
            "linked": linked,
            "present": 0,
            "refused": rejected,
            "later": None,
            "rounded": False,
        }

    monkeypatch.setattr(links, "perform", perform)
    monkeypatch.setattr(list_parts, "PART_BYTES", 1000)
    file = tmp_path / "list.csv"
    rows = [f"{number},{number},на бумаге\n" for number in range(1, 41)]
    file.write_text("oid,policy_number,consent\n" + "".join(rows) + "1,2,3,4\n")
    with pytest.raises(typer.Exit) as exc_info:
        links.import_(file)
    output = orjson.loads(capsys.readouterr().out)
    assert exc_info.value.exit_code == 1
    assert (len(batch_sizes) > 2, sum(batch_sizes), len(output["linked"])) == (True, 40, 39)
    assert [(item["row"], item["line"], item["code"]) for item in output["refused"]] == [
        (7, 8, "MM-LINK-POLICY"),
        (41, 42, "MM-LINK-ROW"),
    ]
