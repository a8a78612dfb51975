"""Index open suspicions and upcoming appointments for verification"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0058"
down_revision = "0057"

STATEMENTS = """
CREATE TABLE pair_suspicion (pair INTEGER NOT NULL, kind VARCHAR NOT NULL, due_at FLOAT NOT NULL,
  opened_at FLOAT NOT NULL, stated_seconds FLOAT NOT NULL, pass_started_at FLOAT NOT NULL,
  is_listed INTEGER NOT NULL, PRIMARY KEY (pair));
CREATE TABLE upcoming_appointment (pair INTEGER NOT NULL, kind VARCHAR NOT NULL, day INTEGER NOT NULL,
  PRIMARY KEY (pair));
CREATE INDEX upcoming_appointment_day ON upcoming_appointment (day)
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
