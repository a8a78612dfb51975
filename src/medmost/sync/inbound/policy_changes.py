"""Lets a link follow a person to a new policy, or asks somebody where it is not sure whose policy that is.

From then on the numbers of both policies lead to one person (rule: former-numbers-count),
so that records of both are carried.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from medmost.domain.identity import IdentityVerdict, name_and_birth, person_of, same_holder
from medmost.domain.record import BOTH, Fields, Pair
from medmost.domain.states import PairState
from medmost.store import settings
from medmost.store.records import links, pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan, shown_fields
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

POLICY: Final = "policy"
NEW_POLICY: Final = "MM-NEW-POLICY"
ASKED: Final = "new_policy"
"""How lists name the reason why such a policy waits for a person."""
SEARCH: Final = "new_policies.search"
"""The setting by which an update has older policies searched: which ones, and from which pair on."""
PART: Final = 200
"""Policies that are searched in one transaction."""


# ---------------------------------------------------------------- by itself
def follow_people(work: UnitOfWork) -> None:
    """Compares the policies that have just been absorbed with those of linked people."""
    changed = [work.rows[id_] for id_ in sorted(work.dirty)]
    policies = [row for row in changed if row.pair.kind == POLICY]
    if policies and links.any_active(work.tx):
        work.owed |= compare_policies(work.tx, work.context, policies).owed


def compare_policies(tx: Transaction, context: Context, policies: Iterable[PairRow]) -> UnitOfWork:
    """Compares these policies with all that show one of their SNILS, and writes down the result.

    A link follows to a policy that is surely the same person's. Where that is not sure, somebody is asked.
    """
    work = UnitOfWork(tx, context, "link.follow")
    alike = _alike(work, policies)
    followed = []
    for id_ in sorted(alike):
        row = work.rows[id_]
        linked = _compare(work, row, [work.rows[other] for other in sorted(alike[id_])])
        followed += [] if linked is None else _follow(work, row, linked)
    if work.dirty:
        work.commit(**({"links": followed} if followed else {}))
    return work


def _alike(work: UnitOfWork, policies: Iterable[PairRow]) -> dict[int, set[int]]:
    """Loads policies that may belong to the same people. Returns for each policy the ones that it is like."""
    rows = {row.pair.id: row for row in policies}
    snils = {id_: row.snils | patients.shown_snils(row.pair) for id_, row in rows.items()}
    shown = {id_: fields for id_, row in rows.items() if (fields := _last_shown(row)) is not None}
    people = {
        id_: key for id_, fields in shown.items() if (key := name_and_birth(person_of(fields))) is not None
    }
    linked = links.active(work.tx, {row.patient_index for row in rows.values() if row.patient_index})
    for id_, person in people.items():
        if rows[id_].patient_index in linked:
            patients.know_person(work.tx, work.context.cipher, person, id_)
    alike = patients.alike(work.tx, work.context.cipher, snils, people)
    work.load(alike)
    return alike


def _compare(work: UnitOfWork, row: PairRow, others: list[PairRow]) -> PairRow | None:
    """Returns the linked policy of the same person if that is sure; else asks somebody."""
    doubtful = None
    # held: a person looks at it already
    if not (row.pair.closed or row.pair.hold or work.linked(row.patient_index)):
        for other in others:
            if other.pair.hold or not work.linked(other.patient_index) or _decided(work, row, other):
                continue
            answer = _verdict(row, other).answer
            if answer == "same":
                return other
            if answer == "ambiguous" and doubtful is None:
                doubtful = other.pair.id
    if doubtful != row.pair.may_follow:
        if row.pair.may_follow is None:
            work.emit_event("ambiguous", "", POLICY, NEW_POLICY)
        row.pair.may_follow = doubtful
        replan(work, row)
    return None


def _decided(work: UnitOfWork, row: PairRow, linked: PairRow) -> bool:
    """Tells whether somebody has said already that the link does not hold for this policy."""
    relation = patients.relation(work.tx, row.pair.id, linked.pair.id)
    return relation == "another" or (relation == "beside" and not (ended(row) or ended(linked)))


def _verdict(row: PairRow, other: PairRow) -> IdentityVerdict:
    one, another = _last_shown(row), _last_shown(other)
    if one is None or another is None:  # unreadable for now: compared again once it can be read
        return IdentityVerdict("different")
    return same_holder(person_of(one), person_of(another))


def _last_shown(row: PairRow) -> Fields | None:
    """Returns the fields that the policy shows, or showed before it was deleted."""
    return shown_fields(row.pair) or row.pair.emias.settled or row.pair.gosuslugi.settled


def ended(row: PairRow) -> bool:
    """Tells whether this policy is no longer in force, or deleted."""
    fields = shown_fields(row.pair)
    return row.pair.closed or fields is None or fields.get("status") == "closed"


def _follow(work: UnitOfWork, row: PairRow, linked: PairRow) -> list[int]:
    """Lets the link of `linked` hold for `row`, and has the waiting records read. Returns the link's id."""
    patients.relate(work.tx, row.pair.id, linked.pair.id, "same")
    work.people_joined()
    row.pair.may_follow = None
    replan(work, row)
    group = work.group(row.patient_index) if row.patient_index else frozenset[bytes]()
    kinds = [name for name, mapping in work.context.mappings.items() if mapping.kind.personal]
    ids = [id_ for number in sorted(group) for id_ in pairs.ids_of_patient(work.tx, number, kinds)]
    work.load(ids)
    for id_ in ids:
        if work.rows[id_].state == PairState.NO_CONSENT:
            replan(work, work.rows[id_])
    work.context.watch.to_read.update(BOTH)
    return [link.id for link in links.of_patients(work.tx, work.context.cipher, group)]


