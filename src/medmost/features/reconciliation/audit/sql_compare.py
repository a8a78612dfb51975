"""Comparison of one kind's record digests in SQL. It deliberately shares no code with the merge."""

from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec

from medmost.domain.record import Side
from medmost.features.reconciliation.audit.digest import DIGEST_BYTES, Digester, RecordDigest
from medmost.features.reconciliation.audit.scratch_db import ScratchDb

COLUMNS: Final = (
    "side UTINYINT, ref VARCHAR, place UBIGINT, version BIGINT, doc UBIGINT, account VARCHAR, "
    "expires DOUBLE, "
    "key UBIGINT, details UBIGINT, released BOOLEAN, alone BOOLEAN, row UBIGINT"
)
"""The fixed columns of a digest table.

`place` is a hash of the side and reference, and `row` is a hash of all field digests. They are followed by
one column for each parent (`p0`, …) and each field (`f0`, …).
"""

PLAIN: Final = (
    "account = 'live' AND key IS NOT NULL AND NOT released AND NOT alone AND (expires IS NULL "
    "OR expires > {now})"
)
ADD: Final = """
INSERT INTO {target} SELECT
    $1, ref, hash($1, ref), version, doc, account, expires, key, details, released, alone, hash(digests)
    {parents} {fields}
FROM (SELECT unnest($2::VARCHAR[]) AS ref, unnest($3::BIGINT[]) AS version, unnest($4::VARCHAR[]) AS account,
    unnest($5::UBIGINT[]) AS doc, unnest($6::DOUBLE[]) AS expires, unnest($7::UBIGINT[]) AS key,
    unnest($8::BOOLEAN[]) AS released, unnest($9::BOOLEAN[]) AS alone,
    unnest($10::VARCHAR[]) AS digests, unnest($11::UBIGINT[]) AS details {given})
"""
COUNT: Final = "SELECT count(*) FROM {table}"
HIT: Final = (
    "CREATE OR REPLACE TEMP TABLE hit AS SELECT doc FROM {seen} WHERE doc IN (SELECT unnest($1::UBIGINT[]))"
)
MARK_UNCHANGED: Final = "INSERT INTO {again} SELECT doc FROM hit"
UPDATE_CACHE: Final = (
    "DELETE FROM {seen} WHERE doc IS NULL OR doc NOT IN (SELECT doc FROM {again})",
    "INSERT INTO {seen} SELECT * FROM {fresh}",
    "DROP TABLE {fresh}",
    "DROP TABLE {again}",
)
"""The statements that update the cache: retain unchanged rows, delete the others and insert the new rows."""
REPEATED_RECORDS: Final = (
    "INSERT INTO twice SELECT place FROM {seen} WHERE {part} GROUP BY place HAVING count(*) > 1"
)
IRREGULAR_KEYS: Final = """
INSERT INTO odd SELECT key FROM {seen} WHERE {plain} AND {part} GROUP BY key
HAVING count(*) <> 2 OR bit_xor(side) <> 1 OR bit_xor(row) <> 0
"""
"""The query for keys that do not have exactly one record on each side with identical fields."""
REPEATED_KEYS: Final = (
    "INSERT INTO odd SELECT key FROM {seen} SEMI JOIN twice USING (place) WHERE key IS NOT NULL"
)
COUNTED: Final = """
SELECT side, CASE WHEN account = 'live' AND expires <= {now} THEN 'expired' ELSE account END, count(*)
FROM {seen} {once} GROUP BY ALL
"""
RECORD: Final = """
CREATE TEMP TABLE record AS
SELECT * FROM {seen} SEMI JOIN odd USING (key) {once} WHERE {plain}
UNION ALL SELECT * FROM {seen} {once}
WHERE account IN ('live', 'invalid') AND NOT coalesce(expires <= {now}, false)
    AND NOT coalesce({plain}, false)
"""
NEWEST: Final = """
INSERT INTO record SELECT * FROM {seen} SEMI JOIN twice USING (place)
QUALIFY row_number() OVER (PARTITION BY place ORDER BY version DESC) = 1
"""
PREPARE: Final = """
CREATE TEMP VIEW present AS SELECT * FROM record
    WHERE account IN ('live', 'invalid') AND NOT coalesce(expires <= {now}, false);
CREATE TEMP TABLE twins AS SELECT side, key, details FROM present WHERE key IS NOT NULL AND NOT released
    GROUP BY ALL HAVING count(*) > 1;
CREATE TEMP TABLE matched (g VARCHAR, e VARCHAR);
CREATE TEMP TABLE classified (what VARCHAR, g VARCHAR, gv BIGINT, e VARCHAR, ev BIGINT, mask UHUGEINT);
CREATE TEMP VIEW taken AS SELECT 0::UTINYINT AS side, g AS ref FROM matched
    UNION ALL SELECT 1::UTINYINT, e FROM matched
"""
MATCH_BOUND: Final = """
INSERT INTO matched SELECT b.g, b.e FROM bound b
    JOIN present g ON g.side = 0 AND g.ref = b.g JOIN present e ON e.side = 1 AND e.ref = b.e
"""
MATCH_KEYS: Final = """
INSERT INTO matched
WITH rest AS (
    SELECT side, ref, key, {released} AS released, {details} AS details,
           row_number() OVER (PARTITION BY side, key, {released}, {details} ORDER BY alone, ref) AS n
    FROM present ANTI JOIN taken USING (side, ref) WHERE key IS NOT NULL)
SELECT g.ref, e.ref FROM rest g JOIN rest e
    ON g.side = 0 AND e.side = 1 AND g.key = e.key AND g.released = e.released AND g.details = e.details
    AND g.n = e.n
"""
CLASSIFY_PAIRS: Final = """
INSERT INTO classified
    SELECT CASE WHEN g.account = 'invalid' OR e.account = 'invalid' THEN 'invalid'
                WHEN g.row = e.row THEN 'level' ELSE 'differing' END,
        g.ref, g.version, e.ref, e.version, CASE WHEN g.row = e.row THEN 0 ELSE {mask} END
    FROM (SELECT * FROM matched WHERE hash(g) % {parts} = {part}) m
    JOIN present g ON g.side = 0 AND g.ref = m.g JOIN present e ON e.side = 1 AND e.ref = m.e
    WHERE NOT EXISTS (SELECT 1 FROM twins t WHERE NOT g.released AND t.side = 0 AND t.key = g.key
        AND t.details = g.details)
      AND NOT EXISTS (SELECT 1 FROM twins t WHERE NOT e.released AND t.side = 1 AND t.key = e.key
        AND t.details = e.details)
"""
"""The query that classifies matched records. Bit n of the mask is set if field n differs."""
CLASSIFY_SINGLES: Final = """
INSERT INTO classified
    SELECT CASE WHEN account = 'invalid' THEN 'invalid' WHEN alone THEN 'rejected'
                WHEN side = 0 THEN 'missing_at_emias' ELSE 'missing_at_gosuslugi' END,
        CASE WHEN side = 0 THEN ref END, CASE WHEN side = 0 THEN version END,
        CASE WHEN side = 1 THEN ref END, CASE WHEN side = 1 THEN version END, released::INTEGER
    FROM (SELECT side, ref, version, account, alone, key, details, released FROM present) p
    ANTI JOIN taken USING (side, ref)
    WHERE key IS NULL OR released
       OR NOT EXISTS (SELECT 1 FROM twins t WHERE t.side = p.side AND t.key = p.key AND t.details = p.details)
"""
DUPLICATES: Final = """
SELECT p.side, list(p.ref ORDER BY p.ref)[:10] FROM present p
JOIN twins t ON t.side = p.side AND t.key = p.key AND t.details = p.details
WHERE NOT p.released GROUP BY p.side, p.key, p.details ORDER BY 1, 2
"""
ORPHANS: Final = """
SELECT s.side, s.ref, s.version FROM {seen} s
WHERE s.{field} IS NOT NULL AND s.account = 'live' AND NOT coalesce(s.expires <= {now}, false)
  AND NOT EXISTS (SELECT 1 FROM {parent} p WHERE p.side = s.side AND p.key = s.{field}
                  AND p.account IN ('live', 'invalid'))
ORDER BY 1, 2
"""
_TEMP_OBJECTS = (
    "TABLE odd",
    "TABLE twice",
    "TABLE bound",
    "VIEW taken",
    "VIEW present",
    "TABLE record",
    "TABLE twins",
    "TABLE matched",
    "TABLE classified",
)
RESET_TEMP_TABLES: Final = (
    *(f"DROP {name.replace(' ', ' IF EXISTS temp.')}" for name in _TEMP_OBJECTS),
    "CREATE TEMP TABLE twice (place UBIGINT)",
    "CREATE TEMP TABLE odd (key UBIGINT)",
    "CREATE TEMP TABLE bound (g VARCHAR, e VARCHAR)",
)
"""The statements that reset the temporary tables left by the previous kind's comparison."""

