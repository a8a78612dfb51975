"""Record the state of documents in РЭМД, and present registered documents as Gosuslugi records.

РЭМД has no list of records to poll, so the confirmed registrations serve as the state of the Gosuslugi side.
"""

from collections.abc import AsyncIterator
from functools import partial
from typing import Final, NamedTuple

import msgspec

from medmost.domain.errors import Refused, Stale
from medmost.domain.merge import changed
from medmost.domain.reasons import Reason, reasons_of
from medmost.domain.record import Observation, Side
from medmost.domain.results.canceled_results import as_shown, is_canceled_result
from medmost.domain.results.corrections import corrected_fields
from medmost.domain.states import DocumentState, Presence
from medmost.domain.summaries import is_cancelled
from medmost.domain.wait_reasons import WaitReason
from medmost.features.federal.documents.cda.parse import organization_and_patient
from medmost.features.federal.documents.remd import blocked_organizations
from medmost.features.federal.documents.remd.client import RemdResponse, postponed
from medmost.features.federal.documents.remd.error_table import CATEGORIES
from medmost.store.channels import documents, policy_checks
from medmost.store.channels.documents import StoredDocument
from medmost.store.controls import result_review
from medmost.store.database import Database
from medmost.store.history import journal, monthly_counts
from medmost.store.history.monthly_counts import Figure, Key
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.consents.authorization import Access, authorize, served_visibility
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.results.disclosures import discloses_note, has_unreviewed_note, may_repeat_note
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.contract import Page, Unready, Write
from medmost.translation import Message
from medmost.translation import gettext as _

PAGE = 500
MAX_RETURNS: Final = 2
"""How often an unchanged record returns to its doctor. The next such rejection opens a task instead."""
MAX_EARLIER_MESSAGES: Final = 50
WAITS: Final = {
    "returned": Unready(WaitReason.SIGNATURE, 1.0),  # the next attempt generates the new file
    "stopped": Unready(WaitReason.ORGANIZATION, blocked_organizations.FIRST_PROBE_SECONDS),
}
"""The verdicts after which a delivery waits for a user."""
_VERSION_ERRORS: Final = frozenset({"version", "forbidden_version"})
_STATES = {
    "registered": DocumentState.REGISTERED,
    "later": DocumentState.SIGNED,
    "stopped": DocumentState.SIGNED,
    "returned": DocumentState.REFUSED,
    "refused": DocumentState.REFUSED,
}
_FIGURES: Final = {
    DocumentState.REGISTERED: Figure.REGISTERED_DOCUMENTS,
    DocumentState.REFUSED: Figure.REJECTED_DOCUMENTS,
}


class StoredResponse(NamedTuple):
    """A document after a response, or None if it was deleted, and the response as it was applied."""

    document: StoredDocument | None
    response: RemdResponse


def with_message(contents: documents.DocumentContents, message: str) -> documents.DocumentContents:
    """Return a document's contents with the ID of the message that submits it next."""
    earlier = tuple(filter(None, (*contents.earlier_messages, contents.message)))[-MAX_EARLIER_MESSAGES:]
    return msgspec.structs.replace(contents, message=message, earlier_messages=earlier)


def mark_sent(
    tx: Transaction, context: Context, document: StoredDocument, message: str, write: Write | None
) -> StoredDocument:
    """Mark a document as sent before the request, because РЭМД may fetch the file before it responds.

    `write` is the write that this document delivers, or None if an earlier document is only being resent.
    """
    contents = msgspec.structs.replace(
        with_message(document.contents, message),
        is_repeated=document.state is DocumentState.SENT,
        taken=False,
        is_version_forbidden=False,
    )
    if write is not None:
        versions = () if write.origin else documents.of_pair(tx, context.cipher, document.pair)
        origin = write.origin or next(
            (version.contents.origin for version in versions if version.contents.origin), None
        )
        contents = msgspec.structs.replace(
            contents, record=write.doc, origin=origin, key=write.key, rejection=""
        )
    return advance(tx, context, document, DocumentState.SENT, contents)


