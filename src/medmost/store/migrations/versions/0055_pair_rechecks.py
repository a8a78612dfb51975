"""Schedule pairs for a new plan, starting with the visits that wait for an operator"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0055"
down_revision = "0054"

STATEMENTS = """
CREATE TABLE pair_recheck (pair INTEGER NOT NULL, side VARCHAR NOT NULL, due_at FLOAT NOT NULL,
  PRIMARY KEY (pair, side));
CREATE INDEX pair_recheck_due ON pair_recheck (due_at, pair);
INSERT INTO pair_recheck SELECT id, '', 0 FROM pair
  WHERE kind = 'visit' AND state IN ('conflict', 'refused', 'invalid', 'foreign', 'ambiguous')
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
