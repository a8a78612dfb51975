"""Tests for request bodies that are nested too deeply to parse."""

from pathlib import Path

import pytest

from support.console.server import console_env

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("depth", [300, 20_000])
async def test_deeply_nested_json_is_rejected(tmp_path: Path, depth: int) -> None:
    body = b'{"name": ' + b"[" * depth + b"]" * depth + b"}"
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:
        headers = {"X-CSRF-Token": client.csrf_token, "Content-Type": "application/json"}
        for path in ("/api/v1/session", "/api/v1/links"):
            async with client.session.post(path, data=body, headers=headers) as response:
                problem = await response.json(content_type=None)
            assert (response.status, problem["code"]) == (400, "MM-WEB-REQUEST"), path
            assert "100" in problem["detail"]
