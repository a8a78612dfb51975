"""Tests for safety stops, which suspend writes after a suspicious change until an operator releases them."""

from __future__ import annotations

import sqlite3
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import orjson
import pytest
from msgspec.structs import replace

from medmost.domain.brakes import Limit
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.status.collect import status
from medmost.i18n.brakes import REASONS
from medmost.mapping import load_mappings
from medmost.store.controls import brakes
from medmost.store.controls import stages as kind_stages
from medmost.store.history import events as event_log
from medmost.store.records import cursors
from medmost.sync.guards import brakes as brake_checks
from medmost.sync.guards.environment import Canary, EnvironmentGuard, verify_environment, verify_rules
from medmost.sync.inbound.ingest import READ, WEBHOOK, ingest_mapped
from medmost.sync.outbound.claim import claim
from medmost.sync.pairs.context import Limits
from medmost.systems.contract import Page
from support.memory.app import Town, town

G, E = Side.GOSUSLUGI, Side.EMIAS
POLICY = {rule.name: rule.example for rule in load_mappings()["policy"].rule.fields}


async def synced_policies(here: Town, count: int) -> list[str]:
    """Create `count` policies in EMIAS, synchronize them and return their EMIAS IDs."""
    mapping = here.context.mappings["policy"]
    refs = []
    for index in range(count):
        fields = {**POLICY, "policy_number": f"77564108341{index:05}", "snils": None}
        refs.append(here.emias.put("policy", mapping.write(E, fields, None)))
    await here.settles()
    assert await here.states("policy") == {"level": count}
    return refs


async def active_stops(here: Town) -> list[tuple[str, str, str, str]]:
    stops = await here.database.read(brakes.standing)
    return [(stop.code, stop.system, stop.kind, stop.detail) for stop in stops]


async def events(here: Town) -> list[tuple[str, str, str, str]]:
    return [row[2:] for row in await here.database.read(lambda tx: event_log.events_after(tx, 0))]


def write_count(here: Town) -> int:
    return len(here.gosuslugi.written("policy"))


async def release_all(here: Town) -> None:
    def release(tx: sqlite3.Connection) -> None:
        brake_checks.release(tx, here.context, brakes.standing(tx), "anna")

    await here.database.write(release)


async def test_mass_delete_triggers_a_stop(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 30)
        before = write_count(here)
        for ref in refs[:21]:
            here.emias.remove("policy", ref)
        await here.settles()
        assert await active_stops(here) == [("MM-BRAKE-DELETES", "emias", "policy", "deletes:21/20")]
        assert write_count(here) == before
        await here.settles()
        assert (await events(here)).count(("brake", "emias", "policy", "MM-BRAKE-DELETES")) == 1
        report = await status(here.engine)
        assert orjson.dumps(report)  # all keys are plain strings
        assert (report["healthy"], report["kinds"]["policy"]["brake"]) == (False, "deletes:21/20")
        assert [stop["code"] for stop in report["brakes"]] == ["MM-BRAKE-DELETES"]
        await release_all(here)
        await here.settles()
        assert write_count(here) == before + 21
        assert (await active_stops(here), (await events(here))[-1][0]) == ([], "brake-ok")


async def test_deletes_within_the_limit_are_propagated(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 30)
        for ref in refs[:20]:
            here.emias.remove("policy", ref)
        await here.settles()
        assert await active_stops(here) == []
        assert await here.states("policy") == {"level": 10}


async def test_deletes_add_up_across_an_interrupted_polling_cycle(tmp_path: Path) -> None:
    """Polling is interrupted after each page, but it counts as one cycle until it completes."""
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 25)

        async def ingest_page(page_refs: list[str], at: float) -> None:
            for ref in page_refs:
                here.emias.remove("policy", ref)
            observations = [here.context.map_observation(here.emias.seen("policy", ref)) for ref in page_refs]
            await here.database.write(lambda tx: cursors.start_cycle(tx, "emias", "policy", at))
            await here.database.write(
                lambda tx: ingest_mapped(tx, here.context, observations, act="poll.changes")
            )

        now = here.context.clock.now()
        await ingest_page(refs[:12], now)
        await ingest_page(refs[12:20], now + 60)
        assert await active_stops(here) == []
        await ingest_page(refs[20:21], now + 120)
        assert [stop[0] for stop in await active_stops(here)] == ["MM-BRAKE-DELETES"]


