"""Build record labels, consisting of the patient's name and a summary, for users who may view values."""

from __future__ import annotations

from typing import Any, Final

from medmost.app import App
from medmost.features.common.service import available_fields, coded_value_labels
from medmost.features.pairs.schemas import NamePairs, RecordName
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.inbound.policy_changes import POLICY

SUMMARY_FIELDS: Final = {
    "visit": ("speciality_name", "starts_at"),
    "result": ("title", "taken_at"),
    "vaccination": ("infection", "date"),
    "request": ("service_name", "submitted_at"),
    "schedule": ("speciality_name", "doctor_last_name"),
    "slot": ("starts_at",),
    "organization": ("short_name",),
}
"""The fields of each kind that distinguish the records of one patient."""


async def name_pairs(app: App, request: NamePairs) -> list[RecordName]:
    """Return a label for each requested pair, omitting pairs whose label would be empty."""

    def read(tx: Transaction) -> list[RecordName]:
        rows = pairs.by_ids(tx, app.context.cipher, request.pairs)
        patient_names = _patient_names(tx, app, list(rows.values()))
        names = [RecordName(id_, patient_names.get(id_, ""), _summary(app, row)) for id_, row in rows.items()]
        return [name for name in names if name.person or name.about]

    return await app.database.read(read)


def _patient_names(tx: Transaction, app: App, rows: list[PairRow]) -> dict[int, str]:
    """Return the patient's surname and initials by pair ID.

    A policy contains the name itself. For other records, the name is taken from the patient's policy.
    """
    patients = {row.patient_index for row in rows if row.patient_index and row.pair.kind != POLICY}
    ids = [id_ for patient in sorted(patients) for id_ in pairs.ids_of_patient(tx, patient, [POLICY])]
    policies = pairs.by_ids(tx, app.context.cipher, ids).values()
    names = {policy.patient_index: name for policy in policies if (name := _short_name(app, policy))}
    return {
        row.pair.id: _short_name(app, row) if row.pair.kind == POLICY else names.get(row.patient_index, "")
        for row in rows
    }


def _short_name(app: App, policy: PairRow) -> str:
    fields = available_fields(app, policy)
    initials = [f"{str(fields[name])[0]}." for name in ("first_name", "patronymic") if fields.get(name)]
    return " ".join([str(fields.get("last_name") or ""), *initials]).strip()


def _summary(app: App, row: PairRow) -> list[str]:
    fields, code_labels = available_fields(app, row), coded_value_labels(app, row.pair.kind)

    def text(name: str) -> Any:
        return code_labels.get(name, {}).get(str(fields[name]), fields[name])

    return [str(text(name)) for name in SUMMARY_FIELDS.get(row.pair.kind, ()) if fields.get(name)]
