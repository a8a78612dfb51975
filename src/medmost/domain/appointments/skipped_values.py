"""Recognize a doctor or clinic that an earlier release took from the wrong participant of a FHIR visit.

Correcting such a value is not a change by the clinic (rule: marks-are-not-changes). The functions are pure.
No upgrade step can correct it, because that needs the clinic's record.
"""

from itertools import product
from typing import Final

from medmost.domain.record import Doc, Fields

SKIPPED: Final = "skipped"
"""The member of `medmost` that lists the SNILS and OIDs that a connector has passed over. "" is no doctor."""
_DOCTOR: Final = "doctor_snils"
_CLINIC: Final = "organization_oid"
_NAME: Final = "doctor_name"
CORRECTED_FIELDS: Final = frozenset({_DOCTOR, _CLINIC, _NAME, "room"})


def was_misread(stored: Fields, fields: Fields, doc: Doc | None) -> bool:
    """Return whether a read replaces a stored doctor or clinic that its document passes over."""
    skipped = _skipped(doc)
    changed = {name for name in CORRECTED_FIELDS if stored.get(name) != fields.get(name)}
    has_other_doctor = stored.get(_DOCTOR) in skipped and not changed.isdisjoint((_DOCTOR, _NAME))
    return has_other_doctor or (stored.get(_CLINIC) in skipped and _CLINIC in changed)


def earlier_readings(fields: Fields, doc: Doc | None) -> list[Fields]:
    """Return the fields of a visit with each other doctor and clinic that may have been read before."""
    own = (fields.get(_DOCTOR), fields.get(_CLINIC))
    choices = product(*([value, *_skipped(doc)] for value in own))
    return [
        fields | {_DOCTOR: doctor, _CLINIC: clinic} for doctor, clinic in choices if (doctor, clinic) != own
    ]


def _skipped(doc: Doc | None) -> list[str | None]:
    if doc is None or doc.get("resourceType") != "Appointment":
        return []
    return [value or None for value in doc.get("medmost", {}).get(SKIPPED, ())]
