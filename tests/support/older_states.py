"""Databases with the schema of an earlier release."""

from pathlib import Path

from alembic import command
from alembic.config import Config
from sqlalchemy import NullPool, create_engine

from medmost.store.schema import upgrade


def older_state(path: Path, revision: str = "0016") -> None:
    """Create a database at an earlier revision, containing one setting."""
    config = Config()
    config.set_main_option("script_location", str(upgrade.MIGRATIONS))
    with create_engine(f"sqlite:///{path}", poolclass=NullPool).connect() as connection:
        config.attributes["connection"] = connection
        command.upgrade(config, revision)
        connection.exec_driver_sql("INSERT INTO setting (name, value) VALUES ('mode', 'before')")
        connection.commit()
