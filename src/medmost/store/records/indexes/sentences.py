"""An index of the results that only a sentence withholds, and the sentences that a clinic repeats.

A sentence is identified by a keyed hash of its clinic and its text. The text is not stored.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from medmost.store.transaction import Transaction, query_in

UNDECIDED: Final = (
    "repeated_sentence WHERE confirmed_at IS NULL AND (SELECT MAX(pair) FROM result_sentence "
    "WHERE result_sentence.sentence = repeated_sentence.sentence AND has_values = 1) IS NOT NULL"
)
"""The repeated sentences that are neither confirmed nor listed. A listed one withholds no stored result."""


class Entry(NamedTuple):
    """One sentence of a result. `added_at` is cleared after the sentence has been counted."""

    sentence: str
    has_values: int
    keeps_copy: int
    added_at: float | None


def entries(tx: Transaction, pair: int) -> dict[str, Entry]:
    query = "SELECT sentence, has_values, keeps_copy, added_at FROM result_sentence WHERE pair = ?"
    return {row[0]: Entry(*row) for row in tx.execute(query, (pair,))}


def replace_entries(tx: Transaction, pair: int, new: Iterable[Entry]) -> None:
    tx.execute("DELETE FROM result_sentence WHERE pair = ?", (pair,))
    tx.executemany(
        "INSERT INTO result_sentence (pair, sentence, has_values, keeps_copy, added_at) VALUES (?,?,?,?,?)",
        [(pair, *entry) for entry in new],
    )


def confirmations(tx: Transaction, sentences: Collection[str]) -> dict[str, bool]:
    """Return the repeated ones of these sentences, each with whether an operator has confirmed it."""
    query = "SELECT sentence, confirmed_at FROM repeated_sentence WHERE sentence IN (?…)"
    return {sentence: at is not None for sentence, at in query_in(tx, query, (), sorted(sentences))}


def undecided(tx: Transaction) -> set[str]:
    return {row[0] for row in tx.execute(f"SELECT sentence FROM {UNDECIDED}")}


def add_repeated(tx: Transaction, sentence: str, now: float) -> None:
    query = "INSERT INTO repeated_sentence (sentence, found_at) VALUES (?,?) ON CONFLICT DO NOTHING"
    tx.execute(query, (sentence, now))


def confirm(tx: Transaction, sentence: str, now: float) -> None:
    tx.execute("UPDATE repeated_sentence SET confirmed_at = ? WHERE sentence = ?", (now, sentence))


def uncounted(tx: Transaction) -> list[tuple[str, float, float]]:
    """Return the sentences with new entries, each with the times of the first and the last of them."""
    query = (
        "SELECT sentence, MIN(added_at), MAX(added_at) FROM result_sentence WHERE added_at IS NOT NULL "
        "GROUP BY sentence ORDER BY sentence"
    )
    return [(sentence, first, last) for sentence, first, last in tx.execute(query)]


def mark_counted(tx: Transaction, sentence: str, until: float, limit: int) -> list[int]:
    """Mark a page of the entries that were added until a time, and return their pairs."""
    query = f"SELECT pair FROM result_sentence WHERE sentence = ? AND added_at <= ? LIMIT {limit:d}"
    ids = sorted(row[0] for row in tx.execute(query, (sentence, until)))
    query = "UPDATE result_sentence SET added_at = NULL WHERE sentence = ? AND pair IN (?…)"
    query_in(tx, query, (sentence,), ids)
    return ids


def newest_pairs(tx: Transaction, sentence: str, limit: int) -> list[int]:
    """Return the last results whose stored values have a sentence, the newest first."""
    query = "SELECT pair FROM result_sentence WHERE sentence = ? AND has_values = 1 ORDER BY pair DESC"
    return [row[0] for row in tx.execute(f"{query} LIMIT {limit:d}", (sentence,))]


def confirmed_with_copies(tx: Transaction) -> list[str]:
    query = (
        "SELECT sentence FROM repeated_sentence WHERE confirmed_at IS NOT NULL AND (SELECT MIN(pair) "
        "FROM result_sentence WHERE result_sentence.sentence = repeated_sentence.sentence "
        "AND keeps_copy = 1) IS NOT NULL"
    )
    return [row[0] for row in tx.execute(query)]


def take_copies(tx: Transaction, sentence: str, limit: int) -> list[int]:
    """Return a page of the results whose copies have stayed. The caller must plan them again."""
    query = f"SELECT pair FROM result_sentence WHERE sentence = ? AND keeps_copy = 1 LIMIT {limit:d}"
    ids = sorted(row[0] for row in tx.execute(query, (sentence,)))
    query = "UPDATE result_sentence SET keeps_copy = 0 WHERE sentence = ? AND pair IN (?…)"
    query_in(tx, query, (sentence,), ids)
    return ids
