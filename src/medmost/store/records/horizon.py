"""The age of pairs, and the pruning of those that have passed the history horizon of their kind.

Pruning deletes only local rows. For a pair that had a record in both systems, the two IDs remain in
`counterparts`, so that a later change still reaches the copy.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from medmost.domain.record import Side
from medmost.domain.states import PairState, Presence
from medmost.store import settings
from medmost.store.records import counterparts, pairs
from medmost.store.transaction import Transaction, query_in

BATCH_SIZE: Final = 500
RETRY_DAYS: Final = 7
"""The number of days until a pair that could not be pruned is checked again."""
IDLE_STATES: Final = (
    PairState.IN_SYNC,
    PairState.NO_CONSENT,
    PairState.FOREIGN,
    PairState.WITHHELD,
    PairState.CLOSED,
)
"""The states in which a pair waits for neither a delivery nor an operator."""
_NEVER_READ: Final = (Presence.HERE, -1)
"""The presence and version of a record that still awaits its first read."""
_DEPENDENT_TABLES: Final = ("delivery", "conflict", "document", "citizen_report")
"""Tables whose rows keep a pair. They have their own retention, and an erasure finds them by the pair."""


def save_days(tx: Transaction, kind: str, days: Mapping[int, int]) -> None:
    """Store the day of each pair, by pair ID. The later day wins, because the two records may disagree."""
    tx.executemany(
        "INSERT INTO pair_day (pair, kind, day) VALUES (?,?,?) "
        "ON CONFLICT (pair) DO UPDATE SET day = excluded.day WHERE excluded.day > pair_day.day",
        [(pair, kind, day) for pair, day in sorted(days.items())],
    )


def prune(tx: Transaction, kind: str, first_day: int, *, keep_gosuslugi: bool = False) -> int:
    """Prune or postpone one batch of pairs from before `first_day`, and return the size of the batch.

    Pass `keep_gosuslugi` to retain the pairs that have a Gosuslugi record, if it could not be read again.
    """
    query = "SELECT pair FROM pair_day WHERE kind = ? AND day < ? ORDER BY day LIMIT ?"
    ids = sorted(pair for (pair,) in tx.execute(query, (kind, first_day, BATCH_SIZE)))
    if not ids:
        return 0
    query = (
        "SELECT id, state, g_presence, g_version, e_presence, e_version FROM pair "
        "WHERE id IN (?…) /*+ ORDER BY id FOR UPDATE */"
    )
    rows = list(query_in(tx, query, (), ids))
    retained = {row[0] for row in rows if row[1] not in IDLE_STATES}
    retained |= {row[0] for row in rows if keep_gosuslugi and row[2] == Presence.HERE}
    retained |= {row[0] for row in rows if _NEVER_READ in (tuple(row[2:4]), tuple(row[4:6]))}
    retained |= _selected(tx, "SELECT pair FROM pair_day WHERE day >= ? AND pair IN (?…)", ids, first_day)
    for table in _DEPENDENT_TABLES:
        retained |= _selected(tx, f"SELECT pair FROM {table} WHERE pair IN (?…)", ids)
    save_days(tx, kind, dict.fromkeys(retained, first_day + RETRY_DAYS - 1))
    rows = [row for row in rows if row[0] not in retained]
    counterparts.save(tx, counterparts.of_pairs(tx, [row[0] for row in rows]))
    for side, column in ((Side.EMIAS, 4), (Side.GOSUSLUGI, 2)):
        if any(row[column] == Presence.HERE for row in rows):
            mark_incomplete(tx, kind, side)
    pruned = [id_ for id_ in ids if id_ not in retained]
    query_in(tx, "DELETE FROM former_key WHERE pair IN (?…)", (), pruned)
    query_in(tx, "UPDATE comparison SET body = NULL, patient_index = NULL WHERE pair IN (?…)", (), pruned)
    pairs.delete(tx, pruned)
    return len(ids)


def _selected(tx: Transaction, query: str, ids: Sequence[int], *values: int) -> set[int]:
    return {pair for (pair,) in query_in(tx, query, values, ids)}


def is_incomplete(tx: Transaction, kind: str, side: Side) -> bool:
    """Return whether a system has records of this kind that have no pair because of the horizon."""
    return bool(settings.setting(tx, _incomplete_setting(kind, side)))


def mark_incomplete(tx: Transaction, kind: str, side: Side, *, incomplete: bool = True) -> None:
    if is_incomplete(tx, kind, side) != incomplete:
        settings.set_setting(tx, _incomplete_setting(kind, side), "1" if incomplete else "")


def _incomplete_setting(kind: str, side: Side) -> str:
    return f"horizon.incomplete.{side.value}.{kind}"
