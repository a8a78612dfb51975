"""Record the edit behind an unannounced loss, and whether a hold makes new records wait"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0061"
down_revision = "0060"

STATEMENTS = """
ALTER TABLE missing_value ADD COLUMN edit INTEGER NOT NULL DEFAULT 0;
ALTER TABLE drift ADD COLUMN hides_labels INTEGER NOT NULL DEFAULT 0
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
