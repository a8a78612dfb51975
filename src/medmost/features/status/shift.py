"""The report for the next shift."""

from __future__ import annotations

import orjson
from msgspec import structs

from medmost.app import App
from medmost.features.common.service import kind_title
from medmost.features.status.schemas import PersonsActs, ShiftReport, ShiftTrouble, ShowShift
from medmost.store.history import incidents, journal
from medmost.store.history.incidents import Trouble
from medmost.store.transaction import Transaction

HOUR = 3600.0
MOST_TROUBLES, MOST_ACTS = 200, 10_000
NO_WORK = ("sign-in", "sign-in.refused", "sign-out")


async def show_shift(app: App, request: ShowShift) -> ShiftReport:
    """Returns what went wrong in the last hours, and who did what how often."""
    now = app.context.clock.now()
    begin = now - request.hours * HOUR

    def look(tx: Transaction) -> ShiftReport:
        listed = incidents.since(tx, begin, MOST_TROUBLES + 1)
        entries = journal.by_people(tx, begin, MOST_ACTS + 1)
        return ShiftReport(
            since=begin,
            until=now,
            troubles=[_line(app, trouble) for trouble in listed[:MOST_TROUBLES]],
            acts=_counted(entries[:MOST_ACTS]),
            more=len(listed) > MOST_TROUBLES or len(entries) > MOST_ACTS,
        )

    return await app.database.read(look)


def _line(app: App, trouble: Trouble) -> ShiftTrouble:
    title = kind_title(app, trouble.kind) if trouble.kind in app.context.mappings else {}
    return ShiftTrouble(**structs.asdict(trouble), kind_title=title)


def _counted(entries: list[str]) -> list[PersonsActs]:
    """Counts each person's acts, those with the latest act first."""
    acts: dict[tuple[str, str], PersonsActs] = {}
    for entry in map(orjson.loads, entries):
        if entry["act"] in NO_WORK:
            continue
        known = acts.get((entry["actor"], entry["act"]))
        if known is None:
            known = PersonsActs(actor=entry["actor"], act=entry["act"], count=0, last=entry["at"])
            acts[known.actor, known.act] = known
        known.count += 1
    return list(acts.values())
