"""Tests that listed records whose version is already stored are counted but not parsed."""

from collections.abc import Mapping
from typing import Any

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Observation
from medmost.systems.contract import Page, reading
from support.fakes.list_server import RECORDS, ListServer, connected

FULL_RECORDS = [{**record, "email": f"{record['id']}@post.example"} for record in RECORDS]
PAGES = {"pages": {"by": "token", "at": "next"}, "next": {"at": "{token}"}}


def fhir_page(rows: list[dict[str, Any]], after: int | None) -> tuple[dict[str, Any], dict[str, str]]:
    """Return a FHIR-style page that also includes an unrelated resource."""
    entries = [{"resource": FULL_RECORDS[int(row["id"])], "search": {"mode": "match"}} for row in rows]
    other = {"resource": {"id": "other"}, "search": {"mode": "include"}}
    return {"entry": [*entries, other], "next": after}, {}


FORMS = {
    "records": (
        {"items": "items", **PAGES},
        lambda rows, after: ({"items": [FULL_RECORDS[int(row["id"])] for row in rows], "next": after}, {}),
    ),
    "entries": (
        {"items": "entry", "record": "resource", "skip": {"search.mode": ["include"]}, **PAGES},
        fhir_page,
    ),
}


async def fetch_pages(keywords: dict[str, Any], respond: Any) -> list[Page]:
    return [page async for page in connected(ListServer(respond), **keywords).changes("policy", None)]


async def list_records(
    keywords: dict[str, Any], respond: Any, known: set[str]
) -> tuple[list[Observation], int, dict[str, int]]:
    """Return the listed records, the number skipped, and the versions looked up in the database."""
    queried: dict[str, int] = {}

    async def among(_kind: str, versions: Mapping[str, int]) -> set[str]:
        queried.update(versions)
        return known & versions.keys()

    with reading(known=among):
        pages = await fetch_pages(keywords, respond)
    return (
        [observation for page in pages for observation in page.observations],
        sum(page.unchanged for page in pages),
        queried,
    )


@pytest.mark.parametrize("form", FORMS)
async def test_known_records_are_counted_and_others_are_parsed(form: str) -> None:
    observations, unchanged, queried = await list_records(*FORMS[form], known={"0", "3"})
    assert queried == {record["id"]: record["version"] for record in RECORDS}
    all_records = [
        observation for page in await fetch_pages(*FORMS[form]) for observation in page.observations
    ]
    assert [observation.doc for observation in all_records] == FULL_RECORDS
    assert observations == [observation for observation in all_records if observation.ref not in {"0", "3"}]
    assert unchanged == 2


async def test_page_in_other_format_is_parsed_completely() -> None:
    keywords = {"items": ".", "pages": {"by": "link", "at": "header Link"}}
    observations, unchanged, queried = await list_records(keywords, lambda rows, _: (rows, {}), known={"0"})
    assert (len(observations), unchanged, queried) == (2, 0, {})


async def test_deleted_record_is_never_skipped_as_known() -> None:
    tombstone = {**RECORDS[0], "deletedAt": "2026-01-02T10:00:00+03:00"}
    keywords = {"items": "items", **PAGES}
    observations, unchanged, queried = await list_records(
        keywords, lambda *_: ({"items": [tombstone]}, {}), known={"0"}
    )
    assert [observation.gone for observation in observations] == [True]
    assert (unchanged, queried) == (0, {})


async def test_non_object_item_is_page_error() -> None:
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        await list_records({"items": "items", **PAGES}, lambda *_: ({"items": [5]}, {}), known=set())
