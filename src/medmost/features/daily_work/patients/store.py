"""Queries about patients' records that read only unencrypted columns."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from operator import attrgetter
from typing import Final, NamedTuple

from medmost.domain.kinds import Kind
from medmost.domain.reasons import Reason
from medmost.operations.results import Coverage
from medmost.store.records import set_aside
from medmost.store.transaction import Transaction, query_in

SAMPLE_SIZE: Final = 500
"""The number of citizens for `sample`. Blind indexes are random, so the first ones are a fair sample."""


def numbers_of(tx: Transaction, ids: Iterable[int]) -> dict[int, bytes | None]:
    """Return the patient of each pair, starting with the policies."""
    query = "SELECT kind != 'policy', id, patient_index FROM pair WHERE id IN (?…)"
    return {id_: patient for _, id_, patient in sorted(query_in(tx, query, (), sorted(ids)))}


def versions(tx: Transaction, numbers: Iterable[bytes]) -> dict[int, tuple[str, int]]:
    """Return the kind and the EMIAS version of each open pair under these numbers."""
    query = "SELECT id, kind, e_version, state FROM pair WHERE patient_index IN (?…)"
    rows = query_in(tx, query, (), sorted(numbers))
    return {id_: (kind, version) for id_, kind, version, state in rows if state != "closed"}


class _SampledPair(NamedTuple):
    """`copy` and `source` are the presences in Gosuslugi and EMIAS. `edition` is that of the document."""

    kind: str
    state: str
    behind: str
    copy: str
    id: int
    source: str
    cause: str | None
    exposed: int | None
    edition: str | None


class Sample(NamedTuple):
    """`invisible` contains pair IDs with their cause if they are held. Similar records are adjacent."""

    coverage: Coverage
    invisible: list[tuple[int, str | None]]
    withheld: list[int]


def sample(tx: Transaction, kinds: Mapping[str, Kind], is_shown: Callable[[str], bool | None]) -> Sample:
    """Count the EMIAS records of linked citizens, and those of them that Gosuslugi displays.

    Restricted records, those that are never sent and those of a clinic that is not connected are not counted.
    A copy that awaits an update is not visible.
    """
    query = (
        "SELECT policy_index, policy_pair FROM link WHERE state = 'active' AND policy_index > ? "
        "ORDER BY policy_index LIMIT ?"
    )
    linked = tx.execute(query, (b"", SAMPLE_SIZE)).fetchall()
    query = "SELECT patient_index FROM former_patient WHERE pair IN (?…)"
    previous = query_in(tx, query, (), sorted({pair for _, pair in linked if pair}))
    query = (
        "SELECT kind, state, behind, g_presence, id, e_presence, cause, exposed, "
        "(SELECT edition FROM document WHERE document.pair = sampled.id "
        "AND document.state || '' = 'registered' ORDER BY version DESC LIMIT 1) "
        "FROM (SELECT kind, state, behind, g_presence, id, e_presence, "
        "(SELECT cause FROM pair_cause WHERE pair_cause.pair = pair.id) AS cause, "
        "(SELECT exposed FROM pair_cause WHERE pair_cause.pair = pair.id) AS exposed "
        "FROM pair WHERE patient_index IN (?…)) AS sampled"
    )
    numbers = {number for number, *_ in (*linked, *previous)}
    rows = [_SampledPair(*row) for row in query_in(tx, query, (), sorted(numbers))]
    ignored = set_aside.among(tx, [row.id for row in rows if "G" in row.behind and row.copy == "here"])
    total = 0
    invisible = []
    withheld = []
    for row in sorted(rows, key=attrgetter("kind", "state", "behind", "copy", "id")):
        if row.kind not in kinds or row.source != "here" or row.state == "closed":
            continue
        if kinds[row.kind].has_unsent_records and row.copy == "never" and row.cause != Reason.LOST_BOOKING:
            continue
        if row.state == "withheld":
            withheld.append(row.id)
            continue
        total += 1
        awaits_update = "G" in row.behind and row.id not in ignored
        is_outdated = awaits_update or row.exposed or row.cause == "correction_held"
        if row.copy != "here" or is_outdated or (row.edition and is_shown(row.edition) is False):
            invisible.append((row.id, row.cause))
    return Sample(Coverage(total - len(invisible), total, len(linked) == SAMPLE_SIZE), invisible, withheld)
