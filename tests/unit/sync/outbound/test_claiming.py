"""Which due deliveries leave, and which wait without having been tried."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.bulkheads import Bulkheads, SlotsSnapshot
from medmost.domain.errors import Transient
from medmost.domain.reassignment import detach_record
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.states import Hold, SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.mapping import load_mappings
from medmost.store import settings
from medmost.store.controls import brakes, held_changes, stages
from medmost.store.controls.brakes import Brake
from medmost.store.history import journal
from medmost.store.history.journal import Place
from medmost.store.records import cursors
from medmost.store.records.links import patient_index
from medmost.store.records.pairs import PairRow
from medmost.sync.guards.held_releases import TASKS_SETTING, Task
from medmost.sync.inbound.ingest import CITIZEN_REQUEST, ingest_mapped
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import Outcome, Request
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from simulation.people import STRANGER
from simulation.portals import Flavour
from simulation.world import CIPHER
from support.console.conflicts import listed_conflicts
from unit.sync.test_exchange_rules import LOST, NUMBER, Bench, E, G


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    one = Bench(tmp_path, Flavour())
    yield one
    one.close()


@pytest.fixture
def due(bench: Bench) -> Bench:
    """One policy of Gosuslugi that EMIAS lacks."""
    bench.enter(G)
    bench.sees()
    return bench


def visits(bench: Bench, number: int, patient: str = NUMBER) -> None:
    """So many visits at Gosuslugi that EMIAS lacks."""
    for _ in range(number):
        fields = bench.people.fresh("visit", patient)
        bench.portals[G].put("visit", bench.people.document("visit", G, fields))
    bench.sees_all("visit")


def claims(bench: Bench, **more: Any) -> list[Request]:
    limit = more.pop("limit", 5)
    return bench.database.do(lambda tx: claim(tx, bench.context, E, limit, **more)).requests


def waits(bench: Bench) -> list[str]:
    query = "SELECT reason FROM delivery WHERE state = 'waiting'"
    return [reason for (reason,) in bench.database.look(lambda tx: tx.execute(query).fetchall())]


def changes(bench: Bench, change: Callable[[PairRow], None], *, plans: bool = False) -> None:
    """Changes the first pair as it is kept."""

    def write(tx: Any) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([1])
        change(work.rows[1])
        work.dirty.add(1)
        if plans:
            replan(work, work.rows[1])
        work.commit()

    bench.database.do(write)


# ---------------------------------------------------------------- what may not leave now
def test_nothing_leaves_for_a_paused_system(due: Bench) -> None:
    due.database.do(lambda tx: settings.pause_system(tx, "emias", True))
    assert claims(due) == []


def test_turn_without_room_leaves_nothing_in_the_journal(due: Bench) -> None:
    assert claims(due, limit=0) == []
    assert due.database.look(lambda tx: journal.newest(tx, act="claim")) == []


def test_patients_outside_the_share_of_a_stage_wait(due: Bench) -> None:
    due.database.do(lambda tx: stages.set_stage(tx, "policy", "roll-out:1"))
    assert (claims(due), waits(due)) == ([], [WaitReason.STAGE])


def test_new_record_waits_for_a_field_that_its_system_has_lost(due: Bench) -> None:
    """rule: held-field. It would be made without it."""
    due.context.watch.hold((E, "policy"), "phone")
    assert (claims(due), waits(due)) == ([], [WaitReason.HELD_FIELD])


@pytest.mark.parametrize("side", list(Side))
def test_kind_waits_while_its_records_are_merged_again(due: Bench, side: Side) -> None:
    """Those of the same system only, and other kinds go on."""
    visits(due, 1)
    task = Task(side, "policy", "phone", Place(0.0), due.clock.at)
    due.database.do(lambda tx: settings.set_setting(tx, TASKS_SETTING, msgspec.json.encode([task]).decode()))
    kinds = [flight.kind for flight in claims(due, choose=lambda tx, kinds, room, take: take([1, 2]))]
    assert kinds == (["visit"] if side is E else ["policy", "visit"])
    assert waits(due) == ([WaitReason.HELD_FIELD] if side is E else [])


def test_nothing_leaves_once_the_link_has_ended(bench: Bench) -> None:
    """rule: linked-only. Its delivery was due before that."""
    visits(bench, 1)
    bench.database.do(lambda tx: tx.execute("DELETE FROM link"))
    assert (claims(bench), bench.due()) == ([], [])


def test_visit_that_its_patient_asks_for_leaves_without_a_link(bench: Bench) -> None:
    bench.sees_all("visit")
    doc = bench.people.document("visit", G, bench.people.fresh("visit", STRANGER))
    seen = bench.context.map_observation(Observation(side=G, kind="visit", ref="a", version=1, doc=doc))
    seen.asked = True
    bench.database.do(lambda tx: ingest_mapped(tx, bench.context, [seen], act=CITIZEN_REQUEST))
    assert [flight.op for flight in claims(bench)] == ["create"]


@pytest.mark.parametrize(("seconds", "reasons"), [(10.0, [WaitReason.UNDO]), (1e6, []), (-10.0, [])])
def test_decision_leaves_once_it_can_no_longer_be_taken_back(
    due: Bench, seconds: float, reasons: list[WaitReason]
) -> None:
    """A time far off is of before our clock was set back."""
    changes(due, lambda row: setattr(row.pair, "undo_until", due.clock.at + seconds))
    assert (len(claims(due)), waits(due)) == (not reasons, reasons)


def test_only_creates_wait_for_the_first_reading(bench: Bench) -> None:
    """The other half of a new record may only not have been seen yet. What is there may be changed."""
    g = bench.enter(G)
    bench.hears(bench.portals[G].seen("policy", g))
    assert (claims(bench), waits(bench)) == ([], [WaitReason.FIRST_READING])
    mapping = bench.context.mappings["policy"]
    doc = mapping.write(E, mapping.read(G, bench.shown(G)).fields, None)
    bench.hears(Observation(side=E, kind="policy", ref="e", version=1, doc=doc))
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.hears(bench.portals[G].seen("policy", g))
    assert [flight.op for flight in claims(bench)] == ["put"]


def test_copy_of_a_former_patient_is_taken_away_without_a_link(bench: Bench) -> None:
    """rule: patient-stays"""
    bench.sees_all("result")
    fields = bench.people.fresh("result", NUMBER)
    for side, ref in ((E, "e"), (G, "a")):
        doc = bench.people.document("result", side, fields)
        bench.hears(Observation(side=side, kind="result", ref=ref, version=1, doc=doc))
    changes(bench, lambda row: detach_record(row.pair, E, copied=True), plans=True)
    bench.database.do(lambda tx: tx.execute("DELETE FROM link"))
    flights = bench.database.do(lambda tx: claim(tx, bench.context, G, 5)).requests
    assert [(flight.op, flight.ref) for flight in flights] == [("delete", "a")]


def shows_another_patient(row: PairRow) -> None:
    row.pair.gosuslugi.now = (row.pair.gosuslugi.now or {}) | {"policy_number": "7756410834100001"}


@pytest.mark.parametrize("tried", [False, True])
def test_nothing_is_written_for_another_patient(bench: Bench, tried: bool) -> None:
    """rule: patient-stays. Whatever has mixed them up in our own state."""
    visits(bench, 1)
    if tried:
        lost(bench)
        bench.clock.at += 60.0
    changes(bench, shows_another_patient)
    assert [flight.only_look for flight in claims(bench)] == ([True] if tried else [])
    assert bench.row.state == ("behind" if tried else "quarantined")


def test_field_that_two_systems_change_in_turn_is_asked_about(bench: Bench) -> None:
    """rule: two-writers"""
    g, e = bench.level()
    for _ in range(6):
        bench.edit(G, g, "name", "Иванов")
        bench.settles(1)
        bench.edit(E, e, "name", "Петров")
        bench.settles(1)
    assert bench.open() == ["last_name"]


# ---------------------------------------------------------------- what people let past a safety stop
def stopped(bench: Bench, kind: str = "policy") -> Brake:
    bench.database.do(lambda tx: brakes.hold(tx, "MM-BRAKE-RULES", kind=kind, at=bench.clock.at))
    return bench.database.look(brakes.standing)[-1]


def let_through(bench: Bench, stop: Brake, delivery: str, *, deletes: bool = False) -> None:
    bench.database.do(lambda tx: held_changes.let_through(tx, stop, [delivery], deletes=deletes))


@pytest.mark.parametrize(("held", "pairs"), [(0, [2]), (5, [])])
def test_only_what_people_let_past_a_stop_leaves(due: Bench, held: int, pairs: list[int]) -> None:
    """As soon as there are places for it."""
    due.enter(G, "7756410834100001")
    due.sees(G)
    stop = stopped(due)
    assert claims(due) == []
    let_through(due, stop, "2.emias")
    wire = SlotsSnapshot(Bulkheads(5), {"policy": held}, {})
    assert [flight.pair for flight in claims(due, wire=wire)] == pairs


def test_stop_of_one_kind_holds_no_other(due: Bench) -> None:
    """The visit was let past a stop that is over."""
    visits(due, 1)
    let_through(due, stopped(due, "visit"), "2.emias")
    due.database.do(lambda tx: brakes.release(tx, brakes.standing(tx), "", due.clock.at))
    stopped(due)
    assert [flight.kind for flight in claims(due)] == ["visit"]


def test_record_that_another_stop_holds_does_not_keep_others_back(due: Bench) -> None:
    visits(due, 1)
    let_through(due, stopped(due), "1.emias")
    due.database.do(lambda tx: brakes.hold(tx, "MM-BRAKE-CHANGES", kind="policy", at=due.clock.at))
    let_through(due, stopped(due, "visit"), "2.emias")
    assert [flight.kind for flight in claims(due)] == ["visit"]


@pytest.mark.parametrize("deletes", [False, True])
def test_change_that_became_a_deletion_is_held_again(bench: Bench, deletes: bool) -> None:
    """Unless a second person has let the deletion pass."""
    g, _ = bench.level()
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.sees(G)
    let_through(bench, stopped(bench), "1.emias", deletes=deletes)
    bench.portals[G].remove("policy", g)
    bench.sees(G)
    assert [flight.op for flight in claims(bench)] == (["delete"] if deletes else [])
    assert (claims(bench), bench.due()) == ([], [("emias", "in_flight" if deletes else "due")])


# ---------------------------------------------------------------- whose turn it is
def test_only_rows_that_a_broker_names_are_taken(due: Bench) -> None:
    due.enter(G, "7756410834100001")
    due.sees(G)
    assert [one.pair for one in claims(due, choose=lambda tx, kinds, room, take: take([2]))] == [2]


def test_patient_with_many_requests_on_the_wire_waits_a_moment(bench: Bench) -> None:
    visits(bench, 2)
    wire = SlotsSnapshot(Bulkheads(10), {}, {patient_index(CIPHER, NUMBER): 1})
    assert (len(claims(bench, wire=wire)), waits(bench)) == (1, [WaitReason.TURN])


def test_records_without_a_patient_wait_for_nobody(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    mapping = load_mappings()["organization"]
    monkeypatch.setitem(bench.context.mappings, "organization", mapping)
    bench.sees_all("policy")
    bench.database.do(lambda tx: stages.set_stage(tx, "organization", "full"))
    bench.database.do(lambda tx: cursors.start_cycle(tx, "gosuslugi", "organization", 1.0))
    bench.database.do(lambda tx: cursors.finish_cycle(tx, "gosuslugi", "organization", 1.0))
    fields = {rule.name: rule.example for rule in mapping.rule.fields}
    for number in range(3):
        doc = mapping.write(E, fields | {"oid": f"1.2.643.5.1.13.13.12.2.77.{number}"}, None)
        bench.hears(Observation(side=E, kind="organization", ref=str(number), version=1, doc=doc))
    places = Bulkheads(10)
    for _ in range(3):  # quick answers bring a kind more places than one patient may have
        places.leave("organization", bench.clock.at)
        places.finish_request("organization", bench.clock.at, bench.clock.at)
    wire = SlotsSnapshot(places, {}, {})
    flights = bench.database.do(lambda tx: claim(tx, bench.context, G, 5, wire=wire)).requests
    assert len(flights) == 3


@pytest.mark.parametrize(("kinds", "limit", "more"), [(1, 5, False), (1, 1, True), (2, 5, True)])
def test_next_claim_follows_at_once_where_it_may_find_something(
    due: Bench, kinds: int, limit: int, more: bool
) -> None:
    visits(due, kinds - 1)
    assert due.database.do(lambda tx: claim(tx, due.context, E, limit)).more is more


def test_kind_whose_places_are_taken_waits(due: Bench) -> None:
    assert claims(due, wire=SlotsSnapshot(Bulkheads(5), {"policy": 5}, {})) == []
    assert due.due() == [("emias", "due")]


def test_request_that_outlives_its_lease_is_not_sent_twice(due: Bench) -> None:
    """rule: one-request-at-a-time. Our machine slept; the answer may still come, and then it counts."""
    (flight,) = claims(due)
    due.clock.at += due.context.lease + 1.0
    assert claims(due, aloft={flight.pair: flight.token}) == []
    assert due.due() == [("emias", "in_flight")]
    answer = Observation(side=E, kind="policy", ref="e", version=1, doc=flight.doc, origin=flight.origin)
    outcome = Outcome(flight=flight, what=SendResult.OK, seen=answer)
    due.database.do(lambda tx: apply_results(tx, due.context, [outcome], lambda: 0.5))
    assert (due.row.state, due.due()) == ("level", [])


def test_delivery_that_another_process_took_over_waits_for_our_request(due: Bench) -> None:
    """rule: one-request-at-a-time"""
    (flight,) = claims(due)
    due.clock.at += due.context.lease + 1.0
    (theirs,) = claims(due)
    due.clock.at += due.context.lease + 1.0
    assert theirs.token != flight.token
    assert claims(due, aloft={flight.pair: flight.token}) == []
    assert waits(due) == [WaitReason.TURN]


# ---------------------------------------------------------------- what is on record
def test_value_that_loses_is_on_record_once_the_winning_one_leaves(bench: Bench) -> None:
    """rule: owner-decides. The phone is the citizen's at Gosuslugi, the insurer is known at EMIAS."""
    g, e = bench.level()
    bench.portals[G].edit("policy", g, **{"Телефон": "+7(910)1111111", "Страховая организация": "Первая"})
    insurer = {**bench.shown(E, e)["insurer"], "name": "Вторая"}
    bench.portals[E].edit("policy", e, phone="+79102222222", insurer=insurer)
    bench.sees()
    assert [flight.doc["phone"] for flight in claims(bench) if flight.doc] == ["+79101111111"]
    decided = bench.database.look(lambda tx: listed_conflicts(tx, CIPHER, "decided"))
    assert [(one.field, one.gosuslugi, one.emias) for one in decided] == [
        ("phone", "+79101111111", "+79102222222")
    ]
    bench.deliver(G)
    decided = bench.database.look(lambda tx: listed_conflicts(tx, CIPHER, "decided"))
    assert sorted((one.field, one.emias) for one in decided) == [
        ("insurer_name", "Вторая"),
        ("phone", "+79102222222"),
    ]


