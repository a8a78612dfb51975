"""Tests for settings per data type: overrides, read-only kinds, per-patient lists and their traces."""

import json
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import msgspec
import pytest

from contract.system_harness import connected
from medmost.config.system_files import kind_folders
from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.merge import merge
from medmost.domain.pair import Pair
from medmost.domain.record import Observation, Side, SideState
from medmost.domain.states import Presence
from medmost.features.setup.connect.trace import Tracer
from medmost.mapping import load_mappings
from medmost.systems.adapter.definition.load import effective_keys, load_system
from medmost.systems.adapter.kind_router import KindRouter
from medmost.systems.adapter.patients import FixedPatients, Patient, PatientBatch
from medmost.systems.adapter.per_patient import Pacer
from medmost.systems.clock import MachineClock
from medmost.systems.contract import Write
from medmost.systems.http.client import TRACE
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.transport import HttpRequest, HttpResponse

SYSTEM = """\
system: clinic
title: {ru: Клиника, en: Clinic}
login: {by: fixed token}
read_only: true
records: /{collection}
collections: {policy: patients, result: labs}
record: {id: patientId, version: {at: rev}, changed: {at: changed}}
list: {items: patients, ask: {k: "{session}"}, pages: {by: whole}}
errors: {code: [code]}
kinds:
  result:
    record: {id: labId}
    list: {items: data, ask: {card: "{patient_id}"}}
    answer: {record: data, success: ok}
    ids: {patient: {id: card, of: patients, shows: enp}}
"""
SECRET = "fictional-secret"
PATIENTS = [Patient("p1", "7701"), Patient("p2", "7702")]


class KindSettingsApi:
    def __init__(self) -> None:
        self.owners = {"a": "p1", "b": "p2"}
        self.failing = ""

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        url = urlsplit(request.url)
        name, __, ref = url.path[1:].partition("/")
        card = url.query.partition("card=")[2]
        if request.method == "POST":
            ref = "new"
            self.owners["new"] = card
        labs = {lab: {"labId": lab, "rev": 1, "card": owner} for lab, owner in self.owners.items()}
        data = labs[ref] if ref in labs else [lab for lab in labs.values() if lab["card"] == card]
        body: Any = {"ok": True, "data": data, "echo": SECRET, "index": {"7701": 1}}
        if name == "patients":
            body = {"patientId": ref, "rev": 1, "enp": f"770{ref[1:]}"}
        headers = {"Date": "Thu, 24 Dec 2026 10:00:00 GMT"}
        return HttpResponse(500 if card and card == self.failing else 200, headers, json.dumps(body).encode())

    async def close(self) -> None: ...


class StoredPatients(FixedPatients):
    async def batch(self, _kind: str, _after: int) -> PatientBatch:
        return PatientBatch(PATIENTS, {PATIENTS[0]: ["a"], PATIENTS[1]: ["b"]}, None)

    async def owner_of(self, _kind: str, doc: dict[str, Any]) -> Patient | None:
        return next((each for each in PATIENTS if each.policy_number == doc["medmost"]["patient"]), None)


def connect(folder: Path, clinic: KindSettingsApi, text: str = SYSTEM) -> KindRouter:
    system = connected(folder, text, clinic, client_secret=SECRET)
    assert isinstance(system, KindRouter)
    system.patients = StoredPatients(PATIENTS)
    return system


async def owners(system: KindRouter) -> dict[str, Any]:
    records = [row async for page in system.changes("result", None) for row in page.observations]
    return {row.ref: row.doc and row.doc["medmost"]["patient"] for row in records}


async def test_record_that_leaves_a_list_is_read_with_its_new_patient(tmp_path: Path) -> None:
    clinic = KindSettingsApi()
    system = connect(tmp_path, clinic)
    assert await owners(system) == {"a": "7701", "b": "7702"}
    clinic.owners["a"] = "p3"
    assert await owners(system) == {"a": "7703", "b": "7702"}


async def test_failing_list_does_not_block_other_patients(tmp_path: Path) -> None:
    clinic = KindSettingsApi()
    clinic.failing = "p1"
    pages = connect(tmp_path, clinic).changes("result", None)
    assert [row.ref for row in (await anext(pages)).observations] == ["b"]
    with pytest.raises(Transient):
        await anext(pages)


async def test_patient_without_an_id_is_not_listed(tmp_path: Path) -> None:
    system = connect(tmp_path, KindSettingsApi())
    trace = list[Any]()
    system.patients = FixedPatients([Patient(None, "7701")])
    with set_temporarily(TRACE, trace):
        assert await owners(system) == {}
    assert trace == []


