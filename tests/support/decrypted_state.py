"""Opens everything in a state, or in a copy of it, that some keys still open; and looks for people in it."""

from __future__ import annotations

import base64
import shutil
import sqlite3
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.domain.errors import Fatal
from medmost.features.keys import reencrypt
from medmost.store import erasure, key_ring, settings
from medmost.store.controls import bulk_proposals
from medmost.store.records import compression, links, patients
from support.leak_check import KnownPeople


def opened_bodies(path: Path, people: Path, master: bytes) -> bytes:
    """Returns all bodies in one text, without those of people whose keys were destroyed.

    Raises Fatal MM-KEY-OTHER where `master` is not the key of this state.
    """
    cipher, bodies = Cipher(master), list[bytes]()
    with TemporaryDirectory() as folder, closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as base:
        # a copy of it: opening a state destroys the keys of those whom it knows as erased
        cipher.people = PatientKeyFile.read(Path(shutil.copy(people, folder)))
        if settings.setting(base, key_ring.KID) == key_ring.IN_RING:
            key_ring.refresh_keys(base, cipher)
        for table in reencrypt.TABLES:
            if table.table == compression.TABLE:  # tests reuse the fictional names in the mappings' samples
                continue
            columns = ", ".join((table.patient, *table.named_by, *table.bodies))
            for patient, *values in base.execute(f"SELECT {columns} FROM {table.table}"):  # noqa: S608
                row = table.row(cipher, values[: len(table.named_by)])
                for label, body in zip(table.bodies.values(), values[len(table.named_by) :], strict=True):
                    try:
                        opened = b"" if body is None else cipher.open(label, row, patient, body)
                        bodies.append(
                            compression.expand(base, cipher, opened) if table.table == "pair" else opened
                        )
                    except Fatal as error:
                        if error.code != "MM-STATE-ERASED":
                            raise
        bodies += [str(one.how).encode() for one in bulk_proposals.newest(base, cipher)]
    return b"\n".join(bodies)


MOST_BYTES = 20_000_000
"""Larger states are left to the tests that are about them: each body is opened twice."""


def left_of_erased(folder: Path, people: Iterable[Mapping[str, Any]]) -> dict[str, set[str]]:
    """Erases one of these people from a copy of the state in a configuration folder.

    Returns what the copies of before and after still show of that person, opened with every key that is
    left; nothing where the state has no keys of patients, or knows nobody.
    """
    state, keys = folder / "state.db", folder / "medmost.people"
    if not (state.exists() and keys.exists()) or state.stat().st_size > MOST_BYTES:
        return {}
    with TemporaryDirectory() as temporary:
        before, after, left = (Path(temporary, name) for name in ("before.db", "after.db", "people"))
        with closing(sqlite3.connect(f"file:{state}?mode=ro", uri=True)) as base:
            base.execute(f"VACUUM INTO '{before}'")
        shutil.copy(before, after)
        shutil.copy(keys, left)
        masters = [base64.b64decode(key.read_text()) for key in folder.glob("medmost.key*")]
        words = next(filter(None, (_erase_one(after, left, master, people) for master in masters)), None)
        if words is None:
            return {}
        found = {}
        for copy in (before, after):
            for master in masters:
                with suppress(Fatal):  # a key of before the last change
                    found[copy.stem] = words.found_in(opened_bodies(copy, left, master))
        return {name: shown for name, shown in found.items() if shown}


def _erase_one(
    path: Path, keys: Path, master: bytes, people: Iterable[Mapping[str, Any]]
) -> KnownPeople | None:
    """Returns what is known of the person by; None where this key does not open the state."""
    cipher = Cipher(master)
    cipher.people = PatientKeyFile.read(keys)
    with closing(sqlite3.connect(path, isolation_level=None)) as base:
        try:
            settings.check_key(base, cipher)
        except Fatal:
            return None
        for one in people:
            group = patients.group(base, links.patient_index(cipher, str(one["policy_number"])))
            if erasure.pairs_of(base, group):
                erasure.erase(base, cipher, group, "test", 0.0, "test")
                key_ring.refresh_keys(base, cipher)
                return KnownPeople([{name: one.get(name) for name in ("policy_number", "snils")}])
    return None
