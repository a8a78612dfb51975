"""Store the findings of the latest audits until they are repaired or gone (rule: finding-is-not-in-sync).

A finding with a queued write is not stored, because its record already shows that write. A stored finding
gets a task unless polling may still end it, or its repair would only wait for a stage.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Final

import msgspec

from medmost.app import App
from medmost.domain.errors import Refused, Transient
from medmost.domain.record import BOTH, Side
from medmost.features.reconciliation.audit.compare import Classifier
from medmost.features.reconciliation.audit.confirmation import RECENT_CHANGE_SECONDS
from medmost.features.reconciliation.audit.known_state import KnownPair, find_known_pairs
from medmost.features.reconciliation.audit.repair import SIDE_EFFECTS, Planned, find_owner, locations_of, plan
from medmost.features.reconciliation.audit.schemas import MISSING_AT, WRONG_COPIES, AuditFinding, AuditReport
from medmost.store.controls import stages
from medmost.store.records import audit_findings
from medmost.store.records.audit_findings import StoredFinding
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.http.limits import request_purpose

CHECK_SECONDS: Final = 30.0
BATCH_SIZE: Final = 100
POLLING_GRACE_SECONDS: Final = RECENT_CHANGE_SECONDS + 300
"""How long a finding waits for its task if it may only be a change that has not been received yet."""
_SHOWN_WRONGLY: Final = WRONG_COPIES | {"differing", "neither_changed", MISSING_AT[Side.EMIAS]}


def finding_of(row: StoredFinding) -> AuditFinding:
    return msgspec.json.decode(row.body, type=AuditFinding)


def tag_of(row: StoredFinding) -> str:
    """Return the `values_tag` of a finding's records when they were last read."""
    return str(msgspec.json.decode(row.body).get("tag", ""))


def body_of(finding: AuditFinding, tag: str) -> str:
    """Return the stored form of a finding. The tag is no field of it, because reports contain those."""
    return msgspec.json.encode(msgspec.to_builtins(finding) | {"tag": tag}).decode()


async def track(
    app: App,
    report: AuditReport,
    unresolved: Sequence[AuditFinding],
    planned: Planned | None = None,
    *,
    is_settling: bool = False,
) -> None:
    """Replace the stored findings of the audited kinds.

    With `is_settling`, no task opens yet.
    """
    missed, tags = planned or Planned(set(), {})
    started_at = datetime.fromisoformat(report.started).timestamp()

    def write(tx: Transaction) -> None:
        owners = _owners(tx, unresolved)
        # An audit can take hours, and the engine may have corrected a record since it was compared.
        bases = audit_findings.bases(tx, {owner.pair for owner in owners.values()}, started_at)
        previous = [
            row
            for kind, counts in report.kinds.items()
            for row in audit_findings.of_kind(tx, kind)
            if not (row.what == "document_lost" and counts.registry_unavailable)
        ]
        stored = Planned(set() if is_settling else missed, tags)
        _replace(tx, app.context, previous, unresolved, bases=bases, planned=stored)

    await app.database.write(write)
    if unresolved and not is_settling:
        await recheck_due(app)


async def recheck_due(app: App) -> None:
    """Check the next findings whose records have changed, whose grace has ended or that have no plan."""
    rows = await app.database.read(partial(audit_findings.due, now=app.context.clock.now(), limit=BATCH_SIZE))
    if rows:
        with request_purpose("audit"), suppress(Transient, Refused):  # they remain due
            await recheck(app, rows)


async def recheck(app: App, rows: Sequence[StoredFinding]) -> None:
    """Read the records of these findings, and store those that persist with their current plans.

    Only an audit can look for a lost document or a leaked slot, so these end when their pairs change.
    Errors from the systems are propagated.
    """
    unreadable = [row.id for row in rows if row.what in SIDE_EFFECTS]
    kept = await app.database.read(partial(audit_findings.by_ids, ids=unreadable))
    if not (rows := [row for row in rows if row not in kept]):
        return
    earlier = [
        finding_of(row) for row in rows if row.kind in app.context.mappings and row.what not in SIDE_EFFECTS
    ]
    bases = await app.database.read(
        lambda tx: audit_findings.bases(tx, {owner.pair for owner in _owners(tx, earlier).values()})
    )
    classifier = Classifier(app.context, app.database, app.systems)
    await classifier.add_earlier_findings(earlier)
    confirmed = (await classifier.confirm((0.0, 0.0))).findings
    planned = await plan(app.context, app.database, app.systems, confirmed)

    def write(tx: Transaction) -> None:
        ids = {row.id for row in rows} | {finding.id for finding in confirmed}
        previous = audit_findings.by_ids(tx, ids, only_current=False)
        _replace(tx, app.context, previous, confirmed, bases=bases, planned=planned)

    await app.database.write(write)


def _owners(tx: Transaction, findings: Sequence[AuditFinding]) -> dict[str, KnownPair]:
    """Return the pair of each finding that has one, by the finding's ID."""
    known = {
        kind: find_known_pairs(tx, kind, locations_of([item for item in findings if item.kind == kind]))
        for kind in {finding.kind for finding in findings}
    }
    return {item.id: owner for item in findings if (owner := find_owner(item, known[item.kind]))}


def _replace(
    tx: Transaction,
    context: Context,
    previous: Sequence[StoredFinding],
    findings: Sequence[AuditFinding],
    *,
    bases: Mapping[int, str],
    planned: Planned,
) -> None:
    """Store findings in place of the previous ones. `bases` describes their pairs before they were read."""
    now = context.clock.now()
    owners = _owners(tx, findings)
    kind_stages = stages.stages(tx)
    polled_at = cursors.cycle_finish_times(tx)
    earlier = {row.id: row for row in previous}
    rows = {}
    for finding in findings:
        owner = owners.get(finding.id)
        side, ref = next((side, ref) for side in BOTH if (ref := finding.refs.get(side.value)))
        # During a first read, most records have no pair yet.
        is_read = owner is not None or polled_at.get((side.value, finding.kind)) is not None
        is_work = finding.what in WRONG_COPIES or (bool(kind_stages[finding.kind].stage.share) and is_read)
        if finding.awaits_stage or (owner.delivering if owner else not is_work):
            continue
        if owner is None:
            basis = ""
        elif finding.what in SIDE_EFFECTS:  # they are not checked again
            basis = audit_findings.bases(tx, [owner.pair])[owner.pair]
        else:
            basis = bases.get(owner.pair, "")
        before = earlier.get(finding.id)
        due_at = (before and before.due_at) or now + POLLING_GRACE_SECONDS
        is_missed = finding.id in planned.missed or finding.what in SIDE_EFFECTS or due_at <= now
        opened_at = (before and before.opened_at) or (now if is_missed else None)
        rows[finding.id] = StoredFinding(
            id=finding.id,
            kind=finding.kind,
            what=finding.what,
            pair=owner.pair if owner else None,
            side=side.value,
            ref=ref,
            body=body_of(finding, planned.tags.get(finding.id, "")),
            plan=finding.plan,
            exposed=int(finding.what in _SHOWN_WRONGLY and _is_on_display(context, finding)),
            basis=basis,
            found_at=before.found_at if before else now,
            due_at=due_at if is_work and opened_at is None else None,
            opened_at=opened_at if is_work else None,
        )
    audit_findings.delete(tx, earlier.keys() - rows.keys())
    audit_findings.save(tx, list(rows.values()))


def _is_on_display(context: Context, finding: AuditFinding) -> bool:
    return context.kind(finding.kind).personal and bool(finding.refs.get(Side.GOSUSLUGI.value))
