"""Decryption of all data that a set of keys can read in a database, to search it for personal data."""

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
from medmost.store import erasure, key_ring, reencrypt, settings
from medmost.store.controls import bulk_proposals
from medmost.store.records import compression
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from support.leak_check import PersonalData


def decrypted_bodies(path: Path, key_file: Path, master: bytes) -> bytes:
    """Return all decrypted bodies as one string, excluding those of patients whose keys were destroyed.

    Raises:
        Fatal: MM-KEY-OTHER, if `master` is not the master key of this database.
    """
    cipher = Cipher(master)
    bodies = list[bytes]()
    with (
        TemporaryDirectory() as folder,
        closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as connection,
    ):
        # Use a copy, because opening a database destroys the keys of the patients that it lists as erased.
        cipher.patient_key_file = PatientKeyFile.read(Path(shutil.copy(key_file, folder)))
        if settings.setting(connection, key_ring.KID) == key_ring.IN_RING:
            key_ring.refresh_keys(connection, cipher)
        for table in reencrypt.TABLES:
            if table.table == compression.TABLE:  # tests reuse the fictional names in the mappings' samples
                continue
            columns = ", ".join((table.patient, *table.named_by, *table.bodies))
            for patient, *values in connection.execute(f"SELECT {columns} FROM {table.table}"):  # noqa: S608
                row = table.row(cipher, values[: len(table.named_by)])
                for label, body in zip(table.bodies.values(), values[len(table.named_by) :], strict=True):
                    try:
                        plaintext = b"" if body is None else cipher.decrypt(label, row, patient, body)
                        bodies.append(
                            compression.expand(connection, cipher, plaintext)
                            if table.table == "pair"
                            else plaintext
                        )
                    except Fatal as error:
                        if error.code != "MM-STATE-ERASED":
                            raise
        bodies += [str(proposal.how).encode() for proposal in bulk_proposals.newest(connection, cipher)]
    return b"\n".join(bodies)


MAX_DATABASE_BYTES = 20_000_000
"""Larger databases are not checked, because every body is decrypted twice."""


def traces_after_erasure(folder: Path, persons: Iterable[Mapping[str, Any]]) -> dict[str, set[str]]:
    """Erase one of `persons` from a copy of the database in a configuration directory.

    Return that person's data that the remaining keys can still decrypt, in the copies from before and after
    the erasure. The result is empty if the database has no patient keys or none of these persons.
    """
    state = folder / "state.db"
    keys = folder / "medmost.people"
    if not (state.exists() and keys.exists()) or state.stat().st_size > MAX_DATABASE_BYTES:
        return {}
    with TemporaryDirectory() as temporary:
        before, after, remaining_keys = (
            Path(temporary, name) for name in ("before.db", "after.db", "people")
        )
        with closing(sqlite3.connect(f"file:{state}?mode=ro", uri=True)) as connection:
            connection.execute(f"VACUUM INTO '{before}'")
        shutil.copy(before, after)
        shutil.copy(keys, remaining_keys)
        masters = [base64.b64decode(key.read_text()) for key in folder.glob("medmost.key*")]
        personal_data = next(
            filter(None, (_erase_one(after, remaining_keys, master, persons) for master in masters)), None
        )
        if personal_data is None:
            return {}
        traces = {}
        for copy in (before, after):
            for master in masters:
                with suppress(Fatal):  # this master key was replaced by a key rotation
                    traces[copy.stem] = personal_data.found_in(decrypted_bodies(copy, remaining_keys, master))
        return {name: values for name, values in traces.items() if values}


def _erase_one(
    path: Path, keys: Path, master: bytes, persons: Iterable[Mapping[str, Any]]
) -> PersonalData | None:
    """Erase the first person who has records, and return the identifiers to search for.

    Return None if there is no such person, or if `master` is not the key of this database.
    """
    cipher = Cipher(master)
    cipher.patient_key_file = PatientKeyFile.read(keys)
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        try:
            settings.check_key(connection, cipher)
        except Fatal:
            return None
        for person in persons:
            group = patients.group(connection, links.patient_index(cipher, str(person["policy_number"])))
            if erasure.pairs_of(connection, group):
                erasure.erase(connection, cipher, group, name="test", at=0.0, by="test")
                key_ring.refresh_keys(connection, cipher)
                return PersonalData([{name: person.get(name) for name in ("policy_number", "snils")}])
    return None
