"""An in-process simulator on free ports, and a raw HTTP client for each of its systems."""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import cache
from typing import Any
from urllib.parse import quote

import aiohttp
import orjson

from medmost_stand.auth.credentials import generate_credentials
from medmost_stand.simulator import Simulator, SimulatorSettings, SystemName
from medmost_stand.world import World
from stand.tiny import tiny_world

Body = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Names:
    """The paths, fields and headers that the two APIs name differently."""

    base: str
    rows: str
    version: str
    changed: str
    origin: str
    deleted: str
    since: str
    size: str
    search: str
    batch: str
    idempotency: str
    number: str


NAMES: dict[SystemName, Names] = {
    "emias": Names(
        "/api/v1",
        "items",
        "version",
        "updatedAt",
        "originId",
        "deletedAt",
        "updatedSince",
        "pageSize",
        ":search",
        ":batch",
        "Idempotency-Key",
        "policyNumber",
    ),
    "gosuslugi": Names(
        "/api/exchange/v1",
        "content",
        "редакция",
        "изменено",
        "внешнийИд",
        "удалено",
        "changedAfter",
        "size",
        "/search",
        "/batch",
        "X-Request-Id",
        "Номер полиса",
    ),
}


@dataclass(slots=True)
class Reply:
    status: int
    headers: Mapping[str, str]  # case-insensitive
    raw: bytes

    @property
    def json(self) -> Any:
        return orjson.loads(self.raw)

    @property
    def lines(self) -> list[Any]:
        return [orjson.loads(line) for line in self.raw.splitlines() if line]


@dataclass(slots=True)
class Client:
    """An HTTP client for one system. By default, `call` sends the registered client's token and API key."""

    name: SystemName
    simulator: Simulator
    session: aiohttp.ClientSession
    headers: dict[str, str] = field(default_factory=dict)

    @property
    def names(self) -> Names:
        return NAMES[self.name]

    @property
    def address(self) -> str:
        return self.simulator.addresses[self.name]

    async def log_in(self) -> None:
        token = (await self.call("POST", "/stand/tokens", {"kind": "valid"})).json["access_token"]
        self.headers = {"Authorization": f"Bearer {token}"}
        if self.name == "emias":
            self.headers["X-API-Key"] = self.simulator.credentials.emias_api_key

    async def call(
        self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None, **query: Any
    ) -> Reply:
        request_headers = self.headers if headers is None else headers
        data = None if body is None else orjson.dumps(body)
        async with self.session.request(
            method,
            self.address + path,
            data=data,
            headers=request_headers,
            params=query,
            allow_redirects=False,
        ) as response:
            return Reply(response.status, response.headers, await response.read())

    async def list(self, collection: str, **query: Any) -> Reply:
        return await self.call("GET", f"{self.names.base}/{collection}", **query)

    async def get(self, collection: str, record_id: str) -> Reply:
        return await self.call("GET", self._record_path(collection, record_id))

    async def create(self, collection: str, body: Body, key: str | None = None) -> Reply:
        extra = {} if key is None else {self.names.idempotency: key}
        return await self.call("POST", f"{self.names.base}/{collection}", body, self.headers | extra)

    async def put(self, collection: str, record_id: str, body: Body, version: int | None) -> Reply:
        extra = {} if version is None else {"If-Match": f'"{version}"'}
        return await self.call("PUT", self._record_path(collection, record_id), body, self.headers | extra)

    async def delete(self, collection: str, record_id: str, version: int | None = None) -> Reply:
        extra = {} if version is None else {"If-Match": f'"{version}"'}
        return await self.call("DELETE", self._record_path(collection, record_id), None, self.headers | extra)

    async def as_user(self, method: str, path: str, body: Body | None = None) -> Reply:
        """Perform an action as a user of this system's own interface."""
        return await self.call(method, f"/stand/act/{path}", body)

    async def effects(self) -> list[Body]:
        return (await self.call("GET", "/stand/effects")).lines

    async def faults(self, *rules: Body) -> None:
        response = await self.call("PUT", "/stand/faults", {"rules": list(rules)})
        assert response.status == 200, response.raw.decode()

    def _record_path(self, collection: str, record_id: str) -> str:
        return f"{self.names.base}/{collection}/{quote(record_id)}"


@dataclass(slots=True)
class RunningSimulator:
    """A running simulator and its authenticated clients."""

    simulator: Simulator
    clients: dict[SystemName, Client]

    def __getitem__(self, name: SystemName) -> Client:
        return self.clients[name]


@cache
def shared_key_pair() -> dict[str, str]:
    """Return a key pair for the registered client. Generating it takes longer than most tests."""
    credentials = generate_credentials()
    return {name: getattr(credentials, name) for name in ("gosuslugi_key", "gosuslugi_certificate", "signer")}


@asynccontextmanager
async def running_simulator(
    world: Callable[[], World] | None = tiny_world, only: SystemName | None = None, **settings: Any
) -> AsyncIterator[RunningSimulator]:
    """Run a simulator with the data from `world`, which defaults to the tiny data set.

    If `world` is None, generate the data from the `people` and `seed` settings. A simulator with a
    saved state or a configuration directory generates its own key pair.
    """
    if not settings.keys() & {"state", "config"}:
        settings["secrets"] = shared_key_pair()
    ports: dict[SystemName, int] = {"gosuslugi": 0, "emias": 0}
    simulator = Simulator(SimulatorSettings(ports=ports, only=only, world=world, **settings))
    await simulator.start()
    try:
        async with aiohttp.ClientSession() as session:
            clients = {name: Client(name, simulator, session) for name in simulator.servers}
            for client in clients.values():
                await client.log_in()
            yield RunningSimulator(simulator, clients)
    finally:
        await simulator.stop()
