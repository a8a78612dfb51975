"""Tests for a system release that changes its read and write schema while writes are pending."""

import copy
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.record import Doc, Observation, Side
from medmost.sync.remapping.mapping_versions import approve, check_mapping_versions
from medmost.systems.contract import Accepted, Write
from support.memory.app import MemoryEnv, memory_env
from support.memory.drift import ended, gosuslugi_ref_for, held_fields, partner, policy_env
from support.memory.optional_fields import COUNT, create_policies_with_field, value
from support.memory.systems import MemorySystem

pytestmark = pytest.mark.slow


@contextmanager
def renamed_field(system: MemorySystem, old: str, new: str) -> Iterator[None]:
    """Temporarily rename the field `old` to `new` in reads and writes, ignoring `old` in writes.

    If `new` is empty, the field is not returned, and a write that omits it clears it.
    """
    original = system._to_observation
    write = system.write

    def renamed(kind: str, stored: Any) -> Observation:
        observation = original(kind, stored)
        _rename(observation.doc or {}, old, new)
        return observation

    async def written(request: Write) -> Observation | Accepted:
        doc = copy.deepcopy(request.doc)
        if new:
            _rename(doc, old, "")
            _rename(doc, new, old)
        return await write(msgspec.structs.replace(request, doc=doc))

    system._to_observation, system.write = renamed, written  # type: ignore[method-assign]  # a release of the system
    yield
    system._to_observation, system.write = original, write  # type: ignore[method-assign]


def _rename(doc: Doc, old: str, new: str) -> None:
    """Rename `old` to its sibling `new` in an object or in each row of a list.

    If `new` is empty, remove the field.
    """
    above, _, last = old.rpartition(".")
    inner = doc.get(above, {}) if above else doc
    for container in inner if isinstance(inner, list) else [inner]:
        value = container.pop(last, None)
        if value is not None and new:
            container[new.rpartition(".")[2]] = value


CASES = [
    ("insurer_name", "insurer.name", "insurer.title", "Страховая организация"),
    ("insurer_name", "insurer.name", "", "Страховая организация"),
    ("valid_to", "validTo", "validUntil", "Действует до"),
    ("valid_to", "validTo", "", "Действует до"),
]


async def change_and_sync(env: MemoryEnv, refs: list[str]) -> None:
    for number, ref in enumerate(refs):
        env.gosuslugi.edit("policy", gosuslugi_ref_for(env, ref), Телефон=f"+7(999)00000{number:02}")
    await env.synchronize()


@pytest.mark.parametrize(("field", "old", "new", "remote_name"), CASES)
async def test_writes_after_schema_change_clear_nothing(
    tmp_path: Path, field: str, old: str, new: str, remote_name: str
) -> None:
    """The stored documents predate the release, but their versions are still current."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, field)
        before = [value(env.emias.doc("policy", ref), old) for ref in refs]
        assert all(before)
        with renamed_field(env.emias, old, new):
            await change_and_sync(env, refs)
            assert [env.emias.doc("policy", ref)["phone"][-2:] for ref in refs] == [
                f"{n:02}" for n in range(len(refs))
            ]
            assert [finding[1] for finding in await held_fields(env)] == [field]
            await change_and_sync(env, refs[::-1])
        assert [value(env.emias.doc("policy", ref), old) for ref in refs] == before
        await ended(env)
        assert [value(env.emias.doc("policy", ref), old) for ref in refs] == before
        assert all(partner(env, ref)[remote_name] for ref in refs)
        assert await env.states("policy") == {"level": COUNT}


@pytest.mark.parametrize(("field", "old", "new", "remote_name"), CASES)
async def test_value_lost_by_write_is_restored(
    tmp_path: Path, field: str, old: str, new: str, remote_name: str
) -> None:
    """Change the schema between the last read and the writes, so that it cannot be detected in advance."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, field)
        before = [value(env.emias.doc("policy", ref), old) for ref in refs]
        await change_and_sync(env, refs[-1:])
        with renamed_field(env.emias, old, new):
            await change_and_sync(env, refs)
        assert None in [value(env.emias.doc("policy", ref), old) for ref in refs] or not new
        await ended(env)
        await env.synchronize()
        assert all(partner(env, ref)[remote_name] for ref in refs)
        assert [value(env.emias.doc("policy", ref), old) for ref in refs] == before
        assert await env.states("policy") == {"level": COUNT}


