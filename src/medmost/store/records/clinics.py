"""The clinic of each record that lists show (`sync.pairs.clinics`).

An OID is no personal data: it lies in the clear.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from medmost.store.rows import insertion
from medmost.store.transaction import Transaction


def save(tx: Transaction, clinics: Iterable[tuple[int, str]]) -> None:
    """Writes pair and organization (OID), each in place of the former one."""
    tx.executemany(insertion("record_clinic", ("pair", "organization"), "pair"), clinics)


def organizations(tx: Transaction, limit: int) -> list[str]:
    """Returns the clinics that have such records, or records in double entry, each once.

    The indexes lead from one clinic to the next: as many rows are looked at as there are clinics.
    """
    found: list[str] = []
    query = (
        "SELECT MIN(organization) FROM record_clinic WHERE organization > ? "
        "UNION SELECT MIN(organization) FROM comparison WHERE organization > ?"
    )
    while len(found) < limit:
        last = found[-1] if found else ""
        following = [row[0] for row in tx.execute(query, (last, last)) if row[0] is not None]
        if not following:
            break
        found.append(str(min(following)))
    return found


def listed_pairs(tx: Transaction, kinds: Sequence[str], states: Sequence[str]) -> list[int]:
    """Returns the pairs of these kinds that stand so, have an open conflict, a dead delivery or a document,
    and the policies of linked people.

    Everything is found by indexes: there may be millions of pairs, and few of them wait.
    """
    of_kinds, standing = (",".join("?" * len(names)) for names in (kinds, states))
    query = (
        f"SELECT id FROM pair WHERE kind IN ({of_kinds}) AND state IN ({standing}) "  # noqa: S608  # marks
        f"UNION SELECT pair FROM conflict WHERE state = 'open' AND kind IN ({of_kinds}) "
        "UNION SELECT pair FROM delivery WHERE state = 'dead' UNION SELECT pair FROM document "
        "UNION SELECT pair.id FROM link JOIN pair ON pair.patient_index = link.policy_index "
        "WHERE pair.kind = 'policy' ORDER BY 1"
    )
    return [row[0] for row in tx.execute(query, (*kinds, *states, *kinds))]
