"""Records entered twice: what was compared, what it came to, and the numbers that the gate counts.

Numbers move with their row: whoever saves a comparison names what it was before,
and both lie in one transaction.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any, Final

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Side
from medmost.domain.rollout import ComparisonVerdict
from medmost.domain.values.moscow_time import MOSCOW
from medmost.store.transaction import Transaction

WAITING: Final = "waiting"
"""For the second entry, until `due_at`."""
ASKED: Final = "asked"
"""Shadow: drawn into a day's sample, and nobody has looked yet. Counts once somebody has."""
VOID: Final = "void"
"""There is nothing to compare: the entry was taken back, or the second record is not expected."""


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """`verdict`: a `domain.rollout.ComparisonVerdict`, or one of the words above.

    `fields` hold a value at one side at least. `lag`: seconds from the entry to our reading it. `mended_at`:
    when both records came to agree after all.
    """

    id: int = 0
    kind: str
    round: int
    pair: int
    source: Side
    operation: str
    verdict: str = WAITING
    fields: tuple[str, ...] = ()
    differing: tuple[str, ...] = ()
    organization: str = ""
    patient_index: bytes | None = None
    opened_at: float
    lag: float | None = None
    due_at: float
    answered: bool = False
    closed_at: float | None = None
    judged_at: float | None = None
    judged_by: str = ""
    mended_at: float | None = None

    @property
    def target(self) -> Side:
        """Where medmost would have written."""
        return self.source.other

    @property
    def way(self) -> str:
        """``create g->e``: what a gate's cover is counted by."""
        return f"{self.operation} {self.source[0]}->{self.target[0]}"


class Values(msgspec.Struct, kw_only=True):
    """What differs, in canonical values: personal, encrypted at rest."""

    expected: dict[str, Any] = {}  # what medmost would have written at `target`
    shown: dict[str, Any] = {}  # what a person entered there
    partner: int | None = None  # the pair of the second entry, where its key was another
    reason: str = ""


_NAMES: Final = Comparison.__struct_fields__
_ROW: Final = ", ".join(_NAMES)
_PLACES: Final = ", ".join("?" * (len(_NAMES) - 1))
_INSERT: Final = f"INSERT INTO comparison ({', '.join(_NAMES[1:])}) VALUES ({_PLACES}) RETURNING id"  # noqa: S608  # constants
_UPDATE: Final = f"UPDATE comparison SET {', '.join(f'{name} = ?' for name in _NAMES[1:])} WHERE id = ?"  # noqa: S608  # constants


def _opened(row: Sequence[Any]) -> Comparison:
    told = dict(zip(_NAMES, row, strict=True))
    told |= {"fields": tuple(told["fields"].split()), "differing": tuple(told["differing"].split())}
    return Comparison(**told | {"source": Side(told["source"]), "answered": bool(told["answered"])})


# ---------------------------------------------------------------- keeping
def save(tx: Transaction, one: Comparison, was: Comparison | None = None) -> Comparison:
    """Writes a comparison and moves the numbers: what `was` stood for is taken back.

    Returns it with its id.
    """
    row = msgspec.structs.asdict(one) | {
        "fields": " ".join(one.fields), "differing": " ".join(one.differing), "answered": int(one.answered),
        "source": one.source.value,
    }  # fmt: skip
    values = [row[name] for name in _NAMES[1:]]
    if one.id:
        tx.execute(_UPDATE, (*values, one.id))
    else:
        one = msgspec.structs.replace(one, id=int(tx.execute(_INSERT, values).fetchone()[0]))
    if was is None or (was.verdict, was.differing, was.fields) != (one.verdict, one.differing, one.fields):
        _count(tx, [*(_worth(was, -1) if was else ()), *_worth(one, 1)])
    return one


def seal(tx: Transaction, cipher: Cipher, one: Comparison, values: Values | None) -> None:
    """Keeps the values of what differs, tied to row and patient; None forgets them."""
    body = values and cipher.seal("comparison", one.id, one.patient_index, msgspec.msgpack.encode(values))
    tx.execute("UPDATE comparison SET body = ? WHERE id = ?", (body, one.id))


def values_of(tx: Transaction, cipher: Cipher, one: Comparison) -> Values:
    """Empty where nothing differs, or nothing of it may be kept any more."""
    row = tx.execute("SELECT body FROM comparison WHERE id = ?", (one.id,)).fetchone()
    if row is None or row[0] is None:
        return Values()
    return msgspec.msgpack.decode(cipher.open("comparison", one.id, one.patient_index, row[0]), type=Values)


def forget_values(tx: Transaction, patients: Iterable[bytes]) -> None:
    """A consent has ended: nothing of these patients' records stays. The numbers do."""
    tx.executemany("UPDATE comparison SET body = NULL WHERE patient_index = ?", [(one,) for one in patients])


