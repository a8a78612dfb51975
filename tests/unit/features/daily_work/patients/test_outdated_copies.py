"""The patient page and the count of outdated copies agree, and a safety stop's task has its share."""

from datetime import datetime
from typing import Any

import pytest

from medmost.dispatch import run
from medmost.domain.pair import Pair
from medmost.domain.record import SideState
from medmost.domain.states import Presence
from medmost.domain.values.moscow_time import MOSCOW
from medmost.domain.visibility import shows_outdated_copy
from medmost.features.administration.exports.schemas import Export
from medmost.features.daily_work.patients.coverage import explain_coverage
from medmost.features.daily_work.patients.schemas import ShowPatient
from medmost.features.daily_work.status.collect import status
from medmost.features.daily_work.tasks import snapshot
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowTask
from medmost.features.records.pairs.cli import print_review_list
from medmost.features.records.pairs.schemas import ListPairs, OutdatedCopy, ShowCard
from medmost.features.rollout.stages.schemas import SetPause
from medmost.i18n.journal_entries import record_history
from medmost.store.controls import safety_stops
from medmost.store.records import pairs
from support.memory.app import mappings
from support.memory.clinic import KINDS, Clinic
from support.memory.tasks import (
    BAD_TIME,
    NORTH,
    SOUTH,
    both_databases,
    clinic,
    deliver,
    edit_result,
    fail_results,
    hold,
)

pytestmark = pytest.mark.slow

__all__ = ["clinic"]


async def counted(clinic: Clinic) -> int:
    """Return the overview's count, after checking that its list has as many records."""
    count = (await status(clinic.env.engine)).tasks.outdated_copies
    assert len(await run(clinic.app, ListPairs(state="outdated"))) == count
    return count


async def displayed(clinic: Clinic) -> list[str]:
    (pair,) = await clinic.env.database.read(lambda tx: pairs.latest_ids(tx, "result", 1))
    records = (await run(clinic.app, ShowPatient(pair=pair))).records
    return sorted(record.visible for record in records if record.record.kind == "result")


async def read_without_sending(clinic: Clinic) -> None:
    clinic.env.emias.edit("result", "a", conclusion="Исправлено")
    await clinic.env.engine.poll_once(KINDS)


@both_databases
@pytest.mark.parametrize("paused", ["result", "gosuslugi"])
async def test_pause_counts_changed_copies_at_once_but_no_missing_ones(clinic: Clinic, paused: str) -> None:
    for ref in ("corrected", "canceled", "deleted", "unchanged"):
        await deliver(clinic, ref, NORTH)
    await run(clinic.app, SetPause(paused=True, kind=paused))
    await hold(clinic, "new", NORTH, {})
    clinic.env.emias.edit("result", "corrected", conclusion="Исправлено")
    clinic.env.emias.edit("result", "canceled", status="CANCELLED")
    clinic.env.emias.remove("result", "deleted")
    await clinic.sync()
    assert await displayed(clinic) == ["no", "previous", "previous", "previous", "yes"]
    assert await counted(clinic) == 3
    clinic.clock.at += 3600
    assert await counted(clinic) == 3
    await run(clinic.app, SetPause(paused=False, kind=paused))
    await clinic.sync()
    assert await counted(clinic) == 0


@both_databases
async def test_list_of_outdated_copies_has_pages_and_filters(clinic: Clinic) -> None:
    for ref, oid in (("a", NORTH), ("current", NORTH), ("b", SOUTH), ("c", NORTH)):
        await deliver(clinic, ref, oid)
    await run(clinic.app, SetPause(paused=True, kind="result"))
    await edit_result(clinic, "a", conclusion="Исправлено")
    await edit_result(clinic, "b", conclusion="Исправлено", **BAD_TIME)  # has a task and a delivery
    await edit_result(clinic, "c", conclusion="Исправлено")

    async def listed(**filters: Any) -> list[str | None]:
        return [row.emias.ref for row in await run(clinic.app, ListPairs(state="outdated", **filters))]

    first = await run(clinic.app, ListPairs(state="outdated", limit=1))
    assert (await counted(clinic), await listed(limit=2)) == (3, ["a", "b"])
    assert await listed(after=first[0].pair) == ["b", "c"]
    assert (await listed(clinic=NORTH), await listed(kind="policy")) == (["a", "c"], [])


