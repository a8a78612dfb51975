"""Tests for audits on a complete application: findings, known differences and no false positives."""

import asyncio
import random
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Observation
from medmost.features.reconciliation.audit import compare
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.audit.repair import RepairSummary, plan, repair
from medmost.features.reconciliation.audit.schemas import AuditReport
from medmost.sync.engine.engine import PollInterval
from support.memory.app import MemoryEnv, memory_env
from support.memory.silent_edits import edit_without_version

pytestmark = pytest.mark.slow

MOSCOW = ZoneInfo("Europe/Moscow")
TODAY = datetime.now(MOSCOW).date()
NUMBER = "7756410834123459"
E_POLICY: dict[str, Any] = {
    "policyNumber": NUMBER,
    "policyType": "3",
    "lastName": "Мостова",
    "firstName": "Анна",
    "birthDate": "1980-02-29",
    "sex": "F",
    "phone": "+79102206415",
    "status": "ACTIVE",
}
CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"
E_VISIT: dict[str, Any] = {
    "policyNumber": NUMBER,
    "lpuOid": CLINIC,
    "doctor": {"snils": "11223344595"},
    "startTime": "2031-03-10T10:00:00+03:00",
    "status": "BOOKED",
    "source": "REGISTRY",
}
ACTIVE_KINDS = ("organization", "policy", "visit")
"""The kinds that `_simulate_activity` changes."""


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[MemoryEnv]:
    async with memory_env(tmp_path) as opened:
        yield opened


async def run_audit(env: MemoryEnv, *kinds: str, pauses: tuple[float, ...] = (0.0, 0.0, 0.0)) -> AuditReport:
    """Audit `kinds`, or by default the kinds that have records and the kinds that these refer to."""
    stored = {kind for kind in env.context.mappings for system in env.systems.values() if system.refs(kind)}
    needed = stored.union(*(env.context.kind(kind).parents.values() for kind in stored))
    selected = kinds or [kind for kind in env.context.mappings if kind in needed]
    assert selected
    return await audit(env.context, env.database, env.systems, selected, lambda *_: None, pauses=pauses)


async def add_synced_policy(env: MemoryEnv) -> tuple[str, str]:
    """Add and synchronize a policy. Return its Gosuslugi ID and its EMIAS ID."""
    emias_ref = env.emias.put("policy", E_POLICY)
    await env.synchronize()
    return env.gosuslugi.refs("policy")[0], emias_ref


# ---------------------------------------------------------------- generated data set
async def test_synchronized_data_set_is_healthy(env: MemoryEnv):
    world = env.populate(60, 7, TODAY)
    await env.link(*[citizen.policy_number for citizen in world.citizens if citizen.trusted])
    await env.synchronize(6)
    report = await run_audit(env)
    assert report.findings == []
    assert report.healthy
    for kind, counts in report.kinds.items():
        planted = [groups[env.context.kind(kind).collection] for groups in world.planted.values()]
        assert counts.foreign == sum(len(groups["foreign"]) for groups in planted), kind
        assert (
            counts.invalid
            == counts.known.get("invalid", 0)
            == sum(len(groups["invalid"]) for groups in planted)
        ), kind
        assert counts.known.get("conflict", 0) == max(len(groups["conflict"]) for groups in planted), kind
        assert counts.rejected == sum(len(groups["rejected"]) for groups in planted), kind
        assert (counts.missing_at_gosuslugi, counts.missing_at_emias, counts.duplicate, counts.moving) == (
            0,
            0,
            0,
            0,
        )
    assert report.kinds["visit"].no_consent > 0


async def test_unmigrated_data_set_is_unhealthy(env: MemoryEnv):
    env.populate(30, 3, TODAY)
    report = await run_audit(env)
    assert not report.healthy
    assert {finding.what for finding in report.findings} >= {
        "missing_at_gosuslugi",
        "missing_at_emias",
        "differing",
    }
    assert env.emias.written() == env.gosuslugi.written() == []


