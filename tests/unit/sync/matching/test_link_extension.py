"""Additional policies of a linked person: when the link extends to them, and when review is required."""

from typing import Any

import msgspec
import pytest

from medmost.domain.consents.consent import Suspension
from medmost.domain.pair import Pair
from medmost.domain.patients.identity import person_of
from medmost.domain.reasons import review_reason
from medmost.domain.states import Hold, PairState
from medmost.store import settings
from medmost.store.channels import policy_checks
from medmost.store.history import journal
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.sync.commit import compare_policies, finish
from medmost.sync.identity import policy_matching
from medmost.sync.identity.policy_matching import ended, last_known_fields
from medmost.sync.matching import link_extension
from medmost.sync.matching.link_extension import (
    SEARCH,
    can_extend_account_link,
    compare_linked,
    extend_account_link,
    extend_confirmed_link,
    record_holder_decision,
    search_next_batch,
)
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from support.engine.pairs import ANNA, BORIS, example, here, pair, state, work
from support.pair_fields import pair_with
from support.stored_links import all_links

__all__ = ["state", "work"]  # fixtures
NEW = "7748410896000058"
THIRD = "7756410834199999"
PERSON: dict[str, Any] = {
    "last_name": "Воробьёва",
    "first_name": "Алёна",
    "patronymic": None,
    "birth_date": "1985-03-15",
    "snils": "11223344595",
    "sex": "female",
    "status": "active",
}
SURNAME = {"last_name": "Синицына"}
OTHER_PERSON = {"snils": "08765430300", "birth_date": "1990-01-01", "first_name": "Ольга", **SURNAME}


def policy(work: UnitOfWork, number: str, *, plan: bool = True, **changes: Any) -> int:
    """Store a policy of Anna, or of a person who differs by `changes`, and return its pair ID."""
    own = UnitOfWork(work.tx, work.context, "test")
    hold = changes.pop("hold", None)
    fields = example("policy", **PERSON | {"policy_number": number} | changes)
    row = pair(
        own,
        "policy",
        gosuslugi=here(f"g{number}", fields),
        emias=here(f"e{number}", fields),
        holds={hold} - {None},
    )
    own.save()
    return row.pair.id


def link(work: UnitOfWork, number: str) -> None:
    """Link the policy to another user's account."""
    more = {"account": f"of {number}", "policy_number": number, "consent": {}, "consent_hash": ""}
    links.add(work.tx, work.context.cipher, at=0.0, **more)  # type: ignore[arg-type]  # keyword arguments


def row(work: UnitOfWork, id_: int) -> PairRow:
    known = WorkingSet(work.tx, work.context)
    known.load([id_])
    return known.rows[id_]


def compare(work: UnitOfWork, *ids: int) -> None:
    compare_policies(work.tx, work.context, [row(work, id_) for id_ in ids])


def linked(work: UnitOfWork, number: str) -> bool:
    return WorkingSet(work.tx, work.context).linked(links.patient_index(work.context.cipher, number))


def suggested_predecessor(work: UnitOfWork, id_: int) -> int | None:
    return row(work, id_).pair.ownership.may_follow


# ---------------------------------------------------------------- automatic matching
@pytest.mark.parametrize(
    ("changes", "follows", "needs_review"),
    [
        ({}, True, False),
        (SURNAME, False, True),
        (OTHER_PERSON, False, False),
        ({"hold": Hold.SURPLUS}, False, False),
    ],
)
def test_link_extends_only_to_certain_match(
    work: UnitOfWork, changes: dict[str, Any], follows: bool, needs_review: bool
) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW, **changes)
    compare(work, new)
    assert (linked(work, NEW), suggested_predecessor(work, new)) == (follows, old if needs_review else None)
    assert review_reason(row(work, new).pair) == ("new_policy" if needs_review else changes.get("hold"))


def test_held_policy_does_not_extend_link(work: UnitOfWork) -> None:
    policy(work, ANNA, hold=Hold.SURPLUS)
    new = policy(work, NEW)
    compare(work, new)
    assert not linked(work, NEW)


def test_unlinked_policy_extends_nothing(work: UnitOfWork) -> None:
    policy(work, BORIS)
    new = policy(work, NEW)
    compare(work, new)
    assert not linked(work, NEW)


