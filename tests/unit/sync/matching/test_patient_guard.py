"""The patient guard: which records belong to another patient, and which writes are allowed."""

from typing import Any

import msgspec
import pytest

from medmost.domain.patients.identity import person_of
from medmost.domain.record import Observation, Problem, Reading, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.sync.matching.patient import (
    check_same_person,
    is_for_this_patient,
    is_other_person,
    quarantine,
    refers_to_other_patient,
    release_identity_hold,
    response_has_other_patient,
    run_deferred_identity_check,
)
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.engine.pairs import ANNA, BORIS, example, here, pair, sent, state, synced_pair, work
from support.stored_links import all_links

__all__ = ["state", "work"]  # fixtures
OTHER_PERSON: dict[str, Any] = {
    "policy_number": BORIS,
    "last_name": "Чайкин",
    "first_name": "Борис",
    "patronymic": "Ильич",
    "birth_date": "1990-07-01",
    "snils": "08765430300",
    "sex": "male",
}
BAD = (Problem("phone", "format", "text"),)


def next_version(
    work: UnitOfWork, kind: str, *, version: int = 2, side: Side = Side.EMIAS, **changes: Any
) -> MappedObservation:
    """Return the next version of a record, with the given changes."""
    fields = example(kind, **changes)
    return MappedObservation(
        Observation(side=side, kind=kind, ref="e", version=version, doc={}),
        Reading(fields, ()),
        patient_index=work.context.patient_index(work.context.kind(kind), fields),
    )


# ---------------------------------------------------------------- incoming records
def test_visit_with_other_policy_number_is_other_patient(work: UnitOfWork) -> None:
    row = synced_pair(work, "visit")
    assert not refers_to_other_patient(work, row, next_version(work, "visit"))
    other = next_version(work, "visit", policy_number=BORIS)
    assert refers_to_other_patient(work, row, other)
    assert not refers_to_other_patient(
        work, row, next_version(work, "visit", policy_number=BORIS, version=0)
    ), "an older version is ignored"
    assert not refers_to_other_patient(work, row, next_version(work, "visit", policy_number=None))
    row.patient_index = None
    assert not refers_to_other_patient(work, row, other)


def test_changed_number_alone_does_not_make_policy_another_person(work: UnitOfWork) -> None:
    row = synced_pair(work)
    other = next_version(work, "policy", **OTHER_PERSON)
    assert refers_to_other_patient(work, row, other)
    assert not refers_to_other_patient(work, row, next_version(work, "policy", policy_number=BORIS))
    row.pair.holds = {Hold.IDENTITY}
    assert not refers_to_other_patient(work, row, other), "the identity is already under review"
    row.pair.holds = set()
    row.pair.emias.current = None
    assert not refers_to_other_patient(work, row, other)
    organization = synced_pair(work, "organization")
    assert not refers_to_other_patient(work, organization, next_version(work, "organization", oid="1.2"))


def test_only_policies_get_an_identity_check(work: UnitOfWork) -> None:
    """A custom kind may contain names without describing a patient, such as a list of rooms and staff."""
    row = synced_pair(work, "organization")
    other = next_version(work, "organization", **OTHER_PERSON)
    row.pair.emias.current = example("policy")
    assert not refers_to_other_patient(work, row, other)


@pytest.mark.parametrize("case", ["confirmed", "gone", "unreadable"])
def test_approved_deleted_or_invalid_policy_is_not_compared(work: UnitOfWork, case: str) -> None:
    row = synced_pair(work)
    other = next_version(work, "policy", **OTHER_PERSON)
    other.identity_confirmed = case == "confirmed"
    if case == "gone":
        other.reading = None
    elif case == "unreadable":
        other.reading = Reading(example("policy", **OTHER_PERSON), BAD)
    assert not refers_to_other_patient(work, row, other)


def test_changed_number_alone_is_a_correction() -> None:
    assert not is_other_person(example("policy"), example("policy", policy_number=BORIS))
    anonymous = dict.fromkeys(("last_name", "first_name", "patronymic", "birth_date", "snils", "sex"))
    assert not is_other_person(anonymous | {"policy_number": ANNA}, anonymous | {"policy_number": BORIS})
    assert is_other_person(example("policy"), example("policy", **OTHER_PERSON))


# ---------------------------------------------------------------- matching two records
def half_pair(work: UnitOfWork, kind: str = "policy", **more: Any) -> PairRow:
    """Return a pair with Anna's Gosuslugi record, ready to be matched with an EMIAS record."""
    return pair(work, kind, plan=False, gosuslugi=here("g", example(kind), baseline=None), **more)