def advance(
    tx: Transaction,
    context: Context,
    document: StoredDocument,
    state: DocumentState,
    contents: documents.DocumentContents,
) -> StoredDocument:
    """Store the next step of a delivery. Raise Stale if a result has arrived since it read the document."""
    updated = msgspec.structs.replace(
        document, state=state, contents=contents, changed_at=context.clock.now()
    )
    if not documents.save_if_in_state(tx, context.cipher, updated, document.state):
        raise Stale("MM-SYS-STALE", _("the document has changed meanwhile"))
    return updated


def update_write_key(tx: Transaction, context: Context, document: StoredDocument, write: Write) -> None:
    """Associate the pending response with `write`, which is a retry of the same record."""
    current = documents.by_id(tx, context.cipher, document.id)
    if current is not None and current.contents.key != write.key:
        contents = msgspec.structs.replace(current.contents, key=write.key)
        documents.save(tx, context.cipher, msgspec.structs.replace(current, contents=contents))


def unmark_sent(tx: Transaction, context: Context, document: StoredDocument) -> None:
    """Undo the state change of `mark_sent` for a request that did not reach РЭМД."""
    current = documents.by_id(tx, context.cipher, document.id)
    if current is not None and current.state is DocumentState.SENT:
        _transition(tx, context, current, document.state, current.contents)


def store_response(
    tx: Transaction, context: Context, document: StoredDocument, response: RemdResponse
) -> StoredResponse:
    """Store a response from РЭМД.

    Registration is final. A later response can only change the registry number, as after a repair.
    """
    current = documents.by_id(tx, context.cipher, document.id)
    if current is None:
        return StoredResponse(None, response)
    if current.state is DocumentState.REGISTERED:
        if response.emdr_id not in ("", current.contents.emdr_id):
            numbered = msgspec.structs.replace(current.contents, emdr_id=response.emdr_id)
            current = msgspec.structs.replace(current, contents=numbered)
            documents.save(tx, context.cipher, current)
        return StoredResponse(current, RemdResponse("registered", current.contents.emdr_id))
    if response.what == "taken":
        contents = msgspec.structs.replace(current.contents, taken=True)
        return StoredResponse(_transition(tx, context, current, current.state, contents), response)
    response = _reconsider(tx, current, response)
    if response.what == "registered":
        organization = organization_and_patient(current.contents.file)[0]
        blocked_organizations.unblock_organization(tx, context, organization, current.changed_at)
        if current.state is not DocumentState.SENT:
            _delete_replacements(tx, context, current)
    elif response.what == "stopped" and isinstance(response.error, Refused):
        organization = organization_and_patient(current.contents.file)[0]
        blocked_organizations.block_organization(
            tx, context, organization, response.error.said, current.changed_at, pair=current.pair
        )
    if "patient" in response.categories and current.patient is not None:
        policy_checks.expedite_patient(tx, current.patient)
    contents = _after_verdict(current.contents, response, context.clock.now())
    updated = _transition(tx, context, current, _STATES[response.what], contents)
    if updated.state is not current.state and (figure := _FIGURES.get(updated.state)):
        monthly_counts.add(tx, updated.changed_at, {Key(figure, kind=updated.edition): 1}, context.writer)
    act = "refused" if response.what == "returned" else response.what
    entry = {"act": f"document.{act}", "document": document.id}
    journal.append(tx, context.writer, updated.changed_at, entry, [document.pair])
    _resume_review(tx, context, document)
    return StoredResponse(updated, response)


def _reconsider(tx: Transaction, document: StoredDocument, response: RemdResponse) -> RemdResponse:
    """Return the response with the verdict that follows from the document's earlier attempts."""
    contents = document.contents
    error = response.error
    if not isinstance(error, Refused):
        return response
    # The earlier message may have taken the number. If so, РЭМД reports the next one as a duplicate.
    if contents.is_repeated and response.categories & _VERSION_ERRORS:
        return postponed(Message.of(error), error.said, error.reason)
    is_endless = response.what == "returned" and contents.returns >= MAX_RETURNS
    is_odd = response.what == "stopped" and blocked_organizations.has_accepted_others(
        tx, organization_and_patient(contents.file)[0], since=contents.stopped_at, until=document.changed_at
    )
    return msgspec.structs.replace(response, what="refused") if is_endless or is_odd else response


