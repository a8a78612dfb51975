"""Tests for request bodies that are nested too deeply to parse."""

from __future__ import annotations

from pathlib import Path

from support.console.server import office

DEEPLY_NESTED_JSON = b'{"name": ' + b"[" * 20_000 + b"]" * 20_000 + b"}"


async def test_deeply_nested_json_is_rejected(tmp_path: Path) -> None:
    async with office(tmp_path) as here, here.browser("link-officer") as client:
        headers = {"X-CSRF-Token": client.mark, "Content-Type": "application/json"}
        for path in ("/api/v1/session", "/api/v1/links"):
            async with client.session.post(path, data=DEEPLY_NESTED_JSON, headers=headers) as response:
                problem = await response.json(content_type=None)
            assert (response.status, problem["code"]) == (400, "MM-WEB-REQUEST"), path
