"""Double-entry comparisons, their verdicts, and the counters that the promotion gate evaluates.

The counters are updated in the same transaction as the comparison. A caller that updates a comparison must
pass its previous state, so that its previous contribution can be subtracted.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any, Final

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Side
from medmost.domain.rollout.criteria import ComparisonVerdict
from medmost.domain.values.moscow_time import MOSCOW
from medmost.store.transaction import Transaction, query_in

WAITING: Final = "waiting"
"""The comparison is waiting for the second entry, until `due_at`."""
ASKED: Final = "asked"
"""Shadow mode: the record is in a daily sample and awaits review. It is counted only after the review."""
VOID: Final = "void"
"""There is nothing to compare: the entry was undone, no second one is expected or the values are deleted."""


class EntryComparison(msgspec.Struct, frozen=True, kw_only=True):
    """The comparison of a record that was entered in one system with its counterpart in the other.

    Attributes:
        verdict: A `domain.rollout.ComparisonVerdict` value, or one of the constants above.
        fields: The fields that have a value in at least one system.
        lag: The number of seconds between the entry and its ingestion.
        mended_at: The time at which the difference between the two records was resolved.
    """

    id: int = 0
    kind: str
    round: int
    pair: int
    source: Side
    operation: str
    verdict: str = WAITING
    fields: tuple[str, ...] = ()
    differing: tuple[str, ...] = ()
    organization: str = ""
    patient_index: bytes | None = None
    opened_at: float
    lag: float | None = None
    due_at: float
    answered: bool = False
    closed_at: float | None = None
    judged_at: float | None = None
    judged_by: str = ""
    mended_at: float | None = None

    @property
    def target(self) -> Side:
        """The system that medmost would have written to."""
        return self.source.other

    @property
    def counted_fields(self) -> tuple[str, ...]:
        """The fields whose counters include this comparison. A missing record has none."""
        return () if "*" in self.differing else tuple(dict.fromkeys((*self.fields, *self.differing)))

    @property
    def direction(self) -> str:
        """The operation and direction, such as ``create g->e``, by which the gate measures coverage."""
        return f"{self.operation} {self.source[0]}->{self.target[0]}"


class ComparedValues(msgspec.Struct, kw_only=True):
    """The canonical values of the fields that differ. They are personal data and are encrypted at rest."""

    expected: dict[str, Any] = {}  # the values that medmost would have written to `target`
    shown: dict[str, Any] = {}  # the values that a user entered there
    partner: int | None = None  # pair ID of the second entry, if it has a different key
    reason: str = ""


_FIELD_NAMES: Final = EntryComparison.__struct_fields__
_COLUMNS: Final = ", ".join(_FIELD_NAMES)
# The concatenation makes SQLite use the index on the pair, not the one on the verdict.
_AWAITS_REVIEW: Final = "verdict || '' IN ('undecided', 'asked')"
_PLACEHOLDERS: Final = ", ".join("?" * (len(_FIELD_NAMES) - 1))
_INSERT: Final = (
    f"INSERT INTO comparison ({', '.join(_FIELD_NAMES[1:])}) VALUES ({_PLACEHOLDERS}) RETURNING id"
)
_UPDATE: Final = f"UPDATE comparison SET {', '.join(f'{name} = ?' for name in _FIELD_NAMES[1:])} WHERE id = ?"


def _from_row(row: Sequence[Any]) -> EntryComparison:
    columns = dict(zip(_FIELD_NAMES, row, strict=True))
    columns |= {"fields": tuple(columns["fields"].split()), "differing": tuple(columns["differing"].split())}
    columns |= {"source": Side(columns["source"]), "answered": bool(columns["answered"])}
    return EntryComparison(**columns)


# ---------------------------------------------------------------- writing
def save(tx: Transaction, comparison: EntryComparison, was: EntryComparison | None = None) -> EntryComparison:
    """Insert or update a comparison, adjust the counters, and return the comparison with its ID.

    `was` is the previous state of the comparison, whose contribution is subtracted from the counters.
    """
    row = msgspec.structs.asdict(comparison) | {
        "fields": " ".join(comparison.fields),
        "differing": " ".join(comparison.differing),
        "answered": int(comparison.answered),
        "source": comparison.source.value,
    }
    values = [row[name] for name in _FIELD_NAMES[1:]]
    if comparison.id:
        tx.execute(_UPDATE, (*values, comparison.id))
    else:
        comparison = msgspec.structs.replace(comparison, id=int(tx.execute(_INSERT, values).fetchone()[0]))
    if was is None or (was.verdict, was.differing, was.fields) != (
        comparison.verdict,
        comparison.differing,
        comparison.fields,
    ):
        _update_counters(tx, [*(_counter_deltas(was, -1) if was else ()), *_counter_deltas(comparison, 1)])
    return comparison


def store_values(
    tx: Transaction, cipher: Cipher, comparison: EntryComparison, values: ComparedValues | None
) -> None:
    """Encrypt and store the differing values, bound to the row and the patient. None deletes them."""
    body = values and cipher.encrypt(
        "comparison", comparison.id, comparison.patient_index, msgspec.msgpack.encode(values)
    )
    tx.execute("UPDATE comparison SET body = ? WHERE id = ?", (body, comparison.id))


def values_of(tx: Transaction, cipher: Cipher, comparison: EntryComparison) -> ComparedValues:
    """Return the differing values. The result is empty if nothing differs or the values were purged."""
    row = tx.execute("SELECT body FROM comparison WHERE id = ?", (comparison.id,)).fetchone()
    if row is None or row[0] is None:
        return ComparedValues()
    return msgspec.msgpack.decode(
        cipher.decrypt("comparison", comparison.id, comparison.patient_index, row[0]), type=ComparedValues
    )


def delete_values(tx: Transaction, patients: Iterable[bytes], at: float | None = None) -> None:
    """Delete the values of patients whose consent has ended, and void their comparisons without a verdict."""
    for patient in sorted(patients):
        _discard(tx, "patient_index = ?", patient, at)


def delete_values_of_pair(tx: Transaction, pair: int, at: float | None = None) -> None:
    """Delete the values of a pair's comparisons, and void those that needed them for a review."""
    _discard(tx, "pair = ? AND body IS NOT NULL", pair, at)


