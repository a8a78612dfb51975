"""A system file can describe a typical REST framework accurately."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import orjson
import pytest
from typer.testing import CliRunner

from contract.system_harness import MemoryVault
from medmost.domain.errors import Fatal, Refused
from medmost.domain.record import Side
from medmost.features.setup.connect import cli as system_cli
from medmost.features.setup.connect.system_probe import SystemProbe
from medmost.features.setup.connect.trace import Tracer
from medmost.mapping.load import KindFolders, load_mappings
from medmost.sync.stops.environment import verify_rules
from medmost.systems.adapter.definition.load import load_system
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.contract import Write
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.settings import EmiasSettings
from support.memory.app import memory_env
from support.memory.systems import MemorySystem

FILE = """
system: clinic
title: {ru: Клиника, en: Clinic}
login: {by: none}
records: /{collection}
collections: {policy: policies}
record: {id: id, version: {at: saved, order: time}, changed: {at: saved, as: time UTC}}
list: {ask: {since: "{since}", page: "{page}"}, items: rows, pages: {by: border, size: 10}}
change: {guard: read}
delete: {guard: read}
find: {key: {method: GET, fields: {policy: {number: "{policyNumber}"}}, personal_data_in_url: true}}
"""
NOW = datetime(2026, 11, 23, 7, tzinfo=UTC)
PERSON = {
    "policyType": "3",
    "lastName": "Пробина",
    "firstName": "Вера",
    "birthDate": "1980-04-05",
    "sex": "F",
}


class RestServer:
    """Timestamps have milliseconds, a PUT leaves omitted members unchanged, and errors are by field."""

    def __init__(self, count: int, *, understands_since: bool = True) -> None:
        self.rows = {
            str(n): PERSON
            | {
                "id": str(n),
                "policyNumber": f"77990000000000{n:02}",
                "phone": "+79100000001",
                "status": "ACTIVE",
            }
            | {"saved": (NOW + timedelta(milliseconds=70 * n + 5)).isoformat()}
            for n in range(count)
        }
        self.supports_since = understands_since
        self.writes = 0
        self.nulls = "clear"

    async def close(self) -> None: ...

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        url = urlsplit(request.url)
        query = dict(parse_qsl(url.query))
        ref = url.path.partition("/policies/")[2]
        if request.method == "POST":
            return self._respond(400, {"phone": ["Too long."], "insurer": {"code": ["Unknown."]}})
        if request.method == "PUT":
            self.writes += 1
            saved = (NOW + timedelta(minutes=self.writes)).isoformat()
            body = orjson.loads(request.body or b"")
            if self.nulls == "reject" and None in body.values():
                return self._respond(400, {"phone": ["This field may not be null."]})
            self.rows[ref] |= {k: v for k, v in body.items() if v or self.nulls == "clear"} | {"saved": saved}
        if ref:
            return self._respond(200, self.rows[ref])
        since = datetime.fromisoformat(query.get("since", "1970-01-01T00:00:00Z"))
        rows = [
            row
            for row in sorted(self.rows.values(), key=lambda row: row["saved"])
            if datetime.fromisoformat(row["saved"]) >= since
            and query.get("number", row["policyNumber"]) == row["policyNumber"]
            and (self.supports_since or "since" not in query)
        ]
        return self._respond(200, {"rows": rows[int(query.get("page", 0)) * 10 :][:10]})

    def _respond(self, status: int, body: Any) -> HttpResponse:
        return HttpResponse(status, {"Date": "Mon, 23 Nov 2026 07:00:30 GMT"}, orjson.dumps(body))


def connect(directory: Path, server: RestServer, text: str = FILE) -> DeclarativeSystem:
    (directory / "clinic.yaml").write_text(text, encoding="utf-8")
    empty = dict.fromkeys(("client_id", "client_secret", "api_key", "webhook_secret"), "")
    settings = EmiasSettings(base_url="http://clinic.invalid", collections={"policy": "policies"}, **empty)  # type: ignore[arg-type]  # all are strings
    return connect_emias(
        settings,
        MemoryVault(),
        MachineClock(),
        transport=server,
        system=load_system(directory / "clinic.yaml"),
    )


async def test_list_with_milliseconds_is_read_completely(tmp_path: Path) -> None:
    system = connect(tmp_path, RestServer(45))
    assert len({row.ref async for page in system.changes("policy", None) for row in page.observations}) == 45


@pytest.mark.parametrize(
    ("nulls", "state"), [("clear", "level"), ("ignore", "conflict"), ("reject", "conflict")]
)
async def test_cleared_value_is_cleared_or_reported(tmp_path: Path, nulls: str, state: str) -> None:
    server = RestServer(1)
    gosuslugi = MemorySystem(Side.GOSUSLUGI)
    server.nulls = nulls
    clinic = connect(tmp_path, server)
    options: Any = {
        "overlay": KindFolders(supported=frozenset({"policy"})),
        "systems": {Side.GOSUSLUGI: gosuslugi, Side.EMIAS: clinic},
    }
    async with memory_env(tmp_path, **options) as app:
        await app.synchronize()
        gosuslugi.edit("policy", gosuslugi.refs("policy")[0], Телефон=None)
        await app.synchronize()
        assert await app.states("policy") == {state: 1}
    assert (server.writes, server.rows["0"]["phone"] is None) == (2, state == "level")


async def test_errors_by_field_are_reported(tmp_path: Path) -> None:
    write = Write(kind="policy", ref=None, doc=PERSON, base=None, expected=-1, key="k", origin=None)
    with pytest.raises(Refused) as caught:
        await connect(tmp_path, RestServer(0)).write(write)
    assert (caught.value.reason, caught.value.field) == ("phone: Too long.; insurer.code: Unknown.", "phone")


@pytest.mark.parametrize("supports_since", [True, False])
async def test_trial_detects_a_second_page_that_is_wrongly_empty(
    tmp_path: Path, supports_since: bool
) -> None:
    system = connect(tmp_path, RestServer(25, understands_since=supports_since))
    trial = SystemProbe(
        system, load_mappings()["policy"], file=load_system(tmp_path / "clinic.yaml"), now=NOW
    )
    await trial.read_only()
    assert ["{since}" in step.why for step in trial.steps if step.broken] == (
        [] if supports_since else [True]
    )


class LimitsPageSize(RestServer):
    async def __call__(self, request: HttpRequest) -> HttpResponse:
        if int(dict(parse_qsl(urlsplit(request.url).query)).get("size", 0)) > 100:
            return self._respond(400, {"size": ["Page size must not exceed 100."]})
        return await super().__call__(request)


@pytest.mark.parametrize("values", [False, True])
@pytest.mark.parametrize("size", ["{size}", "500"])
async def test_trial_names_the_remedy_for_a_rejected_list(tmp_path: Path, size: str, values: bool) -> None:
    text = FILE.replace('page: "{page}"', f'page: "{{page}}", size: "{size}"')
    text = text.replace(", size: 10}", "}") if size == "{size}" else text
    system = connect(tmp_path, LimitsPageSize(5), text)
    file = load_system(tmp_path / "clinic.yaml")
    tracer = Tracer(file, system._settings, values=values)
    trial = SystemProbe(system, load_mappings()["policy"], file=file, now=NOW, tracer=tracer)
    await trial.check_lists()
    step = trial.steps[0]
    assert step.broken
    for reason in (step.why, step.why_ru):
        assert ("must not exceed" in reason, "--values" in reason) == (values, not values)
        assert ("systems.emias.page_size" in reason) == (size == "{size}")


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (FILE, None),
        (FILE.replace(", personal_data_in_url: true", ""), "personal_data_in_url"),
        (FILE.partition("find:")[0], "creates: [gosuslugi]"),
    ],
    ids=["opt-in", "no opt-in", "no search"],
)
def test_system_check_applies_the_rules_of_mapping_check(
    tmp_path: Path, text: str, error: str | None
) -> None:
    (tmp_path / "systems").mkdir()
    (path := tmp_path / "systems" / "clinic.yaml").write_text(text, encoding="utf-8")
    result = CliRunner().invoke(system_cli.app, ["check", str(path)])
    assert (
        error in result.exception.en
        if error and isinstance(result.exception, Fatal)
        else (error, result.exit_code) == (None, 0)
    )


async def test_settings_may_change_until_the_first_poll(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as app:

        async def stops(fingerprint: str) -> bool:
            return await app.database.write(lambda tx: verify_rules(tx, app.context, {"emias": fingerprint}))

        assert [await stops("a"), await stops("b")] == [False, False]
        await app.synchronize()
        assert [await stops("b"), await stops("c")] == [False, True]
