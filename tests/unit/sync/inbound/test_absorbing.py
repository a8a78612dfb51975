"""What follows from a page of records: what counts as news, and for whom."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Refused, Transient
from medmost.domain.record import Observation, Side
from medmost.domain.states import DeliveryState, SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.store.controls import comparisons, stages, trials
from medmost.store.controls.trials import Trial
from medmost.store.history import journal
from medmost.store.records import cursors
from medmost.store.records.cursors import CycleCounters
from medmost.store.records.links import patient_index
from medmost.sync.inbound.ingest import CITIZEN_REQUEST, REPAIR, WEBHOOK, ingest_list_page, ingest_mapped
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import Outcome
from simulation.people import STRANGER
from simulation.portals import Flavour
from simulation.world import CIPHER
from unit.sync.test_exchange_rules import LOST, NUMBER, Bench, E, G


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    one = Bench(tmp_path, Flavour())
    yield one
    one.close()


def absorb(bench: Bench, seen: Observation, act: str, *, asked: bool = False) -> int:
    understood = bench.context.map_observation(seen)
    understood.asked = asked
    return bench.database.do(lambda tx: ingest_mapped(tx, bench.context, [understood], act=act)).number


def visit(bench: Bench, side: Side, ref: str, patient: str = NUMBER, **fields: Any) -> Observation:
    known = bench.__dict__.setdefault(patient, bench.people.fresh("visit", patient))
    doc = bench.people.document("visit", side, known | fields)
    return Observation(side=side, kind="visit", ref=ref, version=1, doc=doc)


# ---------------------------------------------------------------- news
def test_journal_has_the_pages_that_brought_something(bench: Bench) -> None:
    seen = bench.portals[G].seen("policy", bench.enter(G))
    for _ in range(2):
        bench.hears(seen)
    (entry,) = bench.database.look(lambda tx: journal.newest(tx, act="test"))
    assert '"new":1' in entry
    assert '"read":1' in entry


def test_place_in_the_list_moves_with_its_page(bench: Bench) -> None:
    """rule: cursor-with-page"""
    page, place = [visit(bench, E, "1")], ("emias", "visit", {"after": "1"})
    bench.database.do(lambda tx: ingest_list_page(tx, bench.context, page, act="poll", cursor=place))
    assert bench.database.look(lambda tx: cursors.cursor(tx, "emias", "visit")) == {"after": "1"}


def test_delivery_has_the_correlation_of_its_record_or_else_of_the_page(bench: Bench) -> None:
    ids = []
    for number, own in ((NUMBER, "own"), ("7756410834100001", "")):
        seen = bench.context.map_observation(bench.portals[G].seen("policy", bench.enter(G, number)))
        seen.correlation = own
        bench.database.do(
            lambda tx, seen=seen: ingest_mapped(tx, bench.context, [seen], act="poll", correlation="page")
        )
        query = "SELECT correlation FROM delivery ORDER BY pair DESC"
        ids.append(bench.database.look(lambda tx, query=query: tx.execute(query).fetchone()[0]))
    assert ids == ["own", "page"]


@pytest.mark.parametrize(
    ("what", "mapped"),
    [("", 10), ("a record reads otherwise", 40), ("a field is held", 40), ("new", 40), ("half new", 30)],
)
def test_of_unchanged_records_only_a_sample_is_mapped(bench: Bench, what: str, mapped: int) -> None:
    """rule: held-field. All are looked at as soon as one of them does not fit, and while a field is held."""
    policy = bench.context.mappings["policy"]
    docs = [
        bench.people.document("policy", G, bench.people.fresh("policy", f"77564108341{number:05}"))
        for number in range(40)
    ]
    page = [
        Observation(side=G, kind="policy", ref=str(at), version=1, doc=doc) for at, doc in enumerate(docs)
    ]
    copies = [
        msgspec.structs.replace(one, side=E, doc=policy.write(E, policy.read(G, one.doc or {}).fields, None))
        for one in page
    ]
    if what != "new":
        known_ones = slice(20 if what == "half new" else None)
        seen = [bench.context.map_observation(one) for one in (*page[known_ones], *copies[known_ones])]
        bench.database.do(lambda tx: ingest_mapped(tx, bench.context, seen, act="poll"))
    if what == "a record reads otherwise":
        page[0] = msgspec.structs.replace(page[0], doc=docs[0] | {"Дата рождения": "вчера"})
    elif what == "a field is held":
        bench.context.watch.hold((G, "policy"), "phone")
    known: dict[int, Any] = {}
    bench.database.do(lambda tx: ingest_list_page(tx, bench.context, page, act="poll", mapped=known))
    assert len(known) == mapped


@pytest.mark.parametrize("state", ["level", "behind"])
def test_silent_change_counts_at_a_repair_only(bench: Bench, state: str) -> None:
    """A system that was changed by hand in its database shows other values under the same version."""
    g, e = bench.level()
    if state == "behind":
        bench.edit(E, e, "name", "Петрова")
        bench.sees(E)
    seen = bench.portals[G].seen("policy", g)
    silent = msgspec.structs.replace(seen, doc={**(seen.doc or {}), "Телефон": "+7(910)7777777"})
    assert (absorb(bench, silent, "poll"), bench.row.state) == (0, state)
    assert (bench.row.pair.gosuslugi.now or {})["phone"] != "+79107777777"
    assert absorb(bench, silent, REPAIR) == 1
    assert (bench.row.pair.gosuslugi.now or {})["phone"] == "+79107777777"


def test_record_that_can_be_read_at_last_is_taken_in(bench: Bench) -> None:
    """As after a correction of its mapping: the record itself has not changed."""
    seen = bench.portals[G].seen("policy", bench.enter(G))
    bench.hears(msgspec.structs.replace(seen, doc={**(seen.doc or {}), "Дата рождения": "вчера"}))
    assert bench.row.state == "invalid"
    bench.hears(seen)
    assert (bench.row.state, bench.due()) == ("behind", [("emias", "due")])


def test_mix_up_is_reported_once(bench: Bench) -> None:
    """Every pass shows it again until a person has looked."""
    bench.hears(visit(bench, E, "1"))
    other = msgspec.structs.replace(visit(bench, E, "1", "7756410834100001"), version=2)
    assert [absorb(bench, other, "poll") for _ in range(2)] == [1, 0]
    assert (bench.row.state, bench.row.pair.emias.version) == ("quarantined", 1)  # nothing of it is kept


def test_mix_up_is_over_once_the_record_is_deleted(bench: Bench) -> None:
    bench.hears(visit(bench, E, "1"))
    other = msgspec.structs.replace(visit(bench, E, "1", "7756410834100001"), version=2)
    for seen in (other, msgspec.structs.replace(other, version=3, doc=None)):
        bench.hears(seen)
    assert bench.rows() == []


def test_question_whose_a_record_is_outlives_the_record(bench: Bench) -> None:
    """rule: never-by-name"""
    bench.enter(G)
    bench.sees(G)
    person = {"birthDate": "1950-01-01", "firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    doc = bench.people.document("policy", E, bench.people.fresh("policy", NUMBER)) | person
    seen = Observation(side=E, kind="policy", ref="e", version=1, doc=doc)
    for one in (seen, msgspec.structs.replace(seen, version=2, doc=None)):
        bench.hears(one)
    assert bench.row.pair.hold == "identity"


def test_whose_an_unreadable_record_is_is_asked_though_a_copy_of_ours_is_on_its_way(bench: Bench) -> None:
    """rule: never-by-name. Somebody has entered it under the same number before our create arrives."""
    bench.enter(G)
    bench.sees()
    bench.begins(E)
    person = {"firstName": "Пётр", "lastName": "Другой", "snils": "08765430300"}
    doc = bench.people.document("policy", E, bench.people.fresh("policy", NUMBER)) | person
    for version, born in ((1, "вчера"), (2, "1950-01-01")):
        bench.hears(
            Observation(side=E, kind="policy", ref="e", version=version, doc=doc | {"birthDate": born})
        )
    assert bench.row.pair.hold == "identity"


def test_corrected_result_goes_on_with_its_right_patient(bench: Bench) -> None:
    """rule: patient-stays. All else that names it has stayed."""
    fields = bench.people.fresh("result", NUMBER)
    for version, patient in ((1, NUMBER), (2, "7756410834100001")):
        doc = bench.people.document("result", E, fields | {"policy_number": patient})
        bench.hears(Observation(side=E, kind="result", ref="1", version=version, doc=doc))
    known = [(row.pair.emias.now or {}).get("policy_number") for row in bench.rows()]
    assert known == ["7756410834100001"]


def test_result_corrected_to_an_erased_patient_is_kept_for_nobody(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """rule: erased-stays-out"""
    monkeypatch.setattr(CIPHER, "erased", frozenset({CIPHER.erased_mark(patient_index(CIPHER, STRANGER))}))
    fields = bench.people.fresh("result", NUMBER)
    for version, patient in ((1, NUMBER), (2, STRANGER), (3, STRANGER)):
        doc = bench.people.document("result", E, fields | {"policy_number": patient})
        bench.hears(Observation(side=E, kind="result", ref="1", version=version, doc=doc))
    assert bench.rows() == []


def test_patient_without_a_link_is_known_by_an_index(bench: Bench) -> None:
    """So that the visit is found once there is a link."""
    bench.hears(visit(bench, E, "1", STRANGER))
    assert bench.row.patient_index == patient_index(CIPHER, STRANGER)


def test_former_record_of_a_moved_visit_does_not_cancel_it(bench: Bench) -> None:
    """rule: moved-visit-stays-paired"""
    former, moved = visit(bench, E, "1"), visit(bench, E, "2", **bench.people.hour())
    bench.hears(former)
    bench.hears(msgspec.structs.replace(moved, doc={**(moved.doc or {}), "movedFrom": "1"}))
    bench.hears(msgspec.structs.replace(visit(bench, E, "1", status="cancelled"), version=2))
    assert (bench.row.pair.emias.now or {})["status"] == "booked"


def test_list_may_name_deleted_records(bench: Bench) -> None:
    page = [Observation(side=E, kind="visit", ref="1", version=1, doc=None), visit(bench, E, "2")]
    assert bench.database.do(lambda tx: ingest_list_page(tx, bench.context, page, act="poll")).number == 1


def test_mix_up_stays_a_persons_question_though_the_record_is_right_again(bench: Bench) -> None:
    """rule: patient-stays"""
    for version, patient in ((1, NUMBER), (2, "7756410834100001"), (3, NUMBER)):
        bench.hears(msgspec.structs.replace(visit(bench, E, "1", patient), version=version))
    assert bench.row.state == "quarantined"


@pytest.mark.parametrize("what", ["without a link", "deleted"])
def test_record_of_which_nothing_is_kept_is_news_once(bench: Bench, what: str) -> None:
    if what == "deleted":
        g, _ = bench.level()
        bench.portals[G].remove("policy", g)
        seen = bench.portals[G].seen("policy", g)
    else:
        seen = visit(bench, E, "1", STRANGER)
    for _ in range(2):
        bench.hears(seen)
    assert len(bench.database.look(lambda tx: journal.newest(tx, act="test"))) == 1


# ---------------------------------------------------------------- whose records may cross
def test_visit_that_its_patient_asks_for_needs_no_link(bench: Bench) -> None:
    seen = visit(bench, E, "1", STRANGER)
    absorb(bench, seen, CITIZEN_REQUEST, asked=True)
    assert bench.row.state == "behind"
    bench.hears(msgspec.structs.replace(visit(bench, E, "1", STRANGER, room="7"), version=2))
    assert (bench.row.pair.emias.now or {})["room"] == "7"


def test_visit_with_an_unfit_policy_number_is_shown_to_people(bench: Bench) -> None:
    """Whose it is stays known, so that it does not wait for a link."""
    seen = visit(bench, E, "1")
    bench.hears(seen)
    doc = {name: "?" if value == NUMBER else value for name, value in (seen.doc or {}).items()}
    assert doc != seen.doc
    bench.hears(msgspec.structs.replace(seen, version=2, doc=doc))
    assert bench.row.state == "invalid"


def test_halves_of_a_visit_meet_without_a_link(bench: Bench) -> None:
    """Nothing of them is kept but a blind index of the hour: by that the copy
    is found once there is a link."""
    bench.hears(visit(bench, E, "1", STRANGER))
    bench.hears(visit(bench, G, "a", STRANGER))
    assert (bench.row.pair.gosuslugi.ref, bench.row.pair.emias.ref) == ("a", "1")


@pytest.mark.parametrize(("change", "hold"), [({"room": "7"}, "duplicate"), ({"status": "cancelled"}, None)])
def test_hour_of_an_unlinked_patient_is_taken_until_the_visit_is_cancelled(
    bench: Bench, change: dict[str, str], hold: str | None
) -> None:
    """Nothing else is known of such a visit, and the hour may not be held twice."""
    bench.hears(visit(bench, E, "1", STRANGER))
    bench.hears(msgspec.structs.replace(visit(bench, E, "1", STRANGER, **change), version=2))
    bench.hears(visit(bench, E, "2", STRANGER))
    assert [row.pair.hold for row in bench.rows()] == [None, hold]


def test_hour_of_a_visit_that_was_cancelled_before_we_heard_of_it_is_free(bench: Bench) -> None:
    """Of an unlinked patient, too, of whom nothing else is known."""
    bench.hears(visit(bench, E, "1", STRANGER, status="cancelled"))
    bench.hears(visit(bench, E, "2", STRANGER))
    assert [row.pair.hold for row in bench.rows()] == [None, None]


def enter_twice(bench: Bench, kind: str) -> None:
    """From here on people enter records of this kind at both systems, and medmost compares them."""

    def begin(tx: Any) -> None:
        at = bench.clock.at
        stages.set_stage(tx, kind, "double-entry")
        trial = Trial(
            kind=kind, round=1, began_at=at, began_by="", mapping="", profile="{}", digest="", stage_at=at
        )
        trials.keep(tx, trial)

    bench.database.do(begin)


def test_late_copy_of_ours_is_no_second_entry(bench: Bench) -> None:
    """It left before the data type went back to double entry: nobody has entered it."""
    bench.sees_all("visit")
    bench.hears(visit(bench, G, "a"))
    task = bench.begins(E)
    bench.to(task, "write", before=False)
    enter_twice(bench, "visit")
    bench.hears(bench.portals[E].seen("visit", *bench.portals[E].refs("visit")))
    assert bench.database.look(lambda tx: comparisons.how_many(tx, ["visit"])) == {}


def test_visit_read_for_a_new_link_is_no_new_entry(bench: Bench) -> None:
    """While people enter visits twice, only what they enter is compared, not what was there before."""
    known = [visit(bench, E, "1", STRANGER), visit(bench, G, "a", STRANGER)]
    for seen in known:
        bench.hears(seen)
    enter_twice(bench, "visit")
    bench.link(STRANGER)
    compared = []
    for one in (*known, msgspec.structs.replace(visit(bench, E, "1", STRANGER, room="7"), version=2)):
        bench.hears(one)
        compared.append(len(bench.database.look(lambda tx: comparisons.standing_of(tx, 1))))
    assert compared == [0, 0, 1]


# ---------------------------------------------------------------- what the brakes count
def tally(bench: Bench, side: Side = G) -> CycleCounters:
    return bench.database.do(
        lambda tx: cursors.add_to_counters(tx, side.value, "policy", CycleCounters(0, 0, 0))
    )


def begin_pass(bench: Bench, side: Side = G) -> None:
    bench.clock.at += 60.0
    bench.database.do(lambda tx: cursors.start_cycle(tx, side.value, "policy", bench.clock.at))


@pytest.mark.parametrize(
    ("act", "version", "later_pass", "older"),
    [("poll", 1, True, 1), ("poll", 1, False, 0), ("poll", 2, True, 0), (WEBHOOK, 1, True, 0)],
)
def test_only_a_system_that_went_back_counts_as_restored(
    bench: Bench, act: str, version: int, later_pass: bool, older: int
) -> None:
    """A page may be older than a notice that came while the pass went on; a record that differs
    is shown again in every pass."""
    g, e = bench.level()
    old = bench.portals[G].seen("policy", g)
    bench.edit(G, g, "name", "Иванова")
    bench.edit(E, e, "name", "Петрова")
    bench.sees()
    assert bench.row.state == "conflict"
    if later_pass:
        begin_pass(bench)
    absorb(bench, old if version == 1 else bench.portals[G].seen("policy", g), act)
    assert tally(bench).older == older


@pytest.mark.parametrize(
    ("known", "edits", "changes"),
    [
        ("level", [{"Телефон": "+7(910)1111111"}], 1),
        ("level", [{}], 0),  # saved without a change
        ("level", [{"Дата рождения": "вчера"}, {"Дата рождения": "15.03.1985"}], 1),  # and mended
        ("never carried", [{"Телефон": "+7(910)1111111"}], 0),
    ],
)
def test_only_changes_of_carried_records_count(
    bench: Bench, known: str, edits: list[dict[str, str]], changes: int
) -> None:
    """rule: brakes-count-others"""
    if known == "level":
        g, _ = bench.level()
    else:
        g = bench.enter(G)
        bench.sees(G)
    for edit in edits:
        begin_pass(bench)
        bench.portals[G].edit("policy", g, **edit)
        absorb(bench, bench.portals[G].seen("policy", g), "poll")
    assert tally(bench).changes == changes


def test_our_own_writes_do_not_count(bench: Bench) -> None:
    """rule: brakes-count-others. A poll may show them before their answers come."""
    g, e = bench.level()
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.sees(G)
    task = bench.begins(E)
    bench.to(task, "write", before=False)
    begin_pass(bench, E)
    absorb(bench, bench.portals[E].seen("policy", e), "poll")
    assert tally(bench, E) == CycleCounters(0, 0, 0)
    bench.portals[E].remove("policy", e)
    absorb(bench, bench.portals[E].seen("policy", e), "poll")
    assert tally(bench, E).deletes == 1


@pytest.mark.parametrize(("ours", "deletes"), [("put", 1), ("delete", 0)])
def test_only_deletes_of_others_count_and_each_once(bench: Bench, ours: str, deletes: int) -> None:
    """rule: brakes-count-others. A write of ours is on its way."""
    g, e = bench.level()
    if ours == "put":
        bench.edit(G, g, "phone", "+7(910)1111111")
    else:
        bench.portals[G].remove("policy", g)
    bench.sees(G)
    assert [
        flight.op for flight in bench.database.do(lambda tx: claim(tx, bench.context, E, 1)).requests
    ] == [ours]
    for version in (5, 6):
        absorb(bench, Observation(side=E, kind="policy", ref=e, version=version, doc=None), "poll")
    assert tally(bench, E).deletes == deletes


# ---------------------------------------------------------------- what the books say
def test_books_say_what_became_of_each_record(bench: Bench) -> None:
    """A known one of which nothing new was learned counts as unchanged."""
    bench.sees()
    seen = bench.portals[G].seen("policy", bench.enter(G))
    bench.hears(seen)
    bench.begins(E)
    unreadable = msgspec.structs.replace(seen, side=E, ref="e", doc={"policyNumber": NUMBER})
    for _ in range(2):
        bench.hears(unreadable)
    query = "SELECT system, account, count FROM books WHERE account NOT IN ('detected', 'delivered')"
    booked = bench.database.look(lambda tx: tx.execute(query).fetchall())
    assert sorted(booked) == [("emias", "invalid", 1), ("emias", "unchanged", 1), ("gosuslugi", "behind", 1)]


def test_create_that_shows_needs_no_look_once_its_answer_is_lost(bench: Bench) -> None:
    """rule: unanswered-until-seen. The record was seen while its answer could still
    come, and is seen again."""
    bench.enter(G)
    bench.sees()
    task = bench.begins(E)
    bench.to(task, "write", before=False)
    (e,) = bench.portals[E].refs("policy")
    bench.hears(bench.portals[E].seen("policy", e))
    bench.step(task, Transient(*LOST))
    bench.settle()
    bench.hears(bench.portals[E].seen("policy", e))
    assert (bench.row.state, bench.due()) == ("level", [])


# ---------------------------------------------------------------- deliveries that this wakes
def test_delivery_given_up_goes_on_with_the_next_change(bench: Bench) -> None:
    g, _ = bench.level()
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.sees(G)
    bench.step(bench.begins(E), Transient(*LOST))
    bench.settle()
    bench.database.do(lambda tx: tx.execute("UPDATE delivery SET state = 'dead'"))
    bench.hears(bench.portals[E].seen("policy", bench.portals[E].refs("policy")[0]))
    assert bench.due() == [("emias", "dead")]
    bench.edit(G, g, "phone", "+7(910)2222222")
    bench.sees(G)
    assert bench.due() == [("emias", "due")]


@pytest.mark.parametrize("on_the_wire", [False, True])
def test_look_for_a_write_goes_on_once_its_record_can_be_read(bench: Bench, on_the_wire: bool) -> None:
    """rule: one-request-at-a-time. A look that is on its way already is not begun twice."""
    g, e = bench.level()
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.sees(G)
    bench.step(bench.begins(E), Transient(*LOST))
    bench.settle()
    bench.portals[E].edit("policy", e, birthDate="вчера")
    bench.clock.at += 60.0
    bench.ends(bench.begins(E))
    assert bench.due() == [("emias", "waiting")]
    if on_the_wire:
        bench.clock.at += 600.0
        bench.begins(E)
    bench.portals[E].edit("policy", e, birthDate="1985-03-15")
    bench.hears(bench.portals[E].seen("policy", e))
    assert bench.due() == [("emias", "in_flight" if on_the_wire else "due")]


def test_delivery_that_waits_for_its_system_is_not_hurried_by_a_change(bench: Bench) -> None:
    g, _ = bench.level()
    bench.edit(G, g, "phone", "+7(910)1111111")
    bench.sees(G)
    bench.step(bench.begins(E), Transient(*LOST))
    bench.settle()
    bench.edit(G, g, "phone", "+7(910)2222222")
    bench.sees(G)
    assert bench.due() == [("emias", "waiting")]


def test_record_goes_out_once_the_one_that_it_names_is_there(bench: Bench) -> None:
    """rule: parents-first. However we hear of it."""
    g = bench.enter(G)
    bench.sees_all("visit")
    bench.sees()
    seen = bench.portals[G].seen("policy", g)
    bench.hears(visit(bench, G, "a"))
    flights = [
        flight
        for _ in range(2)
        for flight in bench.database.do(lambda tx: claim(tx, bench.context, E, 1)).requests
    ]
    refused = Refused("MM-SYS-REFUSED", "нет", "no", said="NO", reason="", means="unknown_parent")
    outcome = Outcome(flight=flights[1], what=SendResult.REFUSED, error=refused)
    bench.database.do(lambda tx: apply_results(tx, bench.context, [outcome], lambda: 0.5))
    query = "SELECT state, reason FROM delivery WHERE kind = 'visit'"
    waits = (DeliveryState.WAITING, f"{WaitReason.PARENT}:1")
    assert bench.database.look(lambda tx: tx.execute(query).fetchall()) == [waits]
    mapping = bench.context.mappings["policy"]
    doc = mapping.write(E, mapping.read(G, seen.doc or {}).fields, None)
    bench.hears(Observation(side=E, kind="policy", ref="e", version=1, doc=doc))
    assert bench.database.look(lambda tx: tx.execute(query).fetchone())[0] == DeliveryState.DUE