# ---------------------------------------------------------------- findings
async def test_silently_changed_value_is_found(env: MemoryEnv):
    gosuslugi_ref, emias_ref = await add_synced_policy(env)
    edit_without_version(env, "policy", gosuslugi_ref, "gosuslugi", Телефон="+7(999)0000000")
    (finding,) = (await run_audit(env)).findings
    assert (finding.what, finding.fields, finding.key) == ("neither_changed", ["phone"], "77******3459")
    assert finding.refs == {"gosuslugi": gosuslugi_ref, "emias": emias_ref}


async def test_silently_deleted_record_is_found(env: MemoryEnv):
    gosuslugi_ref, emias_ref = await add_synced_policy(env)
    del env.gosuslugi._records["policy"][gosuslugi_ref]
    (finding,) = (await run_audit(env)).findings
    assert (finding.what, finding.refs["emias"]) == ("missing_at_gosuslugi", emias_ref)


async def test_imprecise_search_does_not_hide_missing_record(env: MemoryEnv, monkeypatch: pytest.MonkeyPatch):
    """Some systems search by only part of the key. For example, they match visits by time alone."""
    await add_synced_policy(env)
    other = {**E_POLICY, "policyNumber": "7756410834123499", "lastName": "Другая"}
    unsynced_ref = env.emias.put("policy", other, at=datetime(2026, 1, 1, tzinfo=UTC))
    original_find = env.gosuslugi.find

    async def find(kind: str, *, origin: str | None = None, natural: Any = None) -> list[Observation]:
        return await original_find(kind, origin=origin, natural=None if natural is None else {})

    monkeypatch.setattr(env.gosuslugi, "find", find)
    (finding,) = (await run_audit(env)).findings
    assert (finding.what, finding.refs["emias"]) == ("missing_at_gosuslugi", unsynced_ref)


async def test_unsynchronized_duplicate_is_found(env: MemoryEnv):
    await add_synced_policy(env)
    env.gosuslugi.put("policy", env.gosuslugi.doc("policy", env.gosuslugi.refs("policy")[0]))
    findings = (await run_audit(env)).findings
    assert [finding.what for finding in findings] == ["duplicate"]
    assert len([findings[0].refs["gosuslugi"], *findings[0].others]) == 2


async def test_record_that_became_invalid_is_found(env: MemoryEnv):
    gosuslugi_ref, _ = await add_synced_policy(env)
    edit_without_version(env, "policy", gosuslugi_ref, "gosuslugi", **{"Дата рождения": "31.02.1980"})
    (finding,) = (await run_audit(env)).findings
    assert (finding.what, finding.fields) == ("invalid", ["birth_date"])


async def test_report_contains_no_personal_values(env: MemoryEnv):
    gosuslugi_ref, _ = await add_synced_policy(env)
    edit_without_version(
        env, "policy", gosuslugi_ref, "gosuslugi", Телефон="+7(999)0000000", Фамилия="Другова"
    )
    report_text = str((await run_audit(env)).as_json())
    for value in ("9990000000", "Другова", "Мостова", NUMBER):
        assert value not in report_text


# ---------------------------------------------------------------- known differences
async def test_open_conflict_is_reported_as_known(env: MemoryEnv):
    gosuslugi_ref, emias_ref = await add_synced_policy(env)
    env.gosuslugi.edit("policy", gosuslugi_ref, Фамилия="Первая")
    env.emias.edit("policy", emias_ref, lastName="Вторая")
    await env.synchronize()
    report = await run_audit(env)
    assert report.healthy
    assert report.kinds["policy"].known == {"conflict": 1}


async def test_conflict_does_not_hide_other_differences(env: MemoryEnv):
    gosuslugi_ref, emias_ref = await add_synced_policy(env)
    env.gosuslugi.edit("policy", gosuslugi_ref, Фамилия="Первая")
    env.emias.edit("policy", emias_ref, lastName="Вторая")
    await env.synchronize()
    edit_without_version(env, "policy", gosuslugi_ref, "gosuslugi", Телефон="+7(999)0000000")
    (finding,) = (await run_audit(env)).findings
    assert finding.fields == ["phone"]


