"""Attribute the evidence about a field to clinics (rule: evidence-by-clinic).

An empty OID means that the records of all clinics count, as they do for records that name no clinic.
"""

from collections.abc import Iterable

from medmost.domain.pair import Pair
from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Side
from medmost.store.records.indexes import clinics as record_clinics
from medmost.store.records.indexes.clinics import CLINIC_FIELD
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.organizations.owning_clinics import has_clinics, owning_clinic
from medmost.sync.pairs.working_set import WorkingSet


def is_by_clinic(context: Context, key: FieldKey) -> bool:
    """Return whether each clinic is judged separately. A record's patient and clinic never are."""
    kind = context.declared_kind(key.kind)
    return key.side is Side.EMIAS and has_clinics(kind) and key.field not in (kind.patient, CLINIC_FIELD)


def clinic_of_pair(context: Context, key: FieldKey, pair: Pair) -> str:
    return owning_clinic(pair) if is_by_clinic(context, key) else ""


def clinic_of_read(record: MappedObservation) -> str:
    return str(record.reading.fields.get(CLINIC_FIELD) or "") if record.reading else ""


def clinics_by_pair(work: WorkingSet, key: FieldKey, pair_ids: Iterable[int]) -> dict[int, str]:
    """Return the clinics of some pairs, without loading or locking them."""
    ids = sorted(pair_ids)
    if not is_by_clinic(work.context, key):
        return dict.fromkeys(ids, "")
    indexed = record_clinics.of_pairs(work.tx, [id_ for id_ in ids if id_ not in work.rows])
    return {
        id_: owning_clinic(work.rows[id_].pair) if id_ in work.rows else indexed.get(id_, "") for id_ in ids
    }
