"""A task ID that a program has stored still selects the same records."""

from hashlib import sha256

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.daily_work.tasks.schemas import ListTaskRefs, ListTasks, ShowTask, UpdateTask
from support.console.users import add_accounts
from support.memory.clinic import FIRST, Clinic
from support.memory.patients import visit
from support.memory.tasks import (
    BAD_CODE,
    BAD_TIME,
    NEXT_WEEK,
    NORTH,
    SOUTH,
    clinic,
    deliver,
    edit_result,
    hold,
)

__all__ = ["clinic"]


def released_id(*key: str) -> str:
    """Return an ID as the latest release computes it."""
    return "t" + sha256(" ".join(key).encode()).hexdigest()[:9]


async def refs(clinic: Clinic, task: str) -> list[str]:
    return sorted(ref for group in await run(clinic.app, ListTaskRefs(task)) for ref in group.refs)


async def waiting(clinic: Clinic) -> list[str]:
    found = []
    for task in await run(clinic.app, ListTasks()):
        details = await run(clinic.app, ShowTask(task.id))
        pairs = {item.pair for item in details.items if item.waiting_until}
        found += [record.emias.ref for record in details.records if record.pair in pairs]
    return sorted(found)


async def hold_visit(clinic: Clinic) -> None:
    doc = visit(Side.EMIAS, FIRST, 9, organization_oid=NORTH)
    clinic.env.emias.put("visit", doc | {"endTime": "потом"}, "visit")
    await clinic.sync()


@pytest.fixture
async def detail(clinic: Clinic) -> str:
    """Hold results with one error at two clinics and a visit at the first, and return that error."""
    await clinic.env.database.write(add_accounts)
    await hold(clinic, "north", NORTH, BAD_TIME)
    await hold(clinic, "south", SOUTH, BAD_TIME)
    await hold_visit(clinic)
    return (await run(clinic.app, ListTasks(clinic=SOUTH)))[0].detail


async def test_id_selects_all_records_of_a_clinic(clinic: Clinic, detail: str) -> None:
    stored = released_id("clinic", "", NORTH)
    assert stored in [task.id for task in await run(clinic.app, ListTasks())]
    assert [task.id for task in await run(clinic.app, ListTasks(clinic=NORTH))] == [stored]
    assert await refs(clinic, stored) == ["north", "visit"]
    assert (await run(clinic.app, UpdateTask(stored, waiting_until=NEXT_WEEK))).id == stored
    assert await waiting(clinic) == ["north", "visit"]


async def test_id_from_a_filtered_list_never_selects_other_records(clinic: Clinic) -> None:
    await hold(clinic, "north", NORTH, BAD_TIME)
    (part,) = await run(clinic.app, ListTasks(kind="result", cause="invalid"))
    assert part.part_of == released_id("clinic", "", NORTH)
    await hold_visit(clinic)
    assert await refs(clinic, part.id) == ["north"]
    await run(clinic.app, UpdateTask(part.id, waiting_until=NEXT_WEEK))
    assert await waiting(clinic) == ["north"]
    await edit_result(clinic, "north", issuedAt="2026-11-01T09:00:00+03:00")
    with pytest.raises(Fatal, match="MM-TASK-NONE"):
        await refs(clinic, part.id)


async def test_id_from_a_list_of_one_cause_does_not_postpone_a_held_correction(clinic: Clinic) -> None:
    await hold(clinic, "invalid", NORTH, BAD_TIME)
    await deliver(clinic, "corrected", NORTH)
    await edit_result(clinic, "corrected", **BAD_TIME)
    (part,) = await run(clinic.app, ListTasks(cause="invalid"))
    assert await refs(clinic, part.id) == ["invalid"]
    assert await refs(clinic, part.part_of) == ["corrected", "invalid"]
    await run(clinic.app, UpdateTask(part.id, waiting_until=NEXT_WEEK))
    assert await waiting(clinic) == ["invalid"]


async def test_filter_changes_the_id_only_if_it_can_exclude_a_record(clinic: Clinic) -> None:
    await hold(clinic, "north", NORTH, BAD_CODE)
    await hold(clinic, "south", SOUTH, BAD_CODE)
    (task,) = await run(clinic.app, ListTasks(kind="result", cause="invalid"))
    assert task.id == released_id("invalid", "result", task.detail)
    (part,) = await run(clinic.app, ListTasks(kind="result", clinic=SOUTH))
    assert await refs(clinic, part.id) == ["south"]
