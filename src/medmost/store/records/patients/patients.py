"""Resolve which current and previous policy numbers belong to one patient (rule: former-numbers-count).

Numbers are stored as blind indexes. A number that matches two policies, for example after a merge was undone
or a number was reassigned, is not grouped with any other. An operator must decide who it belongs to.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Literal

from medmost.crypto.cipher import Cipher
from medmost.domain.pair import Pair
from medmost.store.rows import put
from medmost.store.transaction import Deferred, Transaction, lock_exclusive, lock_keys, query_in

IS_POLICY = "kind || '' = 'policy'"
"""Kind condition for queries that look up pairs by patient.

A plain `kind = 'policy'` makes SQLite use the index on the kind and scan every policy.
"""


def add_previous_numbers(tx: Transaction, rows: Sequence[tuple[bytes, int]]) -> None:
    """Store previous policy numbers as (patient index, policy pair ID) rows."""
    if rows:
        lock_exclusive(tx)
    tx.executemany(
        "INSERT INTO former_patient (patient_index, pair) VALUES (?,?) ON CONFLICT DO NOTHING", rows
    )


def query_any_renumbered(tx: Transaction) -> Deferred[bool]:
    """Query whether any policy has been renumbered. Usually none has, and callers can skip the lookups."""
    rows = tx.execute("SELECT 1 FROM former_patient LIMIT 1")
    return lambda: rows.fetchone() is not None


def group(tx: Transaction, patient: bytes) -> frozenset[bytes]:
    """Return all policy numbers of the patient with this number, including the number itself."""
    policies = _policies_with_number(tx, patient)
    if len(policies) != 1:
        return frozenset({patient})
    (representative,) = policies
    query = (
        "WITH member (id) AS (SELECT CAST(? AS BIGINT) UNION "
        "SELECT pair FROM person_policy WHERE other = ? AND state = 'same') "
        "SELECT patient_index FROM former_patient WHERE pair IN (SELECT id FROM member) UNION "
        "SELECT patient_index FROM pair WHERE id IN (SELECT id FROM member) AND patient_index IS NOT NULL"
    )
    others = {row[0] for row in tx.execute(query, (representative, representative))} - {patient}
    return frozenset({patient} | {other for other in others if _policies_with_number(tx, other) == policies})


def with_relations(tx: Transaction, numbers: Iterable[bytes]) -> set[bytes]:
    """Return the numbers that are previous numbers, or whose policy has one or is related to another."""
    wanted = sorted(set(numbers))
    previous = query_in(
        tx, "SELECT patient_index FROM former_patient WHERE patient_index IN (?…)", (), wanted
    )
    # Unlike EXISTS, a scalar subquery is never planned as a scan of its whole table.
    query = (
        f"SELECT patient_index FROM pair WHERE patient_index IN (?…) AND {IS_POLICY} AND COALESCE("
        "(SELECT 1 FROM former_patient WHERE former_patient.pair = pair.id LIMIT 1), "
        "(SELECT 1 FROM person_policy WHERE person_policy.pair = pair.id LIMIT 1), "
        "(SELECT 1 FROM person_policy WHERE person_policy.other = pair.id LIMIT 1)) = 1"
    )
    current = query_in(tx, query, (), wanted)
    return {row[0] for row in (*previous, *current)}


def groups(tx: Transaction, numbers: Iterable[bytes]) -> dict[bytes, frozenset[bytes]]:
    """Return the `group` of each number, with two queries for all patients who have a single number."""
    wanted = sorted(set(numbers))
    related = with_relations(tx, wanted)
    return {number: group(tx, number) if number in related else frozenset({number}) for number in wanted}


def renumbered(tx: Transaction, numbers: Iterable[bytes]) -> set[bytes]:
    """Return the numbers that no policy has today, but that one patient with an open policy had before."""
    members = groups(tx, numbers)
    query = (
        f"SELECT patient_index FROM pair WHERE {IS_POLICY} AND state != 'closed' AND patient_index IN (?…)"
    )
    current = {number for (number,) in query_in(tx, query, (), sorted(set().union(*members.values())))}
    return {number for number, group_ in members.items() if number not in current and group_ & current}


def _policies_with_number(tx: Transaction, patient: bytes) -> set[int]:
    """Return the policies that have or had this number, with one representative for each patient."""
    query = (
        "SELECT COALESCE(person_policy.other, held.id) FROM ("
        f"SELECT id FROM pair WHERE patient_index = ? AND {IS_POLICY} AND state != 'closed' "
        "UNION SELECT pair FROM former_patient WHERE patient_index = ?) AS held "
        "LEFT JOIN person_policy ON person_policy.pair = held.id AND person_policy.state = 'same'"
    )
    return {row[0] for row in tx.execute(query, (patient, patient))}


# ---------------------------------------------------------------- several policies of one person
Relation = Literal["same", "another", "beside", "reused"]
"""The relation between two policies with the same SNILS.

