"""Index the records that are synchronized without some of their values"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0049"
down_revision = "0048"

STATEMENTS = """
CREATE TABLE record_gap (pair INTEGER NOT NULL, field VARCHAR NOT NULL, kind VARCHAR NOT NULL,
  parent VARCHAR NOT NULL, PRIMARY KEY (pair, field));
CREATE INDEX record_gap_kind ON record_gap (kind, pair);
CREATE INDEX record_gap_parent ON record_gap (parent, pair)
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
