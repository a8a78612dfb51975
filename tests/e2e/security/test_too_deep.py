"""A body with more levels than can be read is a wrong request."""

from __future__ import annotations

from pathlib import Path

from support.console.server import office

DEEP = b'{"name": ' + b"[" * 20_000 + b"]" * 20_000 + b"}"


async def test_json_of_thousands_of_levels_is_refused(tmp_path: Path) -> None:
    async with office(tmp_path) as here, here.browser("link-officer") as client:
        headers = {"X-CSRF-Token": client.mark, "Content-Type": "application/json"}
        for path in ("/api/v1/session", "/api/v1/links"):
            async with client.session.post(path, data=DEEP, headers=headers) as answer:
                told = await answer.json(content_type=None)
            assert (answer.status, told["code"]) == (400, "MM-WEB-REQUEST"), path