# ---------------------------------------------------------------- what is sent again
def lost(bench: Bench) -> None:
    bench.step(bench.begins(E), Transient(*LOST))
    bench.settle()


@pytest.mark.parametrize("meanwhile", ["nothing", "source deleted", "pair held", "visit cancelled"])
def test_lost_create_is_repeated_only_while_it_is_still_wanted(bench: Bench, meanwhile: str) -> None:
    """rule: look-before-repeat"""
    visits(bench, 1)
    lost(bench)
    (ref,) = bench.portals[G].refs("visit")
    if meanwhile == "source deleted":
        bench.portals[G].remove("visit", ref)
    elif meanwhile == "visit cancelled":
        bench.portals[G].edit("visit", ref, **{"Статус записи": "Отклонена"})
    elif meanwhile == "pair held":
        changes(bench, lambda row: setattr(row.pair, "hold", Hold.QUARANTINED))
    bench.sees_all("visit")
    bench.clock.at += 60.0
    (flight,) = claims(bench)
    assert (flight.again, flight.only_look) == (True, meanwhile != "nothing")
    sent = bench.row.pair.emias.sent
    assert sent is not None
    assert (sent.until > bench.clock.at) is (meanwhile == "nothing")  # it may arrive for so long again


def test_lost_create_never_overwrites_what_somebody_entered_there(due: Bench) -> None:
    """rule: look-before-repeat"""
    (flight,) = claims(due)
    due.hears(Observation(side=E, kind="policy", ref="theirs", version=1, doc=flight.doc))
    due.clock.at += due.context.lease + 1.0
    (again,) = claims(due)
    assert (again.op, again.ref, again.base) == ("create", None, None)
    assert again.repeat  # it counts against the retries that its system is given


