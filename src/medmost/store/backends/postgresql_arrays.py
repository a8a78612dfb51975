"""Encode entire columns in PostgreSQL's binary array format.

The driver calls a dumper for every value, which would take about a sixth of the time needed to store a page
of records.
"""

import struct
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from itertools import chain, repeat
from typing import Any

import psycopg
from psycopg.adapt import Dumper
from psycopg.pq import Format

_NULL = struct.pack("!i", -1)


def _numbers(code: str) -> Callable[[Sequence[Any]], bytes]:
    def packed(values: Sequence[Any]) -> bytes:
        return struct.pack("!" + ("i" + code) * len(values), *chain.from_iterable(zip(repeat(8), values)))

    return packed


def _texts(values: Sequence[str]) -> bytes:
    return _blobs([value.encode() for value in values])


def _blobs(values: Sequence[bytes]) -> bytes:
    return b"".join(chain.from_iterable(zip(map(_length, map(len, values)), values, strict=True)))


@lru_cache(4096)
def _length(length: int) -> bytes:
    return struct.pack("!i", length)


class PgArray(bytes):
    """An array encoded in PostgreSQL's binary format."""


class _BigIntegers(PgArray): ...


class _Floats(PgArray): ...


class _Texts(PgArray): ...


class _Blobs(PgArray): ...


_KINDS: dict[str, tuple[type[PgArray], int, int, Callable[[Sequence[Any]], bytes]]] = {
    "bigint": (_BigIntegers, 20, 1016, _numbers("q")),
    "float8": (_Floats, 701, 1022, _numbers("d")),
    "text": (_Texts, 25, 1009, _texts),
    "bytea": (_Blobs, 17, 1001, _blobs),
}
"""The array class, element OID, array OID and encoder for each type. The OIDs are from pg_type."""
_NAMES = {int: "bigint", float: "float8", str: "text", bytes: "bytea"}


def packed(values: Sequence[Any], kind: str | None = None) -> PgArray:
    """Encode `values` as an array.

    `kind` is the PostgreSQL type name. If it is omitted, the type is inferred from the first value, which
    must exist and must not be null.
    """
    array_type, element, _, pack = _KINDS[kind or _kind_of(values[0])]
    there = values if None not in values else [value for value in values if value is not None]
    body = pack(there) if there is values else _with_nulls(values, pack)
    return array_type(struct.pack("!iiiii", 1, there is not values, element, len(values), 1) + body)


def _kind_of(value: Any) -> str:
    """Return the PostgreSQL type name for a value. A string enum member is text."""
    return next(_NAMES[base] for base in type(value).__mro__ if base in _NAMES)


def _with_nulls(values: Iterable[Any], pack: Callable[[Sequence[Any]], bytes]) -> bytes:
    return b"".join([_NULL if value is None else pack((value,)) for value in values])


def register_dumpers(connection: psycopg.Connection) -> None:
    """Allow arrays returned by `packed` to be used as query parameters on `connection`."""
    for array_class, _, oid, _ in _KINDS.values():
        connection.adapters.register_dumper(array_class, _dumper(oid))


def _dumper(array: int) -> type[Dumper]:
    class AsItIs(Dumper):
        format = Format.BINARY
        oid = array

        def dump(self, obj: PgArray) -> PgArray:
            return obj

    return AsItIs
