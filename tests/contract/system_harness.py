"""Harnesses for both simulated systems over real sockets, using the simulator's admin API."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path
from typing import Any, ClassVar

import aiohttp
import msgspec
import orjson

from medmost.domain.kinds import BUILTIN_KINDS
from medmost.domain.record import Doc, Observation, Side
from medmost.systems.adapter.definition.load import load_system
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias, connect_gosuslugi
from medmost.systems.contract import KnownRecords, Page, System, Write, no_records
from medmost.systems.http.transport import Transport
from medmost.systems.settings import EmiasSettings, GosuslugiSettings
from medmost_stand.simulator import Simulator, SimulatorSettings
from medmost_stand.world import World, build_world

COLLECTIONS = {kind: {"policy": "policies"}.get(kind, f"{kind}s") for kind in BUILTIN_KINDS}
TODAY = date(2026, 11, 23)
NUMBER = {Side.GOSUSLUGI: "Номер полиса", Side.EMIAS: "policyNumber"}
PHONE = {Side.GOSUSLUGI: "Телефон", Side.EMIAS: "phone"}
STAMP = {Side.GOSUSLUGI: "изменено", Side.EMIAS: "updatedAt"}
VERSION = {Side.GOSUSLUGI: "редакция", Side.EMIAS: "version"}
ORIGIN = {Side.GOSUSLUGI: "внешнийИд", Side.EMIAS: "originId"}
OWN_FIELD = {Side.GOSUSLUGI: "Примечание портала", Side.EMIAS: "ehrId"}


class MemoryVault:
    def __init__(self) -> None:
        self.secrets: dict[str, bytes | None] = {}

    def renewal_lease(self, name: str) -> None:
        """Return no lease, because no other process renews these tokens."""

    async def load(self, name: str) -> bytes | None:
        return self.secrets.get(name)

    async def save(self, name: str, secret: bytes | None) -> None:
        self.secrets[name] = secret


def phone(side: Side, digits: int) -> str:
    text = f"{digits:07}"
    return f"+7(910){text}" if side is Side.GOSUSLUGI else f"+7910{text}"


@dataclass
class SystemHarness:
    """One running simulated system and the adapters connected to it."""

    side: Side
    simulator: Simulator
    session: aiohttp.ClientSession
    vault: MemoryVault = field(default_factory=MemoryVault)
    adapters: list[System] = field(default_factory=list)

    unsupported: ClassVar[frozenset[str]] = frozenset()
    """Descriptions of the contract guarantees that the system does not provide."""
    quiet_calls: ClassVar[int] = 1
    calls_for_parts: ClassVar[dict[str, int]] = {}
    """The additional calls that a polling cycle makes for resources that are parts of a kind's records."""
    versioned_by_time: ClassVar[tuple[str, ...]] = ()
    kinds: ClassVar[tuple[str, ...]] = tuple(BUILTIN_KINDS)

    @property
    def changes_with_a_phone(self) -> set[str]:
        """The members of a policy that change when its phone number is updated."""
        return {PHONE[self.side], VERSION[self.side], STAMP[self.side]}

    @property
    def address(self) -> str:
        return self.simulator.addresses[self.side.value]

    def adapter(self, known: KnownRecords = no_records, **changes: Any) -> Any:
        """Return a new adapter. `changes` overrides settings, and `known` simulates stored records."""
        keys = self.simulator.credentials
        clock = MachineClock()
        shared = (
            {"base_url": self.address, "environment": "stand", "in_flight": 16}
            | {"collections": COLLECTIONS}
            | changes
        )
        connector: System
        if self.side is Side.GOSUSLUGI:
            credentials = {
                "api_key": keys.gosuslugi_api_key,
                "webhook_secret": keys.gosuslugi_webhook,
                "signer": keys.signer,
                "key": keys.gosuslugi_key,
                "certificate": keys.gosuslugi_certificate,
            }
            connector = connect_gosuslugi(
                msgspec.convert(credentials | shared, GosuslugiSettings), self.vault, clock, known=known
            )
        else:
            credentials = {
                "client_id": "medmost",
                "client_secret": keys.emias_client_secret,
                "api_key": keys.emias_api_key,
                "webhook_secret": keys.emias_webhook,
            }
            connector = connect_emias(msgspec.convert(credentials | shared, EmiasSettings), self.vault, clock)
        self.adapters.append(connector)
        return connector

    async def export(self, collection: str = "policies") -> dict[str, Doc]:
        rows = await self._lines(f"/stand/export/{collection}")
        return {row["id"]: row for row in rows}

    async def versions(self, kind: str = "policy") -> dict[str, int]:
        """Return the latest version of each record, including deleted ones, keyed by ref."""
        return {ref: row[VERSION[self.side]] for ref, row in (await self.export(COLLECTIONS[kind])).items()}

    async def present(self, kind: str) -> dict[str, int]:
        """Return the latest versions of the records that a full list returns."""
        return await self.versions(kind)

    async def writes(self) -> int:
        """Return the number of writes made by medmost."""
        return len(await self.effects())

    async def effects(self) -> list[Doc]:
        return await self._lines("/stand/effects")

    async def person(
        self, method: str, collection: str, ref: str | None = None, body: Doc | None = None
    ) -> Doc:
        """Write to the system as one of its users."""
        path = f"/stand/act/{collection}" + (f"/{ref}" if ref else "")
        async with self.session.request(method, self.address + path, json=body) as response:
            assert response.status < 300, await response.text()
            return orjson.loads(await response.read())

    async def faults(self, *rules: Doc) -> None:
        async with self.session.put(self.address + "/stand/faults", json={"rules": list(rules)}) as response:
            assert response.status == 200, await response.text()

    async def drop_response(self, method: str) -> None:
        """Let the next request with this method take effect, but drop its response."""
        await self.faults({"method": method, "collection": "policies", "effect": "answer-lost", "count": 1})

    async def has_every_kind(self) -> None:
        """Do nothing, because the simulator always has every kind."""

    async def wait_out_overlap(self) -> None:
        """Do nothing, because the simulator's records are already old."""

    async def calls(self) -> int:
        """Return the number of API requests so far, excluding token requests."""
        return await self.calls_to("/api/")

    async def calls_to(self, path: str) -> int:
        """Return the number of requests so far whose path starts with `path`."""
        async with self.session.get(self.address + "/stand/calls") as response:
            rows = orjson.loads(await response.read())["calls"]
        return sum(row["count"] for row in rows if row["path"].startswith(path))

    async def tokens(self, lifetime: int | None = None) -> list[Any]:
        """Return the tokens issued so far. If set, `lifetime` is the lifetime of new tokens in seconds."""
        url = self.address + "/stand/tokens"
        request = (
            self.session.get(url)
            if lifetime is None
            else self.session.put(url, json={"life_seconds": lifetime})
        )
        async with request as response:
            assert response.status == 200, await response.text()
            return orjson.loads(await response.read())["issued"]

    async def shift_clock(self, seconds: float) -> None:
        async with self.session.post(
            self.address + "/stand/clock", json={"shift_seconds": seconds}
        ) as response:
            assert response.status == 200, await response.text()

    async def some_policy(self) -> Observation:
        """Return a policy that was not seeded as conflicting, invalid or foreign."""
        planted = self.simulator.servers[self.side.value].state.population.planted["policies"]
        planted_refs = {ref for name in ("conflict", "invalid", "foreign") for ref in planted.get(name, [])}
        refs = [ref for ref in await self.export() if ref not in planted_refs]
        observation = await self.adapter().read("policy", refs[0])
        assert observation is not None
        return observation

    def copy_of(self, policy: Observation, number: int) -> Doc:
        """Return a copy of the policy with another number and without server-assigned members."""
        assert policy.doc is not None
        server_fields = ("id", VERSION[self.side], STAMP[self.side], ORIGIN[self.side])
        copy = {name: value for name, value in policy.doc.items() if name not in server_fields}
        copy[NUMBER[self.side]] = f"77{number:014}"
        return copy

    def with_phone(self, doc: Doc, digits: int) -> Doc:
        return {**doc, PHONE[self.side]: phone(self.side, digits)}

    def invalid_document(self, doc: Doc) -> tuple[Doc, str]:
        """Return a document that the system must reject, and a word expected in the reason."""
        return {**doc, PHONE[self.side]: "позвоните маме"}, PHONE[self.side]

    def key_of(self, doc: Doc) -> Doc:
        return {NUMBER[self.side]: doc[NUMBER[self.side]]}

    async def _lines(self, path: str) -> list[Doc]:
        async with self.session.get(self.address + path) as response:
            assert response.status == 200, await response.text()
            return [orjson.loads(line) for line in (await response.read()).splitlines() if line]