def void_emptied(tx: Transaction, pairs: Sequence[int], at: float) -> None:
    """Void the comparisons of these pairs that await a review although their values were deleted."""
    query = f"SELECT id FROM comparison WHERE body IS NULL AND {_AWAITS_REVIEW} AND pair IN (?…)"
    for (id_,) in list(query_in(tx, query, (), pairs)):
        _discard(tx, "id = ?", id_, at)


def _discard(tx: Transaction, condition: str, value: object, at: float | None) -> None:
    """Delete the values of the matching comparisons. A verdict that has been given still counts."""
    rows = tx.execute(f"SELECT {_COLUMNS} FROM comparison WHERE {condition}", (value,)).fetchall()
    for comparison in map(_from_row, rows):
        if comparison.verdict in (WAITING, ASKED, ComparisonVerdict.UNDECIDED):
            closed_at = comparison.closed_at or at or comparison.opened_at
            save(tx, msgspec.structs.replace(comparison, verdict=VOID, closed_at=closed_at), comparison)
    if rows:
        tx.execute(f"UPDATE comparison SET body = NULL WHERE {condition}", (value,))


def void_pending(tx: Transaction, kind: str, first_round: int, at: float) -> None:
    """Close the comparisons that await a second entry or a sample review. No counter includes them yet."""
    tx.execute(
        "UPDATE comparison SET verdict = ?, closed_at = ?, body = NULL "
        "WHERE kind = ? AND round >= ? AND verdict IN (?, ?)",
        (VOID, at, kind, first_round, WAITING, ASKED),
    )


