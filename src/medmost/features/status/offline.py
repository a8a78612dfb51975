"""Fast path for `medmost status` when no server is running.

A full startup imports the entire application and applies any configuration changes. If nothing has changed
since the last full startup, probing both systems and querying the database gives the same result in a third
of the time.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

import msgspec

from medmost import __version__
from medmost.config import Config
from medmost.config.limits import windows_of
from medmost.config.system_files import systems_of
from medmost.crypto.cipher import Cipher
from medmost.domain.record import Side
from medmost.features.status.collect import build_status, stored_status
from medmost.features.status.schemas import Status
from medmost.store import settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.backends.sqlite_lock import StateLock
from medmost.store.records import deliveries
from medmost.store.recovery_files import RecoveryFiles, find_evidence
from medmost.store.schema import upgrade
from medmost.store.transaction import Transaction
from medmost.sync.engine.token_store import TokenStore
from medmost.systems.channels import EXCHANGE_CHANNELS
from medmost.systems.connect import connect, create_lightweight_transport

LAST_STARTUP_SETTING: Final = "opened"
OVERRIDE_SETTINGS: Final = ("limits",)
"""Settings in the database that override the configuration files, and therefore require a full startup."""
IGNORED_VARIABLES: Final = ("MEDMOST_CONFIG", "MEDMOST_LANG")
"""Environment variables that affect no setting.

The configuration directory is already covered, because the fingerprint includes the full path of each file.
"""
PACKAGE_DIRECTORY: Final = Path(__file__).parents[2]


class StartupRecord(msgspec.Struct, frozen=True):
    """The configuration that was in effect at the last full startup."""

    configuration: str  # a fingerprint of the files and environment variables
    kinds: list[str]
    collections: dict[Side, dict[str, str]]  # the name of each kind in each system's URLs


def record_startup(
    tx: Transaction, cipher: Cipher, config: Config, collections: Mapping[Side, dict[str, str]]
) -> None:
    """Record that the current configuration has been fully applied to the database."""
    startup = StartupRecord(
        _config_fingerprint(config, cipher), list(collections[Side.EMIAS]), dict(collections)
    )
    text = msgspec.json.encode(startup).decode()
    if settings.setting(tx, LAST_STARTUP_SETTING) != text:
        settings.set_setting(tx, LAST_STARTUP_SETTING, text)


async def offline_status(config: Config) -> Status | None:
    """Return the status, or None if it requires a full startup.

    Raises:
        Fatal: If another process has locked the database, or the database file is unusable.
    """
    if not _supports_fast_path(config) or not config.state.path.exists():
        return None
    lock = StateLock(config.state.path)
    lock.take()
    try:
        if upgrade.revision(config.state.path) != upgrade.newest():
            return None
        database, cipher = await SqliteDatabase(config.state.path).open(), Cipher(config.state.key)
        try:
            startup = await database.write(lambda tx: _last_startup(tx, cipher, config))
            return None if startup is None else await _collect_status(config, database, cipher, startup)
        finally:
            await database.close()
    finally:
        lock.release()


def _supports_fast_path(config: Config) -> bool:
    """Return whether the database and queue are local and every channel is in `EXCHANGE_CHANNELS`."""
    return (
        not config.state.on_server
        and bool(config.state.key)
        and config.queue.url == "embedded:"
        and all(channel in EXCHANGE_CHANNELS for channel in config.systems.gosuslugi.channels.values())
    )


def _last_startup(tx: Transaction, cipher: Cipher, config: Config) -> StartupRecord | None:
    """Return the record of the last full startup, or None if the configuration has changed since then.

    If the record is still valid, also release the delivery leases that a terminated process left behind.
    """
    text = settings.setting(tx, LAST_STARTUP_SETTING)
    if text is None or any(settings.setting(tx, name) for name in OVERRIDE_SETTINGS):
        return None
    if find_evidence(tx, RecoveryFiles(config.state.path)):
        return None
    settings.check_key(tx, cipher)
    startup = msgspec.json.decode(text, type=StartupRecord)
    if startup.configuration != _config_fingerprint(config, cipher):
        return None
    deliveries.release_in_flight(tx)
    return startup


async def _collect_status(
    config: Config, database: SqliteDatabase, cipher: Cipher, startup: StartupRecord
) -> Status:
    system_settings, collections = config.systems, startup.collections
    systems = await connect(
        msgspec.structs.replace(system_settings.gosuslugi, collections=collections[Side.GOSUSLUGI]),
        msgspec.structs.replace(system_settings.emias, collections=collections[Side.EMIAS]),
        TokenStore(database, cipher),
        transports={
            Side.GOSUSLUGI: create_lightweight_transport(system_settings.gosuslugi),
            Side.EMIAS: create_lightweight_transport(system_settings.emias),
        },
        files=systems_of(config),
    )
    try:
        healths = await asyncio.gather(*(system.probe() for system in systems.values()))
    finally:
        for system in systems.values():
            await system.close()
    now = database.now()
    state = await database.read(lambda tx: stored_status(tx, startup.kinds, now, {}))
    in_maintenance = {
        side for side, windows in windows_of(config).items() if any(window.holds(now) for window in windows)
    }
    return build_status(state, dict(zip(systems, healths, strict=True)), maintenance=in_maintenance)


def _config_fingerprint(config: Config, cipher: Cipher) -> str:
    """Return a fingerprint of the program version, configuration files and environment variables."""
    digest = hashlib.sha256(f"{__version__} {upgrade.newest()}".encode())
    for path in sorted(_config_files(config)):
        stat = path.stat()
        digest.update(f"\n{path} {stat.st_size} {stat.st_mtime_ns}".encode())
    for name, value in sorted(os.environ.items()):
        if name.startswith("MEDMOST_") and name not in IGNORED_VARIABLES:
            digest.update(f"\n{name}={value}".encode())
    return cipher.blind(LAST_STARTUP_SETTING, digest.hexdigest()).hex()


def _config_files(config: Config) -> Iterator[Path]:
    """Yield the configuration files and the package's YAML files, except for databases and the socket."""
    database_name = config.state.path.name
    for folder, suffixes in ((config.folder, ()), (PACKAGE_DIRECTORY, (".yaml",))):
        for path in folder.rglob("*"):
            is_runtime_file = (
                path.name.startswith((database_name, "medmost.sock"))
                or path == config.folder / config.state.people
            )
            if path.is_file() and not is_runtime_file and (not suffixes or path.suffix in suffixes):
                yield path