@both_databases
async def test_list_export_and_record_give_each_cause_and_age(
    clinic: Clinic, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for ref in ("a", "current"):
        await deliver(clinic, ref, NORTH)
    fail_results(clinic, "Исправлено")
    await edit_result(clinic, "a", conclusion="Исправлено")
    (row,) = await run(clinic.app, ListPairs(state="outdated"))
    card = await run(clinic.app, ShowCard(row.pair))
    copy = card.outdated
    assert copy is not None
    assert (card.visible, copy.cause, copy.last_error, row.outdated) == ("previous", "failing", "500", copy)
    assert copy.next_attempt == card.deliveries[0].next
    assert "failed" in [step.tone for step in record_history(card.story, row.pair, "en")]
    assert (await run(clinic.app, ShowCard(row.pair + 1))).outdated is None

    async def listed() -> OutdatedCopy | None:
        return (await run(clinic.app, ListPairs(state="outdated")))[0].outdated

    since = card.deliveries[0].since
    clinic.clock.at = since + 5400
    await clinic.env.database.write(
        lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHANGES", kind="result", at=clinic.clock.at)
    )
    stopped = await listed()
    assert stopped is not None
    assert (stopped.cause, stopped.age_seconds, stopped.next_attempt) == ("safety_stop", 5400, None)
    await run(clinic.app, SetPause(paused=True, kind="result"))
    exported = await run(clinic.app, Export("waiting", state="outdated", lang="en", labels=True))
    cells = dict(zip(exported.columns, exported.rows[0], strict=True))
    assert (cells["Reason"], cells["Age in hours"]) == ("sending is paused (500)", 1.5)
    assert cells["Outdated since"] == datetime.fromtimestamp(int(since), MOSCOW).isoformat()
    monkeypatch.setenv("MEDMOST_LANG", "en")
    print_review_list(await run(clinic.app, ListPairs(state="outdated")))
    assert {"paused", "(500)", "h)"} <= set(capsys.readouterr().out.split())


async def test_overview_links_failing_corrections_to_the_list(clinic: Clinic) -> None:
    await deliver(clinic, "a", NORTH)
    fail_results(clinic, "Проба")
    await hold(clinic, "new", NORTH, {})
    await edit_result(clinic, "a", conclusion="Исправлено")
    causes = (await explain_coverage(clinic.app)).causes
    assert {(cause.code, cause.count, cause.page) for cause in causes} == {
        ("failing", 1, ""),
        ("failing_correction", 1, "/tasks?cause=outdated"),
    }


async def test_unobstructed_correction_is_counted_after_a_minute(clinic: Clinic) -> None:
    await deliver(clinic, "a", NORTH)
    await read_without_sending(clinic)
    clinic.clock.at += 59
    assert await counted(clinic) == 0
    clinic.clock.at += 1
    assert await counted(clinic) == 1


async def test_failing_correction_is_counted_at_once(clinic: Clinic) -> None:
    await deliver(clinic, "a", NORTH)
    await read_without_sending(clinic)
    clinic.env.gosuslugi.start_outage()
    await clinic.env.engine.run_until_idle(0.0)
    assert await counted(clinic) == 1


async def test_outage_counts_a_correction_before_its_first_attempt(clinic: Clinic) -> None:
    await deliver(clinic, "a", NORTH)
    clinic.env.gosuslugi.start_outage()
    await read_without_sending(clinic)
    assert await counted(clinic) == 1


async def test_held_correction_is_not_counted_after_its_copy_is_withdrawn(clinic: Clinic) -> None:
    for ref in ("a", "b"):
        await deliver(clinic, ref, NORTH)
    await edit_result(clinic, "a", conclusion="Исправлено", **BAD_TIME)
    assert (await displayed(clinic), await counted(clinic)) == (["no", "yes"], 0)


@pytest.mark.parametrize(
    ("state", "doctor", "is_outdated"),
    [
        ("refused", "Иванов", True),
        ("refused", "Зверев", False),
        ("conflict", "Иванов", True),
        ("level", "Зверев", False),
    ],
)
def test_held_record_is_outdated_only_if_the_clinic_has_changed_it(
    state: str, doctor: str, is_outdated: bool
) -> None:
    delivered = {"status": "final", "doctor_name": "Зверев"}
    copy = SideState(ref="g", presence=Presence.HERE, current=delivered, baseline=delivered)
    source = SideState(
        ref="e", presence=Presence.HERE, current=delivered | {"doctor_name": doctor}, baseline=delivered
    )
    pair = Pair(id=1, kind="result", gosuslugi=copy, emias=source)
    assert shows_outdated_copy(pair, mappings()["result"].kind, state, "") is is_outdated


@both_databases
async def test_task_of_a_safety_stop_counts_its_changes_and_outdated_copies(clinic: Clinic) -> None:
    await deliver(clinic, "a", NORTH)
    await clinic.env.database.write(
        lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHANGES", kind="result", at=clinic.clock.at)
    )
    await hold(clinic, "new", NORTH, {})
    await edit_result(clinic, "a", conclusion="Исправлено")
    (task,) = await run(clinic.app, ListTasks())
    assert (task.count, task.exposed, await counted(clinic)) == (2, 1, 1)
    details = await run(clinic.app, ShowTask(task.id, values=True))
    assert (details.records, details.safety_stops) == ([], [1])


async def test_patient_page_names_a_task_that_is_newer_than_the_cached_list(
    clinic: Clinic, monkeypatch: pytest.MonkeyPatch
) -> None:
    await hold(clinic, "first", NORTH, BAD_TIME)
    monkeypatch.setattr(snapshot, "ITEMS_PER_SECOND", 0.01)  # the list is cached, as in a large installation
    await run(clinic.app, ListTasks())
    clinic.clock.at += 1
    await hold(clinic, "second", NORTH, {"status": "UNKNOWN"})
    (pair,) = await clinic.env.database.read(lambda tx: pairs.latest_ids(tx, "result", 1))
    records = (await run(clinic.app, ShowPatient(pair=pair))).records
    assert len({record.task for record in records if record.task}) == 2
