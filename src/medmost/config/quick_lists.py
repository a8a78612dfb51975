"""The lists of the clinic's system that can get quick reads (`poll.quick`), and the requests for each."""

from collections.abc import Mapping
from typing import Final

from medmost.domain.record import POLICY
from medmost.mapping.compiler import KindMapping
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.templates import names_in_body
from medmost.translation import Message
from medmost.translation import gettext as _

_FHIR_KINDS_WITH_PARTS: Final = (POLICY, "result")
"""The changes and the history of their Coverages and Observations are lists of their own."""


def candidate_kinds(mappings: Mapping[str, KindMapping]) -> list[str]:
    """Return the policies and the kinds that belong to a patient."""
    return [name for name, mapping in mappings.items() if name == POLICY or mapping.kind.personal]


def quick_kinds(system: SystemFile, mappings: Mapping[str, KindMapping]) -> list[str]:
    """Return the kinds that get quick reads if the setting is on."""
    return [kind for kind in candidate_kinds(mappings) if obstacle(system, kind) is None]


def obstacle(system: SystemFile, kind: str) -> Message | None:
    """Return the reason why a kind gets no quick reads, or None if it gets them."""
    return _list_obstacle(system, kind) or (_list_obstacle(system, POLICY) and needs_policies())


def needs_policies() -> Message:
    """Return the reason why no list may overtake the policies, whose numbers can pass to other people."""
    return _("the policies, which must be read first, get none")


def _list_obstacle(system: SystemFile, kind: str) -> Message | None:
    definition = system.for_kind(kind)
    tombstones = None if system.fhir else definition.tombstones
    if system.python:
        return _("the system is connected through a custom class")
    if system.webhooks is not None:
        return _("the system sends webhooks")
    if definition.lists_per_patient:
        return _("records are listed per patient")
    if not definition.lists_changes:
        return _("the list cannot be filtered by time")
    if tombstones is not None and "since" not in names_in_body([tombstones.at, tombstones.ask]):
        return _("the list of deletions cannot be filtered by time")
    return None


def requests_per_read(system: SystemFile, kind: str) -> int:
    """Return the number of requests of a quick read that finds no change."""
    requests = 1 if system.for_kind(kind).tombstones is None else 2
    return 2 * requests if system.fhir and kind in _FHIR_KINDS_WITH_PARTS else requests
