"""Tests for per-kind channels to Gosuslugi, which cannot change until the old records are purged."""

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal, Refused
from medmost.domain.record import BOTH, Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.store.controls import stages
from medmost.store.records.outbox import deliveries
from medmost.sync.remapping.channel_changes import reset_channel, verify_channels
from medmost.systems.channels import ChannelRouter, NoChannel
from medmost.systems.contract import Write
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env
from support.memory.records import METADATA_FIELDS
from support.memory.systems import both_systems
from support.memory.visits import ANNA, pass_minutes, register_anna, visit


def with_routers(*kinds: str) -> dict[Side, Any]:
    systems = both_systems()
    return {
        Side.GOSUSLUGI: ChannelRouter(systems[Side.GOSUSLUGI], {kind: NoChannel() for kind in kinds}),
        Side.EMIAS: systems[Side.EMIAS],
    }


def policy(number: str = ANNA) -> dict[str, Any]:
    person = {field.name: field.example for field in mappings()["policy"].rule.fields} | {
        "policy_number": number
    }
    return mappings()["policy"].write(Side.EMIAS, person, None)


async def verify(env: MemoryEnv, **channels: str) -> None:
    await env.database.write(lambda tx: verify_channels(tx, env.context, channels))


async def stop(env: MemoryEnv, kind: str, stage: str = "stopped") -> None:
    await env.database.write(lambda tx: stages.set_stage(tx, kind, stage))


# The `none` channel.
async def test_kind_without_channel_is_read_from_emias_and_counts_as_synced(tmp_path: Path) -> None:
    systems = with_routers("policy")
    async with memory_env(tmp_path, systems=systems, channels={"policy": "none"}) as env:
        env.emias.put("policy", policy())
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}
        assert systems[Side.GOSUSLUGI].system.refs("policy") == []
        assert not any((await env.database.read(deliveries.pending)).values())


async def test_record_without_channel_is_not_audit_finding(tmp_path: Path) -> None:
    async with memory_env(tmp_path, systems=with_routers("policy"), channels={"policy": "none"}) as env:
        env.emias.put("policy", policy())
        await env.synchronize()
        report = await audit(
            env.context, env.database, env.systems, ["policy"], lambda *_: None, pauses=(0.0, 0.0)
        )
        counts = report.kinds["policy"]
        assert (report.findings, report.foreign, counts.level, counts.unsent) == ([], [], 0, 1)


async def test_other_kinds_use_exchange_channel(tmp_path: Path) -> None:
    systems = with_routers("schedule")
    async with memory_env(tmp_path, systems=systems, channels={"schedule": "none"}) as env:
        env.emias.put("policy", policy())
        await env.synchronize()
        assert len(systems[Side.GOSUSLUGI].system.refs("policy")) == 1


async def test_write_without_channel_is_rejected() -> None:
    write = Write(kind="policy", ref=None, doc={}, base=None, expected=-1, key="k", origin=None)
    with pytest.raises(Refused, match="MM-CHANNEL-NONE"):
        await with_routers("policy")[Side.GOSUSLUGI].write(write)


def test_webhook_for_kind_outside_exchange_is_ignored() -> None:
    system = with_routers("policy")[Side.GOSUSLUGI]
    record = {METADATA_FIELDS[Side.GOSUSLUGI]["ref"]: "1", METADATA_FIELDS[Side.GOSUSLUGI]["version"]: 1}
    assert system.from_webhook("visit", record) is not None
    assert system.from_webhook("policy", record) is None


