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


def upgrade() -> None:
    op.execute("CREATE INDEX delivery_awaits_final ON delivery (pair) WHERE reason = 'final'")
    op.execute("UPDATE account SET organization = '' WHERE role IN ('admin', 'doctor')")
    # In the other roles, a limit now locks the account (`UserAccount.is_locked`), so nobody gains access.
    op.execute(
        "DELETE FROM console_session "
        "WHERE name IN (SELECT name FROM account WHERE role <> 'clerk' AND organization <> '')"
    )
    execute_all(ABSENCES)
    execute_all("ALTER TABLE link ADD COLUMN lacks_account INTEGER DEFAULT '0' NOT NULL")
    op.execute("CREATE INDEX delivery_awaits_account ON delivery (pair) WHERE reason = 'account'")
