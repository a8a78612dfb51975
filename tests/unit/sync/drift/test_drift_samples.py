"""Sampling for a missing field survives unreadable records, restarts and other workers."""

import pytest

from medmost.domain.errors import Transient, Unusable
from medmost.domain.record import Side
from medmost.sync.drift.held_fields import reload_holds
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.memory.drift import (
    POLICY,
    held_fields,
    missing_fields,
    partner,
    policy_env,
    rename_field,
    reshape,
)

pytestmark = pytest.mark.slow

EMAIL = "Электронная почта"
NOTE = """
extends: policy
sample: null
fields:
  - name: note
    title: {ru: Заметка, en: Note}
    example: x
    emias: {at: note, as: text}
    gosuslugi: {at: Заметка, as: text}
"""


async def some_with_email(env, every=5, **members):
    """Create 60 policies, and return the refs of those with an address and of the others."""
    await check_mapping_versions(env.context, env.database)
    with_email = []
    others = []
    for number in range(60):
        fields = POLICY | {"policy_number": f"77564108341{number:05}", "snils": None}
        doc = env.context.mappings["policy"].write(Side.EMIAS, fields, None)
        if number % every:
            del doc["email"]
            others.append(env.emias.put("policy", doc))
        else:
            with_email.append(env.emias.put("policy", doc | members))
    await env.synchronize()
    return with_email, others


def remove_email(doc):
    del doc["email"]


def change_phone(doc):
    doc["phone"] = "+79990000001"


def record_reads(env, failing=(), seconds=0):
    """Return the list of the refs that are read. Those in `failing` take `seconds` and then fail."""
    refs = []

    async def read(kind, ref):
        refs.append(ref)
        if ref in failing:
            env.context.clock.skipped_seconds += seconds
            raise Transient("MM-SYS-HTTP", "500", "500")
        return await type(env.emias).read(env.emias, kind, ref)

    env.emias.read = read
    return refs


async def read_for(env, minutes):
    for _ in range(minutes):
        env.context.clock.skipped_seconds += 60
        await env.engine.read_single_records()
        await env.engine.run_until_idle(0.0)


async def test_slow_failing_sample_waits_and_blocks_no_other_read(tmp_path):
    async with policy_env(tmp_path) as env:
        with_email, others = await some_with_email(env)
        reads = record_reads(env, failing=with_email[1:], seconds=31)
        reshape(env, remove_email, with_email[:1])
        reshape(env, lambda doc: doc.pop("phone"), others[:1])
        await env.synchronize()
        reshape(env, change_phone, others[1:2])
        await env.synchronize()
        assert not partner(env, others[0]).get("Телефон")
        assert partner(env, with_email[0])[EMAIL]
        assert len([ref for ref in reads if ref in with_email]) == 3


async def test_failing_record_does_not_repeat_the_read_that_checks_a_hold(tmp_path):
    async with policy_env(tmp_path) as env:
        with_email, _ = await some_with_email(env, every=2)
        reshape(env, rename_field("email", "contact"), with_email[:20])
        await env.synchronize()
        reads = record_reads(env, failing=with_email[:1])
        reshape(env, change_phone, with_email[20:23])
        await env.synchronize()
        await read_for(env, minutes=3)
        assert sorted(reads) == sorted(with_email[:20])


async def test_each_start_samples_other_records(tmp_path):
    async with policy_env(tmp_path) as env:
        with_email, _ = await some_with_email(env)
        reads = record_reads(env, failing=with_email[1:])
        reshape(env, remove_email, with_email[:1])
        await env.synchronize()
    for start in range(1, 6):
        async with policy_env(tmp_path, systems=env.systems) as restarted:
            await check_mapping_versions(restarted.context, restarted.database)
            restarted.context.clock.skipped_seconds += 60 * start
            await restarted.synchronize()
    assert len(set(reads)) > 3


async def test_suspect_field_can_be_removed_from_the_mapping(tmp_path):
    overlay = tmp_path / "kinds"
    overlay.mkdir()
    (overlay / "policy.yaml").write_text(NOTE)
    async with policy_env(tmp_path, overlay=overlay) as env:
        with_note, others = await some_with_email(env, note="x")
        record_reads(env, failing=with_note[1:])
        reshape(env, lambda doc: doc.pop("note"), with_note[:1])
        await env.synchronize()
        assert await missing_fields(env) == ["note"]
    async with policy_env(tmp_path, systems=env.systems) as env:
        await check_mapping_versions(env.context, env.database)
        reshape(env, change_phone, others[:1])
        assert not any(result.error for result in (await env.engine.poll_once()).values())
        await read_for(env, minutes=1)
        assert await missing_fields(env) == []


