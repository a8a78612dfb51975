"""Which pair a record belongs to that a system shows for the first time (rule: one-pair-per-record)."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Transient
from medmost.domain.reassignment import detach_record
from medmost.domain.record import BOTH, Observation, Side
from medmost.store.records.links import patient_index
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from simulation.people import STRANGER
from simulation.portals import Flavour
from simulation.world import CIPHER
from unit.sync.test_exchange_rules import LOST, NUMBER, Bench, E, G

OTHER_NUMBERS = ("7756410834100001", "7756410834100002")


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    one = Bench(tmp_path, Flavour())
    yield one
    one.close()


def visit(bench: Bench, side: Side, ref: str, **fields: Any) -> Observation:
    """A visit as a system shows it; all of one bench are of one patient, doctor and hour."""
    known = bench.__dict__.setdefault("visit_fields", bench.people.fresh("visit", NUMBER))
    doc = bench.people.document("visit", side, known | fields)
    return Observation(side=side, kind="visit", ref=ref, version=1, doc=doc)


def refs(bench: Bench) -> list[tuple[str | None, str | None]]:
    return [(row.pair.gosuslugi.ref, row.pair.emias.ref) for row in bench.rows()]


# ---------------------------------------------------------------- our mark in a record
def test_copy_restored_under_a_new_id_and_number_is_still_ours(bench: Bench) -> None:
    g, e = bench.level()
    copy = bench.portals[E].seen("policy", e)
    bench.portals[E].remove("policy", e)
    bench.sees(E)
    doc = (copy.doc or {}) | {"policyNumber": OTHER_NUMBERS[0]}
    bench.hears(msgspec.structs.replace(copy, ref="restored", doc=doc))
    assert refs(bench) == [(g, "restored")]


def test_copy_restored_under_a_new_id_stays_in_its_pair(bench: Bench) -> None:
    g, e = bench.level()
    copy = bench.portals[E].seen("policy", e)
    bench.portals[E].remove("policy", e)
    bench.sees(E)
    bench.hears(msgspec.structs.replace(copy, ref="restored"))
    assert (refs(bench), bench.row.state) == ([(g, "restored")], "level")


@pytest.mark.parametrize("pair", [1, 99])
def test_mark_from_before_a_restored_backup_leads_nowhere(bench: Bench, pair: int) -> None:
    """The number in it is another record's by now, or nobody's yet."""
    bench.level()
    bench.hears(msgspec.structs.replace(visit(bench, E, "v"), origin=CIPHER.mark(pair, 0)))
    assert [(row.pair.kind, row.pair.hold) for row in bench.rows()] == [("policy", None), ("visit", None)]


def test_copy_edited_before_we_hear_of_it_is_still_ours(bench: Bench) -> None:
    """Our mark says whose it is, however little of the person is left."""
    bench.enter(G)
    bench.sees()
    task = bench.begins(E)
    bench.to(task, "write", before=False)
    bench.step(task, Transient(*LOST))
    (e,) = bench.portals[E].refs("policy")
    other = bench.people.document("policy", E, bench.people.fresh("policy", OTHER_NUMBERS[0]))
    bench.portals[E].put("policy", other | {"birthDate": "1950-01-01", "firstName": "Пётр"}, e)
    bench.sees(E)
    assert bench.row.pair.hold is None


def test_record_that_comes_up_again_is_not_its_former_patients(bench: Bench) -> None:
    """rule: patient-stays. Our mark in it still names the one for whom we made it, who has another by now."""
    bench.sees_all("visit")
    bench.hears(visit(bench, G, "a"))
    made = msgspec.structs.replace(visit(bench, E, "1"), origin=CIPHER.mark(1, 0))
    corrected = visit(bench, E, "1", policy_number=OTHER_NUMBERS[0]).doc
    for version, doc in ((1, made.doc), (2, corrected), (3, None)):
        bench.hears(msgspec.structs.replace(made, version=version, doc=doc))
    bench.decide(0, G)  # the former patient's visit stays
    bench.ends(bench.begins(E))
    (again,) = bench.portals[E].refs("visit")
    bench.hears(msgspec.structs.replace(made, version=4, doc=corrected))
    assert refs(bench) == [("a", again), (None, "1")]


def test_record_of_an_erased_patient_gets_no_pair(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    """rule: erased-stays-out"""
    monkeypatch.setattr(CIPHER, "erased", frozenset({CIPHER.erased_mark(patient_index(CIPHER, STRANGER))}))
    bench.enter(G, STRANGER)
    bench.sees(G)
    assert refs(bench) == []


@pytest.mark.parametrize(("status", "hold"), [("booked", "duplicate"), ("cancelled", None)])
def test_visit_that_was_taken_for_our_copy_gets_a_pair_of_its_own(
    bench: Bench, status: str, hold: str | None
) -> None:
    """One hour is not held twice; ours goes on as if it had come first."""
    bench.sees_all("visit")
    bench.hears(visit(bench, G, "a"))
    bench.begins(E)
    bench.hears(visit(bench, E, "own"))
    bench.hears(msgspec.structs.replace(visit(bench, E, "own", status=status), version=2))
    bench.hears(msgspec.structs.replace(visit(bench, E, "ours"), origin=CIPHER.mark(1, 0)))
    assert refs(bench) == [("a", "ours"), (None, "own")]
    assert [row.pair.hold for row in bench.rows()] == [None, hold]


def test_late_copy_that_was_deleted_at_once_is_a_persons_question(bench: Bench) -> None:
    """Its create had been given up, so nobody waits for it any more."""
    bench.enter(G)
    bench.sees()
    task = bench.begins(E)
    bench.to(task, "write", before=True)
    assert task.at is not None
    arrive = task.at.arrive
    assert arrive is not None
    bench.step(task, Transient(*LOST))
    bench.settle()
    bench.clock.at += 60.0
    bench.portals[E].refuses("policy", times=1)
    bench.ends(*bench.deliver(E))
    arrive()
    bench.portals[E].remove("policy", *bench.portals[E].refs("policy"))
    bench.sees(E)
    assert (bench.row.state, bench.open()) == ("conflict", ["*"])


def test_copy_that_was_deleted_before_we_heard_of_it_ends_its_source(bench: Bench) -> None:
    """rule: unanswered-until-seen. Somebody has deleted it, so the delete is carried."""
    bench.enter(G)
    bench.sees()
    task = bench.begins(E)
    bench.to(task, "write", before=False)
    bench.drop(task, leaves=False)
    bench.portals[E].remove("policy", *bench.portals[E].refs("policy"))
    bench.sees(E)
    assert ("gosuslugi", "due") in bench.due()


def test_end_of_a_second_copy_is_not_the_end_of_the_record(bench: Bench) -> None:
    """A system that copies a record copies our mark, too."""
    g, e = bench.level()
    copy = msgspec.structs.replace(bench.portals[E].seen("policy", e), ref="copy", version=5, doc=None)
    bench.hears(copy)
    assert (refs(bench), bench.row.state) == ([(g, e)], "level")


def corrected(bench: Bench, side: Side) -> None:
    """The system at `side` has given the visit of pair 1 to its right patient."""

    def give(tx: Any) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([1])
        detach_record(work.rows[1].pair, side, copied=True)
        replan(work, work.rows[1])
        work.commit()

    bench.database.do(give)


@pytest.mark.parametrize("patient", [NUMBER, OTHER_NUMBERS[0]])
def test_mark_of_a_visit_that_was_corrected_leads_nowhere(bench: Bench, patient: str) -> None:
    """rule: patient-stays. What it made is another patient's, and a copy of that is another visit."""
    bench.hears(visit(bench, G, "a"))
    bench.hears(visit(bench, E, "1"))
    corrected(bench, E)
    moved = visit(bench, E, "2", policy_number=patient, **bench.people.hour())
    bench.hears(msgspec.structs.replace(moved, origin=CIPHER.mark(1, 0)))
    assert refs(bench) == [("a", None), (None, "2")]


