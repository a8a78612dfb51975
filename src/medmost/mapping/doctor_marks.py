"""The facts about a document's doctor that the FHIR connector adds to a record, and that no field shows."""

from typing import Any

from medmost.domain.record import Doc, Fields
from medmost.domain.results.document_facts import document_facts


def has_several_posts(doc: Doc) -> bool:
    """Return whether a normalized record names a doctor whose post is ambiguous."""
    return _has_doctor_with(doc, "several-posts")


def doctor_has_left(doc: Doc) -> bool:
    """Return whether a normalized record names a doctor who is inactive, or whose roles have all ended."""
    return _has_doctor_with(doc, "has-left")


def preferred_signer(doc: Doc | None) -> Fields:
    """Return the fields of the doctor who signs, or nothing if the record already has them."""
    if not (signer := document_facts(doc).get("signer")):
        return {}
    values = {entry.get("url"): entry.get("valueString") for entry in _objects(signer, "extension")}
    parts = ("last-name", "first-name", "patronymic", "post")
    return {f"doctor_{part.replace('-', '_')}": values.get(f"urn:medmost:{part}") for part in parts} | {
        "doctor_snils": signer.get("identifier", {}).get("value"),
        "doctor_name": signer.get("display"),
    }


def _has_doctor_with(doc: Doc, name: str) -> bool:
    actors = [performer.get("actor") for performer in _objects(doc, "performer")]
    signer = document_facts(doc).get("signer")
    return any(
        extension.get("url") == f"urn:medmost:{name}"
        for doctor in ([signer] if signer else [*_objects(doc, "resultsInterpreter"), *actors])
        for extension in _objects(doctor, "extension")
    )


def _objects(parent: Any, name: str) -> list[Doc]:
    """Return the objects in a list. Another API can have any value under the same name."""
    value = parent.get(name) if isinstance(parent, dict) else None
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []
