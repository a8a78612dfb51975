"""A visit or slot outside Moscow's time zone is held until the system file confirms the clinic's zone."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.config.system_files import kind_folders, systems_of
from medmost.domain.record import Side
from medmost.features.daily_work.tasks import grouping
from medmost.features.daily_work.tasks.causes import advice_for
from medmost.features.daily_work.tasks.titles import title
from medmost.mapping import time_zones
from medmost.mapping.load import KindFolders, load_mappings
from medmost.store.controls import drift, safety_stops
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.upgrades.offered_slots import hold_other_zones
from support.config_files import load_with
from support.memory.app import MemoryEnv, mappings, memory_env
from support.memory.erasure import ANNA, policy
from support.memory.fhir_clinic import FhirClinic, appointment, directory, slot


def record(kind: str, start: str = "", **fields: Any) -> dict[str, Any]:
    examples = {rule.name: rule.example for rule in mappings()[kind].rule.fields}
    doc = mappings()[kind].write(Side.EMIAS, examples | fields, None)
    return doc | {"startTime": start, "endTime": start} if start else doc


def slots(env: MemoryEnv) -> list[str]:
    return [env.gosuslugi.doc("slot", ref)["Состояние"] for ref in env.gosuslugi.refs("slot")]


def booked(env: MemoryEnv) -> int:
    copies = (env.gosuslugi.doc("visit", ref) for ref in env.gosuslugi.refs("visit"))
    return sum(copy["Статус записи"] == "Записан" for copy in copies)


@pytest.mark.parametrize(
    ("kind", "start", "status", "is_held"),
    [
        ("visit", "2026-11-23T09:00:00+03:00", "booked", False),
        ("visit", "2026-11-23T06:00:00Z", "booked", False),
        ("visit", "2026-11-23T06:00:00+00:00", "booked", False),
        ("visit", "2026-11-23T09:00:00", "booked", False),
        ("visit", "2012-12-01T09:00:00+04:00", "fulfilled", False),
        ("visit", "2012-12-01T09:00:00+03:00", "fulfilled", True),
        ("visit", "2026-11-23T09:00:00+04:00", "booked", True),
        ("visit", "2026-11-23T09:00:00+0500", "booked", True),
        ("visit", "2026-11-23T09:00:00+05:00", "cancelled", False),
        ("slot", "2026-11-23T09:00:00+05:00", "free", True),
        ("slot", "2026-11-23T09:00:00+05:00", "closed", False),
    ],
)
def test_only_offsets_of_other_zones_are_held(kind: str, start: str, status: str, is_held: bool) -> None:
    reading = mappings()[kind].read(Side.EMIAS, record(kind, start, status=status))
    assert [problem.field for problem in reading.problems] == ["starts_at"] * is_held


async def test_fhir_server_is_checked_too() -> None:
    times = {"start": "2036-11-23T09:00:00+05:00", "end": "2036-11-23T09:15:00+05:00"}
    resources = {"slot": slot(**times), "visit": appointment(**times)}
    clinic = FhirClinic(*directory(), *resources.values())
    for kind, resource in resources.items():
        assert "starts_at" in await clinic.held_for(kind, resource["id"])


async def test_held_records_share_a_task_whose_line_releases_them(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await check_mapping_versions(env.context, env.database)
        env.emias.put("organization", record("organization", oid=record("visit")["lpuOid"], parent_oid=None))
        env.emias.put("schedule", record("schedule", from_date=None, to_date=None))
        env.emias.put("policy", policy(Side.EMIAS, ANNA))
        await env.synchronize()
        await env.link(ANNA)
        published = env.emias.put("visit", record("visit", "2036-11-23T06:00:00+03:00"))
        offered = env.emias.put("slot", record("slot", "2036-11-23T06:00:00+03:00"))
        await env.synchronize()
        env.emias.edit("visit", published, startTime="2036-11-23T08:00:00+05:00")
        env.emias.edit("slot", offered, startTime="2036-11-23T08:00:00+05:00")
        for kind in ("slot", "visit"):
            for hour in range(10, 18):
                env.emias.put(kind, record(kind, f"2036-11-23T{hour}:00:00+05:00"))
        await env.synchronize()
        assert (slots(env), booked(env)) == (["Закрыто"], 0)
        assert await env.database.read(drift.active) == []
        (task,) = await env.database.read(lambda tx: grouping.current(tx, None, env.context.clock.now()))
        app: Any = SimpleNamespace(context=env.context)
        assert "time zone" in title(app, task, {}, "en", others=(), held_clinics=())
        summary = grouping.summarize(task)
        assert (summary.count, summary.parties) == (18, ["shift_lead"])

    line = "time_zone: Europe/Moscow"
    assert line in advice_for(summary, "en")[0]
    folder = tmp_path / "config"
    (folder / "systems").mkdir(parents=True)
    (folder / "systems" / "emias.yaml").write_text(f"extends: emias\n{line}\n")
    confirmed = load_mappings(kind_folders(folder, systems_of(load_with(folder))))
    async with memory_env(tmp_path, systems=env.systems, compiled=confirmed) as env:
        await check_mapping_versions(env.context, env.database)
        await env.synchronize()
        assert await env.database.read(safety_stops.active) == []
        assert (await env.states("slot"), booked(env)) == ({"level": 9}, 9)
        assert slots(env) == ["Свободно"] * 9


URAL = "1.2.643.5.1.13.13.12.2.66.10425"


@pytest.mark.parametrize("kind", ["schedule", "visit"])
@pytest.mark.parametrize(
    ("oid", "is_held"),
    [
        (URAL, True),
        (f"{URAL}.0.17", True),
        ("1.2.643.5.1.13.13.12.3.2.15", True),
        ("1.2.643.5.1.13.3.25.39.15", True),
        ("1.2.643.5.1.13.13.12.2.78.66", False),
        ("1.2.643.5.1.13.13.12.2.666.1", False),
        ("1.2.643.100.66.1", False),
    ],
)
def test_region_in_the_oid_reveals_another_zone(kind: str, oid: str, is_held: bool) -> None:
    doc = record(kind, "2026-11-23T04:00:00Z" * (kind == "visit"), organization_oid=oid)
    problems = mappings()[kind].read(Side.EMIAS, doc).problems
    assert [problem.field for problem in problems] == ["organization_oid"] * is_held


async def test_upgrade_closes_slots_of_another_region_until_the_zone_is_confirmed(tmp_path, monkeypatch):
    async with memory_env(tmp_path) as env:
        await check_mapping_versions(env.context, env.database)
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(time_zones, "_OTHER_REGIONS", ())
            env.emias.put("organization", record("organization", oid=URAL, parent_oid=None))
            env.emias.put("schedule", record("schedule", organization_oid=URAL, from_date=None, to_date=None))
            env.emias.put("slot", record("slot", "2036-11-23T04:00:00Z"))
            await env.synchronize()
        assert slots(env) == ["Свободно"]
        await env.database.write(lambda tx: hold_other_zones(tx, env.context, 0))
        await env.synchronize()
        assert slots(env) == ["Закрыто"]
        (task,) = await env.database.read(lambda tx: grouping.current(tx, None, env.context.clock.now()))
        assert task.key == grouping.OTHER_ZONE

    confirmed = load_mappings(KindFolders(time_zone="Europe/Moscow"))
    async with memory_env(tmp_path, systems=env.systems, compiled=confirmed) as env:
        await check_mapping_versions(env.context, env.database)
        await env.synchronize()
        assert (await env.states("schedule"), slots(env)) == ({"level": 1}, ["Свободно"])
