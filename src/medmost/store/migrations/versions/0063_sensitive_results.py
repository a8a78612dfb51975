"""Let the rows about Slots and visits expire, and start the review of stored results"""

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
INSERT INTO setting (name, value) SELECT 'results.review', '{{}}' WHERE EXISTS (SELECT 1 FROM pair WHERE kind = 'result')
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
