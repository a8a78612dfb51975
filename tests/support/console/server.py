"""The whole console over a whole medmost in memory: real operations, real state, accounts of every role.

async with office(tmp_path, people=40) as here, here.browser("senior") as client:
    await client.get("/api/v1/conflicts")
"""

from __future__ import annotations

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

from medmost.app import App
from medmost.config.settings import Config, Console, Environment, State, Systems
from medmost.console.app import make_console
from medmost.dispatch import operate
from medmost.domain.record import Side
from medmost.features.documents.cda.editions import load_editions
from medmost.features.documents.drafts import Drafts
from medmost.features.notifications.forwarding import notifier_of
from medmost.metrics import Metrics
from medmost.server.http import serve
from medmost.server.run import console_ports
from medmost.store.history.throughput import Throughput
from medmost.systems.settings import EmiasSettings, GosuslugiSettings
from support.console.users import add_people, csrf, sign_in
from support.memory.app import MASTER, Town, town
from support.memory.systems import MemorySystem
from support.ports import free_port

CONFIG = Config(
    state=State(key=MASTER),
    environment=Environment(name="stand"),
    console=Console(public_url="http://127.0.0.1:8800"),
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
        "policyNumber": f"77{number:014}", "policyType": "3", "lastName": "Рыбова", "firstName": "Алёна",
        "birthDate": "1979-11-08", "sex": "F", "status": "ACTIVE",
    }  # fmt: skip


async def _no_subscription(system: object) -> None:
    """Nothing is heard by webhooks here."""


def app_of(here: Town, folder: Path, config: Config = CONFIG) -> App:
    """What `open_app` puts together, over systems in memory."""
    config = msgspec.structs.replace(config, folder=folder)
    return App(
        config=config, context=here.context, database=here.database, systems=dict(here.systems),
        engine=here.engine,
        receivers={}, notifier=notifier_of(config, here.database, here.context), bell=here.engine.bell,
        metrics=Metrics(here.context.mappings), mapping_hash="0" * 64, subscribe=_no_subscription,
        pulse=Throughput(), drafts=Drafts(here.context, load_editions()),
    )  # fmt: skip


@dataclass
class Office:
    town: Town
    app: App
    console: Litestar
    url: str

    async def does(self, name: str, /, **args: Any) -> tuple[int, Any]:
        """An operation, as the command line or a page asks for it."""
        return await operate(self.app, name, args, lambda *_: None)

    async def disagree(self, count: int) -> None:
        """So many people, each with a family name that both systems have changed to something else."""
        both = self.town
        refs = [both.emias.put("policy", policy(number)) for number in range(count)]
        await both.settles()
        for ref in refs:
            both.emias.edit("policy", ref, lastName="Ежова")
        for ref in both.gosuslugi.refs("policy"):
            if both.gosuslugi.doc("policy", ref).get("Фамилия") == "Рыбова":
                both.gosuslugi.edit("policy", ref, Фамилия="Чижова")
        await both.settles()

    @asynccontextmanager
    async def browser(self, role: str) -> AsyncIterator[Client]:
        """Somebody of this role, signed in."""
        async with aiohttp.ClientSession(self.url, cookie_jar=aiohttp.CookieJar(unsafe=True)) as session:
            assert await sign_in(session, role) == 303
            yield Client(session, await csrf(session))


@dataclass
class Client:
    session: aiohttp.ClientSession
    mark: str

    async def ask(self, method: str, path: str, body: Any = None, **more: Any) -> tuple[int, Any]:
        """Status and answer, read as JSON where it is that."""
        headers = {"X-CSRF-Token": self.mark}
        async with self.session.request(method, path, json=body, headers=headers, **more) as answer:
            told = (
                await answer.json(content_type=None) if "json" in answer.content_type else await answer.read()
            )
            return answer.status, told


@asynccontextmanager
async def office(
    folder: Path,
    *,
    people: int = 0,
    seed: int = 5,
    with_code: tuple[Any, ...] = (),
    most_cards: int = 0,
    undo_seconds: int = 0,
    systems: dict[Side, MemorySystem] | None = None,
    **settings: Any,
) -> AsyncIterator[Office]:
    """`people`: so many live in both systems, with their conflicts and mistakes.

    `with_code`: roles that need a second factor. `most_cards`: records an hour without a reason.
    `undo_seconds`: how long decisions can be taken back. `systems`: those of an office that was
    closed. `settings`: tables of the config.
    """
    async with town(folder, systems=systems) as here:
        if people:
            here.inhabit(people, seed, date(2026, 12, 17))
            await here.settles()
        if systems is None:
            await here.database.write(add_people)
        port = free_port()
        console = Console(
            port=port,
            public_url=f"http://127.0.0.1:{port}",
            second_factor=with_code,
            cards_an_hour=most_cards,
            undo_seconds=undo_seconds,
        )
        app = app_of(here, folder, msgspec.structs.replace(CONFIG, console=console, **settings))

        stop, bound = asyncio.Event(), asyncio.get_running_loop().create_future()
        made = make_console(console_ports(app))
        serving = asyncio.create_task(serve(made, "127.0.0.1", port, stop, bound=bound.set_result))
        await bound
        try:
            yield Office(here, app, made, console.url)
        finally:
            stop.set()
            await serving


__all__ = ["CONFIG", "Client", "Office", "app_of", "office", "policy"]