def _after_verdict(
    contents: documents.DocumentContents, response: RemdResponse, now: float
) -> documents.DocumentContents:
    """Return a document's contents with the effects of all errors in a response."""
    error = response.error
    discarded = {CATEGORIES[name].discards for name in response.categories if name in CATEGORIES}
    # A stopped document is sent again as it is, so its other errors take effect when they recur.
    categories = frozenset() if response.what == "stopped" else response.categories
    is_doctor_rejected = "both" in discarded and response.what != "stopped"
    return msgspec.structs.replace(
        contents,
        emdr_id=response.emdr_id,
        rejection="" if error is None else getattr(error, "reason", error.ru),
        by_doctor=None if is_doctor_rejected else contents.by_doctor,
        by_organization=None if any(discarded) else contents.by_organization,
        needs_dictionary="dictionary" in categories,
        number_taken="version" in categories,
        is_version_forbidden="forbidden_version" in categories,
        returns=contents.returns + (response.what == "returned"),
        stopped_at=contents.stopped_at or (now if response.what == "stopped" else 0.0),
    )


def _delete_replacements(tx: Transaction, context: Context, document: StoredDocument) -> None:
    """Delete the unsent files that stand in for a document which РЭМД has registered after all."""
    replacements = [
        other.id
        for other in documents.of_pair(tx, context.cipher, document.pair)
        if other.id != document.id
        and other.state in (DocumentState.UNSIGNED, DocumentState.SIGNED)
        and (other.version <= document.version or other.made_from == document.made_from)
    ]
    documents.delete(tx, replacements)


def _resume_review(tx: Transaction, context: Context, document: StoredDocument) -> None:
    """Have a result read again if the review has skipped it as sent (rule: own-notes-only)."""
    if document.kind not in context.normalized_kinds:
        return
    row = context.load_pairs(tx, [document.pair]).get(document.pair)
    if row is not None and has_unreviewed_note(context, row.pair):
        result_review.add_rereads(tx, [document.pair], result_review.Position())


def _transition(
    tx: Transaction,
    context: Context,
    document: StoredDocument,
    state: DocumentState,
    contents: documents.DocumentContents,
) -> StoredDocument:
    now = context.clock.now()
    updated = msgspec.structs.replace(document, state=state, contents=contents, changed_at=now)
    documents.save(tx, context.cipher, updated)
    return updated


def can_serve_file(tx: Transaction, context: Context, document: StoredDocument) -> bool:
    """Return whether РЭМД may fetch a document's file.

    The document must have been submitted, and its own patient must consent and still have the record.
    """
    row = context.load_pairs(tx, [document.pair]).get(document.pair)
    is_submitted = document.state in (DocumentState.SENT, DocumentState.REGISTERED)
    if not is_submitted or row is None or row.pair.closed:
        return False
    work = WorkingSet(tx, context)
    decision = served_visibility(work, row)
    kind = context.declared_kind(row.pair.kind)
    lacks_cancellation = is_cancelled(kind, row.pair.emias) and not is_cancelled(kind, row.pair.gosuslugi)
    is_outdated = decision.is_copy_retracted or lacks_cancellation
    # A version that is still being registered replaces the retracted one.
    is_retracted = is_outdated and document.state is DocumentState.REGISTERED
    is_true = decision.may_disclose and not is_retracted
    # The canceling version of a deleted result states no value, and is the one file that remains true.
    if row.pair.emias.presence == Presence.GONE and _is_canceling(context, document):
        is_true = not (decision.is_withheld or Reason.REASSIGNED in decision.reasons)
    return (
        is_true
        and not _is_corrected(context, document, row)
        and work.same_patient(document.patient, row.patient_index)
        and authorize(work, document.patient) is Access.ALLOWED
        # Release 0.10.0 may have put a note about a withheld test into the file (rule: own-notes-only).
        and not discloses_note(work, row, document.contents.record or {})
        # РЭМД then rejects the request, and the document is reviewed before it is sent again.
        and not _would_register_note(context, document, row)
    )


def _is_canceling(context: Context, document: StoredDocument) -> bool:
    stated = context.mappings[document.kind].read(Side.GOSUSLUGI, document.contents.record or {}).fields
    return is_canceled_result(document.kind, stated)