`same`: they belong to one patient. `another`: a user has confirmed that they belong to different patients.
`beside`: they belong to one patient, who has chosen which of them is linked. `reused`: the first policy has
a number that belonged to the second policy and to another patient.
"""


def relate(tx: Transaction, pair: int, other: int, relation: Relation) -> None:
    """Record the relation between two policies. With `same`, the numbers of both resolve to one patient.

    `other` is the linked policy. Policies that are already grouped with `pair` move to its group too.
    """
    lock_exclusive(tx)
    if relation == "same":
        numbers_query = "SELECT patient_index, id FROM pair WHERE id IN (?,?) AND patient_index IS NOT NULL"
        # Store both numbers so that they still resolve after either pair is closed.
        add_previous_numbers(tx, [(row[0], row[1]) for row in tx.execute(numbers_query, (pair, other))])
        pair = _representative(tx, pair)
        other = _representative(tx, other)
        members_query = "SELECT pair FROM person_policy WHERE other = ? AND state = 'same'"
        members = [row[0] for row in tx.execute(members_query, (pair,))]
        for member in [pair, *members]:
            tx.execute(
                "DELETE FROM person_policy WHERE pair = ? AND (other = ? OR state = 'same')", (member, other)
            )
            tx.execute("INSERT INTO person_policy (pair, other, state) VALUES (?,?,'same')", (member, other))
        return
    put(tx, "person_policy", "pair, other", pair=pair, other=other, state=relation)


def _representative(tx: Transaction, pair: int) -> int:
    """Return the policy that represents all policies of the same patient."""
    row = tx.execute("SELECT other FROM person_policy WHERE pair = ? AND state = 'same'", (pair,)).fetchone()
    return int(row[0]) if row else pair


def of_same_patient(tx: Transaction, pair: int) -> list[int]:
    """Return all policies that are grouped with this policy, including itself."""
    representative = _representative(tx, pair)
    query = "SELECT pair FROM person_policy WHERE other = ? AND state = 'same'"
    return sorted({representative, *(row[0] for row in tx.execute(query, (representative,)))})


def separate(tx: Transaction, pair: int) -> None:
    """Remove a policy from its group. The other policies stay grouped."""
    lock_exclusive(tx)
    members = of_same_patient(tx, pair)
    tx.executemany("DELETE FROM person_policy WHERE pair = ? AND state = 'same'", [(id_,) for id_ in members])
    first, *others = [id_ for id_ in members if id_ != pair]
    for other in others:
        relate(tx, other, first, "same")


def policies_by_number(tx: Transaction, numbers: Iterable[bytes]) -> dict[bytes, list[int]]:
    """Return the policies that are indexed by each of these numbers, including closed ones."""
    query = f"SELECT patient_index, id FROM pair WHERE patient_index IN (?…) AND {IS_POLICY}"
    policies: dict[bytes, list[int]] = {}
    for number, pair in query_in(tx, query, (), sorted(set(numbers))):
        policies.setdefault(number, []).append(pair)
    return policies


def previous_holders(tx: Transaction, numbers: Iterable[bytes]) -> list[tuple[bytes, int]]:
    """Return each number with every policy that had it before it was renumbered or deleted."""
    wanted = sorted(set(numbers))
    renumbered = query_in(
        tx, "SELECT patient_index, pair FROM former_patient WHERE patient_index IN (?…)", (), wanted
    )
    query = (
        f"SELECT patient_index, id FROM pair WHERE patient_index IN (?…) AND {IS_POLICY} "
        "AND state || '' = 'closed'"
    )
    return sorted({(row[0], row[1]) for row in (*renumbered, *query_in(tx, query, (), wanted))})


def reassign_number(tx: Transaction, number: bytes, previous: int, current: int) -> None:
    """Record that a number has passed from the policy `previous` to another patient's policy `current`."""
    relate(tx, current, previous, "reused")
    remove_previous_number(tx, number, previous)


def remove_previous_number(tx: Transaction, number: bytes, pair: int) -> None:
    """Record that a previous number of a policy no longer identifies its patient."""
    tx.execute("DELETE FROM former_patient WHERE patient_index = ? AND pair = ?", (number, pair))


def was_reassigned(tx: Transaction, previous: int, current: int) -> bool:
    query = "SELECT 1 FROM person_policy WHERE pair = ? AND other = ? AND state = 'reused'"
    return tx.execute(query, (current, previous)).fetchone() is not None


