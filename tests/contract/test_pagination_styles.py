"""Tests for pagination styles that the shipped systems do not use."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import msgspec
import orjson
import pytest

from contract.system_harness import read_all
from medmost.domain.errors import Transient
from medmost.systems.adapter.definition.load import SHIPPED, load_system, shipped
from medmost.systems.http.transport import HttpRequest, HttpResponse
from support.fakes.list_server import BASE, DATE, RECORDS, ListServer, connected


def link(after: int | None) -> dict[str, str]:
    first = f'<{BASE}/api/v1/policies?at=0>; rel="first"'
    return {"Link": first if after is None else f'{first}, <{BASE}/api/v1/policies?at={after}>; rel="next"'}


@pytest.mark.parametrize(
    ("keywords", "respond"),
    [
        (
            {"items": ".", "pages": {"by": "link", "at": "header Link"}},
            lambda rows, after: (rows, link(after)),
        ),
        (
            {"items": "rows", "pages": {"by": "link", "at": "next"}},
            lambda rows, after: ({"rows": rows, "next": after and f"/api/v1/policies?at={after}"}, {}),
        ),
        (
            {
                "items": "rows",
                "next": {"at": "{token}"},
                "pages": {"by": "token", "at": "next", "more": {"last": False}},
            },
            lambda rows, after: ({"rows": rows, "next": after or 7, "last": after is None}, {}),
        ),
        (
            {"items": "{collection}", "next": {"at": "{token}"}, "pages": {"by": "token", "at": "next"}},
            lambda rows, after: ({"policies": rows, "next": str(after or "")}, {}),
        ),
    ],
    ids=["header", "address", "number and a flag", "empty word"],
)
@pytest.mark.parametrize(("stable", "requests"), [(True, 4), (False, 7)])
async def test_every_page_is_read(
    keywords: dict[str, Any], respond: Any, stable: bool, requests: int
) -> None:
    """These links are offsets and there is no total, so each boundary is verified unless they are stable."""
    lister = ListServer(respond)
    keywords = keywords | {"pages": keywords["pages"] | {"stable": stable}}
    latest_versions, last = await read_all(connected(lister, **keywords).changes("policy", None))
    assert len(latest_versions) == len(RECORDS)
    assert len(lister.requests) == requests
    assert set(last.cursor) == {"since"}


async def test_link_to_another_host_is_not_followed() -> None:
    lister = ListServer(
        lambda rows, _after: ({"rows": rows, "next": "http://127.0.0.1:2/api/v1/policies?at=2"}, {})
    )
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await read_all(
            connected(lister, items="rows", pages={"by": "link", "at": "next"}).changes("policy", None)
        )
    assert len(lister.requests) == 1


async def test_delete_during_unsorted_listing_skips_no_row() -> None:
    """Deleting a record during offset pagination shifts the later rows, and none may be skipped."""
    present = RECORDS[::-1]

    class ShiftingServer(ListServer):
        async def __call__(self, request: HttpRequest) -> HttpResponse:
            query = parse_qs(urlsplit(request.url).query)
            start = int(query["at"][0])
            size = int(query["size"][0])
            if start == 2 and len(present) == len(RECORDS):
                del present[0]
            rows = present[start : start + size]
            headers = {"Content-Type": "application/json", "Date": DATE}
            return HttpResponse(200, headers, orjson.dumps({"rows": rows}))

    keywords = {
        "ask": {"since": "{since}", "size": "{size}", "at": "{offset}"},
        "items": "rows",
        "order": "any",
    }
    system = connected(ShiftingServer(None), 2, **keywords, pages={"by": "border"})
    latest_versions, _ = await read_all(system.changes("policy", None))
    assert set(latest_versions) == {record["id"] for record in RECORDS}


def test_items_can_be_response_root(tmp_path: Path) -> None:
    text = (SHIPPED / "emias.yaml").read_text("utf-8")
    (tmp_path / "x.yaml").write_text(text.replace("items: items", "items: ."), encoding="utf-8")
    assert load_system(tmp_path / "x.yaml").list.items == "."


@pytest.mark.parametrize(
    "pages",
    [
        {"next": {"at": "{token}"}, "pages": {"by": "token", "at": "next"}},
        {"ask": {"since": "{since}", "size": "{size}", "at": "{offset}"}, "pages": {"by": "border"}},
    ],
    ids=["token", "border"],
)
async def test_next_poll_overlaps_start_of_previous_poll(pages: dict[str, Any]) -> None:
    """The overlap covers late commits. It is measured from the server time on the first page."""
    lister = ListServer(lambda rows, after: ({"rows": rows, "next": after}, {}))
    system = connected(lister, items="rows", **pages)
    _, last = await read_all(system.changes("policy", None))
    lister.requests.clear()
    lister.build_response = lambda _rows, _after: ({"rows": []}, {})
    lister.date = "Wed, 23 Dec 2026 11:00:00 GMT"
    await read_all(system.changes("policy", last.cursor))
    since = parse_qs(urlsplit(lister.requests[0]).query)["since"][0]
    started_at = datetime(2026, 12, 23, 10, tzinfo=UTC)
    assert started_at - datetime.fromisoformat(since) == timedelta(seconds=120)


@pytest.mark.parametrize(("form", "zone"), [("time without zone", ""), ("time ISO", "+03:00")])
@pytest.mark.parametrize("fraction", ["", ".12", ".120", ".123456"])
async def test_times_are_requested_in_system_format(form: str, zone: str, fraction: str) -> None:
    """Some systems compare times as strings, so an extra zero would skip the rest of a second."""
    rows = [
        {"id": str(n), "version": 1, "updatedAt": f"2026-01-01T10:00:0{n // 3}{fraction}{zone}"}
        for n in range(9)
    ]

    class FilteringServer(ListServer):
        async def __call__(self, request: HttpRequest) -> HttpResponse:
            query = parse_qs(urlsplit(request.url).query)
            start = int(query["at"][0])
            size = int(query["size"][0])
            matching = [row for row in rows if row["updatedAt"] >= query.get("since", [""])[0]]
            headers = {"Content-Type": "application/json", "Date": DATE}
            return HttpResponse(200, headers, orjson.dumps({"rows": matching[start : start + size]}))

    file = msgspec.to_builtins(shipped("emias"))
    file["login"] = {"by": "none"}
    file["record"]["changed"] = {"at": "updatedAt", "as": form}
    query = {"since": "{since}", "size": "{size}", "at": "{offset}"}
    file["list"] = {"ask": query, "items": "rows", "pages": {"by": "border"}}
    system = connected(FilteringServer(None), 4, file=file)
    latest_versions, _ = await read_all(system.changes("policy", None))
    assert set(latest_versions) == {row["id"] for row in rows}
