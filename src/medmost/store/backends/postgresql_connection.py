"""A PostgreSQL connection that reconnects automatically, and translation of server errors."""

import contextlib
import os
import selectors
import time
from collections.abc import Callable, Iterator

import psycopg
from psycopg import errors
from psycopg.conninfo import conninfo_to_dict

from medmost.domain.errors import StatementTimeout, Unusable
from medmost.store.backends import postgresql_arrays
from medmost.translation import gettext as _

SILENT_SECONDS = 10.0
"""A process that is silent this long during a transaction is presumed suspended or unreachable."""
SETTINGS = {
    "synchronous_commit": "on",
    "statement_timeout": "120s",
    "tcp_keepalives_idle": "10",
    "tcp_keepalives_interval": "5",
    "tcp_keepalives_count": "2",
}
"""Session settings that bound waiting times and make commits durable."""
_LIMITS = (
    "statement_timeout",
    "lock_timeout",
    "idle_in_transaction_session_timeout",
    "transaction_timeout",  # from PostgreSQL 17 on
)
_END_SILENT = """SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE datname = current_database() AND usename = current_user AND application_name ~ '^medmost [0-9]+$'
AND xact_start IS NOT NULL AND wait_event = 'ClientRead'
AND state_change < clock_timestamp() - %s * interval '1s'"""
_HAS_SPARE_CONNECTIONS = """SELECT 2 * count(*) <= current_setting('max_connections')::integer
AND (rolconnlimit < 0 OR 2 * count(*) FILTER (WHERE usename = rolname) <= rolconnlimit)
AND (datconnlimit < 0 OR 2 * count(*) FILTER (WHERE datid = pg_database.oid) <= datconnlimit)
FROM pg_stat_activity, pg_roles, pg_database
WHERE datid IS NOT NULL AND rolname = session_user AND pg_database.datname = current_database()
GROUP BY rolconnlimit, datconnlimit"""
MIN_SERVER_VERSION = 13
"""The first version with `pg_current_snapshot`."""
MAX_PREPARED_STATEMENTS = 400
"""A worker that serves bookings repeats more statements than psycopg's default of 100."""
POOLING_PROBES = 5
POOL_WAIT_SECONDS = 2.0
"""How long an optional connection waits for a session of a pooler."""
_FULL = (errors.DiskFull, errors.OutOfMemory)


