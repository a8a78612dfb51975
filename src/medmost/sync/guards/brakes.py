"""Counts what one pass shows, and stops the kind where it is too much (rule: brakes-count-others).

The arithmetic is `domain.guard`; here are the numbers it is given. A hold commits together with the page that
tripped it: what the page planned stays in its delivery rows and waits.
"""

from __future__ import annotations

from medmost.domain import brakes as guard
from medmost.domain.brakes import BrakeVerdict
from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.store import settings
from medmost.store.controls import brakes
from medmost.store.history import events, journal
from medmost.store.records import counts, cursors, pairs
from medmost.store.records.cursors import Tally
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.unit_of_work import UnitOfWork

VERSIONS = "MM-BRAKE-VERSIONS"
RULES, CANARY = "MM-BRAKE-RULES", "MM-BRAKE-CANARY"
LOOKED_AT, PRESENT = "rules.looked_at", "rules.present"
COUNTED = ("MM-BRAKE-DELETES", "MM-BRAKE-CHANGES", "MM-BRAKE-EMPTY", VERSIONS)
"""Brakes that numbers trip: who sets the kind's stage has looked at them."""


def check_brakes(work: UnitOfWork) -> None:
    """Counts after a page what its side has brought since the pass began.

    Expiring kinds forget by themselves.
    """
    for (side, kind), seen in work.tallies.items():
        if not any(seen) or work.context.kind(kind).expires:
            continue
        so_far = cursors.tally(work.tx, side.value, kind, Tally(*seen))
        least = work.context.limits.deletes.least, work.context.limits.changes.least
        if max(so_far.deletes, so_far.older) <= least[0] and so_far.changes <= least[1]:
            continue  # far below any limit: nothing need be counted in the state
        known = count_pairs(work.tx, kind)
        for verdict in _verdicts(work.context, so_far, known):
            if verdict.stops:
                hold(work, verdict, side, kind)


def _verdicts(context: Context, seen: Tally, known: int) -> tuple[BrakeVerdict, ...]:
    back = guard.deletes(seen.older, known, context.limits.deletes)
    restored = BrakeVerdict(VERSIONS, back.why.replace("deletes", "versions")) if back.stops else guard.FINE
    many = guard.deletes(seen.deletes, known, context.limits.deletes)
    return many, guard.mass_change(seen.changes, known, context.limits.changes), restored


def count_pairs(tx: Transaction, kind: str) -> int:
    """Counts the live pairs of a kind."""
    return counts.count(tx, "pair", pairs.OPEN, [kind])


def hold(work: UnitOfWork, verdict: BrakeVerdict, side: Side | None, kind: str) -> None:
    """Holds a kind within a unit of work, calls a person once, and notes it in the journal."""
    system = side.value if side is not None else ""
    if brakes.hold(work.tx, verdict.code, system=system, kind=kind, detail=verdict.why, at=work.now):
        work.emit_event("brake", system, kind, verdict.code)
        work.noted["brake"] = f"{verdict.code} {system} {kind} {verdict.why}".strip()


def hold_at_once(
    tx: Transaction, context: Context, verdict: BrakeVerdict, side: Side | None, kind: str = ""
) -> bool:
    """Does the same in a transaction of its own. Returns False where it stood already."""
    system, now = side.value if side is not None else "", context.clock.now()
    if not brakes.hold(tx, verdict.code, system=system, kind=kind, detail=verdict.why, at=now):
        return False
    events.add_event(tx, now, "brake", system, kind, verdict.code)
    entry = {"act": "brake", "code": verdict.code, "system": system, "kind": kind, "why": verdict.why}
    journal.append(tx, context.writer, now, entry, [])
    return True


def release(
    tx: Transaction, context: Context, held: list[brakes.Brake], actor: str, reason: str = ""
) -> None:
    """Lets the kinds go on once a person has looked; the counting begins anew."""
    now = context.clock.now()
    brakes.release(tx, held, actor, now)
    for one in held:
        events.add_event(tx, now, "brake-ok", one.system, one.kind, one.code)
        cursors.forget_tally(tx, one.system, one.kind)
        if one.code == RULES:
            accept_rules(tx)
        elif one.code == CANARY:
            _accept_canaries(tx, one.system)
        entry = {
            "act": "brakes.release",
            "code": one.code,
            "system": one.system,
            "kind": one.kind,
            "actor": actor,
        }
        entry |= {"reason": reason} if reason else {}
        journal.append(tx, context.writer, now, entry, [])


def accept_rules(tx: Transaction) -> None:
    """Accepts the settings as they are now, once a person has looked."""
    present = settings.setting(tx, PRESENT)
    if present is not None:
        settings.set_setting(tx, LOOKED_AT, present)


def _accept_canaries(tx: Transaction, system: str) -> None:
    """Accepts the canary as it is read next, once a person has looked."""
    tx.execute("DELETE FROM setting WHERE name LIKE ?", (f"canary.{system}.%",))


def count_at_side(tx: Transaction, side: Side, kind: str) -> int:
    """Records of a kind that a side is known to hold."""
    column = "g_presence" if side is Side.GOSUSLUGI else "e_presence"
    count = f"SELECT COUNT(*) FROM pair WHERE kind = ? AND {column} = 'here' AND state"  # noqa: S608  # constants
    others = [f"'{state}'" for state in pairs.OPEN if state not in (PairState.LEVEL, PairState.NO_CONSENT)]
    # Counted apart: an index alone knows the first ones, which are nearly all.
    parts = ("IN ('level', 'no_consent')", f"IN ({', '.join(others)})")
    return sum(int(tx.execute(f"{count} {states}", (kind,)).fetchone()[0]) for states in parts)


def check_emptied(tx: Transaction, context: Context, side: Side, kind: str, listed: int, known: int) -> None:
    """Asks a person where a reading from the very beginning listed far fewer live records than were known.

    `known`: before it began; what we created there while it went on may be missing from its pages.
    """
    if not guard.emptied(listed, known).stops:
        return
    # Tombstones that it showed are known now.
    verdict = guard.emptied(listed, min(known, count_at_side(tx, side, kind)))
    if verdict.stops and not context.kind(kind).expires:
        hold_at_once(tx, context, verdict, side, kind)
