"""A linked person's further policies: to which the link follows, and about which somebody is asked."""

from __future__ import annotations

from typing import Any

import pytest

from medmost.domain.record import Pair
from medmost.domain.states import Hold, PairState
from medmost.store import settings
from medmost.store.channels import policy_checks
from medmost.store.history import journal
from medmost.store.records import links, patients
from medmost.store.records.pairs import PairRow
from medmost.sync.inbound import policy_changes
from medmost.sync.inbound.policy_changes import (
    SEARCH,
    _last_known_fields,
    can_extend_account_link,
    compare_linked,
    compare_policies,
    ended,
    extend_account_link,
    extend_confirmed_link,
    match_changed_policies,
    record_holder_decision,
    review_reason,
    search_next_batch,
)
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from unit.sync.pairs.test_replanning import ANNA, BORIS, example, here, pair, state, work

__all__ = ["state", "work"]  # fixtures
NEW, THIRD = "7748410896000058", "7756410834199999"
PERSON: dict[str, Any] = {
    "last_name": "Воробьёва", "first_name": "Алёна", "patronymic": None, "birth_date": "1985-03-15",
    "snils": "11223344595", "sex": "female", "status": "active",
}  # fmt: skip
SURNAME = {"last_name": "Синицына"}
STRANGER = {"snils": "08765430300", "birth_date": "1990-01-01", "first_name": "Ольга", **SURNAME}


def policy(work: UnitOfWork, number: str, *, plan: bool = True, **changes: Any) -> int:
    """A policy of Anna, or of who differs from her, as the state has it."""
    own = UnitOfWork(work.tx, work.context, "test")
    hold = changes.pop("hold", None)
    fields = example("policy", **PERSON | {"policy_number": number} | changes)
    row = pair(
        own, "policy", gosuslugi=here(f"g{number}", fields), emias=here(f"e{number}", fields), hold=hold
    )
    own.commit()
    return row.pair.id


def link(work: UnitOfWork, number: str) -> None:
    """Somebody else's account is linked with this policy."""
    more = {"account": f"of {number}", "policy_number": number, "consent": {}, "consent_hash": ""}
    links.add(work.tx, work.context.cipher, at=0.0, **more)  # type: ignore[arg-type]  # by name


def row(work: UnitOfWork, id_: int) -> PairRow:
    known = WorkingSet(work.tx, work.context)
    known.load([id_])
    return known.rows[id_]


def compared(work: UnitOfWork, *ids: int) -> None:
    compare_policies(work.tx, work.context, [row(work, id_) for id_ in ids])


def linked(work: UnitOfWork, number: str) -> bool:
    return WorkingSet(work.tx, work.context).linked(links.patient_index(work.context.cipher, number))


def asked(work: UnitOfWork, id_: int) -> int | None:
    return row(work, id_).pair.may_follow


# ---------------------------------------------------------------- by itself
@pytest.mark.parametrize(
    ("changes", "follows", "asks"),
    [
        ({}, True, False),
        (SURNAME, False, True),
        (STRANGER, False, False),
        ({"hold": Hold.SURPLUS}, False, False),
    ],
)
def test_a_link_follows_to_what_is_surely_the_same_person(
    work: UnitOfWork, changes: dict[str, Any], follows: bool, asks: bool
) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW, **changes)
    compared(work, new)
    assert (linked(work, NEW), asked(work, new)) == (follows, old if asks else None)
    assert review_reason(row(work, new).pair) == ("new_policy" if asks else changes.get("hold"))


def test_a_held_policy_leads_no_link_to_another(work: UnitOfWork) -> None:
    policy(work, ANNA, hold=Hold.SURPLUS)
    new = policy(work, NEW)
    compared(work, new)
    assert not linked(work, NEW)


def test_without_a_link_nothing_follows(work: UnitOfWork) -> None:
    policy(work, BORIS)
    new = policy(work, NEW)
    compared(work, new)
    assert not linked(work, NEW)


@pytest.mark.parametrize(("kind", "follows"), [("result", False), ("policy", True)])
def test_changed_policies_are_compared(work: UnitOfWork, kind: str, follows: bool) -> None:
    policy(work, ANNA)
    new = policy(work, NEW)
    own = UnitOfWork(work.tx, work.context, "test")
    own.load([new])
    own.rows[new].pair.kind = kind
    own.dirty.add(new)
    match_changed_policies(own)
    assert linked(work, NEW) is follows