@pytest.mark.parametrize(("kind", "follows"), [("result", False), ("policy", True)])
def test_changed_policies_are_compared(work: UnitOfWork, kind: str, follows: bool) -> None:
    policy(work, ANNA)
    new = policy(work, NEW)
    own = UnitOfWork(work.tx, work.context, "test")
    own.load([new])
    own.rows[new].pair.kind = kind
    own.rows[new].pair.emias.version += 1
    own.dirty.add(new)
    finish(own)
    assert linked(work, NEW) is follows
    assert bool(journal.newest(work.tx, act="link.follow")) is follows


def test_operator_is_notified_once(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW, **SURNAME)

    def events() -> int:
        return int(work.tx.execute("SELECT COUNT(*) FROM event WHERE code = 'MM-NEW-POLICY'").fetchone()[0])

    compare(work, new)
    compare(work, new)
    assert events() == 1
    patients.relate(work.tx, new, old, "another")
    compare(work, new)
    assert (events(), suggested_predecessor(work, new)) == (1, None)


def test_person_without_snils_is_found_by_name_and_birth_date(work: UnitOfWork) -> None:
    """Only linked people are found this way. A different SNILS means a different person."""
    old = policy(work, ANNA)
    unrelated = policy(work, BORIS, **OTHER_PERSON)
    compare(work, old, unrelated)
    known = work.tx.execute("SELECT pair, COUNT(*) FROM known_snils GROUP BY pair ORDER BY pair").fetchall()
    assert known == [(old, 2), (unrelated, 1)], "both by SNILS, the linked one also by name"
    new = policy(work, NEW, snils=None)
    other = policy(work, THIRD, snils="08765430300")
    compare(work, new, other)
    assert (suggested_predecessor(work, new), suggested_predecessor(work, other)) == (old, None)


def test_first_of_two_candidates_is_reviewed(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    second = policy(work, BORIS, **SURNAME)
    link(work, BORIS)
    new = policy(work, NEW, last_name="Зимина")
    compare(work, new)
    assert suggested_predecessor(work, new) == min(old, second)


def test_unread_policy_is_compared_later(work: UnitOfWork) -> None:
    own = UnitOfWork(work.tx, work.context, "test")
    unread = pair(own, "policy", emias=here("e", None))
    nameless = pair(own, "policy", emias=here("e2", example("policy", last_name=None, birth_date=None)))
    own.save()
    compare(work, unread.pair.id, nameless.pair.id)
    assert review_reason(row(work, unread.pair.id).pair) is None


@pytest.mark.parametrize("case", ["closed", "the linked one is unread"])
def test_link_does_not_extend_to_closed_or_from_unread_policy(work: UnitOfWork, case: str) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW)
    own = UnitOfWork(work.tx, work.context, "test")
    own.load([old, new])
    if case == "closed":
        own.rows[new].pair.closed = True
        own.rows[new].state = PairState.CLOSED
    else:
        for side in (own.rows[old].pair.gosuslugi, own.rows[old].pair.emias):
            side.current = side.baseline = None
    own.dirty |= {old, new}
    own.save()
    compare(work, new)
    assert not linked(work, NEW)


