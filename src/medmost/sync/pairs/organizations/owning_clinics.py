"""The clinic that keeps a record. Field guards and connections apply to each clinic separately."""

from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.store.records.indexes.clinics import CLINIC_FIELD


def has_clinics(kind: Kind) -> bool:
    return any(field.name == CLINIC_FIELD for field in kind.fields)


def owning_clinic(pair: Pair) -> str:
    """Return the clinic that keeps a record, or "". A policy has none, because any clinic can edit it."""
    fields = pair.emias.current or pair.emias.baseline or pair.gosuslugi.current or {}
    return str(fields.get(CLINIC_FIELD) or "")
