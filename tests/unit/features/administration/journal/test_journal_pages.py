"""Paging through the journal returns every entry once, and reasons in it contain no policy numbers."""

from pathlib import Path

import orjson
import pytest

from medmost.store.history import journal
from support.console.server import console_env


@pytest.mark.parametrize("step_seconds", [0.0, 0.0003, 0.0007])
async def test_export_contains_every_entry_once(tmp_path: Path, monkeypatch, step_seconds: float) -> None:
    """Entries show their time in milliseconds, and the entries of one transaction share a time."""
    monkeypatch.setattr("medmost.features.administration.exports.service.BATCH_SIZE", 7)
    async with console_env(tmp_path) as env:
        context = env.backend.context

        def write(tx) -> None:
            for number in range(60):
                at = context.clock.now() - 100 + number // 20 + number // 2 * step_seconds
                journal.append(tx, context.writer, at, {"act": "example", "number": number}, ())

        await env.backend.database.write(write)
        _, exported = await env.operate("export", what="journal", act="example")
    assert sorted(orjson.loads(row[-1])["number"] for row in exported["rows"]) == list(range(60))


@pytest.mark.parametrize("number", ["704512386", "704 512 386"])
async def test_temporary_certificate_in_a_reason_is_masked(tmp_path: Path, number: str) -> None:
    async with console_env(tmp_path) as env:
        await env.operate("pause", paused=True, kind="visit", reason=f"временное свидетельство {number}")
        _, exported = await env.operate("export", what="journal")
    assert "временное свидетельство *********" in str(exported)


async def test_filter_offers_every_action_and_changed_limits_are_named(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("auditor") as client:
        await env.operate("limits.set", place="poll", values={"min": 420, "max": 720})
        page = (await client.request("GET", "/journal?act=limits.set&lang=en"))[1].decode()
    for action in ("user.role", "user.disable", "document.sign", "audit.sign", "sign-in.refused"):
        assert f'<option value="{action}">' in page
    for text in ("Polling.", "Shortest interval, minutes: 7.", "Longest interval, minutes: 12."):
        assert text in page