def test_late_copy_for_a_former_patient_joins_its_pair(bench: Bench) -> None:
    """rule: patient-stays. There it is taken away."""
    bench.sees_all("visit")
    bench.hears(visit(bench, G, "a"))
    bench.step(bench.begins(E), Transient(*LOST))
    bench.settle()
    corrected(bench, G)
    bench.hears(msgspec.structs.replace(visit(bench, E, "late"), origin=CIPHER.mark(1, 0)))
    assert refs(bench) == [(None, "late")]


def test_tombstones_that_come_in_the_wrong_order_bring_nothing_back(bench: Bench) -> None:
    """rule: tombstones-stay"""
    alive = bench.portals[G].seen("policy", bench.enter(G))
    for version, doc in ((5, None), (3, None), (4, alive.doc)):
        bench.hears(msgspec.structs.replace(alive, version=version, doc=doc))
    assert refs(bench) == []


def test_later_tombstone_counts_and_a_later_record_is_there_again(bench: Bench) -> None:
    """rule: tombstones-stay"""
    alive = bench.portals[G].seen("policy", bench.enter(G))
    known = []
    for version, doc in ((3, None), (5, None), (4, alive.doc), (6, alive.doc)):
        bench.hears(msgspec.structs.replace(alive, version=version, doc=doc))
        known.append(len(bench.rows()))
    assert known == [0, 0, 0, 1]


