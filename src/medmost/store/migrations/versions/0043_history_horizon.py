"""Store the age of pairs and the record IDs of pruned pairs"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0043"
down_revision = "0042"

TABLES = """
CREATE TABLE pair_day (pair INTEGER NOT NULL, kind VARCHAR NOT NULL, day INTEGER NOT NULL, PRIMARY KEY (pair));
CREATE INDEX pair_day_oldest ON pair_day (kind, day);
CREATE TABLE pruned_ref (kind VARCHAR NOT NULL, side VARCHAR NOT NULL, ref VARCHAR NOT NULL,
  other_ref VARCHAR NOT NULL, PRIMARY KEY (kind, side, ref))
"""


def upgrade() -> None:
    execute_all(TABLES)
