"""Dialogues of the hub with a patient, and its calls that book or cancel: under way, or ended."""

from __future__ import annotations

from enum import StrEnum
from typing import Literal, NamedTuple

from medmost.store.clock import SAME_TIME
from medmost.store.rows import insert_numbered, put
from medmost.store.transaction import Transaction, alone

Act = Literal["book", "cancel"]


class CallOutcome(StrEnum):
    """How a call that books or cancels has ended."""

    DONE = "done"  # EMIAS has done it, and the hub was told so
    TAKEN = "taken"  # EMIAS has somebody else for that hour
    REFUSED = "refused"  # EMIAS refused for another reason
    LATE = "late"  # EMIAS gave no answer in time
    HUNG_UP = "hung_up"  # the hub did not wait for the answer
    LOST = "lost"  # the process that answered was ended


class OpenCall(NamedTuple):
    """A call that has no outcome yet."""

    id: int
    pair: int
    act: Act


# ---------------------------------------------------------------- dialogues
def begin_dialogue(tx: Transaction, session: bytes, policy: int, now: float, until: float) -> None:
    """Notes whom a session is about. Dialogues that have run out go."""
    tx.execute("DELETE FROM dialogue WHERE until < ?", (now,))
    put(tx, "dialogue", "session", session=session, policy=policy, until=until)


def policy_of(tx: Transaction, session: bytes, now: float) -> int | None:
    """Returns the pair of the policy that a session is about; None once it has run out."""
    row = tx.execute(
        "SELECT policy FROM dialogue WHERE session = ? AND until >= ?", (session, now)
    ).fetchone()
    return None if row is None else int(row[0])


# ---------------------------------------------------------------- calls
def begin(tx: Transaction, pair: int, act: Act, now: float, until: float) -> int:
    """Notes a call that is under way. Returns its number."""
    alone(tx)
    return insert_numbered(tx, "booking", pair=pair, act=act, at=now, until=until)


def join(tx: Transaction, call: int) -> None:
    """One more caller waits for the same outcome."""
    tx.execute("UPDATE booking SET callers = callers + 1 WHERE id = ?", (call,))


def leave(tx: Transaction, call: int) -> int:
    """A caller has hung up. Returns how many still wait, or have heard the outcome."""
    row = tx.execute(
        "UPDATE booking SET callers = callers - 1 WHERE id = ? RETURNING callers", (call,)
    ).fetchone()
    return int(row[0])


def callers(tx: Transaction, call: int) -> int:
    """Counts who waits for the outcome. Nobody can leave or join until the transaction has ended."""
    query = "SELECT callers FROM booking WHERE id = ? /*+ FOR UPDATE */"
    return int(tx.execute(query, (call,)).fetchone()[0])


def end(tx: Transaction, call: int, outcome: CallOutcome, now: float) -> bool:
    """Gives a call its outcome. False where it has one already: then that one counts."""
    query = "UPDATE booking SET outcome = ?, seconds = ? - at WHERE id = ? AND outcome IS NULL"
    return tx.execute(query, (outcome.value, now, call)).rowcount > 0


def change(tx: Transaction, call: int, outcome: CallOutcome) -> None:
    """Gives a call another outcome: the hub had gone before it could be told."""
    tx.execute("UPDATE booking SET outcome = ? WHERE id = ?", (outcome.value, call))


def outcome_of(tx: Transaction, call: int) -> CallOutcome | None:
    """Returns the outcome of a call; None while it is under way."""
    row = tx.execute("SELECT outcome FROM booking WHERE id = ?", (call,)).fetchone()
    return CallOutcome(row[0]) if row is not None and row[0] else None


def under_way(tx: Transaction, pair: int) -> OpenCall | None:
    """Returns the call about this visit that has no outcome yet."""
    row = tx.execute(
        "SELECT id, pair, act FROM booking WHERE pair = ? AND outcome IS NULL", (pair,)
    ).fetchone()
    return None if row is None else OpenCall(*row)


def is_ours(tx: Transaction, pair: int) -> bool:
    """Tells whether medmost has booked this visit, and no other service."""
    return (
        tx.execute("SELECT 1 FROM booking WHERE pair = ? AND act = 'book' LIMIT 1", (pair,)).fetchone()
        is not None
    )


def overdue(tx: Transaction, now: float) -> list[OpenCall]:
    """Returns the calls whose process must be gone."""
    query = "SELECT id, pair, act FROM booking WHERE outcome IS NULL AND until < ? ORDER BY id LIMIT 100"
    return [OpenCall(*row) for row in tx.execute(query, (now,))]


def counts(tx: Transaction, since: float, until: float) -> list[tuple[str, str, int, float, float]]:
    """Returns act, outcome, how many there were, and how many seconds they took: on average and at most."""
    query = (
        "SELECT act, outcome, COUNT(*), AVG(seconds), MAX(seconds) FROM booking "
        "WHERE at >= ? AND at < ? AND outcome IS NOT NULL GROUP BY act, outcome ORDER BY act, outcome"
    )
    return [tuple(row) for row in tx.execute(query, (since, until))]


def called_off(tx: Transaction, since: float, until: float) -> int:
    """Counts visits that EMIAS had though the hub was told no: a late answer, or the hub hung up."""
    query = (
        "SELECT COUNT(*) FROM booking JOIN pair ON pair.id = booking.pair WHERE booking.act = 'book' AND "
        "booking.at >= ? AND booking.at < ? AND outcome IN ('late', 'hung_up', "
        "'lost') AND pair.e_ref IS NOT NULL"
    )
    return int(tx.execute(query, (since, until)).fetchone()[0])


def clock_set_back(tx: Transaction, seconds: float, now: float) -> None:
    """Moves the calls under way that began before our clock was set back by so many seconds
    (rule: own-clock-prolongs-nothing)."""
    query = "UPDATE booking SET at = at - ?, until = until - ? WHERE outcome IS NULL AND at > ?"
    tx.execute(query, (seconds, seconds, now + SAME_TIME))