def test_somebody_is_called_once(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW, **SURNAME)

    def events() -> int:
        return int(work.tx.execute("SELECT COUNT(*) FROM event WHERE code = 'MM-NEW-POLICY'").fetchone()[0])

    compared(work, new)
    compared(work, new)
    assert events() == 1
    patients.relate(work.tx, new, old, "another")
    compared(work, new)
    assert (events(), asked(work, new)) == (1, None)


def test_a_person_without_snils_is_found_by_name_and_birth_date(work: UnitOfWork) -> None:
    """Of the linked ones only. Another SNILS is another person's."""
    old, stranger = policy(work, ANNA), policy(work, BORIS, **STRANGER)
    compared(work, old, stranger)
    known = work.tx.execute("SELECT pair, COUNT(*) FROM known_snils GROUP BY pair ORDER BY pair").fetchall()
    assert known == [(old, 2), (stranger, 1)], "by SNILS, and the linked one by name and birth date"
    new, other = policy(work, NEW, snils=None), policy(work, THIRD, snils="08765430300")
    compared(work, new, other)
    assert (asked(work, new), asked(work, other)) == (old, None)


def test_of_two_that_may_be_the_same_the_first_is_asked_about(work: UnitOfWork) -> None:
    old, second = policy(work, ANNA), policy(work, BORIS, **SURNAME)
    link(work, BORIS)
    new = policy(work, NEW, last_name="Зимина")
    compared(work, new)
    assert asked(work, new) == min(old, second)


def test_what_cannot_be_read_is_compared_later(work: UnitOfWork) -> None:
    own = UnitOfWork(work.tx, work.context, "test")
    unread = pair(own, "policy", emias=here("e", None))
    nameless = pair(own, "policy", emias=here("e2", example("policy", last_name=None, birth_date=None)))
    own.commit()
    compared(work, unread.pair.id, nameless.pair.id)
    assert review_reason(row(work, unread.pair.id).pair) is None


@pytest.mark.parametrize("how", ["closed", "the linked one is unread"])
def test_nothing_follows_to_or_from_what_is_not_there(work: UnitOfWork, how: str) -> None:
    old, new = policy(work, ANNA), policy(work, NEW)
    own = UnitOfWork(work.tx, work.context, "test")
    own.load([old, new])
    if how == "closed":
        own.rows[new].pair.closed, own.rows[new].state = True, PairState.CLOSED
    else:
        for side in (own.rows[old].pair.gosuslugi, own.rows[old].pair.emias):
            side.now = side.settled = None
    own.dirty |= {old, new}
    own.commit()
    compared(work, new)
    assert not linked(work, NEW)


