"""What each result of a request does to its pair and its delivery, committed by hand over a real state."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Refused, Transient
from medmost.domain.reassignment import detach_record
from medmost.domain.record import Observation, Side
from medmost.domain.states import DeliveryState, Hold, Presence, SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.mapping import load_mappings
from medmost.store.controls import stages
from medmost.store.records import cursors
from medmost.store.records.deliveries import Delivery, of_pairs
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import Outcome, Request
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.waits import pending_parent
from medmost.systems.contract import Accepted, Unready
from simulation.portals import Flavour
from unit.sync.test_exchange_rules import NUMBER, Bench, E, G


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    one = Bench(tmp_path, Flavour())
    yield one
    one.close()


def created(bench: Bench) -> Request:
    """The create that follows from a policy entered at Gosuslugi, claimed and never sent."""
    bench.enter(G)
    bench.sees()
    return claimed(bench)


def claimed(bench: Bench) -> Request:
    (flight,) = bench.database.do(lambda tx: claim(tx, bench.context, E, 1)).requests
    return flight


def ends(bench: Bench, flight: Request, what: SendResult, **more: Any) -> None:
    outcome = Outcome(flight=flight, what=what, **more)
    bench.database.do(lambda tx: apply_results(tx, bench.context, [outcome], lambda: 0.5))


def waiting(bench: Bench, pair: int = 1) -> tuple[DeliveryState, str] | None:
    row: Delivery | None = bench.database.look(lambda tx: of_pairs(tx, [pair])).get((pair, E.value))
    return None if row is None else (row.state, row.reason)


def tried(bench: Bench, times: int, reason: WaitReason) -> None:
    """So many tries have ended for this reason."""
    query = "UPDATE delivery SET attempts = ?, reason = ?"
    bench.database.do(lambda tx: tx.execute(query, (times, reason.value)))


def not_before(bench: Bench) -> float:
    query = "SELECT not_before FROM delivery"
    return float(bench.database.look(lambda tx: tx.execute(query).fetchone()[0]))


def answer(bench: Bench, flight: Request, ref: str = "made") -> Observation:
    """What EMIAS shows of the record that this create has made."""
    return Observation(side=E, kind="policy", ref=ref, version=1, doc=flight.doc, origin=flight.origin)


@pytest.mark.parametrize(
    ("what", "more", "reason"),
    [
        (SendResult.LATE, {}, WaitReason.LATE),
        (SendResult.OTHER, {}, WaitReason.OTHER),
        (SendResult.SEEN, {}, WaitReason.MISSING),
        (SendResult.NOTHING, {}, WaitReason.UNANSWERED),
        (SendResult.TWIN, {}, WaitReason.TWIN),
        (SendResult.WAIT, {"error": Transient("MM-SYS-DOWN", "", "", arrived=False)}, WaitReason.UNREACHABLE),
        (SendResult.WAIT, {"error": Transient("MM-SYS-LOST", "", "")}, "MM-SYS-LOST"),
    ],
)
def test_what_is_not_done_waits_for_its_reason(
    bench: Bench, what: SendResult, more: dict[str, Any], reason: str
) -> None:
    ends(bench, created(bench), what, **more)
    assert waiting(bench) == (DeliveryState.WAITING, reason)


@pytest.mark.parametrize(("arrived", "kept"), [(True, True), (False, False)])
def test_only_what_may_have_arrived_is_looked_for(bench: Bench, arrived: bool, kept: bool) -> None:
    ends(bench, created(bench), SendResult.WAIT, error=Transient("MM-X", "", "", arrived=arrived))
    assert (bench.row.pair.emias.sent is not None) is kept


def test_a_look_that_finds_nothing_ends_the_write_after_its_deadline(bench: Bench) -> None:
    flight = msgspec.structs.replace(created(bench), again=True, ended=True)
    ends(bench, flight, SendResult.NOTHING)
    state = bench.row.pair.emias
    assert (state.sent, state.incarnation, waiting(bench)) == (None, 1, (DeliveryState.DUE, ""))


def test_a_twin_may_be_our_own_until_the_deadline(bench: Bench) -> None:
    flight = msgspec.structs.replace(created(bench), again=True)
    ends(bench, flight, SendResult.TWIN)
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.UNANSWERED)
    assert bench.row.pair.emias.sent is not None


def test_a_twin_after_the_deadline_is_another_record(bench: Bench) -> None:
    flight = msgspec.structs.replace(created(bench), again=True, ended=True)
    ends(bench, flight, SendResult.TWIN)
    assert (waiting(bench), bench.row.pair.emias.sent) == ((DeliveryState.WAITING, WaitReason.TWIN), None)


def test_a_refused_repetition_may_still_arrive(bench: Bench) -> None:
    """rule: late-write-is-no-change"""
    flight = msgspec.structs.replace(created(bench), again=True)
    ends(
        bench, flight, SendResult.REFUSED, error=Refused("MM-SYS-REFUSED", "нет", "no", said="NO", reason="")
    )
    state = bench.row.pair.emias
    assert (state.late["policy_number"], bench.row.state) == ([NUMBER], "refused")


def test_an_answer_whose_lease_ran_out_only_shows_something(bench: Bench) -> None:
    """rule: one-request-at-a-time"""
    flight = created(bench)
    bench.clock.at += bench.context.lease + 1.0
    bench.database.do(lambda tx: tx.execute("UPDATE delivery SET state = 'due'"))
    ends(bench, flight, SendResult.LATE)
    assert waiting(bench) == (DeliveryState.DUE, "")


def test_an_answer_that_a_poll_was_quicker_than_ends_the_delivery(bench: Bench) -> None:
    flight = created(bench)
    bench.hears(answer(bench, flight))
    assert bench.row.pair.emias.sent is not None
    ends(bench, flight, SendResult.OK, seen=answer(bench, flight))
    assert (waiting(bench), bench.row.state) == (None, "level")


def test_a_created_record_that_another_pair_has_holds_both(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    flight = created(bench)
    bench.enter(E, "7756410834100003")
    bench.sees(E)
    (taken,) = bench.portals[E].refs("policy")
    ends(bench, flight, SendResult.OK, seen=answer(bench, flight, taken))
    assert [row.pair.hold for row in bench.rows()] == [Hold.DUPLICATE, Hold.DUPLICATE]


def test_a_look_that_finds_the_record_of_another_pair_waits(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    flight = created(bench)
    bench.enter(E, "7756410834100003")
    bench.sees(E)
    (taken,) = bench.portals[E].refs("policy")
    ends(bench, flight, SendResult.SEEN, seen=answer(bench, flight, taken))
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.BOUND)


def test_a_look_that_finds_our_record_deleted_carries_the_delete(bench: Bench) -> None:
    flight = created(bench)
    gone = msgspec.structs.replace(answer(bench, flight), version=2, doc=None)
    ends(bench, flight, SendResult.SEEN, seen=gone)
    state = bench.row.pair.emias
    assert (state.presence, state.ref, waiting(bench)) == (Presence.GONE, "made", None)
    assert bench.due() == [("gosuslugi", "due")]


@pytest.mark.parametrize(
    ("version", "presence", "due"), [(1, Presence.GONE, [("gosuslugi", "due")]), (3, Presence.HERE, [])]
)
def test_a_tombstone_that_came_before_the_answer_counts_unless_it_is_older(
    bench: Bench, version: int, presence: Presence, due: list[tuple[str, str]]
) -> None:
    """rule: tombstones-stay"""
    flight = created(bench)
    shown = answer(bench, flight)
    bench.hears(msgspec.structs.replace(shown, version=2, doc=None, origin=None))
    ends(bench, flight, SendResult.OK, seen=msgspec.structs.replace(shown, version=version))
    assert (bench.row.pair.emias.presence, bench.due()) == (presence, due)


def test_an_accepted_write_waits_for_its_result(bench: Bench) -> None:
    ends(bench, created(bench), SendResult.ACCEPTED)
    assert waiting(bench) == (DeliveryState.AWAITING, WaitReason.ACCEPTED)


def test_an_accepted_change_is_looked_at_when_its_system_says(bench: Bench) -> None:
    """The record still shows the version from before: that says nothing yet."""
    flight, _ = changed(bench)
    ends(bench, flight, SendResult.ACCEPTED, accepted=Accepted(patience=5.0))
    assert waiting(bench) == (DeliveryState.AWAITING, WaitReason.ACCEPTED)
    assert not_before(bench) - bench.clock.at == 5.0


def test_an_accepted_write_that_shows_already_is_done(bench: Bench) -> None:
    flight = created(bench)
    bench.hears(answer(bench, flight))
    ends(bench, flight, SendResult.ACCEPTED)
    assert (waiting(bench), bench.row.state) == (None, "level")


def test_an_accepted_write_that_shows_already_makes_way_for_the_next(bench: Bench) -> None:
    """What its source has changed meanwhile goes at once."""
    flight = created(bench)
    bench.hears(answer(bench, flight))
    bench.edit(G, bench.portals[G].refs("policy")[0], "phone", "+7(910)1111111")
    bench.sees(G)
    ends(bench, flight, SendResult.ACCEPTED)
    assert waiting(bench) == (DeliveryState.DUE, "")


# ---------------------------------------------------------------- answers that nobody waits for any more
def books(bench: Bench, account: str) -> int:
    query = "SELECT COALESCE(SUM(count), 0) FROM books WHERE account = ?"
    return int(bench.database.look(lambda tx: tx.execute(query, (account,)).fetchone()[0]))


def test_an_answer_after_its_lease_is_no_delivery(bench: Bench) -> None:
    """rule: one-request-at-a-time. What it shows is taken in like any other record."""
    flight = created(bench)
    bench.database.do(lambda tx: tx.execute("UPDATE delivery SET token = token + 1"))
    ends(bench, flight, SendResult.OK, seen=answer(bench, flight))
    assert (bench.row.pair.emias.ref, books(bench, "delivered")) == ("made", 0)


def test_a_change_that_a_poll_has_shown_makes_way_for_the_next(bench: Bench) -> None:
    flight, shown = changed(bench)
    bench.hears(shown)
    assert bench.row.pair.emias.sent is None
    bench.edit(G, bench.portals[G].refs("policy")[0], "phone", "+7(910)2222222")
    bench.sees(G)
    ends(bench, flight, SendResult.OK, seen=shown)
    assert waiting(bench) == (DeliveryState.DUE, "")


def test_an_answer_for_an_erased_pair_is_a_record_like_any_other(bench: Bench) -> None:
    flight = created(bench)
    for query in ("DELETE FROM delivery", "DELETE FROM alias", "DELETE FROM pair"):
        bench.database.do(lambda tx, query=query: tx.execute(query))
    ends(bench, flight, SendResult.OK, seen=answer(bench, flight))
    assert [(row.pair.gosuslugi.ref, row.pair.emias.ref) for row in bench.rows()] == [(None, "made")]


# ---------------------------------------------------------------- what an answer shows
def changed(bench: Bench, **document: Any) -> tuple[Request, Observation]:
    """A change of the phone on its way to EMIAS, and the answer that shows it."""
    g, e = bench.level()
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.sees(G)
    flight = claimed(bench)
    doc = {name: value for name, value in {**(flight.doc or {}), **document}.items() if value is not None}
    return flight, Observation(side=E, kind="policy", ref=e, version=2, doc=doc)


@pytest.mark.parametrize(
    ("what", "document", "unkept"),
    [
        (SendResult.OK, {"email": None}, ("email",)),
        (SendResult.OK, {"email": None, "birthDate": "вчера"}, ()),  # nobody can tell what else is wrong
        (SendResult.SEEN, {"email": None}, ()),  # somebody may have emptied it since
    ],
)
def test_what_a_system_drops_from_our_write_is_nobodys_edit(
    bench: Bench, what: SendResult, document: dict[str, Any], unkept: tuple[str, ...]
) -> None:
    flight, shown = changed(bench, **document)
    ends(bench, flight, what, seen=shown)
    assert bench.row.pair.emias.unkept == unkept


def test_a_record_that_was_read_after_the_write_is_no_answer(bench: Bench) -> None:
    """rule: unanswered-until-seen. Somebody may have emptied the field since."""
    flight, shown = changed(bench, email=None)
    ends(bench, flight, SendResult.OK, seen=msgspec.structs.replace(shown, read_back=True))
    assert bench.row.pair.emias.unkept == ()


def test_a_record_entered_again_during_our_delete_is_made_anew(bench: Bench) -> None:
    """rule: own-delete-is-nobodys"""
    g, e = bench.level()
    bench.portals[G].remove("policy", g)
    bench.sees(G)
    flight = claimed(bench)
    bench.enter(G)
    bench.sees(G)
    ends(bench, flight, SendResult.OK, seen=Observation(side=E, kind="policy", ref=e, version=2, doc=None))
    assert bench.due() == [("emias", "due")]


def test_a_change_of_a_record_deleted_in_the_same_moment_is_over(bench: Bench) -> None:
    flight, shown = changed(bench)
    ends(bench, flight, SendResult.OK, seen=msgspec.structs.replace(shown, doc=None))
    assert (bench.row.pair.emias.presence, bench.row.pair.emias.sent) == (Presence.GONE, None)


def test_a_policy_that_gets_another_number_is_still_its_owners(bench: Bench) -> None:
    """rule: patient-stays. Somebody corrects the number while our change is on its way."""
    flight, shown = changed(bench, policyNumber="7756410834100001")
    ends(bench, flight, SendResult.OK, seen=shown)
    assert bench.row.pair.hold is None


def test_a_record_in_another_form_is_changed_anew(bench: Bench) -> None:
    """rule: current-form. Nothing was sent, so it does not count as a try."""
    flight, shown = changed(bench)
    ends(bench, flight, SendResult.OUTDATED, seen=msgspec.structs.replace(shown, version=1, doc=flight.base))
    assert (waiting(bench), bench.row.pair.emias.sent) == ((DeliveryState.WAITING, WaitReason.TURN), None)


def visit(bench: Bench, side: Side, ref: str, patient: str = NUMBER, **more: Any) -> Observation:
    """A visit as a system shows it; all of one bench have the same doctor and hour."""
    hour = bench.__dict__.setdefault("hour", bench.people.fresh("visit", NUMBER))
    doc = bench.people.document("visit", side, hour | {"policy_number": patient} | more)
    return Observation(side=side, kind="visit", ref=ref, version=1, doc=doc)


def booked(bench: Bench) -> Request:
    """The create of a visit that was booked at Gosuslugi."""
    bench.sees_all("visit")
    bench.hears(visit(bench, G, "a"))
    return claimed(bench)


def test_an_answer_that_does_not_name_its_patient_is_no_mix_up(bench: Bench) -> None:
    """rule: patient-stays"""
    flight = booked(bench)
    doc = {name: value for name, value in (flight.doc or {}).items() if name != "policyNumber"}
    seen = Observation(side=E, kind="visit", ref="made", version=1, doc=doc, origin=flight.origin)
    ends(bench, flight, SendResult.OK, seen=seen)
    assert bench.row.state == "invalid"


@pytest.mark.parametrize(
    ("shown", "state"),
    [
        ({}, "level"),
        ({"policyNumber": "7756410834100001"}, "quarantined"),
        ({"policyNumber": "7756410834100001", "startTime": "?"}, "quarantined"),  # whose it is can be read
    ],
)
def test_an_answer_with_another_patient_stops_the_pair(
    bench: Bench, shown: dict[str, str], state: str
) -> None:
    """rule: patient-stays. Nothing of that record is kept."""
    flight = booked(bench)
    doc = (flight.doc or {}) | shown
    seen = Observation(side=E, kind="visit", ref="made", version=1, doc=doc, origin=flight.origin)
    ends(bench, flight, SendResult.OK, seen=seen)
    assert (bench.row.state, bench.row.pair.emias.doc is None) == (state, state == "quarantined")


@pytest.mark.parametrize("what", [SendResult.OK, SendResult.OTHER])
def test_an_answer_about_another_policy_stops_the_pair(bench: Bench, what: SendResult) -> None:
    """rule: patient-stays"""
    flight = created(bench)
    doc = (flight.doc or {}) | {"policyNumber": "7756410834100001"}
    seen = msgspec.structs.replace(answer(bench, flight), doc=doc) if what == SendResult.OK else None
    ends(bench, flight, what, seen=seen)
    assert bench.row.state == "quarantined"


def test_an_answer_about_another_visit_stops_the_pair(bench: Bench) -> None:
    """rule: patient-stays"""
    ends(bench, booked(bench), SendResult.OTHER)
    assert bench.row.state == "quarantined"


def test_an_answer_about_another_clinic_is_only_asked_again(bench: Bench) -> None:
    """Nobody's data can be mixed up there."""
    mappings = load_mappings()
    bench.context = dataclasses.replace(bench.context, mappings=mappings)
    clinic = {rule.name: rule.example for rule in mappings["organization"].rule.fields}
    doc = mappings["organization"].write(E, clinic, None)
    bench.hears(Observation(side=E, kind="organization", ref="o", version=1, doc=doc))

    def begin(tx: Any) -> Request:
        stages.set_stage(tx, "organization", "full")
        cursors.start_cycle(tx, "gosuslugi", "organization", 1.0)
        cursors.finish_cycle(tx, "gosuslugi", "organization", 1.0)
        (flight,) = claim(tx, bench.context, G, 1).requests
        return flight

    ends(bench, bench.database.do(begin), SendResult.OTHER)
    assert (bench.row.pair.hold, bench.due()) == (None, [("gosuslugi", "waiting")])


