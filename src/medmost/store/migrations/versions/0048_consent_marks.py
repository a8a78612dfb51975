"""Store the evidence of ended consents that have no link"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0048"
down_revision = "0047"

STATEMENTS = """
CREATE TABLE consent_mark (mark VARCHAR NOT NULL, at FLOAT NOT NULL, PRIMARY KEY (mark))
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
