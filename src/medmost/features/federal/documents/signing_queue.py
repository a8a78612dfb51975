"""Store document files until they are signed, ensuring that a doctor signs only current data.

The queue lists only files rendered from a record's current version, so the transaction that ingests a change
also removes the unsigned file from the queue. The next delivery attempt renders a new file.
"""

import asyncio
import hashlib
from collections.abc import Sequence
from functools import partial
from typing import Final
from uuid import UUID

import msgspec
from msgspec.structs import replace

from medmost.domain.errors import Fatal, Refused
from medmost.domain.record import Doc, Fields, Side
from medmost.domain.states import DeliveryState, DocumentState, Presence
from medmost.domain.summaries import CANCELLED, STATUS
from medmost.domain.wait_reasons import TEMPLATE_ERROR, WaitReason
from medmost.features.federal.documents.cda.parse import creation_time
from medmost.features.federal.documents.cda.times import parse_timestamp
from medmost.features.federal.documents.drafts import Draft, DraftBuilder, missing_data_error
from medmost.features.federal.documents.remd.outcomes import advance
from medmost.features.federal.documents.signatures import Signature, validate_signature
from medmost.features.federal.documents.stored_files import matching_draft, with_source
from medmost.store import settings
from medmost.store.channels import documents
from medmost.store.channels.documents import DocumentContents, ReturnReason, StoredDocument
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.records.outbox import wakeups
from medmost.store.records.pairs import PairRow
from medmost.store.repeated_reads import sharing_reads
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.identity import releases
from medmost.sync.outbound.attempt import has_outdated_write
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes.clinics import index_clinics
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.contract import Write
from medmost.translation import gettext as _

UNSENT: Final = (DocumentState.UNSIGNED, DocumentState.SIGNED)
PUBLISHED: Final = (DocumentState.REGISTERED, DocumentState.WITHDRAWN)
MISSING_DATA_CODE: Final = "MM-DOC-FIELD"
_TEMPLATES_SETTING: Final = "documents.templates"


def row_of(tx: Transaction, context: Context, write: Write) -> PairRow:
    """Return the pair that a write belongs to. Raise Fatal MM-DOC-PAIR if it does not exist."""
    parsed = context.cipher.parse_origin_id(write.key.rpartition("-")[0])
    rows = pairs.by_ids(tx, context.cipher, [parsed[0]] if parsed else [])
    if parsed is None or parsed[0] not in rows:
        raise Fatal("MM-DOC-PAIR", _("the document's record was not found"))
    return rows[parsed[0]]


def latest_unconfirmed(versions: Sequence[StoredDocument]) -> StoredDocument | None:
    """Return the latest of a record's documents that was sent but is not confirmed, or None."""
    return next((document for document in reversed(versions) if document.state is DocumentState.SENT), None)


class DocumentPlan(msgspec.Struct, frozen=True):
    """The document for a write, or the reason to wait, and the stored state that this was decided from.

    Attributes:
        outcome: A document that is not stored yet has the ID 0.
        obsolete: The IDs of the documents to delete.
    """

    row: PairRow
    versions: Sequence[StoredDocument]
    outcome: StoredDocument | WaitReason
    obsolete: Sequence[int] = ()

    @property
    def is_new(self) -> bool:
        return isinstance(self.outcome, StoredDocument) and not self.outcome.id

    @property
    def is_first(self) -> bool:
        """Whether РЭМД has no earlier version of the document."""
        return self.row.pair.result.erased_set is None and all(
            v.state not in PUBLISHED for v in self.versions
        )

    @property
    def changes_nothing(self) -> bool:
        return not self.obsolete and (isinstance(self.outcome, WaitReason) or self.outcome in self.versions)