# ---------------------------------------------------------------- two records for one place
def test_two_records_of_our_making_are_a_persons_question(bench: Bench) -> None:
    """rule: one-pair-per-record"""
    flight = created(bench)
    bench.hears(answer(bench, flight, "copied"))
    ends(bench, flight, SendResult.OK, seen=answer(bench, flight))
    assert bench.row.pair.hold == Hold.SURPLUS


def entered_there(bench: Bench, *, deleted: bool) -> Request:
    """While our create is on its way, somebody enters the record at EMIAS and deletes it again."""
    flight = created(bench)
    theirs = msgspec.structs.replace(answer(bench, flight, "theirs"), origin=None)
    bench.hears(theirs)
    if deleted:
        bench.hears(msgspec.structs.replace(theirs, version=2, doc=None))
    return flight


@pytest.mark.parametrize("what", [SendResult.OK, SendResult.SEEN])
def test_our_record_takes_the_place_of_one_entered_meanwhile(bench: Bench, what: SendResult) -> None:
    """rule: one-pair-per-record. That one gets a pair of its own."""
    flight = entered_there(bench, deleted=False)
    ends(bench, flight, what, seen=answer(bench, flight))
    assert [row.pair.emias.ref for row in bench.rows()] == ["made", "theirs"]


def test_our_record_takes_the_place_of_one_deleted_meanwhile(bench: Bench) -> None:
    flight = entered_there(bench, deleted=True)
    ends(bench, flight, SendResult.OK, seen=answer(bench, flight))
    assert (bench.row.pair.emias.ref, bench.row.pair.hold) == ("made", None)


