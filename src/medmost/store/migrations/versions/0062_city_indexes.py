"""Index the queries that would otherwise read a whole table of a large city"""

from __future__ import annotations

from medmost.store.migrations import execute_all

revision = "0062"
down_revision = "0061"

STATEMENTS = """
CREATE INDEX pair_state_id ON pair (kind, state, id);
DROP INDEX pair_state;
CREATE INDEX pair_e_undated ON pair (kind, id) WHERE e_modified is null and e_ref is not null;
CREATE INDEX pair_g_undated ON pair (kind) WHERE g_modified is null and g_ref is not null;
CREATE INDEX document_state_id ON document (state, id);
DROP INDEX document_state;
CREATE INDEX booking_pair ON booking (pair);
CREATE INDEX policy_check_request ON policy_check (request) WHERE request is not null
"""


def upgrade() -> None:
    execute_all(STATEMENTS)
