"""Let the rows about Slots and visits expire, review stored results, and retry failed corrections"""

from __future__ import annotations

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


def upgrade() -> None:
    execute_all(STATEMENTS)
