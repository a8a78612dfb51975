"""Reduce the security labels of a resource and its parts to one confidentiality code."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import descendants, element, elements, string

CONFIDENTIALITY = "urn:medmost:confidentiality"
_LEVELS = ("U", "L", "M", "N", "R", "V", "NOPAT")
"""From the least to the most restrictive."""
_NOT_FOR_PATIENT = ("NOPAT", "TBOO")
_NSI_SYSTEMS = ("1.2.643.5.1.13.13.99.2.285", "1.2.643.5.1.13.13.11.1116")
_NSI_IDS = {"1": "N", "2": "R", "3": "V"}
_LEVEL_SYSTEMS = (*_NSI_SYSTEMS, "Confidentiality", "2.16.840.1.113883.5.25")


def confidentiality(resources: Iterable[Doc]) -> str:
    """Return the strictest label of these resources and their contents, or "" if they have none.

    An unknown level outranks only the unrestricted ones. The mapping holds the record for it.
    """
    levels = sorted(
        {level for resource in resources for label in _labels(resource) if (level := _level(label))}
    )
    unknown_rank = _LEVELS.index("N") + 0.5
    return max(
        levels, key=lambda level: _LEVELS.index(level) if level in _LEVELS else unknown_rank, default=""
    )


def _labels(resource: Doc) -> Iterator[Doc]:
    for _, member in descendants(resource):
        if "meta" in member:
            yield from elements(element(member, "meta"), "security")
        if str(member.get("url")).endswith("inline-sec-label"):
            yield element(member, "valueCoding")


def _level(label: Doc) -> str:
    """Return the level of a label, or "" if it concerns something else, such as the purpose of use.

    A restriction is honored under any system, because clients omit or misspell it.
    """
    system, code = string(label, "system"), str(label.get("code") or "").strip().upper()
    if code in _NOT_FOR_PATIENT:
        return "NOPAT"
    if system.endswith(_NSI_SYSTEMS):
        return _NSI_IDS.get(code, code)
    return code if code in _LEVELS or system.endswith(_LEVEL_SYSTEMS) else ""
