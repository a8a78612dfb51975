"""Queries about patients' records that read only unencrypted columns."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import Final

from medmost.operations.results import Coverage
from medmost.store.transaction import Transaction, query_in

SAMPLE_SIZE: Final = 500
"""The number of citizens for `coverage`. Blind indexes are random, so the first ones are a fair sample."""


def numbers_of(tx: Transaction, ids: Iterable[int]) -> dict[int, bytes | None]:
    """Return the patient of each pair, starting with the policies."""
    query = "SELECT kind != 'policy', id, patient_index FROM pair WHERE id IN (?…)"
    return {row[1]: row[2] for row in sorted(query_in(tx, query, (), sorted(ids)))}


def versions(tx: Transaction, numbers: Iterable[bytes]) -> dict[int, tuple[str, int]]:
    """Return the kind and the EMIAS version of each open pair under these numbers."""
    query = "SELECT id, kind, e_version, state FROM pair WHERE patient_index IN (?…)"
    return {
        row[0]: (row[1], row[2]) for row in query_in(tx, query, (), sorted(numbers)) if row[3] != "closed"
    }


def coverage(tx: Transaction, kinds: Collection[str], is_shown: Callable[[str], bool | None]) -> Coverage:
    """Count the EMIAS records of linked citizens, and those of them that Gosuslugi displays.

    Records that the clinic has restricted are not counted. A copy that awaits an update is not visible.
    """
    query = (
        "SELECT policy_index, policy_pair FROM link WHERE state = 'active' AND policy_index > ? "
        "ORDER BY policy_index LIMIT ?"
    )
    linked = tx.execute(query, (b"", SAMPLE_SIZE)).fetchall()
    query = "SELECT patient_index FROM former_patient WHERE pair IN (?…)"
    previous = query_in(tx, query, (), sorted({pair for _, pair in linked if pair}))
    query = (
        "SELECT kind, state, e_presence, g_presence, behind, "
        "(SELECT 1 FROM pair_cause WHERE pair_cause.pair = pair.id "
        "AND (exposed = 1 OR cause = 'correction_held')), "
        "(SELECT edition FROM document WHERE document.pair = pair.id AND document.state || '' = 'registered' "
        "ORDER BY version DESC LIMIT 1) FROM pair WHERE patient_index IN (?…)"
    )
    rows = query_in(tx, query, (), sorted({row[0] for row in (*linked, *previous)}))
    visible = [
        copy == "here"
        and "G" not in behind
        and not is_outdated
        and (not edition or is_shown(edition) is not False)
        for kind, state, source, copy, behind, is_outdated, edition in rows
        if kind in kinds and source == "here" and state not in ("closed", "withheld")
    ]
    return Coverage(sum(visible), len(visible), len(linked) == SAMPLE_SIZE)