# ---------------------------------------------------------------- queries
def by_id(tx: Transaction, id_: int) -> EntryComparison | None:
    row = tx.execute(f"SELECT {_COLUMNS} FROM comparison WHERE id = ?", (id_,)).fetchone()
    return _from_row(row) if row else None


def unresolved_for_pair(tx: Transaction, pair: int) -> list[EntryComparison]:
    """Return a pair's comparisons that a later entry may still complete or resolve, oldest first."""
    query = (
        f"SELECT {_COLUMNS} FROM comparison WHERE pair = ? AND mended_at IS NULL "
        "AND verdict NOT IN ('equal', 'void', 'both-fine') ORDER BY id"
    )
    return [_from_row(row) for row in tx.execute(query, (pair,)).fetchall()]


def of_pairs(tx: Transaction, pairs: Sequence[int]) -> list[EntryComparison]:
    query = f"SELECT {_COLUMNS} FROM comparison WHERE pair IN (?…)"
    return [_from_row(row) for row in query_in(tx, query, (), pairs)]


def pairs_after(tx: Transaction, after: int, limit: int) -> list[int]:
    """Return the next IDs of pairs that have a comparison."""
    query = "SELECT DISTINCT pair FROM comparison WHERE pair > ? ORDER BY pair LIMIT ?"
    return [pair for (pair,) in tx.execute(query, (after, limit))]


def awaits_review(tx: Transaction, pair: int) -> bool:
    query = f"SELECT 1 FROM comparison WHERE pair = ? AND {_AWAITS_REVIEW} LIMIT 1"
    return tx.execute(query, (pair,)).fetchone() is not None


def due(tx: Transaction, at: float, limit: int = 500) -> list[EntryComparison]:
    """Return the waiting comparisons whose deadline for the second entry has passed."""
    query = f"SELECT {_COLUMNS} FROM comparison WHERE verdict = 'waiting' AND due_at <= ? ORDER BY id LIMIT ?"
    return [_from_row(row) for row in tx.execute(query, (at, limit)).fetchall()]


def without_counterpart(tx: Transaction, kind: str, source: Side, limit: int = 200) -> list[EntryComparison]:
    """Return comparisons of records created in `source` without a known counterpart, newest first."""
    query = (
        f"SELECT {_COLUMNS} FROM comparison WHERE kind = ? AND source = ? "
        "AND operation = 'create' AND answered = 0 "
        "AND verdict IN ('waiting', 'undecided') ORDER BY id DESC LIMIT ?"
    )
    return [_from_row(row) for row in tx.execute(query, (kind, source.value, limit)).fetchall()]


def overdue_entries(tx: Transaction, kind: str, round_: int) -> list[EntryComparison]:
    """Return the comparisons that await a review only because staff have not made the second entry."""
    query = (
        f"SELECT {_COLUMNS} FROM comparison WHERE verdict = 'undecided' AND kind = ? AND round = ? "
        "AND answered = 0"
    )
    return [_from_row(row) for row in tx.execute(query, (kind, round_))]


def unentered_pairs(tx: Transaction, kind: str, source: Side, organization: str) -> set[int]:
    """Return the pairs that are behind, with an entry in `source` that is neither matched nor reviewed.

    A void create may have been mistaken for a mistyped second entry, so it is included until that review.
    An empty `organization` selects all organizations.
    """
    query = (
        "SELECT pair.id FROM comparison JOIN pair ON pair.id = comparison.pair "
        "WHERE verdict IN ('waiting', 'undecided', 'void') AND comparison.kind = ? AND source = ? "
        "AND ? IN ('', organization) AND pair.state = 'behind' "
        "AND (verdict != 'void' OR 'never' IN (g_presence, e_presence) AND comparison.patient_index IN ("
        "SELECT patient_index FROM comparison AS typo "
        "WHERE typo.verdict = 'undecided' AND typo.operation = 'create' AND typo.answered = 1))"
    )
    return {pair for (pair,) in tx.execute(query, (kind, source.value, organization))}


