"""Store the last versions of the records of a deleted pair, to detect later changes"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0050"
down_revision = "0049"

STATEMENTS = """
ALTER TABLE pruned_ref ADD COLUMN version BIGINT;
ALTER TABLE pruned_ref ADD COLUMN in_sync BIGINT
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
