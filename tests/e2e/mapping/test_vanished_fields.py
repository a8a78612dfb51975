"""Tests that a vanished field is not cleared in the other system, however few records have it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from e2e.mapping.test_drift import POLICY, events, held, partner, renamed, reshape
from e2e.mapping.test_drift_after_writes import ended, newcomer, shows
from medmost.domain.record import Doc, Side
from medmost.store.controls import drift
from medmost.sync.engine.mapping_versions import check_mapping_versions
from support.memory.app import Town, town

COUNT, HAVING = 60, 12


async def begun(here: Town, field: str, having: int = HAVING, count: int = COUNT) -> list[str]:
    """Create `count` policies, of which `having` have the field, and return the EMIAS refs of those."""
    await check_mapping_versions(here.context, here.database)
    mapping, refs = here.context.mappings["policy"], []
    for number in range(count):
        fields = {**POLICY, "policy_number": f"77564108341{number:05}", "snils": None}
        if number % (count // having):
            fields[field] = None
        doc = {
            name: value
            for name, value in mapping.write(Side.EMIAS, fields, None).items()
            if value is not None
        }
        refs.append(here.emias.put("policy", doc))
    await here.settles()
    assert await here.states("policy") == {"level": count}
    return [ref for number, ref in enumerate(refs) if not number % (count // having)]


def moved(old: str, new: str) -> Callable[[Doc], Any]:
    """Return a function that renames a key at any depth, if the record has it."""

    def change(doc: Doc) -> None:
        *above, last = old.split(".")
        for key in above:
            doc = doc.get(key) or {}
        if last in doc:
            doc[new] = doc.pop(last)

    return change


async def listed(here: Town) -> dict[str, str]:
    """Return the risk of each open finding, keyed by path."""
    return {
        finding.moved_to or finding.at: finding.risk for finding in await here.database.read(drift.standing)
    }


CASES = [
    ("valid_to", "validTo", "validUntil", "Действует до"),
    ("email", "email", "contact", "Электронная почта"),
    ("phone", "phone", "tel", "Телефон"),
    ("insurer_name", "insurer.name", "title", "Страховая организация"),
]


@pytest.mark.parametrize("at_once", [True, False], ids=["all at once", "record by record"])
@pytest.mark.parametrize(("field", "old", "new", "theirs"), CASES, ids=[case[0] for case in CASES])
async def test_renamed_rare_field_is_held(
    tmp_path: Path, field: str, old: str, new: str, theirs: str, at_once: bool
) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env, field)
        before = [value(partner(env, ref), theirs) for ref in refs]
        assert all(before)
        if at_once:
            with shows(env.emias, moved(old, new)):
                for number, ref in enumerate(refs):
                    env.emias.edit("policy", ref, validFrom=f"2016-04-{number + 1:02}")
                    await env.settles()
        else:
            for ref in refs:  # the others change while they still use the old name
                reshape(
                    env,
                    lambda doc: doc.update(validFrom="2016-05-01"),
                    [policy_ref for policy_ref in refs if policy_ref > ref][:4],
                )
                await env.settles()
                reshape(env, lambda doc: (moved(old, new)(doc), doc.update(validFrom="2016-04-01")), [ref])
                await env.settles()
        assert [value(partner(env, ref), theirs) for ref in refs] == before
        assert [finding[:2] for finding in await held(env)] == [("renamed", field)]
        assert "safe" not in (await listed(env)).values()
        assert [event for event in await events(env) if event[0] == "drift"] == [
            ("drift", "MM-DRIFT-RENAMED")
        ]


def value(doc: Doc, at: str) -> Any:
    found: Any = doc
    for key in at.split("."):
        found = (found or {}).get(key)
    return found


@pytest.mark.parametrize("having", [2, HAVING])
async def test_rare_field_that_vanishes_is_held(tmp_path: Path, having: int) -> None:
    """No new name appears, so medmost reads another record that had the field and finds it missing."""
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to", having)
        before = [partner(env, ref)["Действует до"] for ref in refs]
        with shows(env.emias, lambda doc: doc.pop("validTo", None)):
            env.emias.edit("policy", refs[0], validFrom="2016-04-01")
            await env.settles()
            assert [partner(env, ref)["Действует до"] for ref in refs] == before
            assert await held(env) == [("lost", "valid_to", "")]
        await ended(env)
        assert [partner(env, ref)["Действует до"] for ref in refs] == before


@pytest.mark.parametrize("having", [1, 2, HAVING, COUNT])
@pytest.mark.parametrize("how", ["null", "empty", "left out"])
async def test_one_cleared_field_is_synchronized(tmp_path: Path, how: str, having: int) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to", having)
        reshape(
            env,
            lambda doc: (
                doc.pop("validTo") if how == "left out" else doc.update(validTo=None if how == "null" else "")
            ),
            refs[:1],
        )
        await env.settles()
        if having == COUNT:  # all records had it, so the next record decides
            reshape(env, lambda doc: doc.update(validFrom="2016-04-01"), refs[1:2])
        await env.settles()
        assert not partner(env, refs[0])["Действует до"]
        assert all(partner(env, ref)["Действует до"] for ref in refs[1:])
        assert await held(env) == []
        assert await env.states("policy") == {"level": COUNT}


async def test_rename_first_seen_in_new_record_is_held(tmp_path: Path) -> None:
    """When a known record gets the new name, that name has already been classified as safe."""
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to")
        mapping = env.context.mappings["policy"]
        doc = mapping.write(Side.EMIAS, {**POLICY, "policy_number": "7756410834199999", "snils": None}, None)
        renamed("validTo", "validUntil")(doc)
        env.emias.put("policy", doc)
        await env.settles()
        reshape(env, renamed("validTo", "validUntil"), refs[:1])
        await env.settles()
        assert partner(env, refs[0])["Действует до"]
        assert await listed(env) == {"validUntil": "breaking"}


async def test_initial_match_does_not_clear_renamed_field(tmp_path: Path) -> None:
    """Both systems have the policy, and the field's owner returns it under a new name for the first time."""
    async with town(tmp_path) as env:
        await begun(env, "valid_to")
        fields = {**POLICY, "policy_number": "7756410834199999", "snils": None}
        mapping = env.context.mappings["policy"]
        ref = env.gosuslugi.put("policy", mapping.write(Side.GOSUSLUGI, fields, None))
        doc = mapping.write(Side.EMIAS, fields, None)
        renamed("validTo", "validUntil")(doc)
        env.emias.put("policy", doc)
        await env.settles()
        assert env.gosuslugi.doc("policy", ref)["Действует до"]
        assert await held(env) == [("renamed", "valid_to", "validUntil")]


