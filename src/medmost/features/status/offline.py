"""`medmost status` where no medmost is at work.

Opening a state whole loads everything and takes in what has changed in the configuration. Where nothing has
changed since the last time, two calls and a look into the state say the same in a third of the time.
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
from medmost.features.status.collect import state_status, whole_status
from medmost.features.status.schemas import Status
from medmost.store import settings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.backends.sqlite_lock import StateLock
from medmost.store.records import deliveries
from medmost.store.schema import upgrade
from medmost.store.transaction import Transaction
from medmost.sync.engine.token_store import TokenStore
from medmost.systems.channels import BY_EXCHANGE
from medmost.systems.connect import connect, quick_sockets

OPENED: Final = "opened"
CHANGED_BY_PEOPLE: Final = ("limits",)
"""Settings of the state that have to be laid over those of the files."""
SAYS_NOTHING: Final = ("MEDMOST_CONFIG", "MEDMOST_LANG")
"""Variables that change no setting: the folder's files are named by their whole paths."""
PROGRAM: Final = Path(__file__).parents[2]


class Opening(msgspec.Struct, frozen=True):
    """What a state was last opened whole with."""

    configuration: str  # names the files and variables that held then
    kinds: list[str]
    collections: dict[Side, dict[str, str]]  # what each system calls the kinds in its addresses


def remember_opening(
    tx: Transaction, cipher: Cipher, config: Config, collections: Mapping[Side, dict[str, str]]
) -> None:
    """Notes that all that the configuration says has been taken in."""
    opening = Opening(_configuration(config, cipher), list(collections[Side.EMIAS]), dict(collections))
    text = msgspec.json.encode(opening).decode()
    if settings.setting(tx, OPENED) != text:
        settings.set_setting(tx, OPENED, text)


async def status_at_rest(config: Config) -> Status | None:
    """Returns what `status` answers; None where the state has to be opened whole for that.

    Raises:
        Fatal: another process holds the state, or its file cannot be used.
    """
    if not _is_plain(config) or not config.state.path.exists():
        return None
    lock = StateLock(config.state.path)
    lock.take()
    try:
        if upgrade.revision(config.state.path) != upgrade.newest():
            return None
        database, cipher = await SqliteDatabase(config.state.path).open(), Cipher(config.state.key)
        try:
            opening = await database.write(lambda tx: _last_opening(tx, cipher, config))
            return None if opening is None else await _status(config, database, cipher, opening)
        finally:
            await database.close()
    finally:
        lock.release()


def _is_plain(config: Config) -> bool:
    """Tells whether all lies in files here and goes by the exchange."""
    return (
        not config.state.on_server
        and bool(config.state.key)
        and config.queue.url == "embedded:"
        and all(channel in BY_EXCHANGE for channel in config.systems.gosuslugi.channels.values())
    )


def _last_opening(tx: Transaction, cipher: Cipher, config: Config) -> Opening | None:
    """Returns the last whole opening; None where something has changed since then.

    What a dead process held is free again.
    """
    text = settings.setting(tx, OPENED)
    if text is None or any(settings.setting(tx, name) for name in CHANGED_BY_PEOPLE):
        return None
    settings.check_key(tx, cipher)
    opening = msgspec.json.decode(text, type=Opening)
    if opening.configuration != _configuration(config, cipher):
        return None
    deliveries.release_in_flight(tx)
    return opening


async def _status(config: Config, database: SqliteDatabase, cipher: Cipher, opening: Opening) -> Status:
    ends, names = config.systems, opening.collections
    systems = await connect(
        msgspec.structs.replace(ends.gosuslugi, collections=names[Side.GOSUSLUGI]),
        msgspec.structs.replace(ends.emias, collections=names[Side.EMIAS]),
        TokenStore(database, cipher),
        transports={Side.GOSUSLUGI: quick_sockets(ends.gosuslugi), Side.EMIAS: quick_sockets(ends.emias)},
        files=systems_of(config),
    )
    try:
        healths = await asyncio.gather(*(system.probe() for system in systems.values()))
    finally:
        for system in systems.values():
            await system.close()
    now = database.now()
    state = await database.read(lambda tx: state_status(tx, opening.kinds, now, {}))
    resting = {side for side, some in windows_of(config).items() if any(one.holds(now) for one in some)}
    return whole_status(state, dict(zip(systems, healths, strict=True)), maintenance=resting)


def _configuration(config: Config, cipher: Cipher) -> str:
    """Names the program, the files of the configuration and the variables: another name, another meaning."""
    digest = hashlib.sha256(f"{__version__} {upgrade.newest()}".encode())
    for path in sorted(_files(config)):
        status = path.stat()
        digest.update(f"\n{path} {status.st_size} {status.st_mtime_ns}".encode())
    for name, value in sorted(os.environ.items()):
        if name.startswith("MEDMOST_") and name not in SAYS_NOTHING:
            digest.update(f"\n{name}={value}".encode())
    return cipher.blind(OPENED, digest.hexdigest()).hex()


def _files(config: Config) -> Iterator[Path]:
    """Yields the files of the configuration and the program's tables, without the state and what it keeps."""
    state = config.state.path.name
    for folder, suffixes in ((config.folder, ()), (PROGRAM, (".yaml",))):
        for path in folder.rglob("*"):
            own = path.name.startswith((state, "medmost.sock")) or path == config.folder / config.state.people
            if path.is_file() and not own and (not suffixes or path.suffix in suffixes):
                yield path
