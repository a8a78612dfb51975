"""The rules that follow from a record's possible owners (rule: record-has-owner). They change nothing."""

from msgspec.structs import replace

from medmost.domain.merge import merge
from medmost.domain.patients.attribution import INHERITED, all_same, candidates, is_contested, is_same, shown
from medmost.domain.patients.identity import ATTRIBUTES, Person
from medmost.domain.record import POLICY, Fields, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.sync.pairs.working_set import WorkingSet


def owners_of(work: WorkingSet, row: PairRow) -> list[Person | None]:
    """Return everyone to whom a record may belong. The list is empty if its number has no history."""
    history = work.numbers.history(row.patient_index)
    return candidates(row.pair.ownership.filing or INHERITED, history) if history else []


def is_owner_unclear(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a record may belong to anyone but the person who consented."""
    if not (owners := owners_of(work, row)):
        return False
    link = work.link(row.patient_index)
    if link is None or link.holder is None:
        return not all_same(owners, owners)
    consenters = (link.holder, *link.confirmed.values())
    return not all(any(is_same(consenter, owner) for consenter in consenters) for owner in owners)


def is_misplaced(work: WorkingSet, row: PairRow) -> bool:
    """Return whether Gosuslugi shows a record to a person who may not be its owner."""
    copy = row.pair.gosuslugi
    if copy.presence != Presence.HERE or not owners_of(work, row):
        return False
    if work.context.kind(row.pair.kind).is_remote(Side.GOSUSLUGI):
        return shows_other_person(work, row, number_at(work, row, Side.GOSUSLUGI))
    # A federal channel addresses the person who was linked at the time, not a policy.
    link = work.link(row.patient_index)
    return link is not None and copy.sent_at >= int(link.created_at) and is_owner_unclear(work, row)


def shows_other_person(work: WorkingSet, row: PairRow, number: bytes | None) -> bool:
    """Return whether a number at Gosuslugi belongs to a person who may not be the record's owner."""
    owners = owners_of(work, row)
    return bool(owners) and not all_same(owners, shown(work.numbers.history(number), Side.GOSUSLUGI))


def blocking_policy(work: WorkingSet, row: PairRow, target: Side) -> int | None:
    """Return the pair ID of a policy because of which a record cannot be written yet, or None.

    Such a policy shows another person under the record's number in the target system, or is about to. It can
    also be a quarantined policy, if no other policy has the number.
    """
    kind = work.context.kind(row.pair.kind)
    if not kind.personal or not kind.is_remote(target) or not (owners := owners_of(work, row)):
        return None
    history = work.numbers.history(row.patient_index)
    policies = {other.pair.id: other.pair for other in work.open_pairs({item.pair for item in history})}
    for item in history:
        is_being_written = item.pair in policies and policies[item.pair].side(target).sent is not None
        if (is_being_written or (item.is_open and item.side is target)) and not all_same(
            owners, [item.person]
        ):
            return item.pair
    current = [policies[item.pair] for item in history if item.is_open and item.pair in policies]
    return current[0].id if current and all(policy.hold == Hold.QUARANTINED for policy in current) else None


def would_expose_records(work: WorkingSet, policy: PairRow) -> bool:
    """Return whether the planned write of a policy's number or identity could expose another's records."""
    pair = policy.pair
    kind = work.context.kind(POLICY)
    unblocked = replace(pair, ownership=replace(pair.ownership, owner_unclear=False))
    for target, write in merge(unblocked, kind).writes.items():
        if write.fields.keys().isdisjoint(ATTRIBUTES):
            continue
        number = work.context.patient_index(kind, (pair.side(target).current or {}) | write.fields)
        history = work.numbers.history(number)
        if not is_contested(history):
            continue
        person = shown(work.numbers.of_policies([pair.id]), target.other)
        already_shown = shown((item for item in history if item.pair == pair.id), target)
        if already_shown and all_same(already_shown, person):
            continue  # a correction of the same person's attributes
        others = [item for item in history if item.pair != pair.id]
        # The previous holder's copy at Gosuslugi is about to follow its card, so it does not count.
        if not all_same([*shown(others, target.other), *shown(others, Side.EMIAS)], person):
            return True
        for record in work.personal_records(related_numbers(work, {number} if number else set())):
            state = record.pair.side(target)
            if (
                (state.presence == Presence.HERE or state.sent is not None)
                and work.context.kind(record.pair.kind).is_remote(target)
                and number_at(work, record, target) == number
                and (Hold.IDENTITY in record.pair.holds or not all_same(owners_of(work, record), person))
            ):
                return True
    return False


def related_numbers(work: WorkingSet, numbers: set[bytes]) -> set[bytes]:
    """Return these numbers and the other numbers of their policies. A copy can be under any of them."""
    policies = {item.pair for number in numbers for item in work.numbers.history(number)}
    return numbers | {item.number for item in work.numbers.of_policies(policies)}


def number_at(work: WorkingSet, row: PairRow, side: Side) -> bytes | None:
    """Return the number under which one system has a record, or is about to have it."""
    state = row.pair.side(side)
    if state.current is None and state.summary is not None and state.summary.number is not None:
        return state.summary.number
    fields = state.current or (state.sent.fields if state.sent else state.baseline) or {}
    return work.context.patient_index(work.context.kind(row.pair.kind), fields) or row.patient_index


def current_number_field(work: WorkingSet, row: PairRow, side: Side, written: Fields) -> Fields:
    """Return the patient field with the number that `side` now has for the record's patient.

    The result is empty if the record's number after the write `written` is still valid there, or if no policy
    certainly belongs to the same patient. Of several policies, the newest active one is used.

    A system rejects any change to a record whose policy number it no longer has, so the retry includes the
    current number. The other system's record keeps the previous one (rule: former-numbers-count).
    """
    context = work.context
    kind = context.kind(row.pair.kind)
    if kind.patient is None or row.patient_index is None:
        return {}
    holders = patients.policies_by_number(work.tx, work.group(row.patient_index))
    ids = sorted(id_ for policies in holders.values() for id_ in policies)
    work.load(ids)
    policies = [
        fields
        for policy in (work.rows[id_] for id_ in ids)
        if not policy.pair.hold and (fields := policy.pair.side(side).current) is not None
        if context.patient_index(context.kind(policy.pair.kind), fields) == policy.patient_index
    ]
    policies.sort(key=lambda fields: fields.get("status") == "active")
    numbers = [fields["policy_number"] for fields in policies]
    used = ((row.pair.side(side).current or {}) | written).get(kind.patient)
    return {kind.patient: numbers[-1]} if numbers and used not in numbers else {}
