"""Ingest the clinic's current versions of the records that a scheduled audit found to differ.

Reading the owner's record is polling, so it does not need `audit.repair`. Other differences stay findings.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from medmost.app import App
from medmost.domain.errors import Refused, Transient
from medmost.domain.kinds import Kind, Owner
from medmost.domain.record import BOTH, Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import PairState
from medmost.features.reconciliation.audit.known_state import find_known_pairs
from medmost.features.reconciliation.audit.schemas import MISSING_AT, WRONG_COPIES, AuditFinding
from medmost.store.controls import stages
from medmost.store.records.indexes import suspicions
from medmost.systems.http.limits import request_purpose


async def ingest_owner_changes(app: App, findings: Sequence[AuditFinding]) -> list[AuditFinding]:
    """Read the clinic's records of these findings, and return the findings that this does not resolve."""
    resolved: set[int] = set()
    statuses = await app.database.read(stages.stages)
    for kind in app.context.mappings:
        selected = [
            item for item in findings if item.kind == kind and _is_owners(app.context.kind(kind), item)
        ]
        if not selected or statuses[kind].stage == Stage.STOPPED:
            continue
        locations = [(side, ref) for item in selected for side in BOTH if (ref := item.refs.get(side.value))]
        find_pairs = partial(app.database.read, partial(find_known_pairs, kind=kind, locations=locations))
        known = await find_pairs()
        refs = {}
        for item in selected:
            owner = known.get((Side.GOSUSLUGI, item.refs.get(Side.GOSUSLUGI.value) or ""))
            if ref := item.refs.get(Side.EMIAS.value) or (owner.refs[Side.EMIAS] if owner else None):
                refs[ref] = item
        records = app.verification.collector(kind)
        with request_purpose("audit"), suppress(Transient, Refused):  # the findings remain
            await records.read(sorted(refs))
            await records.finish()
        known = await find_pairs()
        pair_ids = sorted({owner.pair for owner in known.values()})
        suspected = await app.database.read(partial(suspicions.among, ids=pair_ids))
        for ref in records.ingested & refs.keys():
            owners = [
                known[place]
                for side in BOTH
                if (place := (side, refs[ref].refs.get(side.value) or "")) in known
            ]
            # Verification reads a suspected record again.
            is_sent = any(
                owner.delivering or owner.state == PairState.CLOSED or owner.pair in suspected
                for owner in owners
            )
            if is_sent and statuses[kind].stage == Stage.FULL:
                resolved.add(id(refs[ref]))
    return [item for item in findings if id(item) not in resolved]


def _is_owners(kind: Kind, finding: AuditFinding) -> bool:
    """Return whether the clinic's current record would settle a finding without a decision."""
    if kind.source is Side.GOSUSLUGI:
        return False
    if finding.what == "neither_changed" and kind.source is None:
        return all(field.owner is Owner.EMIAS for field in kind.fields if field.name in finding.fields)
    return finding.what in (*WRONG_COPIES, *MISSING_AT.values(), "differing", "neither_changed", "invalid")
