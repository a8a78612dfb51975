"""Tests that a vanished field is not cleared in the other system, however few records have it."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Doc, Side
from medmost.store.controls import drift
from support.memory.app import MemoryEnv
from support.memory.drift import (
    POLICY,
    altered_responses,
    create_policy,
    ended,
    events,
    held_fields,
    partner,
    policy_env,
    rename_field,
    reshape,
)
from support.memory.optional_fields import COUNT, WITH_FIELD, create_policies_with_field, value

pytestmark = pytest.mark.slow


def rename_key(old: str, new: str) -> Callable[[Doc], Any]:
    """Return a function that renames a key at any depth, if the record has it."""

    def change(doc: Doc) -> None:
        *above, last = old.split(".")
        for key in above:
            doc = doc.get(key) or {}
        if last in doc:
            doc[new] = doc.pop(last)

    return change


async def risks_by_path(env: MemoryEnv) -> dict[str, str]:
    """Return the risk of each open finding, keyed by path."""
    return {finding.moved_to or finding.at: finding.risk for finding in await env.database.read(drift.active)}


CASES = [
    ("valid_to", "validTo", "validUntil", "Действует до"),
    ("email", "email", "contact", "Электронная почта"),
    ("phone", "phone", "tel", "Телефон"),
    ("insurer_name", "insurer.name", "title", "Страховая организация"),
]


@pytest.mark.parametrize("immediately", [True, False], ids=["all at once", "record by record"])
@pytest.mark.parametrize(("field", "old", "new", "remote_name"), CASES, ids=[case[0] for case in CASES])
@pytest.mark.ci_variants(every=3)
async def test_renamed_rare_field_is_held(
    tmp_path: Path, field: str, old: str, new: str, remote_name: str, immediately: bool
) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, field)
        before = [value(partner(env, ref), remote_name) for ref in refs]
        assert all(before)
        if immediately:
            with altered_responses(env.emias, rename_key(old, new)):
                for number, ref in enumerate(refs):
                    env.emias.edit("policy", ref, validFrom=f"2016-04-{number + 1:02}")
                    await env.synchronize()
        else:
            for ref in refs:  # the others change while they still use the old name
                reshape(
                    env,
                    lambda doc: doc.update(validFrom="2016-05-01"),
                    [policy_ref for policy_ref in refs if policy_ref > ref][:4],
                )
                await env.synchronize()
                reshape(
                    env, lambda doc: (rename_key(old, new)(doc), doc.update(validFrom="2016-04-01")), [ref]
                )
                await env.synchronize()
        assert [value(partner(env, ref), remote_name) for ref in refs] == before
        assert [finding[:2] for finding in await held_fields(env)] == [("renamed", field)]
        assert "safe" not in (await risks_by_path(env)).values()
        assert [event for event in await events(env) if event[0] == "drift"] == [
            ("drift", "MM-DRIFT-RENAMED")
        ]


@pytest.mark.parametrize("with_field", [2, WITH_FIELD])
async def test_rare_field_that_vanishes_is_held(tmp_path: Path, with_field: int) -> None:
    """No new name appears, so medmost reads another record that had the field and finds it missing."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "valid_to", with_field)
        before = [partner(env, ref)["Действует до"] for ref in refs]
        with altered_responses(env.emias, lambda doc: doc.pop("validTo", None)):
            env.emias.edit("policy", refs[0], validFrom="2016-04-01")
            await env.synchronize()
            assert [partner(env, ref)["Действует до"] for ref in refs] == before
            assert await held_fields(env) == [("lost", "valid_to", "")]
        await ended(env)
        assert [partner(env, ref)["Действует до"] for ref in refs] == before


@pytest.mark.parametrize("with_field", [1, 2, WITH_FIELD, COUNT])
@pytest.mark.parametrize("method", ["null", "empty", "left out"])
@pytest.mark.ci_variants(every=3)
async def test_one_cleared_field_is_synchronized(tmp_path: Path, method: str, with_field: int) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "valid_to", with_field)
        reshape(
            env,
            lambda doc: (
                doc.pop("validTo")
                if method == "left out"
                else doc.update(validTo=None if method == "null" else "")
            ),
            refs[:1],
        )
        await env.synchronize()
        if with_field == COUNT:  # all records had it, so the next record decides
            reshape(env, lambda doc: doc.update(validFrom="2016-04-01"), refs[1:2])
        await env.synchronize()
        assert not partner(env, refs[0])["Действует до"]
        assert all(partner(env, ref)["Действует до"] for ref in refs[1:])
        assert await held_fields(env) == []
        assert await env.states("policy") == {"level": COUNT}


