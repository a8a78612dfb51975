"""Records who held each policy number and when.

A policy gets assignments once its number or holder changes, or another policy shares its number. If a number
has any assignment, every policy that has or had the number has assignments too.
"""

from collections.abc import Collection, Iterable, Mapping

from msgspec.structs import replace

from medmost.domain.patients.attribution import UNKNOWN_START, Assignment, is_same, may_be_same
from medmost.domain.patients.identity import Person, completed, name_key
from medmost.domain.record import POLICY, Side
from medmost.domain.states import Presence
from medmost.store.records.consents.links import StoredLink, patient_index
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import number_history, patients
from medmost.sync.identity.first_assignments import first_assignments, number_on, previous_consenter
from medmost.sync.pairs.patients.policy_identity import Card, PolicySnapshot
from medmost.sync.pairs.unit_of_work import UnitOfWork

Changes = Mapping[int, PolicySnapshot | None]
"""The previous snapshot of each changed policy by pair ID, or None for a new policy."""


def record_changes(work: UnitOfWork, changes: Changes, numbers: Collection[bytes]) -> None:
    """Add saved changes of policies to the history. `numbers` are those of newly read records."""
    current = {id_: work.rows[id_].patient_index for id_ in changes}
    arrived = {
        number
        for id_, before in changes.items()
        if (number := current[id_]) and (before is None or before.number != number)
    }
    ids = number_history.policies_with(work.tx, {*arrived, *numbers})
    ids |= {
        id_
        for shared in patients.policies_by_number(work.tx, arrived).values()
        if shared[1:]
        for id_ in shared
    }
    ids |= {
        id_
        for id_, before in changes.items()
        if _has_changed_hands(before, work.policies_at_load[id_])
        or work.numbers.history(current[id_])
        or ((number := current[id_]) and work.context.cipher.was_erased(number))
    }
    _record(work, ids, changes)


def prepare_for_link(work: UnitOfWork, link: StoredLink) -> None:
    """Start the history of a newly linked number if an earlier release knew it as another person's."""
    number = patient_index(work.context.cipher, link.policy_number)
    ids = number_history.policies_with(work.tx, [number])
    for id_ in patients.policies_by_number(work.tx, [number]).get(number, ()):
        previous = previous_consenter(work, id_, number)
        if not work.open_pairs([id_]) or (previous and link.holder and not is_same(previous, link.holder)):
            ids.add(id_)
    _record(work, ids, {})


def _has_changed_hands(before: PolicySnapshot | None, now: PolicySnapshot) -> bool:
    """Return whether a policy needs a history, because its current state no longer describes its past."""
    previous = {} if before is None else before.cards
    if now.unstored_versions or previous.keys() - now.cards.keys():
        return True
    first, *others = [card.person for card in (*now.cards.values(), *previous.values())] or [Person()]
    if any(
        other != first and (other.policy_number != first.policy_number or not may_be_same(first, other))
        for other in others
    ):
        return True
    # Small edits can add up to another person, so the attributes before the first of them are stored.
    return Side.EMIAS in previous and any(
        old and old != new and name_key(str(old)) != name_key(str(new))
        for old, new in zip(previous[Side.EMIAS].values, now.cards[Side.EMIAS].values, strict=True)
    )


def _record(work: UnitOfWork, ids: set[int], changes: Changes) -> None:
    """Update the assignments of these policies, and of all policies that share a number with them."""
    done: set[int] = set()
    while True:
        work.load(ids)
        tracked = {item.pair for item in work.numbers.of_policies(ids)}
        for id_ in sorted(ids & work.policies_at_load.keys()):
            row = work.rows[id_]
            before = changes.get(id_, work.policies_at_load[id_])
            for item in first_assignments(work, row, before) if before and id_ not in tracked else ():
                work.numbers.save(item)
            for side in (Side.EMIAS, Side.GOSUSLUGI) if id_ in changes else ():
                _update_side(work, row, side, before)
        done |= ids
        ids = number_history.policies_with(work.tx, work.numbers.changed)
        ids = ids.union(*patients.policies_by_number(work.tx, work.numbers.changed).values()) - done
        if not ids:
            return


def _update_side(work: UnitOfWork, row: PairRow, side: Side, before: PolicySnapshot | None) -> None:
    """Make the policy's open assignment in one system agree with its newest known version."""
    id_ = row.pair.id
    state = row.pair.side(side)
    cards = work.policies_at_load[id_].cards
    card = work.unstored_cards.get((id_, side)) if state.unstored_version >= 0 else cards.get(side)
    if card is None and state.presence == Presence.HERE:
        return  # nothing new is known
    history = work.numbers.of_policies([id_])
    previous = next((item for item in history if item.side is side and item.is_open), None)
    number = None if card is None else number_on(work, card) or row.patient_index
    person = None if card is None else _identify(card.person, side, history, previous)
    if previous is not None and previous.number == number and is_same(previous.person, person):
        if previous.person != (filled := _completed(previous.person, person)):
            previous.person = filled
            work.numbers.save(previous)
        return
    version = card or Card((), state.ref, state.version, state.modified_ms)
    earliest, latest = _period(work, side, version, before, previous)
    if previous is not None:
        previous.end = latest
        if before and before.unstored_versions.get(side) == version.version and latest == previous.start:
            work.numbers.delete(previous)  # a faulty response had given this version another content
        else:
            work.numbers.save(previous)
    if number is not None:
        work.numbers.save(Assignment(pair=id_, side=side, number=number, person=person, start=earliest))


def _completed(known: Person | None, person: Person | None) -> Person | None:
    """Add attributes that were unknown at first, such as a newborn's name."""
    return known and person and replace(completed(known, person), policy_number=None)


def _identify(
    person: Person, side: Side, history: Iterable[Assignment], previous: Assignment | None
) -> Person | None:
    """Return the first attributes of the person whom a card describes.

    At Gosuslugi, a small difference is only a field conflict, so it does not make another person.
    """
    known = [previous.person] if previous else []
    known += reversed([item.person for item in history if item.side is Side.EMIAS])
    for first in known:
        if is_same(first, person):
            return _completed(first, person) if side is Side.EMIAS else first
    similar = (first for first in known if side is Side.GOSUSLUGI and may_be_same(first, person))
    return next(similar, person)


def _period(
    work: UnitOfWork, side: Side, card: Card, before: PolicySnapshot | None, previous: Assignment | None
) -> tuple[int, int]:
    """Return the period in which a policy changed. If versions were skipped, both holders share it."""
    last = None if before is None else before.cards.get(side)
    seen_version = 0
    seen_ms = UNKNOWN_START
    if before is not None and last is not None and last.ref == card.ref:
        seen_version = max(last.version, before.unstored_versions.get(side, 0))
        seen_ms = max(last.modified_ms or UNKNOWN_START, previous.start if previous else UNKNOWN_START)
    # A restored system returns an old version, whose time does not say when it came back.
    modified_ms = card.modified_ms if (card.modified_ms or 0) >= seen_ms else None
    earliest, latest = work.change_period(
        side, POLICY, modified_ms, is_next_version=card.version == seen_version + 1
    )
    return max(earliest, seen_ms), max(latest, seen_ms, previous.start if previous else latest)
