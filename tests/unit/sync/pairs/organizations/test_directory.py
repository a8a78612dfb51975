"""A clinic that was closed or removed does not block its history."""

from pathlib import Path

import pytest

from medmost.domain.record import UNKNOWN_PARENT, Problem, Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.mapping import formats
from medmost.store import settings
from medmost.store.records import pairs
from medmost.store.schema.upgrade import UPGRADED_FROM
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.remapping.end_dates import apply_end_dates
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.patients import ANNA, document, records, register_patients, result

BRANCH = "1.2.643.5.1.13.13.12.2.77.1"
UNUSED = "1.2.643.5.1.13.13.12.2.77.2"
UNLINKED = "7799000000000017"


def organization(oid: str) -> dict:
    return document("organization", Side.EMIAS, oid=oid, parent_oid=None)


async def clinics(env: MemoryEnv) -> dict[str, bool]:
    await env.synchronize()
    return {fields["oid"]: fields["active"] for fields in records(env, Side.GOSUSLUGI, "organization")}


async def test_referenced_organization_stays_inactive_until_it_returns(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        refs = [env.emias.put("organization", organization(oid)) for oid in (BRANCH, UNUSED)]
        env.emias.put("result", result(UNLINKED, "r", organization_oid=BRANCH))
        assert await clinics(env) == {BRANCH: True, UNUSED: True}
        for ref in refs:
            env.emias.remove("organization", ref)
        assert await clinics(env) == {BRANCH: False}
        assert (await env.states("organization"))["level"] == 1
        report = await audit(
            env.context, env.database, env.systems, ["organization"], lambda *_: None, pauses=[0]
        )
        assert report.findings == []
        env.emias.put("organization", organization(BRANCH))
        assert await clinics(env) == {BRANCH: True}
        assert len(env.gosuslugi.refs("organization")) == 1


@pytest.mark.parametrize(("release", "remaining"), [("0.4.0", {UNUSED: False}), ("0.6.0", {})])
async def test_upgrade_keeps_unused_organizations_only_if_references_are_unknown(
    tmp_path: Path, release: str, remaining: dict[str, bool]
) -> None:
    async with memory_env(tmp_path) as env:
        await env.database.write(lambda tx: settings.set_setting(tx, UPGRADED_FROM, release))
        ref = env.emias.put("organization", organization(UNUSED))
        assert await clinics(env) == {UNUSED: True}
        env.emias.remove("organization", ref)
        assert await clinics(env) == remaining


async def test_correction_drops_a_reference_that_gosuslugi_no_longer_knows(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        ref = env.emias.put("result", result(ANNA, "r", organization_oid=BRANCH))
        await env.synchronize()
        env.emias.edit("result", ref, title="Исправлено")
        await env.engine.poll_once()

        def omit_as_after_a_rejection(tx) -> None:
            work = UnitOfWork(tx, env.context, "test")
            work.load(ids := pairs.ids_in_states(tx, ["result"], ["behind"], 1))
            work.rows[ids[0]].pair.emias.gaps += (Problem("organization_oid", UNKNOWN_PARENT, ""),)
            replan(work, work.rows[ids[0]])
            finish(work)

        await env.database.write(omit_as_after_a_rejection)
        await env.synchronize()
        (copy,) = records(env, Side.GOSUSLUGI, "result")
        assert (copy["title"], copy["organization_oid"]) == ("Исправлено", None)
        assert await env.states("result") == {"level": 1}


async def test_organization_closes_on_its_date(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        monkeypatch.setattr(formats, "today", lambda: "2031-01-31")
        env.emias.put("organization", organization(BRANCH) | {"deleteDate": "2031-02-01"})
        assert await clinics(env) == {BRANCH: True}
        assert not await apply_end_dates(env.context, env.database)
        monkeypatch.setattr(formats, "today", lambda: "2031-02-01")
        clock.at += 86400
        assert await apply_end_dates(env.context, env.database)
        assert await clinics(env) == {BRANCH: False}


@pytest.mark.parametrize(
    ("other", "states"),
    [
        ("Иммуноглобулин антирабический", {"level": 2}),
        ("Ребинолин", {"level": 2}),
        ("Rabies immune globulin", {"level": 2}),
        ("Вакцина антирабическая", {"ambiguous": 1, "level": 1}),
    ],
)
async def test_immunoglobulin_is_not_a_duplicate_of_the_vaccine(tmp_path: Path, other: str, states) -> None:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        for name in ("КОКАВ", other):
            env.emias.put(
                "vaccination", document("vaccination", Side.EMIAS, policy_number=ANNA, vaccine=name)
            )
        await env.synchronize()
        assert await env.states("vaccination") == states


async def referenced_branch(env: MemoryEnv) -> str:
    ref = env.emias.put("organization", organization(BRANCH))
    env.emias.put("result", result(UNLINKED, "r", organization_oid=BRANCH))
    assert await clinics(env) == {BRANCH: True}
    return ref


@pytest.mark.parametrize("is_new_oid_named", [True, False])
async def test_former_oid_stays_inactive_until_it_returns(tmp_path: Path, is_new_oid_named: bool) -> None:
    async with memory_env(tmp_path) as env:
        ref = await referenced_branch(env)
        env.emias.edit("organization", ref, oid=UNUSED)
        assert await clinics(env) == {BRANCH: False, UNUSED: True}
        report = await audit(
            env.context, env.database, env.systems, ["organization"], lambda *_: None, pauses=[0]
        )
        assert (report.findings, await env.states("organization")) == ([], {"level": 2})
        if is_new_oid_named:
            env.emias.put("result", result(UNLINKED, "s", organization_oid=UNUSED))
            await env.synchronize()
        env.emias.edit("organization", ref, oid=BRANCH)
        assert await clinics(env) == {BRANCH: True} | ({UNUSED: False} if is_new_oid_named else {})
        assert (await env.states("organization")).keys() == {"level"}


async def test_oid_that_no_record_names_is_corrected_in_place(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        ref = env.emias.put("organization", organization(UNUSED))
        await env.synchronize()
        copies = env.gosuslugi.refs("organization")
        env.emias.edit("organization", ref, oid=BRANCH)
        assert (await clinics(env), env.gosuslugi.refs("organization")) == ({BRANCH: True}, copies)


async def test_former_oid_stays_if_a_record_names_it_before_the_write(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        ref = env.emias.put("organization", organization(BRANCH))
        await env.synchronize()
        env.emias.edit("organization", ref, oid=UNUSED)
        await env.engine.poll_once()
        env.emias.put("result", result(UNLINKED, "r", organization_oid=BRANCH))
        await env.synchronize()
        assert await clinics(env) == {BRANCH: False, UNUSED: True}


async def test_oid_that_was_edited_at_the_portal_is_restored(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await referenced_branch(env)
        env.emias.put("result", result(UNLINKED, "s", organization_oid=UNUSED))
        env.gosuslugi.edit("organization", env.gosuslugi.refs("organization")[0], OID=UNUSED)
        assert await clinics(env) == {BRANCH: True}


@pytest.mark.parametrize("change", ["swap", "merger"])
async def test_branch_takes_the_oid_of_another(tmp_path: Path, change: str) -> None:
    async with memory_env(tmp_path) as env:
        ref = await referenced_branch(env)
        other = env.emias.put("organization", organization(UNUSED))
        env.emias.put("result", result(UNLINKED, "s", organization_oid=UNUSED))
        await env.synchronize()
        env.emias.edit("organization", ref, oid=UNUSED)
        await env.synchronize()
        if change == "swap":
            env.emias.edit("organization", other, oid=BRANCH)
        else:
            env.emias.remove("organization", other)
        assert await clinics(env) == {BRANCH: change == "swap", UNUSED: True}
        assert await env.states("organization") == {"level": 2}
