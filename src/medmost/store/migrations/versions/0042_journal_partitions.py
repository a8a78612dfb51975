"""Partition the journal by month on PostgreSQL. The existing table becomes the first partition."""

from __future__ import annotations

from datetime import UTC, datetime

from alembic import op

revision = "0042"
down_revision = "0041"

INDEXES = {
    "journal_at": "(at)",
    "journal_act": "(act, at)",
    "journal_actor": "(actor, at) WHERE actor IS NOT NULL",
    "journal_actor_at": "(at) WHERE actor IS NOT NULL",
}


def upgrade() -> None:
    connection = op.get_bind()
    if connection.dialect.name != "postgresql":
        return
    op.execute("LOCK TABLE journal")
    query = "SELECT GREATEST(MAX(at), extract(epoch FROM now())::float8) FROM journal"
    last = datetime.fromtimestamp(connection.exec_driver_sql(query).scalar_one(), UTC)
    end = datetime(last.year + last.month // 12, last.month % 12 + 1, 1, tzinfo=UTC)
    first = f"journal_before_{end:%Y_%m}"
    op.execute(f"ALTER TABLE journal RENAME TO {first}")
    # A key of the parent would have to include the time, so each partition has its own primary key.
    op.execute(f"CREATE TABLE journal (LIKE {first} INCLUDING DEFAULTS) PARTITION BY RANGE (at)")
    for name, definition in INDEXES.items():
        op.execute(f"ALTER INDEX {name} RENAME TO {name}_first")
        op.execute(f"CREATE INDEX {name} ON journal {definition}")
    op.execute(
        f"ALTER TABLE journal ATTACH PARTITION {first} FOR VALUES FROM (MINVALUE) TO ({end.timestamp()})"
    )
    op.execute("CREATE TABLE journal_default PARTITION OF journal (PRIMARY KEY (writer, seq)) DEFAULT")
