"""A missing value is a suspicion, which other records decide (rule: missing-is-suspected)."""

import msgspec
import pytest

from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Side
from medmost.store.controls import drift
from medmost.store.records import pairs
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.retained_values import release
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.sync.rereads import field_samples
from support.memory.app import memory_env
from support.memory.drift import (
    COUNT,
    POLICY,
    altered_responses,
    create_policies,
    ended,
    held_fields,
    missing_fields,
    policy_env,
    reshape,
)
from support.memory.optional_fields import create_policies_with_field
from support.memory.patients import ANNA, BORIS, records, register_patients, result, stops
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

LOSSES = {"absent": lambda doc: doc.pop("email", None), "empty": lambda doc: doc.update(email="")}


def count_values(env, side=Side.GOSUSLUGI, field="email"):
    return sum(bool(policy[field]) for policy in records(env, side, "policy"))


async def test_retained_value_is_not_in_sync_and_needs_no_other_change_to_go(tmp_path):
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, LOSSES["absent"], refs[:1])
        await env.engine.pollers[Side.EMIAS].poll_once("policy")
        await env.engine.run_until_idle()
        assert (count_values(env), await env.states("policy")) == (COUNT, {"level": COUNT - 1, "behind": 1})
        assert await env.database.read(pairs.ids_unread) == []
        await env.synchronize()
        assert (count_values(env), await env.states("policy")) == (COUNT - 1, {"level": COUNT})


@pytest.mark.parametrize("per_page", [1, 6])
@pytest.mark.parametrize("loss", LOSSES)
async def test_values_that_the_clinic_clears_follow_it_with_a_warning(tmp_path, loss, per_page):
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env, 10)
        for start in range(0, 6, per_page):
            reshape(env, LOSSES[loss], refs[start : start + per_page])
            await env.synchronize()
        assert (count_values(env), await env.states("policy")) == (4, {"level": 10})
        assert [(row.what, row.risk) for row in await env.database.read(drift.active)] == [("empty", "risky")]


@pytest.mark.parametrize("edited", [4, 10])
@pytest.mark.parametrize("loss", LOSSES)
async def test_field_that_all_records_lose_at_once_is_held(tmp_path, loss, edited):
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env, 10)
        with altered_responses(env.emias, LOSSES[loss]):
            reshape(env, lambda _: None, refs[:edited])
            await env.synchronize()
        assert count_values(env) == 10
        assert [(row.what, row.risk) for row in await env.database.read(drift.active)] == [
            ("lost", "breaking")
        ]


@pytest.mark.parametrize(("had", "kept"), [(1, 0), (2, 0), (3, 3)])
async def test_without_another_record_at_most_two_values_are_cleared(tmp_path, had, kept):
    async with policy_env(tmp_path) as env:
        reshape(env, LOSSES["absent"], await create_policies_with_field(env, "email", had, 6))
        await env.synchronize()
        assert (count_values(env), bool(await held_fields(env))) == (kept, bool(kept))


async def test_values_that_follow_the_clinic_count_for_the_safety_stop(tmp_path):
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env, 10)
        limit = msgspec.structs.replace(env.context.limits.changes, least=3, most=3)
        env.context.limits.changes = limit
        reshape(env, LOSSES["absent"], refs[:6])
        await env.synchronize()
        assert (count_values(env), [code for code, _ in await stops(env)]) == (10, ["MM-BRAKE-CHANGES"])


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    ("side", "member", "field"),
    [(Side.GOSUSLUGI, "Электронная почта", "email"), (Side.EMIAS, "secondName", "patronymic")],
)
async def test_protected_field_survives_losses_in_single_records(tmp_path, side, member, field, restarts):
    async with policy_env(tmp_path) as env:
        await create_policies(env)
        system = env.systems[side]
        await env.engine.pollers[side].read_records([("policy", ref) for ref in system.refs("policy")])
        before = {ref: system.doc("policy", ref) for ref in system.refs("policy")[:3]}
        for ref, doc in before.items():
            assert await held_fields(env) == []
            system.put("policy", {name: value for name, value in doc.items() if name != member}, ref)
            await env.synchronize()
            if restarts:
                env.context.schema_watch.__init__()
                await check_mapping_versions(env.context, env.database)
        assert (count_values(env, side.other, field), await held_fields(env)) == (
            COUNT,
            [("lost", field, "")],
        )
        for ref, doc in before.items():
            system.put("policy", doc, ref)
        await env.synchronize()
        assert (await held_fields(env), await env.states("policy")) == ([], {"level": COUNT})
        assert count_values(env, side.other, field) == COUNT


async def test_values_that_gosuslugi_empties_hold_the_field(tmp_path):
    async with policy_env(tmp_path) as env:
        await create_policies(env, 10)
        for ref in env.gosuslugi.refs("policy")[:6]:
            env.gosuslugi.edit("policy", ref, **{"Электронная почта": ""})
        await env.synchronize()
        assert (count_values(env, Side.EMIAS), await held_fields(env)) == (10, [("lost", "email", "")])


@pytest.mark.parametrize("label", [{}, {"confidentialityCode": ""}], ids=["absent", "empty"])
@pytest.mark.parametrize(("removed", "shown"), [(1, 1), (3, 3), (5, 0), (8, 0)])
async def test_labels_are_removed_only_at_an_ordinary_rate(tmp_path, label, removed, shown):
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        docs = [result(ANNA, str(number), access_label=None) for number in range(8)]
        refs = [env.emias.put("result", doc | {"confidentialityCode": "R"}) for doc in docs]
        await env.synchronize()
        for ref, doc in zip(refs[:removed], docs, strict=False):
            doc.pop("confidentialityCode", None)
            env.emias.put("result", doc | label, ref)
        await env.synchronize()
        assert (len(env.gosuslugi.refs("result")), bool(await held_fields(env))) == (shown, not shown)


