"""The facts that the FHIR connector adds to a record only for its document.

They are not fields, so they change no copy and ask for no new version. An ordinary record has none.
"""

from typing import Any, Final

from medmost.domain.record import Doc

_ADDED: Final = "medmost"
_MEMBER: Final = "document"


def document_facts(doc: Doc | None) -> dict[str, Any]:
    """Return the facts of a normalized record by name.

    - `specimens`: the specimen of each row, or "" if it is unknown. The field `specimen` then does not apply.
    - `listed_specimens`: all specimens of such a result.
    - `collected_at`: the time of collection, if it is not on the day of the report's own date.
    - `signer`: the reference to the doctor who signs, if the fields describe another person or post.
    - `employers`: the OIDs of the signer's employers, unless the signer works at the record's clinic.
    - `performers`: the OID and the name of each organization, if one of them is not the employer.
    """
    added = (doc or {}).get(_ADDED)
    return added.get(_MEMBER, {}) if isinstance(added, dict) else {}


def add_document_facts(doc: Doc, **facts: Any) -> None:
    """Store the facts that are not empty."""
    if stated := {name: value for name, value in facts.items() if value}:
        doc.setdefault(_ADDED, {}).setdefault(_MEMBER, {}).update(stated)


def sole_employer(doc: Doc | None) -> str:
    """Return the OID of the signer's only employer, unless that is the record's own clinic."""
    employers = document_facts(doc).get("employers", ())
    return employers[0] if len(employers) == 1 else ""
