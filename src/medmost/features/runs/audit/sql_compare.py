"""The records of one kind side by side, compared by SQL: it shares nothing with the merge on purpose."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from medmost.domain.record import Side
from medmost.features.runs.audit.digest import WIDTH, Digester, RecordDigest
from medmost.features.runs.audit.scratch_db import NotesDb

COLUMNS: Final = (
    "side UTINYINT, ref VARCHAR, place UBIGINT, version BIGINT, doc UBIGINT, account VARCHAR, "
    "expires DOUBLE, "
    "key UBIGINT, released BOOLEAN, alone BOOLEAN, row UBIGINT"
)
"""`place`: of side and ref; `row`: of all digests of fields.

Then a column per parent (`p0` …) and field (`f0` …).
"""

PLAIN: Final = (
    "account = 'live' AND key IS NOT NULL AND NOT released AND NOT alone AND (expires IS NULL "
    "OR expires > {now})"
)
ADD: Final = """
INSERT INTO {target} SELECT
    $1, ref, hash($1, ref), version, doc, account, expires, key, released, alone, hash(digests)
    {parents} {fields}
FROM (SELECT unnest($2::VARCHAR[]) AS ref, unnest($3::BIGINT[]) AS version, unnest($4::VARCHAR[]) AS account,
    unnest($5::UBIGINT[]) AS doc, unnest($6::DOUBLE[]) AS expires, unnest($7::UBIGINT[]) AS key,
    unnest($8::BOOLEAN[]) AS released, unnest($9::BOOLEAN[]) AS alone,
    unnest($10::VARCHAR[]) AS digests {given})
"""
COUNT: Final = "SELECT count(*) FROM {table}"
HIT: Final = (
    "CREATE OR REPLACE TEMP TABLE hit AS SELECT doc FROM {seen} WHERE doc IN (SELECT unnest($1::UBIGINT[]))"
)
AGAIN: Final = "INSERT INTO {again} SELECT doc FROM hit"
TAKE_OVER: Final = (
    "DELETE FROM {seen} WHERE doc IS NULL OR doc NOT IN (SELECT doc FROM {again})",
    "INSERT INTO {seen} SELECT * FROM {fresh}",
    "DROP TABLE {fresh}",
    "DROP TABLE {again}",
)
"""What was noted before and reads the same stays; the rest makes room for what is new."""
TWICE: Final = "INSERT INTO twice SELECT place FROM {seen} WHERE {part} GROUP BY place HAVING count(*) > 1"
ODD: Final = """
INSERT INTO odd SELECT key FROM {seen} WHERE {plain} AND {part} GROUP BY key
HAVING count(*) <> 2 OR bit_xor(side) <> 1 OR bit_xor(row) <> 0
"""
"""Keys that are not simply one record at each side, equal in everything."""
ODD_TWICE: Final = (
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
CREATE TEMP TABLE twins AS SELECT side, key FROM present WHERE key IS NOT NULL AND NOT released
    GROUP BY side, key HAVING count(*) > 1;
CREATE TEMP TABLE matched (g VARCHAR, e VARCHAR);
CREATE TEMP TABLE judged (what VARCHAR, g VARCHAR, gv BIGINT, e VARCHAR, ev BIGINT, mask UHUGEINT);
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
    SELECT side, ref, key, {released} AS released,
           row_number() OVER (PARTITION BY side, key, {released} ORDER BY alone, ref) AS n
    FROM present ANTI JOIN taken USING (side, ref) WHERE key IS NOT NULL)
SELECT g.ref, e.ref FROM rest g JOIN rest e
    ON g.side = 0 AND e.side = 1 AND g.key = e.key AND g.released = e.released AND g.n = e.n
"""
JUDGED_PAIRS: Final = """
INSERT INTO judged
    SELECT CASE WHEN g.account = 'invalid' OR e.account = 'invalid' THEN 'invalid'
                WHEN g.row = e.row THEN 'level' ELSE 'differing' END,
        g.ref, g.version, e.ref, e.version, CASE WHEN g.row = e.row THEN 0 ELSE {mask} END
    FROM (SELECT * FROM matched WHERE hash(g) % {parts} = {part}) m
    JOIN present g ON g.side = 0 AND g.ref = m.g JOIN present e ON e.side = 1 AND e.ref = m.e
    WHERE NOT EXISTS (SELECT 1 FROM twins t WHERE NOT g.released AND t.side = 0 AND t.key = g.key)
      AND NOT EXISTS (SELECT 1 FROM twins t WHERE NOT e.released AND t.side = 1 AND t.key = e.key)
"""
"""Bit n of the mask: the n-th field differs."""
JUDGED_SINGLES: Final = """
INSERT INTO judged
    SELECT CASE WHEN account = 'invalid' THEN 'invalid' WHEN alone THEN 'rejected'
                WHEN side = 0 THEN 'missing_at_emias' ELSE 'missing_at_gosuslugi' END,
        CASE WHEN side = 0 THEN ref END, CASE WHEN side = 0 THEN version END,
        CASE WHEN side = 1 THEN ref END, CASE WHEN side = 1 THEN version END, 0
    FROM (SELECT side, ref, version, account, alone, key, released FROM present) p
    ANTI JOIN taken USING (side, ref)
    WHERE key IS NULL OR released
       OR NOT EXISTS (SELECT 1 FROM twins t WHERE t.side = p.side AND t.key = p.key)
"""
TWINS: Final = """
SELECT p.side, list(p.ref ORDER BY p.ref)[:10] FROM present p
JOIN twins t ON t.side = p.side AND t.key = p.key
WHERE NOT p.released GROUP BY p.side, p.key ORDER BY 1, 2
"""
ORPHANS: Final = """
SELECT s.side, s.ref, s.version FROM {seen} s
WHERE s.{field} IS NOT NULL AND s.account = 'live' AND NOT coalesce(s.expires <= {now}, false)
  AND NOT EXISTS (SELECT 1 FROM {parent} p WHERE p.side = s.side AND p.key = s.{field}
                  AND p.account IN ('live', 'invalid'))
ORDER BY 1, 2
"""
_TEMPORARY = ("TABLE odd", "TABLE twice", "TABLE bound", "VIEW taken", "VIEW present", "TABLE record",
              "TABLE twins",
              "TABLE matched", "TABLE judged")  # fmt: skip
