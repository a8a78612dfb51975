"""Tests for a system that drops a field from every saved record, more often than users would clear it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from e2e.mapping.test_drift import COUNT, events, held, partner, reshape
from e2e.mapping.test_vanished_fields import begun
from medmost.domain.record import Doc, Side
from medmost.mapping.drift.cleared_fields import LEAST
from support.memory.app import Town, town

HOW: dict[str, Callable[[Doc], Any]] = {
    "null": lambda doc: doc.update(validTo=None),
    "empty": lambda doc: doc.update(validTo=""),
    "a space": lambda doc: doc.update(validTo=" "),
    "left out": lambda doc: doc.pop("validTo", None),
}


async def saved(here: Town, refs: list[str], change: Callable[[Doc], Any]) -> None:
    """Save the records one at a time, applying `change` to each."""
    for ref in refs:
        reshape(here, lambda doc: (change(doc), doc.update(validFrom="2016-04-01")), [ref])
        await here.settles()


@pytest.mark.parametrize("having", [12, COUNT])
@pytest.mark.parametrize("how", HOW)
async def test_field_that_every_saved_record_loses_is_held(tmp_path: Path, how: str, having: int) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to", having)
        await saved(env, refs[:11], HOW[how])
        assert [finding[:2] for finding in await held(env)] == [("lost", "valid_to")]
        assert [event for event in await events(env) if event[0] == "drift"] == [("drift", "MM-DRIFT-LOST")]
        assert sum(not partner(env, ref)["Действует до"] for ref in refs) < LEAST


@pytest.mark.parametrize("how", HOW)
async def test_returned_field_is_restored_in_all_records(tmp_path: Path, how: str) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to")
        await saved(env, refs[:9], HOW[how])
        assert await held(env)
        await saved(env, refs, lambda doc: doc.update(validTo="2030-12-31"))
        assert await held(env) == []
        await env.settles()
        assert all(partner(env, ref)["Действует до"] == "31.12.2030" for ref in refs)
        assert await env.states("policy") == {"level": COUNT}


async def test_records_that_kept_the_field_do_not_end_the_hold(tmp_path: Path) -> None:
    """Records that have not been saved yet still have the field."""
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to", COUNT)
        await saved(env, refs[:9], HOW["left out"])
        assert await held(env)
        await env.engine.pollers[Side.EMIAS].backlog([("policy", ref) for ref in refs[20:30]])
        assert await held(env)
        await saved(env, refs[30:31], lambda doc: None)
        assert await held(env)


@pytest.mark.parametrize("how", HOW)
async def test_occasional_cleared_values_are_synchronized(tmp_path: Path, how: str) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to", 30)
        for number, ref in enumerate(refs):
            await saved(env, [ref], HOW[how] if number % 10 == 0 else lambda doc: None)
        assert await held(env) == []
        assert [not partner(env, ref)["Действует до"] for ref in refs] == [
            n % 10 == 0 for n in range(len(refs))
        ]
