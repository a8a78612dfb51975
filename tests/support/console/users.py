"""Console users for tests: a database with one account per role, and sign-in helpers."""

import re
import sqlite3
import tempfile
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from functools import cache
from pathlib import Path

import aiohttp
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from medmost.auth import store as accounts
from medmost.auth.roles import Role
from medmost.auth.sessions import Auth
from medmost.crypto.cipher import Cipher
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.database import Database
from medmost.store.schema import upgrade
from medmost.store.transaction import Transaction
from support.memory.database import InlineExecutor

PASSWORD = "Stand-pult-1"


@cache
def _password_hash() -> str:
    """Return a hash with the lowest Argon2 cost. Verification takes its parameters from the hash."""
    hasher = Argon2id(salt=bytes(16), length=32, iterations=1, lanes=1, memory_cost=8)
    return hasher.derive_phc_encoded(PASSWORD.encode())


def add_accounts(tx: Transaction) -> None:
    """Create an account for each role, named after the role."""
    for role in Role:
        account = accounts.UserAccount(
            name=role.value, role=role, password=_password_hash(), created_at=0.0, created_by="test"
        )
        accounts.add(tx, account)


@cache
def _database_template() -> bytes:
    """Return a database file that contains the accounts. It is cached because migrations are slow."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "state.db"
        upgrade.upgrade(path)
        with closing(sqlite3.connect(path)) as connection, connection:
            add_accounts(connection)
        return path.read_bytes()


@asynccontextmanager
async def database_with_accounts(folder: Path) -> AsyncIterator[Database]:
    path = folder / "console.db"
    path.write_bytes(_database_template())
    database = await SqliteDatabase(path, InlineExecutor()).open()
    try:
        yield database
    finally:
        await database.close()


@asynccontextmanager
async def auth_with_accounts(
    folder: Path, now: Callable[[], float] = time.time, *, secure: bool = False
) -> AsyncIterator[Auth]:
    async with database_with_accounts(folder) as database:
        yield Auth(database, now, secure=secure, cipher=Cipher(bytes(32)))


async def sign_in(client: aiohttp.ClientSession, role: str, password: str = PASSWORD, **form: str) -> int:
    """Submit the sign-in form and return the response status.

    The client must accept cookies from IP addresses (`CookieJar(unsafe=True)`).
    """
    fields = {"name": role, "password": password, **form}
    async with client.post("/sign-in", data=fields, allow_redirects=False) as response:
        return response.status


async def csrf(client: aiohttp.ClientSession) -> str:
    """Return the CSRF token of the current session, which every page with a form contains."""
    async with client.get("/own") as response:
        match = re.search(r'name="_csrf" value="([^"]+)"', await response.text())
    assert match is not None, "the client is not signed in"
    return match[1]
