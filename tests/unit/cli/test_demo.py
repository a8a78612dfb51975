"""Tests that starting a demo never affects a running demo or unrelated files."""

import socket
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.store.backends.sqlite_lock import StateLock
from medmost_demo.demo import MARK, check_free, empty_folder, ports
from medmost_demo.fhir_clinic import SERVICES


def test_directory_in_use_is_not_cleared(tmp_path: Path) -> None:
    with empty_folder(tmp_path):
        (tmp_path / "secrets").mkdir()
        (tmp_path / "left.over").touch()
    with empty_folder(tmp_path):
        assert [entry.name for entry in tmp_path.iterdir()] == [MARK]
        (tmp_path / "medmost.toml").touch()
        with pytest.raises(Fatal, match="MM-STATE-BUSY"), empty_folder(tmp_path):
            pass
        assert (tmp_path / "medmost.toml").exists()
    with empty_folder(tmp_path):
        assert not (tmp_path / "medmost.toml").exists()


@pytest.mark.parametrize("example", ['make demo ARGS="--folder .demo-2"', "medmost demo --folder .demo-2"])
def test_advice_for_a_second_demo_uses_the_same_command(tmp_path: Path, example: str) -> None:
    command = " ".join(example.split()[:2])
    with empty_folder(tmp_path), pytest.raises(Fatal, match=example), empty_folder(tmp_path, command):
        pass


def test_directory_with_unrelated_files_is_not_cleared(tmp_path: Path) -> None:
    """Protect a directory such as `--folder .` or that of a real installation."""
    (tmp_path / "diploma.docx").write_text("a year of work")
    with pytest.raises(Fatal, match="MM-DEMO-FOLDER"), empty_folder(tmp_path):
        pass
    assert (tmp_path / "diploma.docx").read_text() == "a year of work"


@pytest.mark.parametrize(
    "text", ["8800,8801", "8800,8801,8801", "8800,8801,88020", "0,1,2", "a,b,c", "1,2,3,4"]
)
def test_invalid_ports_are_rejected(monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.setenv("DEMO_PORTS", text)
    with pytest.raises(Fatal, match="MM-CLI-PORTS"):
        ports()


@pytest.mark.parametrize("text", ["8810,8811,8812", "8810, 8811, 8812", " 8810 8811 8812 ", "8810;8811;8812"])
def test_ports_accept_any_separator(monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.setenv("DEMO_PORTS", text)
    assert ports() == (8810, 8811, 8812)


def test_directory_of_a_running_server_is_not_cleared(tmp_path: Path) -> None:
    (tmp_path / MARK).touch()
    (tmp_path / "medmost.toml").touch()
    lock = StateLock(tmp_path / "state.db")
    lock.acquire()
    with pytest.raises(Fatal, match="MM-STATE-BUSY"), empty_folder(tmp_path):
        pass
    lock.release()
    assert (tmp_path / "medmost.toml").exists()


def test_port_in_use_is_reported() -> None:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        port = listener.getsockname()[1]
        with pytest.raises(Fatal, match=f"port {port} is taken"):
            check_free(port)
    check_free(port)


def test_fhir_server_launcher_exists() -> None:
    assert SERVICES.is_file()
