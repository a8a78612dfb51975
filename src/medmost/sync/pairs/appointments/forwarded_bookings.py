"""Recognize the bookings that the clinic's existing service has made, and keeps up to date at КУ ФЭР."""

from medmost.domain.routes import RouteName
from medmost.domain.states import PairState
from medmost.domain.visibility import shows_outdated_copy
from medmost.store.channels import bookings
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


def forwarded_kinds(context: Context) -> list[str]:
    return [name for name in context.mappings if context.declared_kind(name).channel == RouteName.FER]


def is_reported_elsewhere(work: WorkingSet, row: PairRow) -> bool:
    """Return whether the existing booking service reports a visit's changes to КУ ФЭР, unseen by medmost."""
    is_forwarded = work.context.declared_kind(row.pair.kind).channel == RouteName.FER
    return is_forwarded and not bookings.is_booked_by_medmost(work.tx, row.pair.id)


def is_copy_outdated(work: WorkingSet, row: PairRow) -> bool:
    """Return `shows_outdated_copy`, except for a change that the stage leaves to the existing service."""
    pair = row.pair
    if not shows_outdated_copy(pair, work.context.kind_for(pair), row.state, row.behind):
        return False
    is_left = row.state == PairState.BEHIND and not work.stages[pair.kind].stage.writes(row.bucket)
    return not (is_left and is_reported_elsewhere(work, row))