# ---------------------------------------------------------------- numbers that a policy had before
@pytest.mark.parametrize("before", ["nothing", "a deleted copy"])
def test_one_number_of_two_people_is_a_persons_question(bench: Bench, before: str) -> None:
    """rule: never-by-name"""
    if before == "nothing":
        bench.enter(G)
        bench.sees(G)
    else:
        _, e = bench.level()
        bench.portals[E].remove("policy", e)
        bench.sees(E)
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    doc = bench.people.document("policy", E, bench.people.fresh("policy", NUMBER))
    bench.hears(Observation(side=E, kind="policy", ref="e", version=1, doc=doc | person))
    assert bench.row.pair.hold == "identity"


def renumbered(bench: Bench, side: Side = G) -> str:
    """A policy that only one system has, under a second number by now."""
    ref = bench.enter(side)
    bench.sees()
    bench.edit(side, ref, "key", OTHER_NUMBERS[0])
    bench.sees(side)
    return ref


def test_policy_is_found_by_its_former_number(bench: Bench) -> None:
    """rule: former-numbers-count. EMIAS has not heard of the new one."""
    g, e = renumbered(bench), bench.enter(E)
    bench.sees(E)
    assert refs(bench) == [(g, e)]


def test_policy_entered_again_under_its_former_number_is_found(bench: Bench) -> None:
    g, e = bench.level()
    bench.edit(G, g, "key", OTHER_NUMBERS[0])
    bench.sees(G)
    bench.portals[E].remove("policy", e)
    bench.sees(E)
    again = bench.enter(E)
    bench.sees(E)
    assert refs(bench) == [(g, again)]


def test_unreadable_record_under_a_former_number_is_no_question_yet(bench: Bench) -> None:
    """Whose it is can be asked once it can be read."""
    _, e = bench.level()
    shown = bench.shown(E, e)
    bench.edit(E, e, "key", OTHER_NUMBERS[0])
    bench.sees(E)
    bench.hears(Observation(side=E, kind="policy", ref="new", version=1, doc=shown | {"birthDate": "вчера"}))
    assert [(row.state, row.pair.hold) for row in bench.rows()][1] == ("invalid", None)


