"""Counts, pages and tasks follow the channel (rule: unsent-records-are-quiet)."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.features.citizens.citizen import history
from medmost.features.daily_work.patients.coverage import measure_coverage
from medmost.features.daily_work.status import unsent
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.schemas import is_in_sync
from medmost.features.reconciliation.audit.compare import audit
from medmost.features.reconciliation.migration.dry_run import plan_migration
from medmost.features.reconciliation.migration.store import count_recent
from medmost.features.records.pairs.service import pair_line
from medmost.operations.progress import no_progress
from medmost.store import settings
from medmost.store.channels.citizen_reports import Topic
from medmost.store.controls import connection_scans, drift
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.sync.remapping.channel_changes import verify_channels
from medmost.sync.rereads import connections
from support.documents.clinic import clinic, deliver, sign_all
from support.documents.clinic import record as clinic_record
from support.fakes import fer_hub
from support.fakes.fer_hub import booking_env
from support.memory.app import MemoryEnv, memory_env
from support.memory.citizen import citizen_pages, operator_app, session_of
from support.memory.patients import ANNA, BORIS, document, records, register_patients, visit
from support.memory.upgrades import run_step

pytestmark = pytest.mark.slow

NONE = {"vaccination": "none", "policy": "none"}


def vaccination(day: int, patient: str = ANNA, **fields: Any) -> dict[str, Any]:
    return document("vaccination", Side.EMIAS, policy_number=patient, date=f"2024-03-{day:02}", **fields)


@asynccontextmanager
async def started(folder: Path, channels: dict[str, str], **options: Any) -> AsyncIterator[MemoryEnv]:
    async with memory_env(folder, channels=channels, **options) as env:
        await env.database.write(partial(verify_channels, context=env.context, channels=channels))
        yield env


async def add_vaccinations(env: MemoryEnv) -> None:
    """Add a valid vaccination, an invalid one and two duplicates."""
    await register_patients(env)
    for doc in (vaccination(1), vaccination(2, infection=None, vaccine=None), vaccination(3), vaccination(3)):
        env.emias.put("vaccination", doc)
    await env.synchronize()


async def task_causes(env: MemoryEnv) -> dict[tuple[str, str], int]:
    return {(row.kind, row.cause): row.count for row in (await current_status(env.engine)).tasks.causes}


async def rows_of(env: MemoryEnv, kind: str) -> list[PairRow]:
    return await env.database.read(
        lambda tx: list(pairs.by_ids(tx, env.context.cipher, pairs.open_ids(tx, kind, 0, 100)).values())
    )


async def test_unsent_records_are_held_but_neither_delivered_nor_missing(tmp_path: Path) -> None:
    async with started(tmp_path, NONE) as env:
        await add_vaccinations(env)
        assert await env.states("vaccination") == {"level": 2, "invalid": 1, "ambiguous": 1}
        assert await task_causes(env) == {}

        status = await current_status(env.engine)
        counts = status.kinds["vaccination"]
        assert (counts.pairs, counts.unsent, counts.level, counts.invalid, counts.ambiguous) == (
            4,
            4,
            0,
            0,
            0,
        )
        assert (status.kinds["policy"].unsent, status.kinds["policy"].level) == (3, 0)
        assert is_in_sync(status)

        app = operator_app(env, tmp_path)
        app.drafts = SimpleNamespace(catalog=lambda _: SimpleNamespace(is_shown=None))
        assert (await measure_coverage(app)).total == 0
        rows = await rows_of(env, "vaccination")
        assert {pair_line(app, row).shown_state for row in rows} == {"channel"}
        described = await env.database.read(lambda tx: history.describe(tx, env.context, rows))
        assert {record.state for record in described} == {"clinic_only"}

        report = await audit(env.context, env.database, env.systems, ["vaccination"], no_progress, pauses=())
        audited = report.kinds["vaccination"]
        assert (audited.objects, audited.unsent, audited.known, report.healthy) == (0, 3, {}, True)


async def test_invalid_policy_keeps_its_task(tmp_path: Path) -> None:
    async with started(tmp_path, NONE) as env:
        env.emias.put("policy", document("policy", Side.EMIAS, birth_date=None))
        await env.synchronize()
        assert await task_causes(env) == {("policy", "invalid"): 1}
        assert (await current_status(env.engine)).kinds["policy"].invalid == 1


@pytest.mark.parametrize("topic", list(Topic))
async def test_reported_record_has_a_task(tmp_path: Path, topic: Topic) -> None:
    async with started(tmp_path, NONE) as env:
        await add_vaccinations(env)
        valid = next(row for row in await rows_of(env, "vaccination") if row.state == PairState.IN_SYNC)
        await citizen_pages(env).report(session_of(env, ANNA), 0, valid.pair.id, topic, "Неверно")
        assert await task_causes(env) == {
            ("vaccination", "disputed" if topic is Topic.NOT_MINE else "report"): 1
        }


async def test_record_of_another_patient_leaves_the_download(tmp_path: Path) -> None:
    async with started(tmp_path, NONE) as env:
        await register_patients(env)
        env.emias.put("vaccination", vaccination(1, vaccine="Пробная вакцина"), "v1")
        await env.synchronize()
        pages = citizen_pages(env)
        assert "Пробная вакцина" in str(await pages.export(session_of(env, ANNA)))
        env.emias.put("vaccination", vaccination(1, BORIS, vaccine="Пробная вакцина"), "v1")
        await env.synchronize()
        assert "Пробная вакцина" not in str(await pages.export(session_of(env, ANNA)))


async def test_enabled_channel_opens_the_tasks_and_sends_the_rest(tmp_path: Path) -> None:
    async with started(tmp_path, {"vaccination": "none"}) as env:
        await add_vaccinations(env)
    async with started(tmp_path, {}, systems=env.systems) as env:
        assert not is_in_sync(await current_status(env.engine))
        await env.database.write(
            lambda tx: connection_scans.start_disconnection(tx, "vaccination", ["1"], [])
        )
        await connections.plan_all(env.context, env.database)
        await env.synchronize()
        assert await task_causes(env) == {("vaccination", "invalid"): 1, ("vaccination", "duplicate"): 1}
        assert len(records(env, Side.GOSUSLUGI, "vaccination")) == 2
        assert (await current_status(env.engine)).kinds["vaccination"].unsent == 0


@pytest.mark.parametrize("is_upgrade", [True, False])
async def test_earlier_tasks_end_after_an_upgrade_or_a_change_to_none(
    tmp_path: Path, is_upgrade: bool
) -> None:
    async with started(tmp_path, {}, stage="shadow") as env:
        await add_vaccinations(env)
        assert len(await task_causes(env)) == 2
        if is_upgrade:
            await env.database.write(lambda tx: settings.set_setting(tx, "channel.vaccination", "none"))
    async with started(tmp_path, {"vaccination": "none"}, systems=env.systems) as env:
        await (run_step(env, "upgrade.unsent_records") if is_upgrade else env.synchronize())
        await connections.plan_all(env.context, env.database)
        assert await task_causes(env) == {}


async def test_only_a_booking_through_fer_is_counted_and_has_a_task(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await env.link(fer_hub.ANNA)
        await hub.identify(fer_hub.ANNA)
        assert (await hub.book((await hub.free_times())[0])).booking
        (booked,) = env.emias.refs("visit")
        env.emias.put("visit", visit(Side.EMIAS, fer_hub.ANNA, 10))
        env.emias.put("visit", visit(Side.EMIAS, fer_hub.ANNA, 11) | {"status": "unheard of"})
        await env.synchronize()
        status = await current_status(env.engine)
        assert (status.kinds["visit"].level, status.kinds["visit"].unsent, status.tasks.open) == (1, 2, 0)
        assert (status.kinds["slot"].level, status.kinds["slot"].unsent) == (6, 0)

        report = await audit(env.context, env.database, env.systems, ["visit"], no_progress, pauses=())
        assert (report.kinds["visit"].level, report.kinds["visit"].unsent) == (1, 2)

        env.emias.put("visit", env.emias.doc("visit", booked) | {"status": "unheard of"}, booked)
        await env.synchronize()
        assert sum((await task_causes(env)).values()) == 1


@pytest.mark.parametrize(
    ("sample_size", "max_counted", "desk_is_last", "expected"),
    [(3, 9, True, 2), (3, 9, False, 2), (1, 9, True, 2), (1, 2, True, 2), (1, 2, False, 6)],
)
async def test_count_of_bookings_does_not_depend_on_the_newest_visits(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    sample_size: int,
    max_counted: int,
    desk_is_last: bool,
    expected: int,
) -> None:
    """Only beyond `MAX_COUNTED_BOOKINGS` are the newest visits a sample."""
    monkeypatch.setattr(unsent, "SAMPLE_SIZE", sample_size)
    monkeypatch.setattr(unsent, "MAX_COUNTED_BOOKINGS", max_counted)
    async with booking_env(tmp_path) as (env, hub):
        await env.link(fer_hub.ANNA)

        async def book() -> None:
            for patient in (fer_hub.ANNA, fer_hub.BORIS):
                await hub.identify(patient)
                assert (await hub.book((await hub.free_times())[0])).booking

        async def enter_at_desk() -> None:
            for day in range(10, 14):
                env.emias.put("visit", visit(Side.EMIAS, fer_hub.ANNA, day))

        for step in (book, enter_at_desk) if desk_is_last else (enter_at_desk, book):
            await step()
            await env.synchronize()
        counts = (await current_status(env.engine)).kinds["visit"]
        assert (counts.level, counts.unsent) == (expected, 6 - expected)


async def test_plan_follows_the_channel(tmp_path: Path) -> None:
    async with started(tmp_path, NONE | fer_hub.CHANNELS, threads=True) as env:
        await add_vaccinations(env)
        env.emias.put("organization", fer_hub.record("organization", parent_oid=None))
        kinds = ["organization", "policy", "vaccination"]
        plan = await plan_migration(env.context, env.database, env.systems, kinds, no_progress)
        assert [(group.kind, group.what, group.count) for group in plan.groups] == [
            ("organization", "on_request", 1),
            ("policy", "unsent", 3),
            ("vaccination", "unsent", 4),
        ]


async def test_commands_name_a_missing_signature_and_do_not_wait_for_it(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", clinic_record("result"))
        await deliver(env)
        count_pending = partial(count_recent, kinds=["result"], read_at=env.context.clock.now())
        status = await current_status(env.engine)
        assert (status.unsigned, is_in_sync(status), await env.database.read(count_pending)) == (1, False, 1)
        assert await asyncio.wait_for(env.engine.wait_until_idle(), 30)
        await sign_all(env, tmp_path)
        assert (await current_status(env.engine)).unsigned == 0


async def test_changed_field_opens_no_task_if_its_records_are_never_sent(tmp_path: Path) -> None:
    async with started(tmp_path, NONE) as env:
        for kind in ("vaccination", "result", "policy"):
            change = {"field": "status", "at": "status", "what": "renamed", "risk": "breaking"}
            details = dict.fromkeys(("moved_to", "formats", "place"), "")
            finding = drift.DriftRow(id=0, system="emias", kind=kind, found_at=1.0, **change, **details)
            await env.database.write(partial(drift.find, finding=finding))
        assert (await task_causes(env)).keys() == {("result", "drift"), ("policy", "drift")}


async def broken_references(env: MemoryEnv) -> set[tuple[str, str]]:
    await env.synchronize()
    report = await audit(
        env.context, env.database, env.systems, [*env.context.mappings], no_progress, pauses=(0,)
    )
    assert {finding.what for finding in report.findings} <= {"orphan"}
    return {(finding.kind, *finding.fields) for finding in report.findings}


async def test_audit_reports_only_the_broken_references_that_the_channel_needs(tmp_path: Path) -> None:
    unlisted = "1.2.643.5.1.13.13.12.2.77.1"
    async with booking_env(tmp_path) as (env, hub):
        await env.link(fer_hub.ANNA)
        await hub.identify(fer_hub.ANNA)
        assert (await hub.book((await hub.free_times())[0])).booking
        (booked,) = env.emias.refs("visit")
        env.emias.put("organization", fer_hub.record("organization", oid=f"{unlisted}1", parent_oid=unlisted))
        at_desk = {"policy_number": fer_hub.ANNA, "organization_oid": unlisted, "schedule_id": "ended"}
        env.emias.put("visit", document("visit", Side.EMIAS, **at_desk))
        assert await broken_references(env) == set()

        env.emias.put("schedule", fer_hub.record("schedule", schedule_id="other", organization_oid=unlisted))
        env.emias.put("visit", env.emias.doc("visit", booked) | {"lpuOid": unlisted}, booked)
        assert await broken_references(env) == {
            ("schedule", "organization_oid"),
            ("visit", "organization_oid"),
        }


@pytest.mark.parametrize(("channels", "is_reported"), [({}, True), (fer_hub.CHANNELS, False)])
async def test_channel_of_the_organizations_decides_about_an_optional_reference(
    tmp_path: Path, channels: dict[str, str], is_reported: bool
) -> None:
    async with started(tmp_path, channels) as env:
        await register_patients(env)
        env.emias.put("vaccination", vaccination(1, organization_oid="1.2.643.5.1.13.13.12.2.77.1"))
        assert (("vaccination", "organization_oid") in await broken_references(env)) == is_reported


async def test_audit_reports_an_unsent_record_without_its_patient(tmp_path: Path) -> None:
    async with started(tmp_path, NONE) as env:
        await env.link(ANNA)
        env.emias.put("vaccination", vaccination(1))
        assert await broken_references(env) == {("vaccination", "policy_number")}


async def test_audit_ignores_the_broken_references_of_a_kind_without_a_channel(tmp_path: Path) -> None:
    async with started(tmp_path, NONE) as env:
        await register_patients(env)
        env.emias.put("vaccination", vaccination(1, organization_oid="1.2.643.5.1.13.13.12.2.77.1"))
        assert await broken_references(env) == set()
