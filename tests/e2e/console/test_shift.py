"""The report for the next shift: what went wrong and until when, and what people did."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.store.history import events
from support.console.server import Office, office

HOUR = 3600.0


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        yield made


async def happens(here: Office, hours_ago: float, *event: str) -> None:
    at = here.app.context.clock.now() - hours_ago * HOUR
    await here.app.database.write(lambda tx: events.add_event(tx, at, *event))


async def report(here: Office, hours: float = 12.0) -> dict[str, Any]:
    return (await here.does("shift.show", hours=hours))[1]


def spans(told: dict[str, Any]) -> list[tuple[str, str, float | None, int]]:
    """Each trouble with the hours that it took; None while it lasts."""
    return [
        (
            one["event"],
            one["system"],
            one["until"] and round((one["until"] - one["since"]) / HOUR, 1),
            one["count"],
        )
        for one in told["troubles"]
    ]


async def test_outage_stays_on_record_with_its_length(here: Office) -> None:
    await happens(here, 9, "unreachable", "emias", "", "MM-SYS-DOWN")
    await happens(here, 6.5, "reachable", "emias")
    await happens(here, 2, "brake", "gosuslugi", "policy", "MM-BRAKE-DELETES")
    assert spans(await report(here)) == [("brake", "gosuslugi", None, 1), ("unreachable", "emias", 2.5, 1)]
    assert spans(await report(here, 4)) == [("brake", "gosuslugi", None, 1)], "over before this shift"


async def test_an_end_ends_only_its_own_trouble(here: Office) -> None:
    for code in ("MM-BRAKE-DELETES", "MM-BRAKE-EMPTY"):
        await happens(here, 3, "brake", "emias", "policy", code)
    await happens(here, 2, "brake-ok", "emias", "policy", "MM-BRAKE-EMPTY")
    still = [one["code"] for one in (await report(here))["troubles"] if one["until"] is None]
    assert still == ["MM-BRAKE-DELETES"]


async def test_alike_refusals_are_one_row(here: Office) -> None:
    for hours in (11, 3, 2.9, 2.8):
        await happens(here, hours, "refused", "emias", "visit", "MM-X")
    assert [(one["event"], one["count"]) for one in (await report(here))["troubles"]] == [
        ("refused", 3),
        ("refused", 1),
    ]


async def test_people_are_counted_by_what_they_did(here: Office) -> None:
    await here.disagree(3)
    rows = (await here.does("conflicts.page"))[1]["rows"]
    for row in rows:
        await here.does("conflicts.resolve", id=row["id"], take="emias", actor="anna")
    await here.does("pause", kind="visit", paused=True, actor="boris", reason="сверяем")
    acts = [(one["actor"], one["act"], one["count"]) for one in (await report(here))["acts"]]
    assert acts == [("boris", "pause", 1), ("anna", "conflict.resolve", 3)]


async def test_page_tells_it_to_the_next_shift(here: Office) -> None:
    await happens(here, 9, "unreachable", "emias", "", "MM-SYS-DOWN")
    await happens(here, 6.5, "reachable", "emias")
    await here.does("pause", kind="visit", paused=True, actor="boris", reason="сверяем")
    async with here.browser("viewer") as client, client.session.get("/shift?hours=24&lang=ru") as answer:
        page = await answer.text()
    assert answer.status == 200
    for text in ("система не отвечает", "2 ч 30 мин", "boris", "Приостановлено", "Нужна проверка"):
        assert text in page
    async with here.browser("viewer") as client:
        status, told = await client.ask("GET", "/api/v1/shift?hours=24")
    assert (status, told["troubles"][0]["event"]) == (200, "unreachable")
