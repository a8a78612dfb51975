"""Make periodic work, erasure, relinking and journal filters independent of the database size."""

from __future__ import annotations

from alembic import op

from medmost.store.migrations import execute_all

revision = "0040"
down_revision = "0039"

PENDING_WORK = """
ALTER TABLE link ADD COLUMN unread INTEGER DEFAULT '1' NOT NULL;
CREATE INDEX link_unread ON link (id) WHERE unread = 1;
CREATE INDEX link_waiting ON link (id) WHERE state = 'waiting';
CREATE INDEX link_age_limited ON link (id) WHERE age_limited = 1;
CREATE INDEX pair_unread ON pair (id) WHERE state = 'behind' AND behind = ''
"""
"""The default also marks existing links, and the links that a process of an earlier release creates."""
ERASURE = """
CREATE INDEX known_snils_pair ON known_snils (pair);
CREATE INDEX former_key_pair ON former_key (pair);
CREATE INDEX conflict_pair ON conflict (pair);
CREATE INDEX comparison_patient ON comparison (patient_index);
CREATE TABLE erased_record (owner BLOB NOT NULL, body BLOB NOT NULL, PRIMARY KEY (owner, body));
CREATE TABLE pending_read (
  side VARCHAR NOT NULL, kind VARCHAR NOT NULL, ref VARCHAR NOT NULL, PRIMARY KEY (side, kind, ref)
)
"""
RETENTION = """
UPDATE conflict SET decided_at = opened_at WHERE state != 'open' AND decided_at IS NULL;
CREATE INDEX conflict_ended ON conflict (decided_at) WHERE state != 'open';
CREATE INDEX comparison_judged ON comparison (judged_at) WHERE body IS NOT NULL;
CREATE INDEX document_changed ON document (state, changed_at)
"""
JOURNAL = """
ALTER TABLE journal ADD COLUMN act VARCHAR DEFAULT '' NOT NULL;
ALTER TABLE journal ADD COLUMN actor VARCHAR;
CREATE INDEX journal_act ON journal (act, at);
CREATE INDEX journal_actor ON journal (actor, at) WHERE actor IS NOT NULL;
CREATE INDEX journal_actor_at ON journal (at) WHERE actor IS NOT NULL;
CREATE TABLE journal_way (
  way VARCHAR NOT NULL, writer VARCHAR NOT NULL, seq INTEGER NOT NULL, PRIMARY KEY (way, writer, seq)
)
"""
DELIVERY_COUNTS = """
CREATE FUNCTION count_deliveries() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
IF TG_OP <> 'INSERT' THEN
  INSERT INTO tally_change SELECT 'outbox', kind, state, -COUNT(*) FROM removed GROUP BY kind, state;
END IF;
IF TG_OP <> 'DELETE' THEN
  INSERT INTO tally_change SELECT 'outbox', kind, state, COUNT(*) FROM added GROUP BY kind, state;
END IF;
RETURN NULL; END $$;
CREATE TRIGGER delivery_inserted AFTER INSERT ON delivery REFERENCING NEW TABLE AS added
FOR EACH STATEMENT EXECUTE FUNCTION count_deliveries();
CREATE TRIGGER delivery_updated AFTER UPDATE ON delivery REFERENCING OLD TABLE AS removed NEW TABLE AS added
FOR EACH STATEMENT EXECUTE FUNCTION count_deliveries();
CREATE TRIGGER delivery_deleted AFTER DELETE ON delivery REFERENCING OLD TABLE AS removed
FOR EACH STATEMENT EXECUTE FUNCTION count_deliveries();
INSERT INTO tally_change SELECT 'outbox', kind, state, COUNT(*) FROM delivery GROUP BY kind, state
"""
"""PostgreSQL only. The name `delivery` is taken by a branch of the `tally` view that 0.1.0 reads."""


def upgrade() -> None:
    for statements in (PENDING_WORK, ERASURE, RETENTION, JOURNAL):
        execute_all(statements)
    if op.get_bind().dialect.name == "postgresql":
        op.execute(DELIVERY_COUNTS)
