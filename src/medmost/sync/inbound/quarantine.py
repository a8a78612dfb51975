"""Quarantined records are read again: what their system has put right since needs nobody's word.

Release 0.1.0 quarantined every record that changed its patient, corrected ones too. Those are read once, by
themselves; a person who asks for a repair has all of them read.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from medmost.domain.reassignment import end_quarantine
from medmost.domain.record import BOTH, Side
from medmost.domain.states import Hold, PairState, Presence
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.guards.patient import shows_other_patient
from medmost.sync.inbound.ingest import READ, REPAIR, absorb_page
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

PART: Final = 100
"""Pairs that are looked at in one transaction."""
_DONE: Final = "done"


def quarantined(tx: Transaction, kinds: Sequence[str], after: int = 0) -> list[int]:
    """Returns the next quarantined pairs of these kinds, behind pair `after`."""
    return pairs.ids_in_states(tx, kinds, [PairState.QUARANTINED], PART, after)


def refs_of(tx: Transaction, context: Context, ids: Sequence[int]) -> list[tuple[Side, str, str]]:
    """Returns side, kind and id of every record that these pairs have."""
    return [place for row in pairs.by_ids(tx, context.cipher, ids).values() for place in _places(row)]


def _places(row: PairRow) -> list[tuple[Side, str, str]]:
    sides = [(side, row.pair.side(side)) for side in BOTH]
    return [
        (side, row.pair.kind, state.ref)
        for side, state in sides
        if state.ref and state.presence != Presence.GONE
    ]


# ---------------------------------------------------------------- once after an update
async def read_former(context: Context, database: Database, poller: Poller) -> int:
    """Reads the next records of a side that a former release had quarantined.

    Returns of how many pairs they are. Where to go on lies in the state, so each is read once.
    Raises what the system raises.
    """
    setting = f"quarantine_read.{poller.side}"

    def upcoming(tx: Transaction) -> tuple[list[int], list[tuple[str, str]]]:
        after = settings.setting(tx, setting) or "0"
        ids = [] if after == _DONE else quarantined(tx, list(context.mappings), int(after))
        return ids, [(kind, ref) for side, kind, ref in refs_of(tx, context, ids) if side is poller.side]

    ids, refs = await database.read(upcoming)
    resting = poller.resting.now()  # one that cannot be read now does not hold up the others
    await poller.backlog([ref for ref in refs if ref not in resting])

    def note(tx: Transaction) -> None:
        _end_where_deleted(tx, context, ids)
        settings.set_setting(tx, setting, str(ids[-1]) if ids else _DONE)

    await database.write(note)
    return len(ids)


def _end_where_deleted(tx: Transaction, context: Context, ids: Sequence[int]) -> None:
    """Ends the quarantine of pairs whose record was deleted while a former release held them."""
    work = UnitOfWork(tx, context, READ)
    work.load(ids)
    for row in list(work.rows.values()):
        for side in BOTH:
            if row.pair.hold == Hold.QUARANTINED and row.pair.side(side).presence == Presence.GONE:
                end_quarantine(row.pair, side, known=row.pair.side(side).settled is not None)
                replan(work, row)
    work.commit()


# ---------------------------------------------------------------- when a person asks for a repair
def let_go(
    tx: Transaction, context: Context, ids: Sequence[int], seen: Sequence[MappedObservation], correlation: str
) -> int:
    """Takes in fresh reads of these quarantined pairs. Returns how many of the pairs go on.

    A corrected record goes to its patient, and a pair whose records all show the right patient again is let
    go. Whose a policy is only a person can say (`medmost pairs release`).
    """
    absorb_page(tx, context, seen, act=REPAIR, correlation=correlation)
    work = UnitOfWork(tx, context, REPAIR, correlation)
    work.load(ids)
    shown = {(one.observation.side, one.observation.kind, one.observation.ref): one for one in seen}
    for row in list(work.rows.values()):
        reads = [shown.get(place) for place in _places(row)]
        if row.pair.hold == Hold.QUARANTINED and all(_is_right(work, row, one) for one in reads):
            row.pair.hold = None
            replan(work, row)
    work.commit()
    return sum(row.state != PairState.QUARANTINED for row in pairs.by_ids(tx, context.cipher, ids).values())


def _is_right(work: UnitOfWork, row: PairRow, seen: MappedObservation | None) -> bool:
    """Tells whether a fresh read shows the patient for whom the pair is."""
    if seen is None or seen.patient_index is None or not work.context.kind(row.pair.kind).personal:
        return False
    return not shows_other_patient(work, row, seen)
