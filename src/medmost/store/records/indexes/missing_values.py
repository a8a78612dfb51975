"""The values that known records have lost, and what decides about each (rule: missing-is-suspected)."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Side
from medmost.domain.states import ABSENT, Missing
from medmost.store.rows import put
from medmost.store.transaction import Transaction, query_in

BATCH_SIZE: Final = 500
_OF_FIELD: Final = "side = ? AND kind = ? AND field = ? AND status IN (?…)"
_OF_PAIRS: Final = f"side = ? AND field = ? AND status IN ({','.join('?' * len(ABSENT))}) AND pair IN (?…)"


class MissingValue(NamedTuple):
    pair: int
    path: str  # it can name a member of the field's rows
    status: str
    is_unedited: int  # 1 if the record lost the value without a new version
    due_at: float = 0.0  # the earliest time of the next read
    edit: int = 0  # see `LostValue.edit`


def _values(key: FieldKey) -> tuple[str, str, str]:
    return key.side.value, key.kind, key.field


def save(tx: Transaction, key: FieldKey, value: MissingValue) -> None:
    columns = dict(zip(key._fields, _values(key), strict=True))
    put(tx, "missing_value", "pair, side, field", **columns, **value._asdict())


def delete(tx: Transaction, pair: int, side: Side, field: str) -> None:
    tx.execute(
        "DELETE FROM missing_value WHERE pair = ? AND side = ? AND field = ?", (pair, side.value, field)
    )


def delete_unannounced(tx: Transaction, key: FieldKey) -> None:
    """Forget the losses of a held field that came without a new version. Their pairs have the values."""
    query = f"DELETE FROM missing_value WHERE edit != 0 AND {_OF_FIELD}"
    query_in(tx, query, _values(key), [str(Missing.HELD), str(Missing.MAY_BE_BACK)])


def fields(tx: Transaction, side: Side, statuses: Sequence[Missing]) -> dict[FieldKey, str]:
    """Return the fields that have values in these statuses, each with one of the missing paths."""
    query = "SELECT kind, field, MAX(path) FROM missing_value WHERE side = ? AND status IN (?…) GROUP BY 1, 2"
    rows = query_in(tx, query, (side.value,), [*map(str, statuses)])
    return {FieldKey(side, kind, field): path for kind, field, path in sorted(rows)}


def of_field(tx: Transaction, key: FieldKey, statuses: Sequence[Missing]) -> list[MissingValue]:
    """Return the first batch of a field's values in these statuses."""
    columns = ", ".join(MissingValue._fields)
    query = f"SELECT {columns} FROM missing_value WHERE {_OF_FIELD} ORDER BY pair LIMIT {BATCH_SIZE}"
    return [MissingValue(*row) for row in query_in(tx, query, _values(key), [*map(str, statuses)])]


def refs(tx: Transaction, key: FieldKey) -> list[str]:
    """Return the IDs of the first existing records that have lost a field."""
    return list(refs_by_pair(tx, key).values())


def refs_by_pair(tx: Transaction, key: FieldKey) -> dict[int, str]:
    """Return the IDs of `refs` by the ID of their pair."""
    at = key.side.value[0]
    query = (
        f"SELECT id, {at}_ref FROM missing_value AS lost CROSS JOIN pair WHERE pair.id = lost.pair "
        f"AND side = ? AND lost.kind = ? AND field = ? AND {at}_presence = 'here' "
        f"ORDER BY lost.pair LIMIT {BATCH_SIZE}"
    )
    return dict(tx.execute(query, _values(key)).fetchall())


def advance(tx: Transaction, key: FieldKey, old: Sequence[Missing], new: Missing) -> None:
    """Change the status of a field's values."""
    query = f"UPDATE missing_value SET status = ? WHERE {_OF_FIELD}"
    query_in(tx, query, (str(new), *_values(key)), [*map(str, old)])


def clear(tx: Transaction, key: FieldKey, pairs: Sequence[int]) -> None:
    """Accept the suspected losses of these pairs."""
    query = f"UPDATE missing_value SET status = ? WHERE {_OF_PAIRS}"
    query_in(tx, query, (str(Missing.CLEARED), key.side.value, key.field, *map(str, ABSENT)), pairs)


def postpone_pairs(tx: Transaction, key: FieldKey, pairs: Sequence[int], due_at: float) -> None:
    """Delay the next probe for the suspected losses of these pairs."""
    query = f"UPDATE missing_value SET due_at = ? WHERE {_OF_PAIRS}"
    query_in(tx, query, (due_at, key.side.value, key.field, *map(str, ABSENT)), pairs)


def postpone(tx: Transaction, key: FieldKey, statuses: Sequence[Missing], due_at: float) -> None:
    query_in(
        tx,
        f"UPDATE missing_value SET due_at = ? WHERE {_OF_FIELD}",
        (due_at, *_values(key)),
        [*map(str, statuses)],
    )
