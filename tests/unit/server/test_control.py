"""Tests for commands that are in progress when the server shuts down."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from medmost.operations.progress import Progress, no_progress
from medmost.server import control_socket
from medmost.server.control_socket import serve_control
from medmost.terminal import control_client


async def ask(folder: Path, do: str, args: dict[str, Any], progress: Progress) -> tuple[int, Any] | None:
    return await asyncio.to_thread(control_client.ask, folder, do, args, progress)


async def test_command_under_way_is_answered(tmp_path: Path) -> None:
    begun, may_end = asyncio.Event(), asyncio.Event()

    async def operate(do: str, _: dict[str, Any], __: Progress) -> tuple[int, Any]:
        begun.set()
        await may_end.wait()
        return 0, do

    async with serve_control(tmp_path, operate):
        asked = asyncio.create_task(ask(tmp_path, "status", {}, no_progress))
        await begun.wait()
        asyncio.get_running_loop().call_later(0.05, may_end.set)
    assert await asked == (0, "status")
    assert await ask(tmp_path, "status", {}, no_progress) is None


async def test_long_command_ends_with_the_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The operation is canceled before the database closes, and the client gets an error so it can retry."""
    monkeypatch.setattr(control_socket, "LAST_SECONDS", 0.05)
    begun, ended = asyncio.Event(), asyncio.Event()

    async def operate(_: str, __: dict[str, Any], ___: Progress) -> tuple[int, Any]:
        begun.set()
        try:
            await asyncio.sleep(600)
        finally:
            ended.set()
        return 0, None

    async with serve_control(tmp_path, operate):
        asked = asyncio.create_task(ask(tmp_path, "migrate", {}, no_progress))
        await begun.wait()
    assert ended.is_set()
    with pytest.raises(Fatal) as told:
        await asked
    assert told.value.code == "MM-RUN-GONE"


@pytest.mark.parametrize("length", [107, 108, 400])
async def test_folder_of_any_length_is_served(tmp_path: Path, length: int) -> None:
    folder = tmp_path
    while (missing := length - len(bytes(folder / control_client.SOCKET)) - 1) > 0:
        folder /= "ж" * (min(missing, 200) // 2) or "x"
    folder.mkdir(parents=True, exist_ok=True)

    async def operate(do: str, _: dict[str, Any], __: Progress) -> tuple[int, Any]:
        return 0, do

    short = tmp_path / "short"
    short.symlink_to(folder)
    async with serve_control(folder, operate):
        assert (folder / control_client.SOCKET).stat().st_mode & 0o777 == 0o600
        assert await ask(folder, "status", {}, no_progress) == (0, "status")
        assert await ask(short, "sync", {}, no_progress) == (0, "sync")
    assert not (folder / control_client.SOCKET).exists()
    assert await ask(folder, "status", {}, no_progress) is None


async def test_what_is_too_long_for_the_socket_is_told(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(control_client, "LINE_LIMIT", 1000)

    async def operate(_: str, args: dict[str, Any], __: Progress) -> tuple[int, Any]:
        return 0, "x" * int(args["length"])

    async with serve_control(tmp_path, operate):
        assert await ask(tmp_path, "list", {"length": 900}, no_progress) == (0, "x" * 900)
        for args in ({"length": 1000}, {"length": 1, "rows": "x" * 1000}):
            with pytest.raises(Fatal, match="MM-CLI-SIZE"):
                await ask(tmp_path, "list", args, no_progress)
