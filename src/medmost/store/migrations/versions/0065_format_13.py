"""Keep the clinic limit only for clerks, and make release 0.12.0 reject the database"""

from alembic import op

revision = "0065"
down_revision = "0064"


def upgrade() -> None:
    op.execute("CREATE INDEX delivery_awaits_final ON delivery (pair) WHERE reason = 'final'")
    op.execute("UPDATE account SET organization = '' WHERE role IN ('admin', 'doctor')")
    # In the other roles, a limit now locks the account (`UserAccount.is_locked`), so nobody gains access.
    op.execute(
        "DELETE FROM console_session "
        "WHERE name IN (SELECT name FROM account WHERE role <> 'clerk' AND organization <> '')"
    )
