"""Mending what an audit found: fresh reads go in at `absorb`, and the engine delivers. Nothing else writes.

A plan is the very same work in a transaction that is taken back: what it says is what a repair would do.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial

import msgspec

from medmost.domain.record import BOTH, Observation, Side
from medmost.domain.stages import Stage
from medmost.features.runs.audit.documents import PLANS, hand_in_again
from medmost.features.runs.audit.known_state import KnownPair, Place, excuse, standings
from medmost.features.runs.audit.schemas import MISSING_AT, Finding
from medmost.features.runs.schemas import Repaired
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.guards.repair import RepairResult, RepairTask, repair_pairs
from medmost.sync.inbound import quarantine
from medmost.sync.inbound.ingest import REPAIR, ingest_mapped
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.systems.contract import System

PAGE = 100
AT_ONCE = 16
TO_ENTER = {MISSING_AT[side]: f"enter_{side}" for side in BOTH}
MOST_PLANNED = 500
"""Findings whose repair a report foretells: each costs another look at its records."""


class _TakenBack(Exception):  # no error: the way out of a transaction that was only tried
    def __init__(self, done: _Done) -> None:
        self.done = done


class _Done(msgspec.Struct):
    learned: int
    mended: dict[int, RepairResult]
    known: dict[Place, KnownPair]


async def repair(
    context: Context, database: Database, systems: Mapping[Side, System], findings: Sequence[Finding]
) -> Repaired:
    """Reads the records of these findings afresh and absorbs them, a page in a transaction.

    What differs though nobody changed it is settled no more (`sync.guards.repair`): the owner's rule decides,
    or a person. Raises what the systems raise.
    """
    done = Repaired()
    correlation = context.new_correlation_id()
    by_people = await database.read(_entered_twice)
    for finding in findings:
        if finding.what in PLANS:
            handed_in = await hand_in_again(systems, finding)
            done.queued += handed_in
            done.left += [] if handed_in else [finding]
    for kind in context.mappings:  # parents first
        found = [finding for finding in findings if finding.kind == kind and finding.what not in PLANS]
        for start in range(0, len(found), PAGE):
            part = found[start : start + PAGE]
            seen, lost = await _read(context, database, systems, part)
            work = partial(_mend, context=context, part=part, seen=seen, lost=lost, correlation=correlation)
            came = await database.write(work)
            done.read += len(seen)
            done.learned += came.learned
            for finding in part:
                _account(context, finding, came, done, sends=kind not in by_people)
    return done


async def release_quarantined(
    context: Context, database: Database, systems: Mapping[Side, System], kinds: Sequence[str]
) -> int:
    """Reads all quarantined records of these kinds afresh.

    Returns how many pairs go on (`sync.records.quarantined`). Raises what the systems raise.
    """
    released, after, correlation = 0, 0, context.new_correlation_id()
    while ids := await database.read(partial(quarantine.quarantined, kinds=kinds, after=after)):
        places = await database.read(partial(quarantine.refs_of, context=context, ids=ids))
        reads = await asyncio.gather(*(systems[side].read(kind, ref) for side, kind, ref in places))
        shown = zip(places, reads, strict=True)
        seen = [
            context.map_observation(one) for (_, _, ref), one in shown if one is not None and one.ref == ref
        ]
        work = partial(
            quarantine.release_corrected, context=context, ids=ids, seen=seen, correlation=correlation
        )
        released += await database.write(work)
        after = ids[-1]
    return released


async def plan(
    context: Context, database: Database, systems: Mapping[Side, System], findings: Sequence[Finding]
) -> None:
    """Writes into each finding what a repair would do, as `gosuslugi create`, `emias put phone`,
    `person conflict`.

    Nothing is written anywhere. Raises what the systems raise. In double entry medmost sends nothing:
    there it is `person enter_emias`, or `person correct` where the systems differ.
    """
    by_people = await database.read(_entered_twice)
    for kind in context.mappings:
        found = [one for one in findings[:MOST_PLANNED] if one.kind == kind and one.what not in PLANS]
        for start in range(0, len(found), PAGE):
            part = found[start : start + PAGE]
            seen, lost = await _read(context, database, systems, part)
            try:
                await database.write(partial(_try, context=context, part=part, seen=seen, lost=lost))
            except _TakenBack as tried:
                for finding in part:
                    finding.plan = _foretold(context, finding, tried.done)
                    if (
                        kind in by_people
                        and finding.what != "orphan"
                        and not finding.plan.startswith("person ")
                    ):
                        finding.plan = f"person {TO_ENTER.get(finding.what, 'correct')}"


def _entered_twice(tx: Transaction) -> set[str]:
    """The kinds of which medmost sends nothing, since people enter them at both systems."""
    return {kind for kind, one in stages.stages(tx).items() if one.stage == Stage.DOUBLE_ENTRY}


def _try(
    tx: Transaction,
    context: Context,
    part: Sequence[Finding],
    seen: Sequence[MappedObservation],
    lost: Sequence[Place],
) -> None:
    raise _TakenBack(_mend(tx, context, part, seen, lost, ""))


def _mend(
    tx: Transaction,
    context: Context,
    part: Sequence[Finding],
    seen: Sequence[MappedObservation],
    lost: Sequence[Place],
    correlation: str,
) -> _Done:
    kind = part[0].kind
    learned = ingest_mapped(tx, context, seen, act=REPAIR, correlation=correlation).number
    known = standings(tx, kind, _places(part))
    troubles = []
    for finding in part:
        owner = _owner(finding, known)
        if owner is not None:
            gone = [side for side, ref in lost if owner.refs[side] == ref]
            troubles.append(RepairTask(owner.pair, finding.fields, gone))
    mended = repair_pairs(tx, context, REPAIR, troubles, correlation)
    return _Done(learned, mended, standings(tx, kind, _places(part)))


def _owner(finding: Finding, known: Mapping[Place, KnownPair]) -> KnownPair | None:
    return next((known[place] for place in _places([finding]) if place in known), None)


def _account(context: Context, finding: Finding, came: _Done, done: Repaired, *, sends: bool) -> None:
    owners = [came.known[place] for place in _places([finding]) if place in came.known]
    if sends and finding.what != "orphan" and any(owner.delivering for owner in owners):
        done.queued += 1
    elif finding.what != "orphan" and any(_is_listed(context, finding, owner) for owner in owners):
        done.listed += 1
    else:
        done.left.append(finding)


def _is_listed(context: Context, finding: Finding, owner: KnownPair) -> bool:
    return excuse(context.kind(finding.kind), finding.what, finding.fields, owner)[0] is not None


def _foretold(context: Context, finding: Finding, came: _Done) -> str:
    owner = _owner(finding, came.known)
    mended = came.mended.get(owner.pair) if owner is not None else None
    if finding.what == "orphan" or owner is None or mended is None:
        return "person"
    writes = [f"{side} {op}" + (f" {', '.join(fields)}" if op == "put" else "")
              for side, (op, fields) in mended.writes.items()]  # fmt: skip
    if writes:
        return "; ".join(writes)
    return f"person {mended.state}" if _is_listed(context, finding, owner) else "person"


async def _read(
    context: Context, database: Database, systems: Mapping[Side, System], part: Sequence[Finding]
) -> tuple[list[MappedObservation], list[Place]]:
    """The records as they are now, and the places where there is none any more.

    A side that showed nothing is looked at where the state knows a record.
    """
    kind, places, at_once = part[0].kind, _places(part), asyncio.Semaphore(AT_ONCE)
    known = await database.read(partial(standings, kind=kind, places=places))
    places += [(side, ref) for owner in known.values() for side, ref in owner.refs.items() if ref]
    places = list(dict.fromkeys(places))

    async def one(side: Side, ref: str) -> Observation | None:
        async with at_once:
            return await systems[side].read(kind, ref)

    read = await asyncio.gather(*(one(side, ref) for side, ref in places))
    seen = [context.map_observation(shown) for shown in read if shown is not None]
    return seen, [place for place, shown in zip(places, read, strict=True) if shown is None]


def _places(findings: Sequence[Finding]) -> list[Place]:
    places: list[Place] = []
    for finding in findings:
        for side in BOTH:
            ref = finding.refs.get(side.value)
            if ref:
                places += [(side, each) for each in (ref, *finding.others)]
    return places
