"""A console with its own clock, for tests of signing in."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from pathlib import Path

import aiohttp
import orjson
from litestar import Litestar

from medmost.console.app import make_console
from medmost.domain.errors import Transient
from medmost.server.http import serve
from support.console.fake_backend import FakeBackend
from support.console.users import auth_with_accounts


class Clock:
    def __init__(self) -> None:
        self.at = 1_800_000_000.0

    def now(self) -> float:
        return self.at


class SignInEnv:
    """A running console with a real database and a controllable clock."""

    def __init__(self, url: str, clock: Clock, state: Path, app: Litestar, operations: list[str]) -> None:
        self.url = url
        self.clock = clock
        self.state = state
        self.app = app
        self.operations = operations

    @asynccontextmanager
    async def browser(self) -> AsyncIterator[aiohttp.ClientSession]:
        async with aiohttp.ClientSession(self.url, cookie_jar=aiohttp.CookieJar(unsafe=True)) as client:
            yield client

    def journal(self) -> list[tuple[str, str]]:
        with closing(sqlite3.connect(self.state)) as connection:
            entries = [
                orjson.loads(row[0]) for row in connection.execute("SELECT entry FROM journal ORDER BY seq")
            ]
        return [(entry["act"], entry["actor"]) for entry in entries]


@asynccontextmanager
async def opened(
    directory: Path, *, secure: bool = False, context: FakeBackend | None = None
) -> AsyncIterator[SignInEnv]:
    clock = Clock()
    context = context or FakeBackend()
    async with auth_with_accounts(directory, clock.now, secure=secure) as auth:
        context.auth = auth
        stop = asyncio.Event()
        port = asyncio.get_running_loop().create_future()
        app = make_console(context.ports())
        server_task = asyncio.create_task(serve(app, "127.0.0.1", 0, stop, bound=port.set_result))
        url = f"http://127.0.0.1:{await port}"
        try:
            yield SignInEnv(url, clock, directory / "console.db", app, getattr(context, "operations", []))
        finally:
            stop.set()
            await server_task


class BusyBackend(FakeBackend):
    """A backend whose operations all fail with a transient error, for testing access to routes."""

    def __init__(self) -> None:
        super().__init__()
        self.operations: list[str] = []

    async def run(self, request):
        self.operations.append(request.operation)
        raise Transient("MM-STO-BUSY", "состояние занято", "the state is busy")
