"""Tests for schema drift: only the affected field is held, and a mapping patch restores synchronization."""

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.features.rollout.mappings.propose_overlay import propose
from medmost.mapping.drift.classify import SchemaChange
from medmost.store.controls import drift
from medmost.store.records.outbox import deliveries
from medmost.sync.drift.held_fields import record_finding, release_fields
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping.mapping_versions import approve, check_mapping_versions
from support.memory.app import MemoryEnv
from support.memory.drift import (
    COUNT,
    POLICY,
    create_policies,
    end_holds,
    events,
    held_fields,
    missing_fields,
    partner,
    policy_env,
    rename_field,
    reshape,
)

pytestmark = pytest.mark.slow


async def test_renamed_key_holds_only_that_field(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(
            env,
            lambda doc: (rename_field("policyNumber", "polisNumber")(doc), doc.update(phone="+79990000001")),
            refs[:1],
        )
        await env.synchronize()
        assert await held_fields(env) == [("renamed", "policy_number", "polisNumber")]
        assert [event for event in await events(env) if event[0] == "drift"] == [
            ("drift", "MM-DRIFT-RENAMED")
        ]
        assert partner(env, refs[0])["Телефон"] == "+7(999)0000001"
        assert await env.states("policy") == {"level": COUNT}
        (other,) = [
            policy_ref
            for policy_ref in env.gosuslugi.refs("policy")
            if env.gosuslugi.doc("policy", policy_ref) == partner(env, refs[0])
        ]
        env.gosuslugi.edit("policy", other, Телефон="+7(999)0000002")
        await env.synchronize()
        assert env.emias.doc("policy", refs[0])["phone"] == "+79990000002"
        assert "policyNumber" not in env.emias.doc("policy", refs[0])
        assert env.emias.doc("policy", refs[0])["polisNumber"] == "7756410834100000"


@pytest.mark.parametrize("variant", ["renamed", "lost"])
async def test_drift_clears_nothing_in_other_system(tmp_path: Path, variant: str) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        before = [partner(env, ref)["Электронная почта"] for ref in refs]
        sent = len(env.gosuslugi.written())
        reshape(
            env, rename_field("email", "contact") if variant == "renamed" else lambda doc: doc.pop("email")
        )
        await env.synchronize()
        assert [partner(env, ref)["Электронная почта"] for ref in refs] == before
        assert len(env.gosuslugi.written()) == sent
        assert await held_fields(env) == [(variant, "email", "contact" if variant == "renamed" else "")]


async def test_field_cleared_by_medmost_is_not_suspect(tmp_path: Path) -> None:
    """A value cleared in Gosuslugi is cleared in EMIAS, and the result is not treated as drift."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        other, next_, *_ = env.gosuslugi.refs("policy")
        env.gosuslugi.edit("policy", other, **{"Электронная почта": None})
        await env.synchronize()
        env.gosuslugi.edit("policy", next_, Телефон="+7(999)0000002")
        await env.synchronize()
        empty = [ref for ref in refs if not env.emias.doc("policy", ref).get("email")]
        assert len(empty) == 1
        assert not env.gosuslugi.doc("policy", other).get("Электронная почта")
        env.emias.edit("policy", empty[0], phone="+79990000003")
        await env.synchronize()
        assert not env.gosuslugi.doc("policy", other).get("Электронная почта")
        assert await env.states("policy") == {"level": COUNT}


async def test_new_records_without_optional_field_are_not_drift(tmp_path: Path) -> None:
    """A full page of new records omits an optional field, and nothing is held."""
    async with policy_env(tmp_path) as env:
        await create_policies(env)
        mapping = env.context.mappings["policy"]
        for number in range(20):
            fields = {**POLICY, "policy_number": f"77564108342{number:05}", "snils": None, "email": None}
            env.emias.put("policy", mapping.write(Side.EMIAS, fields, None))
        await env.synchronize()
        assert await held_fields(env) == []
        assert await env.states("policy") == {"level": COUNT + 20}
        assert len(env.gosuslugi.refs("policy")) == COUNT + 20


async def test_new_field_is_safe_and_untouched(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, lambda doc: doc.update(eHealthScore=7))
        await env.synchronize()
        assert await held_fields(env) == []
        (finding,) = await env.database.read(drift.active)
        assert (finding.what, finding.risk, finding.at) == ("new", "safe", "eHealthScore")
        assert env.emias.doc("policy", refs[0])["eHealthScore"] == 7
        assert not [event for event in await events(env) if event[0] == "drift"]


async def test_changed_date_format_yields_proposed_patch(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        await create_policies(env)
        reshape(env, lambda doc: doc.update(birthDate="15.03.1985"))
        await env.synchronize()
        assert await held_fields(env) == [("format", "birth_date", "")]
        assert await env.states("policy") == {"level": COUNT}
        (breaking,) = await env.database.read(drift.active)
        finding = SchemaChange(
            what="format",
            risk="breaking",
            field="birth_date",
            at=breaking.at,
            formats=(breaking.formats.split(",")[0],),
        )
        patch = propose(env.context.mappings["policy"].rule, [(Side.EMIAS, finding)]) or ""
        assert "as: date DD.MM.YYYY" in patch


async def test_field_with_changed_type_is_held_immediately(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, lambda doc: doc.update(phone=["+79990000000"], email="new@example.ru"), refs[:1])
        await env.synchronize()
        assert await held_fields(env) == [("retyped", "phone", "")]
        assert partner(env, refs[0])["Электронная почта"] == "new@example.ru"
        assert partner(env, refs[0])["Телефон"] == "+7(910)2206415"


async def test_single_malformed_record_raises_no_drift_alert(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, lambda doc: doc.update(phone=["+79990000000"]), refs[:1])
        reshape(env, lambda doc: doc.update(email="new@example.ru"), refs[1:])
        await env.synchronize()
        assert await held_fields(env) == []
        assert not [event for event in await events(env) if event[0].startswith("drift")]
        assert await env.states("policy") == {"level": COUNT}


async def test_field_moved_into_nested_object_is_held(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, lambda doc: doc.update(phone={"number": doc["phone"]}, email="new@example.ru"), refs[:5])
        await env.synchronize()
        assert [finding[:2] for finding in await held_fields(env)] in (
            [("renamed", "phone")],
            [("format", "phone")],
        )
        assert [partner(env, ref)["Электронная почта"] for ref in refs[:5]] == ["new@example.ru"] * 5
        assert [partner(env, ref)["Телефон"] for ref in refs[:5]] == ["+7(910)2206415"] * 5


async def test_unknown_codes_are_listed(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, lambda doc: doc.update(policyType="9"), refs[:2])
        await env.synchronize()
        assert await env.states("policy") == {"level": COUNT - 2, "invalid": 2}
        (code,) = await env.database.read(drift.unknown_codes)
        assert (code.field, code.code) == ("policy_type", "9")
        reshape(env, lambda doc: doc.update(policyType="9"), refs[2:10])
        await env.synchronize()
        assert await held_fields(env) == [("code", "policy_type", "")]
        assert await env.states("policy") == {"level": COUNT}


async def test_known_alias_is_held_after_several_records(tmp_path: Path) -> None:
    """`omsNumber` is readable as an alias, but records created by medmost would use the old name."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("policyNumber", "omsNumber"), refs[:2])
        await env.synchronize()
        assert await held_fields(env) == []
        reshape(env, rename_field("policyNumber", "omsNumber"), refs[2:8])
        await env.synchronize()
        assert await held_fields(env) == [("renamed", "policy_number", "omsNumber")]
        assert await env.states("policy") == {"level": COUNT}


async def test_creates_wait_for_the_patch(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("policyNumber", "polisNumber"), refs[:1])
        await env.synchronize()
        fields = {**POLICY, "policy_number": "7756410834199999", "snils": None}
        env.gosuslugi.put("policy", env.context.mappings["policy"].write(Side.GOSUSLUGI, fields, None))
        await env.synchronize()
        assert len(env.emias.refs("policy")) == COUNT
        assert await env.states("policy") == {"level": COUNT, "behind": 1}


async def write_patch(env: MemoryEnv, directory: Path) -> Path:
    """Write the patch proposed for the only breaking finding and return the overlay directory."""
    (breaking,) = [finding for finding in await env.database.read(drift.active) if finding.risk == "breaking"]
    finding = SchemaChange(
        what="renamed", risk="breaking", field=breaking.field, at=breaking.at, to=breaking.moved_to
    )
    patch = propose(env.context.mappings["policy"].rule, [(Side.EMIAS, finding)])
    assert patch is not None
    overlay = directory / "kinds"
    overlay.mkdir()
    (overlay / "policy.yaml").write_text(patch)
    return overlay


async def test_patched_name_requires_no_reread(tmp_path: Path) -> None:
    """Records with the new name were remapped by the patch, so a later change does not reread them."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("policyNumber", "omsNumber"), refs[:6])
        await env.synchronize()
        overlay = await write_patch(env, tmp_path)
        systems = env.systems
    async with policy_env(tmp_path, overlay=overlay, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
        await env.database.write(lambda tx: approve(tx, env.context, ["policy"], "ivanov"))
        reshape(env, lambda doc: doc.update(phone="+79990000003"), refs[:1])
        await env.engine.pollers[Side.EMIAS].poll_once("policy")
        assert await env.states("policy") == {"level": COUNT - 1, "behind": 1}
        assert (await env.database.read(deliveries.pending))["due"] == 1


@pytest.mark.parametrize("name", ["polisNumber", "omsNumber"])
async def test_patch_restores_synchronization(tmp_path: Path, name: str) -> None:
    """Rename a field, restart with the proposed patch and approve it. No data may be lost."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("policyNumber", name))
        reshape(env, lambda doc: doc.update(phone="+79990000001"), refs[:3])
        await env.synchronize()
        fields = {**POLICY, "policy_number": "7756410834199999", "snils": None}
        env.gosuslugi.put("policy", env.context.mappings["policy"].write(Side.GOSUSLUGI, fields, None))
        await env.synchronize()
        overlay = await write_patch(env, tmp_path)
        systems = env.systems
    async with policy_env(tmp_path, overlay=overlay, systems=systems) as env:
        assert await check_mapping_versions(env.context, env.database) == ["policy"]
        assert await held_fields(env) == []
        assert ("drift-ok", "MM-DRIFT-RENAMED") in await events(env)
        await env.database.write(lambda tx: approve(tx, env.context, ["policy"], "ivanov"))
        await env.database.write(lambda tx: tx.execute("UPDATE delivery SET not_before = 0"))
        await env.synchronize()
        assert await env.states("policy") == {"level": COUNT + 1}
        created = env.emias.doc("policy", env.emias.refs("policy")[-1])
        assert (created[name], "policyNumber" in created) == ("7756410834199999", False)
        reshape(env, lambda doc: doc.update(phone="+79990000003"), refs[:1])
        await env.synchronize()
        assert partner(env, refs[0])["Телефон"] == "+7(999)0000003"


async def test_hold_survives_a_restart(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("email", "contact"), refs[:1])
        await env.synchronize()
        systems = env.systems
    async with policy_env(tmp_path, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
        reshape(env, rename_field("email", "contact"), refs[1:5])
        await env.synchronize()
        assert all(partner(env, ref)["Электронная почта"] for ref in refs)


async def test_rolled_back_finding_is_recorded_again(tmp_path: Path) -> None:
    """Roll back the unit of work after it has held the field in memory."""
    async with policy_env(tmp_path) as env:
        await create_policies(env, 2)
        finding = SchemaChange(what="missing", risk="breaking", field="phone", at="phone")

        def find(tx: Any, error: Exception | None = None) -> None:
            work = UnitOfWork(tx, env.context, "test")
            record_finding(work, (Side.EMIAS, "policy"), finding)
            work.save()
            if error is not None:
                raise error

        with pytest.raises(RuntimeError):
            await env.database.write(lambda tx: find(tx, RuntimeError("the disk")))
        await env.database.write(find)
        await env.database.write(find)
        assert await held_fields(env) == [("missing", "phone", "")]
        assert [event for event, _ in await events(env)].count("drift") == 1


async def test_hold_ends_when_field_returns(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("email", "contact"), refs[:3])
        await env.synchronize()
        reshape(env, rename_field("contact", "email"), refs[:3])
        await env.synchronize()
        assert await held_fields(env) == []
        reshape(env, lambda doc: doc.update(email="new@example.ru"), refs[:1])
        await env.synchronize()
        assert await env.states("policy") == {"level": COUNT}
        assert partner(env, refs[0])["Электронная почта"] == "new@example.ru"


@pytest.mark.parametrize(
    ("last", "ends"), [({}, True), ({"contact": "a@example.ru"}, False)], ids=["no value", "still renamed"]
)
async def test_record_that_never_had_the_field_does_not_prolong_hold(
    tmp_path: Path, last: dict[str, str], ends: bool
) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, lambda doc: doc.update(email=None), refs[3:4])
        await env.synchronize()
        reshape(env, rename_field("email", "contact"), refs[:3])
        await env.synchronize()
        reshape(env, rename_field("contact", "email"), refs[:3])
        reshape(env, lambda doc: doc.update(last, phone="+79990000001"), refs[3:4])
        await env.synchronize()
        assert (await held_fields(env) == []) is ends


async def test_record_that_still_lacks_the_field_prolongs_hold(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("email", "contact"), refs[:3])
        await env.synchronize()
        reshape(env, rename_field("contact", "email"), refs[:3])
        reshape(env, lambda doc: doc.pop("email"), refs[3:4])
        await env.synchronize()
        assert await held_fields(env) == [("renamed", "email", "contact")]


async def test_read_that_ends_hold_is_postponed_after_a_recent_one(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("email", "contact"), refs[:1])
        await env.synchronize()
        for phone in ("+79990000001", "+79990000002"):
            reshape(env, lambda doc, phone=phone: doc.update(phone=phone), refs[1:4])
            await env.synchronize()
        stored = env.emias._of("policy")[refs[0]]
        stored.doc = env.emias.doc("policy", refs[0])
        stored.doc["email"] = stored.doc.pop("contact")  # roll back without a new version
        assert await held_fields(env) == [("renamed", "email", "contact")]
        env.context.clock.skipped_seconds += 60
        await env.engine.read_single_records()
        assert await held_fields(env) == []


async def test_read_that_does_not_end_hold_is_not_repeated(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("email", "contact"), refs[:1])
        await env.synchronize()
        reshape(env, lambda doc: doc.update(phone="+79990000001"), refs[1:4])
        await env.synchronize()
        assert await held_fields(env) == [("renamed", "email", "contact")]
        reads = env.emias.calls["read"]
        env.context.clock.skipped_seconds += 60
        await env.engine.read_single_records()
        assert env.emias.calls["read"] == reads > 0


async def test_ended_hold_leaves_no_suspicion(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("email", "contact"), refs[:1])
        await env.synchronize()
        assert await missing_fields(env) == ["email"]
        await end_holds(env)
        await env.engine.read_single_records()
        assert await missing_fields(env) == []


async def test_operator_can_end_hold(tmp_path: Path) -> None:
    """Records ingested during the hold are read again before anything is sent."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, rename_field("email", "contact"), refs[:1])
        await env.synchronize()
        doc = env.emias.doc("policy", refs[0])
        doc["email"] = doc.pop("contact")
        env.emias._of("policy")[refs[0]].doc = doc  # roll back without a new version

        def close(tx: Any) -> None:
            work = UnitOfWork(tx, env.context, "drift.end")
            release_fields(
                work, [finding for finding in drift.active(tx) if finding.risk == "breaking"], "ivanov"
            )
            work.save()

        await env.database.write(close)
        assert await env.states("policy") == {"level": COUNT - 1, "behind": 1}
        await env.synchronize()
        assert await env.states("policy") == {"level": COUNT}
        assert partner(env, refs[0])["Электронная почта"]
