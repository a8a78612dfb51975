"""What becomes of a signed document at РЭМД, and what Gosuslugi has by it.

The register has no list to be read: what it has confirmed is what stands at the side of Gosuslugi.
"""

from __future__ import annotations

from collections.abc import AsyncIterator

import msgspec

from medmost.domain.errors import Refused
from medmost.domain.record import Observation, Side
from medmost.domain.states import DocumentState, Hold
from medmost.features.documents.cda.parse import whose
from medmost.features.documents.remd import blocked_organizations
from medmost.features.documents.remd.client import BAD_SIGNATURE, NUMBER_TAKEN, OTHER_PATIENT, Answer
from medmost.store.channels import documents, policy_checks
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import links
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.contract import Page, Write

PAGE = 500
_STATES = {
    "registered": DocumentState.REGISTERED,
    "later": DocumentState.SIGNED,
    "stopped": DocumentState.SIGNED,
    "refused": DocumentState.REFUSED,
}


def about_to_leave(
    tx: Transaction, context: Context, document: StoredDocument, message: str, write: Write | None
) -> StoredDocument:
    """Notes that the register hears of a document now: it may ask for the file before it has answered.

    `write`: what the exchange takes as sent by it; None where it was sent before, and is only asked about.
    """
    contents = msgspec.structs.replace(document.contents, message=message, taken=False)
    if write is not None:
        former = documents.of_pair(tx, context.cipher, document.pair)
        origin = write.origin or next((one.contents.origin for one in former if one.contents.origin), None)
        contents = msgspec.structs.replace(contents, record=write.doc, origin=origin, key=write.key, said="")
    return _moved(tx, context, document, DocumentState.SENT, contents)


def still_expected(tx: Transaction, context: Context, document: StoredDocument, write: Write) -> None:
    """Notes that the answer that is under way will be about this write: the same record, tried once more."""
    present = documents.by_id(tx, context.cipher, document.id)
    if present is not None and present.contents.key != write.key:
        contents = msgspec.structs.replace(present.contents, key=write.key)
        documents.save(tx, context.cipher, msgspec.structs.replace(present, contents=contents))


def never_left(tx: Transaction, context: Context, document: StoredDocument) -> None:
    """Takes back what `about_to_leave` has noted."""
    present = documents.by_id(tx, context.cipher, document.id)
    if present is not None and present.state is DocumentState.SENT:
        _moved(tx, context, present, document.state, present.contents)


def note(
    tx: Transaction, context: Context, document: StoredDocument, answer: Answer
) -> StoredDocument | None:
    """Keeps what the register says of a document, and returns it; None where it is gone.

    What is registered stays so, whatever comes later. Only its number may still be missing.
    """
    present = documents.by_id(tx, context.cipher, document.id)
    if present is None:
        return None
    if present.state is DocumentState.REGISTERED:
        if not present.contents.emdr_id and answer.emdr_id:
            numbered = msgspec.structs.replace(present.contents, emdr_id=answer.emdr_id)
            present = msgspec.structs.replace(present, contents=numbered)
            documents.save(tx, context.cipher, present)
        return present
    organization, _ = whose(present.contents.file)
    if answer.what == "registered":
        blocked_organizations.go_on(tx, context, organization, present.changed_at)
    elif answer.what == "stopped" and isinstance(answer.error, Refused):
        blocked_organizations.stop(tx, context, organization, answer.error.said, present.changed_at)
    if answer.what == "taken":
        contents = msgspec.structs.replace(present.contents, taken=True)
        return _moved(tx, context, present, present.state, contents)
    said = "" if answer.error is None else getattr(answer.error, "reason", answer.error.ru)
    contents = msgspec.structs.replace(present.contents, emdr_id=answer.emdr_id, said=said)
    if answer.error is not None and answer.error.code == BAD_SIGNATURE:
        contents = msgspec.structs.replace(contents, by_doctor=None, by_organization=None)
    if answer.error is not None and answer.error.code == NUMBER_TAKEN:
        contents = msgspec.structs.replace(contents, number_taken=True)
    if answer.error is not None and answer.error.code == OTHER_PATIENT and present.patient is not None:
        policy_checks.hurry_patient(tx, present.patient)
    moved = _moved(tx, context, present, _STATES[answer.what], contents)
    entry = {"act": f"document.{answer.what}", "document": document.id}
    journal.append(tx, context.writer, moved.changed_at, entry, [document.pair])
    return moved


def _moved(
    tx: Transaction,
    context: Context,
    document: StoredDocument,
    state: DocumentState,
    contents: documents.Contents,
) -> StoredDocument:
    now = context.clock.now()
    moved = msgspec.structs.replace(document, state=state, contents=contents, changed_at=now)
    documents.save(tx, context.cipher, moved)
    return moved


def may_be_given(tx: Transaction, context: Context, document: StoredDocument) -> bool:
    """Says whether the register may have the file: it was told of the document,
    the patient's consent is in force, and nothing holds the record.

    The record of a registered document may be gone.
    """
    if document.state is DocumentState.SENT:
        return may_leave(tx, context, document)
    row = context.stored(tx, [document.pair]).get(document.pair)
    held = row is not None and row.pair.hold not in (None, Hold.REASSIGNED)
    return document.state is DocumentState.REGISTERED and not held and is_consented(tx, document)


def may_leave(tx: Transaction, context: Context, document: StoredDocument) -> bool:
    """Says whether the register may hear of a document: its consent stands, and nothing holds its record."""
    row = context.stored(tx, [document.pair]).get(document.pair)
    if row is None or row.pair.closed or row.patient_index is None:
        return False
    consented = is_consented(tx, document) and bool(links.linked(tx, [row.patient_index]))
    return consented and row.pair.hold in (None, Hold.REASSIGNED)


def is_consented(tx: Transaction, document: StoredDocument) -> bool:
    """Says whether the patient whom the file names has a link in force."""
    return document.patient is not None and bool(links.linked(tx, [document.patient]))


def shown(document: StoredDocument) -> Observation:
    """Returns the record that Gosuslugi has by a registered document."""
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
    """Reads what Gosuslugi has by registered documents."""

    def __init__(self, context: Context, database: Database) -> None:
        self._context, self._database = context, database

    async def read(self, kind: str, ref: str) -> Observation | None:
        """Returns the record of this ref; None where no document of it is registered."""
        document = await self.document(kind, int(ref)) if ref.isdecimal() else None
        return shown(document) if document is not None else None

    async def made_by(self, kind: str, origin: str) -> Observation | None:
        """Returns the record that we made under this mark."""
        marked = self._context.cipher.marked(origin)
        document = await self.document(kind, marked[0]) if marked is not None else None
        found = shown(document) if document is not None else None
        return found if found is not None and found.origin == origin else None

    async def document(self, kind: str, pair: int) -> StoredDocument | None:
        """Returns the newest registered document of a record."""
        cipher = self._context.cipher
        found = await self._database.read(lambda tx: documents.registered(tx, cipher, kind, pair - 1, 1))
        return next((one for one in found if one.pair == pair), None)

    async def everything(self, kind: str) -> AsyncIterator[Page]:
        """Yields all that is registered, page by page."""
        cipher, after = self._context.cipher, 0
        while found := await self._database.read(
            lambda tx, after=after: documents.registered(tx, cipher, kind, after, PAGE)  # type: ignore[misc]  # lambda defaults are untyped
        ):
            yield Page(tuple(shown(one) for one in found), {})
            after = found[-1].pair
        yield Page((), {})
