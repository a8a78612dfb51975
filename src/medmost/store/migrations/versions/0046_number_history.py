"""Store every other number that a policy has had in either system"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0046"
down_revision = "0045"

STATEMENTS = """
CREATE TABLE number_history (patient_index BLOB NOT NULL, pair INTEGER NOT NULL,
  PRIMARY KEY (patient_index, pair));
CREATE INDEX number_history_pair ON number_history (pair);
INSERT INTO number_history (patient_index, pair) SELECT patient_index, pair FROM former_patient
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
