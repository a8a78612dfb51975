"""Visits name their patient by an id of the clinic; our data types know the number of a policy."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from contract.system_ends import connected
from medmost.domain.errors import Refused, Transient
from medmost.domain.record import Observation
from medmost.systems.adapter.system import DescribedSystem
from medmost.systems.contract import Write
from medmost.systems.http.transport import HttpRequest, HttpResponse

SYSTEM = """\
system: calendar
title: {ru: Календарь, en: Calendar}
login: {by: none}
records: /{collection}
collections: {policy: patients, visit: visits}
environment: not shown
record: {id: id, version: {at: rev}, changed: {at: changed}}
ids:
  patient: {id: patient.links.self, writes: patient_id, of: patients, shows: policy}
list:
  ask: {since: "{since}", page: "{page}", size: "{size}"}
  items: .
  pages: {by: border}
create: {}
change: {guard: read}
delete: {guard: read}
find: {key: {method: GET, fields: {visit: {patient: "{patient_id}"}}}}
errors: {code: [error], reason: error, means: {}}
"""
CHANGED = "2026-01-01T10:00:00+03:00"


class Calendar:
    """Shows a visit's patient by an address, and takes it by its id."""

    def __init__(self) -> None:
        self.tables: dict[str, dict[str, dict[str, Any]]] = {
            "patients": {"1": {"policy": "7700"}, "2": {"policy": "7701"}},
            "visits": {"7": {"patient_id": "1", "at": "10:00"}},
        }
        self.calls: list[str] = []
        self.busy = 0  # so many requests are refused for now

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        address = urlsplit(request.url)
        table, _, ref = address.path.strip("/").partition("/")
        rows, asked = self.tables[table], parse_qs(address.query)
        self.calls.append(f"{request.method} {address.path}")
        if self.busy:
            self.busy -= 1
            return HttpResponse(503, {}, b"{}")
        if request.method != "GET":
            ref = ref or "8"
            sent = json.loads(request.body or b"{}")
            rows[ref] = {name: sent[name] for name in ("patient_id", "at") if name in sent} | (
                {} if "patient_id" in sent else {"patient_id": rows[ref]["patient_id"]}
            )
        if ref:
            shown: Any = self.shown(table, ref)
        else:
            wanted = asked.get("patient", [None])[0]
            found = [one for one in rows if wanted in (None, rows[one].get("patient_id"))]
            shown = [] if asked.get("page", ["0"]) != ["0"] else [self.shown(table, one) for one in found]
        headers = {"Date": "Thu, 24 Dec 2026 10:00:00 GMT", "Content-Type": "application/json"}
        return HttpResponse(200, headers, json.dumps(shown).encode())

    def shown(self, table: str, ref: str) -> dict[str, Any]:
        row = dict(self.tables[table][ref])
        if "patient_id" in row:
            row["patient"] = {"links": {"self": f"http://127.0.0.1:9/patients/{row.pop('patient_id')}"}}
        return {**row, "id": ref, "rev": 1, "changed": CHANGED}

    async def close(self) -> None: ...


@pytest.fixture
def calendar() -> Calendar:
    return Calendar()


@pytest.fixture
def system(tmp_path: Path, calendar: Calendar) -> DescribedSystem:
    return connected(tmp_path, SYSTEM, calendar)


async def test_lists_and_reads_show_the_number_of_the_named_record(
    system: DescribedSystem, calendar: Calendar
) -> None:
    pages = [page async for page in system.changes("visit", None)]
    seen = await system.read("visit", "7")
    for shown in (pages[0].observations[0], seen):
        assert shown is not None
        assert shown.doc is not None
        assert shown.doc["medmost"] == {"patient": "7700"}
    assert calendar.calls.count("GET /patients/1") == 1


async def test_a_new_record_gets_the_id_that_belongs_to_its_number(
    system: DescribedSystem, calendar: Calendar
) -> None:
    made = await system.write(visit({"medmost": {"patient": "7701"}, "at": "11:00"}))
    assert calendar.tables["visits"]["8"] == {"patient_id": "2", "at": "11:00"}
    assert isinstance(made, Observation)
    assert made.doc is not None
    assert made.doc["medmost"] == {"patient": "7701"}


async def test_a_number_that_has_moved_to_another_record_names_that_one(
    system: DescribedSystem, calendar: Calendar
) -> None:
    await system.write(visit({"medmost": {"patient": "7701"}, "at": "11:00"}))
    patients = calendar.tables["patients"]
    patients["2"], patients["3"] = {"policy": "7799"}, {"policy": "7701"}
    system._named._known["patient"].listed = None  # a minute later
    await system.write(visit({"medmost": {"patient": "7701"}, "at": "12:00"}))
    assert calendar.tables["visits"]["8"]["patient_id"] == "3"


async def test_a_record_that_is_not_there_is_waited_for(system: DescribedSystem) -> None:
    with pytest.raises(Refused) as caught:
        await system.write(visit({"medmost": {"patient": "7702"}, "at": "11:00"}))
    assert caught.value.means == "unknown_parent"
    assert await system.find("visit", natural={"medmost": {"patient": "7702"}}) == []


async def test_a_list_that_could_not_be_read_says_nothing_of_a_record(
    system: DescribedSystem, calendar: Calendar
) -> None:
    calendar.busy = 1
    write = visit({"medmost": {"patient": "7701"}, "at": "11:00"})
    with pytest.raises(Transient):
        await system.write(write)
    await system.write(write)
    assert calendar.tables["visits"]["8"]["patient_id"] == "2"


async def test_a_change_leaves_the_named_record_alone(system: DescribedSystem, calendar: Calendar) -> None:
    seen = await system.read("visit", "7")
    assert seen is not None
    assert seen.doc is not None
    calendar.calls.clear()
    changed = visit({**seen.doc, "at": "11:00"}, seen)
    await system.write(changed)
    assert calendar.tables["visits"]["7"] == {"patient_id": "1", "at": "11:00"}
    assert "GET /patients" not in calendar.calls


async def test_a_search_by_get_names_the_id(system: DescribedSystem) -> None:
    found = await system.find("visit", natural={"medmost": {"patient": "7700"}})
    assert [one.ref for one in found] == ["7"]
    assert await system.find("visit", natural={"medmost": {"patient": "7701"}}) == []


def visit(doc: dict[str, Any], onto: Observation | None = None) -> Write:
    return Write(
        kind="visit",
        ref=onto.ref if onto is not None else None,
        doc=doc,
        base=onto.doc if onto is not None else None,
        expected=onto.version if onto is not None else -1,
        key="k",
        origin=None,
    )