def test_register_does_not_confirm_policy_missing_from_emias(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    own = UnitOfWork(work.tx, work.context, "test")
    pair(own, "policy", gosuslugi=here("g", example("policy", **PERSON | {"policy_number": NEW})))
    own.save()
    assert extend_confirmed_link(work.tx, work.context, old, NEW, "register") is None


def test_deleted_policy_uses_last_known_fields() -> None:
    item = PairRow(Pair(id=1, kind="policy"))
    assert last_known_fields(item) is None
    item.pair.gosuslugi.baseline = {"a": 1}
    assert last_known_fields(item) == {"a": 1}
    item.pair.emias.baseline = {"a": 2}
    assert last_known_fields(item) == {"a": 2}
    item.pair.gosuslugi.current = {"a": 3}
    assert last_known_fields(item) == {"a": 3}


def test_journal_lists_extended_links(work: UnitOfWork) -> None:
    """No entry is written if nothing changed."""

    def entries() -> list[str]:
        return journal.newest(work.tx, act="link.follow")

    old = policy(work, ANNA)
    compare(work, old)
    assert entries() == []
    compare(work, policy(work, NEW, **SURNAME))
    assert ["links" in item for item in entries()] == [False]
    compare(work, policy(work, THIRD))
    assert any('"links":[1]' in item for item in entries())


def test_records_waiting_for_link_resume(work: UnitOfWork) -> None:
    policy(work, ANNA)
    own = UnitOfWork(work.tx, work.context, "test")
    visit = pair(own, "visit", emias=here("v", example("visit", policy_number=NEW)))
    own.save()
    assert row(work, visit.pair.id).state == PairState.NO_CONSENT
    compare(work, policy(work, NEW))
    assert row(work, visit.pair.id).state == PairState.BEHIND


def test_upgrade_compares_all_policies_once(work: UnitOfWork, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link_extension, "BATCH_SIZE", 1)
    assert not search_next_batch(work.tx, work.context)
    policy(work, ANNA)
    policy(work, NEW)
    settings.set_setting(work.tx, SEARCH, "linked 0")
    batches = 1
    while search_next_batch(work.tx, work.context):
        batches += 1
        assert batches < 10
    assert (batches, linked(work, NEW), settings.setting(work.tx, SEARCH)) == (6, True, "")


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
def test_recorded_relation_is_respected(
    work: UnitOfWork, relation: Any, status: str, status_of_new: str, follows: bool
) -> None:
    """A policy that was held alongside another one replaces it once that one has ended."""
    old = policy(work, ANNA, status=status)
    new = policy(work, NEW, status=status_of_new)
    patients.relate(work.tx, new, old, relation)
    compare(work, new)
    assert linked(work, NEW) is follows


def test_closed_or_deleted_policy_has_ended(work: UnitOfWork) -> None:
    item = row(work, policy(work, ANNA))
    assert not ended(item)
    item.pair.closed = True
    assert ended(item)
    item.pair.closed = False
    item.pair.emias.current = None
    item.pair.gosuslugi.current = None
    assert ended(item)
    item.pair.emias.current = example("policy", status="closed")
    assert ended(item)


# ---------------------------------------------------------------- manual decisions
@pytest.mark.parametrize("same", [True, False])
def test_operator_decides_who_holds_policy(work: UnitOfWork, same: bool) -> None:
    policy(work, ANNA)
    new = policy(work, NEW, **SURNAME)
    assert not record_holder_decision(work.tx, work.context, new, same=same, actor="ivanov"), (
        "no review is pending"
    )
    assert not record_holder_decision(work.tx, work.context, 10**9, same=same, actor="ivanov")
    compare(work, new)
    assert record_holder_decision(work.tx, work.context, new, same=same, actor="ivanov")
    assert (linked(work, NEW), suggested_predecessor(work, new)) == (same, None)
    compare(work, new)
    assert suggested_predecessor(work, new) is None


@pytest.mark.parametrize(
    ("old", "new", "proven", "moves"),
    [
        ({"status": "closed"}, {}, True, True),
        ({"status": "closed"}, {}, False, False),
        ({}, {}, True, False),
        ({"status": "closed"}, {"status": "closed"}, True, False),
    ],
)
def test_holder_extends_link_to_next_policy(
    work: UnitOfWork, old: dict[str, Any], new: dict[str, Any], proven: bool, moves: bool
) -> None:
    policy(work, ANNA, **old)
    policy(work, NEW, **OTHER_PERSON | new)
    if proven:
        assert can_extend_account_link(work.tx, work.context, "anna", NEW) is moves
    assert (extend_account_link(work.tx, work.context, "anna", NEW, proven=proven) is not None) is moves
    assert linked(work, NEW) is moves
    assert (extend_account_link(work.tx, work.context, "anna", NEW, proven=False) is not None) is moves, (
        "the result is unchanged"
    )


def test_link_extends_to_policy_with_pending_review(work: UnitOfWork) -> None:
    policy(work, ANNA)
    new = policy(work, NEW, **SURNAME)
    assert extend_account_link(work.tx, work.context, "anna", NEW, proven=False) is None
    compare(work, new)
    assert extend_account_link(work.tx, work.context, "anna", NEW, proven=False) is not None


def test_link_cannot_extend_without_link_or_policy(work: UnitOfWork) -> None:
    policy(work, ANNA, status="closed")
    assert not can_extend_account_link(work.tx, work.context, "boris", ANNA)
    link(work, THIRD)
    policy(work, BORIS, **OTHER_PERSON)
    assert not can_extend_account_link(work.tx, work.context, f"of {THIRD}", BORIS), (
        "the account's own policy is unknown"
    )
    link(work, BORIS)
    assert not can_extend_account_link(work.tx, work.context, "anna", BORIS), "the policy is already linked"
    assert not can_extend_account_link(work.tx, work.context, "anna", NEW)
    assert not can_extend_account_link(work.tx, work.context, "anna", ANNA)
    assert extend_account_link(work.tx, work.context, "anna", ANNA, proven=True) is None


# ---------------------------------------------------------------- confirmation by a register
@pytest.mark.parametrize(
    ("changes", "follows"),
    [
        (SURNAME, True),
        (SURNAME | {"snils": None}, False),
        (SURNAME | {"birth_date": "1985-03-16"}, False),
        ({"hold": Hold.SURPLUS}, False),
    ],
)
def test_register_can_confirm_next_policy(work: UnitOfWork, changes: dict[str, Any], follows: bool) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW, **changes)
    result = extend_confirmed_link(work.tx, work.context, old, NEW, "register")
    assert (None if result is None else result.pair.id) == (new if follows else None)
    assert linked(work, NEW) is follows


