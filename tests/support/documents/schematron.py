"""Validation of documents against the official XSD and Schematron rules, which are not in the repository."""

import os
from functools import cache

import pytest
from lxml import etree

from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost_stand.gosuslugi.remd.official_rules import OfficialRules
from support.paths import SHARED

FOLDER = SHARED / "schemas" / "semd"
DICTIONARIES = FOLDER.parents[1] / "nsi"
MISSING = f"the official rules are missing: {FOLDER}"


@cache
def official_dictionaries() -> dict[str, Dictionary]:
    """Return the official dictionaries. Skip the test if they or the rules are missing, or fail it in CI."""
    for folder in (DICTIONARIES, FOLDER):
        if not folder.is_dir():
            stop = pytest.fail if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1" else pytest.skip
            stop(f"the official files are missing: {folder}")
    return {dictionary.oid: dictionary for dictionary in read_dictionaries([DICTIONARIES])}


@cache
def schema(edition: str) -> etree.XMLSchema:
    return etree.XMLSchema(etree.parse(FOLDER / edition / "CDA.xsd"))


@cache
def _rules() -> OfficialRules:
    return OfficialRules(FOLDER)


def validation_errors(edition: str, document: bytes) -> tuple[list[str], int]:
    """Return a document's validation errors and the number of Schematron rules that were applied to it."""
    result = _rules().check(edition, document)
    assert result is not None
    return [f"XSD: {message}" for message in result.xsd] + result.schematron, result.fired
