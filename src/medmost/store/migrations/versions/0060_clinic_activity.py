"""Count the changes of each clinic by day"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0060"
down_revision = "0059"

STATEMENTS = """
CREATE TABLE clinic_activity (organization VARCHAR NOT NULL, shard INTEGER NOT NULL, weekday INTEGER NOT NULL,
  day INTEGER NOT NULL, changes INTEGER NOT NULL, last_change_at FLOAT NOT NULL,
  last_result_at FLOAT NOT NULL, PRIMARY KEY (organization, shard, weekday))
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