# ---------------------------------------------------------------- finding
def by_id(tx: Transaction, id_: int) -> Comparison | None:
    row = tx.execute(f"SELECT {_ROW} FROM comparison WHERE id = ?", (id_,)).fetchone()  # noqa: S608  # constants
    return _opened(row) if row else None


def standing_of(tx: Transaction, pair: int) -> list[Comparison]:
    """Of one pair, what a further entry may answer or mend, oldest first."""
    query = (
        f"SELECT {_ROW} FROM comparison WHERE pair = ? AND mended_at IS NULL "  # noqa: S608  # constants
        "AND verdict NOT IN ('equal', 'void', 'both-fine') ORDER BY id"
    )
    return [_opened(row) for row in tx.execute(query, (pair,)).fetchall()]


def due(tx: Transaction, at: float, limit: int = 500) -> list[Comparison]:
    """Waiting ones whose time for the second entry is over."""
    query = f"SELECT {_ROW} FROM comparison WHERE verdict = 'waiting' AND due_at <= ? ORDER BY id LIMIT ?"  # noqa: S608  # constants
    return [_opened(row) for row in tx.execute(query, (at, limit)).fetchall()]


def unanswered(tx: Transaction, kind: str, source: Side, limit: int = 200) -> list[Comparison]:
    """New records entered at `source` that nobody seems to have entered at the other side, newest first."""
    query = (
        f"SELECT {_ROW} FROM comparison WHERE kind = ? AND source = ? "  # noqa: S608  # constants
        "AND operation = 'create' AND answered = 0 "
        "AND verdict IN ('waiting', 'undecided') ORDER BY id DESC LIMIT ?"
    )
    return [_opened(row) for row in tx.execute(query, (kind, source.value, limit)).fetchall()]


def page(
    tx: Transaction,
    verdicts: Sequence[str],
    kinds: Sequence[str],
    *,
    organization: str = "",
    unmended: bool = False,
    after: int = 0,
    limit: int = 50,
) -> list[Comparison]:
    """Comparisons that came to one of `verdicts`, behind id `after`, oldest first. No `organization`: all."""
    query = (
        f"SELECT {_ROW} FROM comparison WHERE verdict IN ({_marks(verdicts)}) AND kind IN ({_marks(kinds)}) "  # noqa: S608  # only marks
        f"AND ? IN ('', organization) AND id > ? {'AND mended_at IS NULL ' if unmended else ''}ORDER BY id "
        "LIMIT ?"
    )
    return [
        _opened(row) for row in tx.execute(query, (*verdicts, *kinds, organization, after, limit)).fetchall()
    ]


def count(tx: Transaction, verdicts: Sequence[str], organization: str = "") -> int:
    """Returns how many came to one of these verdicts. No `organization`: all."""
    theirs, values = ("AND organization = ?", [organization]) if organization else ("", [])
    query = f"SELECT COUNT(*) FROM comparison WHERE verdict IN ({_marks(verdicts)}) {theirs}"  # noqa: S608  # marks
    return int(tx.execute(query, [*verdicts, *values]).fetchone()[0])


def how_many(tx: Transaction, kinds: Sequence[str], organization: str = "") -> dict[str, dict[str, int]]:
    """kind -> verdict -> comparisons, since ever."""
    query = (
        f"SELECT kind, verdict, COUNT(*) FROM comparison WHERE kind IN ({_marks(kinds)}) "  # noqa: S608  # marks
        "AND ? IN ('', organization) GROUP BY kind, verdict"
    )
    found: dict[str, dict[str, int]] = {}
    for kind, verdict, number in tx.execute(query, (*kinds, organization)).fetchall():
        found.setdefault(kind, {})[verdict] = number
    return found


def _marks(values: Sequence[str]) -> str:
    return ",".join("?" * len(values))


# ---------------------------------------------------------------- numbers
MOST_ROUNDS: Final = 2**31 - 1
COUNTS: Final = ("compared", "undecided", "medmost", "gosuslugi", "emias", "both_fine")
_ADD: Final = (
    f"INSERT INTO entry_count (kind, round, day, operation, organization, field, {', '.join(COUNTS)}) "  # noqa: S608  # constants
    "VALUES (?,?,?,?,?,?,?,?,?,?,?,?) ON CONFLICT (kind, round, day, operation, organization, "
    "field) DO UPDATE SET " + ", ".join(f"{name} = entry_count.{name} + excluded.{name}" for name in COUNTS)
)


