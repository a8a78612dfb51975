"""Tests for an initial synchronization by commands, verified independently against the field tables."""

from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import pytest
import pytest_asyncio

from support.e2e.compare_exports import Differences, compare_all
from support.e2e.processes import (
    COLLECTIONS,
    KINDS,
    SYSTEMS,
    Body,
    CommandResult,
    Systems,
    command,
    link_all_citizens,
    simulator_process,
)

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
PERSONAL = {"visits": "Номер полиса", "results": "Номер полиса", "vaccinations": "Номер полиса"}


@dataclass
class SyncRun:
    """The differences before and after synchronization, and the output of the commands."""

    systems: Systems
    linked: list[Body]
    planted: dict[str, dict[str, Any]]
    before: dict[str, Differences]
    after: dict[str, Differences]
    migrate: CommandResult
    audit: CommandResult
    status: CommandResult


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def sync_run(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[SyncRun]:
    async with simulator_process(tmp_path_factory.mktemp("once"), people=100, seed=23) as systems:
        before = await compare_all(systems)
        linked = await link_all_citizens(systems)
        migrate = await command(systems, "migrate", "--json")
        audit = await command(systems, "audit", "--json")
        status = await command(systems, "status", "--json")
        after = await compare_all(systems)
        planted = {system: await systems.planted(system) for system in SYSTEMS}
        yield SyncRun(systems, linked, planted, before, after, migrate, audit, status)


async def test_initial_differences_match_seeded_data(sync_run: SyncRun) -> None:
    seeded_gosuslugi = sync_run.planted["gosuslugi"]
    seeded_emias = sync_run.planted["emias"]
    for collection, diff in sync_run.before.items():
        unpaired = len(diff.only["gosuslugi"]) + len(diff.rejected)
        assert unpaired == seeded_gosuslugi[collection]["one_sided"] + len(
            seeded_gosuslugi[collection]["foreign"]
        ), collection
        assert (
            len(diff.only["emias"] | diff.recalled)
            == seeded_emias[collection]["one_sided"] + seeded_emias[collection]["unlinked"]
        ), collection
        conflicts = {pair for pair in diff.differing if pair[0] in seeded_gosuslugi[collection]["conflict"]}
        differing = seeded_gosuslugi[collection]["differing"] + seeded_gosuslugi[collection]["cleared"]
        assert len(diff.differing) - len(conflicts) == differing, collection
        assert {pair[1] for pair in conflicts} == set(seeded_emias[collection]["conflict"]), collection


async def test_only_seeded_problems_remain_after_migration(sync_run: SyncRun) -> None:
    assert sync_run.migrate.code == 0, str(sync_run.migrate)
    for collection, diff in sync_run.after.items():
        seeded_gosuslugi = sync_run.planted["gosuslugi"][collection]
        seeded_emias = sync_run.planted["emias"][collection]
        assert diff.unreadable == {
            "gosuslugi": set(seeded_gosuslugi["invalid"]),
            "emias": set(seeded_emias["invalid"]),
        }
        assert diff.only["gosuslugi"] == set(seeded_gosuslugi["foreign"]), collection
        assert diff.rejected == set(seeded_gosuslugi["rejected"]), collection
        assert {pair[0] for pair in diff.differing} == set(seeded_gosuslugi["conflict"]), collection
        assert {pair[1] for pair in diff.differing} == set(seeded_emias["conflict"]), collection


async def test_only_unlinked_records_remain_exclusive_to_emias(sync_run: SyncRun) -> None:
    linked = {citizen["policy_number"] for citizen in sync_run.linked}
    for collection, diff in sync_run.after.items():
        records = await sync_run.systems.export("emias", collection)
        planted = sync_run.planted["emias"][collection]
        assert len(diff.only["emias"] | diff.recalled) == planted["unlinked"] + planted["recalled"]
        assert not any(records[ref].get("policyNumber") in linked for ref in diff.only["emias"])


async def test_personal_records_of_unlinked_patients_do_not_reach_gosuslugi(sync_run: SyncRun) -> None:
    linked = {citizen["policy_number"] for citizen in sync_run.linked}
    effects = await sync_run.systems.effects("gosuslugi", client="medmost")
    for collection, name in PERSONAL.items():
        records = await sync_run.systems.export("gosuslugi", collection)
        written = {str(effect["id"]) for effect in effects if effect["collection"] == collection}
        written -= set(sync_run.planted["gosuslugi"][collection]["overruled"])  # replaced by new copies
        assert written
        assert {records[ref][name] for ref in written} <= linked


async def test_one_accepted_write_per_seeded_difference(sync_run: SyncRun) -> None:
    for system in SYSTEMS:
        effects = await sync_run.systems.effects(system)
        assert effects == await sync_run.systems.effects(system, client="medmost")
        writes = Counter(effect["collection"] for effect in effects)
        assert {collection: writes[collection] for collection in COLLECTIONS} == {
            collection: sync_run.planted[system][collection]["writes"] for collection in COLLECTIONS
        }
        assert max(Counter(str(effect["id"]) for effect in effects).values()) == 1


async def test_status_lists_seeded_problems(sync_run: SyncRun) -> None:
    assert sync_run.status.code == 0, str(sync_run.status)
    status = sync_run.status.json()
    for kind, collection in zip(KINDS, COLLECTIONS, strict=True):
        numbers = status["kinds"][kind]
        for state in ("conflict", "invalid", "foreign"):
            listed = numbers["named"].get(state, [])
            for system in SYSTEMS:
                refs = {entry[system] for entry in listed if entry[system] is not None}
                assert refs == set(sync_run.planted[system][collection][state]), (kind, state, system)
        assert numbers["behind"] == numbers["refused"] == numbers["ambiguous"] == numbers["quarantined"] == 0
    assert not any(status["deliveries"].values())
    assert sync_run.audit.code == 0, str(sync_run.audit)


async def test_audit_reads_known_orders_from_list(sync_run: SyncRun) -> None:
    """The order API is rate limited, so fetching each order would make a citywide audit take days."""
    requests = sync_run.audit.json()["kinds"]["request"]
    planted = sync_run.planted["gosuslugi"]["requests"]
    others = {ref for state in ("conflict", "invalid", "foreign") for ref in planted[state]}
    assert requests["from_list"] == requests["gosuslugi"] - len(others)


async def test_audit_reports_record_changed_since_sync(sync_run: SyncRun) -> None:
    systems = sync_run.systems
    linked = {citizen["policy_number"] for citizen in sync_run.linked}
    results = await systems.export("emias", "results")
    unpaired = sync_run.after["results"].only["emias"] | sync_run.after["results"].unreadable["emias"]
    ref = next(ref for ref, body in results.items() if body["policyNumber"] in linked and ref not in unpaired)
    await systems.change("emias", "results", ref, title="Общий анализ мочи по Нечипоренко")
    result = await command(systems, "audit", "--kind", "result", "--json")
    assert result.code == 1, str(result)
    findings = result.json()["findings"]
    assert [(finding["kind"], finding["refs"]["emias"], finding["fields"]) for finding in findings] == [
        ("result", ref, ["title"])
    ]
    assert results[ref]["documentId"] not in findings[0]["key"]
    assert results[ref]["policyNumber"] not in result.out