def has_successor(tx: Transaction, pair: int) -> bool:
    """Return whether a number of this policy has passed to another patient."""
    query = "SELECT 1 FROM person_policy WHERE other = ? AND state = 'reused'"
    return tx.execute(query, (pair,)).fetchone() is not None


def ambiguous_policies(tx: Transaction, number: bytes) -> list[int]:
    """Return the policies with this number that await a decision."""
    query = f"SELECT id FROM pair WHERE patient_index = ? AND {IS_POLICY} AND state || '' = 'ambiguous'"
    return [id_ for (id_,) in tx.execute(query, (number,))]


def is_quarantined(tx: Transaction, number: bytes) -> bool:
    """Return whether a policy with this number is quarantined."""
    query = f"SELECT 1 FROM pair WHERE patient_index = ? AND {IS_POLICY} AND state || '' = 'quarantined'"
    return tx.execute(query, (number,)).fetchone() is not None


def relation(tx: Transaction, pair: int, other: int) -> Relation | None:
    """Return the recorded relation between two policies, in either order, or None."""
    query = "SELECT state FROM person_policy WHERE (pair = ? AND other = ?) OR (pair = ? AND other = ?)"
    row = tx.execute(query, (pair, other, other, pair)).fetchone()
    return row[0] if row else None


# ---------------------------------------------------------------- SNILS
def index_snils(tx: Transaction, cipher: Cipher, snils_by_pair: Mapping[int, frozenset[str]]) -> None:
    """Index policies by every SNILS that either system has reported, using a blind index."""
    rows = [
        (_snils_index(cipher, snils), pair) for pair, numbers in snils_by_pair.items() for snils in numbers
    ]
    if rows:
        lock_keys(tx, (index for index, _ in rows))  # so that `find_similar` sees concurrent new policies
        query = "INSERT INTO known_snils (snils_index, pair) VALUES (?,?) ON CONFLICT DO NOTHING"
        tx.executemany(query, sorted(rows))


def with_snils(tx: Transaction, cipher: Cipher, snils: str) -> list[int]:
    """Return the pair IDs of the policies that have or had this SNILS (11 digits)."""
    query = "SELECT pair FROM known_snils WHERE snils_index = ? ORDER BY pair"
    return [row[0] for row in tx.execute(query, (_snils_index(cipher, snils),))]


def index_people(tx: Transaction, cipher: Cipher, people: Mapping[int, str]) -> None:
    """Index linked policies by name and birth date, because not every patient has a SNILS."""
    query = "INSERT INTO known_snils (snils_index, pair) VALUES (?,?) ON CONFLICT DO NOTHING"
    tx.executemany(query, sorted((cipher.blind("person", person), pair) for pair, person in people.items()))


def find_similar(
    tx: Transaction, cipher: Cipher, snils: Mapping[int, Iterable[str]], persons: Mapping[int, str]
) -> dict[int, set[int]]:
    """Find policies that share a SNILS with the given ones, or are linked and share a name and birth date.

    Return a mapping from each pair ID to the IDs of the pairs that it matches. Pairs without a match are
    omitted.
    """
    pairs_by_index: dict[bytes, set[int]] = {}
    for pair, numbers in snils.items():
        for number in numbers:
            pairs_by_index.setdefault(_snils_index(cipher, number), set()).add(pair)
    for pair, person in persons.items():
        pairs_by_index.setdefault(cipher.blind("person", person), set()).add(pair)
    query = "SELECT snils_index, pair FROM known_snils WHERE snils_index IN (?…)"
    for index, pair in query_in(tx, query, (), sorted(pairs_by_index)):
        pairs_by_index[index].add(pair)
    matches: dict[int, set[int]] = {}
    for group in pairs_by_index.values():
        for pair in group if len(group) > 1 else ():
            matches.setdefault(pair, set()).update(group - {pair})
    return matches


def _snils_index(cipher: Cipher, snils: str) -> bytes:
    return cipher.blind("snils", snils)


def reported_snils(pair: Pair) -> frozenset[str]:
    """Return the SNILS values that the two systems currently report for a policy. Other kinds have none."""
    if not pair.is_policy:
        return _NO_SNILS
    g = (pair.gosuslugi.current or _NO_FIELDS).get("snils")
    e = (pair.emias.current or _NO_FIELDS).get("snils")
    if g == e:
        return frozenset((str(g),)) if g else _NO_SNILS
    return frozenset(str(snils) for snils in (g, e) if snils)


_NO_FIELDS: dict[str, object] = {}
_NO_SNILS: frozenset[str] = frozenset()