async def test_records_without_consent_are_not_findings(env: MemoryEnv):
    await add_synced_policy(env)
    env.emias.put("visit", E_VISIT)
    await env.synchronize()
    counts = (await run_audit(env)).kinds["visit"]
    assert (counts.no_consent, counts.findings, counts.missing_at_gosuslugi) == (1, 0, 0)


async def test_canceled_and_rebooked_visit_is_in_sync(env: MemoryEnv):
    await add_synced_policy(env)
    env.emias.put("organization", {"oid": CLINIC, "nameFull": "Клиника", "lpuShortName": "К"})
    await env.link(NUMBER)
    first = env.emias.put("visit", E_VISIT)
    await env.synchronize()
    env.emias.edit("visit", first, status="CANCELLED", cancelReason="Пациент передумал")
    await env.synchronize()
    env.emias.put("visit", E_VISIT)
    await env.synchronize()
    counts = (await run_audit(env)).kinds["visit"]
    assert (counts.level, counts.findings) == (2, 0)


async def test_expired_slot_is_not_a_finding(env: MemoryEnv):
    env.emias.put(
        "slot",
        {
            "scheduleId": "1400001",
            "startTime": "2020-03-10T10:00:00+03:00",
            "endTime": "2020-03-10T10:12:00+03:00",
            "status": "FREE",
        },
    )
    counts = (await run_audit(env, "slot")).kinds["slot"]
    assert (counts.expired, counts.findings) == (1, 0)


async def test_foreign_record_is_listed_but_not_a_finding(env: MemoryEnv):
    env.gosuslugi.put("organization", {"OID": CLINIC, "Полное наименование": "Клиника", "Действует": "Да"})
    await env.synchronize()
    report = await run_audit(env)
    assert report.healthy
    assert [finding.key for finding in report.foreign] == [CLINIC]


# ---------------------------------------------------------------- concurrent changes
async def test_edit_during_audit_is_not_a_finding(tmp_path: Path):
    async with memory_env(tmp_path, threads=True) as env:
        _, emias_ref = await add_synced_policy(env)
        env.emias.edit("policy", emias_ref, phone="+79990000000")
        delivering = asyncio.create_task(_sync_repeatedly(env))
        report = await run_audit(env, pauses=(0.0, 0.3, 1.0))
        await delivering
    assert report.healthy
    assert report.kinds["policy"].level == 1


async def _sync_repeatedly(env: MemoryEnv) -> None:
    for _ in range(10):
        await env.synchronize()


async def test_undelivered_edit_is_a_finding(env: MemoryEnv):
    _, emias_ref = await add_synced_policy(env)
    env.emias.edit("policy", emias_ref, insurer={"code": "77013", "name": "Другая"})
    (finding,) = (await run_audit(env)).findings
    assert (finding.what, finding.fields) == ("differing", ["insurer_code", "insurer_name"])


async def test_constantly_changing_record_is_not_a_finding(env: MemoryEnv):
    gosuslugi_ref, _ = await add_synced_policy(env)
    edit_without_version(env, "policy", gosuslugi_ref, "gosuslugi", Телефон="+7(999)0000000")
    digits = iter(range(3))
    env.gosuslugi.before_call(
        "read",
        lambda: env.gosuslugi.edit("policy", gosuslugi_ref, Телефон=f"+7(999)000000{next(digits)}"),
        times=3,
    )
    report = await run_audit(env)
    assert report.healthy
    assert report.kinds["policy"].moving == 1


