"""Back up and restore medmost's own database as backup.md describes, in virtual time."""

import subprocess

import pytest

from medmost.config import load_config
from medmost.features.administration.database import cli as database_cli
from medmost.features.administration.database.restore import restore_state
from medmost.features.administration.keys.schemas import CreatePatientKeys
from medmost.store.backends.postgresql_connection import ServerClock
from support.databases import recreate


class SqliteBackups:
    """The latest backup of an installation's SQLite database."""

    def __init__(self, site, directory):
        self._site = site
        self._file = directory / "latest-backup"

    def _config(self):
        return load_config(self._site._directory, self._site.environ)

    async def take(self):
        self._file.unlink(missing_ok=True)
        code, response = await self._site.operate("backup", file=str(self._file))
        assert code == 0, response

    def restore(self):
        restore_state(self._config(), self._file)


class PostgresqlBackups(SqliteBackups):
    """The latest dump of a database on a real server. Create this object before the installation runs."""

    def __init__(self, site, directory, url):
        super().__init__(site, directory)
        self._url = site.environ["MEDMOST_STATE__URL"] = url
        assert site.command(CreatePatientKeys.operation)[0] == 0

    async def take(self):
        subprocess.run(["pg_dump", "--format=custom", f"--file={self._file}", self._url], check=True)

    def restore(self):
        recreate(self._url)
        options = ("--no-owner", "--single-transaction", f"--dbname={self._url}")
        subprocess.run(["pg_restore", *options, self._file], check=True)
        self._site.loop.run_until_complete(database_cli._restored(self._config()))


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.release)])
def backups_of(request, tmp_path_factory, monkeypatch):
    """Return a function that chooses a new installation's database, and returns its backups."""
    directory = tmp_path_factory.mktemp("backups")
    if request.param == "sqlite":
        return lambda site: SqliteBackups(site, directory)
    url = request.getfixturevalue("fresh_postgresql")()
    monkeypatch.setattr(ServerClock, "check", lambda *_: None)  # the server's clock is not virtual
    return lambda site: PostgresqlBackups(site, directory, url)