def search_on(tx: Transaction, context: Context) -> bool:
    """Compares the next policies that were there before an update. Returns whether there are more.

    Linked ones come first: their holders are found by SNILS at once, and by name and birth date from then on.
    """
    place = settings.setting(tx, SEARCH)
    if not place:
        return False
    which, _, after = place.partition(" ")
    ids = pairs.ids_of_policies(tx, int(after), PART, linked=which == "linked")
    work = WorkingSet(tx, context)
    work.load(ids)
    compare_policies(tx, context, [work.rows[id_] for id_ in ids])
    done = {"linked": "all 0", "all": ""}[which]
    upcoming = f"{which} {ids[-1]}" if ids else done
    settings.set_setting(tx, SEARCH, upcoming)
    return bool(upcoming)


# ---------------------------------------------------------------- by a person
def waits_as(pair: Pair) -> str | None:
    """Names the reason why a pair waits for a person: it is held, or somebody is asked whose policy it is."""
    return pair.hold or (ASKED if pair.may_follow is not None else None)


def answer(tx: Transaction, context: Context, id_: int, *, same: bool, actor: str) -> bool:
    """Records whose policy this is: the linked person's (`same`) or another's. False where nobody asked."""
    work = UnitOfWork(tx, context, "link.follow")
    work.load([id_])
    row = work.rows.get(id_)
    if row is None or row.pair.may_follow is None:
        return False
    work.load([row.pair.may_follow])
    linked = work.rows[row.pair.may_follow]
    if same:
        work.commit(links=_follow(work, row, linked), actor=actor)
    else:
        patients.relate(tx, row.pair.id, linked.pair.id, "another")
        row.pair.may_follow = None
        replan(work, row)
        work.commit(another_person=True, actor=actor)
        follow_people(work)  # there may be another linked policy like it
    return True


def take_over(tx: Transaction, context: Context, account: str, number: str, *, proven: bool) -> int | None:
    """Moves the account's link to the policy of this number. Returns the link's id; None where it may not.

    It may where somebody was asked about just that. With `proven` the account is known to be the holder of
    the new policy; then it also may where the linked policy is no longer in force.
    """
    covering = _covering(tx, context, account, number)
    if covering is not None:
        return covering
    work = UnitOfWork(tx, context, "link.follow")
    found = _present_and_next(work, account, number, proven=proven)
    if found is None:
        return None
    linked, row = found
    ids = _follow(work, row, linked)
    work.commit(links=ids)
    return ids[0]


def follow_confirmed(tx: Transaction, context: Context, linked: int, number: str, by: str) -> PairRow | None:
    """Lets a policy's link hold for this number, too, where a register says that both are one person's.

    EMIAS has to show both with the same SNILS and birth date, and nobody may have said otherwise. Returns the
    other policy; None where it may not. `by`: who says it, for the journal.
    """
    work = UnitOfWork(tx, context, "link.follow")
    work.load([linked])
    row = _policy_of(work, links.patient_index(context.cipher, number))
    former = work.rows.get(linked)
    if row is None or former is None or row.pair.hold or former.pair.hold:
        return None
    if work.linked(row.patient_index) or not work.linked(former.patient_index) or _decided(work, row, former):
        return None
    one, another = (person_of(each.pair.emias.now or {}) for each in (row, former))
    alike = (one.snils, one.birth_date) == (another.snils, another.birth_date)
    if not alike or one.snils is None or one.birth_date is None:
        return None
    work.commit(links=_follow(work, row, former), confirmed_by=by)
    return row


def _covering(tx: Transaction, context: Context, account: str, number: str) -> int | None:
    """Returns the account's link that was made for another number of the same person."""
    group = patients.group(tx, links.patient_index(context.cipher, number))
    for link in links.of_accounts(tx, context.cipher, [account]):
        if link.policy_number != number and links.patient_index(context.cipher, link.policy_number) in group:
            return link.id
    return None


def may_take_over(tx: Transaction, context: Context, account: str, number: str) -> bool:
    """Tells whether the holder of this account may move the present link to the policy of this number."""
    return _present_and_next(WorkingSet(tx, context), account, number, proven=True) is not None


def _present_and_next(
    work: WorkingSet, account: str, number: str, *, proven: bool
) -> tuple[PairRow, PairRow] | None:
    present = links.of_accounts(work.tx, work.context.cipher, [account])
    if not present:
        return None
    linked, row = (
        _policy_of(work, links.patient_index(work.context.cipher, one))
        for one in (present[0].policy_number, number)
    )
    if linked is None or row is None or work.linked(row.patient_index):
        return None
    asked = row.pair.may_follow == linked.pair.id
    return (linked, row) if asked or (proven and ended(linked) and not ended(row)) else None


def _policy_of(work: WorkingSet, patient: bytes) -> PairRow | None:
    """Returns the patient's policy that is in force; one that has ended where there is no other."""
    ids = pairs.ids_of_patient(work.tx, patient, [POLICY])
    work.load(ids)
    return max(
        (work.rows[id_] for id_ in ids), key=lambda row: (not row.pair.closed, row.pair.id), default=None
    )


# ---------------------------------------------------------------- at the beginning and the end of a link
def compare_linked(tx: Transaction, context: Context, patient: bytes, *, chosen: bool = False) -> None:
    """Compares a person's policies again after a link has begun or ended.

    With `chosen` the person has chosen this policy among those in force; the others stay beside it.
    """
    work = UnitOfWork(tx, context, "link.follow")
    row = _policy_of(work, patient)
    if row is None:
        return
    for other in [work.rows[id_] for id_ in _alike(work, [row]).get(row.pair.id, ())] if chosen else ():
        if not work.linked(other.patient_index):
            patients.relate(tx, other.pair.id, row.pair.id, "beside")
    compare_policies(tx, context, [row])
