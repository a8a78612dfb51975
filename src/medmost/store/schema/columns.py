"""Metadata, column types and index options that all tables share."""

from typing import Any

from sqlalchemy import BigInteger, Integer, MetaData, text

metadata = MetaData()

INT64 = BigInteger().with_variant(Integer(), "sqlite")
"""A 64-bit integer: BIGINT on PostgreSQL, because IDs exceed 32 bits.

SQLite has a single integer type, which must be declared as INTEGER in a primary key.
"""


def where(condition: str) -> dict[str, Any]:
    """Return the options for a partial index with this condition, for both SQLite and PostgreSQL."""
    return {"sqlite_where": text(condition), "postgresql_where": text(condition)}
