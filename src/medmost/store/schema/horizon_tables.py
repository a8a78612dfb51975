"""Tables for the history horizon (see `store.records.horizon`). They contain no patient identifiers."""

from __future__ import annotations

from sqlalchemy import BigInteger, Column, Index, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import INT64, metadata

pair_day = Table(
    "pair_day",  # only for the kinds that have a horizon
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),
    Column("day", INT64, nullable=False),  # days since 1970; the pair is pruned after this day's horizon
    Index("pair_day_oldest", "kind", "day"),
)

pruned_ref = Table(
    "pruned_ref",  # see store.records.counterparts
    metadata,
    Column("kind", String, nullable=False),
    Column("side", String, nullable=False),
    Column("ref", String, nullable=False),
    Column("other_ref", String, nullable=False),
    Column("version", BigInteger),
    Column("in_sync", BigInteger),
    PrimaryKeyConstraint("kind", "side", "ref"),
)
