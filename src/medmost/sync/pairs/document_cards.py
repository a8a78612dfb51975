"""Let a registered document follow its patient's card (rule: document-follows-card).

A linked card is compared only after the review of its link has accepted it.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from medmost.domain.kinds import Ending
from medmost.domain.patients.identity import contradictions_between, person_of
from medmost.domain.patients.reassignment import detach_record
from medmost.domain.reasons import WITHHOLDING, reasons_of
from medmost.domain.record import POLICY, Side
from medmost.domain.results.pair_part import CardCheck, ResultPart
from medmost.domain.states import Presence
from medmost.domain.visibility import is_ended_document
from medmost.files.cda_patient import patient_of
from medmost.store.channels import documents
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.patients.erased_pairs import is_held_by_other_person
from medmost.sync.pairs.registered_documents import registered_versions
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

_SNILS: Final = "snils"


def current_card(tx: Transaction, context: Context, patient: bytes | None) -> PairRow | None:
    """Return the patient's current policy. A record itself may refer to a previous one."""
    for index in _policy_numbers(tx, patient) if patient else ():
        for policy in context.load_pairs(tx, pairs.ids_of_patient(tx, index, [POLICY])).values():
            if not policy.pair.closed and policy.pair.emias.current is not None:
                return policy
    return None


def _policy_numbers(tx: Transaction, patient: bytes) -> Iterator[bytes]:
    """Yield a patient's number, and look up the other numbers only if they are needed."""
    yield patient
    yield from sorted(patients.group(tx, patient) - {patient})


def request_comparison(work: UnitOfWork, numbers: set[bytes]) -> list[PairRow]:
    """Mark and return the records of these numbers that may have a document. The caller must plan them."""
    kinds = work.context.document_kinds
    rows = work.open_pairs(pairs.ids_of_patients(work.tx, numbers, kinds)) if kinds and numbers else []
    sent = [row for row in rows if row.pair.gosuslugi.ref or row.pair.gosuslugi.create_sent]
    for row in sent:
        row.pair.result.card_check = row.pair.result.card_check or CardCheck.DUE
    return sent


def _differences(work: WorkingSet, row: PairRow) -> list[tuple[str, ...]]:
    """Return the attributes in which each registered version differs from the card, oldest first."""
    card = current_card(work.tx, work.context, row.patient_index)
    if card is None or is_ended_document(row.pair, work.context.declared_kind(row.pair.kind)):
        return []
    person = person_of(card.pair.emias.current or {})
    files = (document.contents.file for document in registered_versions(work, row))
    return [contradictions_between(patient_of(file), person) for file in files]


def has_other_snils(work: WorkingSet, row: PairRow) -> bool:
    return any(_SNILS in names for names in _differences(work, row))


def _had_mistyped_snils(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a card has changed only its SNILS since a registration.

    After a withdrawal of consent, no officer reviews the card, so any other change may mean another person.
    """
    card = current_card(work.tx, work.context, row.patient_index)
    return card is not None and not card.pair.holds and (_SNILS,) in _differences(work, row)


def is_under_other_person(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a record must leave its set of documents, and end a comparison that finds nothing.

    If only the birth date, the sex or the first name differs, the comparison stays due, which asks for the
    next version.
    """
    pair = row.pair
    is_erased_set = pair.result.erased_set is not None and not pair.gosuslugi.sent_at
    if not (is_erased_set or pair.result.card_check is CardCheck.DUE):
        return False
    is_document = work.context.declared_kind(pair.kind).ending is Ending.VERSION
    if not (is_document and pair.emias.ref):
        return False
    if not work.linked(row.patient_index):
        pair.result.card_check = None  # a new link compares the card again
        return not is_erased_set and _had_mistyped_snils(work, row)
    if pair.emias.is_unread or not WITHHOLDING.isdisjoint(reasons_of(pair)):
        return False
    differences = _differences(work, row)
    if any(_SNILS in names for names in differences):
        return True
    if not (any(differences[-1:]) or documents.is_unconfirmed(work.tx, pair.id)):
        pair.result.card_check = None
    return is_erased_set and is_held_by_other_person(work, row.patient_index or b"")


def leave_set(work: UnitOfWork, row: PairRow) -> PairRow | None:
    """Move a record to a new pair, which starts a new set, and leave the wrong document to a letter."""
    pair = row.pair
    source = pair.emias
    shown = ResultPart(correction=pair.result.correction, shown=pair.result.shown)
    detach_record(pair, Side.EMIAS, copied=True)
    pair.result.card_check = None
    row.key_live = False
    patient = row.patient_index
    # The document is the erased person's, so the number's new holder is not told of it.
    if pair.result.erased_set is not None and not pair.gosuslugi.sent_at:
        pair.gosuslugi.doc = pair.gosuslugi.current = pair.gosuslugi.baseline = None
        work.index_patient(row, None)
    if source.presence != Presence.HERE:
        return None
    successor = work.new_pair(pair.kind)
    successor.pair.emias = replace(source, baseline=None)
    successor.pair.result = shown
    successor.pair.ownership.filing = pair.ownership.filing
    successor.observed_at = dict(row.observed_at)
    work.index_patient(successor, patient)
    work.bind(pair.kind, Side.EMIAS, source.ref or "", successor.pair.id)
    return successor
