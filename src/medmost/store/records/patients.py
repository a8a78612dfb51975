"""Which policy numbers lead to one person: all that a policy ever had (rule: former-numbers-count).

Numbers are blind indexes. A number that leads to two policies (a merger undone, a number given anew) is its
own only: who it belongs to is for a person.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Literal

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Pair
from medmost.store.rows import put
from medmost.store.transaction import Asked, Transaction, alone, ask_of

IS_POLICY = "kind || '' = 'policy'"
"""For pairs that are looked for by their patient.

Written plainly, `kind = 'policy'` has SQLite take the index over data types and read every policy there is.
"""


def remember(tx: Transaction, rows: Sequence[tuple[bytes, int]]) -> None:
    """Former numbers: (patient index, the policy's pair)."""
    if rows:
        alone(tx)
    tx.executemany(
        "INSERT INTO former_patient (patient_index, pair) VALUES (?,?) ON CONFLICT DO NOTHING", rows
    )


def ask_any_former(tx: Transaction) -> Asked[bool]:
    """Is there any renumbered policy? Usually not; then the lookups are skipped."""
    found = tx.execute("SELECT 1 FROM former_patient LIMIT 1")
    return lambda: found.fetchone() is not None


def group(tx: Transaction, patient: bytes) -> frozenset[bytes]:
    """All numbers of the person whom this one leads to, itself among them."""
    holders = _holders(tx, patient)
    if len(holders) != 1:
        return frozenset({patient})
    (first,) = holders
    query = (
        "WITH member (id) AS (SELECT CAST(? AS BIGINT) UNION "
        "SELECT pair FROM person_policy WHERE other = ? AND state = 'same') "
        "SELECT patient_index FROM former_patient WHERE pair IN (SELECT id FROM member) UNION "
        "SELECT patient_index FROM pair WHERE id IN (SELECT id FROM member) AND patient_index IS NOT NULL"
    )
    numbers = {row[0] for row in tx.execute(query, (first, first))}
    return frozenset({patient} | {one for one in numbers if _holders(tx, one) == holders})


def _holders(tx: Transaction, patient: bytes) -> set[int]:
    """The policies that have, or had, this number; of one person's policies the first stands for all."""
    query = (
        "SELECT COALESCE(person_policy.other, held.id) FROM ("  # noqa: S608  # our own text
        f"SELECT id FROM pair WHERE patient_index = ? AND {IS_POLICY} AND state != 'closed' "
        "UNION SELECT pair FROM former_patient WHERE patient_index = ?) AS held "
        "LEFT JOIN person_policy ON person_policy.pair = held.id AND person_policy.state = 'same'"
    )
    return {row[0] for row in tx.execute(query, (patient, patient))}


# ---------------------------------------------------------------- several policies of one person
Relation = Literal["same", "another", "beside"]
"""What is known of two policies with one SNILS: one person's; two people's, as somebody has said;
one person's, who chose which of them is linked.
"""


def relate(tx: Transaction, pair: int, other: int, relation: Relation) -> None:
    """Writes down whose two policies are. `same`: from now on the numbers of both lead to one person.

    `other` is the linked one; what was one person's with `pair` goes along.
    """
    alone(tx)
    if relation == "same":
        numbers = "SELECT patient_index, id FROM pair WHERE id IN (?,?) AND patient_index IS NOT NULL"
        # also once one has ended
        remember(tx, [(row[0], row[1]) for row in tx.execute(numbers, (pair, other))])
        pair, other = _first_of(tx, pair), _first_of(tx, other)
        along = "SELECT pair FROM person_policy WHERE other = ? AND state = 'same'"
        members = [row[0] for row in tx.execute(along, (pair,))]
        for member in [pair, *members]:
            tx.execute(
                "DELETE FROM person_policy WHERE pair = ? AND (other = ? OR state = 'same')", (member, other)
            )
            tx.execute("INSERT INTO person_policy (pair, other, state) VALUES (?,?,'same')", (member, other))
        return
    put(tx, "person_policy", "pair, other", pair=pair, other=other, state=relation)


def _first_of(tx: Transaction, pair: int) -> int:
    """The policy that stands for all of the same person's."""
    row = tx.execute("SELECT other FROM person_policy WHERE pair = ? AND state = 'same'", (pair,)).fetchone()
    return int(row[0]) if row else pair


def relation(tx: Transaction, pair: int, other: int) -> Relation | None:
    """What was written down of these two policies, whichever of them was linked then."""
    query = "SELECT state FROM person_policy WHERE (pair = ? AND other = ?) OR (pair = ? AND other = ?)"
    row = tx.execute(query, (pair, other, other, pair)).fetchone()
    return row[0] if row else None


# ---------------------------------------------------------------- SNILS
def know_snils(tx: Transaction, cipher: Cipher, fresh: Mapping[int, frozenset[str]]) -> None:
    """Policies can be looked for by every SNILS that either system has shown, kept as a blind index."""
    rows = [(_snils_index(cipher, one), pair) for pair, shown in fresh.items() for one in shown]
    if rows:
        query = "INSERT INTO known_snils (snils_index, pair) VALUES (?,?) ON CONFLICT DO NOTHING"
        tx.executemany(query, sorted(rows))


def with_snils(tx: Transaction, cipher: Cipher, snils: str) -> list[int]:
    """Pairs of policies that show this SNILS (11 digits), or once did."""
    query = "SELECT pair FROM known_snils WHERE snils_index = ? ORDER BY pair"
    return [row[0] for row in tx.execute(query, (_snils_index(cipher, snils),))]


def know_person(tx: Transaction, cipher: Cipher, person: str, pair: int) -> None:
    """A linked policy is looked for by name and birth date, too: not everybody has a SNILS."""
    query = "INSERT INTO known_snils (snils_index, pair) VALUES (?,?) ON CONFLICT DO NOTHING"
    tx.execute(query, (cipher.blind("person", person), pair))


def alike(
    tx: Transaction, cipher: Cipher, snils: Mapping[int, Iterable[str]], people: Mapping[int, str]
) -> dict[int, set[int]]:
    """Policies (pairs) that share a SNILS with these, or are linked and have the same name and birth date.

    Each with the others that it shares something with; whoever shares nothing is left out.
    """
    holders: dict[bytes, set[int]] = {}
    for pair, shown in snils.items():
        for one in shown:
            holders.setdefault(_snils_index(cipher, one), set()).add(pair)
    for pair, person in people.items():
        holders.setdefault(cipher.blind("person", person), set()).add(pair)
    query = "SELECT snils_index, pair FROM known_snils WHERE snils_index IN (?…)"
    for index, pair in ask_of(tx, query, (), sorted(holders)):
        holders[index].add(pair)
    found: dict[int, set[int]] = {}
    for group in holders.values():
        for pair in group if len(group) > 1 else ():
            found.setdefault(pair, set()).update(group - {pair})
    return found


def _snils_index(cipher: Cipher, snils: str) -> bytes:
    return cipher.blind("snils", snils)


def shown_snils(pair: Pair) -> frozenset[str]:
    """What both systems show of a policy now; nothing for other kinds."""
    if pair.kind != "policy":
        return _NOTHING
    g, e = (pair.gosuslugi.now or _NOBODY).get("snils"), (pair.emias.now or _NOBODY).get("snils")
    if g == e:
        return frozenset((str(g),)) if g else _NOTHING
    return frozenset(str(snils) for snils in (g, e) if snils)


_NOBODY: dict[str, object] = {}
_NOTHING: frozenset[str] = frozenset()
