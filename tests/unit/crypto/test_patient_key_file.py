"""The patient key file: destruction, crashes, conversion and cost."""

import os
from hashlib import blake2s, sha256
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from medmost.crypto.key_tree import ALPHABET, DEPTH, MAGIC, KeyTree
from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.crypto.patient_keys import key_path_of
from medmost.domain.errors import Fatal

ROOT = sha256(b"root").digest()
PATIENTS = [sha256(str(number).encode()).digest()[:16] for number in range(400)]
PATHS = [key_path_of(patient, 0) for patient in PATIENTS]


def secret_at(path: str) -> bytes:
    return blake2s(secret_at(path[:-1]) + path[-1].encode()).digest() if path else ROOT


def legacy_file(path: Path, destroyed: list[str]) -> PatientKeyFile:
    """Write a file in the format of release 0.3.0, and open it."""
    discarded = {key[:depth] for key in destroyed for depth in range(DEPTH + 1)}
    stored = {"", *(node + char for node in discarded if len(node) < DEPTH for char in ALPHABET)} - discarded
    path.write_bytes(
        msgspec.msgpack.encode({"name": "a1", "branches": {key: secret_at(key) for key in stored}})
    )
    return reopen(path)


def reopen(path: Path) -> PatientKeyFile:
    key_file = PatientKeyFile.read(path)
    assert key_file is not None
    return key_file


def is_recoverable(directory: Path, key: str) -> bool:
    """Return whether any file contains the key or a secret from which it can be derived."""
    contents = b"".join(file.read_bytes() for file in directory.iterdir())
    return any(secret_at(key[:depth]) in contents for depth in range(DEPTH + 1))


@pytest.mark.parametrize("erased", [0, 3, 80])
def test_previous_format_yields_the_same_keys(tmp_path: Path, erased: int) -> None:
    path = tmp_path / "people"
    path.touch()
    (tmp_path / "previous contents").hardlink_to(path)
    key_file = legacy_file(path, PATHS[:erased])
    for count in (erased, erased + 1):
        assert is_recoverable(tmp_path, PATHS[erased])
        key_file.destroy(PATHS[:count])
        assert path.read_bytes().startswith(MAGIC)
        expected = [None] * count + [*map(secret_at, PATHS[count:])]
        for keys in (key_file.keys, reopen(path).keys):
            assert [keys.key(patient, 0) for patient in PATIENTS] == expected
            assert keys.key(PATIENTS[0], 1) == secret_at(key_path_of(PATIENTS[0], 1))
            assert (keys.name, keys.is_intact) == ("a1", not count)
    assert not is_recoverable(tmp_path, PATHS[erased])
    assert set((tmp_path / "previous contents").read_bytes()) == {0}
    assert path.stat().st_mode & 0o777 == 0o600


def test_each_generation_is_destroyed_without_a_trace(tmp_path: Path) -> None:
    key_file = legacy_file(tmp_path / "people", [])
    for generation in range(3):
        key_file.destroy([key := key_path_of(PATIENTS[0], generation)])
        assert not is_recoverable(tmp_path, key)
        assert reopen(key_file.path).keys.current_generation(PATIENTS[0]) == generation + 1


@pytest.mark.parametrize("completed_writes", range(4))
def test_crash_loses_no_key_and_leaves_no_copy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, completed_writes: int
) -> None:
    key_file = legacy_file(tmp_path / "people", [])
    key_file.destroy(PATHS[:1])
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", Mock(side_effect=[*[None] * completed_writes, SystemExit]))
        with pytest.raises(SystemExit):
            key_file.destroy(PATHS[:2])
    neighbor = key_path_of(PATIENTS[1], 1)  # the interrupted change has appended this key
    for key in (key_path_of(PATIENTS[0], 1), PATHS[1], neighbor):
        reopen(key_file.path).destroy([key])
        assert not is_recoverable(tmp_path, key)
    keys = reopen(key_file.path).keys
    assert [keys.key(patient, 0) for patient in PATIENTS[2:]] == [*map(secret_at, PATHS[2:])]


def test_damaged_file_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "people"
    PatientKeyFile.create(path).destroy(PATHS[:1])
    intact = path.read_bytes()
    no_branches = msgspec.msgpack.encode({"name": "a1", "branches": {}})
    zeroed = intact[:160].ljust(len(intact), b"\0")
    for damaged in (b"", b"else", b"\x82\xa4name\xa2\xff\xfe", no_branches, intact[:-1], zeroed):
        path.write_bytes(damaged)
        with pytest.raises(Fatal, match="damaged"):
            reopen(path).keys.key(PATIENTS[1], 0)


@pytest.mark.parametrize("erased", [10, 100])
def test_start_and_erasure_do_not_read_earlier_erasures(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, erased: int
) -> None:
    path = tmp_path / "people"
    sizes = []
    read = KeyTree._read
    legacy_file(path, PATHS[: erased - 1]).destroy(PATHS[:erased])
    before = path.read_bytes()
    monkeypatch.setattr(KeyTree, "_read", lambda tree, at, size: sizes.append(size) or read(tree, at, size))
    key_file = reopen(path)
    key_file.destroy(PATHS[:erased])
    key_file.destroy(PATHS[: erased + 1])
    assert 0 < sum(sizes) < 1500
    assert 0 < sum(old != new for old, new in zip(before, path.read_bytes(), strict=False)) < 100
