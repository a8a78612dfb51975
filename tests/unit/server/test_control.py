"""Tests for commands that are in progress when the server shuts down."""

import asyncio
from pathlib import Path
from typing import Any

import pytest
from structlog.testing import capture_logs

from medmost.domain.errors import Fatal, MedmostError
from medmost.files.output import OutputFile
from medmost.operations.progress import Progress, no_progress
from medmost.server import control_socket
from medmost.server.control_socket import serve_control
from medmost.terminal import control_client


async def send_command(
    directory: Path, operation: str, args: dict[str, Any], progress: Progress
) -> tuple[int, Any] | None:
    return await asyncio.to_thread(control_client.send_to_server, directory, operation, args, progress)


async def test_running_command_completes_during_shutdown(tmp_path: Path) -> None:
    started = asyncio.Event()
    may_finish = asyncio.Event()

    async def handler(operation: str, _: dict[str, Any], __: Progress) -> tuple[int, Any]:
        started.set()
        await may_finish.wait()
        return 0, operation

    async with serve_control(tmp_path, handler):
        request_task = asyncio.create_task(send_command(tmp_path, "status", {}, no_progress))
        await started.wait()
        asyncio.get_running_loop().call_later(0.05, may_finish.set)
    assert await request_task == (0, "status")
    assert await send_command(tmp_path, "status", {}, no_progress) is None


async def test_long_command_ends_with_the_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The operation is canceled before the database closes, and the client gets an error so it can retry."""
    monkeypatch.setattr(control_socket, "GRACE_SECONDS", 0.05)
    started = asyncio.Event()
    finished = asyncio.Event()

    async def handler(_: str, __: dict[str, Any], ___: Progress) -> tuple[int, Any]:
        started.set()
        try:
            await asyncio.sleep(600)
        finally:
            finished.set()
        return 0, None

    async with serve_control(tmp_path, handler):
        request_task = asyncio.create_task(send_command(tmp_path, "migrate", {}, no_progress))
        await started.wait()
    assert finished.is_set()
    with pytest.raises(Fatal) as exc_info:
        await request_task
    assert exc_info.value.code == "MM-RUN-GONE"


@pytest.mark.usefixtures("contained_errors")
async def test_unexpected_exception_is_logged_and_reported_without_its_message(tmp_path: Path) -> None:
    async def handler(_: str, __: dict[str, Any], ___: Progress) -> tuple[int, Any]:
        raise KeyError("Иванова")

    async with serve_control(tmp_path, handler):
        with capture_logs() as logs, pytest.raises(MedmostError) as exc_info:
            await send_command(tmp_path, "status", {}, no_progress)
    assert exc_info.value.code == "MM-INTERNAL"
    assert [(entry["error"], entry["operation"]) for entry in logs] == [("KeyError", "status")]
    assert "Иванова" not in f"{logs} {exc_info.value.ru} {exc_info.value.en}"


@pytest.mark.parametrize("length", [107, 108, 400])
async def test_socket_works_in_a_directory_path_of_any_length(tmp_path: Path, length: int) -> None:
    directory = tmp_path
    while (missing := length - len(bytes(directory / control_client.SOCKET)) - 1) > 0:
        directory /= "ж" * (min(missing, 200) // 2) or "x"
    directory.mkdir(parents=True, exist_ok=True)

    async def handler(operation: str, _: dict[str, Any], __: Progress) -> tuple[int, Any]:
        return 0, operation

    short_path = tmp_path / "short"
    short_path.symlink_to(directory)
    async with serve_control(directory, handler):
        assert (directory / control_client.SOCKET).stat().st_mode & 0o777 == 0o600
        assert await send_command(directory, "status", {}, no_progress) == (0, "status")
        assert await send_command(short_path, "sync", {}, no_progress) == (0, "sync")
    assert not (directory / control_client.SOCKET).exists()
    assert await send_command(directory, "status", {}, no_progress) is None


async def test_oversized_request_or_response_raises_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(control_client, "LINE_LIMIT", 1000)

    async def handler(_: str, args: dict[str, Any], __: Progress) -> tuple[int, Any]:
        return 0, "x" * int(args["length"])

    async with serve_control(tmp_path, handler):
        assert await send_command(tmp_path, "list", {"length": 900}, no_progress) == (0, "x" * 900)
        for args in ({"length": 1000}, {"length": 1, "rows": "x" * 1000}):
            with pytest.raises(Fatal, match="MM-CLI-SIZE"):
                await send_command(tmp_path, "list", args, no_progress)


@pytest.mark.parametrize("fails", [False, True])
async def test_output_file_is_written_by_the_client(tmp_path: Path, fails: bool) -> None:
    target = tmp_path / "act.txt"
    content = b"\n{}" * control_client.CHUNK_BYTES
    written: list[Path] = []

    async def handler(_: str, args: dict[str, Any], __: Progress) -> tuple[int, Any]:
        written.append(Path(args["file"]))
        written[0].write_bytes(content)
        if fails:
            raise Fatal("MM-KEY-READONLY", "ключ", "key")
        return 0, {"act": args["file"], "id": 1}

    output = OutputFile("file", "MM-ERASE-ACT", existing="reject")
    arguments = (tmp_path, "erase", {"file": str(target)}, no_progress, output)
    async with serve_control(tmp_path, handler):
        sending = asyncio.to_thread(control_client.send_to_server, *arguments)
        if fails:
            with pytest.raises(Fatal, match="MM-KEY-READONLY"):
                await sending
        else:
            assert await sending == (0, {"act": str(target), "id": 1})
    assert target.read_bytes() == content
    assert target.stat().st_mode & 0o777 == 0o600
    assert written[0].name == target.name
    assert not written[0].parent.exists()
