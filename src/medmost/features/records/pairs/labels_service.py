"""Build record labels: a name and a summary for users who may view values, and masked keys for others."""

from collections.abc import Callable, Collection

from medmost.app import App
from medmost.domain.record import POLICY
from medmost.domain.states import View
from medmost.features.common.service import available_fields, masked_key, record_summary
from medmost.features.records.pairs.schemas import DescribePairs, MaskedRecord, NamePairs, RecordName
from medmost.operations.viewer import disclose
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction


async def name_pairs(app: App, request: NamePairs) -> list[RecordName]:
    """Return a label for each requested pair, omitting pairs whose label would be empty."""

    def read(tx: Transaction) -> list[RecordName]:
        rows = pairs.by_ids(tx, app.context.cipher, request.pairs)
        return name_rows(tx, app, rows.values())

    return await app.database.read(read)


def name_rows(tx: Transaction, app: App, rows: Collection[PairRow]) -> list[RecordName]:
    """Return the labels that are not empty."""
    patient_names = _patient_labels(tx, app, list(rows), _short_name)
    names = [
        RecordName(row.pair.id, patient_names.get(row.pair.id, ""), record_summary(app, row)) for row in rows
    ]
    labels = [name for name in names if name.person or name.about]
    disclose(View.LIST, *(name.pair for name in labels))
    return labels


def policy_numbers(tx: Transaction, app: App, rows: Collection[PairRow]) -> dict[int, str]:
    """Return the policy number under which the clinic knows each pair's patient, by pair ID."""
    return _patient_labels(tx, app, list(rows), _policy_number)


async def describe_pairs(app: App, request: DescribePairs) -> list[MaskedRecord]:
    """Return a masked description of each requested pair that still exists."""

    def read(tx: Transaction) -> list[MaskedRecord]:
        rows = pairs.by_ids(tx, app.context.cipher, request.pairs).values()
        known = [row for row in rows if row.pair.kind in app.context.mappings]
        policies = _patient_labels(tx, app, known, masked_key)
        return [
            MaskedRecord(row.pair.id, row.pair.kind, masked_key(app, row), policies[row.pair.id])
            for row in known
        ]

    return await app.database.read(read)


def _patient_labels(
    tx: Transaction, app: App, rows: list[PairRow], label_of: Callable[[App, PairRow], str]
) -> dict[int, str]:
    """Return a label for each pair's patient by pair ID, by applying `label_of` to the patient's policy."""
    patients = {row.patient_index for row in rows if row.patient_index and not row.pair.is_policy}
    ids = pairs.ids_of_patients(tx, patients, [POLICY])
    policies = pairs.by_ids(tx, app.context.cipher, ids).values()
    labels = {policy.patient_index: label for policy in policies if (label := label_of(app, policy))}
    return {
        row.pair.id: label_of(app, row) if row.pair.is_policy else labels.get(row.patient_index, "")
        for row in rows
    }


def _policy_number(app: App, policy: PairRow) -> str:
    fields = policy.pair.emias.current or available_fields(app, policy)
    return str(fields.get("policy_number") or "")


def _short_name(app: App, policy: PairRow) -> str:
    fields = available_fields(app, policy)
    initials = [f"{str(fields[name])[0]}." for name in ("first_name", "patronymic") if fields.get(name)]
    return " ".join([str(fields.get("last_name") or ""), *initials]).strip()