async def test_new_polling_cycle_resets_the_counters(tmp_path: Path) -> None:
    def count_change(tx: sqlite3.Connection, *times: tuple[float, bool]) -> cursors.CycleCounters:
        for at, finishes in times:
            cursors.start_cycle(tx, "emias", "policy", at)
            if finishes:
                cursors.finish_cycle(tx, "emias", "policy", at)
        return cursors.add_to_counters(tx, "emias", "policy", cursors.CycleCounters(1, 1, 1))

    async with town(tmp_path) as here:
        write = here.database.write
        assert (await write(lambda tx: count_change(tx, (1000.0, False)))).deletes == 1
        assert (await write(lambda tx: count_change(tx, (1100.0, False)))).deletes == 2
        assert (await write(lambda tx: count_change(tx, (1200.0, True)))).deletes == 3
        assert (await write(lambda tx: count_change(tx, (1300.0, False)))).deletes == 1
        assert (
            await write(lambda tx: count_change(tx, (1300.0 + cursors.RESUME_WINDOW_SECONDS + 1, False)))
        ).deletes == 1
        assert (
            await write(lambda tx: count_change(tx, (1200.0, False)))
        ).deletes == 1  # the clock was set back


async def test_deletes_made_by_medmost_are_not_counted(tmp_path: Path) -> None:
    """A poll can return these deletes before their responses are processed, or after those are lost."""
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 30)
        for ref in refs[:20]:
            here.emias.remove("policy", ref)
        await here.engine.pollers[E].poll_once("policy")
        requests = (await here.database.write(lambda tx: claim(tx, here.context, G, 64))).requests
        assert [request.op for request in requests] == ["delete"] * 20
        for request in requests:
            here.gosuslugi.remove("policy", request.ref or "")
        others = [
            ref for ref in here.gosuslugi.refs("policy") if ref not in {request.ref for request in requests}
        ]
        here.gosuslugi.remove("policy", others[0])
        await here.engine.pollers[G].poll_once("policy")
        counters = await here.database.write(
            lambda tx: cursors.add_to_counters(tx, "gosuslugi", "policy", cursors.CycleCounters(0, 0, 0))
        )
        assert (counters.deletes, await active_stops(here)) == (1, [])


async def test_repeated_tombstone_is_counted_once(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 21)
        for ref in refs[:15]:
            here.emias.remove("policy", ref)
        for _ in range(2):
            observations = [here.context.map_observation(here.emias.seen("policy", ref)) for ref in refs[:15]]
            await here.database.write(
                lambda tx, observations=observations: ingest_mapped(
                    tx, here.context, observations, act="poll.changes"
                )
            )
            for ref in refs[:15]:
                here.emias._records["policy"][ref].version += 1
        assert await active_stops(here) == []


async def test_deletes_from_individual_webhooks_add_up(tmp_path: Path) -> None:
    """Deletes from webhooks are summed from the start of the last polling cycle."""
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 25)
        for ref in refs[:21]:
            here.emias.remove("policy", ref)
            observations = [here.context.map_observation(here.emias.seen("policy", ref))]
            await here.database.write(
                lambda tx, observations=observations: ingest_mapped(
                    tx, here.context, observations, act="webhook"
                )
            )
        assert [stop[0] for stop in await active_stops(here)] == ["MM-BRAKE-DELETES"]


async def test_mass_change_triggers_a_stop(tmp_path: Path) -> None:
    async with town(tmp_path, limits=Limits(changes=Limit(percent=30, least=10))) as here:
        refs = await synced_policies(here, 30)
        for ref in refs[:10]:
            here.emias.edit("policy", ref, phone="+79161112233")
        await here.settles()
        assert await active_stops(here) == []
        before = write_count(here)
        for ref in refs[:11]:
            here.emias.edit("policy", ref, phone="+79161112244")
        await here.settles()
        assert await active_stops(here) == [("MM-BRAKE-CHANGES", "emias", "policy", "changes:11/10")]
        assert write_count(here) == before


async def test_repeated_edits_of_one_record_count_as_one_change(tmp_path: Path) -> None:
    async with town(tmp_path, limits=Limits(changes=Limit(percent=30, least=10))) as here:
        refs = await synced_policies(here, 12)
        for number in range(15):
            here.emias.edit("policy", refs[0], phone=f"+791611122{number:02}")
            observations = [here.context.map_observation(here.emias.seen("policy", refs[0]))]
            await here.database.write(
                lambda tx, observations=observations: ingest_mapped(
                    tx, here.context, observations, act="webhook"
                )
            )
        assert await active_stops(here) == []


