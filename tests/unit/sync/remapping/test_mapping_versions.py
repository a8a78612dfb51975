"""Tests that a changed mapping is recorded, previewed on stored records and held until approved.

See rule: changed-rules-wait.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.features.rollout.mappings.diff import count_effects, read_outcomes, rule_differences
from medmost.mapping import load_mappings
from medmost.store.controls import safety_stops, stages
from medmost.store.records import pairs
from medmost.sync.remapping import remap
from medmost.sync.remapping.mapping_versions import CODE, approve, check_mapping_versions
from support.memory.app import MemoryEnv, memory_env

pytestmark = pytest.mark.slow

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}
EXTENDED_OVERLAY = """\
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
    directory = tmp_path / "kinds"
    directory.mkdir()
    return directory


async def sync_policies(env: MemoryEnv, count: int = 3) -> list[str]:
    """Synchronize policies that have an unmapped blood group and return their EMIAS refs."""
    mapping = load_mappings()["policy"]
    refs = []
    for number in range(count):
        fields = {**POLICY, "policy_number": f"775641083412345{number}", "snils": None}
        refs.append(
            env.emias.put("policy", {**mapping.write(Side.EMIAS, fields, None), "bloodGroup": "0(I)"})
        )
    await check_mapping_versions(env.context, env.database)
    await env.synchronize()
    assert await env.states("policy") == {"level": count}
    return refs


async def journal_entries(env: MemoryEnv, action: str) -> list[dict[str, Any]]:
    rows = await env.database.read(lambda tx: tx.execute("SELECT entry FROM journal").fetchall())
    return [entry for entry in (json.loads(row[0]) for row in rows) if entry["act"] == action]


