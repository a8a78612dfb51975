"""Whose record it is: the patient is sealed into the pair, and whatever shows another one is an incident.

Two records of a policy that meet for the first time must be one person's by `domain.identity`; a known record
that shows another patient (a portal's wrong cache, rule: patient-stays) is quarantined: nothing of it is
kept, nothing is sent.
"""

from __future__ import annotations

from medmost.domain.identity import ATTRIBUTES, doubtful, person_of, same_person
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Doc, Fields, Reading, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.guards.held_fields import withheld
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

OTHER_PERSON = "MM-OTHER-PERSON"


# ---------------------------------------------------------------- what is seen
def shows_other_patient(work: UnitOfWork, row: PairRow, seen: MappedObservation) -> bool:
    """Does this version of a known record show another patient than the pair is sealed for?"""
    o, kind = seen.observation, work.context.kind(seen.observation.kind)
    if kind.personal:
        if o.version < row.pair.side(o.side).version:
            return False  # whose it was once; nothing of an older version is kept
        shown = seen.patient_index
        return (
            shown is not None
            and row.patient_index is not None
            and not work.same_patient(row.patient_index, shown)
        )
    if not work.context.is_person(kind) or seen.vouched or seen.reading is None or seen.reading.problems:
        return False
    known = row.pair.side(seen.observation.side).now
    asked_about = row.pair.hold == Hold.IDENTITY  # whose it is, is the question: a mended record answers it
    return known is not None and not asked_about and is_other_person(known, seen.reading.fields)


def is_other_person(known: Fields, shown: Fields) -> bool:
    """Tells whether a record shows another person.

    Under the same ref a changed number alone is a correction.
    """
    if [*map(known.get, ATTRIBUTES)] == [*map(shown.get, ATTRIBUTES)]:
        return False
    numbers = {str(fields.get("policy_number")) for fields in (known, shown)}
    return same_person(person_of(known, numbers), person_of(shown, numbers)).answer == "different"


def check_same_person(work: UnitOfWork, row: PairRow, seen: MappedObservation) -> None:
    """Holds a pair that a record joins, if the two sides may be two people's: then nothing crosses."""
    kind = work.context.kind(row.pair.kind)
    shown = seen.reading.fields if seen.reading is not None and not seen.reading.problems else None
    other = row.pair.side(seen.observation.side.other)
    if other.presence == Presence.HERE and doubtful(work.context.is_person(kind), other.now, shown):
        row.pair.hold = Hold.IDENTITY
        work.emit_event("ambiguous", seen.observation.side.value, kind.name, "MM-IDENTITY")


def compare_at_last(work: UnitOfWork, row: PairRow, seen: MappedObservation, *, first: bool) -> None:
    """Asks whose two records are that met while one of them could not be read, once it can be."""
    if (
        first
        and not row.pair.hold
        and not seen.vouched
        and all(row.pair.side(side).settled is None for side in BOTH)
    ):
        check_same_person(work, row, seen)
    settle_doubt(row)


def settle_doubt(row: PairRow) -> None:
    """Lets a pair go on by itself whose records agree after one was mended."""
    g, e = row.pair.gosuslugi.now, row.pair.emias.now
    if row.pair.hold == Hold.IDENTITY and g is not None and e is not None and not doubtful(True, g, e):
        row.pair.hold = None


def answers_about_another(row: PairRow, side: Side, shown: Reading | None) -> bool:
    """Tells whether the answer to a write of a policy shows somebody else's record."""
    sent = row.pair.side(side).sent
    if shown is None or shown.problems or sent is None:
        return False
    numbers = sent.fields.get("policy_number"), shown.fields.get("policy_number")
    if sent.op == "create" and None not in numbers and numbers[0] != numbers[1]:
        return True  # a new record shows the number that it was made with, however alike the two people are
    return is_other_person({**(row.pair.side(side).now or {}), **sent.fields}, shown.fields)


# ---------------------------------------------------------------- what is sent
def is_for_this_patient(work: UnitOfWork, row: PairRow, kind: Kind, side: Side, doc: Doc | None) -> bool:
    """Tells whether a write is for the pair's own patient (rule: patient-stays).

    It looks at the very document that is about to leave, and at both records as they are known.
    """
    context = work.context
    name = context.patient_field(kind)
    if name is None:
        return not kind.personal
    fields = [row.pair.side(one).now for one in BOTH]
    # where its number's place has moved, a record we know by its ref is still its patient's
    if doc is not None:
        patient = context.mappings[kind.name].read_field(name, side, doc)
        fields.append(withheld(context, (side, kind.name), patient, row).fields)
    shown = [context.patient_index(kind, one) for one in fields if one is not None]
    if kind.personal:
        return all(work.same_patient(row.patient_index, one) for one in shown)
    if context.is_person(kind) and doc is not None:
        return shown[-1] in shown[:-1] or work.same_patient(row.patient_index, shown[-1])
    return True


def quarantine(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Stops the pair, calls a person and notes the incident in the journal. What is unanswered stays so."""
    if row.pair.hold != Hold.QUARANTINED:
        row.pair.hold = Hold.QUARANTINED
        work.emit_event("quarantined", side.value, row.pair.kind, OTHER_PERSON)
        work.note("incident", f"{OTHER_PERSON} {side.value}")
    replan(work, row)


def quarantine_ref(tx: Transaction, context: Context, kind: str, side: Side, ref: str) -> bool:
    """Quarantines the pair of `ref`, whose read was answered with another record.

    Returns False where it has none.
    """
    work = UnitOfWork(tx, context, "incident")
    id_, _ = work.alias(kind, side, ref)
    row = work.rows.get(id_ or 0)
    if row is None or row.pair.closed:
        return False
    quarantine(work, row, side)
    work.commit()
    return True
