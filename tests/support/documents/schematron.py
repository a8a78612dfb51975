"""The ministry's own rules for signed documents (XSD and Schematron),
which stay outside of the repository.
"""

from __future__ import annotations

from functools import cache

from medmost_stand.gosuslugi.official_rules import OfficialRules
from support.paths import SHARED

FOLDER = SHARED / "schemas" / "semd"
DICTIONARIES = FOLDER.parents[1] / "nsi"
MISSING = f"the official rules are not here: {FOLDER}"


@cache
def _rules() -> OfficialRules:
    return OfficialRules(FOLDER)


def misfits(edition: str, document: bytes) -> tuple[list[str], int]:
    """What the rules say against a document, and how many Schematron rules have looked at it."""
    found = _rules().check(edition, document)
    assert found is not None
    return [f"XSD: {words}" for words in found.xsd] + found.schematron, found.fired