async def test_record_can_be_read_from_its_patients_list(tmp_path: Path) -> None:
    system = connect(
        tmp_path, KindSettingsApi(), SYSTEM.partition("    ids:")[0] + "    read: {from: list}\n"
    )
    record = await system.read("result", "p2/b")
    assert record is not None
    assert (record.ref, (record.doc or {})["medmost"]) == ("p2/b", {"patient": "7702"})
    assert await system.read("result", "p1/b") is None


async def test_record_is_created_under_its_patient(tmp_path: Path) -> None:
    keys = (
        "read: {from: list}",
        "read_only: false",
        "change: {guard: read}",
        'create: {ask: {card: "{patient_id}"}}',
    )
    clinic = KindSettingsApi()
    system = connect(
        tmp_path, clinic, SYSTEM.partition("    ids:")[0] + "".join(f"    {key}\n" for key in keys)
    )

    def write(number: str) -> Write:
        doc = {"medmost": {"patient": number}}
        return Write(kind="result", ref=None, doc=doc, base=None, expected=-1, key="key", origin=None)

    created = await system.write(write("7702"))
    assert isinstance(created, Observation)
    assert (created.ref, clinic.owners["new"]) == ("p2/new", "p2")
    with pytest.raises(Refused, match="unknown_record"):
        await system.write(write("7709"))


async def test_lists_use_half_of_the_rate_limit() -> None:
    class SkippingClock(MachineClock):
        seconds = 0.0

        def monotonic(self) -> float:
            return self.seconds

        async def sleep(self, seconds: float) -> None:
            self.seconds += seconds

    async def read() -> list[Observation]:
        starts.append(clock.seconds)
        return []

    clock = SkippingClock()
    starts = list[float]()
    pacer = Pacer(clock, 60)
    for __ in range(3):
        await pacer.run(read)
    assert starts == [0, 2, 4]


async def test_read_only_system_is_never_written_to(tmp_path: Path) -> None:
    system = connect(tmp_path, KindSettingsApi())
    with pytest.raises(Refused):
        await system.delete("policy", "p1", 1, "key")
    kind = load_mappings(kind_folders(tmp_path, {Side.EMIAS: load_system(tmp_path / "system.yaml")}))[
        "policy"
    ].kind
    portal, clinic = (
        SideState(ref="1", presence=Presence.HERE, current={"last_name": name, "phone": phone})
        for name, phone in (("Орлова", "+79100000001"), ("Зверева", "+79100000002"))
    )
    merged = merge(Pair(id=1, kind="policy", gosuslugi=portal, emias=clinic), kind)
    assert Side.EMIAS not in merged.writes
    assert list(merged.conflicts) == ["last_name"]


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("{id: labId}", "{idd: labId}", "line 12.*idd"),
        ("{patient_id}", "{patient}", "line 13.*patient_id"),
        ("{patient_id}", "{policy_number}", "personal_data_in_url"),
        ("    answer:", "    login:", "line 14.*login"),
        ("read_only: true", "", "`change` is missing"),
    ],
)
def test_invalid_setting_is_reported(tmp_path: Path, old: str, new: str, error: str) -> None:
    with pytest.raises(Fatal, match=error):
        connect(tmp_path, KindSettingsApi(), SYSTEM.replace(old, new))


def test_kind_overrides_inherited_keys(tmp_path: Path) -> None:
    file = tmp_path / "emias.yaml"
    file.write_text(
        "extends: emias\nkinds: {visit: {record: {id: no}, bulk: null, list: {pages: {by: whole}}}}"
    )
    visit, policy = map(load_system(file).for_kind, ("visit", "policy"))
    assert (visit.record.id, visit.bulk, visit.list.pages.at) == ("no", None, None)
    assert (policy.record.id, policy.record.version) == ("id", visit.record.version)
    assert effective_keys(file, "visit")["record"] == effective_keys(file)["record"] | {"id": "no"}


@pytest.mark.parametrize("values", [False, True])
async def test_trace_has_no_secrets_and_values_only_on_request(tmp_path: Path, values: bool) -> None:
    system = connect(tmp_path, KindSettingsApi())
    tracer = Tracer(load_system(tmp_path / "system.yaml"), system._settings, values=values)
    with set_temporarily(TRACE, tracer.exchanges):
        await owners(system)
    requests = tracer.take("result", failed=False)
    text = msgspec.json.encode(requests).decode()
    assert (requests[0].key, requests[0].expected["kinds.result.record.id"]) == ("kinds.result.list", "labId")
    assert SECRET not in text
    assert ("p1" in text, "7701" in text) == (values, values)
