"""Store who held each policy number and when"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0047"
down_revision = "0046"

STATEMENTS = """
CREATE TABLE number_assignment (id SERIAL NOT NULL, pair INTEGER NOT NULL, side VARCHAR NOT NULL,
  patient_index BLOB NOT NULL, start_ms INTEGER NOT NULL, end_ms INTEGER NOT NULL, holder_index BLOB, person BLOB,
  PRIMARY KEY (id));
CREATE INDEX number_assignment_patient ON number_assignment (patient_index);
CREATE INDEX number_assignment_pair ON number_assignment (pair);
CREATE INDEX number_assignment_holder ON number_assignment (holder_index);
ALTER TABLE cursor ADD COLUMN listed_until FLOAT
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
