"""Operations that read one doctor's documents. Each runs a fixed number of statements in one transaction."""

import hashlib
from typing import Final, Literal

from medmost.app import App
from medmost.domain.routes import RouteName
from medmost.domain.states import DocumentState, Presence, View
from medmost.features.common.service import record_summary
from medmost.features.federal.documents.cda.preview import read_preview
from medmost.features.federal.documents.remd.error_table import names_organization_signature
from medmost.features.federal.documents.remd.outcomes import is_authorized
from medmost.features.federal.documents.schemas import (
    MAX_BATCH,
    ListOwnDocuments,
    OwnDocument,
    OwnDocuments,
    OwnFile,
    ShowOwnFiles,
    SignedDocument,
)
from medmost.features.federal.documents.service import load_if_consented
from medmost.operations.viewer import disclose
from medmost.store.channels import documents
from medmost.store.channels.documents import (
    OVERDUE_AFTER_SECONDS,
    DocumentFilter,
    ReturnReason,
    StoredDocument,
)
from medmost.store.history import streaks
from medmost.store.transaction import Transaction
from medmost.sync.pairs.working_set import WorkingSet

RECENT_SECONDS: Final = 7 * 86_400
MAX_RANKED: Final = 500
"""The number of a doctor's oldest documents from which a batch is chosen."""


async def list_own_documents(app: App, request: ListOwnDocuments) -> OwnDocuments:
    """Return a doctor's unsigned and recently signed documents, except for those that may not be shown."""
    if not request.signer:
        return OwnDocuments()
    cipher = app.context.cipher
    own = DocumentFilter(doctors=frozenset([documents.doctor_index(cipher, request.signer)]))

    def read(tx: Transaction) -> OwnDocuments:
        work = WorkingSet(tx, app.context)
        queue = documents.in_state(tx, cipher, DocumentState.UNSIGNED, MAX_RANKED, chosen=own)
        registered = documents.latest_registered(tx, cipher, [document.pair for document in queue])
        if len(queue) > MAX_BATCH:
            queue.sort(key=lambda document: not (document.pair in registered or _needs_attention(document)))
        batch = queue[:MAX_BATCH]
        recent = documents.recently_signed(tx, cipher, request.signer, work.now - RECENT_SECONDS, MAX_BATCH)
        work.load(document.pair for document in (*batch, *recent))
        unsigned = [document for document in batch if is_authorized(work, document)]
        signed = [document for document in recent if _is_listed(work, document)]
        disclose(View.RECORD, *(document.pair for document in unsigned))
        disclose(View.LIST, *(document.pair for document in signed))
        return OwnDocuments(
            rows=[_unsigned_row(app, work, document, registered.get(document.pair)) for document in unsigned],
            later=len(queue) - len(batch),
            is_capped=len(queue) == MAX_RANKED,
            is_registry_failing=RouteName.REMD in streaks.failing_since(tx),
            signed=[_signed_row(app, work, document) for document in signed],
        )

    return await app.database.read(read)


async def show_own_files(app: App, request: ShowOwnFiles) -> list[OwnFile]:
    """Return the files that still await a doctor's signature, or raise an error of `load_if_consented`."""

    def read(tx: Transaction) -> list[OwnFile]:
        work = WorkingSet(tx, app.context)
        found = load_if_consented(work, request.ids, request.signer)
        waiting = [document for document in found if _is_waiting(work, document)]
        disclose(View.RECORD, *(document.pair for document in waiting))
        return [OwnFile(id=document.id, file=document.contents.file.decode()) for document in waiting]

    return await app.database.read(read)


def _needs_attention(document: StoredDocument) -> bool:
    return bool(document.contents.return_reason or read_preview(document.contents.file).abnormal)


def _is_listed(work: WorkingSet, document: StoredDocument) -> bool:
    """Return whether a signed document may be listed. Its record may be deleted or another patient's now."""
    row = work.rows.get(document.pair)
    if row is None or (
        row.pair.emias.presence == Presence.GONE and row.pair.emias.version != document.made_from
    ):
        return False  # only the canceling version of a deleted result is listed
    return work.same_patient(document.patient, row.patient_index) and is_authorized(work, document)


def _is_waiting(work: WorkingSet, document: StoredDocument) -> bool:
    row = work.rows.get(document.pair)
    is_current = row is not None and row.pair.emias.version == document.made_from
    return is_current and document.state is DocumentState.UNSIGNED


def _study(app: App, work: WorkingSet, document: StoredDocument) -> list[str]:
    """Return the record's title and date, because a laboratory document does not name its study."""
    return record_summary(app, work.rows[document.pair], study_date=True)


def _unsigned_row(
    app: App, work: WorkingSet, document: StoredDocument, registered: StoredDocument | None
) -> OwnDocument:
    edition = app.drafts.editions.get(document.edition)
    file = document.contents.file
    reason = document.contents.return_reason
    returned = None if reason is None else _cause_of_return(reason)
    return OwnDocument(
        id=document.id,
        edition_name={"ru": edition.name.ru, "en": edition.name.en} if edition else {"ru": "", "en": ""},
        study=_study(app, work, document),
        made_at=document.made_at,
        is_overdue=document.made_at < work.now - OVERDUE_AFTER_SECONDS,
        file=file.decode(),
        digest=hashlib.sha256(file).hexdigest(),
        corrected_lines=None if registered is None else _new_lines(file, registered.contents.file),
        returned=returned,
        rejection="" if reason is None or returned == "organization" else reason.detail,
    )


def _cause_of_return(reason: ReturnReason) -> Literal["rejected", "organization", "changed"]:
    """Release 0.11.0 also discarded the doctor's signature if РЭМД rejected that of the organization."""
    if not reason.is_signature_rejected:
        return "changed"
    return "organization" if names_organization_signature(reason.detail) else "rejected"


def _new_lines(file: bytes, previous: bytes) -> list[str]:
    known = set(read_preview(previous).lines)
    return [line for line in read_preview(file).lines if line not in known]


def _signed_row(app: App, work: WorkingSet, document: StoredDocument) -> SignedDocument:
    return SignedDocument(
        id=document.id,
        patient=read_preview(document.contents.file).patient,
        study=_study(app, work, document),
        state=document.state,
        changed_at=document.changed_at,
    )
