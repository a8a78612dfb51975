"""Queries about patients' records that read only unencrypted columns."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from medmost.domain.states import PairState
from medmost.operations.results import Coverage
from medmost.store.records import audit_findings
from medmost.store.records.indexes import causes
from medmost.store.records.visible_records import VisibleRecords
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


def problems_first(tx: Transaction, ids: Sequence[int]) -> list[int]:
    """Sort pairs: wrong copies, other records with a task, those that are not in sync, then the newest."""
    held = causes.of_pairs(tx, ids)
    findings = audit_findings.of_pairs(tx, ids)
    states = dict(query_in(tx, "SELECT id, state FROM pair WHERE id IN (?…)", (), ids))

    def urgency(id_: int) -> tuple[bool, bool, bool, int]:
        exposed = [item.exposed for item in findings.get(id_, ())] + (
            [held[id_].exposed] if id_ in held else []
        )
        return any(exposed), bool(exposed), states.get(id_) != PairState.IN_SYNC, id_

    return sorted(ids, key=urgency, reverse=True)


class Sample(NamedTuple):
    """`invisible` contains pair IDs with their cause if they are held. Similar records are adjacent."""

    coverage: Coverage
    invisible: list[tuple[int, str | None]]
    withheld: list[int]


def sample(tx: Transaction, rule: VisibleRecords) -> Sample:
    """Count the EMIAS records of linked citizens, and those whose current version Gosuslugi displays."""
    query = (
        "SELECT policy_index, policy_pair FROM link WHERE state = 'active' AND policy_index > ? "
        "ORDER BY policy_index LIMIT ?"
    )
    linked = tx.execute(query, (b"", SAMPLE_SIZE)).fetchall()
    query = "SELECT patient_index FROM former_patient WHERE pair IN (?…)"
    previous = query_in(tx, query, (), sorted({pair for _, pair in linked if pair}))
    total, invisible, withheld = rule.of_patients(tx, {number for number, *_ in (*linked, *previous)})
    coverage = Coverage(total - len(invisible), total, len(linked) == SAMPLE_SIZE)
    return Sample(coverage, [(record.id, record.cause) for record in invisible], withheld)