def test_records_of_possibly_different_patients_are_held(work: UnitOfWork) -> None:
    row = half_pair(work)
    other = next_version(work, "policy", **OTHER_PERSON | {"policy_number": ANNA})
    check_same_person(work, row, next_version(work, "policy"))
    assert (row.pair.hold, work._events) == (None, set())
    check_same_person(work, row, other)
    assert (row.pair.hold, work._events) == (
        Hold.IDENTITY,
        {("ambiguous", "emias", "policy", "MM-IDENTITY", 0)},
    )


@pytest.mark.parametrize("case", ["deleted", "unreadable", "no record", "a visit"])
def test_no_review_if_there_is_nothing_to_compare(work: UnitOfWork, case: str) -> None:
    row = half_pair(work, "visit" if case == "a visit" else "policy")
    other = next_version(work, "policy", **OTHER_PERSON)
    if case == "deleted":
        other.reading = None
    elif case == "unreadable":
        other.reading = Reading(example("policy", **OTHER_PERSON), BAD)
    elif case == "no record":
        row.pair.gosuslugi.presence = Presence.GONE
    check_same_person(work, row, other)
    assert row.pair.hold is None


@pytest.mark.parametrize(
    ("change", "first", "needs_review"),
    [
        ({}, True, True),
        ({}, False, False),
        ({"hold": Hold.SURPLUS}, True, False),
        ({"confirmed": True}, True, False),
        ({"baseline": True}, True, False),
    ],
)
def test_record_that_becomes_valid_is_compared_once(
    work: UnitOfWork, change: dict[str, Any], first: bool, needs_review: bool
) -> None:
    row = half_pair(work)
    other = next_version(work, "policy", **OTHER_PERSON)
    row.pair.holds = {change.get("hold")} - {None}
    other.identity_confirmed = "confirmed" in change
    if "baseline" in change:
        row.pair.gosuslugi.baseline = example("policy")
    run_deferred_identity_check(work, row, other, first=first)
    assert row.pair.hold == (Hold.IDENTITY if needs_review else change.get("hold"))


@pytest.mark.parametrize(
    ("hold", "emias", "gosuslugi", "expected_hold"),
    [
        (Hold.IDENTITY, {}, {}, None),
        (Hold.SURPLUS, {}, {}, Hold.SURPLUS),
        (Hold.IDENTITY, OTHER_PERSON, {}, Hold.IDENTITY),
        (Hold.IDENTITY, None, {}, Hold.IDENTITY),
        (Hold.IDENTITY, {}, None, Hold.IDENTITY),
    ],
)
def test_corrected_record_ends_identity_hold(
    work: UnitOfWork, hold: Hold, emias: Any, gosuslugi: Any, expected_hold: Hold | None
) -> None:
    sides = [None if changes is None else example("policy", **changes) for changes in (gosuslugi, emias)]
    row = pair(
        work,
        "policy",
        plan=False,
        gosuslugi=here("g", sides[0]),
        emias=here("e", sides[1]),
        holds={hold} - {None},
    )
    release_identity_hold(row)
    assert row.pair.hold == expected_hold


# ---------------------------------------------------------------- write responses
def test_response_with_other_patient_is_detected(work: UnitOfWork) -> None:
    row = synced_pair(work)
    other_reading = Reading(example("policy", **OTHER_PERSON), ())
    assert not response_has_other_patient(row, Side.EMIAS, other_reading), "no write is pending"
    row.pair.emias.sent = sent("put", phone="1")
    assert response_has_other_patient(row, Side.EMIAS, other_reading)
    assert not response_has_other_patient(row, Side.EMIAS, Reading(example("policy"), ()))
    assert not response_has_other_patient(row, Side.EMIAS, None)
    assert not response_has_other_patient(row, Side.EMIAS, Reading(example("policy", **OTHER_PERSON), BAD))


def test_create_response_must_contain_sent_number(work: UnitOfWork) -> None:
    """This applies however similar two people are. During an update, the number may have been corrected."""
    row = pair(work, "policy", plan=False)
    other = Reading(example("policy", policy_number=BORIS), ())
    row.pair.emias.sent = sent("create", **example("policy"))
    assert response_has_other_patient(row, Side.EMIAS, other)
    assert not response_has_other_patient(row, Side.EMIAS, Reading(example("policy"), ()))
    assert not response_has_other_patient(row, Side.EMIAS, Reading(example("policy", policy_number=None), ()))
    row.pair.emias.sent = sent("put", **example("policy"))
    assert not response_has_other_patient(row, Side.EMIAS, other)


# ---------------------------------------------------------------- outgoing writes
def is_for(work: UnitOfWork, row: PairRow, doc: Any) -> bool:
    kind = work.context.kind(row.pair.kind)
    return is_for_this_patient(work, row, kind, Side.GOSUSLUGI, doc)