def test_a_look_finds_our_record_in_place_of_one_deleted_meanwhile(bench: Bench) -> None:
    flight = entered_there(bench, deleted=True)
    ends(bench, flight, SendResult.SEEN, seen=answer(bench, flight))
    assert (bench.row.pair.emias.ref, bench.row.pair.emias.presence) == ("made", Presence.HERE)


@pytest.mark.parametrize("again", [False, True])
def test_a_look_from_before_a_delete_revives_nothing(bench: Bench, again: bool) -> None:
    """rule: newer-versions-only"""
    flight = msgspec.structs.replace(entered_there(bench, deleted=True), again=again)
    seen = msgspec.structs.replace(answer(bench, flight, "theirs"), origin=None)
    ends(bench, flight, SendResult.SEEN, seen=seen)
    assert (bench.row.pair.emias.presence, bench.row.pair.emias.sent) == (Presence.GONE, None)


def test_a_look_that_finds_another_person_in_place_of_a_deleted_record_asks(bench: Bench) -> None:
    """rule: never-by-name. The question is about one pair, not about two."""
    flight = entered_there(bench, deleted=True)
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    shown = msgspec.structs.replace(answer(bench, flight), doc={**(flight.doc or {}), **person}, origin=None)
    ends(bench, flight, SendResult.SEEN, seen=shown)
    assert (bench.row.pair.emias.ref, bench.row.pair.hold) == ("made", Hold.IDENTITY)


