"""Whose a record is: what counts as another patient's, and what may be written."""

from __future__ import annotations

from typing import Any

import pytest

from medmost.domain.record import Observation, Problem, Reading, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.guards.patient import (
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
from unit.sync.pairs.test_replanning import ANNA, BORIS, E, G, example, here, level, pair, sent, state, work

__all__ = ["state", "work"]  # fixtures
STRANGER: dict[str, Any] = {
    "policy_number": BORIS, "last_name": "Чайкин", "first_name": "Борис", "patronymic": "Ильич",
    "birth_date": "1990-07-01", "snils": "08765430300", "sex": "male",
}  # fmt: skip
BAD = (Problem("phone", "format", "text"),)


def seen(
    work: UnitOfWork, kind: str, *, version: int = 2, side: Side = E, **changes: Any
) -> MappedObservation:
    """The next version of a record, with these changes."""
    fields = example(kind, **changes)
    return MappedObservation(
        Observation(side=side, kind=kind, ref="e", version=version, doc={}),
        Reading(fields, ()),
        patient_index=work.context.patient_index(work.context.kind(kind), fields),
    )


# ---------------------------------------------------------------- what is seen
def test_a_visit_that_names_somebody_else_shows_another_patient(work: UnitOfWork) -> None:
    row = level(work, "visit")
    assert not refers_to_other_patient(work, row, seen(work, "visit"))
    other = seen(work, "visit", policy_number=BORIS)
    assert refers_to_other_patient(work, row, other)
    assert not refers_to_other_patient(work, row, seen(work, "visit", policy_number=BORIS, version=0)), (
        "whose it was"
    )
    assert not refers_to_other_patient(work, row, seen(work, "visit", policy_number=None))
    row.patient_index = None
    assert not refers_to_other_patient(work, row, other)


def test_a_policy_shows_another_person_by_more_than_its_number(work: UnitOfWork) -> None:
    row = level(work)
    other = seen(work, "policy", **STRANGER)
    assert refers_to_other_patient(work, row, other)
    assert not refers_to_other_patient(work, row, seen(work, "policy", policy_number=BORIS))
    row.pair.hold = Hold.IDENTITY
    assert not refers_to_other_patient(work, row, other), "that is the question"
    row.pair.hold, row.pair.emias.now = None, None
    assert not refers_to_other_patient(work, row, other)
    organization = level(work, "organization")
    assert not refers_to_other_patient(work, organization, seen(work, "organization", oid="1.2"))


def test_only_a_policy_is_a_person(work: UnitOfWork) -> None:
    """A kind of your own may be a register of rooms and who sits there."""
    row, other = level(work, "organization"), seen(work, "organization", **STRANGER)
    row.pair.emias.now = example("policy")
    assert not refers_to_other_patient(work, row, other)


@pytest.mark.parametrize("how", ["vouched", "gone", "unreadable"])
def test_of_some_policies_nobody_can_say_whose_they_are(work: UnitOfWork, how: str) -> None:
    row, other = level(work), seen(work, "policy", **STRANGER)
    other.vouched = how == "vouched"
    if how == "gone":
        other.reading = None
    elif how == "unreadable":
        other.reading = Reading(example("policy", **STRANGER), BAD)
    assert not refers_to_other_patient(work, row, other)


def test_a_changed_number_alone_is_a_correction() -> None:
    assert not is_other_person(example("policy"), example("policy", policy_number=BORIS))
    nobody = dict.fromkeys(("last_name", "first_name", "patronymic", "birth_date", "snils", "sex"))
    assert not is_other_person(nobody | {"policy_number": ANNA}, nobody | {"policy_number": BORIS})
    assert is_other_person(example("policy"), example("policy", **STRANGER))


# ---------------------------------------------------------------- two records that meet
def meets(work: UnitOfWork, kind: str = "policy", **more: Any) -> PairRow:
    """Anna's record at Gosuslugi, which another one of EMIAS joins."""
    return pair(work, kind, plan=False, gosuslugi=here("g", example(kind), settled=None), **more)


def test_records_that_may_be_two_peoples_are_held(work: UnitOfWork) -> None:
    row, other = meets(work), seen(work, "policy", **STRANGER | {"policy_number": ANNA})
    check_same_person(work, row, seen(work, "policy"))
    assert (row.pair.hold, work._events) == (None, set())
    check_same_person(work, row, other)
    assert (row.pair.hold, work._events) == (Hold.IDENTITY, {("ambiguous", "emias", "policy", "MM-IDENTITY")})


@pytest.mark.parametrize("how", ["deleted", "unreadable", "no record", "a visit"])
def test_where_there_is_nothing_to_compare_nobody_is_asked(work: UnitOfWork, how: str) -> None:
    row, other = meets(work, "visit" if how == "a visit" else "policy"), seen(work, "policy", **STRANGER)
    if how == "deleted":
        other.reading = None
    elif how == "unreadable":
        other.reading = Reading(example("policy", **STRANGER), BAD)
    elif how == "no record":
        row.pair.gosuslugi.presence = Presence.GONE
    check_same_person(work, row, other)
    assert row.pair.hold is None


@pytest.mark.parametrize(
    ("change", "first", "asked"),
    [
        ({}, True, True),
        ({}, False, False),
        ({"hold": Hold.SURPLUS}, True, False),
        ({"vouched": True}, True, False),
        ({"settled": True}, True, False),
    ],
)
def test_a_record_that_can_be_read_at_last_is_compared_once(
    work: UnitOfWork, change: dict[str, Any], first: bool, asked: bool
) -> None:
    row, other = meets(work), seen(work, "policy", **STRANGER)
    row.pair.hold = change.get("hold")
    other.vouched = "vouched" in change
    if "settled" in change:
        row.pair.gosuslugi.settled = example("policy")
    run_deferred_identity_check(work, row, other, first=first)
    assert row.pair.hold == (Hold.IDENTITY if asked else change.get("hold"))


@pytest.mark.parametrize(
    ("hold", "emias", "gosuslugi", "left"),
    [
        (Hold.IDENTITY, {}, {}, None),
        (Hold.SURPLUS, {}, {}, Hold.SURPLUS),
        (Hold.IDENTITY, STRANGER, {}, Hold.IDENTITY),
        (Hold.IDENTITY, None, {}, Hold.IDENTITY),
        (Hold.IDENTITY, {}, None, Hold.IDENTITY),
    ],
)
def test_a_mended_record_ends_the_question(
    work: UnitOfWork, hold: Hold, emias: Any, gosuslugi: Any, left: Hold | None
) -> None:
    sides = [None if one is None else example("policy", **one) for one in (gosuslugi, emias)]
    row = pair(
        work, "policy", plan=False, gosuslugi=here("g", sides[0]), emias=here("e", sides[1]), hold=hold
    )
    release_identity_hold(row)
    assert row.pair.hold == left


# ---------------------------------------------------------------- what a write is answered with
def test_an_answer_may_show_somebody_elses_record(work: UnitOfWork) -> None:
    row, stranger = level(work), Reading(example("policy", **STRANGER), ())
    assert not response_has_other_patient(row, E, stranger), "nothing was asked"
    row.pair.emias.sent = sent("put", phone="1")
    assert response_has_other_patient(row, E, stranger)
    assert not response_has_other_patient(row, E, Reading(example("policy"), ()))
    assert not response_has_other_patient(row, E, None)
    assert not response_has_other_patient(row, E, Reading(example("policy", **STRANGER), BAD))


def test_a_create_is_answered_with_the_number_that_was_sent(work: UnitOfWork) -> None:
    """However alike two people are; a change may have corrected the number meanwhile."""
    row = pair(work, "policy", plan=False)
    other = Reading(example("policy", policy_number=BORIS), ())
    row.pair.emias.sent = sent("create", **example("policy"))
    assert response_has_other_patient(row, E, other)
    assert not response_has_other_patient(row, E, Reading(example("policy"), ()))
    assert not response_has_other_patient(row, E, Reading(example("policy", policy_number=None), ()))
    row.pair.emias.sent = sent("put", **example("policy"))
    assert not response_has_other_patient(row, E, other)


# ---------------------------------------------------------------- what is sent
def is_for(work: UnitOfWork, row: PairRow, doc: Any) -> bool:
    kind = work.context.kind(row.pair.kind)
    return is_for_this_patient(work, row, kind, G, doc)


def written(work: UnitOfWork, kind: str, **changes: Any) -> Any:
    return work.context.mappings[kind].write(G, example(kind, **changes), None)


def test_a_write_names_the_patient_of_its_pair(work: UnitOfWork) -> None:
    row = level(work, "visit")
    assert is_for(work, row, written(work, "visit"))
    assert is_for(work, row, None)
    assert not is_for(work, row, written(work, "visit", policy_number=BORIS))
    assert not is_for(work, row, written(work, "visit", policy_number=BORIS) | {"Номер полиса": None})
    row.pair.emias.now = example("visit", policy_number=BORIS)
    assert not is_for(work, row, written(work, "visit")), "one of its records is another's"
    row.pair.emias.now, row.patient_index = example("visit"), None
    assert not is_for(work, row, written(work, "visit"))


def test_a_policy_is_written_with_a_number_that_it_has(work: UnitOfWork) -> None:
    row = level(work)
    assert is_for(work, row, written(work, "policy"))
    assert not is_for(work, row, written(work, "policy", policy_number=BORIS))
    assert is_for(work, row, None)
    row.pair.emias.now = row.pair.gosuslugi.now = None
    assert is_for(work, row, written(work, "policy")), "known by its former number"
    assert not is_for(work, row, written(work, "policy") | {"Номер полиса": None})
    assert not is_for(work, row, written(work, "policy", policy_number=BORIS))
    row.pair.emias.now, row.patient_index = example("policy"), None
    assert is_for(work, row, written(work, "policy")), "as the other side shows it"
    row.pair.emias.now = None
    assert is_for(work, row, None), "a delete names nobody"


def test_what_is_nobodys_is_written_in_any_case(work: UnitOfWork) -> None:
    row = level(work, "organization")
    assert is_for(work, row, written(work, "organization", oid="1.2"))
    row.pair.gosuslugi.now = None
    assert is_for(work, row, None)
    row.pair.emias.now = None
    assert is_for(work, row, written(work, "organization"))


def test_an_incident_is_told_once(work: UnitOfWork) -> None:
    row = level(work)
    quarantine(work, row, E)
    assert (row.pair.hold, row.state, work.journal_fields) == (
        "quarantined",
        "quarantined",
        {"incident": "MM-OTHER-PERSON emias"},
    )
    work.journal_fields.clear()
    quarantine(work, row, E)
    assert work.journal_fields == {}
