"""Keep the clinic limit only for clerks, and make release 0.12.0 reject the database"""

from alembic import op

from medmost.store.migrations import execute_all

revision = "0065"
down_revision = "0064"

ABSENCES = """
ALTER TABLE upcoming_appointment ADD COLUMN schedule_index BLOB;
ALTER TABLE upcoming_appointment ADD COLUMN absent_since FLOAT;
CREATE INDEX upcoming_appointment_schedule ON upcoming_appointment (schedule_index);
CREATE INDEX upcoming_appointment_absent ON upcoming_appointment (pair) WHERE absent_since is not null
"""
REVIEWS = """
CREATE TABLE record_review (pair INTEGER NOT NULL, kind VARCHAR NOT NULL, state VARCHAR NOT NULL,
    clinic VARCHAR NOT NULL, task VARCHAR NOT NULL, awaits_read INTEGER NOT NULL, since FLOAT NOT NULL,
    PRIMARY KEY (pair));
CREATE INDEX record_review_state ON record_review (state, pair);
CREATE INDEX record_review_task ON record_review (task, state, pair);
CREATE INDEX record_review_unread ON record_review (kind, pair) WHERE awaits_read = 1;
CREATE TABLE revealing_sentence (sentence VARCHAR NOT NULL, PRIMARY KEY (sentence));
INSERT INTO revealing_sentence SELECT sentence FROM repeated_sentence WHERE confirmed_at IS NOT NULL;
DROP TABLE repeated_sentence;
DROP TABLE result_sentence;
UPDATE pair_cause SET detail = replace(replace(detail, ' no_order', ' item'), ' no_encounter', ' item')
    WHERE cause IN ('invalid', 'correction_held');
DELETE FROM setting WHERE name IN ('results.review', 'upgrade.episodes');
INSERT INTO setting (name, value) SELECT 'results.review', '{}'
    WHERE EXISTS (SELECT 1 FROM pair WHERE kind = 'result')
"""
"""The stored results are scanned for doubts, and verified for the labels of their stays and episodes."""


def upgrade() -> None:
    execute_all(REVIEWS)
    op.execute("CREATE INDEX delivery_awaits_final ON delivery (pair) WHERE reason = 'final'")
    op.execute("CREATE INDEX delivery_awaits_rules ON delivery (reason) WHERE reason = 'rules'")
    op.execute("ALTER TABLE delivery ADD COLUMN digest VARCHAR DEFAULT '' NOT NULL")
    op.execute("ALTER TABLE delivery ADD COLUMN changed_at FLOAT DEFAULT '0' NOT NULL")
    # A proposal to release a safety stop, or its open page, can be older than a held change.
    op.execute(
        "UPDATE delivery SET changed_at = COALESCE((SELECT CASE delivery.side WHEN 'emias' THEN g_seen_at "
        "ELSE e_seen_at END FROM pair WHERE pair.id = delivery.pair), 0) "
        "WHERE EXISTS (SELECT 1 FROM brake WHERE released_at IS NULL)"
    )
    op.execute("DROP INDEX delivery_let_through")
    op.execute(
        "CREATE INDEX delivery_let_through ON delivery (side, kind, rank, pair) WHERE let_through != ''"
    )
    op.execute("UPDATE account SET organization = '' WHERE role IN ('admin', 'doctor')")
    # Planning ends letters about canceled documents, opens calls about moved bookings, and sets digests.
    op.execute(
        "INSERT INTO pair_recheck (pair, side, due_at) SELECT pair, '', 0 FROM ("
        "SELECT pair FROM pair_cause WHERE cause = 'not_withdrawn' UNION "
        "SELECT pair FROM delivery WHERE EXISTS (SELECT 1 FROM brake WHERE released_at IS NULL) UNION "
        "SELECT pair FROM booking WHERE act = 'book' AND at > (SELECT MAX(at) FROM booking) - 366 * 86400"
        ") AS due WHERE pair IN (SELECT id FROM pair WHERE id = due.pair) ON CONFLICT (pair, side) DO NOTHING"
    )
    # In the other roles, a limit now locks the account (`UserAccount.is_locked`), so nobody gains access.
    op.execute(
        "DELETE FROM console_session "
        "WHERE name IN (SELECT name FROM account WHERE role <> 'clerk' AND organization <> '')"
    )
    execute_all(ABSENCES)
    execute_all("ALTER TABLE link ADD COLUMN lacks_account INTEGER DEFAULT '0' NOT NULL")
    op.execute("CREATE INDEX delivery_awaits_account ON delivery (pair) WHERE reason = 'account'")
