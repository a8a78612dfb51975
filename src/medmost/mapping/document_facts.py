"""The facts that the FHIR connector adds to a record only for its document.

They are not fields, so they change no copy and ask for no new version. An ordinary record has none.
"""

from typing import Any, Final

from medmost.domain.record import Doc
from medmost.mapping.clinical_parts import ADDED

_MEMBER: Final = "document"


def document_facts(doc: Doc | None) -> dict[str, Any]:
    """Return the facts of a normalized record by name.

    - `specimens`: the specimen of each row, or "" if it is unknown. The field `specimen` then does not apply.
    - `listed_specimens`: all specimens of such a result.
    """
    added = (doc or {}).get(ADDED)
    return added.get(_MEMBER, {}) if isinstance(added, dict) else {}


def add_document_facts(doc: Doc, **facts: Any) -> None:
    """Store the facts that are not empty."""
    if stated := {name: value for name, value in facts.items() if value}:
        doc.setdefault(ADDED, {}).setdefault(_MEMBER, {}).update(stated)
