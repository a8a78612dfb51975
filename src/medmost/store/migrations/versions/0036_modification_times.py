"""Store the modification time of each record next to its version."""

from __future__ import annotations

from alembic import op

from medmost.store.migrations import execute_all

revision = "0036"
down_revision = "0035"

COLUMNS = """
ALTER TABLE pair ADD COLUMN g_modified BIGINT;
ALTER TABLE pair ADD COLUMN e_modified BIGINT
"""
"""Existing rows are filled in from their encrypted bodies the next time that a system lists them."""
SQLITE_INDEXES = """
DROP INDEX pair_g_held;
DROP INDEX pair_e_held;
CREATE INDEX pair_g_held ON pair (kind, state, g_ref, g_version, g_presence, g_modified)
WHERE state IN ('level', 'no_consent');
CREATE INDEX pair_e_held ON pair (kind, state, e_ref, e_version, e_presence, e_modified)
WHERE state IN ('level', 'no_consent')
"""


def upgrade() -> None:
    execute_all(COLUMNS)
    if op.get_bind().dialect.name == "sqlite":
        execute_all(SQLITE_INDEXES)
