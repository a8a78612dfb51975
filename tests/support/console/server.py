"""A console server for tests, backed by a complete application and in-memory systems.

The operations and the database are real, and there is an account for every role. For example:

    async with console_env(tmp_path, people=40) as env, env.browser("senior") as client:
        await client.request("GET", "/api/v1/conflicts")
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
from litestar import Litestar
from tools.ports import free_port

from medmost.app import App
from medmost.config.settings import (
    AuditSettings,
    Config,
    ConsoleSettings,
    EnvironmentSettings,
    StateSettings,
    Systems,
)
from medmost.console.app import make_console
from medmost.dispatch import operate
from medmost.domain.record import Side
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.features.daily_work.notifications.forwarding import create_notifier
from medmost.features.federal.documents.cda.editions import load_editions
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache, InPersonCodes
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.metrics import Metrics
from medmost.server.http import serve
from medmost.server.run import console_ports
from medmost.store.clock import StoreClock
from medmost.store.database import Database
from medmost.store.history.throughput import Throughput
from medmost.systems.settings import EmiasSettings, GosuslugiSettings
from support.console.shared_routes import share_routes
from support.console.users import add_accounts, csrf, sign_in
from support.memory.app import MASTER_KEY, MemoryEnv, SkippingClock, memory_env
from support.memory.citizen import citizen_pages
from support.memory.systems import MemorySystem

share_routes()

CONFIG = Config(
    state=StateSettings(key=MASTER_KEY),
    environment=EnvironmentSettings(name="stand"),
    console=ConsoleSettings(public_url="http://127.0.0.1:8800"),
    audit=AuditSettings(at=""),  # a scheduled audit would make the results depend on the time of day
    systems=Systems(
        gosuslugi=GosuslugiSettings(
            base_url="http://127.0.0.1:1",
            webhook_secret="whsec_MA==",
            api_key="k",
            certificate="",
            signer="ecdsa",
        ),
        emias=EmiasSettings(
            base_url="http://127.0.0.1:2",
            webhook_secret="whsec_MA==",
            client_id="c",
            client_secret="s",
            api_key="k",
        ),
    ),
)


def policy(number: int) -> dict[str, Any]:
    return {
        "policyNumber": f"77{number:014}",
        "policyType": "3",
        "lastName": "Рыбова",
        "firstName": "Алёна",
        "birthDate": "1979-11-08",
        "sex": "F",
        "status": "ACTIVE",
    }


async def _no_subscription(system: object) -> None:
    """Do nothing, because these tests do not use webhooks."""


def app_of(env: MemoryEnv, folder: Path, config: Config = CONFIG) -> App:
    """Build an `App` as `open_app` does, but with in-memory systems."""
    config = msgspec.structs.replace(config, folder=folder)
    own_codes = OwnCodes(config.systems.gosuslugi.remd.codes)
    return App(
        config=config,
        context=env.context,
        database=env.database,
        systems=dict(env.systems),
        engine=env.engine,
        receivers={},
        notifier=create_notifier(config, env.database, env.context),
        wakeup=env.engine.wakeup,
        metrics=Metrics(env.context.mappings),
        mapping_hash="0" * 64,
        subscribe=_no_subscription,
        throughput=Throughput(),
        drafts=DraftBuilder(env.context, load_editions(), own_codes=own_codes),
        in_person_codes=InPersonCodes(config.legal.withheld_services, DictionaryCache(), own_codes),
    )


@dataclass
class ConsoleEnv:
    backend: MemoryEnv
    app: App
    console: Litestar
    url: str

    async def operate(self, name: str, /, **args: Any) -> tuple[int, Any]:
        """Run an operation as the CLI or a page would. Return its exit code and result."""
        return await operate(self.app, name, args, lambda *_: None)

    async def create_conflicts(self, count: int) -> None:
        """Create `count` policies, each with a last name that the two systems changed to different values."""
        backend = self.backend
        refs = [backend.emias.put("policy", policy(number)) for number in range(count)]
        await backend.synchronize()
        for ref in refs:
            backend.emias.edit("policy", ref, lastName="Ежова")
        for ref in backend.gosuslugi.refs("policy"):
            if backend.gosuslugi.doc("policy", ref).get("Фамилия") == "Рыбова":
                backend.gosuslugi.edit("policy", ref, Фамилия="Чижова")
        await backend.synchronize()

    @asynccontextmanager
    async def browser(self, role: str) -> AsyncIterator[Client]:
        """Yield a client that is signed in with `role`."""
        async with aiohttp.ClientSession(self.url, cookie_jar=aiohttp.CookieJar(unsafe=True)) as session:
            assert await sign_in(session, role) == 303
            yield Client(session, await csrf(session))

    @asynccontextmanager
    async def citizen(self, signed_in: CitizenSession) -> AsyncIterator[Client]:
        """Yield a client with a session from `session_of`. This needs `console_env(citizens=True)`."""
        signed_in.started_at = signed_in.last_seen_at = self.app.context.clock.now()
        cookies = {"medmost_link": self.console.state.ports.linking._sessions._put(signed_in)}
        async with aiohttp.ClientSession(self.url, cookies=cookies) as session:
            yield Client(session, "")


@dataclass
class Client:
    session: aiohttp.ClientSession
    csrf_token: str

    async def request(self, method: str, path: str, body: Any = None, **options: Any) -> tuple[int, Any]:
        """Send a request. Return the status and the body, which is parsed if it is JSON."""
        headers = {"X-CSRF-Token": self.csrf_token}
        async with self.session.request(method, path, json=body, headers=headers, **options) as response:
            content = (
                await response.json(content_type=None)
                if "json" in response.content_type
                else await response.read()
            )
            return response.status, content


@asynccontextmanager
async def console_env(
    folder: Path,
    *,
    people: int = 0,
    seed: int = 5,
    today: date = date(2026, 12, 17),
    second_factor: tuple[Any, ...] = (),
    max_cards: int = 0,
    undo_seconds: int = 0,
    systems: dict[Side, MemorySystem] | None = None,
    database: Database | None = None,
    clock: StoreClock | None = None,
    citizens: bool = False,
    channels: dict[str, str] | None = None,
    **settings: Any,
) -> AsyncIterator[ConsoleEnv]:
    """Start a console server and yield its environment.

    Args:
        people: The number of citizens to generate in both systems, including conflicts and invalid records.
        today: The day for which the records are generated. Their slots are in the following two weeks.
        second_factor: The roles that require a second factor.
        max_cards: The number of records that a user can open per hour without giving a reason.
        undo_seconds: How long a decision can be undone.
        systems: The systems of a previous `console_env`, to simulate a restart.
        database: An open database to use instead of a file.
        clock: The clock of the engine and both systems. By default, it shows the real time.
        citizens: Whether to serve the pages under `/link`.
        channels: The channels of the data types that do not use the exchange API.
        settings: Configuration sections to override.
    """
    async with memory_env(
        folder, systems=systems, database=database, clock=clock or SkippingClock(), channels=channels
    ) as env:
        if people:
            env.populate(people, seed, today)
            await env.synchronize()
        if systems is None:
            await env.database.write(add_accounts)
        port = free_port()
        console = ConsoleSettings(
            port=port,
            public_url=f"http://127.0.0.1:{port}",
            second_factor=second_factor,
            cards_an_hour=max_cards,
            undo_seconds=undo_seconds,
        )
        app = app_of(env, folder, msgspec.structs.replace(CONFIG, console=console, **settings))
        async with serve_console(env, app, citizens=citizens) as server:
            yield server


@asynccontextmanager
async def serve_console(env: MemoryEnv, app: App, *, citizens: bool = False) -> AsyncIterator[ConsoleEnv]:
    """Serve an application's console on its configured port."""
    console = app.config.console
    stop = asyncio.Event()
    bound = asyncio.get_running_loop().create_future()
    console_app = make_console(console_ports(app, citizen_pages(env) if citizens else None))
    server_task = asyncio.create_task(
        serve(console_app, "127.0.0.1", console.port, stop, bound=bound.set_result)
    )
    await bound
    try:
        yield ConsoleEnv(env, app, console_app, console.url)
    finally:
        stop.set()
        await server_task


__all__ = ["CONFIG", "Client", "ConsoleEnv", "app_of", "console_env", "policy", "serve_console"]
