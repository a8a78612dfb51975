"""Decide whether a record waits for its clinic to be connected (rule: connected-clinics-only)."""

from __future__ import annotations

from medmost.domain.states import Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.clinics import owning_clinic
from medmost.sync.pairs.working_set import WorkingSet


def awaits_clinic(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a record would get its first copy, but its clinic is not connected."""
    pair = row.pair
    copy = pair.gosuslugi
    is_first = copy.presence == Presence.NEVER and not (copy.incarnation or copy.sent or pair.emias.origin)
    return (
        is_first
        and work.context.declared_kind(pair.kind).belongs_to_clinic
        and not work.connections[pair.kind].is_connected(owning_clinic(pair))
    )
