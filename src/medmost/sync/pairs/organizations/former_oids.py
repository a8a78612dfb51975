"""Split an organization's pair if its OID has changed (see `sync.pairs.organizations.directory`)."""

from medmost.domain.record import Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.organizations.directory import ORGANIZATION, has_new_oid, must_stay
from medmost.sync.pairs.unit_of_work import UnitOfWork


def leave_former_oid(work: UnitOfWork, row: PairRow) -> PairRow | None:
    """Move the clinic's record to the pair of its new OID, and return that pair. The caller plans both.

    The former pair is left as after a deletion. If an OID returns, so does its inactive copy.
    """
    pair = row.pair
    source = pair.emias
    if pair.kind != ORGANIZATION or source.current is None or not pair.holds <= {Hold.DUPLICATE}:
        return None
    has_copy = pair.gosuslugi.presence != Presence.NEVER or pair.gosuslugi.sent is not None
    key = work.context.key_index(work.context.kind(ORGANIZATION), source.current)
    if key is None or (has_copy and not has_new_oid(pair)):
        return None
    work.preload_keys(ORGANIZATION, [key])
    others = [other for other in work.with_key(ORGANIZATION, key) if other is not row]
    if any(other.pair.emias.presence != Presence.GONE for other in others):
        return None  # the pairs are held as duplicates, or are two halves of one pair
    # The copy of a deleted record goes to a new record in `sync.waits.swaps`.
    successor = next((other for other in others if has_copy or other.pair.emias.ref is None), None)
    if successor is None and not (has_copy and must_stay(work, pair)):
        return None
    successor = successor or work.new_pair(ORGANIZATION)
    pair.emias = SideState(presence=Presence.GONE)
    source.baseline = None
    successor.pair.emias = source
    successor.observed_at = successor.observed_at | {Side.EMIAS.value: work.now}
    for moved in (pair, successor.pair):
        moved.holds.discard(Hold.DUPLICATE)
        moved.rejection = None
    work.bind(ORGANIZATION, Side.EMIAS, source.ref or "", successor.pair.id)
    return successor
