"""Request handlers that list the open findings of audits, and repair them without another audit."""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import suppress
from copy import deepcopy
from functools import partial
from typing import Final

from msgspec import structs

from medmost.app import App
from medmost.domain.errors import MedmostError
from medmost.features.common.service import append_journal_entry
from medmost.features.reconciliation.audit.finding_values_service import current_values
from medmost.features.reconciliation.audit.open_findings import finding_of, recheck, tag_of
from medmost.features.reconciliation.audit.reads import SHARED_READS
from medmost.features.reconciliation.audit.repair import SIDE_EFFECTS, find_undelivered, repair
from medmost.features.reconciliation.audit.report import describe_repair
from medmost.features.reconciliation.audit.schemas import (
    LETTER,
    MAX_OPEN_FINDINGS,
    AuditFinding,
    ListFindings,
    OpenFinding,
    RepairFindings,
    RepairSummary,
)
from medmost.features.reconciliation.runs.schemas import FieldValues, ReviewFindings
from medmost.operations.effects import Damage, Effect, Unconfirmed, as_channels_do
from medmost.store.records import audit_findings
from medmost.store.records.audit_findings import StoredFinding
from medmost.store.transaction import Transaction
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.limits import request_purpose
from medmost.translation import Message, join
from medmost.translation import gettext as _

DELIVERY_TIMEOUT_SECONDS: Final = 5.0
"""How long a repair waits for its writes. Later ones are reported as queued."""
_NO_REPAIR: Final = ("person enter_", "person correct", LETTER)


async def list_findings(app: App, request: ListFindings) -> list[OpenFinding]:
    """Return the open findings that have these IDs, that belong to a record, or else that have a task."""

    def read(tx: Transaction) -> list[StoredFinding]:
        if request.ids is not None:
            return audit_findings.by_ids(tx, request.ids)
        if request.pair is not None:
            return audit_findings.of_pairs(tx, [request.pair]).get(request.pair, [])
        return audit_findings.with_tasks(
            tx, request.kind or "", request.what or "", request.clinic or "", MAX_OPEN_FINDINGS
        )

    return [
        OpenFinding(
            id=row.id,
            pair=row.pair,
            finding=finding_of(row),
            repair=_describe(app, row).as_dict(),
            is_repairable=_is_repairable(row),
            since=row.found_at,
        )
        for row in await app.database.read(read)
        if row.kind in app.context.mappings
    ]


async def review_findings(app: App, request: ReviewFindings) -> dict[str, list[FieldValues]]:
    """Plan the repairs again, and bind them to the returned values. Errors from the systems propagate."""
    read = partial(audit_findings.by_ids, ids=request.ids)
    with request_purpose("interactive"), set_temporarily(SHARED_READS, {}):  # a user is waiting
        await recheck(app, await app.database.read(read))
        rows = [row for row in await app.database.read(read) if row.what not in SIDE_EFFECTS]
        values = await asyncio.gather(*(current_values(app, finding_of(row)) for row in rows))
    return {row.id: fields for row, fields in zip(rows, values, strict=True)}


def _describe(app: App, row: StoredFinding) -> Message:
    kind = app.context.kind(row.kind)
    return Message(ru=describe_repair(row.plan, kind, "ru"), en=describe_repair(row.plan, kind, "en"))


def _is_repairable(row: StoredFinding) -> bool:
    return bool(row.plan) and row.what != "orphan" and not row.plan.startswith(_NO_REPAIR)


def _selected(tx: Transaction, app: App, request: RepairFindings) -> list[StoredFinding]:
    rows = audit_findings.by_ids(tx, request.ids)
    return [row for row in rows if row.kind in app.context.mappings and _is_repairable(row)]


def repair_findings_effect(tx: Transaction, app: App, request: RepairFindings) -> Effect:
    return _effect_of(app, _selected(tx, app, request))


def _effect_of(app: App, rows: Sequence[StoredFinding]) -> Effect:
    if not rows:
        return Effect()
    plans = join("; ", dict.fromkeys(_describe(app, row) for row in rows))
    return Effect(
        targets=tuple(f"finding {row.id}: {row.plan} {tag_of(row)}" for row in rows),
        damage=as_channels_do(app.context.mappings, (part for row in rows for part in _damage(row))),
        summary=_(t"Findings to repair: {len(rows)}. {plans}."),
    )


