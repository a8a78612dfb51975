"""Import documents that were created and signed in EMIAS."""

from __future__ import annotations

from medmost.domain.errors import Refused
from medmost.domain.states import DocumentState
from medmost.features.documents.cda.parse import FileHead, read_head
from medmost.features.documents.drafts import Drafts
from medmost.features.documents.signatures import checked_signature
from medmost.features.documents.signing_queue import UNSENT, file_name
from medmost.store.channels import documents
from medmost.store.channels.documents import Contents, StoredDocument
from medmost.store.records import links, patients
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.clinics import index_clinics
from medmost.sync.pairs.context import Context
from medmost.systems.contract import SignedFile

DAY = len("20261201")


class OtherPatient(Exception):  # not a program error: the pair is quarantined
    """The file that EMIAS returned for a record belongs to a different patient."""


def take_over(
    tx: Transaction, context: Context, drafts: Drafts, row: PairRow, signed: SignedFile
) -> StoredDocument | None:
    """Store a file that the doctor signed in EMIAS.

    Returns:
        The stored document, or None if EMIAS has not signed the record's current contents yet, which means
        that the file's version or date is out of date.

    Raises:
        OtherPatient: The file contains neither the patient's current policy number nor a previous one.
        Refused MM-DOC-FILE, MM-DOC-SIGNATURE: The file or its signature is invalid.
    """
    try:
        header = read_head(signed.file)
    except ValueError:
        raise _invalid_file("это не СЭМД", "it is not a СЭМД file") from None
    edition = next(
        (item for item in drafts.editions.values() if item.template_id == header.template_id), None
    )
    if edition is None:
        raise _invalid_file("такой редакции здесь нет", "its edition is not installed")
    if not _belongs_to_patient(tx, context, row, header):
        raise OtherPatient
    versions = documents.of_pair(tx, context.cipher, row.pair.id)
    uid = file_name(context, row.pair.id, header.version, signed.file)
    if existing := next((item for item in versions if item.uid == uid), None):
        return existing if existing.state is not DocumentState.REGISTERED else None
    last_registered = max(
        (item.version for item in versions if item.state is DocumentState.REGISTERED), default=0
    )
    if header.version <= last_registered or header.created[:DAY] != drafts.time_of(row, edition)[:DAY]:
        return None
    documents.delete(tx, [item.id for item in versions if item.state in UNSENT])
    now, by_organization = context.clock.now(), None
    if signed.by_organization:
        by_organization = checked_signature(signed.by_organization, signed.file, None)
    document = StoredDocument(
        id=0,
        uid=uid,
        pair=row.pair.id,
        kind=row.pair.kind,
        edition=edition.number,
        version=header.version,
        made_from=row.pair.emias.version,
        state=DocumentState.SIGNED,
        made_at=now,
        changed_at=now,
        patient=row.patient_index,
        contents=Contents(
            file=signed.file,
            doctor=header.doctor,
            doctor_name=header.doctor_name,
            by_doctor=checked_signature(signed.by_doctor, signed.file, header.doctor),
            by_organization=by_organization,
        ),
    )
    index_clinics(tx, [row])
    return documents.add(tx, context.cipher, document)


def _belongs_to_patient(tx: Transaction, context: Context, row: PairRow, header: FileHead) -> bool:
    """Return whether the policy number in the file is one of this patient's policy numbers."""
    if row.patient_index is None:
        return False
    patient_index = links.patient_index(context.cipher, header.policy_number)
    return patient_index in patients.group(tx, row.patient_index)


def _invalid_file(ru: str, en: str) -> Refused:
    text = f"Документ из ЕМИАС не годится: {ru}"
    return Refused("MM-DOC-FILE", text, f"invalid document from EMIAS: {en}", said="MM-DOC-FILE", reason=text)
