"""`medmost demo --channels`: the federal route, with РЭМД and КУ ФЭР."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final

import aiohttp

from medmost.app import App
from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.features.daily_work.status.schemas import ShowStatus
from medmost.features.federal.booking.schemas import ShowBookings
from medmost.features.federal.documents.schemas import ListDocuments
from medmost.features.reconciliation.audit.cli import print_audit
from medmost.features.reconciliation.audit.schemas import AuditNow
from medmost.server.run import serve_app
from medmost.store.records.consents import backlog
from medmost.terminal.output import lang, out
from medmost.terminal.progress import show_progress
from medmost.translation import gettext as _
from medmost_demo.channel_activity import (
    Body,
    book_visit,
    cancel_visit,
    count_canceled,
    export,
    move_visit,
)
from medmost_stand.emias.result_form import doctors_for

DEFAULT_PEOPLE: Final = 30
"""The world is small, because the simulated doctors start a process for every signature."""
_BOOKINGS: Final = 3
"""The first booking stays, the clinic moves the second, and the citizen cancels the third."""
_STEP_TIMEOUT_SECONDS: Final = 600.0


async def visitors_doctor(emias_url: str, citizen: Body) -> str | None:
    """Return the SNILS of the doctor whom the registry selects for a citizen's new result."""
    async with aiohttp.ClientSession(emias_url) as emias:
        policies = await export(emias, "policies")
        schedules = await export(emias, "schedules")
    card = next((row for row in policies if row.get("policyNumber") == citizen["policy_number"]), {})
    return next(iter(doctors_for(card, schedules)), None)


async def run_once(app: App, consents: list[dict[str, Any]], stop: asyncio.Event) -> int:
    """Send data through both services, audit both systems and print the counts. Return the exit code."""
    server = asyncio.create_task(serve_app(app, stop))
    try:
        with show_progress() as progress:
            await run(app, ImportLinks(consents), progress)
            progress("sync", 0, None)
            await _wait_for(lambda: _is_idle(app), server)
            moved = await _simulate_activity(app)
            await app.engine.poll_once()
            await _wait_for(lambda: _is_idle(app), server)
            audit = await run(app, AuditNow(lang=lang()), progress)
        await _print_counts(app, moved)
    finally:
        stop.set()
        await server
    print_audit(audit)
    return 0 if audit.healthy else 1


async def _simulate_activity(app: App) -> list[str]:
    """Book, move and cancel visits. Return the IDs of the moved bookings."""
    systems = app.config.systems
    async with (
        aiohttp.ClientSession(systems.emias.base_url) as emias,
        aiohttp.ClientSession(systems.gosuslugi.base_url) as portal,
    ):
        earlier_visits = {visit["id"] for visit in await export(emias, "visits")}
        bookings: dict[str, str] = {}  # by policy number
        for policy in await export(emias, "policies"):
            number = policy.get("policyNumber", "")
            is_candidate = policy.get("status") == "ACTIVE" and number not in bookings
            if is_candidate and (booking := await book_visit(portal, number)):
                bookings[number] = booking
            if len(bookings) == _BOOKINGS:
                break
        else:
            return []  # a tiny world has too few patients or slots
        _, moved, canceled = bookings
        await cancel_visit(portal, bookings[canceled])
        for visit in await export(emias, "visits"):
            if visit["id"] not in earlier_visits and visit.get("policyNumber") == moved:
                await move_visit(emias, visit)
        return [bookings[moved]]


async def _is_idle(app: App) -> bool:
    """Return whether everything is sent, except for waiting records such as preliminary results."""
    if await app.database.read(backlog.count_by_kind):
        return False
    status = await run(app, ShowStatus())
    deliveries = status.deliveries
    return (
        all(kind.freshness_seconds is not None for kind in status.kinds.values())
        and not (deliveries.due or deliveries.in_flight or deliveries.awaiting_answer)
        and set(await _documents(app)) <= {"registered", "refused"}
    )


async def _documents(app: App) -> dict[str, int]:
    return (await run(app, ListDocuments(limit=0))).counts


async def _wait_for(condition: Callable[[], Awaitable[bool]], server: asyncio.Task[None]) -> None:
    deadline = time.monotonic() + _STEP_TIMEOUT_SECONDS
    while not await condition():
        if server.done() or time.monotonic() > deadline:
            raise Fatal("MM-DEMO-STAND", _("the channels did not finish sending"))
        await asyncio.sleep(0.5)


async def _print_counts(app: App, moved: list[str]) -> None:
    """Print medmost's counts of documents and bookings, and the simulator's counts of what it received."""
    documents = await _documents(app)
    registered = documents.get("registered", 0)
    rejected = documents.get("refused", 0)
    calls = [row for row in (await run(app, ShowBookings())).counts if row.outcome == "done"]
    booked = sum(row.number for row in calls if row.act == "book")
    canceled = sum(row.number for row in calls if row.act == "cancel")
    async with aiohttp.ClientSession(app.config.systems.gosuslugi.base_url) as portal:
        reported_moves = await count_canceled(portal, moved)
    out.print(_(t"REMD: documents registered: {registered}, rejected: {rejected}"))
    out.print(_(t"FER: visits booked: {booked}, moved: {reported_moves}, canceled: {canceled}"))
