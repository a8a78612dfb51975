"""Tests for verifying an exported journal with the public key and externally stored checkpoints."""

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key

from medmost.features.administration.journal import checkpoints
from medmost.features.administration.journal.checkpoint_file import (
    FileUnavailable,
    add_checkpoints,
    read_checkpoints,
)
from medmost.features.administration.journal.checkpoints import key_fingerprint
from medmost.features.administration.journal.export import verify_files
from medmost.store import retention
from medmost.store.history import journal
from medmost.store.history.journal_chain import START, chain
from medmost.store.schema import upgrade
from support.journal_files import CIPHER, KEY, check, export_journal, new_key, sign

WRITERS = ("main", "worker")
DAY = 86400.0


@pytest.fixture(scope="module")
def empty(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("journal") / "state.db"
    upgrade.upgrade(path)
    return path


@pytest.fixture
def tx(empty: Path) -> Iterator[sqlite3.Connection]:
    """Yield a journal with two writers, eight daily entries each, and checkpoints after days 4 and 8."""
    with closing(sqlite3.connect(empty)) as file, closing(sqlite3.connect(":memory:")) as connection:
        file.backup(connection)
        for number in range(1, 9):
            for writer in WRITERS:
                journal.append(connection, writer, number * DAY, {"act": "test", "number": number}, [number])
            if number % 4 == 0:
                sign(connection, number * DAY + 60)
        yield connection


def split_lines(path: Path) -> tuple[list[bytes], list[bytes]]:
    """Return the checkpoint lines and the entry lines of an export."""
    lines = path.read_bytes().splitlines()
    return [line for line in lines if line.startswith(b"checkpoint")], [
        line for line in lines if not line.startswith(b"checkpoint")
    ]


def rechain(lines: list[bytes]) -> list[bytes]:
    """Recompute the sequence numbers and hashes, as an attacker who controls the machine could."""
    last: dict[str, tuple[int, bytes]] = {}
    forged = []
    for line in lines:
        entry = json.loads(line[65:])
        seq, previous_hash = last.get(entry["writer"], (0, START))
        text = journal._canonical(entry | {"seq": seq + 1})
        last[entry["writer"]] = (seq + 1, chain(previous_hash, text))
        forged.append(last[entry["writer"]][1].hex().encode() + b" " + text)
    return forged


def test_unmodified_export_verifies(tx: sqlite3.Connection, tmp_path: Path) -> None:
    proof = check(export_journal(tx, tmp_path))
    assert (proof.broken, proof.entries, proof.until) == ([], 16, 8 * DAY + 60)


def test_ecdsa_key_can_sign_checkpoints(tx: sqlite3.Connection, tmp_path: Path) -> None:
    tx.execute("DELETE FROM signed_checkpoint")
    other = new_key(generate_private_key(SECP256R1()))
    sign(tx, 9 * DAY, other)
    assert check(export_journal(tx, tmp_path), key=other).broken == []


@pytest.mark.parametrize("position", range(16))
def test_each_kind_of_tampering_is_reported(tx: sqlite3.Connection, tmp_path: Path, position: int) -> None:
    """Change, duplicate or remove the entry at index `position`, with and without recomputing the hashes."""
    path = export_journal(tx, tmp_path)
    checkpoint_lines, lines = split_lines(path)
    writer = WRITERS[position // 8]
    seq = position % 8 + 1
    changed = lines[position].replace(b'"act":"test"', b'"act":"none"')
    for message, forged in (
        (f"{writer}: entry {seq} was changed", [*lines[:position], changed, *lines[position + 1 :]]),
        (f"{writer}: entry {seq} was added", [*lines[: position + 1], changed, *lines[position + 1 :]]),
        (
            f"{writer}: the log was truncated: entries 8–8"
            if seq == 8
            else f"{writer}: entry {seq} was removed",
            [*lines[:position], *lines[position + 1 :]],
        ),
    ):
        path.write_bytes(b"\n".join([*checkpoint_lines, *forged]) + b"\n")
        assert [problem for problem in check(path).broken if message in problem], (
            message,
            check(path).broken,
        )
        path.write_bytes(b"\n".join([*checkpoint_lines, *rechain(forged)]) + b"\n")
        broken = check(path).broken
        assert any(
            f"{writer}: entries" in problem or f"{writer}: the log was truncated" in problem
            for problem in broken
        ), broken


def test_external_checkpoint_file_detects_truncation(tx: sqlite3.Connection, tmp_path: Path) -> None:
    external = tmp_path / "outside.txt"
    external.touch()
    add_checkpoints(external, checkpoints.created_after(tx, 0.0))
    tx.execute("DELETE FROM journal WHERE seq > 4")
    tx.execute("DELETE FROM signed_checkpoint WHERE at > ?", (5 * DAY,))
    path = export_journal(tx, tmp_path)
    assert check(path).broken == []  # the export alone cannot reveal the truncation
    broken = check(path, external).broken
    assert [problem.partition(" are missing")[0] for problem in broken] == [
        f"{writer}: the log was truncated: entries 5–8" for writer in WRITERS
    ]


def test_digest_from_a_notification_detects_truncation(tx: sqlite3.Connection, tmp_path: Path) -> None:
    digest = checkpoints.created_after(tx, 0.0)[-1].digest()
    assert check(export_journal(tx, tmp_path), digests=[digest]).broken == []
    tx.execute("DELETE FROM journal WHERE seq > 4")
    tx.execute("DELETE FROM signed_checkpoint WHERE at > ?", (5 * DAY,))
    assert check(export_journal(tx, tmp_path), digests=[digest]).broken == [
        f"the checkpoint {digest} is missing"
    ]


def test_checkpoint_signed_by_another_key_is_reported(tx: sqlite3.Connection, tmp_path: Path) -> None:
    other = new_key()
    sign(tx, 9 * DAY, other)
    path = export_journal(tx, tmp_path)
    assert [problem for problem in check(path).broken if "signed by another key" in problem]
    public_keys = [KEY.public(), other.public()]
    assert verify_files([path], public_keys).broken == []
    checkpoint_lines, lines = split_lines(path)
    name = key_fingerprint(KEY.public()).encode()
    forged = [line.replace(key_fingerprint(other.public()).encode(), name) for line in checkpoint_lines]
    path.write_bytes(b"\n".join([*forged, *lines]))
    assert check(path).broken == ["the checkpoint of 1970-01-10 00:00 UTC was changed"]


def test_export_without_a_checkpoint_fails_verification(tx: sqlite3.Connection, tmp_path: Path) -> None:
    path = export_journal(tx, tmp_path)
    path.write_bytes(b"\n".join(split_lines(path)[1]))
    assert check(path).broken == ["no valid checkpoint was found"]


def test_malformed_lines_are_reported(tx: sqlite3.Connection, tmp_path: Path) -> None:
    path = export_journal(tx, tmp_path)
    original = path.read_bytes()
    for line in (
        b"",
        b"{}",
        b"checkpoint {}",
        b"checkpoint ",
        b"\xff" * 80,
        b"0" * 64 + b" []",
        b"0" * 64 + b" {",
    ):
        path.write_bytes(original + line + b"\n")
        assert check(path).broken == ["journal.txt: line 19 is not a journal entry"], line


# ---------------------------------------------------------------- retention
def test_journal_verifies_after_retention(tx: sqlite3.Connection, tmp_path: Path) -> None:
    external = tmp_path / "outside.txt"
    external.touch()
    now = 1101 * DAY
    retention.purge_journal(tx, CIPHER, now - 1095 * DAY)  # deletes the first five entries
    sign(tx, now)
    add_checkpoints(external, checkpoints.created_after(tx, 0.0))
    proof = check(export_journal(tx, tmp_path), external)
    assert (proof.broken, proof.deleted, proof.entries) == ([], 10, 6)


def test_entries_deleted_too_early_are_detected(tx: sqlite3.Connection, tmp_path: Path) -> None:
    retention.purge_journal(tx, CIPHER, 6 * DAY)
    sign(tx, 10 * DAY)
    assert [problem.partition(" were ")[0] for problem in check(export_journal(tx, tmp_path)).broken] == [
        f"{writer}: entries up to 5" for writer in WRITERS
    ]


# ---------------------------------------------------------------- external checkpoint file
def test_external_file_gets_each_checkpoint_once(tx: sqlite3.Connection, tmp_path: Path) -> None:
    external = tmp_path / "outside.txt"
    stored = checkpoints.created_after(tx, 0.0)
    with pytest.raises(FileUnavailable, match=r"file .* does not exist"):
        add_checkpoints(external, stored)
    assert not external.exists()
    external.touch()
    add_checkpoints(external, stored[:1])
    with external.open("ab") as file:
        file.write(stored[1].line()[:50])  # an interrupted write
    add_checkpoints(external, stored)
    add_checkpoints(external, stored)
    assert list(read_checkpoints(external)) == stored
    assert external.read_bytes().count(b"\n") == 3
    assert check(export_journal(tx, tmp_path), external).broken == []