async def test_first_start_records_versions_without_safety_stop(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        assert await check_mapping_versions(env.context, env.database) == []
        (entry,) = await journal_entries(env, "mapping.first")
        assert set(entry["versions"]) == set(env.context.mappings)
        assert await check_mapping_versions(env.context, env.database) == []
        assert len(await journal_entries(env, "mapping.first")) == 1
        assert await env.database.read(safety_stops.active) == []


async def test_changed_mapping_waits_for_approval(tmp_path: Path, overlay: Path) -> None:
    async with memory_env(tmp_path) as env:
        await sync_policies(env)
        systems = env.systems
    (overlay / "policy.yaml").write_text(EXTENDED_OVERLAY)
    async with memory_env(tmp_path, overlay=overlay, systems=systems) as env:
        sent = len(env.gosuslugi.written())
        assert await check_mapping_versions(env.context, env.database) == ["policy"]
        assert await check_mapping_versions(env.context, env.database) == ["policy"]
        (safety_stop,) = await env.database.read(safety_stops.active)
        assert (safety_stop.code, safety_stop.kind) == (CODE, "policy")
        assert len(await journal_entries(env, "mapping.changed")) == 1
        assert await env.states("policy") == {"behind": 3}
        await env.synchronize()
        assert len(env.gosuslugi.written()) == sent
        agreed = await env.database.write(lambda tx: approve(tx, env.context, ["policy", "visit"], "ivanov"))
        assert agreed == ["policy"]
        await env.synchronize()
        assert await env.states("policy") == {"level": 3}
        portal_values = [
            env.gosuslugi.doc("policy", ref)["Группа крови"] for ref in env.gosuslugi.refs("policy")
        ]
        assert portal_values == ["0(I)"] * 3
        assert await env.database.read(safety_stops.active) == []
        assert (await journal_entries(env, "mapping.apply"))[0]["actor"] == "ivanov"
        assert await check_mapping_versions(env.context, env.database) == []


async def test_other_kinds_continue_during_mapping_hold(tmp_path: Path, overlay: Path) -> None:
    async with memory_env(tmp_path) as env:
        await sync_policies(env)
        systems = env.systems
    (overlay / "policy.yaml").write_text(EXTENDED_OVERLAY)
    async with memory_env(tmp_path, overlay=overlay, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
        mapping = env.context.mappings["organization"]
        fields = {rule.name: rule.example for rule in mapping.rule.fields} | {"parent_oid": None}
        env.emias.put("organization", mapping.write(Side.EMIAS, fields, None))
        await env.synchronize()
        assert await env.states("organization") == {"level": 1}


async def test_reverted_mapping_needs_no_approval(tmp_path: Path, overlay: Path) -> None:
    async with memory_env(tmp_path) as env:
        await sync_policies(env)
        systems = env.systems
    (overlay / "policy.yaml").write_text(EXTENDED_OVERLAY)
    async with memory_env(tmp_path, overlay=overlay, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
    (overlay / "policy.yaml").unlink()
    async with memory_env(tmp_path, overlay=overlay, systems=systems) as env:
        sent = len(env.gosuslugi.written()) + len(env.emias.written())
        assert await check_mapping_versions(env.context, env.database) == []
        assert await env.database.read(safety_stops.active) == []
        await env.synchronize()
        assert await env.states("policy") == {"level": 3}
        assert len(env.gosuslugi.written()) + len(env.emias.written()) == sent


async def test_pending_change_survives_mapping_change(tmp_path: Path, overlay: Path) -> None:
    """An undelivered phone change is still attributed to Gosuslugi after the records are remapped."""
    async with memory_env(tmp_path) as env:
        await sync_policies(env, 1)
        await env.database.write(lambda tx: stages.set_paused(tx, "policy", True))
        (ref,) = env.gosuslugi.refs("policy")
        env.gosuslugi.edit("policy", ref, Телефон="+7(999)1112233")
        await env.synchronize()
        systems = env.systems
    (overlay / "policy.yaml").write_text(EXTENDED_OVERLAY)
    async with memory_env(tmp_path, overlay=overlay, systems=systems) as env:
        await env.database.write(lambda tx: stages.set_paused(tx, "policy", False))
        await check_mapping_versions(env.context, env.database)
        await env.database.write(lambda tx: approve(tx, env.context, ["policy"], "ivanov"))
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}
        assert env.emias.doc("policy", env.emias.refs("policy")[0])["phone"] == "+79991112233"


async def test_plan_counts_what_would_change(tmp_path: Path, overlay: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = await sync_policies(env)
        env.emias.edit("policy", refs[0], bloodGroup=None)
        await env.synchronize()
        (overlay / "policy.yaml").write_text(EXTENDED_OVERLAY)
        new = load_mappings(overlay)
        (difference,) = rule_differences(env.context.mappings, new)
        before = await env.database.read(lambda tx: tx.execute("SELECT total_changes()").fetchone())
        await env.database.read(lambda tx: count_effects(tx, env.context, new["policy"], difference))
        assert await env.database.read(lambda tx: tx.execute("SELECT total_changes()").fetchone()) == before
        assert {change.field for change in difference.rules} == {"blood_group"}
        assert (difference.pairs, difference.changed) == (3, 2)  # the third policy has no blood group
        assert difference.outcomes["carry gosuslugi blood_group"] == 2
        assert difference.outcomes["put gosuslugi"] == 2
        assert all("775641083412345" not in example.key for example in difference.examples)
        assert await env.states("policy") == {"level": 3}


async def test_plan_reports_fields_that_become_invalid(tmp_path: Path, overlay: Path) -> None:
    async with memory_env(tmp_path) as env:
        for ref in await sync_policies(env):
            env.emias.edit("policy", ref, policyType="2")
        await env.synchronize()
        (overlay / "policy.yaml").write_text(
            "extends: policy\nfields:\n  - name: policy_type\n    codes:\n      temporary: {emias: '9'}\n"
        )
        new = load_mappings(overlay)
        (difference,) = rule_differences(env.context.mappings, new)
        await env.database.read(lambda tx: count_effects(tx, env.context, new["policy"], difference))
        assert difference.outcomes == {"unreadable emias policy_type": 3}


@pytest.mark.parametrize(("stage", "outcome"), [("full", "unreadable"), ("observe", "invalid")])
async def test_record_that_a_waiting_mapping_rejects_is_counted_even_without_a_copy(
    tmp_path: Path, overlay: Path, stage: str, outcome: str
) -> None:
    async with memory_env(tmp_path, stage) as env:
        card = load_mappings()["policy"].write(Side.EMIAS, POLICY | {"policy_type": "temporary"}, None)
        env.emias.put("policy", card)
        await check_mapping_versions(env.context, env.database)
        await env.synchronize()
        systems = {Side.EMIAS: env.emias, Side.GOSUSLUGI: env.gosuslugi}
    (overlay / "policy.yaml").write_text(
        "extends: policy\nfields: [{name: policy_type, codes: {temporary: {emias: '9'}}}]\n"
    )
    async with memory_env(tmp_path, stage, overlay=overlay, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
        await remap.remap_all(env.context, env.database)
        await env.synchronize()
        ids = await env.database.read(lambda tx: pairs.open_ids(tx, "policy", 0, 10))
        (row,) = (await env.database.read(lambda tx: env.context.load_pairs(tx, ids))).values()
        assert read_outcomes(row.pair, {"policy_type"}) == [f"{outcome} emias policy_type"]
        assert read_outcomes(row.pair, {"phone"}) == []


BEFORE = {
    "policy": "fields: [{name: first_name, required: true, empty: null}]\n",
    "result": "fields: [{name: observations, rows: [{name: value, words: null, examples: []}]}]\n",
    "visit": "on_refused: {slot_taken: null, SIM_SLOT_TAKEN: {status: rejected}}\n",
}


async def test_more_permissive_mapping_needs_no_approval(tmp_path: Path, overlay: Path) -> None:
    """Previously invalid records synchronize automatically, and valid ones are not written again."""
    for kind, content in BEFORE.items():
        (overlay / f"{kind}.yaml").write_text(f"extends: {kind}\n{content}")
    async with memory_env(tmp_path, overlay=overlay) as env:
        await sync_policies(env)
        mapping = load_mappings()["policy"]
        fields = {**POLICY, "policy_number": "7756410834123459", "snils": None, "first_name": None}
        env.emias.put("policy", mapping.write(Side.EMIAS, fields, None))
        await env.synchronize()
        assert await env.states("policy") == {"level": 3, "invalid": 1}
        systems = env.systems
        sent = len(env.gosuslugi.written())
    async with memory_env(tmp_path, systems=systems) as env:
        assert await check_mapping_versions(env.context, env.database) == []
        assert await env.database.read(safety_stops.active) == []
        await env.synchronize()
        assert await env.states("policy") == {"level": 4}
        assert len(env.gosuslugi.written()) - sent == 1
        assert len(await journal_entries(env, "mapping.widened")) == len(BEFORE)


RENAMED = "extends: policy\nfields:\n  - name: phone\n    emias: {at: phoneNumber}\n"
OLD = "+79160000000"
EMIAS_PHONE = "+79161112233"
GOSUSLUGI_PHONE = "+79164445566"


async def test_edits_made_during_a_hold_survive_the_new_name(tmp_path: Path, overlay: Path) -> None:
    """Edits in both systems survive, because the held field's value was retained instead of read."""
    mapping = load_mappings()["policy"]
    policies = [
        {**POLICY, "policy_number": f"775641083412345{number}", "snils": None, "phone": OLD}
        for number in range(9)
    ]
    async with memory_env(tmp_path) as env:
        refs = [env.emias.put("policy", mapping.write(Side.EMIAS, citizen, None)) for citizen in policies]
        await check_mapping_versions(env.context, env.database)
        await env.synchronize()
        others = {
            env.gosuslugi.doc("policy", ref)["Номер полиса"]: ref for ref in env.gosuslugi.refs("policy")
        }
        for ref in refs:
            env.emias.edit("policy", ref, phone=None, phoneNumber=OLD)
        await env.synchronize()
        assert "phone" in env.context.schema_watch.held[Side.EMIAS, "policy"]
        env.emias.edit("policy", refs[0], phoneNumber=EMIAS_PHONE)
        number = env.emias.doc("policy", refs[1])["policyNumber"]
        env.gosuslugi.edit("policy", others[number], Телефон="+7(916)4445566")
        await env.synchronize()
        systems = env.systems
    (overlay / "policy.yaml").write_text(RENAMED)
    async with memory_env(tmp_path, overlay=overlay, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
        await env.database.write(lambda tx: approve(tx, env.context, ["policy"], "ivanov"))
        await env.synchronize()
        assert await env.states("policy") == {"level": 9}
        phones = [env.emias.doc("policy", ref)["phoneNumber"] for ref in refs]
        assert phones == [EMIAS_PHONE, GOSUSLUGI_PHONE, *[OLD] * 7]
        portal_values = [env.gosuslugi.doc("policy", ref)["Телефон"] for ref in env.gosuslugi.refs("policy")]
        assert sorted(portal_values) == ["+7(916)0000000"] * 7 + ["+7(916)1112233", "+7(916)4445566"]
