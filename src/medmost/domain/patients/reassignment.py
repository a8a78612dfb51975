"""State transitions of a pair whose record is reassigned to another patient.

As in `pairing`, the functions operate on one `Pair` and perform no I/O.
"""

from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.pairing import recreate_side
from medmost.domain.record import Fields, Side, SideState
from medmost.domain.states import Hold, Presence


def same_key_except_patient(kind: Kind, known: Fields, incoming: Fields) -> bool:
    """Return whether two versions have the same natural key, ignoring the patient field."""
    return all(
        known.get(name) == incoming.get(name) for name in kind.key_fields(known) if name != kind.patient
    )


def detach_record(pair: Pair, side: Side, *, copied: bool) -> None:
    """Detach the record of `side` from its pair, as if it had been deleted on that side.

    `copied` specifies whether medmost created the record on the other side. If a user entered that record and
    neither side is authoritative, an operator decides whether to delete it.
    """
    pair.put(side, SideState(presence=Presence.GONE, incarnation=pair.side(side).incarnation))
    if not copied:
        pair.side(side.other).baseline = None
    pair.holds = {Hold.REASSIGNED}
    pair.rejection = None
    pair.review_fields = []
    pair.delivery.failures = {}
    pair.ownership.owner_unclear = False


def recreate_copy(pair: Pair, side: Side) -> None:
    """Detach a modified copy from its pair so that it is recreated from the unchanged source."""
    recreate_side(pair, side)
    pair.holds -= {Hold.QUARANTINED, Hold.REASSIGNED}
    pair.rejection = None
    pair.review_fields = []


def side_to_delete(pair: Pair, kind: Kind) -> Side | None:
    """Return the side whose copy must be deleted after a reassignment, or None.

    If the authoritative side has reassigned the record to another patient, the copy is deleted regardless of
    its content. The delete requires only the copy's version, so it also applies if the policy is not linked.
    """
    if pair.hold != Hold.REASSIGNED or pair.rejection or kind.source is None:
        return None
    target = kind.source.other
    return target if pair.side(target).presence == Presence.HERE else None


def has_other_patients_copy(pair: Pair, kind: Kind) -> bool:
    """Return whether the portal has a copy of a record that the clinic has moved to another patient.

    A record that the citizen has entered, such as a booking or a request, is not a copy.
    """
    source = pair.emias
    has_moved = source.is_on_unknown_card or (
        Hold.REASSIGNED in pair.holds and source.presence == Presence.GONE
    )
    is_copy = kind.source is Side.EMIAS or bool(pair.gosuslugi.origin)
    return has_moved and is_copy and pair.gosuslugi.presence == Presence.HERE


def end_quarantine(pair: Pair, side: Side, *, known: bool) -> None:
    """End the quarantine of a pair whose record on `side` was deleted, which removes the mismatch.

    `known` specifies whether the deleted record was ever confirmed to be this patient's. If it was not, the
    two records were matched only by their key, so the delete is not propagated.

    The quarantine continues if the record on the other side also describes another patient.
    """
    other = pair.side(side.other)
    if other.mismatched:
        return
    pair.holds.discard(Hold.QUARANTINED)
    never_read = other.ref is not None and other.version < 0
    if never_read:
        other.presence = Presence.HERE  # the record exists but has not been loaded yet
    if not known or never_read:
        pair.put(side, SideState(incarnation=pair.side(side).incarnation + 1))
