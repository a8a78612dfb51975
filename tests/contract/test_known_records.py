"""Tests that listed records whose version is already stored are counted but not parsed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest

from contract.test_list_habits import RECORDS, Lister, connected
from medmost.domain.errors import Transient
from medmost.domain.record import Observation
from medmost.systems.adapter.record_headers import only_heads_of
from medmost.systems.contract import Page

WHOLE = [{**record, "email": f"{record['id']}@post.example"} for record in RECORDS]
PAGES = {"pages": {"by": "token", "at": "next"}, "next": {"at": "{token}"}}


def wrapped(rows: list[dict[str, Any]], after: int | None) -> tuple[dict[str, Any], dict[str, str]]:
    """Return a FHIR-style page that also includes an unrelated resource."""
    whole = [{"resource": WHOLE[int(row["id"])], "search": {"mode": "match"}} for row in rows]
    other = {"resource": {"id": "other"}, "search": {"mode": "include"}}
    return {"entry": [*whole, other], "next": after}, {}


FORMS = {
    "records": (
        {"items": "items", **PAGES},
        lambda rows, after: ({"items": [WHOLE[int(row["id"])] for row in rows], "next": after}, {}),
    ),
    "entries": (
        {"items": "entry", "record": "resource", "skip": {"search.mode": ["include"]}, **PAGES},
        wrapped,
    ),
}


async def pages_of(words: dict[str, Any], tell: Any) -> list[Page]:
    return [page async for page in connected(Lister(tell), **words).changes("policy", None)]


async def listed(
    words: dict[str, Any], tell: Any, known: set[str]
) -> tuple[list[Observation], int, dict[str, int]]:
    """Return the listed records, the number skipped, and the versions looked up in the database."""
    asked: dict[str, int] = {}

    async def among(_kind: str, versions: Mapping[str, int]) -> set[str]:
        asked.update(versions)
        return known & versions.keys()

    with only_heads_of(among):
        pages = await pages_of(words, tell)
    return [one for page in pages for one in page.observations], sum(page.unchanged for page in pages), asked


@pytest.mark.parametrize("form", FORMS)
async def test_known_records_are_counted_and_others_are_parsed(form: str) -> None:
    seen, unchanged, asked = await listed(*FORMS[form], known={"0", "3"})
    assert asked == {record["id"]: record["version"] for record in RECORDS}
    everything = [one for page in await pages_of(*FORMS[form]) for one in page.observations]
    assert [one.doc for one in everything] == WHOLE
    assert seen == [one for one in everything if one.ref not in {"0", "3"}]
    assert unchanged == 2


async def test_page_in_other_format_is_parsed_completely() -> None:
    words = {"items": ".", "pages": {"by": "link", "at": "header Link"}}
    seen, unchanged, asked = await listed(words, lambda rows, _: (rows, {}), known={"0"})
    assert (len(seen), unchanged, asked) == (2, 0, {})


async def test_deleted_record_is_never_skipped_as_known() -> None:
    gone = {**RECORDS[0], "deletedAt": "2026-01-02T10:00:00+03:00"}
    words = {"items": "items", **PAGES}
    seen, unchanged, asked = await listed(words, lambda *_: ({"items": [gone]}, {}), known={"0"})
    assert [one.gone for one in seen] == [True]
    assert (unchanged, asked) == (0, {})


async def test_non_object_item_is_page_error() -> None:
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await listed({"items": "items", **PAGES}, lambda *_: ({"items": [5]}, {}), known=set())
