"""Find the registered documents that disclose a withheld result. Only REMD's operator can withdraw them."""

from collections.abc import Collection
from functools import partial
from typing import Final, NamedTuple

from medmost.app import App
from medmost.domain.pair import Pair
from medmost.domain.placeholders import HELD
from medmost.domain.reasons import RESTRICTING, reasons_of
from medmost.domain.record import Doc, Reading, Side
from medmost.domain.results.doubts import DoubtCause
from medmost.domain.results.marks import RESULT
from medmost.domain.states import DocumentState
from medmost.domain.visibility import is_on_display
from medmost.features.federal.documents.cda.parse import organization_and_patient
from medmost.features.federal.documents.schemas import (
    DisclosedDocument,
    DisclosedDocuments,
    DisclosureReason,
    ListDisclosed,
)
from medmost.features.federal.documents.signing_queue import fields_to_send
from medmost.mapping.restrictions import read_copy, sentences_in
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.records.indexes.reviews import ReviewState
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.results.disclosures import has_hidden_note, shared_specimens
from medmost.sync.pairs.results.reviews import case_of, stored_state
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.contract import ComposesRecords
from medmost.systems.http.limits import request_purpose
from medmost.systems.retries import with_retries

BATCH_SIZE: Final = 200


class _Noted(NamedTuple):
    """A document with a note on a specimen, its result, and the patient's results that may be withheld."""

    document: StoredDocument
    ref: str
    other_refs: list[str]
    withheld_refs: set[str]


async def list_disclosed(app: App, _request: ListDisclosed) -> DisclosedDocuments:
    """Search every document that was sent. The clinic's FHIR server shows which results share a specimen."""
    rows = []
    after = 0
    while RESULT in app.context.mappings:
        page = await app.database.read(
            partial(documents.page, cipher=app.context.cipher, after=after, limit=BATCH_SIZE)
        )
        if not page:
            break
        after = page[-1].id
        sent = await app.database.read(partial(_open_results, context=app.context, page=page))
        refs = await app.database.read(partial(_withheld_refs, context=app.context, sent=sent))
        docs = await _read(app, refs.values())
        reasons = await app.database.read(partial(_reasons, context=app.context, sent=sent, docs=docs))
        rows += [_line(document, reason) for document in sent if (reason := reasons.get(document.id))]
        noted = [
            document
            for document in sent
            if RESULT in app.context.normalized_kinds and not reasons.get(document.id)
            if has_hidden_note(
                app.context, fields_to_send(app.context, RESULT, document.contents.record or {}), None
            )
        ]
        rows += [_line(document, "note") for document in await _with_shared_specimen(app, noted)]
    return DisclosedDocuments(sorted(rows, key=lambda row: row.document))


def _open_results(tx: Transaction, context: Context, page: list[StoredDocument]) -> list[StoredDocument]:
    """Return the results that were sent. Earlier releases recorded a withdrawal only in the pair."""
    states = (DocumentState.SENT, DocumentState.REGISTERED)
    sent = [document for document in page if document.kind == RESULT and document.state in states]
    rows = context.load_pairs(tx, {document.pair for document in sent}).values()
    ended = {row.pair.id for row in rows if row.pair.gosuslugi.ref and not is_on_display(row.pair)}
    return [document for document in sent if document.pair not in ended]


def _reasons(
    tx: Transaction, context: Context, sent: list[StoredDocument], docs: dict[str, Doc]
) -> dict[int, DisclosureReason | None]:
    """Return what each document discloses, by its ID. `docs` has the clinic's current results."""
    rows = context.load_pairs(tx, {document.pair for document in sent})
    pairs = {
        document.id: row.pair if (row := rows.get(document.pair)) else Pair(id=0, kind=RESULT)
        for document in sent
    }
    return {d.id: _reason(tx, context, d, pairs[d.id], docs.get(pairs[d.id].emias.ref or "")) for d in sent}


