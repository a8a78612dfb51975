"""What every table of the state shares."""

from __future__ import annotations

from typing import Any

from sqlalchemy import BigInteger, Integer, MetaData, text

metadata = MetaData()

WHOLE = BigInteger().with_variant(Integer(), "sqlite")
"""SQLite knows one kind of whole numbers, named INTEGER as a key; ids outgrow PostgreSQL's."""


def where(condition: str) -> dict[str, Any]:
    """Makes an index of the rows that fulfil a condition alone, in either database."""
    return {"sqlite_where": text(condition), "postgresql_where": text(condition)}