async def test_results_that_were_edited_before_the_hold_are_listed(tmp_path):
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        refs = [env.emias.put("result", result(ANNA, str(number))) for number in range(5)]
        await env.synchronize()
        with altered_responses(env.emias, lambda doc: doc.pop("conclusion", None)):
            env.emias.edit("result", refs[0], conclusion="исправлено")
            await env.synchronize()
        assert await env.states("result") == {"level": 4, "ambiguous": 1}


async def test_loss_is_found_again_if_its_transaction_is_retried(tmp_path):
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env, 5)
        reshape(env, LOSSES["absent"], refs[:1])
        page = [env.context.map_observation(await env.emias.read("policy", refs[0]))]

        def ingest(tx, *, fails=False):
            ingest_mapped(tx, env.context, page, purpose=READ)
            if fails:
                raise RuntimeError("deadlock")

        with pytest.raises(RuntimeError):
            await env.database.write(lambda tx: ingest(tx, fails=True))
        await env.database.write(ingest)
        assert await env.states("policy") == {"level": 4, "behind": 1}


async def test_deleted_record_no_longer_counts(tmp_path):
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        reshape(env, lambda doc: doc.pop("secondName"), refs[:1])
        await env.synchronize()
        assert await missing_fields(env) == ["patronymic"]
        env.emias.remove("policy", refs[0])
        await env.synchronize()
        assert await missing_fields(env) == []


async def test_suspicion_of_an_earlier_release_is_decided(tmp_path):
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env, 5)
        reshape(env, LOSSES["absent"], refs[:1])
        await env.engine.pollers[Side.EMIAS].poll_once("policy")

        def store_as_released(tx):
            work = UnitOfWork(tx, env.context, "test")
            (row,) = work.open_pairs([1])
            release(work, row.pair, Side.EMIAS, "email")
            replan(work, row)
            work.save()
            profile = msgspec.json.decode(drift.load_profile(tx, "emias", "policy"))
            legacy = {"doubts": {"email": [refs[0], "unknown"], "removed": refs[:1]}, "asked": []}
            drift.save_profile(tx, "emias", "policy", msgspec.json.encode(profile | legacy))

        await env.database.write(store_as_released)
        assert await env.states("policy") == {"level": 5}
        await run_step(env, "upgrade.missing_values")
        assert await env.states("policy") == {"level": 4, "behind": 1}
        await env.synchronize()
        await run_step(env, "upgrade.missing_values")
        assert (count_values(env), await env.states("policy")) == (4, {"level": 5})


async def test_retained_value_does_not_follow_a_record_to_another_patient(tmp_path):
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        ref = env.emias.put("result", result(ANNA, "1"))
        await env.synchronize()
        env.emias.edit("result", ref, policyNumber=BORIS, conclusion=None)
        await env.synchronize()
        (copy,) = records(env, Side.GOSUSLUGI, "result")
        assert (copy["policy_number"], copy["conclusion"]) == (BORIS, None)


@pytest.mark.parametrize(("side", "member"), [(Side.GOSUSLUGI, "Электронная почта"), (Side.EMIAS, "email")])
async def test_ending_a_hold_does_not_clear_the_sampled_records(tmp_path, side, member):
    async with policy_env(tmp_path) as env:
        await create_policies(env, 8)
        system = env.systems[side]
        ref = system.refs("policy")[0]
        with altered_responses(system, lambda doc: doc.pop(member, None)):
            system.edit("policy", ref)
            await env.synchronize()
            assert await held_fields(env) == [("lost", "email", "")]
            await ended(env)
        assert count_values(env, side.other) == 8


async def test_ending_a_hold_restores_the_copies_whose_labels_were_removed(tmp_path):
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        refs = [env.emias.put("result", result(ANNA, str(n), access_label="restricted")) for n in range(24)]
        await env.synchronize()
        for ref in refs[1:]:
            env.emias.edit("result", ref, confidentialityCode=None)
        await env.synchronize()
        assert await env.states("result") == {"withheld": 24}
        await ended(env)
        assert await env.states("result") == {"level": 23, "withheld": 1}


async def test_value_that_many_records_share_is_not_the_whole_sample(tmp_path, monkeypatch):
    monkeypatch.setattr(field_samples, "PROBE_SCAN_BATCH_SIZE", 15)
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env, 16)
        env.emias.edit("policy", refs[-1], email="other@example.org")
        await env.synchronize()
        with altered_responses(env.emias, lambda doc: doc["email"] == POLICY["email"] and doc.pop("email")):
            env.emias.edit("policy", refs[0])
            await env.synchronize()
        assert (await held_fields(env), await env.states("policy")) == ([], {"level": 16})
        assert count_values(env) < 16


async def test_values_that_gosuslugi_drops_without_an_edit_stay_at_the_clinic(tmp_path):
    async with policy_env(tmp_path) as env:
        await create_policies(env, 6)
        refs = [("policy", ref) for ref in env.gosuslugi.refs("policy")[:2]]
        with altered_responses(env.gosuslugi, lambda doc: doc.pop("Электронная почта")):
            await env.engine.pollers[Side.GOSUSLUGI].read_records(refs)
            assert await held_fields(env) == [("lost", "email", "")]
            await env.synchronize()
        assert count_values(env, Side.EMIAS) == 6
