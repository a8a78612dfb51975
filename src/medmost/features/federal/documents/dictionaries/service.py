"""Operations on the official dictionaries that provide codes for signed documents."""

from collections.abc import Iterator
from functools import partial

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.features.federal.documents.dictionaries import store as dictionaries
from medmost.features.federal.documents.dictionaries.loader import import_dictionary, needed
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.dictionaries.names import name_of
from medmost.features.federal.documents.dictionaries.schemas import (
    DictionaryLine,
    DictionaryLoad,
    DictionaryRows,
    ListDictionaries,
    LoadDictionaries,
)
from medmost.features.federal.documents.drafts import EDITIONS, SIGNER_ROLES_OID
from medmost.features.federal.documents.edition_choice import KINDS_OF_DOCUMENTS, SHOWN_ON_PORTAL
from medmost.features.federal.documents.signing_queue import retry_missing_data
from medmost.mapping.restrictions import ASSIGNING_DICTIONARIES
from medmost.operations.progress import Progress
from medmost.store.transaction import Transaction
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.sync.remapping.remap import reread_invalid
from medmost.translation import Message
from medmost.translation import gettext as _


async def load_dictionaries(app: App, request: LoadDictionaries, progress: Progress) -> list[DictionaryLoad]:
    """Import dictionaries, replacing their previous versions, and retry records that had missing data."""

    def load(tx: Transaction, item: DictionaryRows) -> DictionaryLoad:
        previous = dictionaries.loaded(tx).get(item.oid)
        dictionary = Dictionary(item.oid, item.version, item.name, item.columns, item.rows, item.sample)
        outcome = import_dictionary(tx, app.context, dictionary, request.actor, older=request.older)
        name = dictionaries.loaded(tx)[item.oid].name
        return DictionaryLoad(
            oid=item.oid,
            name=name,
            version=item.version,
            former=previous.version if previous else None,
            size=len(item.rows),
            outcome=outcome,
            warnings=[warning.as_dict() for warning in _warnings(tx, app, item.oid, name)],
        )

    loaded: list[DictionaryLoad] = []
    for item in request.dictionaries:
        loaded.append(await app.database.write(partial(load, item=item)))
        progress(request.operation, len(loaded), len(request.dictionaries))
    if any(result.outcome == "loaded" for result in loaded):
        await app.database.write(lambda tx: retry_missing_data(tx, app.context))
        if any(result.oid in ASSIGNING_DICTIONARIES for result in loaded):  # they decide what is withheld
            await app.amended_mappings.check()
            await check_mapping_versions(app.context, app.database)
        await reread_invalid(app.context, app.database)
    return loaded


def _warnings(tx: Transaction, app: App, oid: str, name: str) -> Iterator[Message]:
    """Yield the problems that a stored dictionary causes: it has no name, or it ends an edition in use."""
    if name == oid:
        yield _(
            t"The name of the dictionary {oid} is unknown, so documents show its OID instead. Set `name` in "
            t"index.json, and load the file again"
        )
    for kind in app.context.document_kinds if oid == KINDS_OF_DOCUMENTS else ():
        try:
            app.drafts.check_editions(tx, [kind])
        except Fatal as error:
            yield _(t"medmost will not start until you correct this ({error.code}): {Message.of(error)}")


async def list_dictionaries(app: App, request: ListDictionaries) -> list[DictionaryLine]:  # noqa: ARG001  # the request has no parameters
    """Return the loaded dictionaries and the missing dictionaries that documents need.

    No edition is said to use the list of the portal's editions, because that dictionary is optional.
    """
    used = needed(app.drafts.editions)
    for oid in (KINDS_OF_DOCUMENTS, SIGNER_ROLES_OID):  # every registration request refers to them
        used[oid] = {number: set[str]() for number in app.drafts.editions} | used.get(oid, {})
    used.setdefault(SHOWN_ON_PORTAL, {})

    def read(tx: Transaction) -> list[DictionaryLine]:
        stored = dictionaries.loaded(tx)
        kinds = app.context.document_kinds or EDITIONS
        in_use = {edition.number for kind in kinds for edition in app.drafts.in_use(tx, kind)}
        contents = app.drafts.dictionary_cache.get_many(tx, used)
        lines = []
        for oid in sorted({*stored, *used}):
            metadata = stored.get(oid)
            editions = used.get(oid, {})
            codes = {code for edition_codes in editions.values() for code in edition_codes}
            lines.append(
                DictionaryLine(
                    oid=oid,
                    name=metadata.name if metadata else name_of(oid),
                    version=metadata.version if metadata else None,
                    sample=bool(metadata and metadata.sample),
                    size=metadata.size if metadata else 0,
                    loaded_at=metadata.loaded_at if metadata else None,
                    used_by=sorted(editions),
                    is_optional=in_use.isdisjoint(editions),
                    lacks=sorted(
                        code for code in codes if oid in contents and contents[oid].coding(code) is None
                    ),
                )
            )
        return lines

    return await app.database.read(read)
