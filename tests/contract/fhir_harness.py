"""A third-party FHIR server, wrapped in the methods of `SystemHarness` that the contract tests use."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from secrets import randbelow
from typing import Any, ClassVar
from urllib.parse import quote

import aiohttp
from yarl import URL

from contract.system_harness import MemoryVault
from medmost.domain.record import Doc, Observation, Side
from medmost.mapping.load import load_mappings
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.http.aiohttp_transport import AiohttpTransport
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse
from medmost.systems.settings import EmiasSettings
from medmost_demo.fhir_clinic import FHIR_KINDS
from services.brokers import exclusive_server

FILE = shipped("fhir-r4")
RESOURCES = FILE.collections or {}
KINDS = {kind: mapping for kind, mapping in load_mappings(FHIR_KINDS).items() if kind in RESOURCES}
OMS = "https://fhir.ru/ig/core/systems/oms"
RECORDS_PER_KIND = 9
"""The number of records of each kind, which exceeds the size of a small page."""
MAX_ROWS = 50


class LossyTransport(AiohttpTransport):
    """A transport that counts requests and drops the next response to the HTTP method in `loses`."""

    def __init__(self) -> None:
        super().__init__(connections=16, connect=3)
        self.calls = 0
        self.loses = ""
        self.headers: dict[str, str] = {}  # added to each request

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.calls += not request.url.endswith("/metadata")  # retried until a busy server responds
        request.headers.update(self.headers)
        response = await super().__call__(request)
        if request.method == self.loses and not request.url.endswith("/_search"):
            self.loses = ""
            raise NoResponse("lost on its way back", arrived=True)
        return response


class FhirHarness:
    """HAPI FHIR in place of EMIAS. It creates its own records and leaves existing ones unchanged."""

    side = Side.EMIAS
    kinds = tuple(KINDS)
    changes_with_a_phone = frozenset({"telecom", "meta"})
    quiet_calls = 2  # one for changes and one for deletes
    calls_for_parts: ClassVar = {"policy": 1, "result": 2}  # Coverage; changed and deleted Observations
    versioned_by_time = ("result",)
    unsupported = frozenset(
        {
            "a second policy with the same number is rejected",
            "a key that is reused for another record is rejected",
            "a deleted record is found by our mark",
        }
    )

    def __init__(self, url: str, session: aiohttp.ClientSession) -> None:
        self._url = url
        self._session = session
        self._wire = LossyTransport()
        self._first_number = 78 * 10**14 + randbelow(10**10) * 1000
        self._since = ""
        """The time at which this instance created its first record, by the server's clock."""
        self._user_writes = 0
        """The number of policy writes that were not made through an adapter."""

    async def open(self) -> None:
        response = await self._make("policy")
        self._since = response["entry"][0]["response"]["lastModified"]
        self._user_writes = RECORDS_PER_KIND

    async def close(self) -> None:
        """Delete the records written since `open` and close the transport."""
        existing = [(RESOURCES[kind], ref) for kind in KINDS for ref in await self.present(kind)]
        if existing:
            await self._transact([("DELETE", f"{resource}/{ref}", None) for resource, ref in existing])
        await self._wire.close()

    async def has_every_kind(self) -> None:
        for kind in KINDS:
            if kind != "policy":
                await self._make(kind)

    async def _make(self, kind: str) -> Doc:
        records = [self._example(kind, number) for number in range(RECORDS_PER_KIND)]
        return await self._transact([("POST", RESOURCES[kind], record) for record in records])

    # The adapter.
    def adapter(self, **changes: Any) -> DeclarativeSystem:
        """Return a new adapter whose settings are overridden by `changes`."""
        empty = dict.fromkeys(("client_id", "client_secret", "api_key", "webhook_secret"), "")
        settings = EmiasSettings(
            base_url=self._url, environment="stand", collections=RESOURCES, **empty, **changes
        )
        return connect_emias(settings, MemoryVault(), MachineClock(), transport=self._wire, system=FILE)

    async def calls(self) -> int:
        return self._wire.calls

    async def drop_response(self, method: str) -> None:
        """Let the next request with this method take effect, but drop its response."""
        self._wire.loses = method

    # Data on the server.
    async def versions(self, kind: str = "policy") -> dict[str, int]:
        """Return the latest version of each record, including deleted ones, keyed by ref."""
        versions: dict[str, int] = {}
        for ref, version, _ in await self._history(kind):
            versions[ref] = max(version, versions.get(ref, 0))
        return versions

    async def present(self, kind: str) -> dict[str, int]:
        """Return the latest versions of the records that a full list returns, without deleted ones."""
        deleted = {ref for ref, _, method in await self._history(kind) if method == "DELETE"}
        return {ref: version for ref, version in (await self.versions(kind)).items() if ref not in deleted}

    async def writes(self) -> int:
        """Return the number of policy writes made by medmost."""
        return len(await self._history("policy")) - self._user_writes

    async def _history(self, kind: str) -> list[tuple[str, int, str]]:
        """Return the ref, version and method of every write since `open`."""
        rows: list[Doc] = []
        while len(rows) % MAX_ROWS == 0:
            query = f"_since={quote(self._since)}&_count={MAX_ROWS}&_offset={len(rows)}"
            page = await self._call("GET", f"{RESOURCES[kind]}/_history?{query}")
            if not page.get("entry"):
                break
            rows += page["entry"]
        return [
            (
                row["request"]["url"].split("/")[1],
                int(row["response"]["etag"].strip('W/"')),
                row["request"]["method"],
            )
            for row in rows
        ]

    # User actions.
    async def store(self, *resources: Doc) -> None:
        await self._transact([("PUT", f"{doc['resourceType']}/{doc['id']}", doc) for doc in resources])

    def deny(self, reference: str) -> None:
        """Make HAPI's access control deny one resource to the adapters."""
        self._wire.headers["X-Denied"] = reference

    async def some_policy(self) -> Observation:
        policy = await self.adapter().read("policy", min(await self.present("policy")))
        assert policy is not None
        return policy

    async def person(self, method: str, collection: str, ref: str = "", body: Doc | None = None) -> None:
        """Write to the server as one of its users. Only policies are supported."""
        assert collection == "policies"
        self._user_writes += 1
        await self._call(method, f"Patient/{ref}".rstrip("/"), body)

    async def spread_in_time(self) -> None:
        """Modify the policies in groups of three, a second apart. A FHIR cursor is only a timestamp."""
        for number, ref in enumerate(sorted(await self.present("policy"))[3:]):
            if number % 3 == 0:
                await asyncio.sleep(1.1)
            policy = await self._call("GET", f"Patient/{ref}")
            await self.person("PUT", "policies", ref, self.with_phone(policy, number))

    async def wait_out_overlap(self) -> None:
        """Wait until the existing records are outside a polling overlap of one second."""
        await asyncio.sleep(3)

    # Test documents.
    def copy_of(self, policy: Observation, number: int) -> Doc:
        """Return another patient's policy, without server-assigned members."""
        return self._example("policy", RECORDS_PER_KIND + number)

    def with_phone(self, doc: Doc, digits: int) -> Doc:
        return {**doc, "telecom": [{"system": "phone", "value": f"+7910{digits:07}"}]}

    def invalid_document(self, doc: Doc) -> tuple[Doc, str]:
        """Return a document that the server must reject, and a word expected in the reason."""
        return {**doc, "gender": "неважно"}, "gender"

    def key_of(self, doc: Doc) -> Doc:
        return {"identifier": [row for row in doc["identifier"] if row["system"] == OMS]}

    def _example(self, kind: str, number: int) -> Doc:
        fields = {rule.name: rule.example for rule in KINDS[kind].rule.fields}
        if kind == "policy":
            fields["policy_number"] = str(self._first_number + number)
        return KINDS[kind].write(Side.EMIAS, fields, None)

    # HTTP requests.
    async def _transact(self, requests: list[tuple[str, str, Doc | None]]) -> Doc:
        entries = [
            {"request": {"method": method, "url": url}} | ({} if body is None else {"resource": body})
            for method, url, body in requests
        ]
        return await self._call(
            "POST", "", {"resourceType": "Bundle", "type": "transaction", "entry": entries}
        )

    async def _call(self, method: str, path: str, body: Doc | None = None) -> Doc:
        async with self._session.request(
            method, URL(f"{self._url}/{path}".rstrip("/"), encoded=True), json=body
        ) as response:
            assert response.status < 300, await response.text()
            return dict(await response.json(content_type=None))


@asynccontextmanager
async def open_fhir_harness() -> AsyncIterator[FhirHarness]:
    """Yield the test run's HAPI FHIR server for exclusive use."""
    headers = {"Content-Type": "application/fhir+json", "Cache-Control": "no-cache"}
    with exclusive_server("hapi") as url:
        async with aiohttp.ClientSession(headers=headers) as session:
            remote = FhirHarness(url, session)
            await remote.open()
            try:
                yield remote
            finally:
                await remote.close()
