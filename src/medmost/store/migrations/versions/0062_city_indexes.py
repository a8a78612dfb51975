"""Index the queries that would otherwise read a whole table of a large city"""

from __future__ import annotations

from alembic import op

from medmost.store.migrations import execute_all

revision = "0062"
down_revision = "0061"

STATEMENTS = """
CREATE INDEX pair_state_id ON pair (kind, state, id);
DROP INDEX pair_state;
CREATE INDEX pair_e_undated ON pair (kind, id) WHERE e_modified is null and e_ref is not null;
CREATE INDEX pair_g_undated ON pair (kind) WHERE g_modified is null and g_ref is not null;
CREATE INDEX pair_policy ON pair (patient_index) WHERE kind || '' = 'policy';
CREATE INDEX document_state_id ON document (state, id);
DROP INDEX document_state;
CREATE INDEX document_kind ON document (kind, state, id);
CREATE INDEX journal_incident ON journal (at) WHERE entry LIKE '%"incident"%' OR entry LIKE '%"report.not_mine"%';
CREATE INDEX booking_pair ON booking (pair);
CREATE INDEX policy_check_request ON policy_check (request) WHERE request is not null
"""
ADD = """INSERT INTO tally VALUES ('document', NEW.kind, NEW.state, 1)
ON CONFLICT (what, kind, state) DO UPDATE SET number = number + 1;"""
SUBTRACT = (
    "UPDATE tally SET number = number - 1 WHERE what = 'document' AND kind = OLD.kind AND state = OLD.state;"
)
TRIGGERS = {
    "document_comes AFTER INSERT ON document FOR EACH ROW": ADD,
    "document_goes AFTER DELETE ON document FOR EACH ROW": SUBTRACT,
    "document_turns AFTER UPDATE OF state ON document FOR EACH ROW WHEN (OLD.state <> NEW.state)": SUBTRACT
    + ADD,
}


def upgrade() -> None:
    execute_all(STATEMENTS)
    _count_documents()


def _count_documents() -> None:
    is_sqlite = op.get_bind().dialect.name == "sqlite"
    for trigger, body in TRIGGERS.items():
        action = f"BEGIN {body} END" if is_sqlite else "EXECUTE FUNCTION note_tally()"
        op.execute(f"CREATE TRIGGER {trigger} {action}")
    table = "tally" if is_sqlite else "tally_change"
    op.execute(
        f"INSERT INTO {table} SELECT 'document', kind, state, COUNT(*) FROM document GROUP BY kind, state"
    )
