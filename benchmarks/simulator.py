"""The simulator in a subprocess, and a direct HTTP client that provides the ceilings."""

import os
import socket
import subprocess
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
import orjson
from tools.ports import free_port

from benchmarks.measure import PROGRAMS
from medmost.config import Config, load_config
from medmost.domain.record import Doc, Side
from medmost.systems.connect import connect

START_SECONDS = 300.0
COLLECTION = {Side.GOSUSLUGI: "/api/exchange/v1/policies", Side.EMIAS: "/api/v1/policies"}
BATCH = {
    Side.GOSUSLUGI: ("/batch", "operations", "results", 100),
    Side.EMIAS: (":batch", "items", "items", 500),
}
PAGE = {Side.GOSUSLUGI: 500, Side.EMIAS: 1000}


@dataclass(frozen=True)
class Simulator:
    """A running simulator and the configuration directory that it generated."""

    folder: Path
    urls: dict[Side, str]

    def config(self, **overrides: str) -> Config:
        """Load the configuration, with the rate limits effectively disabled.

        `overrides` are additional settings, keyed by environment variable name.
        """
        return load_config(self.folder, self.environ(**overrides))

    def environ(self, **overrides: str) -> dict[str, str]:
        limits = {f"MEDMOST_SYSTEMS__{side.value.upper()}__PER_MINUTE": "1000000000" for side in Side}
        return {**os.environ, "MEDMOST_CONFIG": str(self.folder), **limits, **overrides}


@contextmanager
def run_simulator(
    folder: Path, people: int = 12, *flags: str, programs: Path = PROGRAMS
) -> Iterator[Simulator]:
    """Run both simulated systems on free ports until the block exits.

    `people` is the number of patients, `flags` are additional arguments for `medmost-stand`, and `programs`
    is the directory that contains it.
    """
    ports = {side: free_port() for side in Side}
    urls = {side: f"http://127.0.0.1:{port}" for side, port in ports.items()}
    command = [str(programs / "medmost-stand"), "--people", str(people), "--limit", str(10**9)]
    for side, port in ports.items():
        command += [f"--{side.value}-port", str(port)]
    command += ["--write-config", str(folder), *flags]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, start_new_session=True)
    try:
        for port in ports.values():
            wait_for_port(port, process)
        yield Simulator(folder, urls)
    finally:
        process.terminate()
        process.wait()


def wait_for_port(port: int, process: subprocess.Popen[bytes]) -> None:
    """Wait until a process listens on its port. Raise `RuntimeError` if it exits or times out."""
    deadline = time.monotonic() + START_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        try:
            socket.create_connection(("127.0.0.1", port), timeout=1).close()
        except OSError:
            time.sleep(0.02)
        else:
            return
    raise RuntimeError("the program did not start")


class _MemoryVault(dict[str, bytes | None]):
    """An in-memory secret store."""

    def renewal_lease(self, name: str) -> None:
        """Return no lock, because no other process renews these secrets."""

    async def load(self, name: str) -> bytes | None:
        return self.get(name)

    async def save(self, name: str, secret: bytes | None) -> None:
        self[name] = secret


@dataclass
class RawClient:
    """An authenticated aiohttp session for one system, with the requests that the ceilings need."""

    side: Side
    session: aiohttp.ClientSession

    async def pages(self) -> AsyncIterator[list[Doc]]:
        """Yield all policies page by page, decoded but not mapped."""
        path = COLLECTION[self.side]
        number = 0
        token = None
        while True:
            query = f"?page={number}&size={PAGE[self.side]}"
            if self.side is Side.EMIAS:
                query = f"?pageSize={PAGE[self.side]}" + (f"&pageToken={token}" if token else "")
            async with self.session.get(path + query) as response:
                payload = orjson.loads(await response.read())
            docs = payload["items" if self.side is Side.EMIAS else "content"]
            yield docs
            token = payload.get("nextPageToken")
            number = number + 1
            if token is None and len(docs) < PAGE[self.side]:
                return

    async def set_faults(self, *rules: dict[str, Any]) -> None:
        """Replace the system's fault rules, which apply to every client."""
        async with self.session.put("/stand/faults", json={"rules": rules}) as response:
            response.raise_for_status()

    async def count(self) -> int:
        return sum([len(page) async for page in self.pages()])

    async def put(self, ref: str, doc: Doc, version: int) -> None:
        headers = {"If-Match": f'"{version}"', "Content-Type": "application/json"}
        path = f"{COLLECTION[self.side]}/{ref}"
        async with self.session.put(path, data=orjson.dumps(doc), headers=headers) as response:
            orjson.loads(await response.read())
            if response.status != 200:
                raise RuntimeError(f"{response.status} from {self.side}")

    async def create(self, docs: Sequence[Doc]) -> None:
        """Create records, using the largest batch that the system accepts."""
        suffix, name, results, batch_size = BATCH[self.side]
        for start in range(0, len(docs), batch_size):
            body = {name: [{"method": "POST", "record": doc} for doc in docs[start : start + batch_size]]}
            headers = {"Content-Type": "application/json"}
            path = COLLECTION[self.side] + suffix
            async with self.session.post(path, data=orjson.dumps(body), headers=headers) as response:
                payload: dict[str, Any] = orjson.loads(await response.read())
            rejected = [result for result in payload[results] if result["status"] != 201]
            if rejected:
                raise RuntimeError(f"{self.side} rejected {len(rejected)} records: {rejected[0]}")


@asynccontextmanager
async def bare(config: Config, side: Side, url: str) -> AsyncIterator[RawClient]:
    """Open a direct session. medmost's adapter fetches the token once, and all other requests use aiohttp."""
    secrets = _MemoryVault()
    collections = {"policy": "policies"}  # the application derives this from the mappings
    settings = (
        msgspec.structs.replace(config.systems.gosuslugi, collections=collections),
        msgspec.structs.replace(config.systems.emias, collections=collections),
    )
    systems = await connect(*settings, secrets)
    await systems[side].probe()
    for system in systems.values():
        await system.close()
    token = orjson.loads(next(secret for secret in secrets.values() if secret))["value"]
    headers = {"Authorization": f"Bearer {token}"}
    if side is Side.EMIAS:
        headers["X-API-Key"] = config.systems.emias.api_key
    async with aiohttp.ClientSession(
        url, headers=headers, connector=aiohttp.TCPConnector(limit=0)
    ) as session:
        yield RawClient(side, session)
