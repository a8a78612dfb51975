"""Tests for fields that a system omits after a write, and for changes deferred until a hold ends."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.record import Doc, Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import repair
from medmost.mapping import load_mappings
from medmost.mapping.drift.classify import SchemaChange
from medmost.sync.drift.held_fields import record_finding
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.contract import Write
from medmost.systems.error_mapping import local_limit_error
from support.console.conflicts import listed_conflicts
from support.memory.app import MemoryEnv
from support.memory.drift import (
    POLICY,
    altered_responses,
    create_policies,
    create_policy,
    end_holds,
    ended,
    gosuslugi_ref_for,
    held_fields,
    partner,
    policy_env,
    reshape,
)

pytestmark = pytest.mark.slow


def hide_field(field: str) -> Callable[[Doc], Any]:
    return lambda doc: doc.pop(field, None)


def one_without_email(env: MemoryEnv) -> None:
    """Add a policy without an email, so that a missing email normally means that a user cleared it."""
    ref = create_policy(env, "7756410834190001")
    doc = env.emias.doc("policy", ref)
    del doc["email"]
    env.emias._of("policy")[ref].doc = doc


async def test_field_omitted_after_write_clears_nothing(tmp_path: Path) -> None:
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        one_without_email(env)
        await env.synchronize()
        before = [partner(env, ref)["Электронная почта"] for ref in refs]
        with altered_responses(env.emias, hide_field("email")):
            for ref in refs[:2]:
                env.gosuslugi.edit("policy", gosuslugi_ref_for(env, ref), Телефон="+7(999)0000001")
                await env.synchronize()
            assert [partner(env, ref)["Электронная почта"] for ref in refs] == before
            env.gosuslugi.edit("policy", gosuslugi_ref_for(env, refs[2]), Телефон="+7(999)0000001")
            await env.synchronize()
            assert await held_fields(env) == [("lost", "email", "")]
        await ended(env)
        env.gosuslugi.edit("policy", gosuslugi_ref_for(env, refs[0]), Телефон="+7(999)0000002")
        await env.synchronize()
        assert env.emias.doc("policy", refs[0])["email"], "the write used a body without the field"
        assert [partner(env, ref)["Электронная почта"] for ref in refs] == before


async def test_renamed_field_is_held_from_first_write(tmp_path: Path) -> None:
    """Only newly saved records use the new name, so the others do not prove that a value was cleared."""

    def renames(doc: Doc) -> None:
        if doc.get("phone") == "+79990000001":
            doc["mailbox"] = doc.pop("email")

    async with policy_env(tmp_path) as env:
        refs = await create_policies(env, 3)
        before = partner(env, refs[0])["Электронная почта"]
        with altered_responses(env.emias, renames):
            env.gosuslugi.edit("policy", gosuslugi_ref_for(env, refs[0]), Телефон="+7(999)0000001")
            await env.synchronize()
            assert await held_fields(env) == [("renamed", "email", "mailbox")]
            env.emias.edit("policy", refs[1], phone="+79990000002")
            await env.synchronize()
            assert partner(env, refs[0])["Электронная почта"] == before


async def test_value_dropped_before_hold_is_written_after_it(tmp_path: Path) -> None:
    """A record that medmost creates is the first affected, and EMIAS drops the field on both attempts."""
    number = "7756410834190001"

    def drops(doc: Doc) -> None:
        if doc["policyNumber"] == number:
            doc.pop("phone", None)

    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        fields = {**POLICY, "policy_number": number, "snils": None}
        with altered_responses(env.emias, drops):
            env.gosuslugi.put("policy", load_mappings()["policy"].write(Side.GOSUSLUGI, fields, None))
            await env.synchronize()
            (created_ref,) = set(env.emias.refs("policy")) - set(refs)
            for ref in refs[:2]:  # these have the field, which triggers another write
                env.emias.edit("policy", ref, email="anna@post.example")
                await env.synchronize()
            env.emias._of("policy")[created_ref].doc.pop("phone")
            reshape(env, hide_field("phone"), refs)
            await env.synchronize()
            assert ("lost", "phone", "") in await held_fields(env)
        await ended(env)
        assert env.emias.doc("policy", created_ref)["phone"] == fields["phone"]


async def test_change_pending_before_hold_is_delivered_after_it(tmp_path: Path) -> None:
    """A Gosuslugi change is ingested but not yet delivered when EMIAS stops returning the field."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        env.gosuslugi.edit("policy", gosuslugi_ref_for(env, refs[0]), Телефон="+7(999)0000001")
        await env.engine.poll_once()

        def lose(tx: Any) -> None:
            work = UnitOfWork(tx, env.context, "test")
            record_finding(
                work,
                (Side.EMIAS, "policy"),
                SchemaChange(what="lost", risk="breaking", field="phone", at="phone"),
            )
            work.save()

        await env.database.write(lose)
        await env.synchronize()
        assert env.emias.doc("policy", refs[0])["phone"] != "+79990000001"
        await ended(env)
        assert env.emias.doc("policy", refs[0])["phone"] == "+79990000001"