@pytest.mark.parametrize(
    ("again", "ended", "shown", "reason"),
    [
        (True, False, {}, WaitReason.UNANSWERED),  # it may still arrive
        (True, True, {}, ""),
        (False, False, {}, ""),  # it was answered: the record has another version than we knew
        (True, False, {"birthDate": "вчера"}, WaitReason.UNREADABLE),
    ],
)
def test_a_look_that_does_not_show_our_change_ends_it_once_it_cannot_arrive(
    bench: Bench, again: bool, ended: bool, shown: dict[str, str], reason: str
) -> None:
    """rule: unanswered-until-seen"""
    flight, seen = changed(bench)
    flight = msgspec.structs.replace(flight, again=again, ended=ended)
    seen = msgspec.structs.replace(seen, version=2 if shown else 1, doc=(flight.base or {}) | shown)
    ends(bench, flight, SendResult.SEEN, seen=seen)
    assert waiting(bench) == (DeliveryState.WAITING if reason else DeliveryState.DUE, reason)


@pytest.mark.parametrize(("ours", "hold"), [(False, Hold.IDENTITY), (True, None)])
def test_a_look_that_finds_another_person_asks_unless_the_record_is_ours(
    bench: Bench, ours: bool, hold: Hold | None
) -> None:
    """rule: never-by-name. Our own record may have been edited since."""
    flight = created(bench)
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    found = msgspec.structs.replace(answer(bench, flight), doc={**(flight.doc or {}), **person})
    ends(bench, flight, SendResult.SEEN, seen=found if ours else msgspec.structs.replace(found, origin=None))
    assert bench.row.pair.hold == hold


