"""An exported journal proves itself with the public key, and with what was kept outside."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from medmost.crypto.cipher import Cipher
from medmost.crypto.signing_key import LocalSigningKey, as_pem, read_public
from medmost.features.journal import checkpoints
from medmost.features.journal.checkpoint_file import FileUnavailable, add_checkpoints, read_checkpoints
from medmost.features.journal.checkpoints import Checkpoint, key_name
from medmost.features.journal.export import JournalFile, Proof, verify_files
from medmost.store import retention
from medmost.store.history import journal
from medmost.store.history.journal_chain import START, chain
from medmost.store.schema import upgrade

CIPHER = Cipher(bytes(range(32)))
WRITERS = ("main", "worker")
DAY = 86400.0


def new_key(private: Any = None) -> LocalSigningKey:
    private = private or Ed25519PrivateKey.generate()
    return LocalSigningKey(private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode())


KEY = new_key()


def sign(tx: sqlite3.Connection, at: float, key: LocalSigningKey = KEY, keep_days: int = 1095) -> Checkpoint:
    statement = checkpoints.state_heads(tx, CIPHER, at, keep_days)
    made = Checkpoint(statement=statement, key=key_name(key.public()), signature=key.sign(statement.encode()))
    checkpoints.add(tx, made)
    return made


@pytest.fixture(scope="module")
def empty(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("journal") / "state.db"
    upgrade.upgrade(path)
    return path


@pytest.fixture
def tx(empty: Path) -> Iterator[sqlite3.Connection]:
    """Two writers with eight entries each, a day apart; checkpoints after the fourth and the eighth."""
    with closing(sqlite3.connect(empty)) as file, closing(sqlite3.connect(":memory:")) as made:
        file.backup(made)
        for number in range(1, 9):
            for writer in WRITERS:
                journal.append(made, writer, number * DAY, {"act": "test", "number": number}, [number])
            if number % 4 == 0:
                sign(made, number * DAY + 60)
        yield made


def exported(tx: sqlite3.Connection, folder: Path) -> Path:
    file = JournalFile(folder / "journal.txt")
    file.write_entries(tx)
    file.finish(checkpoints.later(tx, 0.0))
    return file.path


def check(*paths: Path, key: LocalSigningKey = KEY, **more: Any) -> Proof:
    return verify_files(paths, [read_public(as_pem(key.public()).encode())], **more)


def entries(path: Path) -> tuple[list[bytes], list[bytes]]:
    """Returns the lines of checkpoints, and those of entries."""
    lines = path.read_bytes().splitlines()
    return [one for one in lines if one.startswith(b"checkpoint")], [
        one for one in lines if not one.startswith(b"checkpoint")
    ]


def made_anew(lines: list[bytes]) -> list[bytes]:
    """What somebody with the whole machine can do: numbers and hashes that fit again."""
    last: dict[str, tuple[int, bytes]] = {}
    forged = []
    for line in lines:
        entry = json.loads(line[65:])
        seq, before = last.get(entry["writer"], (0, START))
        text = journal._canonical(entry | {"seq": seq + 1})
        last[entry["writer"]] = (seq + 1, chain(before, text))
        forged.append(last[entry["writer"]][1].hex().encode() + b" " + text)
    return forged


def test_an_untouched_export_verifies(tx: sqlite3.Connection, tmp_path: Path) -> None:
    proof = check(exported(tx, tmp_path))
    assert (proof.broken, proof.entries, proof.until) == ([], 16, 8 * DAY + 60)


def test_keys_of_both_kinds_sign(tx: sqlite3.Connection, tmp_path: Path) -> None:
    tx.execute("DELETE FROM signed_checkpoint")
    other = new_key(generate_private_key(SECP256R1()))
    sign(tx, 9 * DAY, other)
    assert check(exported(tx, tmp_path), key=other).broken == []


@pytest.mark.parametrize("place", range(16))
def test_each_change_is_named(tx: sqlite3.Connection, tmp_path: Path, place: int) -> None:
    """`place`: which entry is changed, removed or doubled, plainly and with hashes that fit again."""
    path = exported(tx, tmp_path)
    signed, lines = entries(path)
    writer, seq = WRITERS[place // 8], place % 8 + 1
    changed = lines[place].replace(b'"act":"test"', b'"act":"none"')
    for words, forged in (
        (f"{writer}: entry {seq} was changed", [*lines[:place], changed, *lines[place + 1 :]]),
        (f"{writer}: entry {seq} was added", [*lines[: place + 1], changed, *lines[place + 1 :]]),
        (
            f"{writer}: the end was cut off, entries 8–8"
            if seq == 8
            else f"{writer}: entry {seq} was removed",
            [*lines[:place], *lines[place + 1 :]],
        ),
    ):
        path.write_bytes(b"\n".join([*signed, *forged]) + b"\n")
        assert [one for one in check(path).broken if words in one], (words, check(path).broken)
        path.write_bytes(b"\n".join([*signed, *made_anew(forged)]) + b"\n")
        broken = check(path).broken
        assert any(f"{writer}: entries" in one or f"{writer}: the end" in one for one in broken), broken


def test_an_end_cut_off_with_its_checkpoints_is_found_by_the_file_outside(
    tx: sqlite3.Connection, tmp_path: Path
) -> None:
    outside = tmp_path / "outside.txt"
    outside.touch()
    add_checkpoints(outside, checkpoints.later(tx, 0.0))
    tx.execute("DELETE FROM journal WHERE seq > 4")
    tx.execute("DELETE FROM signed_checkpoint WHERE at > ?", (5 * DAY,))
    path = exported(tx, tmp_path)
    assert check(path).broken == []  # the file alone cannot know
    broken = check(path, outside).broken
    assert [one.partition(" are missing")[0] for one in broken] == [
        f"{writer}: the end was cut off, entries 5–8" for writer in WRITERS
    ]


def test_a_digest_out_of_a_notice_finds_an_end_cut_off(tx: sqlite3.Connection, tmp_path: Path) -> None:
    digest = checkpoints.later(tx, 0.0)[-1].digest()
    assert check(exported(tx, tmp_path), digests=[digest]).broken == []
    tx.execute("DELETE FROM journal WHERE seq > 4")
    tx.execute("DELETE FROM signed_checkpoint WHERE at > ?", (5 * DAY,))
    assert check(exported(tx, tmp_path), digests=[digest]).broken == [f"the checkpoint {digest} is missing"]


def test_a_checkpoint_of_another_key_is_named(tx: sqlite3.Connection, tmp_path: Path) -> None:
    other = new_key()
    sign(tx, 9 * DAY, other)
    path = exported(tx, tmp_path)
    assert [one for one in check(path).broken if "signed by another key" in one]
    both = [KEY.public(), other.public()]
    assert verify_files([path], both).broken == []
    signed, lines = entries(path)
    name = key_name(KEY.public()).encode()
    forged = [one.replace(key_name(other.public()).encode(), name) for one in signed]
    path.write_bytes(b"\n".join([*forged, *lines]))
    assert check(path).broken == ["the checkpoint of 1970-01-10 00:00 UTC was changed"]


def test_without_a_checkpoint_nothing_is_proved(tx: sqlite3.Connection, tmp_path: Path) -> None:
    path = exported(tx, tmp_path)
    path.write_bytes(b"\n".join(entries(path)[1]))
    assert check(path).broken == ["no valid checkpoint was found"]


def test_lines_that_are_none_are_named(tx: sqlite3.Connection, tmp_path: Path) -> None:
    path = exported(tx, tmp_path)
    whole = path.read_bytes()
    for line in (
        b"",
        b"{}",
        b"checkpoint {}",
        b"checkpoint ",
        b"\xff" * 80,
        b"0" * 64 + b" []",
        b"0" * 64 + b" {",
    ):
        path.write_bytes(whole + line + b"\n")
        assert check(path).broken == ["journal.txt: line 19 is not a journal entry"], line


# ---------------------------------------------------------------- what is deleted in time
def test_what_retention_leaves_verifies(tx: sqlite3.Connection, tmp_path: Path) -> None:
    outside = tmp_path / "outside.txt"
    outside.touch()
    now = 1101 * DAY
    retention.forget_journal(tx, CIPHER, now - 1095 * DAY)  # the first five
    sign(tx, now)
    add_checkpoints(outside, checkpoints.later(tx, 0.0))
    proof = check(exported(tx, tmp_path), outside)
    assert (proof.broken, proof.deleted, proof.entries) == ([], 10, 6)


def test_entries_deleted_before_their_time_are_found(tx: sqlite3.Connection, tmp_path: Path) -> None:
    retention.forget_journal(tx, CIPHER, 6 * DAY)
    sign(tx, 10 * DAY)
    assert [one.partition(" were ")[0] for one in check(exported(tx, tmp_path)).broken] == [
        f"{writer}: entries up to 5" for writer in WRITERS
    ]


# ---------------------------------------------------------------- the file on another machine
def test_the_file_outside_gets_each_checkpoint_once(tx: sqlite3.Connection, tmp_path: Path) -> None:
    outside, known = tmp_path / "outside.txt", checkpoints.later(tx, 0.0)
    with pytest.raises(FileUnavailable, match=r"file .* does not exist"):
        add_checkpoints(outside, known)
    assert not outside.exists()
    outside.touch()
    add_checkpoints(outside, known[:1])
    with outside.open("ab") as file:
        file.write(known[1].line()[:50])  # cut off while it was written
    add_checkpoints(outside, known)
    add_checkpoints(outside, known)
    assert list(read_checkpoints(outside)) == known
    assert outside.read_bytes().count(b"\n") == 3
    assert check(exported(tx, tmp_path), outside).broken == []
