"""Validation of documents against the official XSD and Schematron rules, which are not in the repository."""

from __future__ import annotations

from functools import cache

from medmost_stand.gosuslugi.remd.official_rules import OfficialRules
from support.paths import SHARED

FOLDER = SHARED / "schemas" / "semd"
DICTIONARIES = FOLDER.parents[1] / "nsi"
MISSING = f"the official rules are missing: {FOLDER}"


@cache
def _rules() -> OfficialRules:
    return OfficialRules(FOLDER)


def validation_errors(edition: str, document: bytes) -> tuple[list[str], int]:
    """Return a document's validation errors and the number of Schematron rules that were applied to it."""
    result = _rules().check(edition, document)
    assert result is not None
    return [f"XSD: {message}" for message in result.xsd] + result.schematron, result.fired
