"""Keep the stored copy of a document equal to what Gosuslugi shows (rule: copy-is-what-is-shown).

РЭМД cannot be polled. A withdrawn document becomes a deleted copy here, and the header of a deleted result
is retained for its canceling version.
"""

from msgspec.structs import replace

from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.kinds import Ending, Kind
from medmost.domain.pair import Pair
from medmost.domain.pairing import confirm_delete
from medmost.domain.reasons import CANNOT_CANCEL_CODE
from medmost.domain.record import Fields, Observation, Side
from medmost.domain.results.pair_part import RegistryEntry
from medmost.domain.states import DocumentState, Hold, Presence
from medmost.domain.visibility import is_ended_document
from medmost.files.cda_patient import clinic_in
from medmost.mapping.doctor_marks import doctor_has_left
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import rechecks
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


def registered_versions(work: WorkingSet, row: PairRow) -> list[StoredDocument]:
    """Return the documents that make up a record's copy, which may have been separated from their pair."""
    ref = row.pair.gosuslugi.ref or ""
    if work.context.declared_kind(row.pair.kind).ending is not Ending.VERSION or not ref.isdecimal():
        return []
    return [
        document
        for document in documents.of_pair(work.tx, work.context.cipher, int(ref))
        if document.state is DocumentState.REGISTERED
        and work.same_patient(document.patient, row.patient_index)
    ]


def registry_entries(work: WorkingSet, row: PairRow) -> tuple[RegistryEntry, ...]:
    """Return the РЭМД numbers of a record's copy, oldest first. They outlast an erasure."""
    erased = row.pair.ownership.erased_copy or row.pair.result.erased_set
    stored = (RegistryEntry(item.contents.emdr_id, item.uid) for item in registered_versions(work, row))
    return (*(erased.documents if erased else ()), *stored)


def published_clinic(tx: Transaction, context: Context, pair: Pair) -> str:
    """Return the OID of the clinic that is in the ID of a record's set, or "" if none was registered."""
    published = (DocumentState.REGISTERED, DocumentState.WITHDRAWN)
    for document in reversed(documents.of_pair(tx, context.cipher, pair.id)):
        if document.state in published:
            return clinic_in(document.contents.file)
    return pair.result.erased_set.clinic if pair.result.erased_set else ""


def registry_numbers(work: WorkingSet, row: PairRow) -> list[str]:
    return [entry.number for entry in registry_entries(work, row) if entry.number]


def header_of(kind: Kind, source: Fields) -> Fields:
    """Return the values that a document states but its copy lacks, such as the doctor's SNILS."""
    return {field.name: source.get(field.name) for field in kind.fields if field.only is Side.EMIAS}


def prepare_cancellation(work: WorkingSet, pair: Pair, tombstone: Observation) -> None:
    """Decide whether a doctor can cancel a result's document, before its deletion replaces the record."""
    kind = work.context.declared_kind(pair.kind)
    if kind.ending is not Ending.VERSION or tombstone.side is not Side.EMIAS:
        return
    source = pair.emias
    if tombstone.version <= source.version or source.presence != Presence.HERE:
        return
    # A value that a report has taken over is not canceled, and a doctor who has left cannot sign.
    is_excluded = tombstone.superseded or doctor_has_left(source.doc or {})
    for document in documents.of_pair(work.tx, work.context.cipher, pair.id):
        # Release 0.12.0 has stored no header.
        header = document.contents.header or (source.current and header_of(kind, source.current))
        contents = replace(document.contents, header=None if is_excluded else header)
        documents.save(work.tx, work.context.cipher, replace(document, contents=contents))


def may_still_cancel(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a result was deleted less than a day ago, and plan it again when that day ends."""
    due_at = row.observed_at.get(Side.EMIAS.value, 0.0) + DAY_SECONDS
    if is_recent := row.pair.emias.presence == Presence.GONE and work.now < due_at:
        rechecks.add(work.tx, row.pair.id, due_at)
    return is_recent


def follow_portal(work: WorkingSet, row: PairRow, kind: Kind) -> None:
    """Delete the stored copy of a document that no longer shows the citizen anything."""
    pair = row.pair
    copy = pair.gosuslugi
    # Nothing is left to cancel. Release 0.12.0 has also tried to delete a registered canceling version.
    is_over = pair.retraction == "confirmed" or (pair.retraction and is_ended_document(pair, kind))
    if is_over and pair.rejection and pair.rejection.code == CANNOT_CANCEL_CODE:
        pair.rejection = None
    # РЭМД's operator has withdrawn the document. If the result returns, it gets the next version.
    if pair.retraction == "confirmed" and kind.ending is Ending.VERSION:
        for document in registered_versions(work, row):
            documents.save(work.tx, work.context.cipher, replace(document, state=DocumentState.WITHDRAWN))
        if pair.result.erased_set:
            pair.result.erased_set = replace(pair.result.erased_set, documents=())
        pair.retraction = None
        confirm_delete(pair, Side.GOSUSLUGI, copy.version)
        pair.first_copy.had_copy = False  # a canceled result has no document left to cancel
    # The clinic has moved a canceled result to another patient, so its pair can end.
    elif Hold.REASSIGNED in pair.holds and copy.sent is None and is_ended_document(pair, kind):
        confirm_delete(pair, Side.GOSUSLUGI, copy.version)
