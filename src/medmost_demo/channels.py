"""`medmost demo --channels`: РЭМД, КУ ФЭР, ФЕРЗЛ and СМЭВ 3 together."""

import asyncio
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Final

import aiohttp
import msgspec

from medmost.app import App
from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.features.administration.users.schemas import AddUser
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.features.daily_work.status.schemas import ShowStatus
from medmost.features.federal.booking.schemas import ShowBookings
from medmost.features.federal.documents.schemas import ListDocuments
from medmost.features.reconciliation.audit.cli import print_audit
from medmost.features.reconciliation.audit.schemas import AuditNow
from medmost.server.run import serve_app
from medmost.store.channels import policy_checks
from medmost.store.records.consents import backlog
from medmost.terminal.output import lang, localized, out
from medmost.terminal.progress import show_progress
from medmost.translation import gettext as _
from medmost_demo.channel_activity import (
    HEALTH_COLLECTIONS,
    Body,
    book_visit,
    cancel_visit,
    complete_requests,
    count_canceled,
    export,
    move_visit,
)

SIMULATOR_FLAGS: Final = ("--documents", "--hub", "--ferzl", "--events")
_VACCINATIONS: Final = _(
    "REMD: the simulator registers vaccinations in edition 170, which the real REMD no longer accepts."
)
DEFAULT_PEOPLE: Final = 30
"""The world is small, because the simulated doctors start a process for every signature."""
_BOOKINGS: Final = 3
"""The first booking stays, the clinic moves the second, and the citizen cancels the third."""
_STEP_TIMEOUT_SECONDS: Final = 600.0


class DemoDoctor(msgspec.Struct, frozen=True):
    """The doctor whom the visitor plays, and a citizen with a result for that doctor to sign."""

    snils: str
    citizen: Body


async def clear_health_pages(portal_url: str) -> None:
    """Delete the portal's generated records, which the federal channels could not have delivered."""
    async with aiohttp.ClientSession(portal_url, raise_for_status=True) as portal:
        for collection in HEALTH_COLLECTIONS:
            for record in await export(portal, collection):
                (await portal.delete(f"/stand/act/{collection}/{record['id']}")).release()


async def reserve_doctor(
    folder: Path, emias_url: str, people: list[Body], showcase: Body | None
) -> DemoDoctor | None:
    """Choose a doctor with a final laboratory result, and stop the simulator from signing for that doctor.

    The doctors of the showcase citizen come last, so that those results are signed right after linking.
    """
    citizens = {
        person["policy_number"]: person for person in people if person["trusted"] and not person["planted"]
    }
    async with aiohttp.ClientSession(emias_url) as emias:
        results = await export(emias, "results")
    number = showcase and showcase["policy_number"]
    needed = {_doctor_of(result) for result in results if result.get("policyNumber") == number}
    results.reverse()
    for result in sorted(results, key=lambda result: _doctor_of(result) in needed):
        if (result.get("status"), result.get("type")) == ("FINAL", "LAB") and result[
            "policyNumber"
        ] in citizens:
            snils = result["doctor"]["snils"]
            settings = folder / "systems.toml"
            command = '"medmost_stand.doctor"'
            text = settings.read_text(encoding="utf-8").replace(command, f'{command}, "--except", "{snils}"')
            settings.write_text(text, encoding="utf-8")
            return DemoDoctor(snils, citizens[result["policyNumber"]])
    return None


def _doctor_of(result: Body) -> str:
    return str((result.get("doctor") or {}).get("snils"))


async def invite_visitor(app: App, signer: DemoDoctor | None, password: str) -> list[str]:
    """Create the doctor's account, and return suggestions for trying the channels."""
    booking = localized(_("FER: book a visit in the citizen's account."))
    overview = localized(
        _(
            "Open the overview. A record can be in sync and still not be visible, because Gosuslugi shows "
            "only its own bookings and some signed documents."
        )
    )
    vaccinations = localized(_VACCINATIONS)
    if signer is None:
        return [booking, overview, vaccinations]
    console = app.config.console.url
    await run(app, AddUser("doctor", "doctor", password, snils=signer.snils, actor="demo"))
    command = f"{sys.executable} -m medmost_stand.doctor --archive documents.zip"
    citizen = f"{signer.citizen['login']} / {signer.citizen['password']}"
    signing = localized(
        _(
            t"REMD: open {console}/signing as doctor / {password}, download the archive, run\n{command}\nand "
            t"upload the signatures. The result appears on the health page of {citizen}"
        )
    )
    return [booking, signing, overview, vaccinations]


async def run_once(app: App, consents: list[dict[str, Any]], stop: asyncio.Event) -> int:
    """Send data through every channel, audit both systems and print the counts. Return the exit code."""
    server = asyncio.create_task(serve_app(app, stop))
    try:
        with show_progress() as progress:
            await run(app, ImportLinks(consents), progress)
            progress("sync", 0, None)
            await _wait_for(lambda: _is_idle(app), server)
            moved = await _simulate_activity(app, {consent["policy_number"] for consent in consents})
            await app.engine.poll_once()
            await _wait_for(lambda: _is_idle(app), server)
            await _wait_for(lambda: _has_checked_policies(app), server)
            audit = await run(app, AuditNow(lang=lang()), progress)
        await _print_counts(app, moved)
    finally:
        stop.set()
        await server
    print_audit(audit)
    return 0 if audit.healthy else 1


async def _simulate_activity(app: App, policy_numbers: set[str]) -> list[str]:
    """Book, move and cancel visits, and complete the open requests. Return the IDs of the moved bookings."""
    systems = app.config.systems
    async with (
        aiohttp.ClientSession(systems.emias.base_url) as emias,
        aiohttp.ClientSession(systems.gosuslugi.base_url) as portal,
    ):
        await complete_requests(emias, policy_numbers)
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


async def _received(app: App, service: str, key: str) -> int:
    """Return the number of messages that a simulated service has received."""
    url = f"{app.config.systems.gosuslugi.base_url}/stand/{service}"
    async with aiohttp.ClientSession() as session, session.get(url) as response:
        return len((await response.json())[key])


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


async def _has_checked_policies(app: App) -> bool:
    now = app.context.clock.now()
    return await app.database.read(
        lambda tx: not policy_checks.new_links(tx, 1) and not policy_checks.due(tx, now)
    )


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
    checked = await _received(app, "ferzl", "asked")
    statuses = await _received(app, "smev3", "messages")
    out.print(_(t"REMD: documents registered: {registered}, rejected: {rejected}"))
    out.print(_VACCINATIONS)
    out.print(_(t"FER: visits booked: {booked}, moved: {reported_moves}, canceled: {canceled}"))
    out.print(_(t"FERZL: policies checked: {checked}"))
    out.print(_(t"SMEV 3: statuses sent: {statuses}"))
