"""Keeps the files of records until they are signed. Who signs, signs what the record says now.

A record that changes takes its unsigned file out of the queue in the same transaction that takes the change
in: the queue shows files of the present version only. The next try of its delivery makes the new file.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Final
from uuid import UUID

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.record import Doc, Fields, Side
from medmost.domain.states import DocumentState
from medmost.features.documents.drafts import Drafts, lacking
from medmost.features.documents.signatures import checked_signature
from medmost.store.channels import documents
from medmost.store.channels.documents import Contents, StoredDocument
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.clinics import index_clinics
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.contract import Write

UNSENT: Final = (DocumentState.UNSIGNED, DocumentState.SIGNED)
REFUSED: Final = "MM-DOC-FIELD"


def row_of(tx: Transaction, context: Context, write: Write) -> PairRow:
    """Returns the pair that a write is about. Raises Fatal MM-DOC-PAIR where there is none."""
    marked = context.cipher.marked(write.key.rpartition("-")[0])
    rows = pairs.by_ids(tx, context.cipher, [marked[0]] if marked else [])
    if marked is None or marked[0] not in rows:
        raise Fatal(
            "MM-DOC-PAIR", "Запись для документа не найдена", "the record of the document is not there"
        )
    return rows[marked[0]]


def unanswered_of(known: Sequence[StoredDocument]) -> StoredDocument | None:
    """Returns the newest of a record's files that was sent and has no answer."""
    return next((one for one in reversed(known) if one.state is DocumentState.SENT), None)


def take_up(tx: Transaction, context: Context, drafts: Drafts, write: Write) -> StoredDocument | None:
    """Returns the file for a write: the one that is there already,
    or a new one in place of what was not sent.

    One that was sent and has no answer comes before all others, though the record may say something else by
    now. None for a record that is not final: it becomes no document yet.

    Raises:
        Refused MM-DOC-FIELD, MM-DOC-NONE: the record lacks something for it.
    """
    row = row_of(tx, context, write)
    known = documents.of_pair(tx, context.cipher, row.pair.id)
    if unanswered := unanswered_of(known):
        return unanswered
    taken = max((one.version for one in known if one.contents.number_taken), default=0)
    version = max(1 if write.ref is None else write.expected + 1, taken + 1)
    draft = drafts.make(tx, row, version, carried(context, write.kind, write.doc))
    if not draft.ready and not (draft.cancels and write.ref is not None):
        documents.delete_unsent(tx, [row.pair.id])
        return None
    if draft.lacks:
        raise lacking(draft.lacks)
    uid = file_name(context, row.pair.id, draft.number.version, draft.body)
    same = next((one for one in known if one.uid == uid), None)
    documents.delete(tx, [one.id for one in known if one.state in UNSENT and one is not same])
    if same is not None:
        again = same.state is DocumentState.REFUSED and same.contents.by_doctor is None
        state = DocumentState.UNSIGNED if again else same.state
        if (state, row.pair.emias.version) != (same.state, same.made_from):
            same = msgspec.structs.replace(same, state=state, made_from=row.pair.emias.version)
            documents.save(tx, context.cipher, same)
        return same
    now = context.clock.now()
    new = StoredDocument(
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
        contents=Contents(file=draft.body, doctor=draft.doctor, doctor_name=draft.doctor_name),
    )
    index_clinics(tx, [row])
    return documents.add(tx, context.cipher, new)


def carried(context: Context, kind: str, doc: Doc) -> Fields:
    """Returns the fields as they are being sent; those that Gosuslugi has no place for are read at EMIAS."""
    mapping = context.mappings[kind]
    fields = mapping.read(Side.GOSUSLUGI, doc).fields
    return {field.name: fields[field.name] for field in mapping.kind.fields if field.only is None}


def file_name(context: Context, pair: int, version: int, file: bytes) -> str:
    """Names a file by what it says.

    The hash is keyed: who asks for a file needs its name, and must not guess it.
    The name stays when the key is changed.
    """
    digest = hashlib.sha256(file).hexdigest()
    cipher = context.cipher
    name = cipher.steady(cipher.blind("document", f"{pair}.{version}.{digest}"))
    return str(UUID(bytes=name, version=4))


def sign(
    tx: Transaction, context: Context, document: StoredDocument, given: bytes, actor: str
) -> StoredDocument:
    """Keeps the doctor's signature, and wakes the delivery that has waited for it.

    Raises:
        Refused MM-DOC-SIGNATURE: it is not this doctor's over this file.
        Fatal MM-DOC-CHANGED: the file is signed already, or the record says something else by now.
    """
    present = documents.by_id(tx, context.cipher, document.id)
    work = UnitOfWork(tx, context, "document.sign")
    work.load([document.pair])
    row = work.rows.get(document.pair)
    if present is None or row is None or present.state is not DocumentState.UNSIGNED:
        raise changed(document.id)
    if row.pair.emias.version != present.made_from:
        raise changed(document.id)
    signature = checked_signature(given, present.contents.file, present.contents.doctor)
    contents = msgspec.structs.replace(present.contents, by_doctor=signature)
    state, now = DocumentState.SIGNED, context.clock.now()
    signed = msgspec.structs.replace(present, contents=contents, state=state, changed_at=now)
    documents.save(tx, context.cipher, signed)
    replan(work, row)
    work.commit(document=document.id, actor=actor)
    return signed


def changed(id_: int) -> Fatal:
    return Fatal(
        "MM-DOC-CHANGED",
        f"Документа {id_} в очереди на подпись больше нет: он подписан или его запись изменилась; "
        "посмотрите medmost documents list",
        f"the document {id_} no longer waits for a signature: it is signed, or its record has changed; "
        "look at medmost documents list",
    )


def complete(
    tx: Transaction, context: Context, document: StoredDocument, by_organization: bytes
) -> StoredDocument:
    """Keeps the organisation's signature beside the doctor's: the file is ready to be registered."""
    contents = msgspec.structs.replace(document.contents, by_organization=by_organization)
    now = context.clock.now()
    whole = msgspec.structs.replace(document, contents=contents, changed_at=now)
    documents.save(tx, context.cipher, whole)
    journal.append(
        tx, context.writer, now, {"act": "document.signed", "document": document.id}, [document.pair]
    )
    return whole


def try_refused_again(tx: Transaction, context: Context) -> int:
    """Lets records go on that were parked for want of a code: another version of a dictionary may have it."""
    kinds = [name for name, mapping in context.mappings.items() if Side.GOSUSLUGI in mapping.kind.ours]
    ids = pairs.ids_in_states(tx, kinds, ["refused"], 10_000) if kinds else []
    return release(tx, context, ids, REFUSED)


def release(tx: Transaction, context: Context, ids: Sequence[int], code: str = "") -> int:
    """Lets those of these records go on that were refused, with this code where one is given.

    Returns how many.
    """
    work = UnitOfWork(tx, context, "document.again")
    work.load(ids)
    parked = [
        row for row in work.rows.values() if (row.pair.refused or "").startswith(f"{Side.GOSUSLUGI} {code}")
    ]
    for row in parked:
        row.pair.refused = None
        replan(work, row)
    if parked:
        work.commit(again=len(parked))
    return len(parked)
