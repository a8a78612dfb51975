"""Tables for the history horizon (see `store.records.horizon`). They contain no patient identifiers."""

from sqlalchemy import BigInteger, Column, Float, Index, PrimaryKeyConstraint, String, Table

from medmost.store.schema.columns import INT64, metadata

pair_day = Table(
    "pair_day",  # only for the kinds that have a horizon
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("kind", String, nullable=False),
    Column("day", INT64, nullable=False),  # days since 1970; the pair is pruned after this day's horizon
    Index("pair_day_oldest", "kind", "day"),
)

pair_recheck = Table(
    "pair_recheck",  # see store.records.reads.rechecks
    metadata,
    Column("pair", INT64, primary_key=True, autoincrement=False),
    Column("side", String, primary_key=True),  # the side to read, or empty
    Column("due_at", Float, nullable=False),
    Index("pair_recheck_due", "due_at", "pair"),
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
