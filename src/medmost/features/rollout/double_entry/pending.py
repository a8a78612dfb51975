"""Find the citizens' bookings, moves and cancellations that staff must enter in EMIAS during a trial.

The list is derived from the pairs and not from the comparisons, so neither affects the other.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from medmost.domain.appointments.table import Action, Flow, Phase
from medmost.domain.appointments.values import assess
from medmost.domain.horizon import starts_at
from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.domain.pair import Pair
from medmost.domain.record import Fields, Side
from medmost.domain.rollout.criteria import ComparisonVerdict
from medmost.domain.rollout.double_entry import organization
from medmost.domain.states import Presence
from medmost.features.rollout.double_entry import store
from medmost.features.rollout.double_entry.schemas import PendingAction, PortalValue
from medmost.mapping.compiler import KindMapping
from medmost.mapping.preview import found_at
from medmost.store.controls import comparisons, stages
from medmost.store.controls.comparisons import EntryComparison
from medmost.store.records.pairs import PairRow
from medmost.sync.double_entry.deadlines import likely_second_entry
from medmost.sync.pairs.consents.authorization import Access, authorize
from medmost.sync.pairs.working_set import WorkingSet


class CitizenRequest(NamedTuple):
    """A change at the portal. `slot` is the appointment to book, or the clinic's appointment to cancel.

    `moved_from` is the clinic's appointment that a move replaces.
    """

    row: PairRow
    action: PendingAction
    slot: Fields
    starts_at: float
    moved_from: Fields | None = None


def pending_requests(work: WorkingSet, kinds: Sequence[str], clinic: str) -> list[CitizenRequest]:
    """Return the requests for upcoming appointments, soonest first. An empty `clinic` selects all."""
    if work.context.booking_enabled:
        return []  # during a trial, the existing booking service still writes to EMIAS
    rows = work.context.load_pairs(work.tx, _candidates(work, kinds, clinic))
    unmatched = [
        comparison
        for kind in {row.pair.kind for row in rows.values()}
        for comparison in comparisons.without_counterpart(work.tx, kind, Side.EMIAS)
    ]
    requests = [
        request
        for row in rows.values()
        if (request := _request_of(work, row, unmatched)) is not None
        if request.starts_at > work.now and clinic in ("", organization(request.slot))
        if authorize(work, row.patient_index, row.pair) is Access.ALLOWED
    ]
    # A cancellation comes first, because it may free the slot for a booking.
    return sorted(requests, key=lambda item: (item.starts_at, item.action != "cancel", item.row.pair.id))


def _candidates(work: WorkingSet, kinds: Sequence[str], clinic: str) -> Iterator[int]:
    states = stages.stages(work.tx)
    for kind in kinds:
        stage = states[kind].stage
        if kind in DOUBLE_ENTRY_KINDS and work.context.kind(kind).is_appointment and stage.compares:
            unsent = store.unsent_appointments(work.tx, kind, clinic)
            yield from (pair for pair, bucket in unsent if not stage.writes(bucket))


def _request_of(
    work: WorkingSet, row: PairRow, unmatched: Sequence[EntryComparison]
) -> CitizenRequest | None:
    kind = work.context.declared_kind(row.pair.kind)
    situation = assess(row.pair, kind, Flow.OPEN)
    if situation is None:
        return None
    action: PendingAction
    moved_from = None
    if situation.action is Action.CANCEL:
        action = "cancel"
        slot = row.pair.emias.current
    elif situation.action is Action.SEND and situation.portal.phase is Phase.BOOKED:
        moved_from = (
            (row.pair.emias.current or {})
            if situation.clinic.stands
            else _mistyped_entry(work, row, unmatched)
        )
        action = "book" if moved_from is None else "move"
        slot = row.pair.gosuslugi.current
    else:
        return None
    return CitizenRequest(row, action, slot, starts_at(kind, slot) or 0.0, moved_from) if slot else None


def _mistyped_entry(work: WorkingSet, row: PairRow, unmatched: Sequence[EntryComparison]) -> Fields | None:
    """Return the visit that staff have probably entered for a booking, but with a wrong time."""
    for comparison in comparisons.unresolved_for_pair(work.tx, row.pair.id):
        partner = None
        if comparison.verdict in (ComparisonVerdict.EMIAS, ComparisonVerdict.UNDECIDED):
            partner = comparisons.values_of(work.tx, work.context.cipher, comparison).partner
        elif comparison.verdict == comparisons.WAITING:  # the deadline has not yet matched the two entries
            own = [other.pair for other in unmatched if other.patient_index == row.patient_index]
            entries = work.context.load_pairs(work.tx, own).values()
            likely = likely_second_entry(work.context, row, comparison, entries)
            partner = likely.id if likely else None
        for entry in work.context.load_pairs(work.tx, [partner] if partner else []).values():
            visit = entry.pair.emias.current
            is_single = (entry.pair.emias.presence, entry.pair.gosuslugi.presence) == (
                Presence.HERE,
                Presence.NEVER,
            )
            is_own = is_single and entry.patient_index == row.patient_index  # else, the number is mistyped
            if is_own and visit and not work.context.kind(row.pair.kind).key_released(visit):
                return visit
    return None


def portal_values(mapping: KindMapping, pair: Pair) -> list[PortalValue]:
    """Return the values as Gosuslugi has them. Of a deleted record, only the policy number is returned.

    Nothing is converted. Otherwise, a clerk would copy a mapping error, and the two entries would match.
    """
    doc = pair.gosuslugi.doc
    values = []
    for field in mapping.rule.fields:
        if (place := field.location(Side.GOSUSLUGI)) is None:
            continue
        value = found_at(place, doc)[1] if doc else None
        if not doc and field.name == mapping.kind.patient:
            value = (pair.emias.current or {}).get(field.name)
        if value not in (None, "", []):
            has_russian_name = not place.at.isascii()
            title = {"ru": place.at if has_russian_name else field.title.ru, "en": field.title.en}
            values.append(PortalValue(title, str(value), field.name.endswith(("_oid", "_id", "_snils"))))
    return values
