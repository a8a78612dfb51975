"""Erase a patient's data, but keep what protects the citizen (rule: erasure-keeps-protections).

An upcoming appointment continues without its values. A wrong copy gets a pair that only removes it, and that
names no patient.
"""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from medmost.domain.patients.erasure import (
    has_wrong_copy,
    is_upcoming_visit,
    needs_operator,
    removal_of,
    visit_without_values,
)
from medmost.domain.patients.pair_part import ErasedCopy
from medmost.domain.record import BOTH, Side
from medmost.store import erasure
from medmost.store.records import pairs, refs
from medmost.store.records.indexes import clinics
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.matching.erased_sets import retain_set
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes.clinics import known_clinic
from medmost.sync.pairs.patients.erased_pairs import check_later
from medmost.sync.pairs.registered_documents import published_clinic, registry_entries
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet


class Unfinished(NamedTuple):
    """A patient's upcoming appointments, and the other pairs whose copies must be withdrawn."""

    visits: list[PairRow]
    wrong_copies: dict[int, ErasedCopy]


def _records_of(work: WorkingSet, patients: Collection[bytes]) -> list[PairRow]:
    kinds = [name for name, mapping in work.context.mappings.items() if mapping.kind.personal]
    return pairs.without_locks(work.tx, work.context.cipher, pairs.ids_of_patients(work.tx, patients, kinds))


def find_unfinished(tx: Transaction, context: Context, patients: Collection[bytes]) -> Unfinished:
    now = context.clock.now()
    found = Unfinished([], {})
    work = WorkingSet(tx, context)
    for row in _records_of(work, patients):
        kind = context.declared_kind(row.pair.kind)
        if is_upcoming_visit(row.pair, kind, now):
            found.visits.append(row)
        elif has_wrong_copy(row.pair, kind, row.state, row.behind, now):
            found.wrong_copies[row.pair.id] = row.pair.ownership.erased_copy or _describe(work, row)
    return found


def _describe(work: WorkingSet, row: PairRow) -> ErasedCopy:
    pair = row.pair
    copy = pair.gosuslugi
    is_manual = needs_operator(pair, work.context.declared_kind(pair.kind), row.state, row.behind, work.now)
    entries = registry_entries(work, row)
    clinic = published_clinic(work.tx, work.context, pair) or known_clinic(work.tx, row)
    return ErasedCopy(pair.kind, copy.ref or "", copy.version, clinic, entries, is_manual)


def erase(
    tx: Transaction, context: Context, patients: Collection[bytes], *, name: str, at: float, by: str
) -> tuple[list[str], tuple[ErasedCopy, ...]]:
    """Erase a patient. Return the erasure markers and the wrong copies, which the recovery log needs."""
    lock_exclusive(tx)
    visits, wrong_copies = find_unfinished(tx, context, patients)
    stored = WorkingSet(tx, context)
    for row in _records_of(stored, patients):
        retain_set(stored, row, is_wrong=row.pair.id in wrong_copies)
    ids = [row.pair.id for row in visits]
    # A moved visit's original has the pair's origin ID, so it would look like a second record if forgotten.
    visit_refs = refs.rows_of_pairs(tx, ids)
    # A new link must not pair a removed copy again, because its deletion would look like the citizen's.
    marks = erasure.erase(
        tx, context.cipher, patients, name=name, at=at, by=by, unpaired={*ids, *wrong_copies}
    )
    context.pending_pairs.pop(ids)
    work = UnitOfWork(tx, context, "read")
    rows = [_add_visit(work, row) for row in visits]
    for row in rows:
        replan(work, row)
        check_later(work, row)
    work.save()  # the rules of `finish` would record the patient's number again
    refs.restore(tx, visit_refs)
    erasure.use_next_key(tx, context.cipher, ids)
    remove_copies(tx, context, wrong_copies.values())
    return marks, tuple(wrong_copies.values())


def _add_visit(work: UnitOfWork, erased: PairRow) -> PairRow:
    """Store an appointment again under its pair's ID, which the origin IDs of its records contain."""
    pair = visit_without_values(erased.pair, work.context.declared_kind(erased.pair.kind))
    row = work.rows[pair.id] = PairRow(pair, row_version=erased.row_version)
    work.index_patient(row, erased.patient_index)
    work.index_key(row, erased.key_index, live=erased.key_live)
    for side in BOTH:
        if (ref := pair.side(side).ref) is not None:
            work.bind(pair.kind, side, ref, pair.id)
            if erased.pair.side(side).sent is not None:  # the unconfirmed write has been erased too
                work.request_read(pair.kind, side, ref)
    return row


def remove_copies(tx: Transaction, context: Context, copies: Iterable[ErasedCopy]) -> None:
    """Plan the removal of each wrong copy of an erased patient, unless it already has a pair."""
    work = UnitOfWork(tx, context, "read")
    for copy in copies:
        if copy.kind not in context.mappings or refs.pair_id_for(tx, copy.kind, Side.GOSUSLUGI, copy.ref):
            continue
        row = work.new_pair(copy.kind)
        row.pair = removal_of(row.pair.id, context.declared_kind(copy.kind), copy)
        work.index_patient(row, None)
        work.bind(copy.kind, Side.GOSUSLUGI, copy.ref, row.pair.id)
        replan(work, row)
        clinics.save(tx, [(row.pair.id, copy.clinic)] if copy.clinic else [])
    work.save()
