"""Sample documents, rendered with the simulator's dictionaries or with the official ones."""

import re
from collections.abc import Mapping
from datetime import datetime
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from types import MappingProxyType
from typing import Any

from medmost.domain.organizations.branches import parent_oid
from medmost.domain.record import Side
from medmost.features.federal.documents.cda.coder import ClinicCodes
from medmost.features.federal.documents.cda.editions import Edition, edition_of, load_editions
from medmost.features.federal.documents.cda.render import RenderedDocument, render
from medmost.features.federal.documents.cda.template_data import (
    DocumentNumber,
    PolicyHolder,
    document_data,
    document_titles,
)
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost.mapping import load_mappings
from medmost_stand.official import write_dictionaries

NSI = "1.2.643.5.1.13.13."
MAPPINGS = load_mappings()
KINDS = {name: mapping.kind for name, mapping in MAPPINGS.items()}
EDITIONS = load_editions()
NUMBER = DocumentNumber("700001")
CREATED = datetime.fromisoformat("2026-12-01T10:15:30+03:00")


@cache
def samples() -> dict[str, Dictionary]:
    """Return the simulator's dictionaries by OID."""
    with TemporaryDirectory() as folder:
        write_dictionaries(Path(folder))
        return {dictionary.oid: dictionary for dictionary in read_dictionaries([Path(folder)])}


def codes_in(document: bytes, dictionary: str) -> set[str]:
    """Return a document's codes from one dictionary, which is given by the end of its OID."""
    return set(re.findall(rf'code="([^"]+)" codeSystem="{NSI}{dictionary}"', document.decode()))


def example(kind: str, **overrides: Any) -> dict[str, Any]:
    """Return the canonical fields of the mapping's EMIAS sample, with `overrides` applied."""
    mapping = MAPPINGS[kind]
    return mapping.read(Side.EMIAS, mapping.rule.sample.wire_value(Side.EMIAS)).fields | overrides


def make(
    kind: str,
    record: dict[str, Any],
    policy: dict[str, Any] | None = None,
    organization: dict[str, Any] | None = None,
    number: DocumentNumber = NUMBER,
    dictionaries: dict[str, Dictionary] | None = None,
    editions: dict[str, Edition] = EDITIONS,
    among: tuple[str, ...] = ("186", "174", "170"),
    clinic_codes: ClinicCodes | None = None,
    facts: Mapping[str, Any] | None = MappingProxyType({}),
) -> tuple[Edition, RenderedDocument]:
    edition = edition_of([editions[name] for name in among], kind, record)
    assert edition is not None
    clinic = organization or example("organization", oid=parent_oid(record["organization_oid"]))
    data = document_data(
        edition,
        record,
        PolicyHolder("42", policy or example("policy")),
        organization=clinic,
        number=number,
        systems={},
        created=CREATED,
        facts=facts,
    )
    lookup = samples() if dictionaries is None else dictionaries
    return edition, render(edition, data, lookup, document_titles(KINDS, kind), clinic_codes)
