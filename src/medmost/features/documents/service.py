"""Signed documents: what waits for a signature, what a file says, and the signature itself."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import partial

from medmost.app import App
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal
from medmost.domain.states import DocumentState
from medmost.domain.values import parse
from medmost.features.common.service import kind_title, known_kinds, typed_key
from medmost.features.documents.cda.render import Lack
from medmost.features.documents.drafts import EDITIONS
from medmost.features.documents.remd import blocked_organizations
from medmost.features.documents.remd.outcomes import is_consented
from medmost.features.documents.schemas import (
    CheckDocuments,
    Doctor,
    DocumentCheck,
    DocumentFile,
    DocumentLine,
    DocumentList,
    FieldLack,
    LackCount,
    ListDocuments,
    ShowDocument,
    SignDocument,
    Signed,
    StoppedOrganization,
)
from medmost.features.documents.signing_queue import changed, sign
from medmost.store.channels import documents
from medmost.store.channels.documents import DocumentFilter, StoredDocument
from medmost.store.records import pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import identifying_fields

MOST = 1000
MOST_DOCTORS = 300
"""Whom a list offers to be narrowed by."""
AT_ONCE = 50
"""Records whose documents are made in one transaction."""


async def list_documents(app: App, request: ListDocuments) -> DocumentList:
    """Returns the documents of a state. Raises Fatal MM-DOC-STATE for a word that is none."""
    if request.state not in set(DocumentState):
        allowed = ", ".join(DocumentState)
        ru, en = (
            f"Нет такого состояния: {request.state}; есть {allowed}",
            f"no state {request.state}; there are {allowed}",
        )
        raise Fatal("MM-DOC-STATE", ru, en)
    state, cipher = DocumentState(request.state), app.context.cipher
    kind = known_kinds(app, request.kind)[0] if request.kind else ""

    def look(tx: Transaction) -> DocumentList:
        doctors = documents.doctors(tx, cipher, state, MOST_DOCTORS)
        chosen = DocumentFilter(
            kind=kind,
            clinic=request.clinic or "",
            patients=None if request.patient is None else _person(tx, app, request.patient),
            doctors=_doctors(cipher, request.doctor, doctors) if request.doctor else None,
            since=request.since,
            before=request.before,
        )
        found = documents.in_state(tx, cipher, state, min(request.limit, MOST), request.after or 0, chosen)
        rows = pairs.by_ids(tx, app.context.cipher, {document.pair for document in found})
        lines = [_line(app, document, rows.get(document.pair)) for document in found]
        return DocumentList(
            rows=lines,
            counts=documents.count(tx),
            withheld=documents.count_withheld(tx),
            stopped=[
                StoppedOrganization(organization=organization, code=stop.code, since=stop.since)
                for organization, stop in blocked_organizations.stopped(tx).items()
            ],
            doctors=sorted((Doctor(key.hex(), name) for key, name in doctors), key=lambda one: one.name),
        )

    return await app.database.read(look)


def _person(tx: Transaction, app: App, pair: int) -> frozenset[bytes]:
    """Returns all policy numbers, as indexes, of the person whose record this is."""
    row = pairs.by_ids(tx, app.context.cipher, [pair]).get(pair)
    return patients.group(tx, row.patient_index) if row and row.patient_index else frozenset()


def _doctors(cipher: Cipher, text: str, known: Sequence[tuple[bytes, str]]) -> frozenset[bytes]:
    """Returns the doctors whom a key, a SNILS or part of a name stands for."""
    if snils := parse.snils(text):
        return frozenset([documents.doctor_index(cipher, snils)])
    wanted = text.strip().casefold()
    return frozenset(key for key, name in known if wanted == key.hex() or wanted in name.casefold())


def _line(app: App, document: StoredDocument, row: PairRow | None) -> DocumentLine:
    edition = app.drafts.editions.get(document.edition)
    fields = identifying_fields(row.pair) if row is not None else None
    return DocumentLine(
        id=document.id,
        kind=document.kind,
        kind_title=kind_title(app, document.kind),
        key=app.context.kind(document.kind).masked_key(fields) if fields else "",
        pair=document.pair,
        edition=document.edition,
        edition_name={"ru": edition.name.ru, "en": edition.name.en} if edition else {"ru": "", "en": ""},
        version=document.version,
        state=document.state,
        made_at=document.made_at,
        changed_at=document.changed_at,
        doctor=document.contents.doctor_name,
        emdr_id=document.contents.emdr_id,
    )


async def show_document(app: App, request: ShowDocument) -> DocumentFile:
    """Returns a document's file, or the one that a record would become; nothing is kept or sent for that.

    Raises:
        Fatal MM-DOC-GONE, MM-CLI-NOPAIR: there is none of this number, or no record with this key.
        Fatal MM-DOC-CONSENT: the patient has withdrawn the consent.
        Refused MM-DOC-NONE: such records become no document.
    """
    if request.id is not None:
        document = await app.database.read(partial(_readable, app=app, id_=request.id))
        return DocumentFile(
            id=document.id,
            edition=document.edition,
            version=document.version,
            state=document.state,
            file=document.contents.file.decode(),
            lacks=[],
        )
    kind = app.context.kind(known_kinds(app, request.kind or "")[0])
    index = app.context.cipher.blind(f"key {kind.name}", typed_key(kind, request.key))

    def look(tx: Transaction) -> DocumentFile:
        ids = pairs.ids_by_keys(tx, kind.name, [index]).get(index, [])
        live = [row for row in pairs.by_ids(tx, app.context.cipher, ids).values() if not row.pair.closed]
        if not live:
            raise Fatal("MM-CLI-NOPAIR", "Такой записи нет среди пар", "there is no pair with this key")
        draft = app.drafts.make(tx, live[0], max(1, live[0].pair.gosuslugi.version + 1))
        return DocumentFile(
            id=None,
            edition=draft.edition,
            version=draft.number.version,
            state=None,
            file=draft.body.decode(),
            lacks=[_lack(lack) for lack in draft.lacks],
        )

    return await app.database.read(look)


async def check_documents(app: App, request: CheckDocuments) -> DocumentCheck:
    """Makes the documents of the latest records of each kind, keeps none, and counts what they lack."""
    kinds = known_kinds(app, request.kind) if request.kind else list(EDITIONS)
    whole, lacking, found = 0, 0, Counter[tuple[str, Lack]]()
    for kind in kinds:
        ids = await app.database.read(partial(pairs.latest_ids, kind=kind, limit=request.limit))
        for start in range(0, len(ids), AT_ONCE):
            part = ids[start : start + AT_ONCE]
            for lacks in (await app.database.read(partial(app.drafts.lacks_of, ids=part))).values():
                whole, lacking = whole + (not lacks), lacking + bool(lacks)
                found.update((kind, lack) for lack in set(lacks))
    counted = [LackCount(kind=kind, why={"ru": lack.ru, "en": lack.en}, records=number)
               for (kind, lack), number in found.most_common()]  # fmt: skip
    return DocumentCheck(whole=whole, lacking=lacking, lacks=counted)


def _readable(tx: Transaction, app: App, id_: int) -> StoredDocument:
    document = documents.by_id(tx, app.context.cipher, id_)
    if document is None:
        raise _gone(id_)
    if not is_consented(tx, document):
        raise Fatal(
            "MM-DOC-CONSENT",
            f"Пациент отозвал согласие: файл документа {id_} хранится, но никому не выдаётся",
            f"the patient has withdrawn the consent: the file of document {id_} is kept, and nobody gets it",
        )
    return document


def _lack(lack: Lack) -> FieldLack:
    return FieldLack(field=lack.field, why={"ru": lack.ru, "en": lack.en})


def _gone(id_: int) -> Fatal:
    return Fatal("MM-DOC-GONE", f"Документа {id_} нет", f"there is no document {id_}")


async def sign_document(app: App, request: SignDocument) -> Signed:
    """Takes the doctor's signature of a document. The organisation's follows by itself.

    Raises:
        Fatal MM-DOC-GONE, MM-DOC-CHANGED: it does not wait for a signature any more.
        Refused MM-DOC-SIGNATURE: the signature is not this doctor's over this file.
    """

    def keep(tx: Transaction) -> None:
        document = documents.by_id(tx, app.context.cipher, request.id)
        if document is None:
            raise changed(request.id)
        sign(tx, app.context, document, request.signature, request.actor)

    await app.database.write(keep)
    app.bell.ring("deliver.gosuslugi")
    return Signed(signed=request.id)
