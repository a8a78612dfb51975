"""Fill and correct the indexes that an earlier release did not maintain."""

from typing import Final

from medmost.store import settings
from medmost.store.filters import NO_FILTER
from medmost.store.records import pairs
from medmost.store.records.indexes import causes, suspicions
from medmost.store.records.indexes import clinics as record_clinics
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.indexes.causes import index_causes
from medmost.sync.pairs.indexes.clinics import REVIEW_STATES, STATES_WITH_VALUES, index_listed
from medmost.sync.pairs.organizations.owning_clinics import has_clinics, owning_clinic

BATCH_SIZE: Final = 250
_LISTED_CLINICS_DONE: Final = "lists.noted"
"""The setting with which releases up to 0.11.0 marked `index_listed_clinics` as done."""


def classify_causes(tx: Transaction, context: Context, after: int) -> int | None:
    """Find the causes that migrations 0052 and 0057 could not derive without the key."""
    query = (
        "SELECT pair FROM pair_cause WHERE variant = 'unclassified' AND pair > ? ORDER BY pair + 0 LIMIT ?"
    )
    ids = [id_ for (id_,) in tx.execute(query, (after, BATCH_SIZE))]
    rows = [
        row for row in pairs.by_ids(tx, context.cipher, ids).values() if row.pair.kind in context.mappings
    ]
    index_causes(tx, context, rows, None)
    index_listed(tx, context, rows)
    return _next_position(ids)


def unlist_unsent(tx: Transaction, context: Context, after: int) -> int | None:
    """End the tasks of the records that their channel never sends."""
    kinds = [name for name, item in context.mappings.items() if item.kind.has_unsent_records]
    if not kinds:
        return None
    ids = causes.page(tx, kinds, sorted(causes.STATES), NO_FILTER, after=after, limit=BATCH_SIZE)
    index_causes(tx, context, pairs.by_ids(tx, context.cipher, ids).values(), None)
    return _next_position(ids)


def delete_stale_suspicions(tx: Transaction, context: Context, after: int) -> int | None:
    """Delete the entries of pairs that a release before 0.6.0 has saved during a rolling upgrade."""
    query = "SELECT pair FROM pair_suspicion WHERE pair > ? ORDER BY pair LIMIT ?"
    ids = [id_ for (id_,) in tx.execute(query, (after, BATCH_SIZE))]
    rows = pairs.by_ids(tx, context.cipher, ids)
    suspicions.delete(tx, [id_ for id_, row in rows.items() if row.pair.reads.suspicion is None])
    return _next_position(ids)


def index_listed_clinics(tx: Transaction, context: Context, after: int) -> int | None:
    """Store the clinics of the records that release 0.1.0 has listed."""
    if settings.setting(tx, _LISTED_CLINICS_DONE):
        return None
    ids = record_clinics.listed_pairs(tx, list(context.mappings), REVIEW_STATES, after, BATCH_SIZE)
    index_listed(tx, context, pairs.by_ids(tx, context.cipher, ids).values())
    return _next_position(ids)


def index_owning_clinics(tx: Transaction, context: Context, after: int) -> int | None:
    """Store the clinic of every record that has values. The guard is `is_index_complete`."""
    kinds = [name for name in context.mappings if has_clinics(context.declared_kind(name))]
    ids = pairs.ids_in_states(tx, kinds, STATES_WITH_VALUES, BATCH_SIZE, after=after)
    rows = pairs.by_ids(tx, context.cipher, ids).values()
    if clinics := {row.pair.id: clinic for row in rows if (clinic := owning_clinic(row.pair))}:
        record_clinics.save_unlisted(tx, clinics)
    return _next_position(ids)


def _next_position(ids: list[int]) -> int | None:
    return ids[-1] if len(ids) == BATCH_SIZE else None