def test_a_look_that_finds_a_deleted_record_ends_the_change(bench: Bench) -> None:
    flight, shown = changed(bench)
    ends(bench, flight, SendResult.SEEN, seen=msgspec.structs.replace(shown, doc=None))
    assert (bench.row.pair.emias.presence, bench.open()) == (Presence.GONE, ["*"])


def test_a_twin_that_stays_is_a_persons_question(bench: Bench) -> None:
    flight = created(bench)
    tried(bench, 10, WaitReason.TWIN)
    ends(bench, flight, SendResult.TWIN)
    assert (bench.row.state, bench.row.pair.refused, waiting(bench)) == ("refused", "emias MM-TWIN", None)


def test_a_create_does_not_wait_for_a_twin_that_stays(bench: Bench) -> None:
    """Only a record of a former patient is going to be taken away."""
    flight = created(bench)
    e = bench.enter(E, "7756410834100001")
    bench.sees(E)
    bench.edit(E, e, "key", NUMBER)
    bench.sees(E)
    ends(bench, flight, SendResult.TWIN)
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.TWIN)


@pytest.mark.parametrize(("corrected_at", "reason"), [(G, "parent:1"), (E, WaitReason.TWIN)])
def test_a_visit_waits_until_the_copy_of_a_former_patient_is_gone(
    bench: Bench, corrected_at: Side, reason: str
) -> None:
    """rule: patient-stays. One system has put the patient right, the other still has the copy."""
    bench.sees_all("visit")
    for side, ref in ((G, "a"), (E, "h")):
        bench.hears(visit(bench, side, ref))

    def corrected(tx: Any) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([1])
        detach_record(work.rows[1].pair, corrected_at, copied=True)
        replan(work, work.rows[1])
        work.commit()

    bench.database.do(corrected)
    bench.hears(visit(bench, G, "b"))
    flights = bench.database.do(lambda tx: claim(tx, bench.context, E, 5)).requests
    ends(bench, next(flight for flight in flights if flight.pair == 2), SendResult.TWIN)
    assert waiting(bench, 2) == (DeliveryState.WAITING, reason)


