"""A record that turns out to be another patient's: what becomes of the pair in which it stood.

Pure functions over one `Pair`, as in `pairing`.
"""

from __future__ import annotations

from medmost.domain.kinds import Kind
from medmost.domain.pairing import recreate_side
from medmost.domain.record import Fields, Pair, Side, SideState
from medmost.domain.states import Hold, Presence


def same_but_for_patient(kind: Kind, known: Fields, shown: Fields) -> bool:
    """Returns whether two versions agree in all that names the record, apart from its patient."""
    return all(known.get(name) == shown.get(name) for name in kind.key if name != kind.patient)


def give_up(pair: Pair, side: Side, *, copied: bool) -> None:
    """Takes the record of `side` out of its pair, as if it had been deleted there.

    `copied`: whether medmost made the record at the other side. What people entered there themselves is
    theirs: where no side rules, a person decides whether it goes.
    """
    pair.put(side, SideState(presence=Presence.GONE, incarnation=pair.side(side).incarnation))
    if not copied:
        pair.side(side.other).settled = None
    pair.hold, pair.refused, pair.unsure = Hold.REASSIGNED, None, []


def make_again(pair: Pair, side: Side) -> None:
    """Takes an altered copy out of its pair: the ruling side has not changed, so it is made anew."""
    recreate_side(pair, side)
    pair.hold, pair.refused, pair.unsure = None, None, []


def to_be_taken_away(pair: Pair, kind: Kind) -> Side | None:
    """Returns the side whose copy goes whatever it shows,
    because the side that rules has given it to another patient.

    Nothing need be known of the copy but its version, so this holds without a link, too.
    """
    if pair.hold != Hold.REASSIGNED or pair.refused or kind.source is None:
        return None
    target = kind.source.other
    return target if pair.side(target).presence == Presence.HERE else None


def end_quarantine(pair: Pair, side: Side, *, known: bool) -> None:
    """Ends the quarantine of a pair whose record at `side` was deleted: nothing is left there to be mixed up.

    `known`: whether that record was ever seen as this patient's. Otherwise the two had only met by their key,
    and the end of one says nothing about the other.
    """
    pair.hold = None
    other = pair.side(side.other)
    never_read = other.ref is not None and other.version < 0
    if never_read:
        other.presence = Presence.HERE  # still to be read
    if not known or never_read:
        pair.put(side, SideState(incarnation=pair.side(side).incarnation + 1))
