"""The limitations that follow from a system's definition, for `medmost system check` and the docs."""

from collections.abc import Iterator

from medmost.domain.kinds import BUILTIN_KINDS
from medmost.systems.adapter.definition.language import SystemFile
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _


def limits_of(system: SystemFile) -> Iterator[Message]:
    """Yield a message for each capability that the system is missing, including the consequence.

    A message that does not apply to all kinds starts with their names.
    """
    kinds = list(system.collections or dict.fromkeys((*BUILTIN_KINDS, *system.kinds)))
    affected: dict[Message, list[str]] = {}
    for kind in kinds:
        for message in _limits(system.for_kind(kind)):
            affected.setdefault(message, []).append(kind)
    for message, names in affected.items():
        prefix = "" if names == kinds else f"{', '.join(names)}: "
        yield verbatim("{prefix}{reason}").format(prefix=prefix, reason=message)


def _limits(system: SystemFile) -> Iterator[Message]:
    if system.python:
        yield _(
            "The system is connected through a custom class. Run `medmost system try` to see which "
            "guarantees it provides."
        )
        return
    if omitted := ", ".join(
        kind for kind in BUILTIN_KINDS if system.collections and kind not in system.collections
    ):
        yield _(
            t"The system does not support the data types {omitted}, so they are neither read nor transferred "
            t"in either direction."
        )
    yield from _write_limits(system)
    if system.lists_per_patient:
        yield _(
            "Records are listed per patient, so a polling cycle grows with the number of linked patients."
        )
    elif not system.lists_changes:
        yield _("The list cannot be filtered by modification time, so every polling cycle reads it in full.")
    if system.nested_in_patient and not system.read.gone:
        yield _("A record that is moved to another patient is not withdrawn unless `read.gone` is set.")
    if system.record.version.order == "time":
        yield _(
            "The modification time is used as the version, so two changes within one tick of the system's "
            "clock are told apart only by their content."
        )
    if not reports_deletes(system):
        yield _(
            "The system does not report deletions: they are never transferred, and the audit lists the "
            "record as missing."
        )
    elif system.tombstones is not None and system.tombstones.version is None:
        yield _("Deletions have no version, so a record that is restored under its old ID is not detected.")
    if system.webhooks is None:
        yield _("There are no webhooks: medmost detects changes by polling.")
    if system.environment == "not shown":
        yield _("The system does not report its environment: verify the address before you allow writes.")


def _write_limits(system: SystemFile) -> Iterator[Message]:
    if system.read_only:
        yield _(
            "The system is read-only: changes in the other system are overwritten, and records that are "
            "created there are not transferred."
        )
        return
    if not system.can_delete:
        yield _("`delete` is not defined, so a deletion in the other system is held for an operator.")
    # A FHIR server gets a conditional deletion. The read before it is for those that ignore the condition.
    has_blind_deletion = system.delete.guard == "read" and "If-Match" not in system.delete.headers
    if system.change.guard == "read" or has_blind_deletion:
        yield _(
            "The system does not support conditional writes (guard: read), so a change that a user saves "
            "between the read and the write is overwritten."
        )
    if not repeats_creates_safely(system):
        yield _(
            "Creates are not idempotent: medmost searches for the record before it retries. "
            "If the first request arrives later, the audit reports the duplicate."
        )
    if system.find.origin is None:
        yield _("The system cannot search by origin ID, so records are found only by their natural key.")
    if system.find.key is None:
        yield _("The system cannot search by key, so medmost creates no records in it.")
    elif system.find.key.personal_data_in_url:
        yield _("Searches send personal data in the URL, so it may appear in server and proxy logs.")


def repeats_creates_safely(system: SystemFile) -> bool:
    """Return whether a create is idempotent because its headers or body contain a key or an origin ID."""
    texts = [*system.create.headers.values(), *map(str, (system.create.body or {}).values())]
    return any("{key}" in text or "{origin}" in text for text in texts)


def reports_deletes(system: SystemFile) -> bool:
    return system.tombstones is not None or system.record.deleted is not None or bool(system.read.gone)


def announces_everything(system: SystemFile) -> bool:
    """Return whether the file declares that the list has every change, and nothing contradicts that."""
    lists_deletes = system.tombstones is not None or system.record.deleted is not None
    has_versions = system.record.version.order == "number"
    refers = bool(system.depends or system.ids.keys() - {"patient"})
    return system.announces_changes and lists_deletes and has_versions and not refers


def is_sorted(system: SystemFile) -> bool:
    """Return whether a list can be read in ranges of modification times.

    A custom class promises no order, and a FHIR record is assembled from resources with different times.
    """
    if system.python or system.fhir or system.system == "fhir-r4":
        return False
    return system.lists_changes and system.list.order == "changed" and system.list.pages.by != "whole"
