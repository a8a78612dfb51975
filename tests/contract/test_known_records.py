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
    entries = [{"resource": WHOLE[int(row["id"])], "search": {"mode": "match"}} for row in rows]
    other = {"resource": {"id": "other"}, "search": {"mode": "include"}}
    return {"entry": [*entries, other], "next": after}, {}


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
    queried: dict[str, int] = {}

    async def among(_kind: str, versions: Mapping[str, int]) -> set[str]:
        queried.update(versions)
        return known & versions.keys()

    with only_heads_of(among):
        pages = await pages_of(words, tell)
    return (
        [observation for page in pages for observation in page.observations],
        sum(page.unchanged for page in pages),
        queried,
    )


@pytest.mark.parametrize("form", FORMS)
async def test_known_records_are_counted_and_others_are_parsed(form: str) -> None:
    observations, unchanged, queried = await listed(*FORMS[form], known={"0", "3"})
    assert queried == {record["id"]: record["version"] for record in RECORDS}
    everything = [observation for page in await pages_of(*FORMS[form]) for observation in page.observations]
    assert [observation.doc for observation in everything] == WHOLE
    assert observations == [observation for observation in everything if observation.ref not in {"0", "3"}]
    assert unchanged == 2


async def test_page_in_other_format_is_parsed_completely() -> None:
    words = {"items": ".", "pages": {"by": "link", "at": "header Link"}}
    observations, unchanged, queried = await listed(words, lambda rows, _: (rows, {}), known={"0"})
    assert (len(observations), unchanged, queried) == (2, 0, {})


async def test_deleted_record_is_never_skipped_as_known() -> None:
    gone = {**RECORDS[0], "deletedAt": "2026-01-02T10:00:00+03:00"}
    words = {"items": "items", **PAGES}
    observations, unchanged, queried = await listed(words, lambda *_: ({"items": [gone]}, {}), known={"0"})
    assert [observation.gone for observation in observations] == [True]
    assert (unchanged, queried) == (0, {})


async def test_non_object_item_is_page_error() -> None:
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await listed({"items": "items", **PAGES}, lambda *_: ({"items": [5]}, {}), known=set())
