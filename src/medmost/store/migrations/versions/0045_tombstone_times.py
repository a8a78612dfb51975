"""Store the modification time of the tombstones of unknown and previous records"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0045"
down_revision = "0044"


def upgrade() -> None:
    execute_all("ALTER TABLE alias ADD COLUMN gone_modified BIGINT")
