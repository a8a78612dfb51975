"""Secrets that medmost shares with others: new ones are used at once, old ones are named in time."""

from __future__ import annotations

import asyncio
import hashlib
import math
import os
import time
from collections.abc import Collection
from datetime import UTC, datetime
from functools import partial
from typing import Final

import msgspec
import structlog

from medmost.app import App
from medmost.config import Config
from medmost.config.secret_reload import known_secrets, renewed
from medmost.domain.record import Side
from medmost.features.checks.schemas import CheckFinding
from medmost.features.notifications.state import Event
from medmost.store import settings
from medmost.store.transaction import Transaction

log = structlog.get_logger()
LOOKS_SECONDS: Final = 15.0
TELLS_SECONDS: Final = 3600.0
PROGRAMS_SECONDS: Final = 300.0
"""Between two calls of a program that gives a secret: each may make a new one."""
DAY: Final = 86_400.0
NOTICE_DAYS: Final = 30
"""So long before its time is over a secret is named."""
NAME: Final = "secrets"


class Since(msgspec.Struct):
    """When a secret was first seen; `digest` tells whether it is still the same."""

    digest: str
    at: float


class SecretRenewal:
    """Looks after the secrets of one process."""

    def __init__(self, app: App) -> None:
        self._app = app
        self._troubles: Collection[str] = ()
        self._called = time.monotonic()

    async def keep(self, stop: asyncio.Event, *, tells: bool) -> None:
        """Does so as long as medmost runs. `tells`: this process lets people know which are too old."""
        leader, told_at = self._app.engine.leaders.leader_for("secrets"), -math.inf
        while not stop.is_set():
            changed, now = await self.look(), time.monotonic()
            if tells and (changed or now - told_at >= TELLS_SECONDS) and await leader.leads():
                await tell_of_old_secrets(self._app)
                told_at = now
            try:
                await asyncio.wait_for(stop.wait(), LOOKS_SECONDS)
            except TimeoutError:
                continue

    async def look(self) -> bool:
        """Reads the secrets again, and uses from now on what has changed. Returns whether anything has."""
        before, now = self._app.config, time.monotonic()
        if programs := now - self._called >= PROGRAMS_SECONDS:
            self._called = now
        fresh, troubles = await asyncio.to_thread(renewed, before, os.environ, programs=programs)
        for setting in set(troubles) - set(self._troubles):
            log.warning("a secret cannot be read again: the former one stays", setting=setting)
        self._troubles = troubles
        known = known_secrets(before)
        changed = [setting for setting, value in known_secrets(fresh).items() if known[setting] != value]
        if changed:
            self._app.renew_secrets(fresh)
            log.info("secrets have changed and are used from now on", settings=changed)
        return bool(changed)


async def tell_of_old_secrets(app: App) -> None:
    """Begins or ends the trouble that a secret has to be changed soon, for each system and for the rest."""
    await app.database.write(partial(_note_secrets, app=app))
    old = await old_secrets(app)
    at = datetime.fromtimestamp(app.context.clock.now(), UTC)
    for system in (*Side, ""):
        kind = "secret" if any(_system_of(setting) == system for setting in old) else "secret-ok"
        await app.notifier.event(msgspec.convert({"kind": kind, "at": at, "system": str(system)}, Event))


async def old_secrets(app: App) -> dict[str, int]:
    """Returns the settings whose secrets have to be changed soon, and their age in days."""
    most, now = app.config.secrets.days, app.context.clock.now()
    if not most:
        return {}
    since = await app.database.read(partial(_since, app=app))
    ages = {setting: int((now - known.at) / DAY) for setting, known in since.items()}
    return {setting: days for setting, days in ages.items() if days >= most - NOTICE_DAYS}


async def check_secrets(app: App) -> list[CheckFinding]:
    """Names each secret that has to be changed soon."""
    await app.database.write(partial(_note_secrets, app=app))
    most = app.config.secrets.days
    return [
        CheckFinding(
            code="MM-CHECK-SECRET", severity="warning", system=_system_of(setting), kind="",
            ru=f"{setting}: секрету {days} дн., срок — {most}",
            en=f"{setting}: the secret is {days} days old, {most} are allowed",
            todo_ru="получите новый и положите на место прежнего: перезапуск не нужен",
            todo_en="get a new one and put it in the place of the former: no restart is needed",
        )
        for setting, days in (await old_secrets(app)).items()
    ]  # fmt: skip


def _system_of(setting: str) -> str:
    part = setting.removeprefix("systems.").partition(".")[0]
    return part if part in tuple(Side) else ""


def _since(tx: Transaction, app: App) -> dict[str, Since]:
    kept = settings.credential(tx, app.context.cipher, NAME)
    return msgspec.json.decode(kept, type=dict[str, Since]) if kept else {}


def _note_secrets(tx: Transaction, app: App) -> None:
    """Writes down since when each secret is there; one that has changed begins anew."""
    before = _since(tx, app)
    present = {
        setting: Since(hashlib.sha256(f"{setting} {value}".encode()).hexdigest(), 0.0)
        for setting, value in known_secrets(app.config).items()
    }
    for setting, secret in present.items():
        known = before.get(setting)
        same = known is not None and known.digest == secret.digest
        secret.at = known.at if same and known else _first_seen(app.config, setting, app.context.clock.now())
    if present != before:
        settings.set_credential(tx, app.context.cipher, NAME, msgspec.json.encode(present))


def _first_seen(config: Config, setting: str, now: float) -> float:
    """A file tells since when it is there; else a secret is as old as our knowledge of it."""
    scheme, _, name = config.references[setting].partition(":")
    try:
        return min(now, (config.folder / name).stat().st_mtime) if scheme == "file" else now
    except OSError:
        return now