async def test_other_worker_does_not_erase_a_suspect(tmp_path):
    async with policy_env(tmp_path) as first:
        with_email, others = await some_with_email(first)
        async with policy_env(tmp_path, systems=first.systems) as second:
            await check_mapping_versions(second.context, second.database)
            reshape(first, change_phone, others[:1])
            await second.synchronize()
            record_reads(first, failing=with_email[1:])
            reshape(first, remove_email, with_email[:1])
            await first.synchronize()
            reshape(first, change_phone, others[1:2])
            await second.synchronize()
    record_reads(first)
    async with policy_env(tmp_path, systems=first.systems) as env:
        await check_mapping_versions(env.context, env.database)
        await read_for(env, minutes=1)
        assert not partner(env, with_email[0]).get(EMAIL)
        reshape(env, change_phone, others[2:3])
        await env.synchronize()
        assert await missing_fields(env) == []


@pytest.mark.parametrize(
    "change",
    [lambda doc: doc.pop("secondName"), rename_field("secondName", "middleName")],
    ids=["lost", "renamed"],
)
async def test_other_worker_does_not_end_the_hold_of_a_gradual_change(tmp_path, change):
    async with policy_env(tmp_path) as first:
        with_email, _ = await some_with_email(first, every=2)
        async with policy_env(tmp_path, systems=first.systems) as second:
            await check_mapping_versions(second.context, second.database)
            reshape(first, change, with_email[:12])
            await first.synchronize()
            await second.database.write(lambda tx: reload_holds(tx, second.context))
            reshape(first, change_phone, with_email[20:23])
            await second.synchronize()
            assert [field for _, field, _ in await held_fields(first)] == ["patronymic"]


async def test_decided_field_is_no_longer_stored(tmp_path):
    async with policy_env(tmp_path) as env:
        with_email, _ = await some_with_email(env)
        record_reads(env, failing=with_email[1:])
        reshape(env, remove_email, with_email[:1])
        await env.synchronize()
        assert await missing_fields(env) == ["email"]
        record_reads(env)
        await read_for(env, minutes=1)
        assert await missing_fields(env) == []


async def test_database_failure_during_a_sample_is_raised(tmp_path, monkeypatch):
    async with policy_env(tmp_path) as env:
        with_email, _ = await some_with_email(env)
        record_reads(env, failing=with_email[1:])
        reshape(env, remove_email, with_email[:1])
        await env.synchronize()

        async def fail_to_store(refs):
            if refs:
                raise Unusable("MM-STATE-WRITE", "диск заполнен", "the disk is full")
            return 0

        monkeypatch.setattr(env.engine.pollers[Side.EMIAS], "read_records", fail_to_store)
        with pytest.raises(Unusable):
            await read_for(env, minutes=1)


async def test_read_that_checks_a_hold_is_not_repeated_if_it_returns_nothing(tmp_path):
    async with policy_env(tmp_path) as env:
        with_email, _ = await some_with_email(env)
        reshape(env, rename_field("email", "contact"), with_email[:1])
        await env.synchronize()
        reads = []

        async def read_nothing(_kind, ref):
            reads.append(ref)

        env.emias.read = read_nothing
        reshape(env, change_phone, with_email[1:4])
        await env.synchronize()
        await read_for(env, minutes=3)
        assert reads == with_email[:1]


async def test_sample_that_lost_the_field_too_is_followed_up_at_once(tmp_path):
    async with policy_env(tmp_path) as env:
        with_email, _ = await some_with_email(env, every=30)
        reshape(env, remove_email, with_email)
        await env.engine.pollers[Side.EMIAS].read_records([("policy", with_email[0])])
        await env.engine.read_single_records()
        await env.engine.run_until_idle(0.0)
        assert not any(partner(env, ref).get(EMAIL) for ref in with_email)


async def test_second_hold_does_not_depend_on_the_records_of_the_first(tmp_path):
    async with policy_env(tmp_path) as first:
        with_email, _ = await some_with_email(first, every=2)
        async with policy_env(tmp_path, systems=first.systems) as second:
            await check_mapping_versions(second.context, second.database)
            reshape(first, rename_field("email", "contact"), with_email[:3])
            await first.synchronize()
            await second.database.write(lambda tx: reload_holds(tx, second.context))
            reshape(first, rename_field("contact", "email"), with_email[:3])
            await second.synchronize()
            assert await held_fields(second) == []
            reshape(first, rename_field("email", "mailbox"), with_email[10:13])
            await second.synchronize()
            reshape(first, change_phone, with_email[:3])
            await second.synchronize()
            assert await held_fields(second) == [("renamed", "email", "mailbox")]
