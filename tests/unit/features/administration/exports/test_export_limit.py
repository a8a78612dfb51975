"""Tests for truncated exports, which are marked in the file for users and in the file name for programs."""

from pathlib import Path
from typing import Any

import pytest

from medmost.features.administration.exports import service as exporting
from medmost.features.citizens.links.create import LinkRequest, open_link
from support.console.server import console_env

pytestmark = pytest.mark.slow


async def test_truncated_export_is_marked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with console_env(tmp_path) as env, env.browser("link-officer") as client:

        def add_links(tx: Any) -> None:
            for number in range(3):
                consent = {"text": "на бумаге"}
                request = LinkRequest(
                    account=f"{5000 + number}",
                    policy_number=f"77{number:014}",
                    consent=consent,
                    consent_hash="",
                )
                open_link(tx, env.app.context, request)

        await env.app.database.write(add_links)
        for limit, name, rows in ((3, "medmost-links.csv", 4), (2, "medmost-links-first-2.csv", 4)):
            monkeypatch.setattr(exporting, "MAX_ROWS", limit)
            form = {"format": "csv", "_csrf": client.csrf_token}
            async with client.session.post(
                "/exports/links", data=form, headers={"X-CSRF-Token": client.csrf_token}
            ) as response:
                lines = (await response.read()).decode("utf-8-sig").splitlines()
                assert f'"{name}"' in response.headers["content-disposition"]
            assert len(lines) == rows
            assert ("не весь список" in lines[-1]) == (limit == 2)
        _, file = await client.request("POST", "/api/v1/exports/links", {})
        assert len(file.decode().splitlines()) == 3  # API exports contain no truncation note