async def test_no_false_positives_under_load(tmp_path: Path):
    async with memory_env(tmp_path, poll_interval=PollInterval(0.1, 0.1), threads=True) as env:
        world = env.populate(20, 5, TODAY)
        await env.link(*[citizen.policy_number for citizen in world.citizens if citizen.trusted])
        env.emias.put("organization", {"oid": CLINIC, "nameFull": "Клиника", "lpuShortName": "К"})
        await env.synchronize(6)
        stop = asyncio.Event()
        rng = random.Random(5)
        engine_task = asyncio.create_task(env.engine.run(stop))
        activity_task = asyncio.create_task(_simulate_activity(env, stop, rng))
        reports = [await run_audit(env, *ACTIVE_KINDS, pauses=(0.0, 0.5, 1.5, 5.0)) for _ in range(2)]
        stop.set()
        await activity_task
        await engine_task
        assert [report.findings for report in reports] == [[], []]
        await env.synchronize(6)
        assert (await run_audit(env)).healthy


async def _simulate_activity(env: MemoryEnv, stop: asyncio.Event, rng: random.Random) -> None:
    """Keep editing organizations and policies, and booking and canceling visits in EMIAS, until stopped."""
    while not stop.is_set():
        number = f"+7999{rng.randrange(10**7):07}"
        env.emias.edit(
            "organization",
            rng.choice(env.emias.refs("organization")[:8]),
            phone=number,
            workTime=number[-4:],
        )
        env.emias.edit("policy", rng.choice(env.emias.refs("policy")[:20]), phone=number)
        numbers = [env.emias.doc("policy", ref)["policyNumber"] for ref in env.emias.refs("policy")[:20]]
        minute = f"{rng.randrange(8, 19):02}:{rng.randrange(60):02}"
        ref = env.emias.put(
            "visit",
            E_VISIT | {"policyNumber": rng.choice(numbers), "startTime": f"2031-03-10T{minute}:00+03:00"},
        )
        if rng.random() < 0.5:
            env.emias.edit("visit", ref, status="CANCELLED", cancelReason="Передумал")
        await asyncio.sleep(0.05)


# ---------------------------------------------------------------- outages, safety stops
async def test_audit_survives_short_outage(env: MemoryEnv, monkeypatch: pytest.MonkeyPatch):
    await add_synced_policy(env)
    monkeypatch.setattr("medmost.systems.retries.MAX_DELAY_SECONDS", 0.0)
    env.emias.corrupt_pages(2)
    assert (await run_audit(env)).healthy


