"""The record IDs of pairs that pruning or an erasure has deleted, so that the records can be paired again."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.store.transaction import Transaction, query_in

RecordId = tuple[str, str, str]
"""The kind, side and ID of a record."""


class Counterpart(NamedTuple):
    """The ID that a record was paired with, and the state of the record when its pair was deleted."""

    other_ref: str
    version: int | None  # None if an earlier release pruned the pair
    in_sync: bool


def of_pairs(tx: Transaction, ids: Sequence[int]) -> dict[RecordId, Counterpart]:
    """Return the counterparts of both records of each pair that has a copy, even if its source is deleted."""
    query = "SELECT kind, state, g_presence, g_ref, g_version, e_ref, e_version FROM pair WHERE id IN (?…)"
    found = {}
    for kind, state, g_presence, g_ref, g_version, e_ref, e_version in query_in(tx, query, (), ids):
        if g_presence == "here" and g_ref and e_ref:
            found[kind, Side.GOSUSLUGI.value, g_ref] = Counterpart(
                e_ref, g_version, state == PairState.IN_SYNC
            )
            found[kind, Side.EMIAS.value, e_ref] = Counterpart(g_ref, e_version, state == PairState.IN_SYNC)
    return found


def save(tx: Transaction, records: Mapping[RecordId, Counterpart]) -> None:
    tx.executemany(
        "INSERT INTO pruned_ref (kind, side, ref, other_ref, version, in_sync) VALUES (?,?,?,?,?,?) "
        "ON CONFLICT (kind, side, ref) DO UPDATE SET other_ref = excluded.other_ref, "
        "version = excluded.version, in_sync = excluded.in_sync",
        [(*id_, other, version, int(in_sync)) for id_, (other, version, in_sync) in sorted(records.items())],
    )


def find(tx: Transaction, kind: str, side: Side, refs: Sequence[str]) -> dict[str, Counterpart]:
    query = (
        "SELECT ref, other_ref, version, in_sync FROM pruned_ref WHERE kind = ? AND side = ? AND ref IN (?…)"
    )
    rows = query_in(tx, query, (kind, side.value), refs) if refs else ()
    return {ref: Counterpart(other, version, bool(in_sync)) for ref, other, version, in_sync in rows}


def delete(tx: Transaction, kind: str, refs: Mapping[Side, str]) -> None:
    """Delete the stored IDs of two records that have a pair again."""
    tx.executemany(
        "DELETE FROM pruned_ref WHERE kind = ? AND side = ? AND ref = ?",
        [(kind, side.value, ref) for side, ref in refs.items()],
    )
