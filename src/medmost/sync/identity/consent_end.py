"""The deletion after every end of a consent: a withdrawal, an expiry or the end of a representation."""

from collections.abc import Collection

from medmost.store.channels import documents
from medmost.store.controls import comparisons
from medmost.store.records import pairs
from medmost.sync.pairs.consents.authorization import is_without_consent
from medmost.sync.pairs.consents.stored_values import has_values
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork


def delete_medical_values(work: UnitOfWork, numbers: Collection[bytes]) -> None:
    """Delete the values under those of these policy numbers that no other consent covers."""
    ended = [number for number in sorted(numbers) if is_without_consent(work, number)]
    if not ended:
        return
    kinds = [name for name, mapping in work.context.mappings.items() if mapping.kind.personal]
    ids = pairs.ids_of_patients(work.tx, ended, kinds)
    work.load(ids)
    for row in filter(None, map(work.rows.get, ids)):
        if has_values(row.pair):
            replan(work, row)
    documents.delete_unsent(work.tx, ids)
    comparisons.delete_values(work.tx, ended, work.now)
