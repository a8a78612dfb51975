"""Tests for the context displayed with a conflict: when each side was last changed, and by whom."""

from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.systems.adapter.definition.language import Changed, Record, Version
from medmost.systems.adapter.record import RecordForm
from support.console.server import console_env

pytestmark = pytest.mark.slow


def test_record_author_is_parsed_if_present() -> None:
    record = Record(
        id="id",
        version=Version(at="version"),
        changed=Changed(at="changed", by="editor.name"),
        deleted="gone",
    )
    form = RecordForm(Side.EMIAS, record)
    row = {"id": "1", "version": 2, "changed": "2026-12-24T10:00:00+03:00", "editor": {"name": "Орлова"}}
    assert form.observation("policy", row).author == "Орлова"
    assert form.observation("policy", row | {"editor": None}).author == ""
    assert form.changed(row | {"phone": "1"}, "1", 2) == {"phone": "1"}


async def test_conflict_includes_change_time_of_both_sides(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        await env.create_conflicts(1)
        emias = env.backend.emias
        (ref,) = emias.refs("policy")
        changed_at = emias.observation("policy", ref).stamp
        emias.edit("policy", ref, phone="+79990000001")
        await env.backend.synchronize()
        _, page = await env.operate("conflicts.page", values=True)
        (row,) = page["rows"]
        assert row["edits"]["emias"] == {"what": "field", "at": changed_at.timestamp(), "by": ""}
        assert row["edits"]["gosuslugi"]["what"] == "field"

        async with env.browser("operator") as client:
            for path in ("/tasks?cause=conflict", f"/conflicts/{row['id']}"):
                _, body = await client.request("GET", path)
                assert body.decode().count("изменено <time>") == 2, path
            assert "Автор изменения неизвестен." in body.decode()