async def test_rename_first_seen_in_new_record_is_held(tmp_path: Path) -> None:
    """When a known record gets the new name, that name has already been classified as safe."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "valid_to")
        mapping = env.context.mappings["policy"]
        doc = mapping.write(Side.EMIAS, {**POLICY, "policy_number": "7756410834199999", "snils": None}, None)
        rename_field("validTo", "validUntil")(doc)
        env.emias.put("policy", doc)
        await env.synchronize()
        reshape(env, rename_field("validTo", "validUntil"), refs[:1])
        await env.synchronize()
        assert partner(env, refs[0])["Действует до"]
        assert await risks_by_path(env) == {"validUntil": "breaking"}


async def test_initial_match_does_not_clear_renamed_field(tmp_path: Path) -> None:
    """Both systems have the policy, and the field's owner returns it under a new name for the first time."""
    async with policy_env(tmp_path) as env:
        await create_policies_with_field(env, "valid_to")
        fields = {**POLICY, "policy_number": "7756410834199999", "snils": None}
        mapping = env.context.mappings["policy"]
        ref = env.gosuslugi.put("policy", mapping.write(Side.GOSUSLUGI, fields, None))
        doc = mapping.write(Side.EMIAS, fields, None)
        rename_field("validTo", "validUntil")(doc)
        env.emias.put("policy", doc)
        await env.synchronize()
        assert env.gosuslugi.doc("policy", ref)["Действует до"]
        assert await held_fields(env) == [("renamed", "valid_to", "validUntil")]


async def test_rename_is_detected_with_few_known_records(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "valid_to", 2, 10)
        reshape(env, rename_field("validTo", "validUntil"), refs[:1])
        await env.synchronize()
        assert partner(env, refs[0])["Действует до"]
        assert await held_fields(env) == [("renamed", "valid_to", "validUntil")]


async def test_field_renamed_in_gosuslugi_is_held(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "email")
        before = [env.emias.doc("policy", ref)["email"] for ref in refs]
        with altered_responses(env.gosuslugi, rename_key("Электронная почта", "Почта")):
            for ref in env.gosuslugi.refs("policy"):
                env.gosuslugi.edit("policy", ref, Телефон="+7(999)0000001")
                await env.synchronize()
        assert [env.emias.doc("policy", ref).get("email") for ref in refs] == before
        assert await held_fields(env) == [("renamed", "email", "Почта")]


async def test_hold_ends_when_rename_is_reverted(tmp_path: Path) -> None:
    """Other records may not be renamed yet, so one that lost the field is read before the hold ends."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "insurer_name")
        before = [partner(env, ref)["Страховая организация"] for ref in refs]
        with altered_responses(env.emias, rename_key("insurer.name", "title")):
            for ref in refs[:5]:
                env.emias.edit("policy", ref, validFrom="2016-04-01")
            await env.synchronize()
            assert [finding[:2] for finding in await held_fields(env)] == [("renamed", "insurer_name")]
        for ref in refs[5:9]:
            env.emias.edit("policy", ref, validFrom="2016-04-01")
        await env.synchronize()
        await env.synchronize()
        assert await held_fields(env) == []
        assert [partner(env, ref)["Страховая организация"] for ref in refs] == before
        assert await env.states("policy") == {"level": COUNT}


@pytest.mark.parametrize("count", [10, COUNT], ids=["little learned", "much learned"])
@pytest.mark.parametrize("new", ["validUntil", ""], ids=["renamed", "shown no more"])
async def test_records_ingested_before_finding_get_field(tmp_path: Path, new: str, count: int) -> None:
    """New records arrive without the field before a known record reveals that it has vanished."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies_with_field(env, "valid_to", count // 5, count)
        with altered_responses(
            env.emias, rename_key("validTo", new) if new else lambda doc: doc.pop("validTo", None)
        ):
            late = create_policy(env, "7756410834199999")
            await env.synchronize()
            assert "Действует до" not in partner(env, late)
            env.emias.edit("policy", refs[0], validFrom="2016-04-01")
            await env.synchronize()
            assert [finding[1] for finding in await held_fields(env)] == ["valid_to"]
        await ended(env)
        await env.synchronize()
        assert all(partner(env, ref)["Действует до"] for ref in [*refs, late])
        assert await env.states("policy") == {"level": count + 1}