async def test_empty_listing_triggers_a_stop(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await synced_policies(here, 5)
        records = here.emias._records.pop("policy")
        await here.engine.pollers[E].poll_once("policy", "everything")
        assert await active_stops(here) == [("MM-BRAKE-EMPTY", "emias", "policy", "listed:0/5")]
        assert await here.states("policy") == {"level": 5}
        here.emias._records["policy"] = records
        await release_all(here)
        await here.settles()
        assert (await active_stops(here), await here.states("policy")) == ([], {"level": 5})


async def test_records_created_during_a_full_read_trigger_no_stop(tmp_path: Path) -> None:
    """The first full read of an empty system is still running when medmost creates records there."""
    async with town(tmp_path) as here:
        everything = here.gosuslugi.everything

        async def slow_full_read(kind: str) -> AsyncIterator[Page]:
            async for page in everything(kind):
                yield page
            await synced_policies(here, 25)

        here.gosuslugi.everything = slow_full_read  # type: ignore[method-assign]  # simulates a slow read
        await here.engine.pollers[G].poll_once("policy", "everything")
        assert await active_stops(here) == []


async def test_tombstones_in_a_full_read_do_not_count_as_an_empty_listing(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 25)
        for ref in refs[:15]:
            here.emias.remove("policy", ref)
        await here.engine.pollers[E].poll_once("policy", "everything")
        assert await active_stops(here) == []


async def test_version_regression_triggers_a_stop(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 21)
        for ref in refs:
            here.emias.edit("policy", ref, phone="+79161112244")
        await here.settles()
        for stored in here.emias._records["policy"].values():  # the system is restored from a backup
            stored.version = 1
        await here.engine.pollers[E].poll_once("policy", "everything")
        assert await active_stops(here) == [("MM-BRAKE-VERSIONS", "emias", "policy", "versions:21/20")]


@pytest.mark.parametrize("act", [WEBHOOK, READ])
async def test_late_webhooks_and_reads_are_not_version_regressions(tmp_path: Path, act: str) -> None:
    """Outdated versions count as a regression only if polling returns them.

    After medmost was down, a system retries webhooks for hours, by which time polling has returned newer
    versions. Individual reads can also be late, because a process can be suspended before it ingests them.
    """
    async with town(tmp_path) as here:
        refs = await synced_policies(here, 25)
        late = [here.context.map_observation(here.emias.seen("policy", ref)) for ref in refs]
        for ref in refs:
            here.emias.edit("policy", ref, phone="+79161112244")
        await here.settles()
        await here.database.write(
            lambda tx: cursors.start_cycle(tx, "emias", "policy", here.context.clock.now() + 1)
        )
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, late, act=act))
        assert await active_stops(here) == []
        await here.database.write(lambda tx: ingest_mapped(tx, here.context, late, act="poll.changes"))
        assert await active_stops(here) == [("MM-BRAKE-VERSIONS", "emias", "policy", "versions:25/20")]