def _reason(
    tx: Transaction, context: Context, document: StoredDocument, pair: Pair, doc: Doc | None
) -> DisclosureReason | None:
    """Return what a document discloses. Only `doc` has the names of its codes and orders."""
    mapping = context.mappings[RESULT]
    fields = fields_to_send(context, RESULT, document.contents.record or {})
    copy = read_copy(mapping.rule, fields)
    source = mapping.read(Side.EMIAS, doc) if doc else Reading({})
    if copy.restricted or (
        source.is_restricted_by_name and not read_copy(mapping.rule, source.fields).restricted
    ):
        return "test"
    shown = sentences_in(fields)
    doubts = [*copy.doubts, *(d for d in source.doubts if d.cause is DoubtCause.ORDER or d.subject in shown)]
    if not doubts:
        return None
    case = case_of(tx, context, pair)
    if case is not None and not set(case.doubts).issuperset(doubts):
        return "test"  # the clinic has removed the sentence, so no review can release it
    state = case.state if case else stored_state(pair)
    return None if state is ReviewState.RELEASED else "test" if state is ReviewState.WITHHELD else "undecided"


def _withheld_refs(tx: Transaction, context: Context, sent: list[StoredDocument]) -> dict[int, str]:
    """Return the clinic's ID of each of the documents' results that may be withheld, by its pair."""
    rows = WorkingSet(tx, context).open_pairs({document.pair for document in sent})
    withheld = (row.pair for row in rows if _may_be_withheld(context, row.pair))
    return {pair.id: pair.emias.ref for pair in withheld if pair.emias.ref}


def _may_be_withheld(context: Context, pair: Pair) -> bool:
    doc = pair.emias.doc
    return doc is None or bool(context.mappings[RESULT].read(Side.EMIAS, doc).strictness)


async def _read(app: App, refs: Collection[str]) -> dict[str, Doc]:
    """Return the results that the clinic's FHIR server still has, by their IDs."""
    system = app.systems[Side.EMIAS]
    if not refs or not isinstance(system, ComposesRecords):
        return {}
    with request_purpose("audit"):
        records = await with_retries(partial(system.read_many, RESULT, sorted(refs)))
    return {record.ref: record.doc for record in records if record.doc}


async def _with_shared_specimen(app: App, noted: list[StoredDocument]) -> list[StoredDocument]:
    """Return the documents whose specimen serves a withheld result, or may if either cannot be read."""
    candidates = await app.database.read(partial(_candidates, context=app.context, noted=noted))
    docs = await _read(app, {ref for entry in candidates for ref in (entry.ref, *entry.other_refs) if ref})
    read = partial(app.context.mappings[RESULT].read, Side.EMIAS)
    withheld = {ref for ref, doc in docs.items() if read(doc).strictness}
    found = []
    for entry in candidates:
        others = [ref for ref in entry.other_refs if ref in withheld or ref in entry.withheld_refs]
        own = _specimens(docs.get(entry.ref))
        if any(own is None or _may_share(own, _specimens(docs.get(ref))) for ref in others):
            found.append(entry.document)
    return found


def _candidates(tx: Transaction, context: Context, noted: list[StoredDocument]) -> list[_Noted]:
    """Omit the documents of patients whose stored results are all unrestricted."""
    work = WorkingSet(tx, context)
    candidates = []
    for document in noted:
        rows = work.personal_records(work.group(document.patient)) if document.patient else []
        results = {row.pair.id: row.pair for row in rows if row.pair.kind == RESULT and row.pair.emias.ref}
        own = results.pop(document.pair, None)
        withheld = {pair.emias.ref or "" for pair in results.values() if reasons_of(pair) & RESTRICTING}
        unknown = {pair.emias.ref or "" for pair in results.values() if _may_be_withheld(context, pair)}
        if refs := sorted(withheld | unknown):
            candidates.append(_Noted(document, (own and own.emias.ref) or "", refs, withheld))
    return candidates


def _specimens(doc: Doc | None) -> set[str] | None:
    """Return the IDs of the Specimens that a result can share, or None if it was not read completely."""
    return None if doc is None or HELD in doc else shared_specimens(doc)


def _may_share(own: set[str], other: set[str] | None) -> bool:
    return bool(own if other is None else own & other)


def _line(document: StoredDocument, reason: DisclosureReason) -> DisclosedDocument:
    return DisclosedDocument(
        document=document.id,
        version=document.version,
        emdr_id=document.contents.emdr_id,
        uid=document.uid,
        clinic=organization_and_patient(document.contents.file)[0],
        reason=reason,
    )
