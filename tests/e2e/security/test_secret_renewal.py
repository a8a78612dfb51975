"""Secrets change while medmost runs, and people hear of those that are too old."""

from __future__ import annotations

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
from medmost.config.settings import Secrets
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.keys.secret_reload import DAY, SecretRenewal, check_secrets, tell_of_old_secrets
from medmost.store.backends.postgresql_connection import Server
from medmost.sync.inbound.webhooks import SECRET_GRACE_SECONDS, Receiver
from support.console.server import Office, office
from support.e2e.newcomer import ORGANIZATION
from support.e2e.processes import Systems, stand

KEY, CLIENT = "systems.emias.api_key", "medmost-5"
Call = Callable[..., Awaitable[Any]]


def later(here: Office, seconds: float, monkeypatch: pytest.MonkeyPatch) -> None:
    clock = here.town.context.clock
    monkeypatch.setattr(clock, "now", lambda: time.time() + seconds)


@asynccontextmanager
async def integration_point(systems: Systems) -> AsyncIterator[Call]:
    """Registers medmost at the stand's EMIAS once more, and calls the cabinet where secrets are made."""
    point = f"{systems.urls['emias']}/api/integration/v1/points/{CLIENT}"
    ours = {"Authorization": aiohttp.encode_basic_auth("integrator", "Demo-1")}
    async with aiohttp.ClientSession(headers=ours, raise_for_status=True) as session:

        async def call(method: str, path: str = "", body: Any = None) -> Any:
            async with session.request(method, point + path, json=body or {}) as answer:
                return await answer.json()

        await call("PUT", body={"name": "Обмен", "organization": ORGANIZATION})
        yield call


async def new_secrets(systems: Systems, call: Call) -> str:
    """Puts a new secret and key of EMIAS where medmost reads them. Returns the key's number."""
    secret, key = await call("POST", "/secret"), await call("POST", "/api-keys")
    for name, text in (("client-secret", secret["client_secret"]), ("api-key", key["api_key"])):
        (systems.folder / f"secrets/emias.{name}").write_text(text)
    return str(key["id"])


@pytest.mark.slow
async def test_new_secrets_are_used_without_a_restart(tmp_path: Path) -> None:
    async with (
        stand(tmp_path, people=10, seed=5, arguments=("--token-life", "1")) as systems,
        integration_point(systems) as call,
    ):
        former = await new_secrets(systems, call)
        environ = {**os.environ, **systems.environ, "MEDMOST_SYSTEMS__EMIAS__CLIENT_ID": CLIENT}
        async with open_app(load_config(systems.folder, environ)) as app:
            emias, renewal = app.systems[Side.EMIAS], SecretRenewal(app)
            assert (await emias.probe()).trouble is None
            assert not await renewal.look()
            await new_secrets(systems, call)
            await call("DELETE", f"/api-keys/{former}")
            await asyncio.sleep(1.1)  # the token that was got with the former secret has ended
            assert (await emias.probe()).trouble is not None
            assert await renewal.look()
            assert (await emias.probe()).trouble is None


async def test_a_half_written_secret_leaves_the_former_one(tmp_path: Path) -> None:
    file = tmp_path / "api-key"
    async with office(tmp_path, references={KEY: "file:api-key"}) as here:
        for text, used in (("", "k"), ("new\n", "new"), ("two lines\nof it", "new")):
            file.write_text(text)
            file.chmod(0o600)
            await SecretRenewal(here.app).look()
            assert here.app.config.systems.emias.api_key == used
        file.unlink()
        assert not await SecretRenewal(here.app).look()


async def test_both_webhook_secrets_hold_for_a_while(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    former, new = "whsec_Zm9ybWVyIHNlY3JldCBvZiBvdXJz", "whsec_bmV3IHNlY3JldCBvZiBvdXJzISE="
    async with office(tmp_path) as here:
        context = here.town.context
        receiver = Receiver(context, here.town.database, here.app.systems[Side.EMIAS], here.app.bell, former)

        async def taken_by(secret: str) -> str:
            at = datetime.fromtimestamp(time.time(), UTC)
            headers = {
                "webhook-id": "1", "webhook-timestamp": str(int(at.timestamp())),
                "webhook-signature": Webhook(secret).sign("1", at, "{}"),
            }  # fmt: skip
            return await receiver.take(headers, b"{}")

        assert (await taken_by(former), await taken_by(new)) == ("malformed", "bad_signature")
        receiver.renew_secret(new)
        assert (await taken_by(former), await taken_by(new)) == ("malformed", "malformed")
        later(here, SECRET_GRACE_SECONDS, monkeypatch)
        assert (await taken_by(former), await taken_by(new)) == ("bad_signature", "malformed")


def test_a_new_password_opens_the_next_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    given: list[str] = []

    def connect(url: str, **settings: Any) -> Any:
        given.append(settings["password"])
        raise psycopg.OperationalError

    monkeypatch.setattr(psycopg, "connect", connect)
    server = Server("postgresql://medmost@db.invalid/medmost", "former")
    for password in ("former", "new"):
        server.password = password
        with pytest.raises(psycopg.OperationalError):
            server.connection()
    assert given == ["former", "new"]


async def test_an_old_secret_is_named_until_it_is_changed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "api-key"
    file.write_text("k")
    file.chmod(0o600)
    async with office(tmp_path, references={KEY: "file:api-key"}, secrets=Secrets(days=100)) as here:
        now = here.town.context.clock.now()
        for days, named in ((60, []), (75, [KEY])):
            os.utime(file, (now - days * DAY,) * 2)
            await here.town.database.write(
                lambda tx: tx.execute("DELETE FROM credential WHERE name = 'secrets'")
            )
            assert [found.ru.partition(":")[0] for found in await check_secrets(here.app)] == named
        await tell_of_old_secrets(here.app)
        (trouble,) = await here.app.notifier.open_troubles()
        assert (trouble["event"], trouble["system"]) == ("secret", "emias")
        file.write_text("new")
        assert await SecretRenewal(here.app).look()
        await tell_of_old_secrets(here.app)
        assert await check_secrets(here.app) == []
        later(here, 60, monkeypatch)
        await here.app.notifier.tick()
        assert await here.app.notifier.open_troubles() == []


def test_a_program_may_give_any_secret(tmp_path: Path) -> None:
    from medmost.config.secrets import read_secret

    key = ("state", "password")
    assert read_secret(tmp_path, {}, "command:printf short-lived", key) == "short-lived"
    with pytest.raises(Fatal, match="MM-CFG-SECRET"):
        read_secret(tmp_path, {}, "command:false", key)