def _damage(row: StoredFinding) -> Iterator[Damage]:
    for step in row.plan.split("; "):
        match step.split(" ")[:2]:
            case [system, "delete" | "retract"]:
                yield Damage("delete", system, row.kind)
            case [system, "put"]:
                yield Damage("overwrite", system, row.kind)


def _seen_findings(app: App, rows: list[StoredFinding], seen: str | None) -> list[StoredFinding]:
    """Return the findings that `seen` covers, with the digest of them all or with the digest of each."""
    if seen is None or _effect_of(app, rows).digest in seen.split():
        return rows
    return [row for row in rows if _effect_of(app, [row]).digest in seen.split()]


async def repair_findings(app: App, request: RepairFindings) -> RepairSummary:
    """Read the records of these findings again, and repair those whose plans and values have not changed.

    Errors from the systems are propagated.

    Raises:
        Unconfirmed: MM-ACTION-STALE if all of the findings have changed.
    """

    def claim(tx: Transaction) -> list[StoredFinding]:
        current = _selected(tx, app, request)
        rows = _seen_findings(app, current, request.seen)
        skipped = len(current) - len(rows)
        if skipped and not rows:  # the refusal offers no confirmation, because it displays no values
            message = _(
                t"Nothing was repaired. Findings that changed after you saw them: {skipped}. "
                t"Reload the page to review their new values."
            )
            raise Unconfirmed("MM-ACTION-STALE", message, Effect())
        request.applied.append(structs.replace(_effect_of(app, rows), skipped=skipped))
        if rows:
            # They are no longer current, so a repeated request finds nothing to do.
            audit_findings.save(tx, [row._replace(basis="") for row in rows], keeps_basis=True)
            entry = {"act": "audit.repair.ask", "actor": request.actor, "findings": len(rows)}
            append_journal_entry(tx, app, entry)
        return rows

    with request_purpose("interactive"):  # a user is waiting for the response
        with set_temporarily(SHARED_READS, {}):
            await recheck(app, await app.database.read(partial(_selected, app=app, request=request)))
        if not (rows := await app.database.write(claim)):
            return RepairSummary()
        findings = [finding_of(row) for row in rows]
        tags = None if request.seen is None else {row.id: tag_of(row) for row in rows}
        try:
            totals = await repair(app.context, app.database, app.systems, findings, tags)
        except MedmostError:
            await app.database.write(partial(audit_findings.save, rows=rows, keeps_basis=True))
            raise
    app.wakeup.notify("deliver.gosuslugi", "deliver.emias")
    totals = await _await_writes(app, findings, totals)
    left = {finding.id for finding in totals.left}

    def finish(tx: Transaction) -> None:
        audit_findings.delete(tx, [row.id for row in rows if row.id not in left])
        audit_findings.save(tx, [row for row in rows if row.id in left], keeps_basis=True)
        unwritten = {finding.id for finding in (*totals.left, *totals.held, *totals.pending)}
        ids = [row.id for row in rows if row.id not in unwritten]
        counts = {"findings": len(rows), "repaired": totals.written, "ids": ids}
        append_journal_entry(tx, app, {"act": "audit.repair.end", "actor": request.actor, **counts})

    await app.database.write(finish)
    if left:
        with request_purpose("interactive"), suppress(MedmostError):  # a job checks them later
            await recheck(app, [row for row in rows if row.id in left])
    return totals


async def _await_writes(app: App, findings: Sequence[AuditFinding], queued: RepairSummary) -> RepairSummary:
    """Return the outcome when no write is pending, or after the timeout."""
    if not app.engine.running:
        await app.engine.run_until_idle()
    deadline = asyncio.get_running_loop().time() + DELIVERY_TIMEOUT_SECONDS
    while True:
        totals = deepcopy(queued)
        await find_undelivered(app.context, app.database, findings, totals)
        is_pending = totals.pending or len(totals.left) > len(queued.left)
        if not (is_pending and app.engine.running) or asyncio.get_running_loop().time() >= deadline:
            return totals
        await asyncio.sleep(0.2)
