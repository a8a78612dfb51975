"""A clinic API that takes its key and all data as forms, and returns all changes in one response."""

import json
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest

from contract.system_harness import connected, read_all
from medmost.domain.record import Observation
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.contract import Write
from medmost.systems.http.transport import HttpRequest, HttpResponse

SYSTEM = """\
system: desk
title: {ru: Регистратура, en: Desk}
login: {by: fixed token}
accepts: application/x-www-form-urlencoded
records: /api
collections: {policy: patients}
environment: not shown
answer: {record: data, failure: {error: 1}}
record: {id: id, version: {at: updated, order: time}, changed: {at: updated, as: time DD.MM.YYYY}}
list:
  method: POST
  at: /api/changed
  ask: {api_key: "{session}", updated_from: "{since}"}
  items: data
  pages: {by: whole}
read: {method: POST, at: /api/get, body: {api_key: "{session}", id: "{id}"}}
create: {method: POST, at: /api/add, body: {api_key: "{session}", patient: "{record}"}}
change:
  {method: POST, at: /api/edit, guard: read, body: {api_key: "{session}", id: "{id}", patient: "{record}"}}
delete: {method: POST, at: /api/drop, guard: read, body: {api_key: "{session}", id: "{id}"}}
errors: {code: [data.code], reason: data.desc, means: {}}
"""
KEY = "a key & more"


class FormServer:
    def __init__(self) -> None:
        self.patients = {
            str(n): {"name": f"№ {n}", "updated": f"0{9 - n}.01.2026 10:00:00"} for n in range(1, 6)
        }
        self.forms: list[dict[str, str]] = []

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        form = dict(parse_qsl((request.body or b"").decode(), keep_blank_values=True))
        self.forms.append(form)
        assert request.headers["Accept"] == "application/json"
        assert "Authorization" not in request.headers
        data: Any = {"code": 1, "desc": "no such key"}
        if form.pop("api_key", None) == KEY:
            data = self.data(urlsplit(request.url).path.rsplit("/", 1)[-1], form)
        failed = isinstance(data, dict) and "code" in data
        headers = {"Date": "Thu, 24 Dec 2026 10:00:00 GMT", "Content-Type": "application/json"}
        return HttpResponse(200, headers, json.dumps({"error": int(failed), "data": data}).encode())

    def data(self, method: str, form: dict[str, str]) -> Any:
        if method == "changed":
            return [{**patient, "id": ref} for ref, patient in self.patients.items()]
        if method == "edit":
            self.patients[form["id"]] = {"name": form["patient[name]"], "updated": "24.12.2026 10:00:00"}
        return {**self.patients[form["id"]], "id": form["id"]}

    async def close(self) -> None: ...


@pytest.fixture
def server() -> FormServer:
    return FormServer()


@pytest.fixture
def system(tmp_path: Path, server: FormServer) -> DeclarativeSystem:
    return connect(tmp_path, SYSTEM, server)


def connect(tmp_path: Path, text: str, server: FormServer) -> DeclarativeSystem:
    return connected(tmp_path, text, server, client_secret=KEY, page_size=2)


async def test_single_response_contains_entire_list(system: DeclarativeSystem, server: FormServer) -> None:
    observed, last = await read_all(system.changes("policy", None))
    assert set(observed) == set(server.patients)
    await read_all(system.changes("policy", last.cursor))
    assert [set(form) for form in server.forms] == [set(), {"updated_from"}]


async def test_additional_filters_apply_to_first_poll(tmp_path: Path, server: FormServer) -> None:
    both = SYSTEM.replace('updated_from: "{since}"', "filter: \"ward eq 7 and updated ge '{since}'\"")
    both = both.replace("  items: data\n", "  since: 1970\n  items: data\n")
    await read_all(connect(tmp_path, both, server).changes("policy", None))
    assert server.forms[0] == {"filter": "ward eq 7 and updated ge '01.01.1970 03:00:00'"}


async def test_update_is_sent_as_form(system: DeclarativeSystem, server: FormServer) -> None:
    observed = await system.read("policy", "3")
    assert observed is not None
    assert observed.doc is not None
    doc = {**observed.doc, "name": "Анна & Ко"}
    write = Write(
        kind="policy", ref="3", doc=doc, base=observed.doc, expected=observed.version, key="k", origin=None
    )
    changed = await system.write(write)
    assert isinstance(changed, Observation)
    assert server.patients["3"]["name"] == "Анна & Ко"
