"""Limit a safety stop to one sort of write and to some clinics"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0054"
down_revision = "0053"

STATEMENTS = """
ALTER TABLE brake ADD COLUMN suspect VARCHAR DEFAULT '' NOT NULL;
ALTER TABLE brake ADD COLUMN clinics VARCHAR DEFAULT '[]' NOT NULL;
ALTER TABLE delivery ADD COLUMN triggers VARCHAR DEFAULT '' NOT NULL;
ALTER TABLE delivery ADD COLUMN clinic VARCHAR DEFAULT '' NOT NULL;
CREATE TABLE clinic_count (system VARCHAR NOT NULL, kind VARCHAR NOT NULL, suspect VARCHAR NOT NULL,
  clinic VARCHAR NOT NULL, number INTEGER NOT NULL, PRIMARY KEY (system, kind, suspect, clinic))
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