def test_lost_create_does_not_revive_what_somebody_deleted_there(due: Bench) -> None:
    """rule: look-before-repeat"""
    (flight,) = claims(due)
    theirs = Observation(side=E, kind="policy", ref="theirs", version=1, doc=flight.doc)
    due.hears(theirs)
    due.hears(msgspec.structs.replace(theirs, version=2, doc=None))
    due.clock.at += due.context.lease + 1.0
    assert [again.only_look for again in claims(due)] == [True]


@pytest.mark.parametrize(
    ("tries", "reason", "repeat"),
    [
        (0, WaitReason.HELD_FIELD, False),
        (1, WaitReason.UNREACHABLE, False),
        (1, WaitReason.AT_WORK, True),
    ],
)
def test_only_what_has_reached_its_system_counts_as_a_repetition(
    due: Bench, tries: int, reason: WaitReason, repeat: bool
) -> None:
    """A system is given so many retries, and no more."""
    query = "UPDATE delivery SET attempts = ?, reason = ?"
    due.database.do(lambda tx: tx.execute(query, (tries, reason.value)))
    assert [flight.repeat for flight in claims(due)] == [repeat]


def test_lost_change_is_looked_for_and_worked_out_anew(bench: Bench) -> None:
    """rule: look-before-repeat. Each change has an idempotency key of its own."""
    g, _ = bench.level()
    keys = []
    for phone in ("+7(910)1111111", "+7(910)2222222"):
        bench.edit(G, g, "phone", phone)
        bench.sees(G)
        (flight,) = claims(bench)
        keys.append(flight.key)
        assert (flight.op, flight.origin) == ("put", None)
        error = Transient("MM-SYS-DOWN", "", "", arrived=False)
        outcome = Outcome(flight=flight, what=SendResult.WAIT, error=error)
        bench.database.do(
            lambda tx, outcome=outcome: apply_results(tx, bench.context, [outcome], lambda: 0.5)
        )
        bench.clock.at += 600.0
    assert len(set(keys)) == 2
    lost(bench)
    bench.clock.at += 60.0
    (flight,) = claims(bench)
    assert (flight.again, flight.only_look) == (True, True)