async def test_global_stop_blocks_writes(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await here.database.write(
            lambda tx: brakes.hold(tx, "MM-BRAKE-RULES", detail="changed:emias", at=1.0)
        )
        mapping = here.context.mappings["policy"]
        here.emias.put("policy", mapping.write(E, POLICY, None))
        await here.settles()
        assert (await here.states("policy"), write_count(here)) == ({"behind": 1}, 0)
        await release_all(here)
        await here.settles()
        assert (await here.states("policy"), write_count(here)) == ({"level": 1}, 1)


def add_stop(**scope: str) -> Callable[[sqlite3.Connection], bool]:
    return lambda tx: brakes.hold(tx, "MM-BRAKE-DELETES", detail="deletes:30/20", at=1.0, **scope)


async def test_stops_are_tracked_per_system_and_kind(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        assert await here.database.write(add_stop(kind="policy", system="emias"))
        assert not await here.database.write(add_stop(kind="policy", system="emias"))
        assert await here.database.write(add_stop(kind="policy", system="gosuslugi"))
        assert await here.database.write(add_stop(kind="visit", system="emias"))
        stages = await here.database.read(kind_stages.stages)
        assert {kind for kind, (_, reason, _) in stages.items() if reason} == {"policy", "visit"}


# ---------------------------------------------------------------- oscillating values
async def test_third_flip_opens_a_conflict(tmp_path: Path) -> None:
    """Two writers overwrite each other's value. Changes propagate until the pattern is clearly automated."""
    async with town(tmp_path) as here:
        (ref,) = await synced_policies(here, 1)
        (other,) = here.gosuslugi.refs("policy")
        turns = 0
        while await here.states("policy") == {"level": 1}:
            if turns % 2:
                here.gosuslugi.edit("policy", other, Телефон="+7(916)0000002")
            else:
                here.emias.edit("policy", ref, phone="+79160000001")
            await here.settles()
            turns += 1
            assert turns < 8
        assert (turns, await here.states("policy")) == (4, {"conflict": 1})
        assert "refused" in [event[0] for event in await events(here)]
        writes = len(here.emias.written()) + len(here.gosuslugi.written())
        await here.settles()
        assert len(here.emias.written()) + len(here.gosuslugi.written()) == writes


async def test_alternating_edits_in_one_system_open_no_conflict(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await synced_policies(here, 1)
        (other,) = here.gosuslugi.refs("policy")
        for turn in range(8):
            here.gosuslugi.edit("policy", other, Телефон=f"+7(916)000000{1 + turn % 2}")
            await here.settles()
            assert await here.states("policy") == {"level": 1}


# ---------------------------------------------------------------- environment checks
async def test_changed_or_deleted_canary_triggers_a_global_stop(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        (ref,) = await synced_policies(here, 1)
        guard = EnvironmentGuard(here.context, here.database, dict(here.systems), {E: Canary("policy", ref)})
        await guard.check()
        here.emias.goes_down()
        await guard.check()
        here.emias.comes_back()
        await guard.check()
        assert await active_stops(here) == []
        here.emias.edit("policy", ref, phone="+79160000001")
        await guard.check()
        await guard.check()
        assert await active_stops(here) == [("MM-BRAKE-CANARY", "emias", "", "canary:changed")]
        await release_all(here)
        await guard.check()
        assert await active_stops(here) == []
        here.emias.remove("policy", ref)
        await guard.check()
        assert await active_stops(here) == [("MM-BRAKE-CANARY", "emias", "", "canary:gone")]


async def test_system_that_stops_reporting_its_environment_triggers_a_stop(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        guard = EnvironmentGuard(here.context, here.database, dict(here.systems), environment="stand")
        await guard.check()
        assert await active_stops(here) == []  # neither system has responded yet
        for system in here.systems.values():
            system.state = replace(system.state, last_ok="2026-11-23T10:00:00Z", environment="stand")
        await guard.check()
        assert await active_stops(here) == []
        here.emias.state = replace(here.emias.state, environment=None)
        await guard.check()
        assert [stop[0] for stop in await active_stops(here)] == ["MM-BRAKE-ENVIRONMENT"]


async def test_database_is_bound_to_one_environment(tmp_path: Path) -> None:
    async with town(tmp_path) as here:
        await here.database.write(lambda tx: verify_environment(tx, "stand"))
        await here.database.write(lambda tx: verify_environment(tx, "stand"))
        with pytest.raises(Fatal, match="MM-STATE-ENVIRONMENT"):
            await here.database.write(lambda tx: verify_environment(tx, "production"))


async def test_unreviewed_settings_change_triggers_a_global_stop(tmp_path: Path) -> None:
    async with town(tmp_path) as here:

        async def stops_at_startup(**settings: str) -> bool:
            return await here.database.write(lambda tx: verify_rules(tx, here.context, settings))

        assert not await stops_at_startup(emias="one", gosuslugi="one")
        assert not await stops_at_startup(emias="one", gosuslugi="one")
        await here.settles()
        assert await stops_at_startup(emias="two", gosuslugi="one")
        assert await active_stops(here) == [("MM-BRAKE-RULES", "", "", "changed:emias")]
        assert not await stops_at_startup(emias="two", gosuslugi="one")  # the stop is already active
        await release_all(here)
        assert not await stops_at_startup(emias="two", gosuslugi="one")
        assert await active_stops(here) == []


def test_every_reason_has_russian_and_english_text() -> None:
    for code, reason in REASONS.items():
        assert code.startswith(("MM-BRAKE-", "MM-GATE-"))
        assert all((reason.text("ru"), reason.text("en"), reason.advice("ru"), reason.advice("en")))
        assert "medmost " in reason.advice("ru")
