"""Find the documents in which a release up to 0.9.0 has given a unit the code of another unit.

Those releases ignored case and punctuation, so «/мкл» got the code of «мкл». The text of such a document is
right. The files are searched only once, because no later document can have this mistake.
This is not an upgrade step, because registered documents cannot be rewritten.
"""

from collections.abc import Collection
from functools import partial
from typing import Final

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.states import DocumentState
from medmost.features.federal.documents.cda.parse import coded_units, organization_and_patient
from medmost.features.federal.documents.dictionaries.model import UNITS, unit_key
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.schemas import WrongUnit
from medmost.files.spreadsheets import plain_name
from medmost.mapping.local_codes import covers
from medmost.store import settings
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.transaction import Transaction

SETTING: Final = "documents.wrong_units"
BATCH_SIZE: Final = 200


class _Search(msgspec.Struct, frozen=True):
    """The stored progress of the search: the last document ID that it has read, and the IDs found."""

    after: int = 0
    found: tuple[int, ...] = ()
    done: bool = False


async def wrong_units(
    database: Database, cipher: Cipher, own_codes: OwnCodes, kinds: Collection[str]
) -> list[WrongUnit]:
    """Return the wrong units in the current documents of these data types. Only the first call searches."""
    stored = await database.read(partial(settings.setting, name=SETTING))
    search = msgspec.json.decode(stored, type=_Search) if stored else _Search()
    while not search.done:
        search = await database.read(partial(_next_batch, cipher=cipher, own_codes=own_codes, search=search))
        progress = msgspec.json.encode(search).decode()
        await database.write(partial(settings.set_setting, name=SETTING, value=progress))
    found = []
    for id_ in search.found:
        document = await database.read(partial(_current_document, cipher=cipher, id_=id_))
        if document is not None and document.kind in kinds:
            found += _mistakes(document, own_codes)
    return found


def mark_as_searched(tx: Transaction) -> None:
    settings.set_setting(tx, SETTING, msgspec.json.encode(_Search(done=True)).decode())


def _next_batch(tx: Transaction, cipher: Cipher, own_codes: OwnCodes, search: _Search) -> _Search:
    batch = documents.page(tx, cipher, search.after, BATCH_SIZE)
    sent = [
        document for document in batch if document.state in (DocumentState.SENT, DocumentState.REGISTERED)
    ]
    return _Search(
        after=batch[-1].id if batch else search.after,
        found=(*search.found, *(document.id for document in sent if _mistakes(document, own_codes))),
        done=len(batch) < BATCH_SIZE,
    )


def _current_document(tx: Transaction, cipher: Cipher, id_: int) -> StoredDocument | None:
    """Return a document, unless it was erased, rejected or withdrawn, or a later version is registered."""
    document = documents.by_id(tx, cipher, id_)
    if document is None or document.state in (DocumentState.REFUSED, DocumentState.WITHDRAWN):
        return None
    is_replaced = any(
        other.state is DocumentState.REGISTERED and other.version > document.version
        for other in documents.of_pair(tx, cipher, document.pair)
    )
    return None if is_replaced else document


def _mistakes(document: StoredDocument, own_codes: OwnCodes) -> list[WrongUnit]:
    """Return the units that equal their code's name only by the old rule, and that no entry confirms.

    Units that differ by both rules are not mistakes: a file from EMIAS can have a UCUM code as its unit.
    """
    file = document.contents.file
    doubtful = [
        (unit, code, name)
        for unit, code, name in coded_units(file, UNITS)
        if plain_name(unit) == plain_name(name) and unit_key(unit) != unit_key(name)
    ]
    if not doubtful:
        return []
    clinic = organization_and_patient(file)[0]
    confirmed = {
        (unit_key(entry.own), entry.official)
        for entry in own_codes.entries
        if entry.dictionary == UNITS and (covers(entry.scope, clinic) or covers(clinic, entry.scope))
    }
    return [
        WrongUnit(
            document=document.id, emdr_id=document.contents.emdr_id, clinic=clinic, unit=unit, coded_as=name
        )
        for unit, code, name in doubtful
        if (unit_key(unit), code) not in confirmed
    ]