def page(
    tx: Transaction,
    verdicts: Sequence[str],
    kinds: Sequence[str],
    *,
    organization: str = "",
    unmended: bool = False,
    after: int = 0,
    limit: int = 50,
) -> list[EntryComparison]:
    """Return comparisons with one of `verdicts` and an ID greater than `after`, oldest first.

    An empty `organization` selects all organizations.
    """
    query = (
        f"SELECT {_COLUMNS} FROM comparison WHERE verdict IN ({_in_list(verdicts)}) "
        f"AND kind IN ({_in_list(kinds)}) "
        f"AND ? IN ('', organization) AND id > ? {'AND mended_at IS NULL ' if unmended else ''}ORDER BY id "
        "LIMIT ?"
    )
    return [
        _from_row(row)
        for row in tx.execute(query, (*verdicts, *kinds, organization, after, limit)).fetchall()
    ]


def count(
    tx: Transaction, verdicts: Sequence[str], organization: str = "", *, except_kinds: Sequence[str] = ()
) -> int:
    """Return the number of comparisons with one of `verdicts`, optionally filtered by `organization`."""
    condition, values = ("AND organization = ?", [organization]) if organization else ("", [])
    if except_kinds:
        condition += f" AND kind NOT IN ({_in_list(except_kinds)})"
    query = f"SELECT COUNT(*) FROM comparison WHERE verdict IN ({_in_list(verdicts)}) {condition}"
    return int(tx.execute(query, [*verdicts, *values, *except_kinds]).fetchone()[0])


def count_by_verdict(
    tx: Transaction, kinds: Sequence[str], organization: str = ""
) -> dict[str, dict[str, int]]:
    """Return the all-time number of comparisons, by kind and then by verdict."""
    query = (
        f"SELECT kind, verdict, COUNT(*) FROM comparison WHERE kind IN ({_in_list(kinds)}) "
        "AND ? IN ('', organization) GROUP BY kind, verdict"
    )
    counts: dict[str, dict[str, int]] = {}
    for kind, verdict, number in tx.execute(query, (*kinds, organization)).fetchall():
        counts.setdefault(kind, {})[verdict] = number
    return counts


def _in_list(values: Sequence[str]) -> str:
    """Return the placeholders for an ``IN`` list of `values`."""
    return ",".join("?" * len(values))


# ---------------------------------------------------------------- counters
MAX_ROUND: Final = 2**31 - 1
COUNTS: Final = ("compared", "undecided", "medmost", "gosuslugi", "emias", "both_fine")
_ADD_COUNTS: Final = (
    f"INSERT INTO entry_count (kind, round, day, operation, organization, field, {', '.join(COUNTS)}) "
    "VALUES (?,?,?,?,?,?,?,?,?,?,?,?) ON CONFLICT (kind, round, day, operation, organization, "
    "field) DO UPDATE SET " + ", ".join(f"{name} = entry_count.{name} + excluded.{name}" for name in COUNTS)
)


def _counter_deltas(comparison: EntryComparison, sign: int) -> list[tuple[Any, ...]]:
    """Return the counter rows that a comparison contributes, multiplied by `sign`.

    There is one row for the record, with its organization, and one row for each field, without it.
    """
    if comparison.verdict not in tuple(ComparisonVerdict) or comparison.closed_at is None:
        return []
    day = f"{datetime.fromtimestamp(comparison.closed_at, MOSCOW):%Y-%m-%d}"

    def row(organization: str, field: str, *, wrong: bool) -> tuple[Any, ...]:
        column = comparison.verdict.replace("-", "_") if wrong else ""
        counts = (sign, *(sign * (column == name) for name in COUNTS[1:]))
        return (comparison.kind, comparison.round, day, comparison.direction, organization, field, *counts)

    return [
        row(comparison.organization, "", wrong=True),
        *(row("", name, wrong=name in comparison.differing) for name in comparison.counted_fields),
    ]