async def test_audit_fails_if_system_is_unreachable(env: MemoryEnv, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("medmost.systems.retries.MAX_DELAY_SECONDS", 0.0)
    env.emias.start_outage()
    with pytest.raises(Transient, match="MM-SYS-UNREACHABLE"):
        await run_audit(env, "policy")


async def test_confirmations_are_limited_if_there_are_many_differences(
    env: MemoryEnv, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(compare, "MAX_CANDIDATES", 3)
    for number in range(10):
        env.emias.put("policy", E_POLICY | {"policyNumber": f"775641083412{number:04}"})
    report = await run_audit(env, "policy")
    assert report.kinds["policy"].findings == len(report.findings) == 10
    assert env.emias.calls["read"] <= 9


# ---------------------------------------------------------------- repair
async def test_repair_propagates_missed_change(env: MemoryEnv):
    _, emias_ref = await add_synced_policy(env)
    env.emias.edit("policy", emias_ref, phone="+79990000000")
    report = await run_audit(env)
    result = await repair(env.context, env.database, env.systems, report.findings)
    assert (result.learned, result.queued, result.left) == (1, 1, [])
    for deliverer in env.engine.deliverers.values():
        await deliverer.run_until_idle(1.0)
    assert (await run_audit(env)).healthy


async def audit_and_repair(env: MemoryEnv) -> tuple[list[str], RepairSummary]:
    """Run an audit, repair its findings, deliver the writes, and assert that the next audit is healthy.

    Return the planned repair of each finding, and the result of the repair.
    """
    report = await run_audit(env)
    await plan(env.context, env.database, env.systems, report.findings)
    result = await repair(env.context, env.database, env.systems, report.findings)
    for deliverer in env.engine.deliverers.values():
        await deliverer.run_until_idle(1.0)
    after = await run_audit(env)
    assert after.healthy, after.findings
    return [finding.plan for finding in report.findings], result


async def test_repair_restores_value_from_owning_system(env: MemoryEnv):
    env.emias.put("policy", E_POLICY | {"insurer": {"code": "77013", "name": "Страховая"}})
    await env.synchronize()
    (gosuslugi_ref,) = env.gosuslugi.refs("policy")
    edit_without_version(env, "policy", gosuslugi_ref, "gosuslugi", **{"Код страховой организации": "77099"})
    plans, result = await audit_and_repair(env)
    assert (plans, result.queued) == (["gosuslugi put insurer_code"], 1)
    assert env.gosuslugi.doc("policy", gosuslugi_ref)["Код страховой организации"] == "77013"


async def test_repair_opens_conflict_if_field_has_no_owner(env: MemoryEnv):
    gosuslugi_ref, _ = await add_synced_policy(env)
    edit_without_version(env, "policy", gosuslugi_ref, "gosuslugi", Фамилия="Другова")
    before = [system.written() for system in env.systems.values()]
    plans, result = await audit_and_repair(env)
    assert (plans, result.queued, result.listed) == (["person conflict"], 0, 1)
    assert [system.written() for system in env.systems.values()] == before


async def test_repair_recreates_lost_record(env: MemoryEnv):
    gosuslugi_ref, _ = await add_synced_policy(env)
    del env.gosuslugi._records["policy"][gosuslugi_ref]
    plans, result = await audit_and_repair(env)
    assert (plans, result.queued) == (["gosuslugi create"], 1)
    assert len(env.gosuslugi.refs("policy")) == 1


async def test_repair_lists_duplicates_and_invalid_records(env: MemoryEnv):
    gosuslugi_ref, _ = await add_synced_policy(env)
    env.gosuslugi.put("policy", env.gosuslugi.doc("policy", gosuslugi_ref))
    emias_ref = env.emias.put("policy", E_POLICY | {"policyNumber": "7756410834120013"})
    await env.synchronize()
    edit_without_version(env, "policy", emias_ref, "emias", birthDate="2026-02-31")
    plans, result = await audit_and_repair(env)
    assert (sorted(plans), result.listed) == (["person invalid"], 1)


async def test_repair_propagates_record_that_was_initially_invalid(env: MemoryEnv):
    """A system can return unknown codes for a while, and then valid ones without changing the version."""
    emias_ref = env.emias.put("policy", E_POLICY | {"status": "UNKNOWN"})
    await env.synchronize()
    assert env.gosuslugi.refs("policy") == []
    edit_without_version(env, "policy", emias_ref, "emias", status="ACTIVE")
    plans, result = await audit_and_repair(env)
    assert (plans, result.queued) == (["gosuslugi create"], 1)
    assert len(env.gosuslugi.refs("policy")) == 1


async def test_repair_preview_writes_nothing(env: MemoryEnv):
    gosuslugi_ref, _ = await add_synced_policy(env)
    edit_without_version(env, "policy", gosuslugi_ref, "gosuslugi", Фамилия="Другова")
    report = await run_audit(env)
    before = await _snapshot(env)
    await plan(env.context, env.database, env.systems, report.findings)
    assert report.findings[0].plan
    assert await _snapshot(env) == before


async def test_audit_without_repair_writes_nothing(env: MemoryEnv):
    gosuslugi_ref, _ = await add_synced_policy(env)
    edit_without_version(env, "policy", gosuslugi_ref, "gosuslugi", Телефон="+7(999)0000000")
    before = await _snapshot(env)
    effects = len(env.emias.effects) + len(env.gosuslugi.effects)
    await run_audit(env)
    assert await _snapshot(env) == before
    assert len(env.emias.effects) + len(env.gosuslugi.effects) == effects


async def _snapshot(env: MemoryEnv) -> Any:
    def read_tables(tx: Any) -> list[Any]:
        queries = ("SELECT * FROM pair", "SELECT * FROM delivery", "SELECT * FROM journal")
        return [tx.execute(query).fetchall() for query in queries]

    return await env.database.read(read_tables)
