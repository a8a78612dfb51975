"""Long work that people follow: audits, plans of a migration, migrations.

Each run is a row, its report beside it. A row holds numbers, codes, references and masked keys;
never a value of a record.
"""

from __future__ import annotations

import zlib
from typing import Any, Literal

import msgspec
import orjson

from medmost.features.runs.schemas import Progress
from medmost.store.rows import insert_numbered
from medmost.store.transaction import Transaction

What = Literal["audit", "plan", "migration"]
State = Literal["asked", "running", "done", "failed", "lost"]
"""`lost`: its process ended in the middle. A migration that was lost or failed is taken up where it stood."""
STILL = 900.0
"""Seconds without a step forward after which a run counts as standing still."""
GIVEN_UP = 4 * STILL
"""And after which nobody believes in it any more."""
MOST_REPORTS = 60
"""Whole reports kept of each sort; the numbers of older runs stay for the trend."""
_COLUMNS = (
    "id, what, state, actor, wish, asked_at, started_at, beat_at, finished_at, progress, summary, "
    "signed_at, signed_by"
)


class Run(msgspec.Struct, frozen=True, kw_only=True):
    """Times are UTC seconds."""

    id: int
    what: What
    state: State
    actor: str = ""
    wish: dict[str, Any] = {}
    asked_at: float = 0.0
    started_at: float | None = None
    beat_at: float | None = None
    finished_at: float | None = None
    progress: Progress = msgspec.field(default_factory=Progress)
    summary: dict[str, Any] = {}
    signed_at: float | None = None
    signed_by: str | None = None

    def stands_still(self, now: float) -> bool:
        return self.state == "running" and self.beat_at is not None and now - self.beat_at >= STILL


def ask(tx: Transaction, what: What, actor: str, wish: dict[str, Any], at: float) -> int:
    """Somebody wants a run; whoever may do it takes it (`take`)."""
    texts = {"wish": orjson.dumps(wish).decode(), "progress": "{}", "summary": "{}"}
    return insert_numbered(tx, "run", what=what, state="asked", actor=actor, asked_at=at, **texts)


def begin(tx: Transaction, what: What, actor: str, wish: dict[str, Any], at: float) -> int:
    """A run that starts now."""
    id_ = ask(tx, what, actor, wish, at)
    _start(tx, id_, at)
    return id_


def take(tx: Transaction, what: What, at: float) -> Run | None:
    """The run that has waited longest, which starts now; None where nobody wants one."""
    query = (
        "SELECT id FROM run WHERE what = ? AND state = 'asked' ORDER BY id LIMIT 1 /*+ FOR "
        "UPDATE SKIP LOCKED */"
    )
    row = tx.execute(query, (what,)).fetchone()
    if row is None:
        return None
    _start(tx, int(row[0]), at)
    return one(tx, int(row[0]))


def _start(tx: Transaction, id_: int, at: float) -> None:
    tx.execute("UPDATE run SET state = 'running', started_at = ?, beat_at = ? WHERE id = ?", (at, at, id_))


def resume(tx: Transaction, id_: int, at: float) -> None:
    """A run that was cut off goes on. It keeps when it first began."""
    tx.execute("UPDATE run SET state = 'running', beat_at = ?, finished_at = NULL WHERE id = ?", (at, id_))


def beat(tx: Transaction, id_: int, progress: Progress, at: float) -> None:
    """It got on."""
    tx.execute(
        "UPDATE run SET progress = ?, beat_at = ? WHERE id = ?",
        (msgspec.json.encode(progress).decode(), at, id_),
    )


def note(tx: Transaction, id_: int, summary: dict[str, Any]) -> None:
    """What is to be known of it whatever ends it."""
    tx.execute("UPDATE run SET summary = ? WHERE id = ?", (orjson.dumps(summary).decode(), id_))


def end(
    tx: Transaction, id_: int, state: State, summary: dict[str, Any], report: dict[str, Any] | None, at: float
) -> None:
    """Keeps what it came to, and forgets the whole reports of runs long past."""
    packed = None if report is None else zlib.compress(orjson.dumps(report), 6)
    tx.execute(
        "UPDATE run SET state = ?, summary = ?, report = ?, beat_at = ?, finished_at = ? WHERE id = ?",
        (state, orjson.dumps(summary).decode(), packed, at, at, id_),
    )
    tx.execute(
        "UPDATE run SET report = NULL WHERE report IS NOT NULL AND what = (SELECT what FROM "
        "run WHERE id = ?) "
        "AND id NOT IN (SELECT id FROM run WHERE report IS NOT NULL AND what = (SELECT what FROM "
        "run WHERE id = ?) "
        "ORDER BY id DESC LIMIT ?)",
        (id_, id_, MOST_REPORTS),
    )


def lose(tx: Transaction, at: float) -> int:
    """Marks runs as lost that nobody has moved for `GIVEN_UP` seconds. Returns how many."""
    query = "UPDATE run SET state = 'lost', finished_at = ? WHERE state = 'running' AND beat_at < ?"
    return tx.execute(query, (at, at - GIVEN_UP)).rowcount


def lose_all(tx: Transaction, at: float) -> int:
    """The only process there is has just started: whatever ran before runs no more."""
    return tx.execute(
        "UPDATE run SET state = 'lost', finished_at = ? WHERE state = 'running'", (at,)
    ).rowcount


def lose_others(tx: Transaction, what: What, but: int | None, at: float) -> int:
    """Marks all runs of a sort as lost that count as running, except `but`. Returns how many."""
    query = "UPDATE run SET state = 'lost', finished_at = ? WHERE state = 'running' AND what = ? AND id <> ?"
    return tx.execute(query, (at, what, but or 0)).rowcount


def sign(tx: Transaction, id_: int, by: str, at: float) -> None:
    tx.execute("UPDATE run SET signed_at = ?, signed_by = ? WHERE id = ?", (at, by, id_))


# ---------------------------------------------------------------- reading
def one(tx: Transaction, id_: int) -> Run | None:
    row = tx.execute(f"SELECT {_COLUMNS} FROM run WHERE id = ?", (id_,)).fetchone()  # noqa: S608  # constants
    return None if row is None else _run(row)


def newest(tx: Transaction, what: What, *, before: int | None = None, limit: int = 50) -> list[Run]:
    """The newest first; `before`: only those with a lower id."""
    query = f"SELECT {_COLUMNS} FROM run WHERE what = ? AND id < ? ORDER BY id DESC LIMIT ?"  # noqa: S608  # constants
    return [_run(row) for row in tx.execute(query, (what, before or 2**62, limit))]


def between(tx: Transaction, what: What, since: float, until: float) -> list[Run]:
    """Finished runs of a time, the oldest first: what a trend is drawn from."""
    query = (
        f"SELECT {_COLUMNS} FROM run WHERE what = ? AND state = 'done' "  # noqa: S608  # constants
        "AND finished_at >= ? AND finished_at < ? ORDER BY id"
    )
    return [_run(row) for row in tx.execute(query, (what, since, until))]


def report(tx: Transaction, id_: int) -> dict[str, Any] | None:
    """The whole report; None where there is none, or none any more."""
    row = tx.execute("SELECT report FROM run WHERE id = ?", (id_,)).fetchone()
    return None if row is None or row[0] is None else dict(orjson.loads(zlib.decompress(bytes(row[0]))))


def _run(row: Any) -> Run:
    told = dict(zip(Run.__struct_fields__, row, strict=True))
    for name in ("wish", "progress", "summary"):
        told[name] = orjson.loads(told[name])
    return msgspec.convert(told, Run)
