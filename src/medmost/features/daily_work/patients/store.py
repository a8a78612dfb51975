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


def problems(tx: Transaction, ids: Sequence[int]) -> list[int]:
    """Return the pairs with a wrong copy, then others that are held or have a finding, then queued ones."""
    held = causes.of_pairs(tx, ids)
    findings = audit_findings.of_pairs(tx, ids)
    states = query_in(tx, "SELECT id, state FROM pair WHERE id IN (?…)", (), ids)
    queued = {id_ for id_, state in states if state == PairState.BEHIND}
    wrong = {id_ for id_, cause in held.items() if cause.exposed}
    wrong |= {id_ for id_, items in findings.items() if items[0].exposed}
    groups = (wrong, {*held, *findings}, queued)
    return list(dict.fromkeys(id_ for group in groups for id_ in sorted(group, reverse=True)))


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
