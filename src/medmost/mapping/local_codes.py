"""A clinic's own codes: the clinics that they apply to, and their location in a FHIR result."""

from typing import Any, Final

from medmost.domain.record import Doc

ALL_CLINICS: Final = "all"
"""The scope of a code that has the same meaning in every clinic. Any other scope is a clinic's OID."""


def covers(scope: str, clinic: str) -> bool:
    """Return whether a scope includes a clinic. A clinic's OID also covers the OIDs of its branches."""
    return scope in (ALL_CLINICS, clinic) or clinic.startswith(f"{scope}.0.")


def report_codes(doc: Doc) -> list[str]:
    """Return all codes of a FHIR result itself. Its fields contain only the official ones."""
    return _codes(doc) if _is_report(doc) else []


def row_codes(doc: Doc) -> list[list[str]]:
    """Return all codes of each row of a FHIR result, in the order of the rows."""
    rows = doc.get("contained") if _is_report(doc) else None
    return [_codes(row) for row in rows] if isinstance(rows, list) else []


def code_names(doc: Doc) -> list[str]:
    """Return the names that the codes of a FHIR result and of its rows have in their own systems."""
    rows = doc.get("contained")
    resources = [doc, *(rows if isinstance(rows, list) else ())] if _is_report(doc) else []
    return [name for resource in resources for name in _codes(resource, "display")]


def _is_report(doc: Doc) -> bool:
    return doc.get("resourceType") == "DiagnosticReport"


def _codes(resource: Any, member: str = "code") -> list[str]:
    """Return the codes in a resource's `code`. A record that is held for review can have any structure."""
    concept = resource.get("code") if isinstance(resource, dict) else None
    codings = concept.get("coding") if isinstance(concept, dict) else None
    if not isinstance(codings, list):
        return []
    codes = (str(coding.get(member) or "").strip() for coding in codings if isinstance(coding, dict))
    return [code for code in codes if code]
