"""Tests for a clinic that drops an identifying field from every saved record, more often than users would."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Doc, Side
from medmost.mapping.drift.cleared_fields import MIN_CLEARED
from support.memory.app import MemoryEnv
from support.memory.drift import COUNT, POLICY, events, held_fields, partner, policy_env, reshape
from support.memory.optional_fields import create_policies_with_field

pytestmark = pytest.mark.slow

DROP_METHODS: dict[str, Callable[[Doc], Any]] = {
    "null": lambda doc: doc.update(secondName=None),
    "empty": lambda doc: doc.update(secondName=""),
    "a space": lambda doc: doc.update(secondName=" "),
    "left out": lambda doc: doc.pop("secondName", None),
}


async def save_records(env: MemoryEnv, refs: list[str], change: Callable[[Doc], Any]) -> None:
    """Save the records one at a time, applying `change` to each."""
    for ref in refs:
        reshape(env, lambda doc: (change(doc), doc.update(validFrom="2016-04-01")), [ref])
        await env.synchronize()


@pytest.mark.parametrize("with_field", [12, COUNT])
@pytest.mark.parametrize("method", DROP_METHODS)
@pytest.mark.ci_variants(every=3)
async def test_field_that_every_saved_record_loses_is_held(
    tmp_path: Path, method: str, with_field: int
) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "patronymic", with_field)
        await save_records(env, refs[:11], DROP_METHODS[method])
        assert [finding[:2] for finding in await held_fields(env)] == [("lost", "patronymic")]
        assert [event for event in await events(env) if event[0] == "drift"] == [("drift", "MM-DRIFT-LOST")]
        assert sum(not partner(env, ref)["Отчество"] for ref in refs) < MIN_CLEARED


@pytest.mark.parametrize("method", DROP_METHODS)
@pytest.mark.ci_variants(first=1)
async def test_returned_field_is_restored_in_all_records(tmp_path: Path, method: str) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "patronymic")
        await save_records(env, refs[:9], DROP_METHODS[method])
        assert await held_fields(env)
        await save_records(env, refs, lambda doc: doc.update(secondName=POLICY["patronymic"]))
        assert await held_fields(env) == []
        await env.synchronize()
        assert all(partner(env, ref)["Отчество"] == POLICY["patronymic"] for ref in refs)
        assert await env.states("policy") == {"level": COUNT}


async def test_records_that_kept_the_field_do_not_end_the_hold(tmp_path: Path) -> None:
    """Records that have not been saved yet still have the field."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "patronymic", COUNT)
        await save_records(env, refs[:9], DROP_METHODS["left out"])
        assert await held_fields(env)
        await env.engine.pollers[Side.EMIAS].read_records([("policy", ref) for ref in refs[20:30]])
        assert await held_fields(env)
        await save_records(env, refs[30:31], lambda doc: None)
        assert await held_fields(env)


@pytest.mark.parametrize("method", DROP_METHODS)
@pytest.mark.ci_variants(first=1)
async def test_occasional_cleared_values_are_synchronized(tmp_path: Path, method: str) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "patronymic", 30)
        for number, ref in enumerate(refs):
            await save_records(env, [ref], DROP_METHODS[method] if number % 10 == 0 else lambda doc: None)
        assert await held_fields(env) == []
        assert [not partner(env, ref)["Отчество"] for ref in refs] == [n % 10 == 0 for n in range(len(refs))]