async def test_change_is_delivered_after_holds_on_both_systems_end(tmp_path: Path) -> None:
    """A user edits a field in Gosuslugi while it is held for EMIAS, and then Gosuslugi drops it too."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        with altered_responses(env.emias, hide_field("phone")):
            reshape(env, hide_field("phone"), refs[1:4])
            await env.synchronize()
        env.gosuslugi.edit("policy", gosuslugi_ref_for(env, refs[0]), Телефон="+7(999)0000001")
        await env.synchronize()
        for ref in refs[4:7]:
            env.gosuslugi.edit("policy", gosuslugi_ref_for(env, ref), Телефон=None)
        await env.synchronize()
        assert [finding[:2] for finding in await held_fields(env)] == [("lost", "phone"), ("lost", "phone")]
        assert env.emias.doc("policy", refs[0])["phone"] != "+79990000001"
        await ended(env)
        assert env.emias.doc("policy", refs[0])["phone"] == "+79990000001"


@pytest.mark.parametrize(
    ("emias_name", "gosuslugi_name", "decided"),
    [("phone", "Телефон", True), ("secondName", "Отчество", False)],
)
async def test_field_still_empty_after_hold_is_merged_again(
    tmp_path: Path, emias_name: str, gosuslugi_name: str, decided: bool
) -> None:
    """Gosuslugi owns the phone, so it is restored in EMIAS. The patronymic becomes a conflict."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        before = partner(env, refs[0])[gosuslugi_name]
        reshape(env, lambda doc: doc.update({"was": doc.pop(emias_name)}), refs[:3])
        await env.synchronize()
        assert len(await held_fields(env)) == 1
        await ended(env)
        open_conflicts = await env.database.read(lambda tx: listed_conflicts(tx, env.context.cipher, "open"))
        assert [partner(env, ref)[gosuslugi_name] for ref in refs[:3]] == [before] * 3
        assert (emias_name in env.emias.doc("policy", refs[0])) is decided
        assert bool(open_conflicts) is not decided


async def test_repair_recovers_omitted_field(tmp_path: Path) -> None:
    """A record created while EMIAS omitted the field keeps its version, so only an audit detects it."""
    async with policy_env(tmp_path) as env:
        await create_policies(env)
        one_without_email(env)
        await env.synchronize()
        with altered_responses(env.emias, hide_field("email")):
            ref = create_policy(env, "7756410834190002")
            await env.synchronize()
        assert not partner(env, ref).get("Электронная почта")
        report = await audit(env.context, env.database, env.systems, ["policy"], lambda *_: None)
        assert [finding.fields for finding in report.findings] == [["email"]]
        await repair(env.context, env.database, env.systems, report.findings)
        await env.synchronize()
        assert partner(env, ref)["Электронная почта"] == env.emias.doc("policy", ref)["email"]