class ServerConnection:
    """A single connection, used by a single thread."""

    def __init__(
        self,
        url: str,
        password: str | None,
        on_connect: Callable[[psycopg.Connection], None] | None = None,
        silence: float | None = None,
        *,
        is_optional: bool = False,
    ) -> None:
        """Store the connection parameters without connecting.

        `on_connect` is called with each new connection. `silence` is the idle transaction timeout in seconds,
        or None for a read-only connection, which blocks no other process. A change to `password` applies from
        the next connection. A connection that `is_optional` fails instead of waiting for a full pool.
        """
        self._url = url
        self.password = password
        self._greet = on_connect
        self._is_optional = is_optional
        self._settings = {
            "application_name": f"medmost {os.getpid()}{'' if silence else ' reads'}",
            **SETTINGS,
        }
        if silence is not None:
            waits = {"lock_timeout": silence / 2, "idle_in_transaction_session_timeout": silence}
            self._settings |= {name: f"{round(seconds * 1000)}ms" for name, seconds in waits.items()}
        self._connection: psycopg.Connection | None = None
        self._pooling_checked = silence is None  # the writer connects first, so its check covers the reader
        self.is_pooled = False
        """Whether the writer has connected through a pooler."""
        self.down_since: float | None = None
        """The monotonic time at which the current outage was first noticed."""

    def connection(self) -> psycopg.Connection:
        """Return the open connection, connecting first if necessary.

        Raises:
            psycopg.OperationalError: The connection attempt failed.
        """
        if self._connection is None or self._connection.closed:
            self._connection = self._connect()
            try:
                if self._greet is not None:
                    self._greet(self._connection)
            except BaseException:
                self._connection.close()  # the next call must repeat the checks
                raise
        return self._connection

    def _dial(self) -> psycopg.Connection:
        credentials = {} if self.password is None else {"password": self.password}
        if "target_session_attrs" not in conninfo_to_dict(self._url):
            # After a failover, any listed host can be a standby.
            credentials["target_session_attrs"] = "read-write"
        return psycopg.connect(
            self._url,
            autocommit=True,
            connect_timeout=5,
            keepalives_idle=20,
            keepalives_interval=5,
            keepalives_count=3,
            tcp_user_timeout=20000,
            client_encoding="UTF8",
            **credentials,  # type: ignore[arg-type]  # libpq connection parameters
        )

    def _connect(self) -> psycopg.Connection:
        connection = self._dial()
        connection.prepared_max = MAX_PREPARED_STATEMENTS
        postgresql_arrays.register_dumpers(connection)
        try:
            if (version := connection.info.server_version // 10_000) < MIN_SERVER_VERSION:
                raise old_server(version)
            if (encoding := connection.info.parameter_status("server_encoding")) != "UTF8":
                raise wrong_encoding(encoding)
            if self._is_optional:
                _await_session(connection)
            if not self._pooling_checked:
                self._reject_shared_sessions(connection)
                self._pooling_checked = True
            for name, value in self._settings.items():
                _set(connection, name, value)
        except BaseException:
            connection.close()
            raise
        return connection

    def _reject_shared_sessions(self, connection: psycopg.Connection) -> None:
        """Raise Unusable if a pooler shares server sessions, as PgBouncer does in transaction mode.

        This must run before anything is set or locked in the session. An idle pooler reuses one session, so
        a second client is needed: it either gets the same session or displaces the first client from it.
        """
        first = _session_pid(connection)
        if first == connection.info.backend_pid:
            return  # a direct connection: a pooler reports a process ID of its own
        self.is_pooled = True
        with self._dial() as other:
            for __ in range(POOLING_PROBES):
                if _session_pid(connection) != first or _session_pid(other) == first:
                    raise shared_sessions()

    def end_outage_if_connected(self) -> None:
        if not self.lost():
            self.down_since = None

    def lost(self) -> bool:
        """Return whether the connection is closed, to distinguish a disconnect from a rejected statement."""
        return self._connection is None or self._connection.closed

    def roll_back(self) -> None:
        """Roll back the current transaction. A closed connection needs no rollback."""
        if self._connection is not None and not self._connection.closed:
            with contextlib.suppress(psycopg.OperationalError):
                # Unlike a ROLLBACK statement, this always clears psycopg's cache of prepared statements,
                # which can list statements that an aborted pipeline never prepared.
                self._connection.rollback()

    def close(self) -> None:
        """Release advisory locks explicitly and close, because the server may detect a disconnect late."""
        if self._connection is not None:
            with contextlib.suppress(psycopg.Error):
                self._connection.execute("SELECT pg_advisory_unlock_all()")
            self._connection.close()
        self._connection = None


class ServerClock:
    """The server's time, extrapolated with the local monotonic clock instead of the local wall clock."""

    AGAIN = 30.0

    def __init__(self) -> None:
        self._ahead: float | None = None
        self._checked_at = 0.0

    def now(self) -> float:
        return time.time() if self._ahead is None else time.monotonic() + self._ahead

    def check(self, connection: psycopg.Connection) -> None:
        """Resynchronize with the server periodically, ignoring differences within the round-trip time."""
        started = time.monotonic()
        if self._ahead is not None and started - self._checked_at < self.AGAIN:
            return
        row = connection.execute("SELECT extract(epoch FROM clock_timestamp())::float8").fetchone()
        self._checked_at = time.monotonic()
        offset = float(row[0] if row else 0) - (started + self._checked_at) / 2
        if self._ahead is None or abs(offset - self._ahead) > max(0.05, self._checked_at - started):
            self._ahead = offset


def has_spare_connections(connection: psycopg.Connection) -> bool:
    """Return whether the server, the role and the database each use at most half of their connections."""
    return connection.execute(_HAS_SPARE_CONNECTIONS).fetchone() == (True,)


def end_silent(connection: psycopg.Connection, seconds: float) -> None:
    """Terminate the sessions of processes that were suspended between two statements of a pipeline.

    The server considers such a session active rather than idle, so its own timeouts do not apply.
    """
    connection.execute(_END_SILENT, (seconds,))


@contextlib.contextmanager
def without_limits(connection: psycopg.Connection) -> Iterator[None]:
    """Disable the timeouts of an autocommit connection, for work that scales with the database size.

    The application name is changed too, so that `end_silent` in other processes ignores the session.
    """
    names = [*_LIMITS, "application_name"]
    previous = connection.execute(
        "SELECT name, setting FROM pg_settings WHERE name = ANY(%s)", (names,)
    ).fetchall()
    for name, value in previous:
        _set(connection, name, f"{value} at long work" if name == "application_name" else "0")
    try:
        yield
    finally:
        if not connection.closed:
            for name, value in previous:
                _set(connection, name, value)


def _set(connection: psycopg.Connection, name: str, value: str) -> None:
    connection.execute("SELECT set_config(%s, %s, false)", (name, value))


def _await_session(connection: psycopg.Connection) -> None:
    """Raise OperationalError if a pooler has accepted the connection, but has no free session for it."""
    connection.pgconn.send_query(b"SELECT 1")
    with selectors.DefaultSelector() as selector:
        selector.register(connection.fileno(), selectors.EVENT_READ)
        if not selector.select(POOL_WAIT_SECONDS):
            raise errors.ConnectionTimeout
    while connection.pgconn.get_result() is not None:
        pass


def _session_pid(connection: psycopg.Connection) -> int:
    row = connection.execute("SELECT pg_backend_pid()", prepare=False).fetchone()
    assert row is not None
    return int(row[0])


def as_unusable(error: psycopg.Error, *, disconnected: bool = False) -> BaseException:
    """Translate an operational error to Unusable. Return other errors, such as invalid SQL, unchanged."""
    if isinstance(error, _FULL):
        return Unusable(
            "MM-STATE-WRITE",
            _(
                t"the PostgreSQL server cannot write to the database ({_error_summary(error)}): check the "
                t"free space on its disk"
            ),
        )
    if isinstance(error, errors.QueryCanceled) and not disconnected:
        return StatementTimeout(
            "MM-STATE-TIMEOUT",
            _(
                t"a database statement took too long or was canceled ({_error_summary(error)}): retry, and "
                t"if it fails again, find the statement in the PostgreSQL log"
            ),
        )
    if disconnected or isinstance(
        error, (psycopg.OperationalError, errors.InsufficientPrivilege, errors.ReadOnlySqlTransaction)
    ):
        return Unusable(
            "MM-STATE-SERVER",
            _(
                t"the PostgreSQL server is not accepting queries ({_error_summary(error)}): check state.url, "
                t"the server and the database user's privileges"
            ),
        )
    return error


def contended(error: psycopg.Error) -> Unusable:
    return Unusable(
        "MM-STATE-CONTENDED",
        _(
            t"other transactions have locked state rows for too long ({_error_summary(error)}): check the "
            t"locks on the server"
        ),
    )


def name_lost(name: str) -> Unusable:
    return Unusable(
        "MM-STATE-NAME",
        _(
            t"the connection to PostgreSQL was lost, and another process has taken the name {name}: retry "
            t"the command"
        ),
    )


def old_server(version: int) -> Unusable:
    message = _("the server runs PostgreSQL {version}, but {required} or newer is required: upgrade it")
    return Unusable("MM-STATE-VERSION", message.format(version=version, required=MIN_SERVER_VERSION))


def wrong_encoding(encoding: str | None) -> Unusable:
    return Unusable(
        "MM-STATE-ENCODING",
        _(
            t"the PostgreSQL database uses the encoding {encoding}, but UTF8 is required: create it again "
            t"(createdb --encoding=UTF8 --template=template0)"
        ),
    )


def shared_sessions() -> Unusable:
    return Unusable(
        "MM-STATE-POOLER",
        _(
            "the connection pooler (such as PgBouncer) runs in transaction or statement mode, but medmost "
            "needs session-level locks: set pool_mode = session, or point state.url at the server itself"
        ),
    )


def standby_missing() -> Unusable:
    return Unusable(
        "MM-STATE-STANDBY",
        _(
            "PostgreSQL cannot commit without its synchronous standby: start the standby, or change "
            "synchronous_standby_names"
        ),
    )


def rolled_back() -> Unusable:
    return Unusable(
        "MM-STATE-ROLLBACK",
        _(
            "the PostgreSQL server has changed or lost its latest transactions: "
            "when medmost connects again, it will pause sending unless every commit is present"
        ),
    )


def unknown_commit(error: psycopg.Error) -> Unusable:
    return Unusable(
        "MM-STATE-COMMIT",
        _(
            t"it is unknown whether the PostgreSQL server applied the last commit ({_error_summary(error)}): "
            t"check the result before you repeat the action"
        ),
    )


def _error_summary(error: psycopg.Error) -> str:
    """Return the first line of the error message. Later lines may contain data values."""
    lines = str(error).strip().splitlines()
    return lines[0] if lines else type(error).__name__
