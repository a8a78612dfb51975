"""Official dictionaries, of which signed documents take their codes."""

from __future__ import annotations

from medmost.app import App
from medmost.features.documents.dictionaries import store as dictionaries
from medmost.features.documents.dictionaries.loader import needed, take_in
from medmost.features.documents.dictionaries.model import Dictionary
from medmost.features.documents.dictionaries.schemas import (
    DictionaryLine,
    DictionaryLoad,
    DictionaryRows,
    ListDictionaries,
    LoadDictionaries,
)
from medmost.features.documents.signing_queue import try_refused_again
from medmost.store.transaction import Transaction


async def load_dictionaries(app: App, request: LoadDictionaries) -> list[DictionaryLoad]:
    """Takes in versions of dictionaries, each in place of the one before."""

    def load(tx: Transaction, one: DictionaryRows) -> DictionaryLoad:
        known = dictionaries.loaded(tx).get(one.oid)
        dictionary = Dictionary(one.oid, one.version, one.name, one.columns, one.rows, one.sample)
        return DictionaryLoad(
            oid=one.oid,
            name=one.name,
            version=one.version,
            former=known.version if known else None,
            size=len(one.rows),
            outcome=take_in(tx, app.context, dictionary, request.actor, older=request.older),
        )

    loaded = [await app.database.write(lambda tx, one=one: load(tx, one)) for one in request.dictionaries]  # type: ignore[misc]  # lambda defaults are untyped
    if any(one.outcome == "loaded" for one in loaded):
        await app.database.write(lambda tx: try_refused_again(tx, app.context))
    return loaded


async def list_dictionaries(app: App, request: ListDictionaries) -> list[DictionaryLine]:  # noqa: ARG001  # it asks for nothing
    """Returns the dictionaries that are loaded, and those that templates need besides."""
    used = needed(app.drafts.editions)

    def look(tx: Transaction) -> list[DictionaryLine]:
        known = dictionaries.loaded(tx)
        held = app.drafts.shelf.take(tx, used)
        lines = []
        for oid in sorted({*known, *used}):
            about, editions = known.get(oid), used.get(oid, {})
            codes = {code for one in editions.values() for code in one}
            lines.append(
                DictionaryLine(
                    oid=oid,
                    name=about.name if about else "",
                    version=about.version if about else None,
                    sample=bool(about and about.sample),
                    size=about.size if about else 0,
                    loaded_at=about.loaded_at if about else None,
                    used_by=sorted(editions),
                    lacks=sorted(code for code in codes if oid in held and held[oid].coding(code) is None),
                )
            )
        return lines

    return await app.database.read(look)
