"""Statements of the house as PostgreSQL takes them.

One text serves both engines; what differs is put right here.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import islice
from typing import TYPE_CHECKING, Any

from medmost.store.backends.postgresql_arrays import packed
from medmost.store.transaction import Rows

if TYPE_CHECKING:
    import psycopg

_HINT = re.compile(r"/\*\+(.*?)\*/", re.DOTALL)
_ROWID = re.compile(r"\browid\b")


@lru_cache(4096)
def in_postgresql(query: str, writing: bool) -> str:
    """``?`` becomes ``%s`` and a row's place gets its other name;
    what stands in ``/*+ … */`` is for row locks.

    SQLite takes those for remarks, and a look that only reads locks nothing.
    """
    if writing:
        query = _HINT.sub(r"\1", query)
    return _ROWID.sub("ctid", query).replace("%", "%%").replace("?", "%s")


_LIST = re.compile(r"(?<!NOT )IN \((\?(?:,\?)*)\)")


@lru_cache(4096)
def in_arrays(query: str) -> tuple[str, tuple[tuple[int, int], ...]]:
    """Lists of marks become one array each, so that a query is the same text however long they are.

    Also tells where each list stood among the values, and how long it was.
    """
    parts, groups, at, marks = [], [], 0, 0
    for found in _LIST.finditer(query):
        before, number = query[at : found.start()], found[1].count("?")
        marks += before.count("?")
        groups.append((marks, number))
        parts += [before, "= ANY(?)"]
        marks, at = marks + number, found.end()
    return "".join([*parts, query[at:]]), tuple(groups)


def _gathered(values: Sequence[Any], groups: tuple[tuple[int, int], ...]) -> list[Any]:
    made: list[Any] = []
    at = 0
    for start, number in groups:
        made += [*values[at:start], packed(values[start : start + number])]
        at = start + number
    return [*made, *values[at:]]


_MANY = re.compile(r"INSERT INTO (\w+) \(([^)]+)\) VALUES \([?,\s]+\)(.*)", re.DOTALL)
IN_SETS = frozenset(("pair", "delivery", "alias", "books", "journal_pair", "known_snils"))
"""Tables that are written in sets, and never the same row twice in one."""
AT_ONCE = 250
"""Rows of a set in one statement: the server writes them while the next ones are being made."""


@lru_cache(64)
def in_one_go(query: str) -> tuple[str, tuple[str, ...]] | None:
    """An insert of many rows as one statement over arrays, a column each;
    None for one that is no such insert.

    Also tells the types of the columns.
    """
    found = _MANY.fullmatch(query)
    if found is None or found[1] not in IN_SETS:
        return None
    from medmost.store.schema.tables import array_types  # SQLAlchemy: only where a server is

    names = [name.strip() for name in found[2].split(",")]
    arrays = ", ".join(["%b"] * len(names))
    text = f"INSERT INTO {found[1]} ({found[2]}) SELECT * FROM unnest({arrays}){found[3]}"  # noqa: S608  # our own text
    return text, tuple(array_types(found[1], names))


LONG = 100
"""A list longer than this is planned for anew each time: a plan that the server made once, while the table
was small, reads all of it later, which a few rows asked for can bear until it gathers statistics, and a page
cannot.
"""


class _Answer:
    """What a statement in a pipeline answered: the server is waited for when it is looked at, not before."""

    def __init__(self, cursor: psycopg.Cursor, wait: Callable[[], None]) -> None:
        self._cursor, self._wait = cursor, wait

    def _answered(self) -> psycopg.Cursor:
        if self._cursor.pgresult is None:
            self._wait()
        return self._cursor

    def fetchone(self) -> Any:
        return self._answered().fetchone()

    def fetchall(self) -> list[Any]:
        return self._answered().fetchall()

    @property
    def rowcount(self) -> int:
        return self._answered().rowcount

    def __iter__(self) -> Iterator[Any]:
        return iter(self._answered())


class Statements:
    """A transaction on PostgreSQL (`store.transaction.Transaction`).

    In a `pipeline` statements that write cost no way to the server and back. What is wrong with one shows at
    a later one, or at the end; all of them fall together then.
    """

    def __init__(
        self,
        connection: psycopg.Connection,
        pipeline: psycopg.Pipeline,
        alone: Callable[[], None] | None = None,
    ) -> None:
        """`alone` makes this the only transaction that writes; None where nothing is written at all."""
        self._connection, self._pipeline, self._alone = connection, pipeline, alone
        self._writing = alone is not None
        self._wrote = False
        self._mark: str | None = None

    def execute(self, query: str, values: Sequence[Any] = (), /) -> Rows:
        text, groups = in_arrays(query)
        given = _gathered(values, groups) if groups else values
        text = in_postgresql(text, self._writing)
        self._wrote = self._wrote or not text.startswith("SELECT")
        prepare = False if any(number > LONG for _, number in groups) else None
        return _Answer(self._connection.execute(text, given, binary=True, prepare=prepare), self._wait)

    def executemany(self, query: str, rows: Iterable[Sequence[Any]], /) -> None:
        self._wrote = True
        at_once, left = in_one_go(query), iter(rows)
        while many := list(islice(left, AT_ONCE)):
            if at_once is None or len(many) == 1:
                self._connection.cursor().executemany(in_postgresql(query, self._writing), many)
            else:
                text, kinds = at_once
                columns = [
                    packed(column, kind) for column, kind in zip(zip(*many, strict=True), kinds, strict=True)
                ]
                self._connection.execute(text, columns, binary=True)

    @property
    def wrote(self) -> bool:
        """Whether any statement other than a SELECT has been executed."""
        return self._wrote

    def mark(self) -> str | None:
        """The server's name for this transaction, to look it up by; None where it has written nothing."""
        if self._wrote and self._mark is None:
            self._wait()
        return self._mark

    def _wait(self) -> None:
        """For all answers.

        By a `sync`, after which the server knows that it is our turn, and for how long at most.
        """
        asked = None
        if self._wrote and self._mark is None:
            asked = self._connection.execute("SELECT pg_current_xact_id_if_assigned()::text")
        self._pipeline.sync()
        if asked is not None:
            row = asked.fetchone()
            self._mark = None if row is None else row[0]

    def alone(self) -> None:
        if self._alone is not None:
            self._alone()