def test_a_register_confirms_nothing_that_emias_does_not_show(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    own = UnitOfWork(work.tx, work.context, "test")
    pair(own, "policy", gosuslugi=here("g", example("policy", **PERSON | {"policy_number": NEW})))
    own.commit()
    assert extend_confirmed_link(work.tx, work.context, old, NEW, "register") is None


def test_a_deleted_policy_is_known_by_what_it_showed() -> None:
    one = PairRow(Pair(id=1, kind="policy"))
    assert _last_known_fields(one) is None
    one.pair.gosuslugi.settled = {"a": 1}
    assert _last_known_fields(one) == {"a": 1}
    one.pair.emias.settled = {"a": 2}
    assert _last_known_fields(one) == {"a": 2}
    one.pair.gosuslugi.now = {"a": 3}
    assert _last_known_fields(one) == {"a": 3}


def test_the_journal_names_the_links_that_have_followed(work: UnitOfWork) -> None:
    """And has no entry where nothing has changed."""

    def entries() -> list[str]:
        return journal.newest(work.tx, act="link.follow")

    old = policy(work, ANNA)
    compared(work, old)
    assert entries() == []
    compared(work, policy(work, NEW, **SURNAME))
    assert ["links" in one for one in entries()] == [False]
    compared(work, policy(work, THIRD))
    assert any('"links":[1]' in one for one in entries())


def test_records_that_waited_for_the_link_go_on(work: UnitOfWork) -> None:
    policy(work, ANNA)
    own = UnitOfWork(work.tx, work.context, "test")
    visit = pair(own, "visit", emias=here("v", example("visit", policy_number=NEW)))
    own.commit()
    assert row(work, visit.pair.id).state == PairState.NO_CONSENT
    compared(work, policy(work, NEW))
    assert row(work, visit.pair.id).state == PairState.BEHIND


def test_an_update_compares_all_policies_once(work: UnitOfWork, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(policy_changes, "BATCH_SIZE", 1)
    assert not search_next_batch(work.tx, work.context)
    policy(work, ANNA)
    policy(work, NEW)
    settings.set_setting(work.tx, SEARCH, "linked 0")
    parts = 1
    while search_next_batch(work.tx, work.context):
        parts += 1
        assert parts < 10
    assert (parts, linked(work, NEW), settings.setting(work.tx, SEARCH)) == (5, True, "")


@pytest.mark.parametrize(
    ("relation", "status", "status_of_new", "follows"),
    [
        ("another", "active", "active", False),
        ("another", "closed", "active", False),
        ("beside", "active", "active", False),
        ("beside", "closed", "active", True),
        ("beside", "active", "closed", True),
    ],
)
def test_what_somebody_has_said_holds(
    work: UnitOfWork, relation: Any, status: str, status_of_new: str, follows: bool
) -> None:
    """A policy that was chosen beside another one takes its place once that has ended."""
    old, new = policy(work, ANNA, status=status), policy(work, NEW, status=status_of_new)
    patients.relate(work.tx, new, old, relation)
    compared(work, new)
    assert linked(work, NEW) is follows


def test_a_policy_has_ended_when_it_is_closed_or_deleted(work: UnitOfWork) -> None:
    one = row(work, policy(work, ANNA))
    assert not ended(one)
    one.pair.closed = True
    assert ended(one)
    one.pair.closed, one.pair.emias.now, one.pair.gosuslugi.now = False, None, None
    assert ended(one)
    one.pair.emias.now = example("policy", status="closed")
    assert ended(one)


# ---------------------------------------------------------------- by a person
@pytest.mark.parametrize("same", [True, False])
def test_somebody_answers_whose_policy_it_is(work: UnitOfWork, same: bool) -> None:
    policy(work, ANNA)
    new = policy(work, NEW, **SURNAME)
    assert not record_holder_decision(work.tx, work.context, new, same=same, actor="ivanov"), (
        "nobody has asked"
    )
    assert not record_holder_decision(work.tx, work.context, 10**9, same=same, actor="ivanov")
    compared(work, new)
    assert record_holder_decision(work.tx, work.context, new, same=same, actor="ivanov")
    assert (linked(work, NEW), asked(work, new)) == (same, None)
    compared(work, new)
    assert asked(work, new) is None


@pytest.mark.parametrize(
    ("old", "new", "proven", "moves"),
    [
        ({"status": "closed"}, {}, True, True),
        ({"status": "closed"}, {}, False, False),
        ({}, {}, True, False),
        ({"status": "closed"}, {"status": "closed"}, True, False),
    ],
)
def test_a_holder_takes_the_link_to_the_next_policy(
    work: UnitOfWork, old: dict[str, Any], new: dict[str, Any], proven: bool, moves: bool
) -> None:
    policy(work, ANNA, **old)
    policy(work, NEW, **STRANGER | new)
    if proven:
        assert can_extend_account_link(work.tx, work.context, "anna", NEW) is moves
    assert (extend_account_link(work.tx, work.context, "anna", NEW, proven=proven) is not None) is moves
    assert linked(work, NEW) is moves
    assert (extend_account_link(work.tx, work.context, "anna", NEW, proven=False) is not None) is moves, (
        "as before"
    )


def test_a_link_moves_where_somebody_was_asked_about_just_that(work: UnitOfWork) -> None:
    policy(work, ANNA)
    new = policy(work, NEW, **SURNAME)
    assert extend_account_link(work.tx, work.context, "anna", NEW, proven=False) is None
    compared(work, new)
    assert extend_account_link(work.tx, work.context, "anna", NEW, proven=False) is not None


def test_who_has_no_link_or_no_policy_moves_none(work: UnitOfWork) -> None:
    policy(work, ANNA, status="closed")
    assert not can_extend_account_link(work.tx, work.context, "boris", ANNA)
    link(work, THIRD)
    policy(work, BORIS, **STRANGER)
    assert not can_extend_account_link(work.tx, work.context, f"of {THIRD}", BORIS), (
        "its own policy is not known"
    )
    link(work, BORIS)
    assert not can_extend_account_link(work.tx, work.context, "anna", BORIS), "that one is somebody's already"
    assert not can_extend_account_link(work.tx, work.context, "anna", NEW)
    assert not can_extend_account_link(work.tx, work.context, "anna", ANNA)
    assert extend_account_link(work.tx, work.context, "anna", ANNA, proven=True) is None


# ---------------------------------------------------------------- by a register
@pytest.mark.parametrize(
    ("changes", "follows"),
    [
        (SURNAME, True),
        (SURNAME | {"snils": None}, False),
        (SURNAME | {"birth_date": "1985-03-16"}, False),
        ({"hold": Hold.SURPLUS}, False),
    ],
)
def test_a_register_may_confirm_the_next_policy(
    work: UnitOfWork, changes: dict[str, Any], follows: bool
) -> None:
    old, new = policy(work, ANNA), policy(work, NEW, **changes)
    found = extend_confirmed_link(work.tx, work.context, old, NEW, "register")
    assert (None if found is None else found.pair.id) == (new if follows else None)
    assert linked(work, NEW) is follows


def test_a_register_confirms_nothing_that_is_not_there(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    confirm = extend_confirmed_link
    assert confirm(work.tx, work.context, old, NEW, "register") is None, "no such policy"
    assert confirm(work.tx, work.context, old, ANNA, "register") is None, "the same"
    new = policy(work, NEW)
    assert confirm(work.tx, work.context, 10**9, NEW, "register") is None
    patients.relate(work.tx, new, old, "another")
    assert confirm(work.tx, work.context, old, NEW, "register") is None, "somebody has said otherwise"
    other = policy(work, BORIS)
    assert confirm(work.tx, work.context, other, NEW, "register") is None, "that one has no link"
    third = policy(work, THIRD)
    link(work, THIRD)
    assert confirm(work.tx, work.context, old, THIRD, "register") is None, "that one has a link"
    work.tx.execute("DELETE FROM link")
    link(work, BORIS)
    own = UnitOfWork(work.tx, work.context, "test")
    own.load([other])
    own.rows[other].pair.hold = Hold.SURPLUS
    own.dirty.add(other)
    own.commit()
    assert confirm(work.tx, work.context, other, THIRD, "register") is None, "it is held"
    assert third != other


@pytest.mark.parametrize("member", ["snils", "birth_date"])
def test_two_policies_without_a_mark_of_their_person_are_not_confirmed(work: UnitOfWork, member: str) -> None:
    old = policy(work, ANNA, **{member: None})
    policy(work, NEW, **SURNAME | {member: None})
    assert extend_confirmed_link(work.tx, work.context, old, NEW, "register") is None


def test_a_link_to_one_of_several_leaves_the_others_beside_it(work: UnitOfWork) -> None:
    own, other, over = policy(work, ANNA), policy(work, NEW), policy(work, THIRD, status="closed")
    compare_linked(work.tx, work.context, links.patient_index(work.context.cipher, ANNA), chosen=True)
    assert patients.relation(work.tx, other, own) == "beside"
    assert asked(work, other) is None
    assert patients.relation(work.tx, over, own) != "beside"
    assert row(work, own).state == PairState.LEVEL
    compare_linked(work.tx, work.context, b"nobody")


def test_a_link_that_was_not_chosen_among_several_follows(work: UnitOfWork) -> None:
    """What has a link of its own stands beside nobody."""
    own, other, third = policy(work, ANNA), policy(work, NEW), policy(work, THIRD)
    link(work, THIRD)
    patient = links.patient_index(work.context.cipher, ANNA)
    compare_linked(work.tx, work.context, patient, chosen=True)
    assert patients.relation(work.tx, third, own) is None
    work.tx.execute("DELETE FROM person_policy")
    compare_linked(work.tx, work.context, patient)
    assert patients.relation(work.tx, other, own) != "beside"


@pytest.mark.parametrize("look", [patients.group, policy_checks.hurry_patient])
def test_a_patient_is_found_without_reading_every_policy(work: UnitOfWork, look: Any) -> None:
    asked: list[str] = []
    work.tx.set_trace_callback(asked.append)  # type: ignore[attr-defined]  # SQLite's own
    look(work.tx, b"patient")
    work.tx.set_trace_callback(None)  # type: ignore[attr-defined]
    plans = [str(step[3]) for query in asked for step in work.tx.execute(f"EXPLAIN QUERY PLAN {query}")]
    assert [step for step in plans if " pair " in step] == [
        "SEARCH pair USING INDEX pair_patient (patient_index=?)"
    ]