async def test_hold_ends_while_write_is_in_flight(tmp_path: Path) -> None:
    """The write is never sent, but the values that EMIAS omitted are still read and delivered."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        send = env.emias.write

        async def write(_: Write) -> Any:
            env.emias.write = send  # type: ignore[method-assign]
            await end_holds(env)
            raise local_limit_error(Side.EMIAS)

        with altered_responses(env.emias, hide_field("phone")):
            for ref in refs[:4]:
                env.emias.edit("policy", ref, phone="+79990000001")
            await env.synchronize()
            assert [finding[:2] for finding in await held_fields(env)] == [("lost", "phone")]
            env.gosuslugi.edit(
                "policy", gosuslugi_ref_for(env, refs[0]), **{"Электронная почта": "new@post.example"}
            )
            await env.engine.poll_once()
            env.emias.write = write  # type: ignore[method-assign]
            await env.engine.deliverers[Side.EMIAS]._commit_and_dispatch()
            await env.engine.deliverers[Side.EMIAS].drain()
        await env.synchronize()
        await env.engine.run_until_idle()
        await env.synchronize()
        assert env.emias.doc("policy", refs[0])["phone"] == "+79990000001"
        assert [partner(env, ref)["Телефон"] for ref in refs[:4]] == ["+7(999)0000001"] * 4
        assert partner(env, refs[0])["Электронная почта"] == env.emias.doc("policy", refs[0])["email"]


async def test_new_record_is_reread_when_field_returns(tmp_path: Path) -> None:
    """The record was ingested without the field and keeps its version, but its copy gets the value."""
    async with policy_env(tmp_path) as env:
        refs = await create_policies(env)
        with altered_responses(env.emias, hide_field("phone")):
            for ref in refs[:4]:
                env.emias.edit("policy", ref, email="new@post.example")
            await env.synchronize()
            assert [finding[:2] for finding in await held_fields(env)] == [("lost", "phone")]
            ref = create_policy(env, "7756410834190002")
            await env.engine.poll_once()
        await ended(env)
        await env.engine.run_until_idle()
        expected_doc = load_mappings()["policy"].write(Side.GOSUSLUGI, POLICY, None)
        assert partner(env, ref)["Телефон"] == expected_doc["Телефон"]
        assert await held_fields(env) == []


@pytest.mark.parametrize("is_polled_first", [False, True])
@pytest.mark.parametrize("cause", ["version conflict", "dropped value"])
async def test_first_values_hold_a_field_only_if_their_writes_were_applied(
    tmp_path: Path, cause: str, is_polled_first: bool
) -> None:
    """Three citizens add an email address, and each card gets a new version without it."""
    async with policy_env(tmp_path) as env:
        refs = (await create_policies(env))[:3]
        for ref in refs:
            env.emias.edit("policy", ref, email=None)
            env.gosuslugi.edit("policy", gosuslugi_ref_for(env, ref), **{"Электронная почта": None})
            await env.synchronize()
            await env.engine.poll_once()
        send = env.emias.write
        unsaved = set(refs)

        async def write(request: Write) -> Any:
            response = None
            if cause == "dropped value":
                request.doc.pop("email", None)
                response = await send(request)
            elif request.ref in unsaved:
                unsaved.remove(request.ref)
                env.emias.edit("policy", request.ref, insurerName="СМО 2")
            if is_polled_first:
                await env.engine.pollers[Side.EMIAS].poll_to_end("policy")
            return response or await send(request)

        env.emias.write = write  # type: ignore[method-assign]  # same signature
        for ref in refs:
            env.gosuslugi.edit(
                "policy", gosuslugi_ref_for(env, ref), **{"Электронная почта": "a@post.example"}
            )
        await env.synchronize()
        emails = [env.emias.doc("policy", ref).get("email") for ref in refs]
        if cause == "version conflict":
            assert (await held_fields(env), emails, unsaved) == ([], ["a@post.example"] * 3, set())
        else:
            assert await held_fields(env) == [("lost", "email", "")]
        assert [partner(env, ref)["Электронная почта"] for ref in refs] == ["a@post.example"] * 3
