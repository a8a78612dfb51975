"""Several processes share the patient key file."""

import errno
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier
from types import SimpleNamespace
from typing import Any

import pytest
from structlog.testing import capture_logs

from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.crypto.patient_keys import key_path_of
from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from support.memory.app import memory_env
from support.memory.patients import ANNA, register_patients

WORKERS = 8
PATIENTS = [bytes([number]) * 16 for number in range(WORKERS * 5)]


def read(path: Path) -> PatientKeyFile:
    key_file = PatientKeyFile.read(path)
    assert key_file is not None
    return key_file


def make_read_only(monkeypatch: pytest.MonkeyPatch) -> None:
    """Reject writes. Permissions cannot do that if the tests run as root."""

    def reject(*_: Any, **__: Any) -> None:
        raise OSError(errno.EROFS, "Read-only file system")

    open_file = Path.open
    monkeypatch.setattr(
        Path,
        "open",
        lambda path, mode="r", **options: reject() if "+" in mode else open_file(path, mode, **options),
    )
    monkeypatch.setattr(tempfile, "mkstemp", reject)
    monkeypatch.setattr(tempfile, "TemporaryFile", reject)


def test_concurrent_erasures_all_reach_the_file(tmp_path: Path) -> None:
    """Each thread has its own object and descriptors, so only the file lock coordinates them."""
    path = tmp_path / "people"
    barrier = Barrier(WORKERS, timeout=60)
    (tmp_path / "people.new-crashed").write_bytes(b"keys")

    def run_worker(number: int) -> str:
        barrier.wait()
        key_file = PatientKeyFile.create(path)
        for patient in PATIENTS[number::WORKERS]:
            key_file.destroy([key_path_of(patient, 0)])
            assert key_file.unsaved is None
            assert read(path).keys.key(patient, 0) is None
        return key_file.keys.name

    with ThreadPoolExecutor(WORKERS) as pool:
        assert len(set(pool.map(run_worker, range(WORKERS)))) == 1
    keys = read(path).keys
    assert {keys.key(patient, 0) for patient in PATIENTS} == {None}
    assert keys.key(b"\xff" * 16, 0) is not None
    assert [file.name for file in tmp_path.iterdir()] == ["people"]


def test_read_only_worker_continues_and_retries(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key_file = PatientKeyFile.create(tmp_path / "people")
    paths = [key_path_of(PATIENTS[0], 0)]
    make_read_only(monkeypatch)
    with capture_logs() as lines:
        key_file.destroy(paths)
    assert key_file.keys.key(PATIENTS[0], 0) is None
    assert [line["code"] for line in lines] == ["MM-KEY-READONLY"]
    monkeypatch.undo()
    key_file.destroy(paths)
    assert (key_file.unsaved, read(key_file.path).keys.key(PATIENTS[0], 0)) == (None, None)


async def test_erasure_is_rejected_if_the_key_cannot_be_destroyed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with memory_env(tmp_path, patient_keys=True) as env:
        await register_patients(env)
        before = await env.states("policy")
        config = SimpleNamespace(
            environment=SimpleNamespace(name="test"), legal=SimpleNamespace(operator="-")
        )
        app: Any = SimpleNamespace(context=env.context, database=env.database, config=config)
        make_read_only(monkeypatch)
        request = {"policy": ANNA, "file": str(tmp_path / "act.txt"), "reason": "Отзыв", "actor": "officer"}
        with pytest.raises(Fatal, match="MM-KEY-READONLY"):
            await operate(app, "person.erase", request)
        assert await env.states("policy") == before
        assert not (tmp_path / "act.txt").exists()
