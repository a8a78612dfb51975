"""Changing the keys of the state."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

from medmost.app import App
from medmost.config.secrets import outside_key
from medmost.crypto.master_key import LocalKey, OutsideKey, ServiceKey
from medmost.domain.errors import Fatal
from medmost.features.keys import rotation
from medmost.features.keys.key_file import KeyFile
from medmost.features.keys.rotation import By
from medmost.features.keys.schemas import MakePeopleKeys, RotatedKey, RotateKey
from medmost.operations.progress import Progress
from medmost.store import erasure, key_ring
from medmost.store.controls import stages
from medmost.store.transaction import Transaction


async def rotate_key(app: App, request: RotateKey, progress: Progress) -> RotatedKey:
    """Changes the outside key and all data keys. Raises Fatal MM-KEY-BUSY while somebody else does."""
    if app.changing_keys.locked():
        ru, en = "Ключ уже меняется: дождитесь конца", "the key is being changed already: wait for the end"
        raise Fatal("MM-KEY-BUSY", ru, en)
    async with app.changing_keys:
        return await _rotate(app, request.to, request.actor, progress)


async def make_people_keys(app: App, _: MakePeopleKeys) -> dict[str, str | None]:
    """Makes the file of the patients' keys for a state that has none yet."""
    path = app.config.folder / app.config.state.people
    cipher = app.context.cipher
    await app.database.write(lambda tx: erasure.recognise_people(tx, cipher, path, make=True, fresh=False))
    return {"file": str(path) if cipher.people is not None else None}


async def _rotate(app: App, to: str | None, actor: str, progress: Progress) -> RotatedKey:
    cipher, database = app.context.cipher, app.database
    present = cipher.outside
    file = None if to or isinstance(present, ServiceKey) else _key_file(app)
    openers = await database.read(key_ring.openers)
    replaced = bool(cipher.keys.leaving) and openers[-1:] == [present.name]  # cut off behind the exchange
    kept = None
    if replaced:
        new = present
    else:
        new = await _next_key(app, to, file)
        outside = [new] if new is present else [present, new]
        progress("indexes", 0, 1)
        await database.write(lambda tx: _exchange(tx, app, outside, _by(app, actor)))
        progress("indexes", 1, 1)
        if file is not None:
            kept = file.replace()
            cipher.outside = new
    kid = await database.read(lambda _: cipher.kid)
    number = await rotation.seal_all_anew(
        database,
        cipher,
        lambda done, total: progress("bodies", done, total),
        rests=lambda: app.engine.running or database.shared,  # others may be at work in their own processes
    )
    openers_now = [new] if cipher.outside is new else [present, new]
    ended = await database.write(lambda tx: rotation.end(tx, cipher, kid, openers_now, _by(app, actor)))
    return RotatedKey(ended, number, str(kept) if kept else None, to if cipher.outside is not new else None)


async def _next_key(app: App, to: str | None, file: KeyFile | None) -> OutsideKey:
    """Returns the key that takes the present one's place: a service keeps its own, and exchanges it there.

    Raises:
        KeyUnavailable: its service does not seal with it. Nothing has been changed then.
    """
    present = app.context.cipher.outside
    if to:
        new = outside_key(app.config.folder, os.environ, to)
    elif file is not None:
        new = LocalKey(file.prepare())
    else:
        new = present
    if isinstance(new, ServiceKey):
        await asyncio.to_thread(new.seal, b"")
        return present if new.name == present.name else new
    if new.name == present.name:
        ru, en = "Это и есть нынешний ключ: нужен другой", "this is the present key: another one is needed"
        raise Fatal("MM-KEY-SAME", ru, en)
    return new


def _exchange(tx: Transaction, app: App, outside: list[OutsideKey], by: By) -> None:
    """Gives the state new data keys; while a change is under way only the outside key becomes another."""
    if not app.context.cipher.keys.leaving:
        rotation.begin(tx, app.context.cipher, {*app.context.mappings, *stages.stages(tx)}, outside, by)
    elif key_ring.openers(tx) != [one.name for one in outside]:
        key_ring.write(tx, app.context.cipher.keys, outside, by.at)


def _by(app: App, actor: str) -> By:
    return By(actor, app.context.writer, app.context.clock.now())


def _key_file(app: App) -> KeyFile:
    """Raises Fatal where the present key is in no file."""
    scheme, _, name = app.config.references.get("state.key", "").partition(":")
    if scheme != "file":
        raise Fatal(
            "MM-KEY-FILE",
            "Нынешний ключ не в файле: назовите новый сами, medmost key rotate --to",
            "the present key is in no file: name the new one yourself, medmost key rotate --to",
        )
    return KeyFile(Path(app.config.folder / name))
