"""Recognize the writes that wait only because of a trial (rule: trials-count-own-errors)."""

from collections.abc import Collection

from medmost.domain.record import BOTH
from medmost.domain.states import PairState
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.planning import Plan, plan_pair
from medmost.sync.pairs.working_set import WorkingSet


def is_on_trial(work: WorkingSet, row: PairRow) -> bool:
    """Return whether the pair's kind is on trial, and the rollout has not reached the pair."""
    stage = work.stages[row.pair.kind].stage
    return stage.compares and not stage.writes(row.bucket)


def is_held(work: WorkingSet, row: PairRow, plan: Plan) -> bool:
    """Return whether a trial holds the pair's writes. It never holds the withdrawal of a wrong copy."""
    is_routine = not plan.is_blocked and not plan.retracts and plan.withdrawal is None
    return is_routine and is_on_trial(work, row)


def are_set_aside(context: Context, kind: str, names: Collection[str]) -> bool:
    """Return whether there are fields, and all of them are in `gate.set_aside`."""
    return bool(names) and all(f"{kind}.{name}" in context.ignored_entry_fields for name in names)


def holds_only_set_aside(work: WorkingSet, row: PairRow, plan: Plan) -> bool:
    """Return whether the pair would be in sync without the fields that its trial ignores."""
    pair = row.pair
    writes = plan.merged.writes.values()
    is_ignored = bool(writes) and all(
        write.op == "put" and are_set_aside(work.context, pair.kind, write.fields) for write in writes
    )
    if not is_ignored or plan.merged.conflicts or pair.reads.suspicion or pair.drift.retained:
        return False
    is_unconfirmed = any(pair.side(side).sent or pair.side(side).is_unread for side in BOTH)
    return not is_unconfirmed and is_held(work, row, plan)


def counts_as_in_sync(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a pair is behind only in the fields that its trial ignores."""
    is_candidate = row.state == PairState.BEHIND and is_on_trial(work, row)
    return is_candidate and holds_only_set_aside(work, row, plan_pair(work, row))