def test_delete_needs_no_document(bench: Bench) -> None:
    g, _ = bench.level()
    bench.portals[G].remove("policy", g)
    bench.sees(G)
    assert [(flight.op, flight.doc, flight.base) for flight in claims(bench)] == [("delete", None, None)]


def test_create_can_be_looked_for_by_its_natural_key(due: Bench) -> None:
    """rule: look-before-repeat"""
    (flight,) = claims(due)
    assert flight.natural == {"policyNumber": NUMBER}


def test_create_keeps_its_key_until_it_is_done(due: Bench) -> None:
    """Though we believe that the first try never left: the system may know better."""
    keys = []
    for _ in range(2):
        (flight,) = claims(due)
        keys.append(flight.key)
        error = Transient("MM-SYS-DOWN", "", "", arrived=False)
        outcome = Outcome(flight=flight, what=SendResult.WAIT, error=error)
        due.database.do(lambda tx, outcome=outcome: apply_results(tx, due.context, [outcome], lambda: 0.5))
        due.clock.at += 600.0
    assert keys[0] == keys[1]


# ---------------------------------------------------------------- rows of a history
def request(bench: Bench) -> Doc:
    """A request at both systems; EMIAS has gone on with it. Returns it as Gosuslugi shows it."""
    bench.sees_all("request")
    doc = bench.people.document("request", G, bench.people.fresh("request", NUMBER))
    bench.hears(Observation(side=G, kind="request", ref="g", version=1, doc=doc))
    (flight,) = claims(bench)
    longer = bench.people.with_row(E, flight.doc or {}, 3)
    answer = Observation(side=E, kind="request", ref="e", version=1, doc=longer, origin=flight.origin)
    outcome = Outcome(flight=flight, what=SendResult.OK, seen=answer)
    bench.database.do(lambda tx: apply_results(tx, bench.context, [outcome], lambda: 0.5))
    return doc


@pytest.mark.parametrize(("shown", "noted"), [(True, 1), (False, 2)])
def test_new_rows_of_a_history_are_noted_with_their_channel(bench: Bench, shown: bool, noted: int) -> None:
    """For the people who look at the request."""
    request(bench)
    if not shown:  # the portal has none of the rows any more
        changes(bench, lambda row: (row.pair.gosuslugi.now or {}).update(history=None))
    assert len(bench.database.do(lambda tx: claim(tx, bench.context, G, 1)).requests) == 1
    assert list(bench.row.pair.row_channels.values()) == [bench.context.kind("request").channel] * noted


def test_rows_that_leave_for_emias_need_no_channel(bench: Bench) -> None:
    newer = bench.people.with_row(G, request(bench), 4)
    bench.hears(Observation(side=G, kind="request", ref="g", version=2, doc=newer))
    assert [flight.op for flight in claims(bench)] == ["put"]
    assert bench.row.pair.row_channels == {}
