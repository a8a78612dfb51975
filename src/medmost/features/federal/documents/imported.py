"""Import documents that were created and signed in EMIAS."""

import re
from datetime import timedelta

import msgspec

from medmost.domain.errors import Refused
from medmost.domain.record import Doc
from medmost.domain.results.corrections import findings_differ
from medmost.domain.states import DocumentState
from medmost.features.federal.documents.cda.parse import DocumentHeader, read_header
from medmost.features.federal.documents.cda.times import parse_timestamp
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.federal.documents.signatures import Signature, signing_time, validate_signature
from medmost.features.federal.documents.signing_queue import PUBLISHED, UNSENT, document_uid, fields_to_send
from medmost.store.channels import documents
from medmost.store.channels.documents import DocumentContents, StoredDocument
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes.clinics import index_clinics
from medmost.systems.contract import SignedFile
from medmost.translation import Message
from medmost.translation import gettext as _

DATE_LENGTH = len("20261201")
SAVING_TIME = timedelta(seconds=30)
"""How long after a signature EMIAS may save the record that the doctor has signed."""


class WrongPatient(Exception):  # not a program error: the pair is quarantined
    """The file that EMIAS returned for a record belongs to a different patient."""


class CheckedFile(msgspec.Struct, frozen=True):
    """A file from EMIAS whose signatures have been validated."""

    file: bytes
    header: DocumentHeader
    by_doctor: Signature
    by_organization: Signature | None


def check_file(signed: SignedFile, *, gost_only: bool) -> CheckedFile:
    """Parse a file and validate its signatures. Call this in a thread, outside any transaction.

    Raises:
        Refused MM-DOC-FILE, MM-DOC-SIGNATURE: The file or a signature is invalid.
    """
    try:
        header = read_header(signed.file)
    except ValueError:
        raise _invalid_file(_("it is not a СЭМД file")) from None
    by_doctor = validate_signature(signed.by_doctor, signed.file, header.doctor, gost_only=gost_only)
    by_organization = None
    if signed.by_organization:
        by_organization = validate_signature(signed.by_organization, signed.file, None, gost_only=gost_only)
    return CheckedFile(signed.file, header, by_doctor, by_organization)


def import_signed_file(
    tx: Transaction,
    context: Context,
    drafts: DraftBuilder,
    row: PairRow,
    checked: CheckedFile,
    *,
    record: Doc,
) -> StoredDocument | Refused | None:
    """Store a file that the doctor signed in EMIAS, with the `record` that it is to deliver.

    Returns:
        The stored document, or None if EMIAS has not signed the record's current contents yet, which means
        that the file's version, date or signature is out of date. If the file must not be registered, it is
        stored as rejected so that an operator can inspect it, and the reason is returned.

    Raises:
        WrongPatient: The file identifies a different patient.
        Refused MM-DOC-FILE: The file has an unknown edition, identifies no patient or stays outdated.
    """
    header = checked.header
    edition = next(
        (item for item in drafts.editions.values() if item.template_id == header.template_id), None
    )
    if edition is None:
        raise _invalid_file(_("its edition is not installed"))
    versions = documents.of_pair(tx, context.cipher, row.pair.id)
    uid = document_uid(context, row.pair.id, header.version, checked.file)
    existing = next((item for item in versions if item.uid == uid), None)
    # The registered file may contradict a card that has been corrected since (rule: document-follows-card).
    if existing and existing.state in PUBLISHED:
        return None
    error = _check_patient(tx, context, drafts, row, header) or _check_date(
        tx, drafts, edition.number, header
    )
    if _is_outdated(context, row, existing, checked, record):
        # A later edit can make a current file look outdated, so nobody may be about to sign another.
        if context.clock.now() - row.observed_at.get("emias", 0.0) > documents.OVERDUE_AFTER_SECONDS:
            raise _invalid_file(_("it was signed before a correction and must be signed again"))
        return None
    if existing:
        return error or _with_current_signatures(tx, context, existing, checked)
    last_registered = max((item.version for item in versions if item.state in PUBLISHED), default=0)
    # A document is dated by its creation, which cannot precede the study or vaccination.
    if (
        header.version <= last_registered
        or header.created[:DATE_LENGTH] < drafts.time_of(row, edition)[:DATE_LENGTH]
    ):
        return None
    documents.delete(tx, [item.id for item in versions if item.state in UNSENT])
    now = context.clock.now()
    document = StoredDocument(
        id=0,
        uid=uid,
        pair=row.pair.id,
        kind=row.pair.kind,
        edition=edition.number,
        version=header.version,
        made_from=row.pair.emias.version,
        state=DocumentState.REFUSED if error else DocumentState.SIGNED,
        made_at=now,
        changed_at=now,
        patient=row.patient_index,
        contents=DocumentContents(
            file=checked.file,
            doctor=header.doctor,
            doctor_name=header.doctor_name,
            by_doctor=checked.by_doctor.der,
            by_organization=checked.by_organization.der if checked.by_organization else None,
            record=record,
            rejection=error.reason if error else "",
        ),
    )
    index_clinics(tx, [row])
    stored = documents.add(tx, context.cipher, document)
    return error or stored