# ---------------------------------------------------------------- waits
@pytest.mark.parametrize("again", [False, True])
@pytest.mark.parametrize("what", ["unready", "unreachable"])
def test_a_first_try_that_never_left_is_forgotten(bench: Bench, what: str, again: bool) -> None:
    """rule: look-before-repeat. The try before it may have arrived."""
    flight = msgspec.structs.replace(created(bench), again=again)
    if what == "unready":
        ends(bench, flight, SendResult.UNREADY, unready=Unready(WaitReason.SIGNATURE))
    else:
        ends(bench, flight, SendResult.WAIT, error=Transient("MM-SYS-DOWN", "", "", arrived=False))
    assert (bench.row.pair.emias.sent is not None) is again


@pytest.mark.parametrize(("arrived", "seconds"), [(False, 10.0), (True, 320.0)])
def test_what_an_outage_holds_up_goes_soon_after_it(bench: Bench, arrived: bool, seconds: float) -> None:
    """A write that its system cannot stand is tried ever more rarely."""
    flight = created(bench)
    bench.database.do(lambda tx: tx.execute("UPDATE delivery SET attempts = 25"))
    ends(bench, flight, SendResult.WAIT, error=Transient("MM-X", "", "", arrived=arrived))
    assert not_before(bench) - bench.clock.at == seconds


def no(means: Any = None) -> Refused:
    return Refused("MM-SYS-REFUSED", "нет", "no", said="NO", reason="", means=means)


@pytest.mark.parametrize(
    ("op", "again", "kept"), [("create", False, True), ("put", False, False), ("put", True, True)]
)
def test_a_change_that_met_a_busy_system_is_worked_out_anew(
    bench: Bench, op: str, again: bool, kept: bool
) -> None:
    """A create is repeated as it was sent, and so is what may have arrived."""
    flight = created(bench) if op == "create" else changed(bench)[0]
    busy = Transient("MM-SYS-BUSY", "", "", refusal=no())
    ends(bench, msgspec.structs.replace(flight, again=again), SendResult.WAIT, error=busy)
    assert waiting(bench) == (DeliveryState.WAITING, WaitReason.AT_WORK)
    assert (bench.row.pair.emias.sent is not None) is kept


def test_a_system_that_stays_busy_has_refused(bench: Bench) -> None:
    flight = created(bench)
    tried(bench, 8, WaitReason.AT_WORK)
    ends(bench, flight, SendResult.WAIT, error=Transient("MM-SYS-BUSY", "", "", refusal=no()))
    assert (bench.row.state, waiting(bench)) == ("refused", None)


def test_a_wait_is_spread_by_the_jitter_of_the_context(bench: Bench) -> None:
    outcome = Outcome(flight=created(bench), what=SendResult.WAIT, error=Transient("MM-X", "", ""))
    bench.database.do(lambda tx: apply_results(tx, bench.context, [outcome]))
    assert not_before(bench) > bench.clock.at