def document(work: UnitOfWork, kind: str, **changes: Any) -> Any:
    return work.context.mappings[kind].write(Side.GOSUSLUGI, example(kind, **changes), None)


def test_write_must_refer_to_patient_of_pair(work: UnitOfWork) -> None:
    row = synced_pair(work, "visit")
    assert is_for(work, row, document(work, "visit"))
    assert is_for(work, row, None)
    assert not is_for(work, row, document(work, "visit", policy_number=BORIS))
    assert not is_for(work, row, document(work, "visit", policy_number=BORIS) | {"Номер полиса": None})
    row.pair.emias.current = example("visit", policy_number=BORIS)
    assert not is_for(work, row, document(work, "visit")), "one record belongs to another patient"
    row.pair.emias.current = example("visit")
    row.patient_index = None
    assert not is_for(work, row, document(work, "visit"))


def test_policy_write_must_use_one_of_its_numbers(work: UnitOfWork) -> None:
    row = synced_pair(work)
    assert is_for(work, row, document(work, "policy"))
    assert not is_for(work, row, document(work, "policy", policy_number=BORIS))
    assert is_for(work, row, None)
    row.pair.emias.current = row.pair.gosuslugi.current = None
    assert is_for(work, row, document(work, "policy")), "known by its previous number"
    assert not is_for(work, row, document(work, "policy") | {"Номер полиса": None})
    assert not is_for(work, row, document(work, "policy", policy_number=BORIS))
    row.pair.emias.current = example("policy")
    row.patient_index = None
    assert is_for(work, row, document(work, "policy")), "matches the other side"
    row.pair.emias.current = None
    assert is_for(work, row, None), "a delete refers to no patient"


def test_non_personal_record_is_always_allowed(work: UnitOfWork) -> None:
    row = synced_pair(work, "organization")
    assert is_for(work, row, document(work, "organization", oid="1.2"))
    row.pair.gosuslugi.current = None
    assert is_for(work, row, None)
    row.pair.emias.current = None
    assert is_for(work, row, document(work, "organization"))


def test_incident_is_reported_once(work: UnitOfWork) -> None:
    row = synced_pair(work)
    quarantine(work, row, Side.EMIAS)
    assert (row.pair.hold, row.state, work.journal_fields) == (
        "quarantined",
        "quarantined",
        {"incident": "MM-OTHER-PERSON emias"},
    )
    work.journal_fields.clear()
    quarantine(work, row, Side.EMIAS)
    assert work.journal_fields == {}


def test_write_of_a_kind_without_patients_is_allowed(work: UnitOfWork) -> None:
    assert is_for(work, synced_pair(work, "organization"), document(work, "organization"))


def test_personal_kind_without_a_patient_field_is_never_written(work: UnitOfWork) -> None:
    kind = msgspec.structs.replace(work.context.kind("visit"), patient=None)
    assert not is_for_this_patient(work, pair(work, "visit", plan=False), kind, Side.GOSUSLUGI, None)


def test_patient_of_a_kind_that_is_not_personal_may_change(work: UnitOfWork) -> None:
    kind = msgspec.structs.replace(work.context.kind("visit"), personal=False)
    doc = document(work, "visit", policy_number=BORIS)
    assert is_for_this_patient(work, synced_pair(work, "visit"), kind, Side.GOSUSLUGI, doc)


def test_identity_hold_of_a_visit_is_not_released_by_comparing_its_records(work: UnitOfWork) -> None:
    row = synced_pair(work, "visit", **OTHER_PERSON | {"policy_number": ANNA})
    row.pair.holds = {Hold.IDENTITY}
    release_identity_hold(row)
    assert row.pair.hold == Hold.IDENTITY


# ---------------------------------------------------------------- the person who consented
@pytest.mark.parametrize(
    ("earlier_edits", "confirmed", "expected"),
    [
        (("last_name", "first_name"), False, True),
        (("last_name", "first_name"), True, False),
        (("last_name", "first_name", "birth_date"), False, False),
    ],
    ids=["last edit", "confirmed by an operator", "replaced before"],
)
def test_series_of_small_edits_is_reported_once_it_replaces_the_consenter(
    work: UnitOfWork, earlier_edits: tuple[str, ...], confirmed: bool, expected: bool
) -> None:
    edits = {name: OTHER_PERSON[name] for name in earlier_edits}
    row = synced_pair(work, **edits)
    (link,) = all_links(work.tx, work.context.cipher)
    confirmations = {row.pair.id: person_of(example("policy", **edits))} if confirmed else {}
    link = msgspec.structs.replace(link, holder=person_of(example("policy")), confirmed=confirmations)
    links.save(work.tx, work.context.cipher, [link])
    version = next_version(work, "policy", **edits | {"birth_date": "1990-07-02"})
    assert refers_to_other_patient(work, row, version) is expected
