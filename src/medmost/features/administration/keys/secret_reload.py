"""Reload changed secrets without a restart, and warn about secrets that are due for rotation."""

import asyncio
import hashlib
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
from medmost.config.secret_reload import known_secrets, with_reloaded_secrets
from medmost.domain.record import Side
from medmost.features.daily_work.notifications.state import Event
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.store import settings
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

log = structlog.get_logger()
CHANGED = "secrets"
"""The wake-up topic for a changed secret."""
CHECK_INTERVAL_SECONDS: Final = 15.0
NOTIFY_INTERVAL_SECONDS: Final = 3600.0
COMMAND_INTERVAL_SECONDS: Final = 300.0
"""The minimum interval between runs of a command that provides a secret. Each run may create a new secret."""
DAY: Final = 86_400.0
WARNING_DAYS: Final = 30
"""The number of days before its maximum age at which a secret is reported."""
NAME: Final = "secrets"


class SecretAge(msgspec.Struct):
    """The time at which a secret was first observed. `digest` is used to detect changes."""

    digest: str
    at: float


class SecretReloader:
    """A background task that reloads the secrets of one process."""

    def __init__(self, app: App) -> None:
        self._app = app
        self._failed_settings: Collection[str] = ()
        self._commands_run_at = time.monotonic()

    async def check(self) -> bool:
        """Reload the secrets and apply any changes. Return whether a secret changed."""
        old_config = self._app.config
        now = time.monotonic()
        if run_commands := now - self._commands_run_at >= COMMAND_INTERVAL_SECONDS:
            self._commands_run_at = now
        new_config, failed_settings = await asyncio.to_thread(
            with_reloaded_secrets, old_config, os.environ, programs=run_commands
        )
        for setting in set(failed_settings) - set(self._failed_settings):
            log.warning("cannot reload a secret, keeping the previous value", setting=setting)
        self._failed_settings = failed_settings
        old_values = known_secrets(old_config)
        changed = [
            setting for setting, value in known_secrets(new_config).items() if old_values[setting] != value
        ]
        if changed:
            self._app.renew_secrets(new_config)
            log.info("secrets reloaded", settings=changed)
            self._app.wakeup.notify(CHANGED)
        return bool(changed)


async def notify_of_old_secrets(app: App) -> None:
    """Open or resolve the expiring-secret incident for each system and for all other secrets."""
    await app.database.write(partial(_record_secret_ages, app=app))
    old = await old_secrets(app)
    at = datetime.fromtimestamp(app.context.clock.now(), UTC)
    for system in (*Side, ""):
        kind = "secret" if any(_system_of(setting) == system for setting in old) else "secret-ok"
        await app.notifier.event(msgspec.convert({"kind": kind, "at": at, "system": str(system)}, Event))


async def old_secrets(app: App) -> dict[str, int]:
    """Return the age in days of each secret that must be rotated soon, keyed by setting."""
    max_days = app.config.secrets.days
    now = app.context.clock.now()
    if not max_days:
        return {}
    records = await app.database.read(partial(_load_secret_ages, app=app))
    ages = {setting: int((now - record.at) / DAY) for setting, record in records.items()}
    return {setting: days for setting, days in ages.items() if days >= max_days - WARNING_DAYS}


async def check_secrets(app: App) -> list[CheckFinding]:
    """Return a warning for each secret that must be rotated soon."""
    await app.database.write(partial(_record_secret_ages, app=app))
    max_days = app.config.secrets.days
    return [
        CheckFinding.create(
            code="MM-CHECK-SECRET",
            severity="warning",
            system=_system_of(setting),
            kind="",
            message=_(t"{setting}: the secret is {days} days old, and the maximum is {max_days}"),
            todo=_("replace it with a new secret; no restart is needed"),
        )
        for setting, days in (await old_secrets(app)).items()
    ]


def _system_of(setting: str) -> str:
    part = setting.removeprefix("systems.").partition(".")[0]
    return part if part in tuple(Side) else ""


def _load_secret_ages(tx: Transaction, app: App) -> dict[str, SecretAge]:
    stored = settings.credential(tx, app.context.cipher, NAME)
    return msgspec.json.decode(stored, type=dict[str, SecretAge]) if stored else {}


def _record_secret_ages(tx: Transaction, app: App) -> None:
    """Store the time at which each secret was first observed. The time is reset if a secret changes."""
    stored = _load_secret_ages(tx, app)
    current = {
        setting: SecretAge(hashlib.sha256(f"{setting} {value}".encode()).hexdigest(), 0.0)
        for setting, value in known_secrets(app.config).items()
    }
    for setting, secret in current.items():
        previous = stored.get(setting)
        same = previous is not None and previous.digest == secret.digest
        secret.at = (
            previous.at
            if same and previous
            else _estimate_created_at(app.config, setting, app.context.clock.now())
        )
    if current != stored:
        settings.set_credential(tx, app.context.cipher, NAME, msgspec.json.encode(current))


def _estimate_created_at(config: Config, setting: str, now: float) -> float:
    """Estimate when a secret was created: the modification time for a file, and `now` otherwise."""
    scheme, __, name = config.references[setting].partition(":")
    try:
        return min(now, (config.folder / name).stat().st_mtime) if scheme == "file" else now
    except OSError:
        return now
