"""Collects the evidence that an operator needs before accepting an identity."""

from collections.abc import Iterator, Sequence

from medmost.domain.patients.attribution import INHERITED, UNKNOWN_START
from medmost.domain.patients.identity import ATTRIBUTES, Person, name_key, person_of
from medmost.domain.reasons import Reason, reasons_of, review_reason, similar_linked_policy
from medmost.domain.record import BOTH, POLICY
from medmost.features.records.pairs.schemas import IdentityReview, ShownPerson
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.sync.identity import releases
from medmost.sync.identity.decisions import recipient_of, similar_holders
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.patients.policy_identity import person_at, person_on
from medmost.sync.pairs.working_set import WorkingSet


def describe_identity(work: WorkingSet, row: PairRow, records: Sequence[MappedObservation]) -> IdentityReview:
    """Compare the people whom a pair involves. `records` are its records as they have just been read."""
    pair = row.pair
    quarantined = Reason.QUARANTINED in reasons_of(pair)
    people = [
        *_stored(work, row),
        *_incoming(work, row, records),
        *(() if quarantined else _holders(work, row)),
        *_linked(work, row),
    ]
    differing = [
        name
        for name in ATTRIBUTES
        if len({name_key(person.attributes[name]) for person in people if name in person.attributes}) > 1
    ]
    reason = review_reason(pair)
    # An acceptance sends all fields of the records, and not only those that identify the patient.
    values = [sorted(record.reading.fields.items()) for record in records if record.reading]
    return IdentityReview(
        pair=pair.id,
        people=people,
        differing=differing,
        entered_at=pair.ownership.filing.latest / 1000 if pair.ownership.filing else None,
        can_accept=releases.can_accept(pair),
        can_merge=not quarantined and bool(similar_holders(work, row)),
        seen=work.context.cipher.blind(
            "identity review", repr((reason and reason.value, people, values))
        ).hex(),
    )


def _attributes(person: Person | None) -> dict[str, str]:
    return {name: value for name in ATTRIBUTES if (value := getattr(person, name, None))}


def _card_holder(work: WorkingSet, number: bytes | None) -> Person | None:
    ids = pairs.ids_of_patient(work.tx, number, [POLICY]) if number else []
    rows = work.context.load_pairs(work.tx, ids).values()
    return next((person_on(work.context, row) for row in rows if not row.pair.closed), None)


def _stored(work: WorkingSet, row: PairRow) -> Iterator[ShownPerson]:
    if not row.pair.is_policy:
        person = recipient_of(work, row) or _card_holder(work, row.patient_index)
        yield ShownPerson(role="recipient", attributes=_attributes(person))
        return
    for side in BOTH:
        if person := person_at(work.context, row, side):
            yield ShownPerson(role="stored", side=side, attributes=_attributes(person))


def _linked(work: WorkingSet, row: PairRow) -> Iterator[ShownPerson]:
    """Yield the linked patient whose new policy this may be."""
    if (linked_id := similar_linked_policy(row.pair)) is not None:
        for linked in work.context.load_pairs(work.tx, [linked_id]).values():
            yield ShownPerson(role="linked", attributes=_attributes(person_on(work.context, linked)))


def _incoming(work: WorkingSet, row: PairRow, records: Sequence[MappedObservation]) -> Iterator[ShownPerson]:
    for record in records:
        side = record.observation.side
        person = person_of(record.reading.fields if record.reading else {})
        if row.pair.is_policy:
            differs = person != person_at(work.context, row, side)
        else:
            differs = not work.same_patient(row.patient_index, record.patient_index)
            person = _card_holder(work, record.patient_index) or person
        if differs and record.reading is not None:
            yield ShownPerson(role="incoming", side=side, attributes=_attributes(person))


def _holders(work: WorkingSet, row: PairRow) -> Iterator[ShownPerson]:
    """Yield the timeline of the number in the system in which the record was entered."""
    history = work.numbers.history(row.patient_index)
    side = (row.pair.ownership.filing or INHERITED).side
    for item in sorted(
        [item for item in history if item.side is side] or history, key=lambda item: item.start
    ):
        yield ShownPerson(
            role="holder",
            side=item.side,
            attributes=_attributes(item.person),
            since=item.start / 1000 if item.start > UNKNOWN_START else None,
            until=None if item.is_open else item.end / 1000,
        )
