"""The clinic of each record that has stored values or appears in a list (see `sync.pairs.indexes.clinics`).

An OID is not personal data, so it is stored unencrypted.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from medmost.store.controls.task_items import end_waits
from medmost.store.records.outbox.deliveries import IS_FAILED
from medmost.store.rows import insert_statement
from medmost.store.transaction import Transaction, query_in

CLINIC_FIELD: Final = "organization_oid"
"""The field that names the clinic that keeps a record."""
_UNLISTED: Final = "clinics.unlisted."
"""The prefix of the settings that name the clinics of which no record has appeared in a list."""
_IS_LISTED: Final = " OR ".join(
    f"EXISTS (SELECT 1 FROM {table} WHERE {table}.pair = record_clinic.pair)"
    for table in ("pair_cause", "document", "citizen_report")
)


def save(tx: Transaction, clinics: Iterable[tuple[int, str]]) -> None:
    """Store (pair ID, organization OID) rows of listed pairs, replacing their previous organizations."""
    current = dict(clinics)
    _replace(tx, of_pairs(tx, list(current)), current)
    _mark_as_listed(tx, current.values())


def save_unlisted(tx: Transaction, clinics: Mapping[int, str]) -> None:
    """Store the organizations of pairs that may need no review, without adding them to the lists' filters."""
    query = (
        "INSERT INTO setting (name, value) SELECT ?, '' "
        "WHERE NOT EXISTS (SELECT 1 FROM record_clinic WHERE organization = ?) ON CONFLICT DO NOTHING"
    )
    tx.executemany(query, [(_UNLISTED + oid, oid) for oid in sorted(set(clinics.values()))])
    _replace(tx, of_pairs(tx, list(clinics)), clinics)


def _mark_as_listed(tx: Transaction, oids: Iterable[str]) -> None:
    tx.executemany("DELETE FROM setting WHERE name = ?", [(_UNLISTED + oid,) for oid in sorted(set(oids))])


def update(tx: Transaction, clinics: Mapping[int, str]) -> None:
    """Replace the organization of the pairs that are in the index, and ignore the others."""
    previous = of_pairs(tx, list(clinics))
    _replace(tx, previous, {pair: clinics[pair] for pair in previous})


def delete_unlisted(tx: Transaction, pairs: Sequence[int]) -> None:
    """Forget the clinics of pairs whose values were erased, unless a list can still show them."""
    query_in(tx, f"DELETE FROM record_clinic WHERE NOT ({_IS_LISTED}) AND pair IN (?…)", (), pairs)


def _replace(tx: Transaction, previous: Mapping[int, str], current: Mapping[int, str]) -> None:
    """Write the rows that differ. A record that has moved stops waiting for its former clinic's reply."""
    changed = sorted((pair, oid) for pair, oid in current.items() if previous.get(pair) != oid)
    if changed:
        tx.executemany(insert_statement("record_clinic", ("pair", "organization"), "pair"), changed)
    if moved := [pair for pair, _ in changed if pair in previous]:
        end_waits(tx, moved)
        query = f"SELECT organization FROM record_clinic WHERE ({_IS_LISTED}) AND pair IN (?…)"
        if listed := [oid for (oid,) in query_in(tx, query, (), moved)]:
            _mark_as_listed(tx, listed)


def of_pairs(tx: Transaction, pairs: Sequence[int]) -> dict[int, str]:
    return dict(query_in(tx, "SELECT pair, organization FROM record_clinic WHERE pair IN (?…)", (), pairs))


def organizations(tx: Transaction, limit: int, *, only_listed: bool = False) -> list[str]:
    """Return the distinct OIDs of clinics that have indexed records or double-entry comparisons.

    This is a loose index scan: it jumps from one clinic to the next, so its cost depends only on the number
    of clinics. `only_listed` omits the clinics of which no record has appeared in a list.
    """
    oids: set[str] = set()
    for table in ("record_clinic", "comparison"):
        is_filtered = only_listed and table == "record_clinic"
        condition = f" WHERE NOT EXISTS (SELECT 1 FROM setting WHERE name = '{_UNLISTED}' || code)"
        following = f"SELECT MIN(organization) FROM {table} WHERE organization >"
        query = (
            f"SELECT code FROM (WITH RECURSIVE clinic (code) AS ({following} '' "
            f"UNION ALL SELECT ({following} clinic.code) FROM clinic WHERE code IS NOT NULL) "
            "SELECT code FROM clinic WHERE code IS NOT NULL LIMIT ?) AS clinics"
        ) + (condition if is_filtered else "")
        oids.update(oid for (oid,) in tx.execute(query, (limit,)))
    return sorted(oids)[:limit]


def listed_pairs(
    tx: Transaction, kinds: Sequence[str], states: Sequence[str], after: int, limit: int
) -> list[int]:
    """Return the IDs above `after` of the pairs that appear in lists.

    These are the pairs of `kinds` that are in one of `states` or have an open conflict, all pairs with a dead
    delivery or a document, and the policies of linked patients. Every subquery uses an index, because there
    may be millions of pairs and few of them match.
    """
    kind_placeholders, state_placeholders = (",".join("?" * len(names)) for names in (kinds, states))
    query = (
        f"SELECT id FROM pair WHERE kind IN ({kind_placeholders}) AND state IN ({state_placeholders}) "
        f"UNION SELECT pair FROM conflict WHERE state = 'open' AND kind IN ({kind_placeholders}) "
        f"UNION SELECT pair FROM delivery WHERE {IS_FAILED} UNION SELECT pair FROM document "
        "UNION SELECT pair.id FROM link JOIN pair ON pair.patient_index = link.policy_index "
        "WHERE pair.kind = 'policy'"
    )
    page = f"SELECT id FROM ({query}) AS listed WHERE id > ? ORDER BY id LIMIT ?"
    return [row[0] for row in tx.execute(page, (*kinds, *states, *kinds, after, limit))]