def plan_document(tx: Transaction, context: Context, drafts: DraftBuilder, write: Write) -> DocumentPlan:
    """Choose the document for a write, reusing an identical file or replacing the unsent files.

    A sent but unconfirmed document takes precedence, even if the record has changed since. The write waits
    if the record is not final yet, or if its first version would state unconfirmed values. Nothing is stored.

    Raises:
        Refused MM-DOC-FIELD, MM-DOC-NONE: The record is missing data that the document requires.
        Refused MM-DOC-DOCTOR: The doctor has left the clinic.
    """
    row = row_of(tx, context, write)
    versions = documents.of_pair(tx, context.cipher, row.pair.id)
    if unconfirmed := latest_unconfirmed(versions):
        return DocumentPlan(row, versions, unconfirmed)
    if has_outdated_write(row.pair, Side.GOSUSLUGI):  # the delivery is planned again at once
        return DocumentPlan(row, versions, WaitReason.SIGNATURE)
    unregistered = [item.id for item in versions if item.state not in PUBLISHED]
    last_taken = last_taken_version(versions, row.pair.emias.version)
    erased = row.pair.result.erased_set
    version = 1 + max(0 if write.ref is None else write.expected, last_taken, erased.version if erased else 0)
    now = context.clock.now()
    fields = fields_to_send(context, write.kind, write.doc)
    draft = _unchanged_draft(tx, drafts, row, fields, [item for item in versions if item.version == version])
    draft = draft or drafts.build(tx, row, version, fields, now)
    if not draft.ready and not (draft.cancels and write.ref is not None):
        return DocumentPlan(row, versions, WaitReason.FINAL, unregistered)
    if draft.problems:
        raise missing_data_error(draft.problems)
    uid = document_uid(context, row.pair.id, draft.number.version, draft.body)
    existing = next((document for document in versions if document.uid == uid), None)
    is_signed = existing is not None and existing.contents.by_doctor is not None
    if draft.has_unconfirmed_defaults and version == 1 and not is_signed:
        return DocumentPlan(row, versions, WaitReason.DEFAULTS, unregistered)
    obsolete = [document.id for document in versions if document.state in UNSENT and document is not existing]
    if existing is not None:
        needs_signature = existing.state is DocumentState.REFUSED and existing.contents.by_doctor is None
        state = DocumentState.UNSIGNED if needs_signature else existing.state
        updated = msgspec.structs.replace(existing, state=state, made_from=row.pair.emias.version)
        updated = with_return_reason(updated, versions) if needs_signature else updated
        updated = with_source(updated, draft) if state in UNSENT else updated
        return DocumentPlan(row, versions, updated, obsolete)
    new_document = StoredDocument(
        id=0,
        uid=uid,
        pair=row.pair.id,
        kind=row.pair.kind,
        edition=draft.edition,
        version=version,
        made_from=row.pair.emias.version,
        state=DocumentState.UNSIGNED,
        made_at=now,
        changed_at=now,
        patient=row.patient_index,
        contents=DocumentContents(file=draft.body, doctor=draft.doctor, doctor_name=draft.doctor_name),
    )
    new_document = with_source(with_return_reason(new_document, versions), draft)
    return DocumentPlan(row, versions, new_document, obsolete)


def store_plan(tx: Transaction, context: Context, plan: DocumentPlan) -> StoredDocument | WaitReason | None:
    """Store a plan and return its outcome, or None if the record or its documents have changed meanwhile."""
    pair = plan.row.pair.id
    row = pairs.by_ids(tx, context.cipher, [pair]).get(pair)
    if row is None or row.stored != plan.row.stored:
        return None
    if documents.of_pair(tx, context.cipher, pair) != plan.versions:
        return None
    documents.delete(tx, plan.obsolete)
    if isinstance(plan.outcome, WaitReason) or plan.outcome in plan.versions:
        return plan.outcome
    if plan.is_new:
        index_clinics(tx, [row])
        return documents.add(tx, context.cipher, plan.outcome)
    documents.save(tx, context.cipher, plan.outcome)
    return plan.outcome


def _unchanged_draft(
    tx: Transaction, drafts: DraftBuilder, row: PairRow, fields: Fields, stored: Sequence[StoredDocument]
) -> Draft | None:
    """Return the draft that reproduces a stored file, or None if the contents have changed.

    A file whose signature РЭМД rejected is not reused: it has to be signed again, possibly with a newer
    certificate.
    """
    for document in reversed(stored):
        if document.state is DocumentState.REFUSED and document.contents.by_doctor is None:
            continue
        if draft := matching_draft(tx, drafts, row, fields, document):
            return draft
    return None


def _is_current(
    tx: Transaction, context: Context, drafts: DraftBuilder, row: PairRow, document: StoredDocument
) -> bool:
    """Return whether the next delivery would send this file. It also contains data of other records."""
    source = row.pair.emias
    if source.presence == Presence.GONE:
        values: Fields = {STATUS: CANCELLED}
    elif source.current is None:
        return False
    else:
        omitted = {gap.field for gap in source.gaps if gap.reason != "missing"}
        values = {name: value for name, value in source.current.items() if name not in omitted}
    doc = context.mappings[document.kind].write(Side.GOSUSLUGI, values, row.pair.gosuslugi.doc)
    try:
        fields = fields_to_send(context, document.kind, doc)
        return matching_draft(tx, drafts, row, fields, document, is_being_signed=True) is not None
    except Refused:
        return False


