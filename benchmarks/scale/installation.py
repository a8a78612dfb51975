"""medmost, its console and the simulator in this process. No background work runs unless a case starts it."""

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import aiohttp
import orjson
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from litestar import Litestar
from tools.ports import free_port

from benchmarks.scale.server import query
from medmost.app import App
from medmost.bootstrap import open_app
from medmost.config import Config
from medmost.config.loader import load_config
from medmost.console.app import make_console
from medmost.dispatch import operate
from medmost.features.federal.booking.runner import BookingRunner
from medmost.server.http import serve
from medmost.server.run import citizens_page, console_ports
from medmost_demo.channel_activity import export
from medmost_stand.simulator import Simulator, SimulatorSettings

PEOPLE: Final = 100
PASSWORD: Final = "Stand-pult-1"


@dataclass
class Installation:
    """The application, and clients of the two simulated systems."""

    app: App
    console: Litestar
    booking: BookingRunner
    portal: aiohttp.ClientSession
    emias: aiohttp.ClientSession
    database_url: str
    environ: dict[str, str]

    async def operate(self, name: str, /, **arguments: Any) -> Any:
        _, response = await operate(self.app, name, arguments)
        return response

    def sql(self, statement: str) -> list[Any]:
        """Return the first column of a statement's result."""
        return [row[0] for row in query(self.database_url, statement)]

    async def people(self) -> list[dict[str, Any]]:
        async with self.portal.get("/stand/people") as response:
            return [orjson.loads(line) for line in (await response.read()).splitlines()]

    async def citizens(self) -> list[dict[str, Any]]:
        """Return the adults who can consent, and whose data has no planted difference."""
        policies = await export(self.emias, "policies")
        adults = {policy.get("policyNumber") for policy in policies if str(policy.get("birthDate")) < "2005"}
        ordinary = (person for person in await self.people() if person["trusted"] and not person["planted"])
        return [person for person in ordinary if person["policy_number"] in adults]


def create_files(folder: Path) -> None:
    """Write the part of the configuration that the simulator does not write."""
    (folder / "systems").mkdir(parents=True)
    (folder / "simulator").mkdir()
    # A derived system does not announce its changes, so its records are verified.
    (folder / "systems" / "clinic.yaml").write_text("system: clinic\nextends: emias\n")
    (folder / "ports.json").write_bytes(orjson.dumps([free_port() for _ in range(3)]))
    key = Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (folder / "journal.pem").touch(mode=0o600)
    (folder / "journal.pem").write_bytes(key)


def _environ(database_url: str, console_url: str) -> dict[str, str]:
    settings = {
        "STATE__URL": database_url,
        "AUDIT__AT": "",
        "HORIZON__VISIT": "3650",
        "JOURNAL__KEY": "file:journal.pem",
        "JOURNAL__FILE": "checkpoints.ndjson",
        "NOTICES__HEARTBEAT": f"{console_url}/health/live",
        "SYSTEMS__EMIAS__SYSTEM": "clinic",
        "SYSTEMS__EMIAS__PER_MINUTE": "1000000",
    }
    return {f"MEDMOST_{name}": value for name, value in settings.items()}


def _load(folder: Path, environ: dict[str, str]) -> Config:
    """Leave results to the exchange API, so that it has a large data type too, and sign without a command."""
    path = folder / "systems.toml"
    path.write_text(re.sub(r"(?m)^(result|doctor_command) = .*\n", "", path.read_text("utf-8")), "utf-8")
    return load_config(folder, environ)


@asynccontextmanager
async def opened(folder: Path, database_url: str) -> AsyncIterator[Installation]:
    """Serve the installation in `folder` until the block exits."""
    portal_port, emias_port, console_port = orjson.loads((folder / "ports.json").read_bytes())
    console_url = f"http://127.0.0.1:{console_port}"
    simulator = Simulator(
        SimulatorSettings(
            ports={"gosuslugi": portal_port, "emias": emias_port},
            people=PEOPLE,
            limit=1_000_000,
            state=folder / "simulator",
            config=folder,
            console_url=console_url,
            ambiguous=True,
            hub=True,
            documents=True,
            smev3=True,
            ferzl=True,
        )
    )
    async with AsyncExitStack() as stack:
        await simulator.start()
        stack.push_async_callback(simulator.stop)
        environ = _environ(database_url, console_url)
        app = await stack.enter_async_context(open_app(_load(folder, environ), rereads=False))
        linking = citizens_page(app)
        stack.push_async_callback(linking.close)
        booking = BookingRunner(app)
        stack.push_async_callback(booking.close)
        console = make_console(console_ports(app, linking, booking))
        stop = asyncio.Event()
        bound = asyncio.get_running_loop().create_future()
        serving = asyncio.create_task(serve(console, "127.0.0.1", console_port, stop, bound=bound.set_result))
        stack.push_async_callback(asyncio.wait_for, serving, None)
        stack.callback(stop.set)
        await asyncio.wait((bound, serving), return_when=asyncio.FIRST_COMPLETED)
        portal = await stack.enter_async_context(aiohttp.ClientSession(simulator.addresses["gosuslugi"]))
        emias = await stack.enter_async_context(aiohttp.ClientSession(simulator.addresses["emias"]))
        yield Installation(app, console, booking, portal, emias, database_url, environ)
