"""Recognize the differences that a trial itself causes (rule: trials-count-own-errors).

A difference only in `gate.set_aside` counts as in sync. A write that the stage holds remains a finding,
because a system is missing it, but it does not block the promotion that would release it.
"""

from collections.abc import Sequence

from medmost.domain.record import BOTH
from medmost.domain.states import Presence
from medmost.features.reconciliation.audit.confirmation import Candidate, CandidateVerdict
from medmost.features.reconciliation.audit.known_state import find_known_pairs
from medmost.features.reconciliation.audit.schemas import MISSING_AT, AuditFinding, What
from medmost.store.records.outbox import deliveries
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.outbox.trial_holds import are_set_aside, is_held
from medmost.sync.pairs.planning import Plan, plan_pair
from medmost.sync.pairs.replan import identifying_fields
from medmost.sync.pairs.working_set import WorkingSet


def explain_by_trial(
    tx: Transaction, context: Context, candidates: Sequence[Candidate]
) -> dict[int, CandidateVerdict]:
    """Return the verdicts of the candidates that a trial explains, by their position."""
    work = WorkingSet(tx, context)
    pair_ids: dict[int, int] = {}
    for kind in {item.kind for item in candidates if work.stages[item.kind].stage.compares}:
        positions = {
            location: position
            for position, candidate in enumerate(candidates)
            if candidate.kind == kind
            for location in candidate.locations
        }
        known = find_known_pairs(tx, kind, positions)
        pair_ids |= {positions[location]: owner.pair for location, owner in known.items()}
    rows = context.load_pairs(tx, set(pair_ids.values()))
    pending = deliveries.of_pairs(tx, rows).values()
    failed = {delivery.pair for delivery in pending if delivery.is_failed}
    return {
        position: verdict
        for position, pair in pair_ids.items()
        if pair in rows and pair not in failed
        if (verdict := _verdict(work, rows[pair], candidates[position])) is not None
    }


def _verdict(work: WorkingSet, row: PairRow, candidate: Candidate) -> CandidateVerdict | None:
    if not _has_read(row, candidate) or not is_held(work, row, plan := plan_pair(work, row)):
        return None
    is_paired = candidate.what in ("differing", "neither_changed")
    if is_paired and are_set_aside(work.context, candidate.kind, candidate.fields):
        return CandidateVerdict(account="level")
    if (what := _planned_difference(row, plan, candidate)) is None:
        return None
    finding = AuditFinding(
        kind=candidate.kind,
        what=what,
        refs={side.value: candidate.refs.get(side) for side in BOTH},
        key=work.context.kind(candidate.kind).masked_key(identifying_fields(row.pair) or {}),
        fields=candidate.fields,
        awaits_stage=True,
    )
    return CandidateVerdict(account=what, finding=finding)


def _has_read(row: PairRow, candidate: Candidate) -> bool:
    """Return whether the pair has exactly the records and versions that the audit has found."""
    for side in BOTH:
        state = row.pair.side(side)
        ref = state.ref if state.presence == Presence.HERE else None
        if ref != candidate.refs.get(side) or (ref and state.version != candidate.versions.get(side)):
            return False
    return True


def _planned_difference(row: PairRow, plan: Plan, candidate: Candidate) -> What | None:
    """Return the type of a difference if the queued writes would remove all of it."""
    writes = plan.merged.writes.values()
    if not writes or not row.behind:
        return None
    if candidate.what != "differing":
        return next((what for what in MISSING_AT.values() if what == candidate.what), None)
    replaces_copy = any(write.op == "delete" for write in writes)
    written = {name for write in writes for name in write.fields}
    return "differing" if replaces_copy or written.issuperset(candidate.fields) else None