SIDES = (Side.GOSUSLUGI, Side.EMIAS)
BATCH = 500
WIDE_ROW_FACTOR = 4
"""The factor by which a row's memory use grows when it includes the field digests."""


class ComparedObject(msgspec.Struct, frozen=True):
    """An object that was not in sync in the initial comparison."""

    what: str
    refs: dict[Side, str | None]
    versions: dict[Side, int | None]
    fields: tuple[str, ...] = ()
    others: tuple[str, ...] = ()
    is_released: bool = False  # a record without a counterpart has released its key


class SqlComparison:
    """A comparison of one kind's records in both systems.

    Add the records, call `classify`, and then read the results. The digests remain in the scratch database so
    that child kinds can check their references.

    This class is not thread-safe, and only one comparison at a time can use a scratch database.
    """

    def __init__(self, db: ScratchDb, digester: Digester, *, name: str = "", temporary: bool = True) -> None:
        """Prepare the tables for a comparison.

        `name` identifies the rules that produce the digests, and cached digests from other rules are dropped.
        If `temporary` is true, the digests are not cached.
        """
        self._db = db
        self._names = digester.names
        self._parents = digester.parents
        self.kind = digester.kind.name
        self._schema = db.database_name(temporary=temporary)
        self._now = 0.0
        self.seen_table = f'{self._schema}."seen {self.kind} {name}"'
        self._drop_outdated_tables(name)
        db.run("BEGIN")
        self._adding = True
        self.cached_count = self._create_tables()
        for query in RESET_TEMP_TABLES:
            db.run(query)
        self._insert_query = self._build_insert_query()

    def _create_tables(self) -> int:
        """Create the tables and return the number of cached digests from the last audit.

        If there are cached digests, new rows go into a staging table until both systems have been read.
        """
        parent_columns = "".join(f", p{index} UBIGINT" for index in range(len(self._parents)))
        columns = (
            COLUMNS + parent_columns + "".join(f", f{index} UBIGINT" for index in range(len(self._names)))
        )
        self._target = self.seen_table
        self._unchanged_table = f'{self._schema}."again"'
        self._db.run(f"CREATE TABLE IF NOT EXISTS {self.seen_table} ({columns})")
        cached_count = self._count(self.seen_table)
        if not cached_count:
            return 0
        self._target = f'{self._schema}."fresh"'
        self._db.run(f"CREATE OR REPLACE TABLE {self._target} ({columns})")
        self._db.run(f"CREATE OR REPLACE TABLE {self._unchanged_table} (doc UBIGINT)")
        return cached_count

    def _build_insert_query(self) -> str:
        parents = range(len(self._parents))
        width = 2 * DIGEST_BYTES
        digests = [
            f"digests[{index + 1}:{index + width}]" for index in range(0, width * len(self._names), width)
        ]
        return ADD.format(
            target=self._target,
            given="".join(f", unnest(${index + 12}::UBIGINT[]) AS p{index}" for index in parents),
            parents="".join(f", p{index}" for index in parents),
            fields="".join(f", ('0x' || {digest})::UBIGINT" for digest in digests),
        )

    def _drop_outdated_tables(self, name: str) -> None:
        query = (
            "SELECT table_name FROM duckdb_tables() WHERE database_name = ? AND starts_with(table_name, ?)"
        )
        for (table,) in self._db.run(query, [self._schema, f"seen {self.kind} "]).fetchall():
            if table != f"seen {self.kind} {name}":
                self._db.run(f'DROP TABLE {self._schema}."{table}"')

    def _count(self, table: str) -> int:
        return int(self._db.run(COUNT.format(table=table)).fetchone()[0])

    # ------------------------------------------------------------ loading
    def retain_cached(self, docs: Sequence[int]) -> set[int]:
        """Return the document digests that are in the cache, and retain their rows.

        These records do not need to be added again.
        """
        self._db.run(HIT.format(seen=self.seen_table), [list(docs)])
        self._db.run(MARK_UNCHANGED.format(again=self._unchanged_table))
        return {doc for (doc,) in self._db.run("SELECT doc FROM hit").fetchall()}

    def add(self, side: Side, records: Sequence[RecordDigest]) -> None:
        """Add a page of records. If a record is added more than once, its newest version is used."""
        if not records:
            return
        columns = [
            [record.ref for record in records],
            [record.version for record in records],
            [record.account for record in records],
            [record.doc for record in records],
            [record.expires for record in records],
            [record.key for record in records],
            [record.released for record in records],
            [record.alone for record in records],
            [record.digests for record in records],
            [record.details for record in records],
            *(
                [record.parents[index] if record.parents else None for record in records]
                for index in range(len(self._parents))
            ),
        ]
        self._db.run(self._insert_query, [SIDES.index(side), *columns])

    def bind(self, refs: Sequence[tuple[str, str]]) -> None:
        """Add the (Gosuslugi, EMIAS) references of existing pairs, which are matched before any keys."""
        if refs:
            self._db.run(
                "INSERT INTO bound SELECT unnest($1::VARCHAR[]), unnest($2::VARCHAR[])",
                [[g for g, _ in refs], [e for _, e in refs]],
            )

    def end_adding(self) -> None:
        """Commit the digests after both systems have been read, and delete outdated cached rows."""
        if not self._adding:
            return
        self._adding = False
        for query in UPDATE_CACHE if self.cached_count else ():
            self._db.run(query.format(seen=self.seen_table, fresh=self._target, again=self._unchanged_table))
        self._db.run("COMMIT")

    # ------------------------------------------------------------ comparing
    def classify(self, now: float = 0.0) -> None:
        """Match and classify the added records.

        Records are matched first by existing pair, then by key and release status, and finally by key alone.
        Records that have expired by `now`, a Unix time, are not compared.
        """
        self._now = now
        self.end_adding()
        parts = -(-self._count(self.seen_table) // self._db.max_rows_per_batch) or 1
        for part in range(parts):
            self._run(REPEATED_RECORDS, part=f"place % {parts} = {part}")
        for part in range(parts):
            self._run(IRREGULAR_KEYS, part=f"key % {parts} = {part}")
        repeated = bool(self._count("twice"))
        self._once = "ANTI JOIN twice USING (place)" if repeated else ""
        if repeated:
            self._run(REPEATED_KEYS)
        self._run(RECORD)
        if repeated:
            self._run(NEWEST)
        self._run(PREPARE)
        if self._count("record"):  # planning the queries takes about 30 ms, even if there are no rows
            self._classify_irregular_records()

    def _classify_irregular_records(self) -> None:
        """Match and classify the records that have no identical counterpart with the same key."""
        self._run(MATCH_BOUND)
        if self._count("record WHERE details <> 0"):
            self._run(MATCH_KEYS, released="released", details="details")
        self._run(MATCH_KEYS, released="released", details="false")
        self._run(MATCH_KEYS, released="false", details="false")
        mask = " + ".join(
            f"((g.f{index} <> e.f{index})::UHUGEINT << {index})" for index in range(len(self._names))
        )
        parts = -(-self._count("matched") * WIDE_ROW_FACTOR // self._db.max_rows_per_batch)
        for part in range(parts):
            self._run(CLASSIFY_PAIRS, mask=mask or "0", parts=str(parts), part=str(part))
        self._run(CLASSIFY_SINGLES)

    def _run(self, query: str, **extra: str) -> list[tuple[int, ...]]:
        plain = PLAIN.format(now=self._now)
        placeholders = {
            "seen": self.seen_table,
            "now": self._now,
            "plain": plain,
            "once": getattr(self, "_once", ""),
        } | extra
        return list(self._db.run(query.format(**placeholders)).fetchall())

    # ------------------------------------------------------------ results
    def records(self) -> dict[tuple[Side, str], int]:
        """Return the number of records by side and category."""
        rows = self._run(COUNTED)
        if self._once:
            rows += self._run(
                COUNTED.replace("{once}", ""), seen="(SELECT * FROM record SEMI JOIN twice USING (place))"
            )
        counts: dict[tuple[Side, str], int] = {}
        for side, category, count in rows:
            counts[SIDES[side], str(category)] = counts.get((SIDES[side], str(category)), 0) + count
        return counts

    def count_without_confirmation(self) -> dict[str, int]:
        """Count the objects that need no confirmation: those in sync, and those valid on one side only."""
        (plain,) = self._run("SELECT count(*) FROM {seen} {once} WHERE {plain}")
        (irregular,) = self._run("SELECT count(*) FROM record {once} WHERE {plain}")
        query = "SELECT what, count(*) FROM classified WHERE what IN ('level', 'rejected') GROUP BY what"
        counts = {str(what): int(number) for what, number in self._db.run(query).fetchall()}
        in_sync = counts.get("level", 0) + (plain[0] - irregular[0]) // 2
        return ({"level": in_sync} if in_sync else {}) | {
            what: n for what, n in counts.items() if what != "level"
        }

    def count_valid_only_at_emias(self) -> int:
        query = "SELECT count(*) FROM classified WHERE what = 'rejected' AND g IS NULL"
        return int(self._db.run(query).fetchall()[0][0])

    def mismatches(self) -> Iterator[list[ComparedObject]]:
        """Yield the objects that are not in sync, in batches."""
        connection = self._db.connection
        connection.execute(
            "SELECT what, g, gv, e, ev, mask FROM classified WHERE what NOT IN ('level', "
            "'rejected') ORDER BY what, g, e"
        )
        while rows := connection.fetchmany(BATCH):
            yield [self._mismatch_from_row(row) for row in rows]
        connection.execute(DUPLICATES)
        while rows := connection.fetchmany(BATCH):
            yield [
                ComparedObject(
                    "duplicate", {SIDES[side]: refs[0], SIDES[side].other: None}, {}, (), tuple(refs[1:])
                )
                for side, refs in rows
            ]

    def _mismatch_from_row(self, row: Sequence[Any]) -> ComparedObject:
        what, g, gv, e, ev, mask = row
        fields = tuple(name for index, name in enumerate(self._names) if int(mask) >> index & 1)
        refs = {Side.GOSUSLUGI: g, Side.EMIAS: e}
        versions = {Side.GOSUSLUGI: gv, Side.EMIAS: ev}
        if what == "differing":
            return ComparedObject(what, refs, versions, fields)
        return ComparedObject(what, refs, versions, is_released=None in (g, e) and bool(mask))

    def orphans(self, field: str, parent: SqlComparison) -> Iterator[list[ComparedObject]]:
        """Yield batches of records whose `field` refers to an object that is missing from their system."""
        connection = self._db.connection
        column = f"p{self._parents.index(field)}"
        connection.execute(
            ORPHANS.format(seen=self.seen_table, field=column, parent=parent.seen_table, now=self._now)
        )
        while rows := connection.fetchmany(BATCH):
            yield [
                ComparedObject(
                    "orphan", {SIDES[side]: ref, SIDES[side].other: None}, {SIDES[side]: version}, (field,)
                )
                for side, ref, version in rows
            ]
