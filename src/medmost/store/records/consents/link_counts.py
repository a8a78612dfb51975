"""The stored number of linked citizens, whose link is active and not suspended.

Every change of a link holds the exclusive lock, so the one row adds no waiting. After an upgrade, the number
covers only the links up to a position, until `count_next_batch` has reached the last one.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final, Literal

from medmost.store import settings
from medmost.store.history import monthly_counts
from medmost.store.history.monthly_counts import Figure, Key
from medmost.store.transaction import Transaction, query_in

BATCH_SIZE: Final = 5000
POSITION_SETTING: Final = "links.counted_up_to"
_NUMBER_SETTING: Final = "links.linked"
_IS_ACTIVE: Final = "state || '' = 'active'"  # the concatenation prevents a scan of a partial index
_IS_LINKED: Final = f"{_IS_ACTIVE} AND suspension = ''"
_IS_COUNTED: Final = (
    f"id <= COALESCE((SELECT CAST(value AS BIGINT) FROM setting WHERE name = '{POSITION_SETTING}'), id)"
)
Column = Literal["id", "policy_index"]


def linked_citizens(tx: Transaction) -> int | None:
    """Return the number of linked citizens, or None until they have been counted after an upgrade."""
    stored = settings.by_names(tx, [_NUMBER_SETTING, POSITION_SETTING])
    return None if POSITION_SETTING in stored else int(stored.get(_NUMBER_SETTING, 0))


def _adjustment(sign: Literal["+", "-"], condition: str) -> str:
    """Return a statement that adds or subtracts the linked citizens among the selected links."""
    return (
        f"INSERT INTO setting (name, value) SELECT '{_NUMBER_SETTING}', CAST({sign}COUNT(*) AS VARCHAR) "
        f"FROM link WHERE {_IS_LINKED} AND {condition} ON CONFLICT (name) DO UPDATE SET value = "
        "CAST(CAST(setting.value AS BIGINT) + CAST(excluded.value AS BIGINT) AS VARCHAR)"
    )


def add_new(tx: Transaction, ids: Iterable[int], at: float) -> None:
    """Count the active links that have just been inserted."""
    new = sorted(ids)
    query_in(tx, _adjustment("+", f"{_IS_COUNTED} AND id IN (?…)"), (), new)
    monthly_counts.add(tx, at, {Key(Figure.NEW_LINKS): len(new)})


@contextmanager
def changing(tx: Transaction, column: Column, values: Iterable[int] | Iterable[bytes]) -> Iterator[None]:
    """Keep the number correct while the block updates or deletes the selected links."""
    condition = f"{_IS_COUNTED} AND {column} IN (?…)"
    selected = list(values)
    query_in(tx, _adjustment("-", condition), (), selected)
    yield
    query_in(tx, _adjustment("+", condition), (), selected)


def add_withdrawals(
    tx: Transaction, column: Column, values: Iterable[int] | Iterable[bytes], at: float
) -> None:
    """Count the selected links as withdrawn before they are changed, unless they have already ended."""
    query = f"SELECT COUNT(*) FROM link WHERE {_IS_ACTIVE} AND suspension != 'withdrawn' AND {column} IN (?…)"
    count = sum(row[0] for row in query_in(tx, query, (), list(values)))
    monthly_counts.add(tx, at, {Key(Figure.WITHDRAWALS): count})


def count_next_batch(tx: Transaction) -> bool:
    """Count a batch of the links that an earlier release has stored, and return whether more remain."""
    # The update locks the position, so that two processes cannot count the same batch.
    query = "UPDATE setting SET value = value WHERE name = ? RETURNING value"
    if (position := tx.execute(query, (POSITION_SETTING,)).fetchone()) is None:
        return False
    after = int(position[0])
    query = "SELECT MAX(id) FROM (SELECT id FROM link WHERE id > ? ORDER BY id LIMIT ?) AS batch"
    (last,) = tx.execute(query, (after, BATCH_SIZE)).fetchone()
    if last is None:
        settings.delete(tx, POSITION_SETTING)
        return False
    tx.execute(_adjustment("+", "id > ? AND id <= ?"), (after, last))
    settings.set_setting(tx, POSITION_SETTING, str(last))
    return True
