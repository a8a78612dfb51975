"""Make release 0.12.0 reject the database"""

revision = "0065"
down_revision = "0064"


def upgrade() -> None:
    """Change no table. The revision is the database's format."""