def _is_corrected(context: Context, document: StoredDocument, row: PairRow) -> bool:
    """Return whether the clinic has corrected a file's findings, whether or not a later version has them."""
    source = row.pair.emias
    copy = row.pair.gosuslugi
    if document.state is DocumentState.SENT and document.made_from == source.version:
        return False
    is_replaced = document.version < copy.version
    # If the clinic's record is invalid, its summary decides about the latest version.
    current = source.current or (copy.current if is_replaced else None)
    if current is None:
        return False
    stated = context.mappings[document.kind].read(Side.GOSUSLUGI, document.contents.record or {}).fields
    names = corrected_fields(context.declared_kind(document.kind), as_shown(document.kind, stated), current)
    if document.state is DocumentState.REGISTERED and not is_replaced:
        # A signed file retains its earlier wording, and stays if it lacks only doubted sentences.
        return any(changed(source, name) for name in names) and Reason.KEPT not in reasons_of(row.pair)
    return bool(names)


def _would_register_note(context: Context, document: StoredDocument, row: PairRow) -> bool:
    """Return whether release 0.10.0 has sent a specimen's note that is unreviewed or no longer shown."""
    is_sent_by_release = document.state is DocumentState.SENT and document.contents.source is None
    if not is_sent_by_release or document.kind not in context.normalized_kinds:
        return False
    written = context.mappings[document.kind].read(Side.GOSUSLUGI, document.contents.record or {}).fields
    return may_repeat_note(context, row.pair, written)


def can_submit(tx: Transaction, context: Context, document: StoredDocument) -> bool:
    """Return whether a document may be sent to РЭМД or searched for there."""
    if document.state is DocumentState.REGISTERED:
        return can_serve_file(tx, context, document)
    work = WorkingSet(tx, context)
    work.load([document.pair])
    row = work.rows.get(document.pair)
    if row is None or row.pair.closed or row.patient_index is None:
        return False
    row_allowed = authorize(work, row.patient_index, row.pair) is Access.ALLOWED
    return row_allowed and is_authorized(work, document)


def is_authorized(work: WorkingSet, document: StoredDocument) -> bool:
    """Return whether the document may be disclosed: its patient consents, and its record is not on hold."""
    work.load([document.pair])
    row = work.rows.get(document.pair)
    return authorize(work, document.patient, row.pair if row else None) is Access.ALLOWED


def as_observation(document: StoredDocument) -> Observation:
    """Return the Gosuslugi record that a registered document represents."""
    contents = document.contents
    return Observation(
        side=Side.GOSUSLUGI,
        kind=document.kind,
        ref=str(document.pair),
        version=document.version,
        doc=contents.record,
        origin=contents.origin,
    )


class RegisteredRecords:
    """A reader that presents registered documents as Gosuslugi records."""

    def __init__(self, context: Context, database: Database) -> None:
        self._context = context
        self._database = database

    async def read(self, kind: str, ref: str) -> Observation | None:
        """Return the record with this reference, or None if it has no registered document."""
        document = await self.document(kind, int(ref)) if ref.isdecimal() else None
        return as_observation(document) if document is not None else None

    async def find_by_origin(self, kind: str, origin: str) -> Observation | None:
        """Return the record that medmost created with this origin ID, or None."""
        parsed = self._context.cipher.parse_origin_id(origin)
        document = await self.document(kind, parsed[0]) if parsed is not None else None
        observation = as_observation(document) if document is not None else None
        return observation if observation is not None and observation.origin == origin else None

    async def document(self, kind: str, pair: int) -> StoredDocument | None:
        """Return the latest registered document of a record, or None."""
        cipher = self._context.cipher
        page = await self._database.read(lambda tx: documents.registered(tx, cipher, kind, pair, pair))
        return next(iter(page), None)

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        """Yield all registered records of a data type, one page at a time."""
        cipher = self._context.cipher
        after = 0
        while ids := await self._database.read(partial(documents.pairs_after, after=after, limit=PAGE)):
            read = partial(documents.registered, cipher=cipher, kind=kind, first=ids[0], last=ids[-1])
            if page := await self._database.read(read):
                yield Page(tuple(as_observation(document) for document in page), {})
            after = ids[-1]
        yield Page((), {})
