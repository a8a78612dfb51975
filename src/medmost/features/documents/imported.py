"""Takes over documents that EMIAS has made and had signed."""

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


class OtherPatient(Exception):  # no error of a program: the pair goes into quarantine
    """The file that EMIAS gave for a record is about somebody else."""


def take_over(
    tx: Transaction, context: Context, drafts: Drafts, row: PairRow, signed: SignedFile
) -> StoredDocument | None:
    """Keeps a file that the doctor has signed in EMIAS.

    None where EMIAS has not signed what the record says now: the file's number or its day is a former one.

    Raises:
        OtherPatient: neither the policy nor a former one of this person stands in it.
        Refused MM-DOC-FILE, MM-DOC-SIGNATURE: the file or its signature cannot be used.
    """
    try:
        head = read_head(signed.file)
    except ValueError:
        raise _unusable("это не СЭМД", "it is no СЭМД") from None
    edition = next((one for one in drafts.editions.values() if one.template_id == head.template_id), None)
    if edition is None:
        raise _unusable("такой редакции здесь нет", "there is no such edition here")
    if not _is_of(tx, context, row, head):
        raise OtherPatient
    known = documents.of_pair(tx, context.cipher, row.pair.id)
    uid = file_name(context, row.pair.id, head.version, signed.file)
    if same := next((one for one in known if one.uid == uid), None):
        return same if same.state is not DocumentState.REGISTERED else None
    last = max((one.version for one in known if one.state is DocumentState.REGISTERED), default=0)
    if head.version <= last or head.created[:DAY] != drafts.time_of(row, edition)[:DAY]:
        return None
    documents.delete(tx, [one.id for one in known if one.state in UNSENT])
    now, by_organization = context.clock.now(), None
    if signed.by_organization:
        by_organization = checked_signature(signed.by_organization, signed.file, None)
    new = StoredDocument(
        id=0,
        uid=uid,
        pair=row.pair.id,
        kind=row.pair.kind,
        edition=edition.number,
        version=head.version,
        made_from=row.pair.emias.version,
        state=DocumentState.SIGNED,
        made_at=now,
        changed_at=now,
        patient=row.patient_index,
        contents=Contents(
            file=signed.file,
            doctor=head.doctor,
            doctor_name=head.doctor_name,
            by_doctor=checked_signature(signed.by_doctor, signed.file, head.doctor),
            by_organization=by_organization,
        ),
    )
    index_clinics(tx, [row])
    return documents.add(tx, context.cipher, new)


def _is_of(tx: Transaction, context: Context, row: PairRow, head: FileHead) -> bool:
    """Says whether the file names this patient's policy, or another one of the same person."""
    if row.patient_index is None:
        return False
    named = links.patient_index(context.cipher, head.policy_number)
    return named in patients.group(tx, row.patient_index)


def _unusable(ru: str, en: str) -> Refused:
    text = f"Документ из ЕМИАС не годится: {ru}"
    return Refused("MM-DOC-FILE", text, f"the document of EMIAS cannot be used: {en}", said="MM-DOC-FILE",
                   reason=text)  # fmt: skip