def fields_to_send(context: Context, kind: str, doc: Doc) -> Fields:
    """Return the field values that are being sent, except for fields that exist in only one system.

    Fields that Gosuslugi does not have are read from the EMIAS record instead.
    """
    mapping = context.mappings[kind]
    fields = mapping.read(Side.GOSUSLUGI, doc).fields
    return {field.name: fields[field.name] for field in mapping.kind.fields if field.only is None}


def document_uid(context: Context, pair: int, version: int, file: bytes) -> str:
    """Derive a document's UID from its contents.

    The hash is keyed because the UID grants access to the file and must not be guessable. The UID stays the
    same after a key rotation.
    """
    digest = hashlib.sha256(file).hexdigest()
    cipher = context.cipher
    name = cipher.stable_index(cipher.blind("document", f"{pair}.{version}.{digest}"))
    return str(UUID(bytes=name, version=4))


async def sign(
    database: Database,
    context: Context,
    document: StoredDocument,
    uploaded: bytes,
    actor: str,
    *,
    drafts: DraftBuilder,
    gost_only: bool = False,
    is_delivering: bool = False,
) -> StoredDocument | None:
    """Validate and store the doctor's signature, and make the waiting delivery due.

    `is_delivering` means that the delivery has obtained the signature itself, and continues with the result.

    Returns:
        The signed document, or None if the certificate was issued after the document's date. РЭМД would
        reject such a signature, so the file is discarded and generated again with the current date.

    Raises:
        Refused MM-DOC-SIGNATURE: The signature is not from this doctor, does not cover this file, or its
            certificate is not valid now.
        Fatal MM-DOC-CHANGED: The file is already signed, or the data that it contains has changed.
    """
    if document.state is not DocumentState.UNSIGNED:
        raise document_changed_error(document.id)
    file = document.contents.file
    doctor = document.contents.doctor
    signature = await asyncio.to_thread(validate_signature, uploaded, file, doctor, gost_only=gost_only)
    signature.check_valid_at(context.clock.now())
    store = partial(
        _store_signature,
        context=context,
        drafts=drafts,
        document=document,
        signature=signature,
        actor=actor,
        is_delivering=is_delivering,
    )
    signed, is_outdated = await database.write_grouped(store)
    if is_outdated:
        message = _(
            "the signature was not accepted: document {id} is outdated, because its template or the details "
            "of the patient or the clinic have changed. A new file is being generated; sign that one"
        )
        raise Fatal("MM-DOC-CHANGED", message.format(id=document.id))
    return signed


def _store_signature(
    tx: Transaction,
    context: Context,
    *,
    drafts: DraftBuilder,
    document: StoredDocument,
    signature: Signature,
    actor: str,
    is_delivering: bool,
) -> tuple[StoredDocument | None, bool]:
    """Return the signed document, or None if its file was discarded, and whether that file was outdated."""
    row = context.load_pairs(tx, [document.pair]).get(document.pair)
    current = documents.by_id(tx, context.cipher, document.id)
    if current is None or row is None or current.state is not DocumentState.UNSIGNED:
        raise document_changed_error(document.id)
    if row.pair.emias.version != current.made_from or current.uid != document.uid:
        raise document_changed_error(document.id)
    is_being_read = row.pair.emias.is_unread and not row.pair.emias.has_doc  # the delivery compares the file
    is_outdated = not (is_being_read or _is_current(sharing_reads(tx), context, drafts, row, current))
    created = parse_timestamp(creation_time(current.contents.file))
    if is_outdated or created is None or signature.is_newer_than(created):
        documents.delete(tx, [current.id])
        _resume_delivery(UnitOfWork(tx, context, "document.again"), current.pair, again=1)
        return None, is_outdated
    contents = msgspec.structs.replace(current.contents, by_doctor=signature.der)
    now = context.clock.now()
    signed = msgspec.structs.replace(current, contents=contents, state=DocumentState.SIGNED, changed_at=now)
    documents.save(tx, context.cipher, signed)
    entry = {"document": document.id, "actor": actor}
    if is_delivering:
        journal.append(tx, context.writer, now, {"act": "document.sign", **entry}, [current.pair])
    else:
        _resume_delivery(UnitOfWork(tx, context, "document.sign"), current.pair, **entry)
    return signed, False


