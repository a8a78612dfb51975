"""Tests for rotating secrets without a restart, and for warnings about old secrets."""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import aiohttp
import psycopg
import pytest
from standardwebhooks import Webhook

from medmost.bootstrap import open_app
from medmost.config import load_config
from medmost.config.settings import SecretSettings
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.administration.keys.secret_reload import (
    DAY,
    SecretReloader,
    check_secrets,
    notify_of_old_secrets,
)
from medmost.store.backends.postgresql_connection import ServerConnection
from medmost.sync.inbound.webhooks import SECRET_GRACE_SECONDS, Receiver
from support.console.server import ConsoleEnv, console_env
from support.e2e.empty_simulator import ORGANIZATION
from support.e2e.processes import Systems, simulator_process

KEY = "systems.emias.api_key"
CLIENT = "medmost-5"
Call = Callable[..., Awaitable[Any]]


def advance_clock(env: ConsoleEnv, seconds: float, monkeypatch: pytest.MonkeyPatch) -> None:
    clock = env.backend.context.clock
    monkeypatch.setattr(clock, "now", lambda: time.time() + seconds)


@asynccontextmanager
async def integration_point(systems: Systems) -> AsyncIterator[Call]:
    """Register another client with the EMIAS simulator. Yield a function that calls its secrets API."""
    point = f"{systems.urls['emias']}/api/integration/v1/points/{CLIENT}"
    headers = {"Authorization": aiohttp.encode_basic_auth("integrator", "Demo-1")}
    async with aiohttp.ClientSession(headers=headers, raise_for_status=True) as session:

        async def call(method: str, path: str = "", body: Any = None) -> Any:
            async with session.request(method, point + path, json=body or {}) as response:
                return await response.json()

        await call("PUT", body={"name": "Обмен", "organization": ORGANIZATION})
        yield call


async def issue_secrets(systems: Systems, call: Call) -> str:
    """Issue a new EMIAS client secret and API key, and write them to the secret files. Return the key ID."""
    secret = await call("POST", "/secret")
    key = await call("POST", "/api-keys")
    for name, text in (("client-secret", secret["client_secret"]), ("api-key", key["api_key"])):
        (systems.folder / f"secrets/emias.{name}").write_text(text)
    return str(key["id"])


@pytest.mark.slow
async def test_new_secrets_are_used_without_a_restart(tmp_path: Path) -> None:
    async with (
        simulator_process(tmp_path, people=10, seed=5, arguments=("--token-life", "1")) as systems,
        integration_point(systems) as call,
    ):
        old_key_id = await issue_secrets(systems, call)
        environ = {**os.environ, **systems.environ, "MEDMOST_SYSTEMS__EMIAS__CLIENT_ID": CLIENT}
        async with open_app(load_config(systems.folder, environ)) as app:
            emias = app.systems[Side.EMIAS]
            renewal = SecretReloader(app)
            assert (await emias.probe()).trouble is None
            assert not await renewal.check()
            await issue_secrets(systems, call)
            await call("DELETE", f"/api-keys/{old_key_id}")
            await asyncio.sleep(1.1)  # wait until the token obtained with the old secret expires
            assert (await emias.probe()).trouble is not None
            assert await renewal.check()
            assert (await emias.probe()).trouble is None


async def test_partially_written_secret_is_ignored(tmp_path: Path) -> None:
    file = tmp_path / "api-key"
    async with console_env(tmp_path, references={KEY: "file:api-key"}) as env:
        for text, expected in (("", "k"), ("new\n", "new"), ("two lines\nof it", "new")):
            file.write_text(text)
            file.chmod(0o600)
            await SecretReloader(env.app).check()
            assert env.app.config.systems.emias.api_key == expected
        file.unlink()
        assert not await SecretReloader(env.app).check()


async def test_old_webhook_secret_is_valid_during_grace_period(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old_secret = "whsec_Zm9ybWVyIHNlY3JldCBvZiBvdXJz"
    new_secret = "whsec_bmV3IHNlY3JldCBvZiBvdXJzISE="
    async with console_env(tmp_path) as env:
        context = env.backend.context
        receiver = Receiver(
            context, env.backend.database, env.app.systems[Side.EMIAS], env.app.wakeup, old_secret
        )

        async def outcome(secret: str) -> str:
            at = datetime.fromtimestamp(time.time(), UTC)
            headers = {
                "webhook-id": "1",
                "webhook-timestamp": str(int(at.timestamp())),
                "webhook-signature": Webhook(secret).sign("1", at, "{}"),
            }
            return await receiver.receive(headers, b"{}")

        assert (await outcome(old_secret), await outcome(new_secret)) == ("malformed", "bad_signature")
        receiver.renew_secret(new_secret)
        assert (await outcome(old_secret), await outcome(new_secret)) == ("malformed", "malformed")
        advance_clock(env, SECRET_GRACE_SECONDS, monkeypatch)
        assert (await outcome(old_secret), await outcome(new_secret)) == ("bad_signature", "malformed")


def test_new_database_password_is_used_for_next_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    passwords: list[str] = []

    def connect(url: str, **settings: Any) -> Any:
        passwords.append(settings["password"])
        raise psycopg.OperationalError

    monkeypatch.setattr(psycopg, "connect", connect)
    server = ServerConnection("postgresql://medmost@db.invalid/medmost", "former")
    for password in ("former", "new"):
        server.password = password
        with pytest.raises(psycopg.OperationalError):
            server.connection()
    assert passwords == ["former", "new"]


async def test_old_secret_is_reported_until_rotated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "api-key"
    file.write_text("k")
    file.chmod(0o600)
    async with console_env(
        tmp_path, references={KEY: "file:api-key"}, secrets=SecretSettings(days=100)
    ) as env:
        now = env.backend.context.clock.now()
        for days, expected in ((60, []), (75, [KEY])):
            os.utime(file, (now - days * DAY,) * 2)
            await env.backend.database.write(
                lambda tx: tx.execute("DELETE FROM credential WHERE name = 'secrets'")
            )
            assert [finding.ru.partition(":")[0] for finding in await check_secrets(env.app)] == expected
        await notify_of_old_secrets(env.app)
        (incident,) = await env.app.notifier.open_incidents()
        assert (incident["event"], incident["system"]) == ("secret", "emias")
        file.write_text("new")
        assert await SecretReloader(env.app).check()
        await notify_of_old_secrets(env.app)
        assert await check_secrets(env.app) == []
        advance_clock(env, 60, monkeypatch)
        await env.app.notifier.tick()
        assert await env.app.notifier.open_incidents() == []


def test_secret_can_be_read_from_command(tmp_path: Path) -> None:
    from medmost.config.secrets import read_secret

    key = ("state", "password")
    assert read_secret(tmp_path, {}, "command:printf short-lived", key) == "short-lived"
    with pytest.raises(Fatal, match="MM-CFG-SECRET"):
        read_secret(tmp_path, {}, "command:false", key)
