"""Tests that a long consent list is imported in batches, with one summary for the entire list."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import orjson
import pytest
import typer

from medmost.features.links import cli as links
from medmost.features.links.schemas import ImportLinks


def test_a_long_list_goes_in_parts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    seen: list[int] = []

    def perform(_: Path | None, request: ImportLinks) -> tuple[int, Any]:
        rows = request.rows
        seen.append(len(rows))
        refusal = {"policy_number": "", "code": "MM-LINK-POLICY", "ru": "", "en": ""}
        wrong = [
            refusal | {name: row[name] for name in ("row", "line")}
            for row in rows
            if row["policy_number"] == "7"
        ]
        linked = [row["row"] for row in rows if row["policy_number"] != "7"]
        return int(bool(wrong)), {
            "linked": linked,
            "present": 0,
            "refused": wrong,
            "later": None,
            "rounded": False,
        }

    monkeypatch.setattr(links, "perform", perform)
    monkeypatch.setattr(links, "PART_BYTES", 1000)
    file = tmp_path / "list.csv"
    rows = [f"{number},{number},на бумаге\n" for number in range(1, 41)]
    file.write_text("oid,policy_number,consent\n" + "".join(rows) + "1,2,3,4\n")
    with pytest.raises(typer.Exit) as ended:
        links.import_(file)
    told = orjson.loads(capsys.readouterr().out)
    assert ended.value.exit_code == 1
    assert (len(seen) > 2, sum(seen), len(told["linked"])) == (True, 40, 39)
    assert [(one["row"], one["line"], one["code"]) for one in told["refused"]] == [
        (7, 8, "MM-LINK-POLICY"),
        (41, 42, "MM-LINK-ROW"),
    ]
