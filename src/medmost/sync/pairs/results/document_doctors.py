"""Identify the doctor of a registered document by SNILS, not by name (rule: doctor-by-snils)."""

from typing import Final

from medmost.domain.pair import Pair
from medmost.domain.record import Fields, Observation, Side
from medmost.domain.results.corrections import findings_differ, keeps_wording
from medmost.domain.results.document_facts import document_facts
from medmost.domain.states import DocumentState, Presence
from medmost.mapping.doctor_marks import doctor_has_left, preferred_signer
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.results.result_marks import accept_wording
from medmost.sync.pairs.working_set import WorkingSet

_NAME: Final = "doctor_name"
_SNILS: Final = "doctor_snils"


def record_edit(work: WorkingSet, pair: Pair, previous: Fields | None) -> None:
    """Record when an edit has changed a document's findings, and that it may name another doctor."""
    kind = work.context.declared_kind(pair.kind)
    if not (kind.sole_writer_sides and (current := pair.emias.current)):
        return
    if _snils_in(current) not in ("", _snils_in(previous)):  # the merge cannot tell: a copy has no SNILS
        pair.result.doctor_changed_at = work.now
    if previous and findings_differ(kind, previous, current):
        pair.result.corrected_at = pair.emias.stamp


def has_other_facts(pair: Pair, read: Observation) -> bool:
    """Return whether a read changes the record's next document in a way that no field shows."""
    if read.side is not Side.EMIAS or read.doc is None or pair.emias.doc is None:
        return False
    if document_facts(read.doc) != document_facts(pair.emias.doc):
        return True
    is_undelivered = pair.rejection is not None or pair.gosuslugi.presence != Presence.HERE
    return is_undelivered and doctor_has_left(read.doc) != doctor_has_left(pair.emias.doc)


def compare_doctors(work: WorkingSet, row: PairRow) -> None:
    """Keep a registered document whose doctor was only renamed, and end a delivered change of doctor."""
    pair = row.pair
    source = pair.emias.current
    copy = pair.gosuslugi.current
    if not (source and copy and keeps_wording(work.context.declared_kind(pair.kind), pair)):
        return
    is_accepted = (pair.emias.baseline or {}).get(_NAME, ...) == source.get(_NAME)
    is_renamed = source.get(_NAME) != copy.get(_NAME) and not is_accepted
    if not (is_renamed or pair.result.doctor_changed_at):
        return
    versions = documents.of_pair(work.tx, work.context.cipher, pair.id)
    registered = [document for document in versions if document.state is DocumentState.REGISTERED]
    if not registered or any(_is_next_version(document, pair) for document in versions):
        return
    signers = (_snils_in(source), _snils_in(source | preferred_signer(pair.emias.doc)))
    is_same_doctor = _digits(registered[-1].contents.doctor) in signers
    # A file from EMIAS can have another signer than its record names.
    if is_same_doctor or registered[-1].made_at > pair.result.doctor_changed_at:
        pair.result.doctor_changed_at = 0.0
    if is_same_doctor and is_renamed:
        accept_wording(pair, [_NAME])


def _is_next_version(document: StoredDocument, pair: Pair) -> bool:
    """Return whether a document is about to replace the registered one, so the comparison must wait."""
    is_queued = document.state in (DocumentState.UNSIGNED, DocumentState.SIGNED)
    return document.state is DocumentState.SENT or (is_queued and document.made_from == pair.emias.version)


def _snils_in(fields: Fields | None) -> str:
    return _digits(str((fields or {}).get(_SNILS) or ""))


def _digits(snils: str) -> str:
    return "".join(filter(str.isdigit, snils))
