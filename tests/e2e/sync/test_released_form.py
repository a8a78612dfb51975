"""Tests for a system release that changes its read and write schema while writes are pending."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec
import pytest

from e2e.mapping.test_drift import held, partner
from e2e.mapping.test_drift_after_writes import ended, of
from e2e.mapping.test_vanished_fields import COUNT, begun, value
from medmost.domain.record import Doc, Observation, Side
from medmost.sync.engine.mapping_versions import approve, check_mapping_versions
from medmost.systems.contract import Accepted, Write
from support.memory.app import Town, town
from support.memory.systems import MemorySystem


@contextmanager
def released(system: MemorySystem, old: str, new: str) -> Iterator[None]:
    """Temporarily rename the field `old` to `new` in reads and writes, ignoring `old` in writes.

    If `new` is empty, the field is not returned, and a write that omits it clears it.
    """
    shown, write = system._shown, system.write

    def renamed(kind: str, stored: Any) -> Observation:
        seen = shown(kind, stored)
        _rename(seen.doc or {}, old, new)
        return seen

    async def written(asked: Write) -> Observation | Accepted:
        doc = copy.deepcopy(asked.doc)
        if new:
            _rename(doc, old, "")
            _rename(doc, new, old)
        return await write(msgspec.structs.replace(asked, doc=doc))

    system._shown, system.write = renamed, written  # type: ignore[method-assign]  # a release of the system
    yield
    system._shown, system.write = shown, write  # type: ignore[method-assign]


def _rename(doc: Doc, old: str, new: str) -> None:
    """Rename `old` to its sibling `new` in an object or in each row of a list.

    If `new` is empty, remove the field.
    """
    above, _, last = old.rpartition(".")
    inner = doc.get(above, {}) if above else doc
    for one in inner if isinstance(inner, list) else [inner]:
        found = one.pop(last, None)
        if found is not None and new:
            one[new.rpartition(".")[2]] = found


CASES = [
    ("insurer_name", "insurer.name", "insurer.title", "Страховая организация"),
    ("insurer_name", "insurer.name", "", "Страховая организация"),
    ("valid_to", "validTo", "validUntil", "Действует до"),
    ("valid_to", "validTo", "", "Действует до"),
]


async def changed_at_once(here: Town, refs: list[str]) -> None:
    for number, ref in enumerate(refs):
        here.gosuslugi.edit("policy", of(here, ref), Телефон=f"+7(999)00000{number:02}")
    await here.settles()


@pytest.mark.parametrize(("field", "old", "new", "theirs"), CASES)
async def test_writes_after_schema_change_clear_nothing(
    tmp_path: Path, field: str, old: str, new: str, theirs: str
) -> None:
    """The stored documents predate the release, but their versions are still current."""
    async with town(tmp_path) as here:
        refs = await begun(here, field)
        before = [value(here.emias.doc("policy", ref), old) for ref in refs]
        assert all(before)
        with released(here.emias, old, new):
            await changed_at_once(here, refs)
            assert [here.emias.doc("policy", ref)["phone"][-2:] for ref in refs] == [
                f"{n:02}" for n in range(len(refs))
            ]
            assert [one[1] for one in await held(here)] == [field]
            await changed_at_once(here, refs[::-1])
        assert [value(here.emias.doc("policy", ref), old) for ref in refs] == before
        await ended(here)
        assert [value(here.emias.doc("policy", ref), old) for ref in refs] == before
        assert all(partner(here, ref)[theirs] for ref in refs)
        assert await here.states("policy") == {"level": COUNT}


@pytest.mark.parametrize(("field", "old", "new", "theirs"), CASES)
async def test_value_lost_by_write_is_restored(
    tmp_path: Path, field: str, old: str, new: str, theirs: str
) -> None:
    """Change the schema between the last read and the writes, so that it cannot be detected in advance."""
    async with town(tmp_path) as here:
        refs = await begun(here, field)
        before = [value(here.emias.doc("policy", ref), old) for ref in refs]
        await changed_at_once(here, refs[-1:])
        with released(here.emias, old, new):
            await changed_at_once(here, refs)
        assert None in [value(here.emias.doc("policy", ref), old) for ref in refs] or not new
        await ended(here)
        await here.settles()
        assert all(partner(here, ref)[theirs] for ref in refs)
        assert [value(here.emias.doc("policy", ref), old) for ref in refs] == before
        assert await here.states("policy") == {"level": COUNT}


async def test_value_lost_by_write_is_restored_under_new_name(tmp_path: Path) -> None:
    """Keep the new schema and update the mapping to match it."""
    async with town(tmp_path) as here:
        refs = await begun(here, "insurer_name")
        before = [partner(here, ref)["Страховая организация"] for ref in refs]
        await changed_at_once(here, refs[-1:])
        systems = here.systems
        with released(here.emias, "insurer.name", "insurer.title"):
            await changed_at_once(here, refs)
            assert [one[1] for one in await held(here)] == ["insurer_name"]
            lost = [ref for ref in refs if not value(here.emias.doc("policy", ref), "insurer.name")]
            assert len(lost) > 3
            overlay = tmp_path / "kinds"
            overlay.mkdir()
            patch = (
                "extends: policy\nfields:\n- name: insurer_name\n  emias: {at: insurer.title, or: "
                "[insurer.name]}\n"
            )
            (overlay / "policy.yaml").write_text(patch)
            async with town(tmp_path, overlay=overlay, systems=systems) as later:
                assert await check_mapping_versions(later.context, later.database) == ["policy"]
                await later.database.write(lambda tx: approve(tx, later.context, ["policy"], "ivanov"))
                await later.database.write(lambda tx: tx.execute("UPDATE delivery SET not_before = 0"))
                await later.settles()
                assert await held(later) == []
                assert await later.states("policy") == {"level": COUNT}
        assert [partner(here, ref)["Страховая организация"] for ref in refs] == before
        assert [value(here.emias.doc("policy", ref), "insurer.name") for ref in refs] == before


async def test_concurrent_writes_share_one_schema_check(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await begun(here, "valid_to")
        before = here.emias.calls["read"]
        await changed_at_once(here, refs)
        assert here.emias.calls["read"] - before <= 1
        assert len(here.emias.written("policy")) == len(refs)


async def test_gosuslugi_schema_change_clears_nothing(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await begun(here, "email")
        before = [partner(here, ref)["Электронная почта"] for ref in refs]
        with released(here.gosuslugi, "Электронная почта", "Почта"):
            for ref in refs:
                here.emias.edit("policy", ref, validFrom="2016-04-01")
            await here.settles()
            assert [partner(here, ref)["Дата выдачи"] for ref in refs] == ["01.04.2016"] * len(refs)
        assert [partner(here, ref)["Электронная почта"] for ref in refs] == before
        assert [one[:2] for one in await held(here)] == [("renamed", "email")]


@pytest.mark.parametrize("new", ["Показатели.Величина", ""], ids=["renamed", "shown no more"])
async def test_schema_change_in_list_rows_clears_nothing(tmp_path: Path, new: str) -> None:
    """Lab values are stored in a list, which a write replaces completely."""
    async with town(tmp_path) as here:
        (patient,) = await begun(here, "email", 1, 1)
        number = here.emias.doc("policy", patient)["policyNumber"]
        await here.links(number)
        result = here.context.mappings["result"]
        example = {rule.name: rule.example for rule in result.rule.fields if not rule.rows}
        row = {"code": "1017128", "name": "Гемоглобин", "value": "134.5", "unit": "г/л"}
        for one in range(8):
            fields = example | {"policy_number": number, "document_id": f"a{one}", "observations": [row]}
            here.emias.put("result", result.write(Side.EMIAS, fields, None))
        await here.settles()
        assert await here.states("result") == {"level": 8}
        with released(here.gosuslugi, "Показатели.Значение", new):
            for ref in here.emias.refs("result"):
                here.emias.edit("result", ref, title="Повторный анализ")
            await here.settles()
        docs = [here.gosuslugi.doc("result", ref) for ref in here.gosuslugi.refs("result")]
        assert [doc["Показатели"][0].get("Значение") for doc in docs] == ["134,5"] * 8
        assert {doc["Наименование"] for doc in docs} == {"Повторный анализ"}
        assert [one[1] for one in await held(here)] == ["observations"]
