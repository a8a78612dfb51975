"""Store the SNILS of a doctor's account."""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0035"
down_revision = "0034"


def upgrade() -> None:
    execute_all("ALTER TABLE account ADD COLUMN snils BLOB")
