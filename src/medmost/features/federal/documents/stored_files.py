"""Decide whether a stored file still stands for its record, so that no doctor signs the same data twice.

| The file                | It is retained if                                                        |
|-------------------------|--------------------------------------------------------------------------|
| Is rejected by РЭМД     | Only the labels of dictionaries that РЭМД has not objected to differ     |
| Is unsigned             | Only contact details differ                                              |
| Is being signed         | Only contact details and the names and versions of dictionaries differ   |
| Is signed or registered | Its values and their codes are the same, whatever the templates are      |
"""

import re
from collections.abc import Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from medmost.domain.record import Fields
from medmost.domain.states import DocumentState
from medmost.features.federal.documents.cda.parse import (
    dictionary_oids,
    without_contacts,
    without_dictionary_labels,
)
from medmost.features.federal.documents.drafts import Draft, DraftBuilder, Wording
from medmost.features.federal.documents.remd.error_table import BEFORE_DETAIL
from medmost.store.channels.documents import DocumentContents, StoredDocument
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction

_SIGNED: Final = (DocumentState.SIGNED, DocumentState.REGISTERED)
_ABOUT_DICTIONARY: Final = re.compile(r"codeSystem|справочник|\bНСИ\b", re.IGNORECASE)
_OID: Final = re.compile(r"\d+(?:\.\d+){4,}")


def matching_draft(
    tx: Transaction,
    drafts: DraftBuilder,
    row: PairRow,
    fields: Fields | None,
    document: StoredDocument,
    *,
    is_being_signed: bool = False,
) -> Draft | None:
    """Return a draft with a document's stored file, or None if the record needs another file.

    A file contains its creation time, so the record is rendered with the same time.
    """
    contents = document.contents
    is_signed = document.state in _SIGNED
    for wording in _wordings(document):
        draft = drafts.build(
            tx,
            row,
            document.version,
            fields,
            document.made_at,
            signed_edition=document.edition if is_signed else None,
            has_signature=contents.by_doctor is not None,
            wording=wording,
            stored=contents,
        )
        if draft.body == contents.file:
            return draft
        if document.state is DocumentState.REFUSED:
            compared = partial(without_dictionary_labels, retained=_rejected_dictionaries(contents))
            if draft.body and compared(draft.body) == compared(contents.file):
                return replace(draft, body=contents.file)
            continue
        ignored = without_dictionary_labels if is_signed or is_being_signed else bytes
        if draft.body and without_contacts(ignored(draft.body)) == without_contacts(ignored(contents.file)):
            return replace(draft, body=contents.file)
        if (
            is_signed
            and contents.source is not None
            and draft.edition == document.edition
            and draft.used.matches(contents.source)
            and drafts.was_valid(tx, document.edition, document.made_at)
        ):
            used = replace(draft.used, fields=contents.source.fields, codes=contents.source.codes)
            return replace(draft, body=contents.file, problems=(), used=used)
    return None


def _rejected_dictionaries(contents: DocumentContents) -> set[str]:
    """Return the OIDs of the dictionaries whose new version is worth another signature of a rejected file."""
    advice, _, detail = contents.rejection.partition(BEFORE_DETAIL)
    # Release 0.11.0 has stored only its advice, which names the command.
    if not (contents.needs_dictionary or "dictionaries load" in advice or _ABOUT_DICTIONARY.search(detail)):
        return set()
    used = dictionary_oids(contents.file)
    return used.intersection(_OID.findall(detail)) or used


def _wordings(document: StoredDocument) -> Iterator[Wording]:
    """Yield the ways to render a record for a comparison with its document.

    The signed files of 0.10.0 have no source and cannot be rewritten, so its own wording is compared.
    """
    yield Wording.CURRENT
    if document.state is DocumentState.UNSIGNED:
        return
    yield Wording.UNEXPLAINED
    if document.contents.source is None:
        yield Wording.RELEASED
        if document.state in _SIGNED:  # the installation may have added its own templates since
            yield Wording.RELEASED_BUILTIN


def with_source(document: StoredDocument, draft: Draft) -> StoredDocument:
    """Return a document with a description of the data that its file was made from."""
    contents = replace(
        document.contents, source=draft.used.source(), inputs=draft.inputs, header=draft.header
    )
    if document.state is DocumentState.UNSIGNED:  # release 0.11.0 kept the separators of a СНИЛС
        contents = replace(contents, doctor=draft.doctor)
    return replace(document, contents=contents)