def _is_outdated(
    context: Context, row: PairRow, stored: StoredDocument | None, checked: CheckedFile, record: Doc
) -> bool:
    """Return whether the findings have changed since a file was signed (rule: last-read).

    A doctor who edits a record and signs it at once has a current file, although its read finds a change.
    """
    kind = context.declared_kind(row.pair.kind)
    corrected_at = row.pair.result.corrected_at
    if stored is not None:
        before, after = (
            fields_to_send(context, kind.name, doc) for doc in (stored.contents.record or record, record)
        )
        if not findings_differ(kind, before, after):
            return False
        corrected_at = corrected_at or row.pair.emias.stamp  # release 0.12.0 has stored no such time
    if corrected_at is None:
        return stored is not None
    created, signed_at = parse_timestamp(checked.header.created), signing_time(checked.by_doctor.der)
    if created and (signed_at is None or signed_at < created):  # the doctor's computer has a slow clock
        signed_at = created + timedelta(minutes=1)  # the file's date may have no seconds
    return signed_at is not None and signed_at + SAVING_TIME < corrected_at


def _with_current_signatures(
    tx: Transaction, context: Context, document: StoredDocument, checked: CheckedFile
) -> StoredDocument:
    """Store the signatures that EMIAS has now, if РЭМД has rejected the doctor's."""
    if document.contents.by_doctor is not None:
        return document
    by_organization = checked.by_organization.der if checked.by_organization else None
    contents = msgspec.structs.replace(
        document.contents, by_doctor=checked.by_doctor.der, by_organization=by_organization
    )
    signed = msgspec.structs.replace(document, contents=contents)
    documents.save(tx, context.cipher, signed)
    return signed


def _check_patient(
    tx: Transaction, context: Context, drafts: DraftBuilder, row: PairRow, header: DocumentHeader
) -> Refused | None:
    """Compare the file's patient with the record's. Return an error if that cannot be decided.

    Gosuslugi finds the citizen by SNILS, so the SNILS and the birth date must both match. A policy number is
    optional, because a file for paid care has none, but it must not be another patient's.
    """
    if row.patient_index is None:
        raise WrongPatient
    policy = drafts.holder(tx, row).policy
    compared = [
        (header.snils, re.sub(r"\D", "", str(policy.get("snils") or ""))),
        (header.birth_date, str(policy.get("birth_date") or "")),
    ]
    if any(in_file and in_policy and in_file != in_policy for in_file, in_policy in compared):
        raise WrongPatient
    patient_indexes = patients.group(tx, row.patient_index)
    if (
        header.policy_number
        and links.patient_index(context.cipher, header.policy_number) not in patient_indexes
    ):
        raise WrongPatient
    if all(in_file and in_policy for in_file, in_policy in compared):
        return None
    error = _invalid_file(
        _("the patient cannot be verified: both the file and the policy must have a SNILS and a birth date")
    )
    if not header.policy_number:
        raise error  # the file may be anybody's, so it is not stored under this patient
    return error


def _check_date(
    tx: Transaction, drafts: DraftBuilder, edition: str, header: DocumentHeader
) -> Refused | None:
    created = parse_timestamp(header.created)
    if created is None:
        return _invalid_file(_("its date has no time or time zone"))
    if obstacle := drafts.catalog(tx).rejection_reason(edition, created.date()):
        return _invalid_file(_(t"edition {edition} cannot be used for its date: {obstacle}"))
    return None


def _invalid_file(message: Message) -> Refused:
    message = _(t"invalid document from EMIAS: {message}")
    return Refused("MM-DOC-FILE", message, said="MM-DOC-FILE", reason=message.ru)