async def test_value_lost_by_write_is_restored_under_new_name(tmp_path: Path) -> None:
    """Keep the new schema and update the mapping to match it."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "insurer_name")
        before = [partner(env, ref)["Страховая организация"] for ref in refs]
        await change_and_sync(env, refs[-1:])
        systems = env.systems
        with renamed_field(env.emias, "insurer.name", "insurer.title"):
            await change_and_sync(env, refs)
            assert [finding[1] for finding in await held_fields(env)] == ["insurer_name"]
            lost = [ref for ref in refs if not value(env.emias.doc("policy", ref), "insurer.name")]
            assert len(lost) > 3
            overlay = tmp_path / "kinds"
            overlay.mkdir()
            patch = (
                "extends: policy\nfields:\n- name: insurer_name\n  emias: {at: insurer.title, or: "
                "[insurer.name]}\n"
            )
            (overlay / "policy.yaml").write_text(patch)
            async with policy_env(tmp_path, overlay=overlay, systems=systems) as later:
                assert await check_mapping_versions(later.context, later.database) == ["policy"]
                await later.database.write(lambda tx: approve(tx, later.context, ["policy"], "ivanov"))
                await later.database.write(lambda tx: tx.execute("UPDATE delivery SET not_before = 0"))
                await later.synchronize()
                assert await held_fields(later) == []
                assert await later.states("policy") == {"level": COUNT}
        assert [partner(env, ref)["Страховая организация"] for ref in refs] == before
        assert [value(env.emias.doc("policy", ref), "insurer.name") for ref in refs] == before


async def test_concurrent_writes_share_one_schema_check(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "valid_to")
        before = env.emias.calls["read"]
        await change_and_sync(env, refs)
        assert env.emias.calls["read"] - before <= 1
        assert len(env.emias.written("policy")) == len(refs)


async def test_gosuslugi_schema_change_clears_nothing(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "email")
        before = [partner(env, ref)["Электронная почта"] for ref in refs]
        with renamed_field(env.gosuslugi, "Электронная почта", "Почта"):
            for ref in refs:
                env.emias.edit("policy", ref, validFrom="2016-04-01")
            await env.synchronize()
            assert [partner(env, ref)["Дата выдачи"] for ref in refs] == ["01.04.2016"] * len(refs)
        assert [partner(env, ref)["Электронная почта"] for ref in refs] == before
        assert [finding[:2] for finding in await held_fields(env)] == [("renamed", "email")]


@pytest.mark.parametrize("new", ["Показатели.Величина", ""], ids=["renamed", "shown no more"])
async def test_schema_change_in_list_rows_clears_nothing(tmp_path: Path, new: str) -> None:
    """Lab values are stored in a list, which a write replaces completely."""
    async with memory_env(tmp_path) as env:
        (patient,) = await create_policies_with_field(env, "email", 1, 1)
        number = env.emias.doc("policy", patient)["policyNumber"]
        await env.link(number)
        result = env.context.mappings["result"]
        example = {rule.name: rule.example for rule in result.rule.fields if not rule.rows}
        row = {"code": "1017128", "name": "Гемоглобин", "value": "134.5", "unit": "г/л"}
        for index in range(8):
            fields = example | {"policy_number": number, "document_id": f"a{index}", "observations": [row]}
            env.emias.put("result", result.write(Side.EMIAS, fields, None))
        await env.synchronize()
        assert await env.states("result") == {"level": 8}
        with renamed_field(env.gosuslugi, "Показатели.Значение", new):
            for ref in env.emias.refs("result"):
                env.emias.edit("result", ref, title="Повторный анализ")
            await env.synchronize()
        docs = [env.gosuslugi.doc("result", ref) for ref in env.gosuslugi.refs("result")]
        assert [doc["Показатели"][0].get("Значение") for doc in docs] == ["134,5"] * 8
        assert {doc["Наименование"] for doc in docs} == {"Повторный анализ"}
        assert [finding[1] for finding in await held_fields(env)] == ["observations"]