def change(remote: Any, policy: Observation, digits: int, *, key: str = "k1") -> Write:
    """Return a write that changes the phone number, conditional on the version that was read."""
    assert policy.doc is not None
    return Write(
        kind="policy",
        ref=policy.ref,
        doc=remote.with_phone(policy.doc, digits),
        base=policy.doc,
        expected=policy.version,
        key=key,
        origin=None,
    )


def creation(remote: Any, policy: Observation, number: int, *, key: str = "c1") -> Write:
    """Return a write that creates another policy with an origin ID."""
    doc = remote.copy_of(policy, number)
    return Write(kind="policy", ref=None, doc=doc, base=None, expected=-1, key=key, origin=f"mm-{number}")


@asynccontextmanager
async def running(
    side: Side, world: Callable[[], World] | None = None, **settings: Any
) -> AsyncIterator[SystemHarness]:
    """Run one simulated system on a free port, with 40 patients unless `world` is passed."""
    world_factory = world or (lambda: build_world(40, 7, TODAY))
    simulator = Simulator(
        SimulatorSettings(
            ports={"gosuslugi": 0, "emias": 0}, only=side.value, world=world_factory, **settings
        )
    )
    await simulator.start()
    try:
        async with aiohttp.ClientSession() as session:
            remote = SystemHarness(side, simulator, session)
            try:
                yield remote
            finally:
                for adapter in remote.adapters:
                    await adapter.close()
    finally:
        await simulator.stop()


async def read_all(pages: AsyncIterator[Page]) -> tuple[dict[str, int], Page]:
    """Return the latest version of each listed record, and the last page."""
    latest_versions: dict[str, int] = {}
    last: Page | None = None
    async for page in pages:
        for observation in page.observations:
            latest_versions[observation.ref] = max(
                observation.version, latest_versions.get(observation.ref, -1)
            )
        last = page
    assert last is not None
    return latest_versions, last


def connected(folder: Path, text: str, transport: Transport, **settings: Any) -> DeclarativeSystem:
    """Return a connector for the system file `text` that uses the transport `transport`.

    Credentials are empty unless `settings` overrides them.
    """
    (folder / "system.yaml").write_text(text, encoding="utf-8")
    file = load_system(folder / "system.yaml")
    empty = dict.fromkeys(("client_id", "client_secret", "api_key", "webhook_secret"), "")
    defaults = {"base_url": "http://127.0.0.1:9", "environment": "stand", "collections": file.collections}
    full_settings = msgspec.convert({**empty, **defaults, **settings}, EmiasSettings)
    return connect_emias(full_settings, MemoryVault(), MachineClock(), transport=transport, system=file)
