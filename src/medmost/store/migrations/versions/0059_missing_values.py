"""Track the values that known records have lost"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0059"
down_revision = "0058"

STATEMENTS = """
CREATE TABLE missing_value (pair INTEGER NOT NULL, side VARCHAR NOT NULL, field VARCHAR NOT NULL,
  kind VARCHAR NOT NULL, path VARCHAR NOT NULL, status VARCHAR NOT NULL, is_unedited INTEGER NOT NULL,
  due_at FLOAT NOT NULL, PRIMARY KEY (pair, side, field));
CREATE INDEX missing_value_status ON missing_value (side, status, kind, field, pair)
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
