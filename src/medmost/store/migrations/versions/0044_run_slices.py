"""Split audits and migrations into slices by modification time"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0044"
down_revision = "0043"

TABLES = """
CREATE TABLE run_slice (id SERIAL NOT NULL, run INTEGER NOT NULL, task VARCHAR NOT NULL, kind VARCHAR NOT NULL,
  side VARCHAR NOT NULL, since_ms BIGINT NOT NULL, until_ms BIGINT, state VARCHAR NOT NULL,
  token INTEGER NOT NULL, lease_until FLOAT NOT NULL, position VARCHAR, result VARCHAR NOT NULL,
  finished_at FLOAT, PRIMARY KEY (id));
CREATE INDEX run_slice_state ON run_slice (state, run);
CREATE TABLE audit_coverage (kind VARCHAR NOT NULL, side VARCHAR NOT NULL, since_ms BIGINT NOT NULL,
  until_ms BIGINT NOT NULL, verified_at FLOAT NOT NULL, PRIMARY KEY (kind, side, since_ms));
CREATE INDEX pair_g_modified ON pair (kind, g_modified) WHERE g_modified is not null;
CREATE INDEX pair_e_modified ON pair (kind, e_modified) WHERE e_modified is not null
"""


def upgrade() -> None:
    execute_all(TABLES)