def _worth(one: Comparison, sign: int) -> list[tuple[Any, ...]]:
    """Rows of numbers that a comparison stands for: the record with its organization, its fields without."""
    if one.verdict not in tuple(ComparisonVerdict) or one.closed_at is None:
        return []
    day = f"{datetime.fromtimestamp(one.closed_at, MOSCOW):%Y-%m-%d}"

    def row(organization: str, field: str, *, wrong: bool) -> tuple[Any, ...]:
        column = one.verdict.replace("-", "_") if wrong else ""
        counts = (sign, *(sign * (column == name) for name in COUNTS[1:]))
        return (one.kind, one.round, day, one.way, organization, field, *counts)

    fields = () if "*" in one.differing else dict.fromkeys((*one.fields, *one.differing))
    return [
        row(one.organization, "", wrong=True),
        *(row("", name, wrong=name in one.differing) for name in fields),
    ]


def _count(tx: Transaction, rows: list[tuple[Any, ...]]) -> None:
    tx.executemany(_ADD, sorted(rows))  # in one order, so that an engine with row locks cannot deadlock


def numbers(
    tx: Transaction, kinds: Sequence[str], by: Sequence[str], *, round_: int | None = None, since: str = ""
) -> list[dict[str, Any]]:
    """Sums by any of kind, day, operation, organization and field, from the Moscow day `since` on.

    Rows of fields and rows of whole records (field empty) are never mixed: ask by `field` for the former.
    """
    what = "field != ''" if "field" in by else "field = ''"
    sums = ", ".join(f"CAST(SUM({name}) AS BIGINT)" for name in COUNTS)
    query = (
        f"SELECT {', '.join(by)}, {sums} FROM entry_count WHERE {what} AND kind IN ({_marks(kinds)}) "  # noqa: S608  # names from a closed list
        f"AND round >= ? AND round <= ? AND day >= ? GROUP BY {', '.join(by)} ORDER BY {', '.join(by)}"
    )
    rounds = (0, MOST_ROUNDS) if round_ is None else (round_, round_)
    rows = tx.execute(query, (*kinds, *rounds, since)).fetchall()
    return [dict(zip((*by, *COUNTS), row, strict=True)) for row in rows]


def patients(tx: Transaction, kind: str, round_: int) -> int:
    """Of how many people the compared records are."""
    query = (
        "SELECT COUNT(DISTINCT patient_index), SUM(CASE WHEN patient_index IS NULL THEN 1 ELSE 0 END) "
        "FROM comparison WHERE kind = ? AND round = ? AND closed_at IS NOT NULL AND verdict != 'void'"
    )
    people, nobodys = tx.execute(query, (kind, round_)).fetchone()
    return int(people or 0) + int(nobodys or 0)


def lag(tx: Transaction, kind: str, round_: int, share: float) -> float | None:
    """Seconds from an entry to our reading it that `share` of the entries kept to; None without any."""
    where = "FROM comparison WHERE kind = ? AND round = ? AND lag IS NOT NULL"
    total = int(tx.execute(f"SELECT COUNT(*) {where}", (kind, round_)).fetchone()[0])  # constants
    if not total:
        return None
    place = min(int(share * total), total - 1)
    # constants
    row = tx.execute(f"SELECT lag {where} ORDER BY lag LIMIT 1 OFFSET ?", (kind, round_, place)).fetchone()
    return float(row[0])


def since(tx: Transaction, kind: str, round_: int, at: float, judged_by: float) -> tuple[int, int]:
    """Compared since `at`, and how many of those medmost got wrong.

    A difference that nobody has judged counts once it was found before `judged_by`: people need time to look.
    """
    query = (
        "SELECT COUNT(*), SUM(CASE WHEN verdict = 'medmost' OR (verdict = 'undecided' AND closed_at <= ?) "
        "THEN 1 ELSE 0 END) FROM comparison WHERE kind = ? AND round = ? AND closed_at > ? "
        "AND (verdict IN ('equal', 'medmost', 'gosuslugi', 'emias', 'both-fine') "
        "OR (verdict = 'undecided' AND closed_at <= ?))"
    )
    of, ours = tx.execute(query, (judged_by, kind, round_, at, judged_by)).fetchone()
    return int(of), int(ours or 0)


def explained(tx: Transaction, pairs: Sequence[int]) -> set[int]:
    """Those pairs whose difference people know of: it is being compared, or was judged to be a person's."""
    found: set[int] = set()
    for start in range(0, len(pairs), 500):
        part = pairs[start : start + 500]
        query = (
            f"SELECT DISTINCT pair FROM comparison WHERE pair IN ({','.join('?' * len(part))}) "  # noqa: S608  # only marks
            "AND mended_at IS NULL AND verdict IN ('waiting', 'gosuslugi', 'emias', 'both-fine')"
        )
        found.update(row[0] for row in tx.execute(query, part).fetchall())
    return found
