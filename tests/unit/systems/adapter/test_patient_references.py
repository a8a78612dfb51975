"""Tests for translating between a clinic's patient IDs and policy numbers."""

import json
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from contract.system_harness import connected
from medmost.domain.errors import Refused, Transient
from medmost.domain.record import Observation
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.contract import Write
from medmost.systems.http.repeats import without_repeats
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
    """A server that returns a visit's patient as a URL but accepts it as an ID."""

    def __init__(self) -> None:
        self.tables: dict[str, dict[str, dict[str, Any]]] = {
            "patients": {"1": {"policy": "7700"}, "2": {"policy": "7701"}},
            "visits": {"7": {"patient_id": "1", "at": "10:00"}},
        }
        self.calls: list[str] = []
        self.busy = 0  # number of upcoming requests that get a 503

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        address = urlsplit(request.url)
        table, _, ref = address.path.strip("/").partition("/")
        rows = self.tables[table]
        query = parse_qs(address.query)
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
            payload: Any = self.serialize(table, ref)
        else:
            patient = query.get("patient", [None])[0]
            matches = [delivery for delivery in rows if patient in (None, rows[delivery].get("patient_id"))]
            payload = (
                []
                if query.get("page", ["0"]) != ["0"]
                else [self.serialize(table, match) for match in matches]
            )
        headers = {"Date": "Thu, 24 Dec 2026 10:00:00 GMT", "Content-Type": "application/json"}
        return HttpResponse(200, headers, json.dumps(payload).encode())

    def serialize(self, table: str, ref: str) -> dict[str, Any]:
        row = dict(self.tables[table][ref])
        if "patient_id" in row:
            row["patient"] = {"links": {"self": f"http://127.0.0.1:9/patients/{row.pop('patient_id')}"}}
        return {**row, "id": ref, "rev": 1, "changed": CHANGED}

    async def close(self) -> None: ...


@pytest.fixture
def calendar() -> Calendar:
    return Calendar()


@pytest.fixture
def system(tmp_path: Path, calendar: Calendar) -> DeclarativeSystem:
    return connected(tmp_path, SYSTEM, calendar)


async def test_lists_and_reads_resolve_reference_to_policy_number(
    system: DeclarativeSystem, calendar: Calendar
) -> None:
    pages = [page async for page in system.changes("visit", None)]
    observation = await system.read("visit", "7")
    for loaded in (pages[0].observations[0], observation):
        assert loaded is not None
        assert loaded.doc is not None
        assert loaded.doc["medmost"] == {"patient": "7700"}
    assert calendar.calls.count("GET /patients/1") == 1


async def test_new_record_gets_id_for_its_policy_number(
    system: DeclarativeSystem, calendar: Calendar
) -> None:
    created = await system.write(visit({"medmost": {"patient": "7701"}, "at": "11:00"}))
    assert calendar.tables["visits"]["8"] == {"patient_id": "2", "at": "11:00"}
    assert isinstance(created, Observation)
    assert created.doc is not None
    assert created.doc["medmost"] == {"patient": "7701"}


async def test_reassigned_number_resolves_to_new_record(
    system: DeclarativeSystem, calendar: Calendar
) -> None:
    await system.write(visit({"medmost": {"patient": "7701"}, "at": "11:00"}))
    patients = calendar.tables["patients"]
    patients["2"] = {"policy": "7799"}
    patients["3"] = {"policy": "7701"}
    system._named._known["patient"].listed = None  # expire the cached list
    await system.write(visit({"medmost": {"patient": "7701"}, "at": "12:00"}))
    assert calendar.tables["visits"]["8"]["patient_id"] == "3"


async def test_missing_referenced_record_is_unknown_parent(system: DeclarativeSystem) -> None:
    with pytest.raises(Refused) as caught:
        await system.write(visit({"medmost": {"patient": "7702"}, "at": "11:00"}))
    assert caught.value.means == "unknown_parent"
    assert await system.find("visit", natural={"medmost": {"patient": "7702"}}) == []


async def test_failed_list_does_not_mark_record_as_missing(
    system: DeclarativeSystem, calendar: Calendar
) -> None:
    calendar.busy = 1
    write = visit({"medmost": {"patient": "7701"}, "at": "11:00"})
    with without_repeats(), pytest.raises(Transient):
        await system.write(write)
    await system.write(write)
    assert calendar.tables["visits"]["8"]["patient_id"] == "2"


async def test_update_leaves_reference_unchanged(system: DeclarativeSystem, calendar: Calendar) -> None:
    observation = await system.read("visit", "7")
    assert observation is not None
    assert observation.doc is not None
    calendar.calls.clear()
    changed = visit({**observation.doc, "at": "11:00"}, observation)
    await system.write(changed)
    assert calendar.tables["visits"]["7"] == {"patient_id": "1", "at": "11:00"}
    assert "GET /patients" not in calendar.calls


async def test_search_by_get_uses_id(system: DeclarativeSystem) -> None:
    matches = await system.find("visit", natural={"medmost": {"patient": "7700"}})
    assert [match.ref for match in matches] == ["7"]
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