def test_register_does_not_confirm_ineligible_policy(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    confirm = extend_confirmed_link
    assert confirm(work.tx, work.context, old, NEW, "register") is None, "no such policy"
    assert confirm(work.tx, work.context, old, ANNA, "register") is None, "same policy"
    new = policy(work, NEW)
    assert confirm(work.tx, work.context, 10**9, NEW, "register") is None
    patients.relate(work.tx, new, old, "another")
    assert confirm(work.tx, work.context, old, NEW, "register") is None, "marked as another person"
    other = policy(work, BORIS)
    assert confirm(work.tx, work.context, other, NEW, "register") is None, "old policy is unlinked"
    third = policy(work, THIRD)
    link(work, THIRD)
    assert confirm(work.tx, work.context, old, THIRD, "register") is None, "new policy is linked"
    work.tx.execute("DELETE FROM link")
    link(work, BORIS)
    own = UnitOfWork(work.tx, work.context, "test")
    own.load([other])
    own.rows[other].pair.holds = {Hold.SURPLUS}
    own.dirty.add(other)
    own.save()
    assert confirm(work.tx, work.context, other, THIRD, "register") is None, "old policy is held"
    assert third != other


@pytest.mark.parametrize("member", ["snils", "birth_date"])
def test_policies_without_snils_or_birth_date_are_not_confirmed(work: UnitOfWork, member: str) -> None:
    old = policy(work, ANNA, **{member: None})
    policy(work, NEW, **SURNAME | {member: None})
    assert extend_confirmed_link(work.tx, work.context, old, NEW, "register") is None


def test_choosing_one_policy_marks_others_as_concurrent(work: UnitOfWork) -> None:
    own = policy(work, ANNA)
    other = policy(work, NEW)
    over = policy(work, THIRD, status="closed")
    compare_linked(work.tx, work.context, links.patient_index(work.context.cipher, ANNA), chosen=True)
    assert patients.relation(work.tx, other, own) == "beside"
    assert suggested_predecessor(work, other) is None
    assert patients.relation(work.tx, over, own) != "beside"
    assert row(work, own).state == PairState.IN_SYNC
    compare_linked(work.tx, work.context, b"nobody")


def test_link_not_chosen_among_several_extends(work: UnitOfWork) -> None:
    """A policy with its own link is not marked as concurrent."""
    own = policy(work, ANNA)
    other = policy(work, NEW)
    third = policy(work, THIRD)
    link(work, THIRD)
    patient = links.patient_index(work.context.cipher, ANNA)
    compare_linked(work.tx, work.context, patient, chosen=True)
    assert patients.relation(work.tx, third, own) is None
    work.tx.execute("DELETE FROM person_policy")
    compare_linked(work.tx, work.context, patient)
    assert patients.relation(work.tx, other, own) != "beside"


@pytest.mark.parametrize("lookup", [patients.group, policy_checks.expedite_patient])
def test_patient_lookup_uses_index(work: UnitOfWork, lookup: Any) -> None:
    queries: list[str] = []
    work.tx.set_trace_callback(queries.append)  # type: ignore[attr-defined]  # SQLite only
    lookup(work.tx, b"patient")
    work.tx.set_trace_callback(None)  # type: ignore[attr-defined]
    plans = [str(step[3]) for query in queries for step in work.tx.execute(f"EXPLAIN QUERY PLAN {query}")]
    assert [step for step in plans if " pair " in step] == [
        "SEARCH pair USING INDEX pair_policy (patient_index=?)"
    ]


# ---------------------------------------------------------------- the person who consented
def change_link(work: UnitOfWork, **changes: Any) -> int:
    """Change attributes of the only link, and return its ID."""
    (stored,) = all_links(work.tx, work.context.cipher)
    links.save(work.tx, work.context.cipher, [msgspec.structs.replace(stored, **changes)])
    return stored.id


@pytest.mark.parametrize(
    ("changes", "needs_review"),
    [({"holder": person_of(PERSON | OTHER_PERSON)}, True), ({"suspension": Suspension.UNDERAGE}, False)],
    ids=["another consenter", "suspended"],
)
def test_link_of_another_consenter_or_suspended_link_is_not_extended(
    work: UnitOfWork, changes: dict[str, Any], needs_review: bool
) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW)
    change_link(work, **changes)
    compare(work, new)
    assert (linked(work, NEW), suggested_predecessor(work, new)) == (False, old if needs_review else None)


