"""A read-only view of a transaction that runs each distinct statement once."""

import re
from collections.abc import Iterator, Sequence
from copy import copy
from itertools import tee
from typing import Any, cast

from medmost.store.transaction import Rows, Transaction

_ROW_LOCK = re.compile(r"(?<=/\*\+)([^*]*?)FOR UPDATE(?= \*/)")


def sharing_reads(tx: Transaction) -> Transaction:
    """Wrap a transaction for computations that read the same data, while nothing is written.

    The view locks no rows, even in a write transaction.
    """
    return cast("Transaction", _SharedReads(tx))


class _SharedReads:
    def __init__(self, tx: Transaction) -> None:
        self._tx = tx
        self._results: dict[tuple[str, str], Iterator[Any]] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._tx, name)

    def execute(self, query: str, values: Sequence[Any] = (), /) -> _Replay:
        key = (query, repr(values))
        if key not in self._results:
            (self._results[key],) = tee(_on_demand(self._tx.execute(_ROW_LOCK.sub(r"\1", query), values)), 1)
        return _Replay(copy(self._results[key]))


def _on_demand(rows: Rows) -> Iterator[Any]:
    """Fetch nothing before the first row is needed, so that deferred queries still share a round trip."""
    yield from rows


class _Replay:
    def __init__(self, rows: Iterator[Any]) -> None:
        self._rows = rows

    def fetchone(self) -> Any:
        return next(self._rows, None)

    def fetchall(self) -> list[Any]:
        return list(self._rows)

    def __iter__(self) -> Iterator[Any]:
        return self._rows
