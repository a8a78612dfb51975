"""Find the patient's current number for a record that was filed under a previous one.

A system rejects any change to a record whose policy number it no longer has. The retry then includes the
current number. The other system's record keeps the previous number (rule: former-numbers-count).
"""

from __future__ import annotations

from medmost.domain.record import Fields, Side
from medmost.store.records import patients
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.unit_of_work import UnitOfWork


def current_number_field(work: UnitOfWork, row: PairRow, side: Side, written: Fields) -> Fields:
    """Return the patient field with the number that `side` now has for the record's patient.

    The result is empty if the record's number after the write `written` is still valid there, or if no policy
    certainly belongs to the same patient. Of several policies, the newest active one is used.
    """
    context, kind = work.context, work.context.kind(row.pair.kind)
    if kind.patient is None or row.patient_index is None:
        return {}
    holders = patients.policies_by_number(work.tx, work.group(row.patient_index))
    ids = sorted(id_ for policies in holders.values() for id_ in policies)
    work.load(ids)
    policies = [
        fields
        for policy in (work.rows[id_] for id_ in ids)
        if not policy.pair.hold and (fields := policy.pair.side(side).current) is not None
        if context.patient_index(context.kind(policy.pair.kind), fields) == policy.patient_index
    ]
    policies.sort(key=lambda fields: fields.get("status") == "active")
    numbers = [fields["policy_number"] for fields in policies]
    used = ((row.pair.side(side).current or {}) | written).get(kind.patient)
    return {kind.patient: numbers[-1]} if numbers and used not in numbers else {}