# A side that only medmost writes to.
@pytest.mark.parametrize(("medmost_sides", "expects_review"), [((), True), ((Side.GOSUSLUGI,), False)])
async def test_alternating_values_conflict_only_if_others_can_write(
    tmp_path: Path, medmost_sides: tuple[Side, ...], expects_review: bool
) -> None:
    async with memory_env(tmp_path) as env:
        env.context.mappings["policy"] = mappings()["policy"].with_kind(sole_writer_sides=medmost_sides)
        ref = env.emias.put("policy", policy())
        await env.synchronize()
        (gosuslugi_ref,) = env.gosuslugi.refs("policy")
        states: set[str] = set()
        for _ in range(6):
            env.emias.edit("policy", ref, phone="+79100000001")
            await env.synchronize()
            states |= set(await env.states("policy"))
            env.gosuslugi.edit("policy", gosuslugi_ref, Телефон="+79100000003")
            await env.synchronize()
        assert ("conflict" in states) == expects_review


# Changing the channel.
async def test_channel_of_paired_records_cannot_change_implicitly(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        env.emias.put("policy", policy())
        await env.synchronize()
        with pytest.raises(Fatal, match=r"MM-CHANNEL-CHANGED.*medmost channel forget policy"):
            await verify(env, policy="none")
        await verify(env)


async def test_channel_of_unused_kind_can_change(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await verify(env, policy="none")
        await verify(env)


async def test_purged_side_is_treated_as_never_ingested(tmp_path: Path) -> None:
    systems = both_systems()
    async with memory_env(tmp_path, systems=systems) as env:
        env.emias.put("policy", policy())
        env.gosuslugi.put("organization", _clinic())
        await env.synchronize()
        with pytest.raises(Fatal, match="MM-CHANNEL-BUSY"):
            await reset_channel(env.context, env.database, "policy", "ann")
        await stop(env, "policy")
        assert await reset_channel(env.context, env.database, "policy", "ann") == 1
        await verify(env, policy="none")
        assert await env.states("policy") == {"behind": 1}
        assert len(env.gosuslugi.refs("policy")) == 1
    routers = {
        Side.GOSUSLUGI: ChannelRouter(systems[Side.GOSUSLUGI], {"policy": NoChannel()}),
        Side.EMIAS: systems[Side.EMIAS],
    }
    async with memory_env(tmp_path, systems=routers, channels={"policy": "none"}) as env:
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}


async def test_records_are_matched_again_after_channel_reset(tmp_path: Path) -> None:
    systems = both_systems()
    async with memory_env(tmp_path, systems=systems) as env:
        env.emias.put("policy", policy())
        await env.synchronize()
        await stop(env, "policy")
        await reset_channel(env.context, env.database, "policy", "ann")
        await stop(env, "policy", "full")
        await env.synchronize()
        assert await env.states("policy") == {"level": 1}
        assert [len(env.systems[side].refs("policy")) for side in BOTH] == [1, 1]


async def test_pair_only_in_gosuslugi_is_purged_completely(tmp_path: Path) -> None:
    async with memory_env(tmp_path, stage="observe") as env:
        env.gosuslugi.put("organization", _clinic())
        await env.synchronize()
        await stop(env, "organization")
        assert await reset_channel(env.context, env.database, "organization", "ann") == 1
        assert await env.states("organization") == {}


def _clinic() -> dict[str, Any]:
    mapping = mappings()["organization"]
    return mapping.write(Side.GOSUSLUGI, {field.name: field.example for field in mapping.rule.fields}, None)


# Creates whose source record is no longer active.
async def test_unconfirmed_create_is_not_retried_for_rejected_visit(tmp_path: Path) -> None:
    """The request was lost and the booking was then rejected, so a retry would block the slot."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_anna(env)
        env.emias.drop_requests(1)
        ref = env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA))
        await env.engine.poll_once(["visit"])
        await env.engine.deliverers[Side.EMIAS]._run_once()
        await env.engine.deliverers[Side.EMIAS]._run_once()
        assert (await env.states("visit"), env.emias.refs("visit")) == ({"behind": 1}, [])
        env.gosuslugi.edit(
            "visit", ref, **{"Статус записи": "Отклонена", "Причина отмены": "Запись не подтверждена"}
        )
        await env.engine.poll_once(["visit"])
        await pass_minutes(env, clock, Side.EMIAS, 5)
        assert (await env.states("visit"), env.emias.written("visit")) == ({"level": 1}, [])