BEGIN: Final = (
    *(f"DROP {one.replace(' ', ' IF EXISTS temp.')}" for one in _TEMPORARY),
    "CREATE TEMP TABLE twice (place UBIGINT)",
    "CREATE TEMP TABLE odd (key UBIGINT)",
    "CREATE TEMP TABLE bound (g VARCHAR, e VARCHAR)",
)
"""What the comparison of the kind before has left goes."""


SIDES = (Side.GOSUSLUGI, Side.EMIAS)
BATCH = 500
WIDE = 4
"""So much more memory a row takes while its fields go with it."""


class Judged(msgspec.Struct, frozen=True):
    """An object that is not level at first sight."""

    what: str
    refs: dict[Side, str | None]
    versions: dict[Side, int | None]
    fields: tuple[str, ...] = ()
    others: tuple[str, ...] = ()


class Comparison:
    """One kind's records of both systems. Not for several threads at once, nor two at a time on one shelf.

    Records are added, `judge` puts them side by side, then it answers.
    Its notes stay on the shelf for the kinds that refer to them.
    """

    def __init__(self, shelf: NotesDb, digester: Digester, *, name: str = "", passing: bool = True) -> None:
        """`name`: of the rules that notes are made by; notes by other rules are forgotten.

        `passing`: keep none.
        """
        self._shelf, self._names, self._parents = shelf, digester.names, digester.parents
        self.kind, self._home, self._now = digester.kind.name, shelf.home(passing=passing), 0.0
        self.seen = f'{self._home}."seen {self.kind} {name}"'
        self._drop_others(name)
        shelf.run("BEGIN")
        self._adding = True
        self.notes = self._open_notes()
        for query in BEGIN:
            shelf.run(query)
        self._add = self._adding_query()

    def _open_notes(self) -> int:
        """How many there are from the last audit; new ones wait beside them until both systems are read."""
        more = "".join(f", p{at} UBIGINT" for at in range(len(self._parents)))
        columns = COLUMNS + more + "".join(f", f{at} UBIGINT" for at in range(len(self._names)))
        self._target, self._again = self.seen, f'{self._home}."again"'
        self._shelf.run(f"CREATE TABLE IF NOT EXISTS {self.seen} ({columns})")
        notes = self._count(self.seen)
        if not notes:
            return 0
        self._target = f'{self._home}."fresh"'
        self._shelf.run(f"CREATE OR REPLACE TABLE {self._target} ({columns})")
        self._shelf.run(f"CREATE OR REPLACE TABLE {self._again} (doc UBIGINT)")
        return notes

    def _adding_query(self) -> str:
        parents, width = range(len(self._parents)), 2 * WIDTH
        digests = [f"digests[{at + 1}:{at + width}]" for at in range(0, width * len(self._names), width)]
        return ADD.format(
            target=self._target,
            given="".join(f", unnest(${at + 11}::UBIGINT[]) AS p{at}" for at in parents),
            parents="".join(f", p{at}" for at in parents),
            fields="".join(f", ('0x' || {digest})::UBIGINT" for digest in digests),
        )

    def _drop_others(self, name: str) -> None:
        query = (
            "SELECT table_name FROM duckdb_tables() WHERE database_name = ? AND starts_with(table_name, ?)"
        )
        for (table,) in self._shelf.run(query, [self._home, f"seen {self.kind} "]).fetchall():
            if table != f"seen {self.kind} {name}":
                self._shelf.run(f'DROP TABLE {self._home}."{table}"')

    def _count(self, table: str) -> int:
        return int(self._shelf.run(COUNT.format(table=table)).fetchone()[0])

    # ------------------------------------------------------------ filling
    def recall(self, docs: Sequence[int]) -> set[int]:
        """Which of these documents are noted from the last audit: nothing of them need be added."""
        self._shelf.run(HIT.format(seen=self.seen), [list(docs)])
        self._shelf.run(AGAIN.format(again=self._again))
        return {doc for (doc,) in self._shelf.run("SELECT doc FROM hit").fetchall()}

    def add(self, side: Side, noted: Sequence[RecordDigest]) -> None:
        """A page of records; a record may come several times, its newest version counts."""
        if not noted:
            return
        columns = [
            [one.ref for one in noted],
            [one.version for one in noted],
            [one.account for one in noted],
            [one.doc for one in noted],
            [one.expires for one in noted],
            [one.key for one in noted],
            [one.released for one in noted],
            [one.alone for one in noted],
            [one.digests for one in noted],
            *(
                [one.parents[at] if one.parents else None for one in noted]
                for at in range(len(self._parents))
            ),
        ]
        self._shelf.run(self._add, [SIDES.index(side), *columns])

    def bind(self, refs: Sequence[tuple[str, str]]) -> None:
        """Records that the state knows as halves of one object (gosuslugi, emias): compared first."""
        if refs:
            self._shelf.run(
                "INSERT INTO bound SELECT unnest($1::VARCHAR[]), unnest($2::VARCHAR[])",
                [[g for g, _ in refs], [e for _, e in refs]],
            )

    def end_adding(self) -> None:
        """Both systems are read to their end: notes from before that read the same stay, the rest goes."""
        if not self._adding:
            return
        self._adding = False
        for query in TAKE_OVER if self.notes else ():
            self._shelf.run(query.format(seen=self.seen, fresh=self._target, again=self._again))
        self._shelf.run("COMMIT")

    # ------------------------------------------------------------ judging
    def judge(self, now: float = 0.0) -> None:
        """Matches what has been added: halves of one object,
        then equal keys of equal standing, then equal keys.

        `now`: UTC seconds; what expired before is not compared.
        """
        self._now = now
        self.end_adding()
        parts = -(-self._count(self.seen) // self._shelf.rows_at_once) or 1
        for part in range(parts):
            self._run(TWICE, part=f"place % {parts} = {part}")
        for part in range(parts):
            self._run(ODD, part=f"key % {parts} = {part}")
        repeated = bool(self._count("twice"))
        self._once = "ANTI JOIN twice USING (place)" if repeated else ""
        if repeated:
            self._run(ODD_TWICE)
        self._run(RECORD)
        if repeated:
            self._run(NEWEST)
        self._run(PREPARE)
        self._run(MATCH_BOUND)
        self._run(MATCH_KEYS, released="released")
        self._run(MATCH_KEYS, released="false")
        mask = " + ".join(f"((g.f{at} <> e.f{at})::UHUGEINT << {at})" for at in range(len(self._names)))
        parts = -(-self._count("matched") * WIDE // self._shelf.rows_at_once) or 1
        for part in range(parts):
            self._run(JUDGED_PAIRS, mask=mask or "0", parts=str(parts), part=str(part))
        self._run(JUDGED_SINGLES)

    def _run(self, query: str, **more: str) -> list[tuple[int, ...]]:
        plain = PLAIN.format(now=self._now)
        names = {
            "seen": self.seen,
            "now": self._now,
            "plain": plain,
            "once": getattr(self, "_once", ""),
        } | more
        return list(self._shelf.run(query.format(**names)).fetchall())

    # ------------------------------------------------------------ answers
    def records(self) -> dict[tuple[Side, str], int]:
        """(side, account) -> how many records."""
        found = self._run(COUNTED)
        if self._once:
            found += self._run(
                COUNTED.replace("{once}", ""), seen="(SELECT * FROM record SEMI JOIN twice USING (place))"
            )
        counts: dict[tuple[Side, str], int] = {}
        for side, account, number in found:
            counts[SIDES[side], str(account)] = counts.get((SIDES[side], str(account)), 0) + number
        return counts

    def settled(self) -> dict[str, int]:
        """Objects that need no second look: level, and rejected ones that are level alone."""
        (plain,), (left,) = (
            self._run("SELECT count(*) FROM {seen} {once} WHERE {plain}"),
            self._run("SELECT count(*) FROM record {once} WHERE {plain}"),
        )
        query = "SELECT what, count(*) FROM judged WHERE what IN ('level', 'rejected') GROUP BY what"
        counts = {str(what): int(number) for what, number in self._shelf.run(query).fetchall()}
        level = counts.get("level", 0) + (plain[0] - left[0]) // 2
        return ({"level": level} if level else {}) | {
            what: n for what, n in counts.items() if what != "level"
        }

    def unsettled(self) -> Iterator[list[Judged]]:
        """The other ones, in batches."""
        found = self._shelf.base
        found.execute(
            "SELECT what, g, gv, e, ev, mask FROM judged WHERE what NOT IN ('level', "
            "'rejected') ORDER BY what, g, e"
        )
        while rows := found.fetchmany(BATCH):
            yield [self._judged(*row) for row in rows]
        found.execute(TWINS)
        while rows := found.fetchmany(BATCH):
            yield [
                Judged("duplicate", {SIDES[side]: refs[0], SIDES[side].other: None}, {}, (), tuple(refs[1:]))
                for side, refs in rows
            ]

    def _judged(
        self, what: str, g: str | None, gv: int | None, e: str | None, ev: int | None, mask: int
    ) -> Judged:
        fields = tuple(name for at, name in enumerate(self._names) if int(mask) >> at & 1)
        refs, versions = {Side.GOSUSLUGI: g, Side.EMIAS: e}, {Side.GOSUSLUGI: gv, Side.EMIAS: ev}
        return Judged(what, refs, versions, fields if what == "differing" else ())

    def orphans(self, field: str, parent: Comparison) -> Iterator[list[Judged]]:
        """Records whose `field` names an object that their own system does not have."""
        found = self._shelf.base
        place = f"p{self._parents.index(field)}"
        found.execute(ORPHANS.format(seen=self.seen, field=place, parent=parent.seen, now=self._now))
        while rows := found.fetchmany(BATCH):
            yield [
                Judged(
                    "orphan", {SIDES[side]: ref, SIDES[side].other: None}, {SIDES[side]: version}, (field,)
                )
                for side, ref, version in rows
            ]
