"""The audit: reads both systems whole and afresh, compares them by digests, and reports what nobody knew of.

Its own code path: neither the merge nor the settled states are asked whether two records agree. The state is
asked only whether a difference that was seen is already on a person's list, and which released records belong
together. Nothing is written anywhere.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Side
from medmost.domain.states import PairState
from medmost.features.runs.audit.digest import Digester
from medmost.features.runs.audit.documents import document_findings
from medmost.features.runs.audit.known_state import (
    KnownPair,
    Place,
    belongs_nowhere,
    excuse,
    is_former,
    lone_account,
    named,
    standings,
)
from medmost.features.runs.audit.recheck import PAUSES, Rechecker, RecheckVerdict, Suspect
from medmost.features.runs.audit.scan import Reader
from medmost.features.runs.audit.schemas import MISSING_AT, AuditReport, Finding, KindCounts
from medmost.features.runs.audit.scratch_db import NotesDb
from medmost.features.runs.audit.sql_compare import Comparison, Judged
from medmost.mapping.version import kind_hash
from medmost.store.database import Database
from medmost.sync.guards.brakes import count_at_side
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System

Progress = Callable[[str, int, int | None], None]
"""Kind, records read so far, and how many there are in all where the systems say so."""
DIGESTS = 2
"""Counts on with each change of how digests are made: notes with other ones are forgotten."""
MOST_LOOKED_AT = 2_000
"""Objects that get a second look; with more than that nobody needs one to know that the systems are apart."""


async def audit(
    context: Context,
    database: Database,
    systems: Mapping[Side, System],
    kinds: Sequence[str],
    progress: Progress,
    *,
    mapping: str = "",
    pauses: Sequence[float] = PAUSES,
    memory: int = 512,
    notes: Path | None = None,
) -> AuditReport:
    """Compares both systems, kind by kind.

    `mapping`: hash to be kept with the report; `memory`: megabytes for notes. `notes`: the file that keeps
    notes of the records that need no consent, so that the next audit maps only what has changed. Raises what
    the systems raise when one of them stays silent: half an audit says nothing.
    """
    with await asyncio.to_thread(NotesDb, memory, notes) as shelf:
        task = _Audit(context, database, systems, progress, shelf)
        task.report = AuditReport(started=_now(context), mapping=mapping)
        for kind in kinds:
            await task.compare(context.kind(kind))
    rechecker = Rechecker(context, database, systems, task.digesters, pauses)
    for suspect, verdict in await rechecker.settle(task.suspects):
        task.enter(suspect, verdict)
    task.report.finished = _now(context)
    return task.report


def _now(context: Context) -> str:
    return datetime.fromtimestamp(context.clock.now(), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def rules_name(context: Context, kind: Kind) -> str:
    """Names what the notes of a kind depend on: its mapping, who asks, and the fields carried at present."""
    carried = ",".join([*(field.name for field in kind.fields if field.only is None), *kind.asks])
    return f"{DIGESTS} {kind.name} {kind_hash(context.mappings[kind.name].rule)} {carried}"


class _Audit:
    report: AuditReport

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        progress: Progress,
        shelf: NotesDb,
    ) -> None:
        self._context, self._database, self._systems = context, database, systems
        self._progress, self._shelf = progress, shelf
        self.digesters: dict[str, Digester] = {}
        self.suspects: list[Suspect] = []
        self._compared: dict[str, Comparison] = {}

    async def compare(self, kind: Kind) -> None:
        """One kind, whole."""
        cipher, rules = self._context.cipher, rules_name(self._context, kind)
        secret = None if kind.personal else cipher.blind("audit", rules)
        digester = self.digesters[kind.name] = Digester(kind, secret, cipher.blind("audit", "references"))
        reader = Reader(self._context, self._database, self._systems, partial(self._progress, kind.name))
        name = cipher.blind("audit name", rules)[:6].hex()
        comparison = await asyncio.to_thread(
            partial(Comparison, self._shelf, digester, name=name, passing=kind.personal)
        )
        self._compared[kind.name] = comparison
        await reader.fill(comparison, digester)
        await asyncio.to_thread(comparison.judge, self._context.clock.now())
        counts = self.report.kinds[kind.name] = _counts(kind, comparison)
        counts.recalled, counts.from_list = reader.recalled, reader.from_list
        await self._hold_against(kind, counts, reader)
        batches = comparison.unsettled()
        while (batch := await asyncio.to_thread(next, batches, None)) is not None:
            await self._sort_batch(kind, counts, batch)
        await self._seek_orphans(kind, counts, comparison)
        for finding in await document_findings(self._context, self._database, self._systems, kind.name):
            if finding.what == "document_unknown":  # another program of the clinic may have registered it
                counts.enter(finding.what)
                self.report.list_foreign(finding)
            else:
                self.report.find(finding)

    async def _hold_against(self, kind: Kind, counts: KindCounts, reader: Reader) -> None:
        """What was read beside what each system says of itself, and what medmost's state knows there."""
        for side in BOTH:
            said = counts.said[side.value] = reader.totals.get(side)
            counts.unlisted += max(0, (said or 0) - counts.listed.get(side.value, 0))
            counts.held[side.value] = await self._database.read(
                partial(count_at_side, side=side, kind=kind.name)
            )

    async def _seek_orphans(self, kind: Kind, counts: KindCounts, comparison: Comparison) -> None:
        for field, parent in kind.parents.items():
            if parent not in self._compared or len(self._context.kind(parent).key) > 1:
                continue  # its own kind was not read, so that nobody can tell
            batches = comparison.orphans(field, self._compared[parent])
            while (batch := await asyncio.to_thread(next, batches, None)) is not None:
                await self._sort_batch(kind, counts, batch)

    async def _sort_batch(self, kind: Kind, counts: KindCounts, batch: Sequence[Judged]) -> None:
        places = [place for judged in batch for place in _places(judged)]
        known = await self._database.read(partial(standings, kind=kind.name, places=places))
        for judged in batch:
            self._sort(kind, counts, judged, known)

    def _sort(self, kind: Kind, counts: KindCounts, judged: Judged, known: Mapping[Place, KnownPair]) -> None:
        """Known to a person, nothing at all, or a suspect that gets another look."""
        owners = [known[place] for place in _places(judged) if place in known]
        standing = owners[0] if owners else None
        what = named(judged.what, judged.versions, standing)
        if what == "duplicate":
            standing = next((owner for owner in owners if owner.state == PairState.AMBIGUOUS), None)
        if what != "orphan":
            counts.differ_in(judged.fields)
        side = next(side for side in BOTH if judged.refs[side])
        missing = what == MISSING_AT[side.other]
        if missing and is_former(kind, side, judged.refs[side] or "", standing):
            counts.former += 1
            return
        foreign = (
            missing
            and belongs_nowhere(kind, side.other)
            and (standing is None or standing.state == PairState.FOREIGN)
        )
        state, left = excuse(kind, what, judged.fields, standing)
        if state is not None and not foreign:
            counts.enter_known(what, state)
            return
        suspect = Suspect(
            kind=kind.name,
            what=what,
            refs=judged.refs,
            versions=judged.versions,
            others=judged.others,
            fields=left,
        )
        if len(self.suspects) < MOST_LOOKED_AT:
            self.suspects.append(suspect)
        else:
            self.enter(suspect, _unlooked(suspect, foreign))

    def enter(self, suspect: Suspect, verdict: RecheckVerdict) -> None:
        """Puts a verdict into the report's accounts."""
        counts = self.report.kinds[suspect.kind]
        if verdict.account == "foreign" and verdict.finding is not None:
            self.report.list_foreign(verdict.finding)
        elif verdict.finding is not None:
            self.report.find(verdict.finding)
        elif verdict.state is not None:
            counts.enter_known(verdict.account, verdict.state)
        elif verdict.account != "gone":
            counts.enter(verdict.account)


def _unlooked(suspect: Suspect, foreign: bool) -> RecheckVerdict:
    finding = Finding(
        kind=suspect.kind,
        what=suspect.what,  # type: ignore[arg-type]  # what the table judges and is not level is always a What
        refs={side.value: suspect.refs.get(side) for side in BOTH},
        fields=suspect.fields,
        others=list(suspect.others),
    )
    return RecheckVerdict(account="foreign" if foreign else suspect.what, finding=finding)


def _places(judged: Judged) -> list[Place]:
    held = [(side, ref) for side in BOTH if (ref := judged.refs.get(side))]
    return held + [(held[0][0], ref) for ref in judged.others]


def _counts(kind: Kind, comparison: Comparison) -> KindCounts:
    """What can be told without a second look."""
    counts = KindCounts()
    for (side, account), number in comparison.records().items():
        counts.listed[side.value] = counts.listed.get(side.value, 0) + number
        if account != "gone":
            counts.enter(side.value, number)
        if account in ("no_consent", "expired"):
            counts.enter(account, number)
    for account, number in comparison.settled().items():
        counts.enter(lone_account(kind) if account == "rejected" else account, number)
    return counts