@pytest.mark.parametrize(
    ("person", "hold"),
    [
        ({}, "identity"),
        (
            {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"},
            None,
        ),
    ],
)
def test_second_policy_under_a_former_number_of_the_person_is_a_question(
    bench: Bench, person: dict[str, str], hold: str | None
) -> None:
    """Either a merger of two policies was undone, or the person has two."""
    _, e = bench.level()
    shown = bench.shown(E, e)
    bench.edit(E, e, "key", OTHER_NUMBERS[0])
    bench.sees(E)
    bench.hears(Observation(side=E, kind="policy", ref="new", version=1, doc=shown | person))
    assert bench.rows()[1].pair.hold == hold


def test_change_of_a_deleted_record_does_not_count_for_the_next_one(bench: Bench) -> None:
    g, e = bench.level()
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.sees(G)
    bench.begins(E)
    bench.portals[E].remove("policy", e)
    bench.sees(E)
    bench.enter(E)
    bench.sees(E)
    assert bench.row.pair.emias.sent is None


def test_former_number_does_not_lead_into_a_held_pair(bench: Bench) -> None:
    """Else a new patient's record would wait for a decision about two others."""
    bench.enter(G, OTHER_NUMBERS[0])
    bench.settles(3)
    e = renumbered(bench, E)
    assert [row.state for row in bench.rows()] == ["ambiguous", "ambiguous"]
    new = bench.enter(G)
    bench.sees(G)
    assert (refs(bench)[1:], bench.rows()[2].pair.hold) == ([(None, e), (new, None)], None)


def test_only_the_number_that_was_sent_leads_to_the_create(bench: Bench) -> None:
    """The policy had another one before that, which is somebody else's by now."""
    g = renumbered(bench)
    bench.begins(E)
    bench.edit(G, g, "key", OTHER_NUMBERS[1])
    bench.sees(G)
    e = bench.enter(E)
    bench.sees(E)
    assert refs(bench) == [(g, None), (None, e)]


def test_second_record_with_the_number_that_was_sent_displaces_nothing(bench: Bench) -> None:
    g = bench.enter(G)
    bench.sees()
    bench.begins(E)
    bench.edit(G, g, "key", OTHER_NUMBERS[0])
    bench.sees(G)
    first, second = bench.enter(E), bench.enter(E)
    bench.sees(E)
    assert refs(bench) == [(g, first), (None, second)]


# ---------------------------------------------------------------- visits of one hour
@pytest.mark.parametrize("first", BOTH)
@pytest.mark.parametrize(
    ("cancelled", "booked", "status", "visits"),
    [(12, 11, "booked", 1), (11, 12, "booked", 2), (11, 12, "arrived", 1), (None, 12, "booked", 2),
     (12, None, "booked", 2)],
)  # fmt: skip
def test_what_was_booked_after_a_cancellation_is_another_visit(
    bench: Bench, first: Side, cancelled: int | None, booked: int | None, status: str, visits: int
) -> None:
    """Without the time of a change nobody can tell, and two visits harm nobody."""
    shown = {
        G: (visit(bench, G, "g", status="cancelled"), cancelled),
        E: (visit(bench, E, "e", status=status), booked),
    }
    for side in (first, first.other):
        seen, hour = shown[side]
        stamp = None if hour is None else datetime(2026, 11, 1, hour, tzinfo=UTC)
        bench.hears(msgspec.structs.replace(seen, stamp=stamp))
    assert len(bench.rows()) == visits


@pytest.mark.parametrize("copy", [None, "booked", "arrived"])
def test_cancelled_visit_is_no_duplicate_of_the_next_one(bench: Bench, copy: str | None) -> None:
    """One system has both, and shows the new booking first. The patient may have come by then."""
    bench.hears(visit(bench, G, "new"))
    if copy is not None:
        bench.hears(visit(bench, E, "copy", status=copy))
    bench.hears(visit(bench, G, "old", status="cancelled"))
    assert [row.pair.hold for row in bench.rows()] == [None, None]
    counted = bench.database.look(lambda tx: tx.execute("SELECT account FROM books").fetchall())
    assert ("ambiguous",) not in counted


def test_unlinked_patients_visit_that_is_entered_again_takes_its_former_place(bench: Bench) -> None:
    """rule: one-pair-per-record. By the hour, of which only a blind index is kept."""
    bench.hears(visit(bench, E, "1", policy_number=STRANGER))
    former = visit(bench, G, "a", policy_number=STRANGER)
    bench.hears(former)
    bench.hears(msgspec.structs.replace(former, version=2, doc=None))
    bench.hears(visit(bench, G, "b", policy_number=STRANGER))
    assert refs(bench) == [("b", "1")]


def test_record_does_not_join_a_held_pair(bench: Bench) -> None:
    """Both systems have the hour twice."""
    for side, ref in ((E, "1"), (E, "2"), (G, "a"), (G, "b")):
        bench.hears(visit(bench, side, ref))
    assert refs(bench) == [("a", "1"), (None, "2"), ("b", None)]


# ---------------------------------------------------------------- visits that were moved
def moved_away(bench: Bench, version: int = 2) -> Observation:
    """The first visit as EMIAS shows it after it was moved."""
    ended = msgspec.structs.replace(visit(bench, E, "1", status="cancelled"), version=version)
    return msgspec.structs.replace(ended, doc={**(ended.doc or {}), "movedTo": "2"})


@pytest.mark.parametrize("heard", ["12a", "21a", "a12", "a21", "1a2"])
def test_moved_visit_and_its_copy_are_one_in_whatever_order_they_are_heard_of(
    bench: Bench, heard: str
) -> None:
    """rule: moved-visit-stays-paired. Gosuslugi still shows the old hour."""
    shown = {
        "1": moved_away(bench),
        "2": visit(bench, E, "2", **bench.people.hour()),
        "a": visit(bench, G, "a"),
    }
    for ref in heard:
        bench.hears(shown[ref])
    assert refs(bench) == [("a", "2")]


def test_former_record_that_is_shown_again_changes_nothing(bench: Bench) -> None:
    bench.hears(visit(bench, E, "1"))
    bench.hears(moved_away(bench))
    bench.hears(visit(bench, E, "2", **bench.people.hour()))
    bench.hears(moved_away(bench, version=3))
    assert bench.row.pair.emias.now is not None


def test_visit_moved_from_one_that_nobody_has_seen_is_new(bench: Bench) -> None:
    moved = visit(bench, E, "2")
    bench.hears(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    assert refs(bench) == [(None, "2")]


def test_second_successor_of_a_moved_visit_is_a_visit_of_its_own(bench: Bench) -> None:
    bench.hears(visit(bench, E, "1"))
    for ref in ("2", "3"):
        moved = visit(bench, E, ref, **bench.people.hour())
        bench.hears(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    assert refs(bench) == [(None, "2"), (None, "3")]


def test_visit_moved_from_one_that_has_ended_is_new(bench: Bench) -> None:
    old = visit(bench, E, "1")
    bench.hears(old)
    bench.hears(msgspec.structs.replace(old, version=2, doc=None))
    assert refs(bench) == []
    moved = visit(bench, E, "2", **bench.people.hour())
    bench.hears(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    assert refs(bench) == [(None, "2")]


@pytest.mark.parametrize("hour", ["shown", "not shown"])
def test_pair_goes_on_with_the_successor_that_its_record_names(bench: Bench, hour: str) -> None:
    bench.hears(visit(bench, E, "1"))
    ended = msgspec.structs.replace(visit(bench, E, "1", status="cancelled"), version=2)
    doc = {**(ended.doc or {}), "movedTo": "2"}
    if hour == "not shown":
        del doc["startTime"]
    bench.hears(msgspec.structs.replace(ended, doc=doc))
    assert refs(bench) == [(None, "2")]


def test_moved_visit_ends_where_its_successor_has_a_copy_already(bench: Bench) -> None:
    """The two were carried as two, before EMIAS said that one had become the other."""
    later = bench.people.hour()
    for side, first, second in ((E, "1", "2"), (G, "a", "b")):
        bench.hears(visit(bench, side, first))
        bench.hears(visit(bench, side, second, **later))
    ended = msgspec.structs.replace(visit(bench, E, "1", status="cancelled"), version=2)
    bench.hears(msgspec.structs.replace(ended, doc={**(ended.doc or {}), "movedTo": "2"}))
    assert (refs(bench), bench.due()) == ([("a", "1"), ("b", "2")], [("gosuslugi", "due")])


@pytest.mark.parametrize("copy", ["moved", "deleted"])
def test_hour_that_a_visit_has_left_can_be_booked_again(bench: Bench, copy: str) -> None:
    later = bench.people.hour()
    for side, ref in ((E, "1"), (G, "a")):
        bench.hears(visit(bench, side, ref))
    bench.hears(msgspec.structs.replace(visit(bench, E, "1", **later), version=2))
    moved = msgspec.structs.replace(visit(bench, G, "a", **later), version=2)
    bench.hears(moved if copy == "moved" else msgspec.structs.replace(moved, doc=None))
    bench.hears(visit(bench, G, "b"))
    assert (refs(bench), bench.rows()[1].pair.hold) == ([("a", "1"), ("b", None)], None)


def test_visit_moved_twice_while_its_copy_is_on_its_way_leaves_one_booking(bench: Bench) -> None:
    """rule: moved-visit-stays-paired"""
    bench.sees_all("visit")
    bench.hears(visit(bench, E, "1"))
    task = bench.begins(G)
    bench.hears(moved_away(bench))
    bench.hears(visit(bench, E, "3", **bench.people.hour()))
    between = visit(bench, E, "2", status="cancelled")
    bench.hears(msgspec.structs.replace(between, doc={**(between.doc or {}), "movedTo": "3"}))
    bench.ends(task)
    for due in bench.deliver(G):
        bench.ends(due)
    shown = [bench.portals[G].doc("visit", ref) for ref in bench.portals[G].refs("visit")]
    assert [doc["Статус записи"] for doc in shown] == ["Отменена", "Записан"]
    assert bench.due() == []


def test_visit_moved_before_its_copy_was_read_is_one(bench: Bench) -> None:
    """rule: moved-visit-stays-paired. Gosuslugi still shows the old hour."""
    bench.hears(visit(bench, E, "1"))
    bench.hears(msgspec.structs.replace(visit(bench, E, "1", **bench.people.hour()), version=2))
    bench.hears(visit(bench, G, "a"))
    assert refs(bench) == [("a", "1")]
