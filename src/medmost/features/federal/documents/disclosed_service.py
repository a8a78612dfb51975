"""Find the registered documents that disclose a withheld result. Only REMD's operator can withdraw them."""

from collections.abc import Collection
from functools import partial
from typing import Final, NamedTuple

from medmost.app import App
from medmost.domain.pair import Pair
from medmost.domain.placeholders import HELD
from medmost.domain.reasons import RESTRICTING, reasons_of
from medmost.domain.record import Doc, Reading, Side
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
from medmost.store.records.indexes import sentences
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.results.disclosures import has_hidden_note, shared_specimens
from medmost.sync.pairs.results.kept_copies import sentence_digests, sentence_ids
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
    undecided = await app.database.read(sentences.undecided)
    while RESULT in app.context.mappings:
        page = await app.database.read(
            partial(documents.page, cipher=app.context.cipher, after=after, limit=BATCH_SIZE)
        )
        if not page:
            break
        after = page[-1].id
        others = []
        noted = []
        for document in await app.database.read(partial(_open_results, context=app.context, page=page)):
            fields = fields_to_send(app.context, RESULT, document.contents.record or {})
            if _discloses(app.context, read_copy(app.context.mappings[RESULT].rule, fields), undecided):
                rows.append(_line(document, "test"))
            elif RESULT in app.context.normalized_kinds:
                others.append(document)
                noted += [document] if has_hidden_note(app.context, fields, None) else []
        named = await _named_only_at_clinic(app, others, undecided)
        rows += [_line(document, "test") for document in named]
        noted = [document for document in noted if document not in named]
        rows += [_line(document, "note") for document in await _with_shared_specimen(app, noted)]
    return DisclosedDocuments(sorted(rows, key=lambda row: row.document))


def _open_results(tx: Transaction, context: Context, page: list[StoredDocument]) -> list[StoredDocument]:
    """Return the results that were sent. Earlier releases recorded a withdrawal only in the pair."""
    states = (DocumentState.SENT, DocumentState.REGISTERED)
    sent = [document for document in page if document.kind == RESULT and document.state in states]
    rows = context.load_pairs(tx, {document.pair for document in sent}).values()
    ended = {row.pair.id for row in rows if row.pair.gosuslugi.ref and not is_on_display(row.pair)}
    return [document for document in sent if document.pair not in ended]


def _discloses(context: Context, reading: Reading, undecided: set[str]) -> bool:
    """Return whether a result is restricted by anything but repeated sentences that await a decision."""
    ids = sentence_ids(context, sentence_digests(reading))
    return reading.restricted and not (ids and undecided.issuperset(ids))


async def _named_only_at_clinic(
    app: App, sent: list[StoredDocument], undecided: set[str]
) -> list[StoredDocument]:
    """Return the documents whose test is withheld by a name that no copy shows, such as that of its code.

    A sentence counts if it is in a document's note, and the clinic's result shows that the note is its own.
    """
    refs = await app.database.read(partial(_withheld_refs, context=app.context, sent=sent))
    mapping = app.context.mappings[RESULT]
    readings = {ref: mapping.read(Side.EMIAS, doc) for ref, doc in (await _read(app, refs.values())).items()}

    def is_named(document: StoredDocument) -> bool:
        reading = readings.get(refs.get(document.pair, ""))
        if reading is None or not (
            reading.is_restricted_by_name and _discloses(app.context, reading, undecided)
        ):
            return False
        if reading.sentences:
            shown = sentences_in(fields_to_send(app.context, RESULT, document.contents.record or {}))
            return not set(reading.sentences).isdisjoint(shown)
        copy = read_copy(mapping.rule, reading.fields)
        return not copy.restricted or bool(copy.sentences)

    return list(filter(is_named, sent))


def _withheld_refs(tx: Transaction, context: Context, sent: list[StoredDocument]) -> dict[int, str]:
    """Return the clinic's ID of each of the documents' results that may be withheld, by its pair."""
    rows = WorkingSet(tx, context).open_pairs({document.pair for document in sent})
    withheld = (row.pair for row in rows if _may_be_withheld(context, row.pair))
    return {pair.id: pair.emias.ref for pair in withheld if pair.emias.ref}


def _may_be_withheld(context: Context, pair: Pair) -> bool:
    doc = pair.emias.doc
    return doc is None or context.mappings[RESULT].read(Side.EMIAS, doc).restricted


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
    withheld = {ref for ref, doc in docs.items() if read(doc).restricted}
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
