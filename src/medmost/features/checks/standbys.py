"""Check whether a confirmed withdrawal or erasure would survive a PostgreSQL failover."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from medmost.app import App
from medmost.features.checks.schemas import CheckFinding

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
        return CheckFinding(
            code=CODE, severity="ok", system="", kind="",
            ru="PostgreSQL: транзакции подтверждает синхронная реплика",
            en="PostgreSQL: a synchronous standby confirms every commit",
        )  # fmt: skip
    todo_ru = "задайте synchronous_standby_names на основном сервере и переключайтесь только на эту реплику"
    todo_en = "set synchronous_standby_names on the primary, and fail over only to that standby"
    if not replication.observable:
        todo_ru += "; пока его нет, выдайте пользователю базы роль pg_read_all_stats"
        todo_en += "; until then, grant pg_read_all_stats to the database user"
    return CheckFinding(
        code=CODE, severity="warning", system="", kind="",
        ru=f"PostgreSQL: нет синхронной реплики (асинхронных подключено: {replication.standbys}), "
           "при переключении база может потерять отзыв согласия или удаление данных",
        en=f"PostgreSQL: no synchronous standby ({replication.standbys} asynchronous connected), "
           "so the database can lose a consent withdrawal or an erasure in a failover",
        todo_ru=todo_ru, todo_en=todo_en,
    )  # fmt: skip