def _update_counters(tx: Transaction, rows: list[tuple[Any, ...]]) -> None:
    tx.executemany(_ADD_COUNTS, sorted(rows))  # a fixed order prevents row lock deadlocks


def sum_counters(
    tx: Transaction, kinds: Sequence[str], by: Sequence[str], *, round_: int | None = None, since: str = ""
) -> list[dict[str, Any]]:
    """Return the sums of the counters, grouped by kind, round, day, operation, organization or field.

    `since` is the first day to include, in Moscow time. Field counters and record counters are never mixed:
    the result contains field counters if `by` includes ``field``, and record counters otherwise.
    """
    condition = "field != ''" if "field" in by else "field = ''"
    sums = ", ".join(f"CAST(SUM({name}) AS BIGINT)" for name in COUNTS)
    query = (
        f"SELECT {', '.join(by)}, {sums} FROM entry_count WHERE {condition} AND kind IN ({_in_list(kinds)}) "
        f"AND round >= ? AND round <= ? AND day >= ? GROUP BY {', '.join(by)} ORDER BY {', '.join(by)}"
    )
    rounds = (0, MAX_ROUND) if round_ is None else (round_, round_)
    rows = tx.execute(query, (*kinds, *rounds, since)).fetchall()
    return [dict(zip((*by, *COUNTS), row, strict=True)) for row in rows]


def patients(tx: Transaction, kind: str, round_: int) -> int:
    """Return the number of distinct patients in the compared records.

    A record without a patient counts as one patient.
    """
    query = (
        "SELECT COUNT(DISTINCT patient_index), SUM(CASE WHEN patient_index IS NULL THEN 1 ELSE 0 END) "
        "FROM comparison WHERE kind = ? AND round = ? AND closed_at IS NOT NULL AND verdict != 'void'"
    )
    distinct, without_patient = tx.execute(query, (kind, round_)).fetchone()
    return int(distinct or 0) + int(without_patient or 0)


def lag(tx: Transaction, kind: str, round_: int, share: float) -> float | None:
    """Return the `share` quantile of the ingestion lag in seconds, or None if there are no entries."""
    where = "FROM comparison WHERE kind = ? AND round = ? AND lag IS NOT NULL"
    total = int(tx.execute(f"SELECT COUNT(*) {where}", (kind, round_)).fetchone()[0])
    if not total:
        return None
    offset = min(int(share * total), total - 1)
    row = tx.execute(f"SELECT lag {where} ORDER BY lag LIMIT 1 OFFSET ?", (kind, round_, offset)).fetchone()
    return float(row[0])


def since(tx: Transaction, kind: str, round_: int, at: float) -> tuple[int, int]:
    """Return the number of equal or reviewed comparisons closed after `at`, and medmost's errors in them."""
    query = (
        "SELECT COUNT(*), SUM(CASE WHEN verdict = 'medmost' THEN 1 ELSE 0 END) FROM comparison "
        "WHERE kind = ? AND round = ? AND closed_at > ? "
        "AND verdict IN ('equal', 'medmost', 'gosuslugi', 'emias', 'both-fine')"
    )
    total, errors = tx.execute(query, (kind, round_, at)).fetchone()
    return int(total), int(errors or 0)


def explained(tx: Transaction, pairs: Sequence[int]) -> set[int]:
    """Return the pairs with a known difference: the comparison is pending or was attributed to a user."""
    explained_pairs: set[int] = set()
    for start in range(0, len(pairs), 500):
        chunk = pairs[start : start + 500]
        query = (
            f"SELECT DISTINCT pair FROM comparison WHERE pair IN ({','.join('?' * len(chunk))}) "
            "AND mended_at IS NULL AND verdict IN ('waiting', 'gosuslugi', 'emias', 'both-fine')"
        )
        explained_pairs.update(row[0] for row in tx.execute(query, chunk).fetchall())
    return explained_pairs
