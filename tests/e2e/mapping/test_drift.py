"""Tests for schema drift: only the affected field is held, and a mapping patch restores synchronization."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Doc, Side
from medmost.features.mappings.propose_overlay import propose
from medmost.mapping import load_mappings
from medmost.mapping.drift.classify import Finding
from medmost.store.controls import drift
from medmost.store.history import events as event_log
from medmost.store.records import deliveries
from medmost.sync.engine.mapping_versions import approve, check_mapping_versions
from medmost.sync.guards.held_fields import record_finding, release_fields
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.memory.app import Town, town

POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}
COUNT = 60


def policies(here: Town, count: int = COUNT) -> list[str]:
    """Create policies in EMIAS and return their refs."""
    mapping = load_mappings()["policy"]
    numbers = [f"77564108341{number:05}" for number in range(count)]
    docs = [
        mapping.write(Side.EMIAS, {**POLICY, "policy_number": policy_number, "snils": None}, None)
        for policy_number in numbers
    ]
    return [here.emias.put("policy", doc) for doc in docs]


async def begun(here: Town, count: int = COUNT) -> list[str]:
    await check_mapping_versions(here.context, here.database)
    refs = policies(here, count)
    await here.settles()
    assert await here.states("policy") == {"level": count}
    return refs


def reshape(here: Town, change: Callable[[Doc], Any], only: list[str] | None = None) -> None:
    """Simulate an EMIAS release by applying `change` to the policies and saving new versions."""
    for ref in here.emias.refs("policy") if only is None else only:
        doc = here.emias.doc("policy", ref)
        change(doc)
        here.emias.put("policy", doc, ref)


def renamed(old: str, new: str) -> Callable[[Doc], None]:
    def change(doc: Doc) -> None:
        doc[new] = doc.pop(old)

    return change


async def held(here: Town) -> list[tuple[str, str, str]]:
    found = await here.database.read(drift.standing)
    return [(one.what, one.field, one.moved_to) for one in found if one.risk == "breaking"]


async def events(here: Town) -> list[tuple[str, str]]:
    found = await here.database.read(lambda tx: event_log.events_after(tx, 0))
    return [(event, code) for _, _, event, _, _, code in found]


def partner(here: Town, ref: str) -> Doc:
    """Return the Gosuslugi document of the policy that EMIAS stores under `ref`."""
    doc = here.emias.doc("policy", ref)
    number = next(doc[name] for name in ("policyNumber", "polisNumber", "omsNumber") if name in doc)
    docs = [here.gosuslugi.doc("policy", policy_ref) for policy_ref in here.gosuslugi.refs("policy")]
    return next(record for record in docs if record["Номер полиса"] == number)


async def test_renamed_key_holds_only_that_field(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(
            env,
            lambda doc: (renamed("policyNumber", "polisNumber")(doc), doc.update(phone="+79990000001")),
            refs[:1],
        )
        await env.settles()
        assert await held(env) == [("renamed", "policy_number", "polisNumber")]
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
        await env.settles()
        assert env.emias.doc("policy", refs[0])["phone"] == "+79990000002"
        assert "policyNumber" not in env.emias.doc("policy", refs[0])
        assert env.emias.doc("policy", refs[0])["polisNumber"] == "7756410834100000"


@pytest.mark.parametrize("how", ["renamed", "lost"])
async def test_drift_clears_nothing_in_other_system(tmp_path: Path, how: str) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        before = [partner(env, ref)["Электронная почта"] for ref in refs]
        sent = len(env.gosuslugi.written())
        reshape(env, renamed("email", "contact") if how == "renamed" else lambda doc: doc.pop("email"))
        await env.settles()
        assert [partner(env, ref)["Электронная почта"] for ref in refs] == before
        assert len(env.gosuslugi.written()) == sent
        assert await held(env) == [(how, "email", "contact" if how == "renamed" else "")]


async def test_one_cleared_field_is_not_drift(tmp_path: Path) -> None:
    """The first cleared value waits for another record that has the field. Later ones do not wait."""
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, lambda doc: doc.pop("email"), refs[:1])
        await env.settles()
        assert await held(env) == []
        assert partner(env, refs[0])["Электронная почта"]
        reshape(env, lambda doc: doc.update(phone="+79990000001"), refs[1:2])
        await env.settles()
        assert not partner(env, refs[0])["Электронная почта"]
        reshape(env, lambda doc: doc.pop("email"), refs[2:3])
        await env.settles()
        assert not partner(env, refs[2])["Электронная почта"]
        assert await held(env) == []
        assert await env.states("policy") == {"level": COUNT}


@pytest.mark.parametrize("restarts", [False, True])
async def test_losses_in_single_records_clear_nothing(tmp_path: Path, restarts: bool) -> None:
    """Drop the field from one record at a time, as with webhooks, optionally with a restart."""
    async with town(tmp_path) as env:
        refs = await begun(env)
        before = partner(env, refs[0])["Электронная почта"]
        reshape(env, lambda doc: (doc.pop("email"), doc.update(phone="+79990000001")), refs[:1])
        await env.settles()
        assert partner(env, refs[0])["Телефон"] == "+7(999)0000001"
        systems = env.systems
        if not restarts:
            await _lose_two_more(env, refs, before)
    if restarts:
        async with town(tmp_path, systems=systems) as env:
            await check_mapping_versions(env.context, env.database)
            await _lose_two_more(env, refs, before)


async def _lose_two_more(here: Town, refs: list[str], before: str) -> None:
    for ref in refs[1:3]:
        assert await held(here) == []
        reshape(here, lambda doc: doc.pop("email"), [ref])
        await here.settles()
        assert [partner(here, policy_ref)["Электронная почта"] for policy_ref in refs[:3]] == [before] * 3
    assert await held(here) == [("lost", "email", "")]
    assert [event for event in await events(here) if event[0] == "drift"] == [("drift", "MM-DRIFT-LOST")]
    reshape(here, lambda doc: doc.update(email=doc.get("email", before)))
    await here.settles()
    assert await held(here) == []
    assert [partner(here, policy_ref)["Электронная почта"] for policy_ref in refs] == [before] * COUNT
    assert await here.states("policy") == {"level": COUNT}


async def test_field_cleared_by_medmost_is_not_suspect(tmp_path: Path) -> None:
    """A value cleared in Gosuslugi is cleared in EMIAS, and the result is not treated as drift."""
    async with town(tmp_path) as env:
        refs = await begun(env)
        other, next_, *_ = env.gosuslugi.refs("policy")
        env.gosuslugi.edit("policy", other, **{"Электронная почта": None})
        await env.settles()
        env.gosuslugi.edit("policy", next_, Телефон="+7(999)0000002")
        await env.settles()
        empty = [ref for ref in refs if not env.emias.doc("policy", ref).get("email")]
        assert len(empty) == 1
        assert not env.gosuslugi.doc("policy", other).get("Электронная почта")
        env.emias.edit("policy", empty[0], phone="+79990000003")
        await env.settles()
        assert not env.gosuslugi.doc("policy", other).get("Электронная почта")
        assert await env.states("policy") == {"level": COUNT}


async def test_new_records_without_optional_field_are_not_drift(tmp_path: Path) -> None:
    """A full page of new records omits an optional field, and nothing is held."""
    async with town(tmp_path) as env:
        await begun(env)
        mapping = env.context.mappings["policy"]
        for number in range(20):
            fields = {**POLICY, "policy_number": f"77564108342{number:05}", "snils": None, "email": None}
            env.emias.put("policy", mapping.write(Side.EMIAS, fields, None))
        await env.settles()
        assert await held(env) == []
        assert await env.states("policy") == {"level": COUNT + 20}
        assert len(env.gosuslugi.refs("policy")) == COUNT + 20


async def test_new_field_is_safe_and_untouched(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, lambda doc: doc.update(eHealthScore=7))
        await env.settles()
        assert await held(env) == []
        (found,) = await env.database.read(drift.standing)
        assert (found.what, found.risk, found.at) == ("new", "safe", "eHealthScore")
        assert env.emias.doc("policy", refs[0])["eHealthScore"] == 7
        assert not [event for event in await events(env) if event[0] == "drift"]


async def test_changed_date_format_yields_proposed_patch(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        await begun(env)
        reshape(env, lambda doc: doc.update(birthDate="15.03.1985"))
        await env.settles()
        assert await held(env) == [("format", "birth_date", "")]
        assert await env.states("policy") == {"level": COUNT}
        (found,) = await env.database.read(drift.standing)
        finding = Finding(
            what="format",
            risk="breaking",
            field="birth_date",
            at=found.at,
            formats=(found.formats.split(",")[0],),
        )
        patch = propose(env.context.mappings["policy"].rule, [(Side.EMIAS, finding)]) or ""
        assert "as: date DD.MM.YYYY" in patch


async def test_field_with_changed_type_is_held_immediately(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, lambda doc: doc.update(phone=["+79990000000"], email="new@example.ru"), refs[:1])
        await env.settles()
        assert await held(env) == [("retyped", "phone", "")]
        assert partner(env, refs[0])["Электронная почта"] == "new@example.ru"
        assert partner(env, refs[0])["Телефон"] == "+7(910)2206415"


async def test_single_malformed_record_raises_no_drift_alert(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, lambda doc: doc.update(phone=["+79990000000"]), refs[:1])
        reshape(env, lambda doc: doc.update(email="new@example.ru"), refs[1:])
        await env.settles()
        assert await held(env) == []
        assert not [event for event in await events(env) if event[0].startswith("drift")]
        assert await env.states("policy") == {"level": COUNT - 1, "invalid": 1}


async def test_field_moved_into_nested_object_is_held(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, lambda doc: doc.update(phone={"number": doc["phone"]}, email="new@example.ru"), refs[:5])
        await env.settles()
        assert [finding[:2] for finding in await held(env)] in ([("renamed", "phone")], [("format", "phone")])
        assert [partner(env, ref)["Электронная почта"] for ref in refs[:5]] == ["new@example.ru"] * 5
        assert [partner(env, ref)["Телефон"] for ref in refs[:5]] == ["+7(910)2206415"] * 5


async def test_unknown_codes_are_listed(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, lambda doc: doc.update(policyType="9"), refs[:2])
        await env.settles()
        assert await env.states("policy") == {"level": COUNT - 2, "invalid": 2}
        (code,) = await env.database.read(drift.unknown_codes)
        assert (code.field, code.code) == ("policy_type", "9")
        reshape(env, lambda doc: doc.update(policyType="9"), refs[2:10])
        await env.settles()
        assert await held(env) == [("code", "policy_type", "")]
        assert await env.states("policy") == {"level": COUNT}


async def test_known_alias_is_held_after_several_records(tmp_path: Path) -> None:
    """`omsNumber` is readable as an alias, but records created by medmost would use the old name."""
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, renamed("policyNumber", "omsNumber"), refs[:2])
        await env.settles()
        assert await held(env) == []
        reshape(env, renamed("policyNumber", "omsNumber"), refs[2:8])
        await env.settles()
        assert await held(env) == [("renamed", "policy_number", "omsNumber")]
        assert await env.states("policy") == {"level": COUNT}


async def test_creates_wait_for_the_patch(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, renamed("policyNumber", "polisNumber"), refs[:1])
        await env.settles()
        fields = {**POLICY, "policy_number": "7756410834199999", "snils": None}
        env.gosuslugi.put("policy", env.context.mappings["policy"].write(Side.GOSUSLUGI, fields, None))
        await env.settles()
        assert len(env.emias.refs("policy")) == COUNT
        assert await env.states("policy") == {"level": COUNT, "behind": 1}


async def patched(here: Town, folder: Path) -> Path:
    """Write the patch proposed for the only breaking finding and return the overlay directory."""
    (found,) = [finding for finding in await here.database.read(drift.standing) if finding.risk == "breaking"]
    finding = Finding(what="renamed", risk="breaking", field=found.field, at=found.at, to=found.moved_to)
    patch = propose(here.context.mappings["policy"].rule, [(Side.EMIAS, finding)])
    assert patch is not None
    overlay = folder / "kinds"
    overlay.mkdir()
    (overlay / "policy.yaml").write_text(patch)
    return overlay


async def test_patched_name_requires_no_reread(tmp_path: Path) -> None:
    """Records with the new name were remapped by the patch, so a later change does not reread them."""
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, renamed("policyNumber", "omsNumber"), refs[:6])
        await env.settles()
        overlay, systems = await patched(env, tmp_path), env.systems
    async with town(tmp_path, overlay=overlay, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
        await env.database.write(lambda tx: approve(tx, env.context, ["policy"], "ivanov"))
        reshape(env, lambda doc: doc.update(phone="+79990000003"), refs[:1])
        await env.engine.pollers[Side.EMIAS].poll_once("policy")
        assert await env.states("policy") == {"level": COUNT - 1, "behind": 1}
        assert (await env.database.read(deliveries.pending))["due"] == 1


@pytest.mark.parametrize("name", ["polisNumber", "omsNumber"])
async def test_patch_restores_synchronization(tmp_path: Path, name: str) -> None:
    """Rename a field, restart with the proposed patch and approve it. No data may be lost."""
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, renamed("policyNumber", name))
        reshape(env, lambda doc: doc.update(phone="+79990000001"), refs[:3])
        await env.settles()
        fields = {**POLICY, "policy_number": "7756410834199999", "snils": None}
        env.gosuslugi.put("policy", env.context.mappings["policy"].write(Side.GOSUSLUGI, fields, None))
        await env.settles()
        overlay, systems = await patched(env, tmp_path), env.systems
    async with town(tmp_path, overlay=overlay, systems=systems) as env:
        assert await check_mapping_versions(env.context, env.database) == ["policy"]
        assert await held(env) == []
        assert ("drift-ok", "MM-DRIFT-RENAMED") in await events(env)
        await env.database.write(lambda tx: approve(tx, env.context, ["policy"], "ivanov"))
        await env.database.write(lambda tx: tx.execute("UPDATE delivery SET not_before = 0"))
        await env.settles()
        assert await env.states("policy") == {"level": COUNT + 1}
        created = env.emias.doc("policy", env.emias.refs("policy")[-1])
        assert (created[name], "policyNumber" in created) == ("7756410834199999", False)
        reshape(env, lambda doc: doc.update(phone="+79990000003"), refs[:1])
        await env.settles()
        assert partner(env, refs[0])["Телефон"] == "+7(999)0000003"


async def test_hold_survives_a_restart(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, renamed("email", "contact"), refs[:1])
        await env.settles()
        systems = env.systems
    async with town(tmp_path, systems=systems) as env:
        await check_mapping_versions(env.context, env.database)
        reshape(env, renamed("email", "contact"), refs[1:5])
        await env.settles()
        assert all(partner(env, ref)["Электронная почта"] for ref in refs)


async def test_rolled_back_finding_is_recorded_again(tmp_path: Path) -> None:
    """Roll back the unit of work after it has held the field in memory."""
    async with town(tmp_path) as env:
        await begun(env, 2)
        finding = Finding(what="missing", risk="breaking", field="phone", at="phone")

        def find(tx: Any, then: Exception | None = None) -> None:
            work = UnitOfWork(tx, env.context, "test")
            record_finding(work, (Side.EMIAS, "policy"), finding)
            work.commit()
            if then is not None:
                raise then

        with pytest.raises(RuntimeError):
            await env.database.write(lambda tx: find(tx, RuntimeError("the disk")))
        await env.database.write(find)
        await env.database.write(find)
        assert await held(env) == [("missing", "phone", "")]
        assert [event for event, _ in await events(env)].count("drift") == 1


async def test_hold_ends_when_field_returns(tmp_path: Path) -> None:
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, renamed("email", "contact"), refs[:3])
        await env.settles()
        reshape(env, renamed("contact", "email"), refs[:3])
        await env.settles()
        assert await held(env) == []
        reshape(env, lambda doc: doc.update(email="new@example.ru"), refs[:1])
        await env.settles()
        assert await env.states("policy") == {"level": COUNT}
        assert partner(env, refs[0])["Электронная почта"] == "new@example.ru"


async def test_operator_can_end_hold(tmp_path: Path) -> None:
    """Records ingested during the hold are read again before anything is sent."""
    async with town(tmp_path) as env:
        refs = await begun(env)
        reshape(env, renamed("email", "contact"), refs[:1])
        await env.settles()
        doc = env.emias.doc("policy", refs[0])
        doc["email"] = doc.pop("contact")
        env.emias._of("policy")[refs[0]].doc = doc  # roll back without a new version

        def close(tx: Any) -> None:
            work = UnitOfWork(tx, env.context, "drift.end")
            release_fields(
                work, [finding for finding in drift.standing(tx) if finding.risk == "breaking"], "ivanov"
            )
            work.commit()

        await env.database.write(close)
        assert await env.states("policy") == {"level": COUNT - 1, "behind": 1}
        await env.settles()
        assert await env.states("policy") == {"level": COUNT}
        assert partner(env, refs[0])["Электронная почта"]
