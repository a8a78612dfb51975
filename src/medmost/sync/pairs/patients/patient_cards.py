"""Detect that the clinic has moved a record to another patient's card (rule: retractions-pass)."""

import re
from typing import Final

from medmost.domain.pair import Pair
from medmost.domain.record import Doc, Side
from medmost.mapping.preview import wire_at
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.record import ADDED, unreadable_references

_FHIR_NUMBER: Final = ".identifier.value"
_FHIR_CARD: Final = re.compile(r"^(?:.*/)?Patient/([^/]+)(?:/_history/[^/]+)?")


def is_on_unknown_card(context: Context, pair: Pair, record: MappedObservation) -> bool:
    """Return whether a record has left its card, and no read has identified its patient since.

    Call this before the read is stored. Appointments are exempt, because merging cards must not cancel one.
    """
    kind = context.declared_kind(pair.kind)
    state = pair.emias
    doc = record.observation.doc
    is_source = record.observation.side is kind.source is Side.EMIAS and not kind.is_appointment
    if not is_source or doc is None or record.patient_index is not None:
        return False
    if state.is_on_unknown_card:
        return True
    if (stored := state.doc) is None:
        return False
    previous, current = card_ids(context, pair.kind, stored, doc)
    was_identified = bool(previous) or state.current is not None
    return was_identified and current not in ("", previous)


def card_ids(context: Context, kind: str, stored: Doc, doc: Doc) -> list[str]:
    """Return the ID from which each document's policy number is looked up, or "" if it has none."""
    mapping = context.mappings[kind]
    places = (field.emias for field in mapping.rule.fields if field.name == mapping.kind.patient)
    number_path = next((place.at for place in places if place), "")
    if "resourceType" in doc and number_path.endswith(_FHIR_NUMBER):
        reference = number_path.removesuffix(_FHIR_NUMBER) + ".reference"
        return [_FHIR_CARD.sub(r"\1", str(wire_at(each, reference) or "")) for each in (stored, doc)]
    name = number_path.removeprefix(f"{ADDED}.").partition(".")[0]
    path = unreadable_references(doc).get(name) or context.stated_times.card_paths.get(kind)
    ids = (path_reader(path)(each) if path else None for each in (stored, doc))
    return ["" if id_ is None else str(id_) for id_ in ids]
