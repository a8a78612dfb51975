"""Pages that are too large, and records that are too large or too deep, over a real HTTP connection."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import datetime
from typing import Any

import msgspec
import orjson
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from hypothesis import given
from hypothesis import strategies as st

from contract.system_harness import MemoryVault
from medmost.domain.errors import Transient
from medmost.domain.placeholders import HELD
from medmost.domain.record import Observation, Side
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.contract import System, no_records, reading
from medmost.systems.http.record_filter import StreamingRecordFilter
from medmost.systems.http.transport import HttpRequest, HttpResponse, ResponseTooLarge
from medmost.systems.settings import EmiasSettings
from support.memory.fhir_clinic import MAPPINGS, FhirClinic, directory

pytestmark = pytest.mark.slow

LIMIT = 100_000
QUERY = {"since": "{since}", "size": "{size}"}
STYLES: dict[str, dict[str, Any]] = {
    "token": {
        "ask": QUERY,
        "next": {"at": "{token}", "size": "{size}"},
        "pages": {"by": "token", "at": "next"},
    },
    "link": {"ask": QUERY, "pages": {"by": "link", "at": "link"}},
    "number": {"ask": QUERY | {"page": "{page}"}, "pages": {"by": "border"}},
}


@pytest.fixture(autouse=True)
def small_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("medmost.systems.http.aiohttp_transport.MAX_RESPONSE_BYTES", LIMIT)
    monkeypatch.setattr("medmost.systems.http.record_filter.MAX_RECORD_BYTES", LIMIT - 1000)


def stamp(number: int) -> str:
    return f"2026-01-01T10:{number:02}:00+03:00"


@asynccontextmanager
async def serving(style: str, extras: list[bytes], *, endless: bool = False) -> AsyncIterator[System]:
    """Serve one record for each raw JSON value in `extras`."""
    records = [
        b'{"extra":%b,"id":"%d","version":1,"updatedAt":"%b"}' % (extra, number, stamp(number).encode())
        for number, extra in enumerate(extras)
    ]

    async def respond(request: web.BaseRequest) -> web.Response:
        if (ref := request.path.rpartition("/")[2]).isdigit():
            return web.Response(body=records[int(ref)], content_type="application/json")
        size = int(request.query["size"])
        start = int(request.query.get("at", 0))
        if "since" in request.query:
            since = datetime.fromisoformat(request.query["since"])
            start = sum(datetime.fromisoformat(stamp(n)) < since for n in range(len(records)))
            start += size * int(request.query.get("page", 0))
        after = start + size if endless or start + size < len(records) else None
        tail = orjson.dumps({"next": after, "link": after and f"{request.path}?at={after}&size={size}"})
        body = b'{"items":[%b],%b' % (b",".join(records[start : start + size]), tail[1:])
        return web.Response(body=body, content_type="application/json")

    file = msgspec.to_builtins(shipped("emias")) | {"login": {"by": "none"}}
    file["list"] = {"items": "items", **STYLES[style]}
    async with RawTestServer(respond) as server:
        secrets = dict.fromkeys(("webhook_secret", "client_id", "client_secret", "api_key"), "")
        settings = msgspec.convert(
            secrets | {"base_url": f"http://127.0.0.1:{server.port}", "collections": {"policy": "policies"}},
            EmiasSettings,
        )
        definition = msgspec.convert(file, type(shipped("emias")))
        system = connect_emias(settings, MemoryVault(), MachineClock(), system=definition)
        try:
            yield system
        finally:
            await system.close()


async def list_records(system: System, kind: str = "policy") -> dict[str, Observation]:
    with reading(known=no_records):
        return {
            observation.ref: observation
            async for page in system.changes(kind, None)
            for observation in page.observations
        }


@pytest.mark.parametrize("style", STYLES)
async def test_large_page_is_requested_in_halves(style: str) -> None:
    extras = [orjson.dumps("x" * (30_000 if 10 <= number < 20 else 1)) for number in range(50)]
    async with serving(style, extras) as system:
        records = await list_records(system)
        assert system.health().reachable
    assert [orjson.dumps((records[str(n)].doc or {})["extra"]) for n in range(50)] == extras


@pytest.mark.parametrize("style", STYLES)
@pytest.mark.parametrize(
    ("extra", "reason"),
    [
        (b'"%b"' % (b'\\"}' * LIMIT), "too_large"),
        (b"[%b0]" % (b'{"a":"]"},' * (LIMIT // 5)), "too_large"),
        (b"[" * 2000 + b"]" * 2000, "too_deep"),
        (b'{"a":' * 100_000 + b"0" + b"}" * 100_000, "too_deep"),
        (b'"\\ud800"', "malformed"),
        (b"1e999", "malformed"),
    ],
    ids=["text", "array", "deep", "deep and large", "surrogate", "infinity"],
)
async def test_bad_record_becomes_a_placeholder(style: str, extra: bytes, reason: str) -> None:
    async with serving(style, [b"0", extra, b"2"]) as system:
        docs = {ref: record.doc or {} for ref, record in (await list_records(system)).items()}
        single = await system.read("policy", "1")
    assert (docs["0"]["extra"], docs["2"]["extra"], "extra" in docs["1"]) == (0, 2, False)
    assert docs["1"][HELD][0] == reason
    assert len(extra) < docs["1"][HELD][1] < len(extra) + 100
    assert single is not None
    assert single.doc == docs["1"]


async def test_endless_empty_pages_end_with_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("medmost.systems.adapter.paging.guards.MAX_EMPTY_PAGES", 20)
    async with serving("token", [], endless=True) as system:
        with pytest.raises(Transient, match="more than 20 empty pages"):
            await list_records(system)


VALUES = st.recursive(
    st.none() | st.integers(0, 9) | st.text('\\"{}[],:я'),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text('\\"{,a'), inner, max_size=3),
)


@given(VALUES, st.integers(0, 3), st.integers(1, 7))
def test_filter_preserves_valid_json_in_any_chunks(value: Any, depth: int, step: int) -> None:
    text = orjson.dumps(value, option=orjson.OPT_INDENT_2)
    records = StreamingRecordFilter(depth, validate=True)
    for start in range(0, len(text), step):
        records.feed(text[start : start + step])
    assert records.result() == text


def size_limited(handle: Callable[[HttpRequest], HttpResponse]) -> Callable[[HttpRequest], HttpResponse]:
    def respond(request: HttpRequest) -> HttpResponse:
        if len((response := handle(request)).body) > LIMIT:
            raise ResponseTooLarge(len(response.body))
        return response

    return respond


async def test_large_fhir_bundle_is_requested_in_halves(monkeypatch: pytest.MonkeyPatch) -> None:
    clinics = [directory()[0] | {"id": str(n), "alias": ["x" * 30_000]} for n in range(10)]
    clinic = FhirClinic(*clinics)
    monkeypatch.setattr(clinic.server, "_handle", size_limited(clinic.server._handle))
    assert len(await list_records(clinic.system, "organization")) == 10


async def test_deep_fhir_resource_is_held() -> None:
    extension: list[Any] = []
    for _ in range(60):
        extension = [{"url": "urn:example", "extension": extension}]
    clinic = FhirClinic(directory()[0] | {"extension": extension})
    (record,) = (await list_records(clinic.system, "organization")).values()
    reading = MAPPINGS["organization"].read(Side.EMIAS, record.doc or {})
    assert [problem.reason for problem in reading.problems] == ["too_deep"]
