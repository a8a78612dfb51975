"""Store the backlog and the number of failed requests per minute, for the overview's charts"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0039"
down_revision = "0038"

SCHEMA = """
CREATE TABLE activity (
  at INTEGER NOT NULL, system VARCHAR NOT NULL, errors INTEGER NOT NULL, backlog INTEGER NOT NULL,
  PRIMARY KEY (at, system)
)
"""


def upgrade() -> None:
    execute_all(SCHEMA)
