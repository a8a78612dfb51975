"""Handlers for the `key.*` operations."""

import asyncio
import os
from pathlib import Path

from medmost.app import App
from medmost.config.secrets import resolve_master_key
from medmost.crypto.master_key import LocalKey, MasterKey, ServiceKey
from medmost.domain.errors import Fatal
from medmost.features.administration.keys import rotation
from medmost.features.administration.keys.key_file import KeyFile
from medmost.features.administration.keys.rotation import RotationAuthor
from medmost.features.administration.keys.schemas import CreatePatientKeys, RotatedKey, RotateKey
from medmost.operations.progress import Progress
from medmost.store import erasure, key_ring
from medmost.store.controls import stages
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _


async def rotate_key(app: App, request: RotateKey, progress: Progress) -> RotatedKey:
    """Rotate the master key and all data keys. Raise `Fatal` (MM-KEY-BUSY) if a rotation is running."""
    if app.key_rotation_lock.locked():
        raise Fatal("MM-KEY-BUSY", _("a key rotation is already running: wait for it to finish"))
    async with app.key_rotation_lock:
        return await _rotate(app, request.to, request.actor, progress)


async def create_patient_keys(app: App, _: CreatePatientKeys) -> dict[str, str | None]:
    """Create the patient key file if the database does not have one yet."""
    path = app.config.folder / app.config.state.people
    cipher = app.context.cipher
    await app.database.write(lambda tx: erasure.verify_patient_keys(tx, cipher, path, make=True, fresh=False))
    return {"file": str(path) if cipher.patient_key_file is not None else None}


async def _rotate(app: App, to: str | None, actor: str, progress: Progress) -> RotatedKey:
    cipher = app.context.cipher
    database = app.database
    current = cipher.master_key
    file = None if to or isinstance(current, ServiceKey) else _key_file(app)
    key_names = await database.read(key_ring.master_key_names)
    # True if a previous rotation was interrupted after the master key was replaced.
    replaced = bool(cipher.keys.leaving) and key_names[-1:] == [current.name]
    backup_path = None
    if replaced:
        new = current
    else:
        new = await _next_key(app, to, file)
        master_keys = [new] if new is current else [current, new]
        progress("indexes", 0, 100)
        await database.write(lambda tx: _install_keys(tx, app, master_keys, _journal_author(app, actor)))
        if file is not None:
            backup_path = file.replace()
            cipher.master_key = new
    kid = await database.read(lambda _: cipher.kid)

    def rests() -> bool:
        return app.engine.running or database.shared  # other processes may be using a shared database

    await rotation.convert_all_indexes(
        database, cipher, lambda share: progress("indexes", int(share * 100), 100), rests=rests
    )
    reencrypted = await rotation.reencrypt_all(
        database, cipher, lambda done, total: progress("bodies", done, total), rests=rests
    )
    final_keys = [new] if cipher.master_key is new else [current, new]
    ended = await database.write(
        lambda tx: rotation.end(tx, cipher, kid, final_keys, _journal_author(app, actor))
    )
    return RotatedKey(
        ended,
        reencrypted,
        str(backup_path) if backup_path else None,
        to if cipher.master_key is not new else None,
    )


async def _next_key(app: App, to: str | None, file: KeyFile | None) -> MasterKey:
    """Return the new master key. By default, a service key is reused, because the service rotates it.

    Raises:
        KeyUnavailable: If the service cannot encrypt with the key. Nothing has been modified at that point.
    """
    current = app.context.cipher.master_key
    if to:
        new = resolve_master_key(app.config.folder, os.environ, to)
    elif file is not None:
        new = LocalKey(file.prepare())
    else:
        new = current
    if isinstance(new, ServiceKey):
        await asyncio.to_thread(new.encrypt, b"")
        return current if new.name == current.name else new
    if new.name == current.name:
        raise Fatal("MM-KEY-SAME", _("this is the current key: specify a different one"))
    return new


def _install_keys(tx: Transaction, app: App, master_keys: list[MasterKey], by: RotationAuthor) -> None:
    """Create new data keys. If a rotation is already in progress, only replace the master key."""
    if not app.context.cipher.keys.leaving:
        rotation.start_rotation(
            tx, app.context.cipher, {*app.context.mappings, *stages.stages(tx)}, master_keys, by
        )
    elif key_ring.master_key_names(tx) != [key.name for key in master_keys]:
        key_ring.write(tx, app.context.cipher.keys, master_keys, by.at)


def _journal_author(app: App, actor: str) -> RotationAuthor:
    return RotationAuthor(actor, app.context.writer, app.context.clock.now())


def _key_file(app: App) -> KeyFile:
    """Return the master key file. Raise `Fatal` if the current key is not stored in a file."""
    scheme, __, name = app.config.references.get("state.key", "").partition(":")
    if scheme != "file":
        raise Fatal(
            "MM-KEY-FILE",
            _("the current key is not stored in a file: specify the new key with medmost key rotate --to"),
        )
    return KeyFile(Path(app.config.folder / name))