def test_confirmed_holder_is_stored_in_the_link(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW, **SURNAME)
    own = UnitOfWork(work.tx, work.context, "test")
    own.load([old, new])
    link_extension._extend_confirmed(own, own.rows[new], own.rows[old])
    (stored,) = all_links(work.tx, work.context.cipher)
    assert stored.confirmed[new].last_name == SURNAME["last_name"]


@pytest.mark.parametrize("suspension", [None, Suspension.UNDERAGE])
def test_link_that_moved_to_a_number_covers_it_unless_suspended(
    work: UnitOfWork, suspension: Suspension | None
) -> None:
    link_id = change_link(work, previous_numbers=[THIRD], suspension=suspension)
    covering = link_extension._covering_link(work.tx, work.context, "anna", ANNA)
    assert covering == (None if suspension else link_id)


@pytest.mark.parametrize(("hold", "reason"), [(None, "disputed"), (Hold.SURPLUS, Hold.SURPLUS)])
def test_hold_takes_precedence_over_a_dispute(hold: Hold | None, reason: str) -> None:
    assert review_reason(pair_with(id=1, kind="result", disputed=True, holds={hold} - {None})) == reason


@pytest.mark.parametrize(
    ("closed", "reused", "extensible"), [(False, True, True), (True, False, True), (True, True, False)]
)
def test_link_of_a_deleted_policy_ends_when_its_number_is_reused(
    work: UnitOfWork, closed: bool, reused: bool, extensible: bool
) -> None:
    old = policy(work, ANNA)
    other = policy(work, NEW, **OTHER_PERSON)
    if reused:
        patients.relate(work.tx, other, old, "reused")
    linked_row = row(work, old)
    linked_row.pair.closed = closed
    assert policy_matching._is_extensible(WorkingSet(work.tx, work.context), linked_row) is extensible


def test_policy_that_must_be_read_again_can_be_confirmed(work: UnitOfWork) -> None:
    old = policy(work, ANNA)
    new = policy(work, NEW, **SURNAME)
    own = UnitOfWork(work.tx, work.context, "test")
    own.load([old, new])
    for side in (own.rows[new].pair.gosuslugi, own.rows[new].pair.emias):
        side.current = side.baseline = None
    link_extension._extend_confirmed(own, own.rows[new], own.rows[old])
    assert linked(work, NEW)
