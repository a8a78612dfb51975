"""Warn about documents that are registered but that citizens will not see."""

from collections.abc import Iterable

from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.federal.documents.edition_choice import (
    KINDS_OF_DOCUMENTS,
    SHOWN_ON_PORTAL,
    EditionCatalog,
)
from medmost.operations.base import LocalizedText
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.translation import gettext as _


def portal_catalog(tx: Transaction, context: Context) -> EditionCatalog:
    """Return the editions' status in the loaded dictionaries. It is empty if no documents are sent."""
    oids = (KINDS_OF_DOCUMENTS, SHOWN_ON_PORTAL)
    return EditionCatalog.of(DictionaryCache().get_many(tx, oids) if context.document_kinds else {})


def visibility_warnings(tx: Transaction, drafts: DraftBuilder, kinds: Iterable[str]) -> list[LocalizedText]:
    """Return a warning for each edition in use that the portal is not known to show."""
    catalog = drafts.catalog(tx)
    warnings = []
    for kind in kinds:
        for edition in drafts.in_use(tx, kind):
            shown = catalog.is_shown(edition.number)
            if shown:
                continue
            warning = _(t"{edition.name}, edition {edition.number}")
            if shown is None:
                oids = f"{KINDS_OF_DOCUMENTS}, {SHOWN_ON_PORTAL}"
                warning = _(
                    t"{warning}: it is unknown whether citizens can see these documents. Load dictionaries "
                    t"{oids}"
                )
            else:
                warning = _(
                    t"{warning}: according to the loaded dictionaries, the portal hides these documents from "
                    t"citizens"
                )
            alternatives = ", ".join(
                number
                for number, other in drafts.editions.items()
                if (other.kind, other.when) == (edition.kind, edition.when) and catalog.is_shown(number)
            )
            if alternatives:
                warning = _(
                    t"{warning}. Edition {alternatives} is visible to citizens: load its dictionaries and "
                    t"select it in gosuslugi.remd.editions"
                )
            warnings.append(warning.as_dict())
    return warnings
