"""Let the rows about Slots and visits expire, review stored results, and retry failed corrections"""

from __future__ import annotations

from alembic import op

from medmost.store.migrations import execute_all

revision = "0063"
down_revision = "0062"

RELEASED_ROWS = (
    "expires_at IS NULL AND (member LIKE 'visit:%' OR member LIKE 'busy:%' OR member LIKE 'week:%' "
    "OR member LIKE 'Schedule/%' OR member LIKE 'Practitioner%/%')"
)
STATEMENTS = f"""
ALTER TABLE membership ADD COLUMN expires_at FLOAT;
CREATE INDEX membership_expires ON membership (expires_at) WHERE expires_at is not null;
CREATE INDEX membership_released ON membership (member) WHERE {RELEASED_ROWS};
CREATE TABLE result_reread (pair INTEGER NOT NULL, rank INTEGER NOT NULL, PRIMARY KEY (pair));
CREATE INDEX result_reread_rank ON result_reread (rank, pair);
ALTER TABLE delivery ADD COLUMN keeps_failing INTEGER DEFAULT '0' NOT NULL;
CREATE INDEX delivery_keeps_failing ON delivery (keeps_failing) WHERE keeps_failing = 1;
UPDATE delivery SET state = 'due', keeps_failing = 1 WHERE replaces_copy = 1 AND state = 'dead';
INSERT INTO setting (name, value) SELECT 'results.review', '{{}}' WHERE EXISTS (SELECT 1 FROM pair WHERE kind = 'result')
"""
_ANY_DELIVERY = "SELECT 1 FROM delivery LIMIT 1"


def upgrade() -> None:
    execute_all(STATEMENTS)
    # Without statistics for the new column, PostgreSQL reads the whole outbox to list the failed deliveries.
    connection = op.get_bind()
    if connection.dialect.name == "postgresql" and connection.exec_driver_sql(_ANY_DELIVERY).first():
        op.execute("ANALYZE delivery (keeps_failing)")
