"""Tests that a changed mapping is recorded, previewed on stored records and held until approved.

See rule: changed-rules-wait.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.features.mappings.diff import count_effects, rule_differences
from medmost.mapping import load_mappings
from medmost.store.controls import brakes, stages
from medmost.sync.engine.mapping_versions import CODE, approve, check_mapping_versions
from support.memory.app import Town, town

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}
MORE = """\
extends: policy
fields:
  - name: blood_group
    title: {ru: Группа крови, en: Blood group}
    owner: emias
    gosuslugi: {at: Группа крови, as: text}
    emias: {at: bloodGroup, as: text}
"""


@pytest.fixture
def overlay(tmp_path: Path) -> Path:
    folder = tmp_path / "kinds"
    folder.mkdir()
    return folder


async def settle_policies(here: Town, count: int = 3) -> list[str]:
    """Synchronize policies that have an unmapped blood group and return their EMIAS refs."""
    mapping = load_mappings()["policy"]
    refs = []
    for number in range(count):
        fields = {**POLICY, "policy_number": f"775641083412345{number}", "snils": None}
        refs.append(
            here.emias.put("policy", {**mapping.write(Side.EMIAS, fields, None), "bloodGroup": "0(I)"})
        )
    await check_mapping_versions(here.context, here.database)
    await here.settles()
    assert await here.states("policy") == {"level": count}
    return refs


async def told(here: Town, act: str) -> list[dict[str, Any]]:
    rows = await here.database.read(lambda tx: tx.execute("SELECT entry FROM journal").fetchall())
    return [one for one in (json.loads(row[0]) for row in rows) if one["act"] == act]


async def test_first_start_records_versions_without_brake(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        assert await check_mapping_versions(here.context, here.database) == []
        (entry,) = await told(here, "mapping.first")
        assert set(entry["versions"]) == set(here.context.mappings)
        assert await check_mapping_versions(here.context, here.database) == []
        assert len(await told(here, "mapping.first")) == 1
        assert await here.database.read(brakes.standing) == []


async def test_changed_mapping_waits_for_approval(tmp_path: Path, overlay: Path) -> None:
    async with town(tmp_path) as here:
        await settle_policies(here)
        systems = here.systems
    (overlay / "policy.yaml").write_text(MORE)
    async with town(tmp_path, overlay=overlay, systems=systems) as here:
        sent = len(here.gosuslugi.written())
        assert await check_mapping_versions(here.context, here.database) == ["policy"]
        assert await check_mapping_versions(here.context, here.database) == ["policy"]
        (brake,) = await here.database.read(brakes.standing)
        assert (brake.code, brake.kind) == (CODE, "policy")
        assert len(await told(here, "mapping.changed")) == 1
        assert await here.states("policy") == {"behind": 3}
        await here.settles()
        assert len(here.gosuslugi.written()) == sent
        agreed = await here.database.write(
            lambda tx: approve(tx, here.context, ["policy", "visit"], "ivanov")
        )
        assert agreed == ["policy"]
        await here.settles()
        assert await here.states("policy") == {"level": 3}
        shown = [here.gosuslugi.doc("policy", ref)["Группа крови"] for ref in here.gosuslugi.refs("policy")]
        assert shown == ["0(I)"] * 3
        assert await here.database.read(brakes.standing) == []
        assert (await told(here, "mapping.apply"))[0]["actor"] == "ivanov"
        assert await check_mapping_versions(here.context, here.database) == []


async def test_other_kinds_continue_during_mapping_hold(tmp_path: Path, overlay: Path) -> None:
    async with town(tmp_path) as here:
        await settle_policies(here)
        systems = here.systems
    (overlay / "policy.yaml").write_text(MORE)
    async with town(tmp_path, overlay=overlay, systems=systems) as here:
        await check_mapping_versions(here.context, here.database)
        mapping = here.context.mappings["organization"]
        fields = {rule.name: rule.example for rule in mapping.rule.fields} | {"parent_oid": None}
        here.emias.put("organization", mapping.write(Side.EMIAS, fields, None))
        await here.settles()
        assert await here.states("organization") == {"level": 1}


async def test_reverted_mapping_needs_no_approval(tmp_path: Path, overlay: Path) -> None:
    async with town(tmp_path) as here:
        await settle_policies(here)
        systems = here.systems
    (overlay / "policy.yaml").write_text(MORE)
    async with town(tmp_path, overlay=overlay, systems=systems) as here:
        await check_mapping_versions(here.context, here.database)
    (overlay / "policy.yaml").unlink()
    async with town(tmp_path, overlay=overlay, systems=systems) as here:
        sent = len(here.gosuslugi.written()) + len(here.emias.written())
        assert await check_mapping_versions(here.context, here.database) == []
        assert await here.database.read(brakes.standing) == []
        await here.settles()
        assert await here.states("policy") == {"level": 3}
        assert len(here.gosuslugi.written()) + len(here.emias.written()) == sent


async def test_pending_change_survives_mapping_change(tmp_path: Path, overlay: Path) -> None:
    """An undelivered phone change is still attributed to Gosuslugi after the records are remapped."""
    async with town(tmp_path) as here:
        await settle_policies(here, 1)
        await here.database.write(lambda tx: stages.set_paused(tx, "policy", True))
        (ref,) = here.gosuslugi.refs("policy")
        here.gosuslugi.edit("policy", ref, Телефон="+7(999)1112233")
        await here.settles()
        systems = here.systems
    (overlay / "policy.yaml").write_text(MORE)
    async with town(tmp_path, overlay=overlay, systems=systems) as here:
        await here.database.write(lambda tx: stages.set_paused(tx, "policy", False))
        await check_mapping_versions(here.context, here.database)
        await here.database.write(lambda tx: approve(tx, here.context, ["policy"], "ivanov"))
        await here.settles()
        assert await here.states("policy") == {"level": 1}
        assert here.emias.doc("policy", here.emias.refs("policy")[0])["phone"] == "+79991112233"


async def test_plan_counts_what_would_change(tmp_path: Path, overlay: Path) -> None:
    async with town(tmp_path) as here:
        refs = await settle_policies(here)
        here.emias.edit("policy", refs[0], bloodGroup=None)
        await here.settles()
        (overlay / "policy.yaml").write_text(MORE)
        new = load_mappings(overlay)
        (one,) = rule_differences(here.context.mappings, new)
        before = await here.database.read(lambda tx: tx.execute("SELECT total_changes()").fetchone())
        await here.database.read(
            lambda tx: count_effects(
                tx, here.context.cipher, here.context.mappings["policy"], new["policy"], one
            )
        )
        assert await here.database.read(lambda tx: tx.execute("SELECT total_changes()").fetchone()) == before
        assert {change.field for change in one.rules} == {"blood_group"}
        assert (one.pairs, one.changed) == (3, 2)  # the third policy has no blood group
        assert one.outcomes["carry gosuslugi blood_group"] == 2
        assert one.outcomes["put gosuslugi"] == 2
        assert all("775641083412345" not in example.key for example in one.examples)
        assert await here.states("policy") == {"level": 3}


async def test_plan_reports_fields_that_become_invalid(tmp_path: Path, overlay: Path) -> None:
    async with town(tmp_path) as here:
        for ref in await settle_policies(here):
            here.emias.edit("policy", ref, policyType="2")
        await here.settles()
        (overlay / "policy.yaml").write_text(
            "extends: policy\nfields:\n  - name: policy_type\n    codes:\n      temporary: {emias: '9'}\n"
        )
        new = load_mappings(overlay)
        (one,) = rule_differences(here.context.mappings, new)
        await here.database.read(
            lambda tx: count_effects(
                tx, here.context.cipher, here.context.mappings["policy"], new["policy"], one
            )
        )
        assert one.outcomes == {"unreadable emias policy_type": 3}


BEFORE = {
    "policy": "fields: [{name: first_name, required: true, empty: null}]\n",
    "result": "fields: [{name: observations, rows: [{name: value, words: null, examples: []}]}]\n",
    "visit": "on_refused: {slot_taken: null, SIM_SLOT_TAKEN: {status: rejected}}\n",
}


async def test_more_permissive_mapping_needs_no_approval(tmp_path: Path, overlay: Path) -> None:
    """Previously invalid records synchronize automatically, and valid ones are not written again."""
    for kind, words in BEFORE.items():
        (overlay / f"{kind}.yaml").write_text(f"extends: {kind}\n{words}")
    async with town(tmp_path, overlay=overlay) as here:
        await settle_policies(here)
        mapping = load_mappings()["policy"]
        fields = {**POLICY, "policy_number": "7756410834123459", "snils": None, "first_name": None}
        here.emias.put("policy", mapping.write(Side.EMIAS, fields, None))
        await here.settles()
        assert await here.states("policy") == {"level": 3, "invalid": 1}
        systems, sent = here.systems, len(here.gosuslugi.written())
    async with town(tmp_path, systems=systems) as here:
        assert await check_mapping_versions(here.context, here.database) == []
        assert await here.database.read(brakes.standing) == []
        await here.settles()
        assert await here.states("policy") == {"level": 4}
        assert len(here.gosuslugi.written()) - sent == 1
        assert len(await told(here, "mapping.widened")) == len(BEFORE)


RENAMED = "extends: policy\nfields:\n  - name: phone\n    emias: {at: phoneNumber}\n"
OLD, AT_EMIAS, AT_GOSUSLUGI = "+79160000000", "+79161112233", "+79164445566"


async def test_edits_made_during_a_hold_survive_the_new_name(tmp_path: Path, overlay: Path) -> None:
    """Edits in both systems survive, because the held field's value was retained instead of read."""
    mapping = load_mappings()["policy"]
    people = [
        {**POLICY, "policy_number": f"775641083412345{number}", "snils": None, "phone": OLD}
        for number in range(9)
    ]
    async with town(tmp_path) as here:
        refs = [here.emias.put("policy", mapping.write(Side.EMIAS, one, None)) for one in people]
        await check_mapping_versions(here.context, here.database)
        await here.settles()
        others = {
            here.gosuslugi.doc("policy", ref)["Номер полиса"]: ref for ref in here.gosuslugi.refs("policy")
        }
        for ref in refs:
            here.emias.edit("policy", ref, phone=None, phoneNumber=OLD)
        await here.settles()
        assert "phone" in here.context.watch.held[Side.EMIAS, "policy"]
        here.emias.edit("policy", refs[0], phoneNumber=AT_EMIAS)
        number = here.emias.doc("policy", refs[1])["policyNumber"]
        here.gosuslugi.edit("policy", others[number], Телефон="+7(916)4445566")
        await here.settles()
        systems = here.systems
    (overlay / "policy.yaml").write_text(RENAMED)
    async with town(tmp_path, overlay=overlay, systems=systems) as here:
        await check_mapping_versions(here.context, here.database)
        await here.database.write(lambda tx: approve(tx, here.context, ["policy"], "ivanov"))
        await here.settles()
        assert await here.states("policy") == {"level": 9}
        phones = [here.emias.doc("policy", ref)["phoneNumber"] for ref in refs]
        assert phones == [AT_EMIAS, AT_GOSUSLUGI, *[OLD] * 7]
        shown = [here.gosuslugi.doc("policy", ref)["Телефон"] for ref in here.gosuslugi.refs("policy")]
        assert sorted(shown) == ["+7(916)0000000"] * 7 + ["+7(916)1112233", "+7(916)4445566"]
