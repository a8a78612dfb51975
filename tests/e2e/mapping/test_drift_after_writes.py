"""Tests for fields that a system omits after a write, and for changes deferred until a hold ends."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from e2e.mapping.test_drift import POLICY, begun, held, partner, reshape
from medmost.domain.record import Doc, Observation, Side
from medmost.features.runs.audit.compare import audit
from medmost.features.runs.audit.repair import repair
from medmost.mapping import load_mappings
from medmost.mapping.drift.classify import Finding
from medmost.store.controls import drift
from medmost.sync.guards.held_fields import record_finding, release_fields
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.contract import Write
from medmost.systems.error_mapping import crowded
from support.console.conflicts import listed_conflicts
from support.memory.app import Town, town
from support.memory.systems import MemorySystem


@contextmanager
def shows(system: MemorySystem, change: Callable[[Doc], Any]) -> Iterator[None]:
    """Temporarily apply `change` to the records that the system returns, but not to stored ones."""
    usual = system._shown

    def shown(kind: str, stored: Any) -> Observation:
        told = usual(kind, stored)
        if told.doc is not None:
            change(told.doc)
        return told

    system._shown = shown  # type: ignore[method-assign]  # the release of a day
    yield
    system._shown = usual  # type: ignore[method-assign]  # and it is taken back


def hides(field: str) -> Callable[[Doc], Any]:
    return lambda doc: doc.pop(field, None)


def newcomer(here: Town, number: str) -> str:
    """Create another policy in EMIAS and return its ref."""
    doc = load_mappings()["policy"].write(
        Side.EMIAS, {**POLICY, "policy_number": number, "snils": None}, None
    )
    return here.emias.put("policy", doc)


def one_without_email(here: Town) -> None:
    """Add a policy without an email, so that a missing email normally means that a user cleared it."""
    ref = newcomer(here, "7756410834190001")
    doc = here.emias.doc("policy", ref)
    del doc["email"]
    here.emias._of("policy")[ref].doc = doc


async def let_go(here: Town) -> None:
    """End all holds as an operator."""

    def close(tx: Any) -> None:
        work = UnitOfWork(tx, here.context, "drift.end")
        release_fields(work, [one for one in drift.standing(tx) if one.risk == "breaking"], "ivanov")
        work.commit()

    await here.database.write(close)


async def ended(here: Town) -> None:
    """End all holds and process the resulting reads."""
    await let_go(here)
    await here.settles()


def of(here: Town, ref: str) -> str:
    """Return the Gosuslugi ref of the policy that EMIAS stores under `ref`."""
    return next(
        one
        for one in here.gosuslugi.refs("policy")
        if here.gosuslugi.doc("policy", one) == partner(here, ref)
    )


async def test_field_omitted_after_write_clears_nothing(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await begun(here)
        one_without_email(here)
        await here.settles()
        before = [partner(here, ref)["Электронная почта"] for ref in refs]
        with shows(here.emias, hides("email")):
            for ref in refs[:2]:
                here.gosuslugi.edit("policy", of(here, ref), Телефон="+7(999)0000001")
                await here.settles()
            assert [partner(here, ref)["Электронная почта"] for ref in refs] == before
            here.gosuslugi.edit("policy", of(here, refs[2]), Телефон="+7(999)0000001")
            await here.settles()
            assert await held(here) == [("lost", "email", "")]
        await ended(here)
        here.gosuslugi.edit("policy", of(here, refs[0]), Телефон="+7(999)0000002")
        await here.settles()
        assert here.emias.doc("policy", refs[0])["email"], "the write used a body without the field"
        assert [partner(here, ref)["Электронная почта"] for ref in refs] == before


async def test_renamed_field_is_held_from_first_write(tmp_path: Path) -> None:
    """Only newly saved records use the new name, so the others do not prove that a value was cleared."""

    def renames(doc: Doc) -> None:
        if doc.get("phone") == "+79990000001":
            doc["mailbox"] = doc.pop("email")

    async with town(tmp_path) as here:
        refs = await begun(here, 3)
        before = partner(here, refs[0])["Электронная почта"]
        with shows(here.emias, renames):
            here.gosuslugi.edit("policy", of(here, refs[0]), Телефон="+7(999)0000001")
            await here.settles()
            assert await held(here) == [("renamed", "email", "mailbox")]
            here.emias.edit("policy", refs[1], phone="+79990000002")
            await here.settles()
            assert partner(here, refs[0])["Электронная почта"] == before


async def test_value_dropped_before_hold_is_written_after_it(tmp_path: Path) -> None:
    """A record that medmost creates is the first affected, and EMIAS drops the field on both attempts."""
    number = "7756410834190001"

    def drops(doc: Doc) -> None:
        if doc["policyNumber"] == number:
            doc.pop("phone", None)

    async with town(tmp_path) as here:
        refs = await begun(here)
        fields = {**POLICY, "policy_number": number, "snils": None}
        with shows(here.emias, drops):
            here.gosuslugi.put("policy", load_mappings()["policy"].write(Side.GOSUSLUGI, fields, None))
            await here.settles()
            (made,) = set(here.emias.refs("policy")) - set(refs)
            for ref in refs[:2]:  # these have the field, which triggers another write
                here.emias.edit("policy", ref, email="anna@post.example")
                await here.settles()
            here.emias._of("policy")[made].doc.pop("phone")
            reshape(here, hides("phone"), refs[:4])
            await here.settles()
            assert ("lost", "phone", "") in await held(here)
        await ended(here)
        assert here.emias.doc("policy", made)["phone"] == fields["phone"]


async def test_change_pending_before_hold_is_delivered_after_it(tmp_path: Path) -> None:
    """A Gosuslugi change is ingested but not yet delivered when EMIAS stops returning the field."""
    async with town(tmp_path) as here:
        refs = await begun(here)
        here.gosuslugi.edit("policy", of(here, refs[0]), Телефон="+7(999)0000001")
        await here.engine.poll_once()

        def lose(tx: Any) -> None:
            work = UnitOfWork(tx, here.context, "test")
            record_finding(
                work, (Side.EMIAS, "policy"), Finding(what="lost", risk="breaking", field="phone", at="phone")
            )
            work.commit()

        await here.database.write(lose)
        await here.settles()
        assert here.emias.doc("policy", refs[0])["phone"] != "+79990000001"
        await ended(here)
        assert here.emias.doc("policy", refs[0])["phone"] == "+79990000001"


async def test_change_is_delivered_after_holds_on_both_systems_end(tmp_path: Path) -> None:
    """A user edits a field in Gosuslugi while it is held for EMIAS, and then Gosuslugi drops it too."""
    async with town(tmp_path) as here:
        refs = await begun(here)
        reshape(here, hides("phone"), refs[1:4])
        await here.settles()
        here.gosuslugi.edit("policy", of(here, refs[0]), Телефон="+7(999)0000001")
        await here.settles()
        for ref in refs[4:7]:
            here.gosuslugi.edit("policy", of(here, ref), Телефон=None)
        await here.settles()
        assert [one[:2] for one in await held(here)] == [("lost", "phone"), ("lost", "phone")]
        assert here.emias.doc("policy", refs[0])["phone"] != "+79990000001"
        await ended(here)
        assert here.emias.doc("policy", refs[0])["phone"] == "+79990000001"


@pytest.mark.parametrize(
    ("shown", "kept", "decided"), [("phone", "Телефон", True), ("secondName", "Отчество", False)]
)
async def test_field_still_empty_after_hold_is_merged_again(
    tmp_path: Path, shown: str, kept: str, decided: bool
) -> None:
    """Gosuslugi owns the phone, so it is restored in EMIAS. The patronymic becomes a conflict."""
    async with town(tmp_path) as here:
        refs = await begun(here)
        before = partner(here, refs[0])[kept]
        reshape(here, lambda doc: doc.update({"was": doc.pop(shown)}), refs[:3])
        await here.settles()
        assert len(await held(here)) == 1
        await ended(here)
        found = await here.database.read(lambda tx: listed_conflicts(tx, here.context.cipher, "open"))
        assert [partner(here, ref)[kept] for ref in refs[:3]] == [before] * 3
        assert (shown in here.emias.doc("policy", refs[0])) is decided
        assert bool(found) is not decided


async def test_repair_recovers_omitted_field(tmp_path: Path) -> None:
    """A record created while EMIAS omitted the field keeps its version, so only an audit detects it."""
    async with town(tmp_path) as here:
        await begun(here)
        one_without_email(here)
        await here.settles()
        with shows(here.emias, hides("email")):
            ref = newcomer(here, "7756410834190002")
            await here.settles()
        assert not partner(here, ref).get("Электронная почта")
        report = await audit(here.context, here.database, here.systems, ["policy"], lambda *_: None)
        assert [one.fields for one in report.findings] == [["email"]]
        await repair(here.context, here.database, here.systems, report.findings)
        await here.settles()
        assert partner(here, ref)["Электронная почта"] == here.emias.doc("policy", ref)["email"]


async def test_hold_ends_while_write_is_in_flight(tmp_path: Path) -> None:
    """The write is never sent, but the values that EMIAS omitted are still read and delivered."""
    async with town(tmp_path) as here:
        refs = await begun(here)
        send = here.emias.write

        async def write(_: Write) -> Any:
            here.emias.write = send  # type: ignore[method-assign]
            await let_go(here)
            raise crowded(Side.EMIAS)

        with shows(here.emias, hides("phone")):
            for ref in refs[:4]:
                here.emias.edit("policy", ref, phone="+79990000001")
            await here.settles()
            assert [one[:2] for one in await held(here)] == [("lost", "phone")]
            here.gosuslugi.edit("policy", of(here, refs[0]), **{"Электронная почта": "new@post.example"})
            await here.engine.poll_once()
            here.emias.write = write  # type: ignore[method-assign]
            await here.engine.deliverers[Side.EMIAS]._commit_and_dispatch()
            await here.engine.deliverers[Side.EMIAS].drain()
        await here.settles()
        await here.engine.run_until_idle()
        await here.settles()
        assert here.emias.doc("policy", refs[0])["phone"] == "+79990000001"
        assert [partner(here, ref)["Телефон"] for ref in refs[:4]] == ["+7(999)0000001"] * 4
        assert partner(here, refs[0])["Электронная почта"] == here.emias.doc("policy", refs[0])["email"]


async def test_new_record_is_reread_when_field_returns(tmp_path: Path) -> None:
    """The record was ingested without the field and keeps its version, but its copy gets the value."""
    async with town(tmp_path) as here:
        refs = await begun(here)
        with shows(here.emias, hides("phone")):
            for ref in refs[:4]:
                here.emias.edit("policy", ref, email="new@post.example")
            await here.settles()
            assert [one[:2] for one in await held(here)] == [("lost", "phone")]
            ref = newcomer(here, "7756410834190002")
            await here.engine.poll_once()
        await ended(here)
        await here.engine.run_until_idle()
        wanted = load_mappings()["policy"].write(Side.GOSUSLUGI, POLICY, None)
        assert partner(here, ref)["Телефон"] == wanted["Телефон"]
        assert await held(here) == []
