"""Check whether a confirmed withdrawal or erasure would survive a PostgreSQL failover."""

from typing import TYPE_CHECKING, Final

from medmost.app import App
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.store.backends.postgresql_replication import Replication

CODE: Final = "MM-CHECK-STANDBY"


async def check_standbys(app: App) -> list[CheckFinding]:
    """Return a finding if the database is on PostgreSQL and has standbys, or its URL lists several hosts."""
    if not app.config.state.on_server:
        return []
    from psycopg.conninfo import conninfo_to_dict  # an SQLite installation does not load the driver

    from medmost.store.backends.postgresql import PostgresqlDatabase

    assert isinstance(app.database, PostgresqlDatabase)
    replication = await app.database.replication()
    several_hosts = "," in str(conninfo_to_dict(app.config.state.url).get("host", ""))
    return [finding(replication)] if replication.standbys or replication.synchronous or several_hosts else []


def finding(replication: Replication) -> CheckFinding:
    if replication.synchronous:
        return CheckFinding.create(
            code=CODE,
            severity="ok",
            system="",
            kind="",
            message=_("PostgreSQL: a synchronous standby confirms every commit"),
        )
    todo = _("set synchronous_standby_names on the primary, and fail over only to that standby")
    if not replication.observable:
        todo = _(t"{todo}; until then, grant pg_read_all_stats to the database user")
    return CheckFinding.create(
        code=CODE,
        severity="warning",
        system="",
        kind="",
        message=_(
            t"PostgreSQL: no synchronous standby ({replication.standbys} asynchronous connected), so the "
            t"database can lose a consent withdrawal or an erasure in a failover"
        ),
        todo=todo,
    )
