"""Turn the town's database into a city's by copying its rows with SQL.

Each copy gets its own IDs and blind indexes. As after a migration, policies have the lowest IDs and slots the
highest. The tables that grow with time get rows in proportion to the pairs.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any, Final

import psycopg

from benchmarks.city.population import DAY, HISTORY_DAYS
from benchmarks.scale.bodies import PREFIX_BYTES

SHARES: Final = {
    ("policy", "level"): 0.02,
    ("request", "level"): 0.01,
    ("visit", "level"): 0.2,
    ("visit", "no_consent"): 0.1,
    ("result", "level"): 0.15,
    ("result", "withheld"): 0.25,
    ("result", "no_consent"): 0.1,
    ("vaccination", "level"): 0.1,
    ("vaccination", "no_consent"): 0.03,
    ("slot", "level"): 0.04,
}
"""The share of the pairs by kind and state. A person has 50 pairs, as in Moscow."""
KINDS: Final = tuple(dict.fromkeys(kind for kind, _ in SHARES))
CLINICS: Final = 660
SCHEDULES_PER_PAIR: Final = 55_000 / 2_000_000
"""The large state has as many open schedules as Moscow."""
JOURNAL_MONTHS: Final = 35
LAST_COPY: Final = 10**9
"""The copies of pairs have IDs up to this one. medmost derives its own from the clock, so they are higher."""
ROW_OFFSET: Final = 10**6
"""In other tables, the IDs of copies start above this one."""
_REBUILT: Final = ("pair", "alias", "record_clinic", "document", "journal_pair", "journal_way", "inbox")
_PAIR: Final = "first + k"


class _Builder:
    """SQL expressions can use `t`, the original row, and `k`, the number of its copy."""

    def __init__(self, connection: psycopg.Connection[Any], pairs: int) -> None:
        self._connection = connection
        self._pairs = pairs
        self._now = time.time()

    def run(self, statement: str) -> list[Any]:
        cursor = self._connection.execute(statement.encode())
        return cursor.fetchall() if cursor.description else []

    def choose_originals(self) -> None:
        """List the pairs to copy. Those that wait for an operator are work, and are not copied."""
        shares = ", ".join(
            str((kind, state, share, KINDS.index(kind))) for (kind, state), share in SHARES.items()
        )
        self.run(
            f"""CREATE TEMP TABLE original AS
            SELECT id AS original, copies, SUM(copies) OVER (ORDER BY place, id) - copies AS first,
                SUM(copies::float8) OVER (PARTITION BY place) AS total,
                SUM(copies) OVER (PARTITION BY place ORDER BY id) - copies AS earlier
            FROM (
                SELECT id, place,
                    ceil({self._pairs} * share / COUNT(*) OVER (PARTITION BY kind, state))::integer AS copies
                FROM pair JOIN (VALUES {shares}) AS shares (kind, state, share, place) USING (kind, state)
            ) AS chosen"""
        )
        if missing := SHARES.keys() - self.run("SELECT kind, state FROM pair"):
            raise RuntimeError(f"the town has no pairs in these states: {sorted(missing)}")

    def copy(self, table: str, /, by: str = "pair", step: int = 1, **changed: str) -> None:
        """Copy the rows whose column `by` names an original, for every `step`-th copy of that pair."""
        names = self.run(
            f"SELECT attname FROM pg_attribute WHERE attrelid = '{table}'::regclass AND attnum > 0 "
            "AND NOT attisdropped ORDER BY attnum"
        )
        changed[by] = _PAIR
        values = ", ".join(changed.get(name, f't."{name}"') for (name,) in names)
        source = f"(SELECT * FROM {table} JOIN original ON original = {by} ORDER BY first) AS t"
        self.run(f"INSERT INTO {table} SELECT {values} FROM {source}, generate_series(1, copies, {step}) k")

    def copy_pairs(self) -> None:
        [(people,)] = self.run("SELECT copies FROM original ORDER BY first LIMIT 1")

        def personal(*columns: str) -> dict[str, str]:
            return {column: _blind(column, f"k % {people}") for column in columns}

        def spread(is_linked: bool) -> str:
            """Return the patient of a record's copy, such that all have the same number of records."""
            [(indexes, count)] = self.run(
                "SELECT array_agg(patient_index)::text, COUNT(*) FROM pair JOIN original ON id = original "
                f"WHERE kind = 'policy' AND (patient_index IN (SELECT policy_index FROM link)) = {is_linked}"
            )
            return _blind(f"('{indexes}'::bytea[])[1 + ({_PAIR}) / {people} % {count}]", f"k % {people}")

        linked_patient = spread(is_linked=True)
        patient = (
            f"CASE WHEN kind IN ('policy', 'slot') THEN {_blind('patient_index', f'k % {people}')} "
            f"WHEN state = 'no_consent' THEN {spread(is_linked=False)} ELSE {linked_patient} END"
        )
        is_closed = "kind IN ('visit', 'result') AND state = 'level' AND k % 60 = 0"
        age = "(1 - (earlier + k) / total)"
        days = f"CASE kind WHEN 'slot' THEN 12 ELSE {HISTORY_DAYS} END"
        modified = f"1000 * ({self._now - 2 * DAY} - {DAY} * {days} * {age})"
        row_id = f"{ROW_OFFSET} + row_number() OVER ()"
        self.copy(
            "pair",
            by="id",
            key_index=_blind("key_index", "k"),
            key_live=f"CASE WHEN {is_closed} THEN 0 ELSE key_live END",
            state=f"CASE WHEN {is_closed} THEN 'closed' ELSE state END",
            g_ref="g_ref || '.' || k",
            e_ref="e_ref || '.' || k",
            g_modified=f"CASE WHEN g_modified IS NOT NULL THEN {modified} END",
            e_modified=f"CASE WHEN e_modified IS NOT NULL THEN {modified} END",
            patient_index=patient,
        )
        self.copy("alias", ref="ref || '.' || k")
        self.copy("known_snils", **personal("snils_index"))
        self.copy("former_patient", **personal("patient_index"))
        self.copy("number_history", **personal("patient_index"))
        self.copy("number_assignment", id=row_id, **personal("patient_index", "holder_index"))
        self.copy("link", by="policy_pair", id=row_id, **personal("policy_index", "account_index"))
        self.copy("pair_cause")
        self.copy("pair_day")
        self.copy("upcoming_appointment", step=20)
        self.copy("offer", name="name || '.' || k", under="under || '.' || k")
        self.copy("record_clinic", organization=_clinic(_PAIR))
        self.copy(
            "document",
            id=row_id,
            body=f"substr(body, 1, {PREFIX_BYTES})",  # PostgreSQL stores a file outside the table anyway
            uid="md5(uid || k)",
            doctor_index=_blind("doctor_index", "k / 10"),
            patient_index=linked_patient,
        )

    def add_schedules(self) -> None:
        """Add the schedules of the other clinics to the booking index. They have no pairs."""
        count = int(self._pairs * SCHEDULES_PER_PAIR)
        self.run(
            "INSERT INTO offer (pair, kind, name, under, at, speciality) "
            f"SELECT {LAST_COPY} - n, 'schedule', 'city-' || n, {_clinic('n')}, {int(self._now) + 30 * DAY}, "
            f"codes[1 + n / {CLINICS} % cardinality(codes)] FROM generate_series(1, {count}) AS n, "
            "(SELECT array_agg(DISTINCT speciality) AS codes FROM offer WHERE kind = 'schedule') AS town"
        )

    def _rows(self, share: float, days: int) -> str:
        """Return a source of rows with a number `n` and a time `at`, which are spread over the last days."""
        count = int(self._pairs * share)
        at = f"{self._now - 3600} - {days * DAY} * (1 - n::float8 / {count})"
        return f"(SELECT n, {at} AS at FROM generate_series(1, {count}) AS n) AS history"

    def add_history(self) -> None:
        self.run(f"INSERT INTO inbox SELECT 'emias', 'msg_' || md5(n::text), at FROM {self._rows(0.2, 28)}")
        self.run(
            "INSERT INTO booking (pair, act, at, until, callers, outcome, seconds) "
            f"SELECT n, 'book', at, 0, 1, 'done', 1 FROM {self._rows(0.1, 360)}"
        )
        self.run(
            "INSERT INTO policy_check (link, next_at, asked_at, pair, version) "
            f"SELECT link.id, {self._now} + {DAY} * (2 + link.id % 28), {self._now}, pair.id, e_version "
            f"FROM link JOIN pair ON pair.id = policy_pair WHERE policy_pair <= {LAST_COPY}"
        )

    def add_journal(self) -> None:
        """Add monthly partitions with the entries of a former process. Their hashes form no chain."""
        today = datetime.fromtimestamp(self._now, UTC)
        next_month = 12 * today.year + today.month
        months = range(next_month - 1 - JOURNAL_MONTHS, next_month + 1)
        starts = [datetime(month // 12, month % 12 + 1, 1, tzinfo=UTC) for month in months]
        [(first,)] = self.run("SELECT relname FROM pg_class WHERE relname ~ '^journal_before_[0-9_]+$'")
        self.run(f"ALTER TABLE journal DETACH PARTITION {first}")
        self.run(f"ALTER TABLE {first} RENAME TO journal_{starts[-2]:%Y_%m}")
        for start, end in pairwise(starts):
            name = f"journal_{start:%Y_%m}"
            bounds = f"FROM ({start.timestamp()}) TO ({end.timestamp()})"
            columns = "LIKE journal INCLUDING DEFAULTS, PRIMARY KEY (writer, seq)"
            self.run(f"CREATE TABLE IF NOT EXISTS {name} ({columns})")
            self.run(f"ALTER TABLE journal ATTACH PARTITION {name} FOR VALUES {bounds}")
        rows = self._rows(0.25, 30 * JOURNAL_MONTHS)
        act = "(ARRAY['webhook', 'claim', 'answer'])[1 + n % 3]"
        members = f"'act', {act}, 'at', at, 'seq', n, 'writer', 'main-9'"
        entry = f"json_build_object({members}, 'pairs', json_build_object(n, 'level g1 e1'))"
        self.run(
            f"INSERT INTO journal SELECT 'main-9', n, at, {entry}, sha256(int4send(n)), {act} FROM {rows}"
        )
        self.run(f"INSERT INTO journal_pair SELECT n, 'main-9', n FROM {rows}")
        self.run(f"INSERT INTO journal_way SELECT 'msg_' || left(md5(n::text), 16), 'main-9', n FROM {rows}")

    @contextmanager
    def without_indexes(self) -> Iterator[None]:
        """Drop the indexes of the largest tables, and build them again after the block."""
        indexes = self.run(
            "SELECT indrelid::regclass::text, indexrelid::regclass::text, indisprimary, "
            f"pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid::regclass::text IN {_REBUILT}"
        )
        for table, name, is_primary, _ in indexes:
            self.run(f"ALTER TABLE {table} DROP CONSTRAINT {name}" if is_primary else f"DROP INDEX {name}")
        yield
        for table, name, is_primary, definition in indexes:
            self.run(definition)
            if is_primary:
                self.run(f"ALTER TABLE {table} ADD PRIMARY KEY USING INDEX {name}")


def _clinic(number: str) -> str:
    return f"'1.2.643.5.1.13.13.12.2.77.' || 90000 + ({number}) % {CLINICS}"


def _blind(column: str, number: str) -> str:
    return f"decode(md5({column} || int4send({number})), 'hex')"


def multiply(url: str, pairs: int) -> None:
    """Add about this number of pairs to a database that no process uses."""
    with psycopg.connect(url, autocommit=True) as connection:
        builder = _Builder(connection, pairs)
        builder.run("SET session_replication_role = replica; SET jit = off")  # a replica runs no triggers
        builder.choose_originals()
        for table in _REBUILT:
            builder.run(f"ALTER TABLE {table} SET UNLOGGED")
        with builder.without_indexes():
            builder.copy_pairs()
            builder.add_schedules()
            builder.add_history()
            builder.add_journal()
        for table in ("pair", "document"):
            counts = f"SELECT '{table}', kind, state, COUNT(*) FROM {table} GROUP BY kind, state"
            builder.run(f"DELETE FROM tally_change WHERE what = '{table}'; INSERT INTO tally_change {counts}")
        builder.run("VACUUM ANALYZE")