def test_a_busy_system_says_when_to_come_again(bench: Bench) -> None:
    busy = Transient("MM-SYS-BUSY", "", "", refusal=no(), retry_after=30.0)
    ends(bench, created(bench), SendResult.WAIT, error=busy)
    assert not_before(bench) - bench.clock.at == 30.0


@pytest.mark.parametrize("before", [None, "deleted since"])
def test_a_copy_is_found_by_its_hour_though_its_source_was_cancelled_meanwhile(
    bench: Bench, before: str | None
) -> None:
    """rule: one-pair-per-record. A system that keeps no mark of ours: the look went by what was sent."""
    flight = booked(bench)
    if before is not None:
        own = visit(bench, E, "own")
        bench.hears(own)
        bench.hears(msgspec.structs.replace(own, version=2, doc=None))
    bench.hears(msgspec.structs.replace(visit(bench, G, "a", status="cancelled"), version=2))
    again = msgspec.structs.replace(flight, again=True, ended=True)
    ends(bench, again, SendResult.SEEN, seen=visit(bench, E, "made"))
    assert [(row.pair.gosuslugi.ref, row.pair.emias.ref) for row in bench.rows()] == [("a", "made")]


# ---------------------------------------------------------------- refusals
@pytest.mark.parametrize(("reason", "told"), [("", "emias NO"), ("занято", "emias NO: занято")])
def test_a_refusal_is_kept_in_the_words_of_its_system(bench: Bench, reason: str, told: str) -> None:
    error = Refused("MM-SYS-REFUSED", "нет", "no", said="NO", reason=reason)
    ends(bench, created(bench), SendResult.REFUSED, error=error)
    assert bench.row.pair.refused == told


@pytest.mark.parametrize("then", ["corrected", "deleted"])
def test_what_was_corrected_meanwhile_is_not_refused(bench: Bench, then: str) -> None:
    """The refusal came for a value that its source shows no more."""
    g, _ = bench.level()
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.sees(G)
    flight = claimed(bench)
    if then == "corrected":
        bench.edit(G, g, "phone", "+7(910)2222222")
    else:
        bench.portals[G].remove("policy", g)
    bench.sees(G)
    ends(bench, flight, SendResult.REFUSED, error=no())
    assert claimed(bench).op == ("put" if then == "corrected" else "delete")


def test_a_create_that_was_refused_after_its_source_was_deleted_is_over(bench: Bench) -> None:
    flight = created(bench)
    bench.portals[G].remove("policy", *bench.portals[G].refs("policy"))
    bench.sees(G)
    ends(bench, flight, SendResult.REFUSED, error=no())
    assert (bench.rows(), bench.due()) == ([], [])


def test_a_first_try_that_was_refused_leaves_nothing_to_expect(bench: Bench) -> None:
    """rule: late-write-is-no-change. The same value there is somebody's edit."""
    ends(bench, created(bench), SendResult.REFUSED, error=no())
    assert bench.row.pair.emias.late == {}


@pytest.mark.parametrize(
    ("means", "state", "wait"),
    [(None, "refused", None), ("unknown_parent", "behind", (DeliveryState.WAITING, "parent:1"))],
)
def test_only_a_missing_parent_is_waited_for(
    bench: Bench, means: Any, state: str, wait: tuple[DeliveryState, str] | None
) -> None:
    """The policy is on its way, and the visit may be refused for something else."""
    bench.sees_all("visit")
    bench.enter(G)
    bench.sees()
    bench.hears(visit(bench, G, "a"))
    claimed(bench)
    ends(bench, claimed(bench), SendResult.REFUSED, error=no(means))
    assert (bench.rows()[1].state, waiting(bench, 2)) == (state, wait)


def test_only_a_visit_refused_for_its_hour_goes_on_once_that_is_free(bench: Bench) -> None:
    flight = booked(bench)
    holder = visit(bench, E, "h", "7756410834100001")
    bench.hears(holder)
    ends(bench, flight, SendResult.REFUSED, error=no())
    ended = visit(bench, E, "h", "7756410834100001", status="cancelled")
    bench.hears(msgspec.structs.replace(ended, version=2))
    assert bench.rows()[0].state == "refused"


TAKEN = Refused("MM-SYS-REFUSED", "нет", "no", said="TAKEN", reason="занято", means="slot_taken")


@pytest.mark.parametrize("cancelled", [False, True])
def test_a_visit_without_an_hour_is_rejected_at_its_source(bench: Bench, cancelled: bool) -> None:
    """EMIAS rules over its hours. A visit that has ended meanwhile stays as it is."""
    flight = booked(bench)
    if cancelled:
        bench.hears(msgspec.structs.replace(visit(bench, G, "a", status="cancelled"), version=2))
    ends(bench, flight, SendResult.REFUSED, error=TAKEN)
    wanted = {name: one.value for name, one in bench.row.pair.wanted.items()}
    assert wanted == ({} if cancelled else {"status": "rejected", "cancel_reason": "занято"})