async def test_rename_is_detected_with_few_known_records(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to", 2, 10)
        reshape(env, renamed("validTo", "validUntil"), refs[:1])
        await env.settles()
        assert partner(env, refs[0])["Действует до"]
        assert await held(env) == [("renamed", "valid_to", "validUntil")]


async def test_field_renamed_in_gosuslugi_is_held(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env, "email")
        before = [env.emias.doc("policy", ref)["email"] for ref in refs]
        with shows(env.gosuslugi, moved("Электронная почта", "Почта")):
            for ref in env.gosuslugi.refs("policy"):
                env.gosuslugi.edit("policy", ref, Телефон="+7(999)0000001")
                await env.settles()
        assert [env.emias.doc("policy", ref).get("email") for ref in refs] == before
        assert await held(env) == [("renamed", "email", "Почта")]


async def test_hold_ends_when_rename_is_reverted(tmp_path: Path) -> None:
    """Other records may not be renamed yet, so one that lost the field is read before the hold ends."""
    async with town(tmp_path) as env:
        refs = await begun(env, "insurer_name")
        before = [partner(env, ref)["Страховая организация"] for ref in refs]
        with shows(env.emias, moved("insurer.name", "title")):
            for ref in refs[:5]:
                env.emias.edit("policy", ref, validFrom="2016-04-01")
            await env.settles()
            assert [finding[:2] for finding in await held(env)] == [("renamed", "insurer_name")]
        for ref in refs[5:9]:
            env.emias.edit("policy", ref, validFrom="2016-04-01")
        await env.settles()
        await env.settles()
        assert await held(env) == []
        assert [partner(env, ref)["Страховая организация"] for ref in refs] == before
        assert await env.states("policy") == {"level": COUNT}


@pytest.mark.parametrize("count", [10, COUNT], ids=["little learned", "much learned"])
@pytest.mark.parametrize("new", ["validUntil", ""], ids=["renamed", "shown no more"])
async def test_records_ingested_before_finding_get_field(tmp_path: Path, new: str, count: int) -> None:
    """New records arrive without the field before a known record reveals that it has vanished."""
    async with town(tmp_path) as env:
        refs = await begun(env, "valid_to", count // 5, count)
        with shows(env.emias, moved("validTo", new) if new else lambda doc: doc.pop("validTo", None)):
            late = newcomer(env, "7756410834199999")
            await env.settles()
            assert "Действует до" not in partner(env, late)
            env.emias.edit("policy", refs[0], validFrom="2016-04-01")
            await env.settles()
            assert [finding[1] for finding in await held(env)] == ["valid_to"]
        await ended(env)
        await env.settles()
        assert all(partner(env, ref)["Действует до"] for ref in [*refs, late])
        assert await env.states("policy") == {"level": count + 1}