def _resume_delivery(work: UnitOfWork, pair: int, **entry: object) -> None:
    """Make a delivery due as a current change, even if a check of its file is in progress."""
    work.load([pair])
    row = work.rows[pair]
    replan(work, row)
    if (delivery := work.delivery(pair, Side.GOSUSLUGI)) is not None:
        work.promote_delivery(delivery, work.context.kind_order(row.pair.kind))
        if delivery.state is DeliveryState.IN_FLIGHT:
            work.restart_delivery(delivery)
    finish(work, **entry)


def document_changed_error(id_: int) -> Fatal:
    return Fatal(
        "MM-DOC-CHANGED",
        _(t"document {id_} is no longer waiting for a signature: it is signed, or its record has changed"),
    )


def add_organization_signature(
    tx: Transaction, context: Context, document: StoredDocument, by_organization: bytes
) -> StoredDocument:
    """Store the organization's signature, which makes the document ready for registration."""
    contents = msgspec.structs.replace(document.contents, by_organization=by_organization)
    signed = advance(tx, context, document, document.state, contents)
    entry = {"act": "document.signed", "document": document.id}
    journal.append(tx, context.writer, signed.changed_at, entry, [document.pair])
    return signed


def review_waiting_files(tx: Transaction, drafts: DraftBuilder, *, is_service: bool) -> None:
    """Make the waiting documents due at startup, so that the unsigned ones get the current templates.

    A command does so only if the templates have changed. A service always does, because another worker may
    have rendered the files with the previous templates during a rolling restart.
    """
    digest = drafts.templates_digest()
    is_changed = settings.setting(tx, _TEMPLATES_SETTING) != digest
    if is_changed:
        settings.set_setting(tx, _TEMPLATES_SETTING, digest)
    if is_changed or is_service:
        reasons = [
            WaitReason.SIGNATURE,
            WaitReason.REGISTRY,
            WaitReason.ORGANIZATION,
            WaitReason.DEFAULTS,
            WaitReason.RULES,
            TEMPLATE_ERROR,
        ]
        wakeups.release(tx, Side.GOSUSLUGI.value, reasons)


def retry_missing_data(tx: Transaction, context: Context) -> int:
    """Release records that were rejected for missing data, because a new dictionary may supply a code."""
    kinds = context.document_kinds
    ids = pairs.ids_in_states(tx, kinds, ["refused"], 10_000) if kinds else []
    return release(tx, context, ids, MISSING_DATA_CODE)


def release(tx: Transaction, context: Context, ids: Sequence[int], code: str = "") -> int:
    """Release the records among `ids` that were rejected for Gosuslugi, and return their number.

    If `code` is given, release only the records that were rejected with that error code.
    """
    work = UnitOfWork(tx, context, "document.again")
    work.load(ids)
    rejected = releases.retry_rejected(work, Side.GOSUSLUGI, code)
    if rejected:
        finish(work, again=rejected)
    return rejected


def last_taken_version(versions: Sequence[StoredDocument], source_version: int) -> int:
    """Return the highest version number that a record's next file must skip, or 0.

    A forbidden version is skipped only if its record is sent again unchanged, which an operator must request.
    """
    return max(
        (
            document.version
            for document in versions
            if document.contents.number_taken
            or document.state is DocumentState.WITHDRAWN
            or (document.contents.is_version_forbidden and document.made_from == source_version)
        ),
        default=0,
    )


def with_return_reason(unsigned: StoredDocument, versions: Sequence[StoredDocument]) -> StoredDocument:
    """Return an unsigned document with the reason why its doctor is asked again, if that is the case."""
    previous = max(versions, key=lambda document: (document.changed_at, document.id), default=None)
    if previous is None or previous.state in PUBLISHED:
        return unsigned
    earlier = previous.contents
    if earlier.doctor != unsigned.contents.doctor:
        return unsigned
    reason = earlier.return_reason
    if previous.state is not DocumentState.UNSIGNED:
        detail = earlier.rejection if previous.state is DocumentState.REFUSED else ""
        reason = ReturnReason(is_signature_rejected=earlier.by_doctor is None, detail=detail)
    returns = earlier.returns if previous.made_from == unsigned.made_from else 0
    return replace(unsigned, contents=replace(unsigned.contents, return_reason=reason, returns=returns))
