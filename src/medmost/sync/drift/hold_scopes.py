"""Limit a field hold to the clinics whose records have shown the change (rule: holds-by-clinic).

Missing and invalid values are retained at every clinic, so a scope that is too narrow clears nothing.
"""

from collections.abc import Collection
from typing import Final

from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.states import PairState
from medmost.mapping.drift.classify import MIN_RUN
from medmost.store.controls import drift, hold_scopes
from medmost.store.controls.hold_scopes import HoldScope
from medmost.store.records import pairs
from medmost.sync.drift.clinic_evidence import is_by_clinic
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

COUNT_SECONDS: Final = 3600.0
"""The time within which three records of a clinic must lack the field for the clinic to join its hold."""
MAX_REPLANNED_PAIRS: Final = 1000


def start_scope(work: UnitOfWork, key: FieldKey, clinics: Collection[str]) -> None:
    """Store the clinics of a hold that has just started."""
    scope = HoldScope(frozenset(clinics) if is_by_clinic(work.context, key) else frozenset())
    if scope.clinics and (hold := drift.hold_of(work.tx, key)) is not None:
        hold_scopes.add(work.tx, hold.id, scope.clinics)
    work.context.schema_watch.scopes[key] = scope


def extend_scope(work: UnitOfWork, key: FieldKey, clinics: Collection[str]) -> None:
    """Add clinics to a hold. A hold that names none already covers all."""
    if not clinics or (hold := drift.hold_of(work.tx, key)) is None:
        return
    before = hold_scopes.load(work.tx)[hold.id]
    added = set(clinics) - before.clinics if before.clinics else set()
    after = HoldScope(before.clinics | added)
    hold_scopes.add(work.tx, hold.id, added)
    work.context.schema_watch.scopes[key] = after
    if after.held_clinics != before.held_clinics:
        names = " ".join(after.held_clinics) or "all"
        work.add_journal_note("drift-clinics", f"{key.kind} {key.field} {names}")
        work.emit_event("drift", key.side.value, key.kind, f"MM-DRIFT-{hold.what.upper()}")
        _replan_joined(work, key, before, after)


def count_lacking(work: UnitOfWork, key: FieldKey, records: Collection[tuple[str, str]]) -> None:
    """Count the (clinic, ID) of records without a valid value, and add the clinics that have enough."""
    counts = work.context.schema_watch.evidence[key].lacking
    for clinic, ref in records:
        recent = {other: at for other, at in counts[clinic].items() if 0 <= work.now - at < COUNT_SECONDS}
        counts[clinic] = recent if len(recent) >= MIN_RUN else {ref: work.now} | recent
    extend_scope(work, key, {clinic for clinic, _ in records if len(counts[clinic]) >= MIN_RUN})


def _replan_joined(work: UnitOfWork, key: FieldKey, before: HoldScope, after: HoldScope) -> None:
    """Replan the oldest undelivered changes of the clinics that have joined, which lists those that now wait.

    The other pairs stay behind until their deliveries are claimed, and are replanned then.
    """
    ids = pairs.ids_in_states(work.tx, [key.kind], [PairState.BEHIND], MAX_REPLANNED_PAIRS)
    for row in work.open_pairs(ids):
        clinic = owning_clinic(row.pair)
        if after.covers(clinic) and not before.covers(clinic):
            replan(work, row)