def test_a_source_that_does_not_take_the_rejection_is_not_asked_for_ever(bench: Bench) -> None:
    ends(bench, booked(bench), SendResult.REFUSED, error=TAKEN)
    (flight,) = bench.database.do(lambda tx: claim(tx, bench.context, G, 1)).requests
    ends(bench, flight, SendResult.REFUSED, error=no())
    assert (bench.row.state, bench.due()) == ("refused", [])


def test_a_visit_that_cannot_move_is_a_persons_question(bench: Bench) -> None:
    """It still has its former hour, so it is not rejected."""
    bench.sees_all("visit")
    for side, ref in ((G, "a"), (E, "h")):
        bench.hears(visit(bench, side, ref))
    bench.hears(msgspec.structs.replace(visit(bench, G, "a", **bench.people.hour()), version=2))
    ends(bench, claimed(bench), SendResult.REFUSED, error=TAKEN)
    assert (bench.row.pair.refused, bench.row.pair.wanted) == ("emias TAKEN: занято", {})


@pytest.mark.parametrize("tries", [1, 8])
def test_an_hour_that_the_portal_has_given_away_is_waited_for(bench: Bench, tries: int) -> None:
    """However long that takes: after some tries people see it, and it still goes on."""
    bench.sees_all("visit")
    bench.hears(visit(bench, G, "h", "7756410834100001"))
    bench.hears(visit(bench, E, "b"))
    (flight,) = bench.database.do(lambda tx: claim(tx, bench.context, G, 1)).requests
    tried(bench, tries, WaitReason.HOUR)
    ends(bench, flight, SendResult.REFUSED, error=TAKEN)
    assert bench.rows()[1].state == ("behind" if tries == 1 else "refused")
    ended = visit(bench, G, "h", "7756410834100001", status="cancelled")
    bench.hears(msgspec.structs.replace(ended, version=2))
    assert ("gosuslugi", "due") in bench.due()


# ---------------------------------------------------------------- children of records that are not there yet
def parent_of(bench: Bench, pair: int, *, read: bool = True) -> int | None:
    """Which record the delivery of a pair to EMIAS has to wait for."""

    def look(tx: Transaction) -> int | None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([pair])
        if not read:
            work.rows[pair].pair.gosuslugi.now = None
        return pending_parent(work, work.rows[pair], E)

    return bench.database.do(look)


def test_a_visit_waits_for_its_policy_alone(bench: Bench) -> None:
    """rule: parents-first. The organization and the schedule are no kinds of this exchange."""
    bench.enter(G)
    bench.portals[G].put("visit", bench.people.document("visit", G, bench.people.fresh("visit", NUMBER)))
    bench.sees(G)
    bench.finish(bench.poll(G, "visit"))
    policy, visit = [row.pair.id for row in bench.rows()]
    assert (parent_of(bench, visit), parent_of(bench, visit, read=False)) == (policy, None)
    bench.settles(2)
    assert parent_of(bench, visit) is None


def test_a_child_is_due_as_soon_as_its_parent_is_there(bench: Bench) -> None:
    """rule: parents-first"""
    flight = created(bench)
    bench.portals[G].put("visit", bench.people.document("visit", G, bench.people.fresh("visit", NUMBER)))
    bench.finish(bench.poll(G, "visit"))
    child = "UPDATE delivery SET state = 'waiting', reason = 'parent:1', not_before = 1e12 WHERE pair = 2"
    bench.database.do(lambda tx: tx.execute(child))
    page = [bench.context.map_observation(answer(bench, flight))]
    owed = [
        bench.database.do(lambda tx: ingest_mapped(tx, bench.context, page, act="poll")).owed
        for _ in range(2)
    ]
    assert owed == [{E}, set()]
    assert bench.database.look(lambda tx: of_pairs(tx, [2]))[2, E.value].state == DeliveryState.DUE


def test_an_organization_that_names_itself_waits_for_nobody(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    kind = load_mappings()["organization"]
    monkeypatch.setitem(bench.context.mappings, "organization", kind)
    fields = {rule.name: rule.example for rule in kind.rule.fields}
    doc = kind.write(G, fields | {"parent_oid": fields["oid"]}, None)
    bench.hears(Observation(side=G, kind="organization", ref="1", version=1, doc=doc))
    assert bench.row.pair.gosuslugi.presence == Presence.HERE
    assert parent_of(bench, bench.row.pair.id) is None
