"""Store a wait for each record instead of for a whole task"""

from __future__ import annotations

from hashlib import sha256

from alembic import op
from sqlalchemy import text

from medmost.store.migrations import execute_all

revision = "0056"
down_revision = "0055"

STATEMENTS = """
CREATE TABLE task_wait (pair INTEGER NOT NULL, cause VARCHAR NOT NULL, kind VARCHAR NOT NULL,
  detail VARCHAR NOT NULL, started FLOAT NOT NULL, until FLOAT NOT NULL, author VARCHAR NOT NULL,
  reason VARCHAR NOT NULL, PRIMARY KEY (pair, cause, kind, detail));
CREATE INDEX task_wait_until ON task_wait (until, pair)
"""
ITEMS = (
    "pair, cause, kind, detail FROM pair_cause",
    "pair, 'conflict', kind, field FROM conflict WHERE state = 'open'",
    "pair, 'dead', kind, side FROM delivery WHERE state = 'dead'",
    "COALESCE(policy_pair, 0), 'link', 'policy', suspension FROM link WHERE suspension > ''",
    "pair, 'report', kind, '' FROM citizen_report WHERE state = 'open'",
    "pair, 'confirmed_error', kind, '' FROM citizen_report WHERE state = 'confirmed'",
    "COALESCE(pair, 0), 'insurance', 'policy', '' FROM policy_check WHERE told_at > 0",
    "pair, 'unsigned', kind, '' FROM document WHERE state = 'unsigned'",
    "0, 'entry', kind, '' FROM comparison WHERE verdict IN ('undecided', 'asked')",
    "0, 'brake', kind, code FROM brake WHERE released_at IS NULL",
    "0, 'drift', kind, field FROM drift WHERE ended_at IS NULL",
)


def upgrade() -> None:
    execute_all(STATEMENTS)
    connection = op.get_bind()
    query = "SELECT id, waiting_since, waiting_until FROM task WHERE waiting_until IS NOT NULL"
    waits = {row[0]: row[1:] for row in connection.execute(text(query))}
    insert = text("INSERT INTO task_wait VALUES (:pair, :cause, :kind, :detail, :started, :until, '', '')")
    for items in ITEMS if waits else ():
        rows = [
            dict(zip(("pair", "cause", "kind", "detail", "started", "until"), (*item, *wait), strict=True))
            for item in connection.execute(text(f"SELECT DISTINCT {items}")).fetchall()
            if (wait := waits.get("t" + sha256(" ".join(item[1:]).encode()).hexdigest()[:9]))
        ]
        if rows:
            connection.execute(insert, rows)
