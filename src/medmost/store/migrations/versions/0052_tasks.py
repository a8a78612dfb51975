"""Index held records by cause, and store the owners and notes of tasks"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0052"
down_revision = "0051"

STATEMENTS = """
CREATE TABLE pair_cause (pair INTEGER NOT NULL, kind VARCHAR NOT NULL, state VARCHAR NOT NULL,
  cause VARCHAR NOT NULL, detail VARCHAR NOT NULL, variant VARCHAR NOT NULL, exposed INTEGER NOT NULL,
  since FLOAT, PRIMARY KEY (pair));
INSERT INTO pair_cause SELECT id, kind, state, state, '', 'unclassified', 0, COALESCE(e_seen_at, g_seen_at)
  FROM pair WHERE kind IN (SELECT kind FROM tally WHERE what = 'pair')
  AND state IN ('ambiguous', 'quarantined', 'refused', 'invalid', 'foreign');
CREATE INDEX pair_cause_task ON pair_cause (cause, kind, detail, pair, exposed, since);
CREATE INDEX pair_cause_state ON pair_cause (state, kind, pair);
CREATE INDEX pair_cause_variant ON pair_cause (variant, kind, state, pair);
CREATE TABLE task (id VARCHAR NOT NULL, owner VARCHAR NOT NULL, waiting_since FLOAT, waiting_until FLOAT,
  PRIMARY KEY (id));
CREATE TABLE task_note (id SERIAL NOT NULL, task VARCHAR NOT NULL, at FLOAT NOT NULL, author VARCHAR NOT NULL,
  body BLOB NOT NULL, PRIMARY KEY (id));
CREATE INDEX task_note_task ON task_note (task, id);
CREATE TABLE task_note_patient (note INTEGER NOT NULL, patient_index BLOB NOT NULL,
  PRIMARY KEY (patient_index, note));
CREATE INDEX task_note_patient_note ON task_note_patient (note);
ALTER TABLE link ADD COLUMN suspended_at FLOAT;
ALTER TABLE citizen_report ADD COLUMN source_version INTEGER
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
