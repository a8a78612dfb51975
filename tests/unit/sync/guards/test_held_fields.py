"""Fields held because their system's shape has changed: what is noted, what stays, and what ends it."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.record import Observation, Problem, Reading, Sent
from medmost.mapping.drift.classify import Finding
from medmost.store.controls import drift
from medmost.store.controls.drift import Drifted
from medmost.store.history import events as event_log
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.sync.guards import held_releases
from medmost.sync.guards.held_fields import (
    apply_field_holds,
    mapping_signature,
    must_wait,
    omitted_values,
    record_finding,
    release_fields,
    reload_holds,
    restore_holds,
    with_held_values,
)
from medmost.sync.pairs.unit_of_work import UnitOfWork
from simulation.portals import Flavour
from unit.sync.test_exchange_rules import Bench, E, G

POLICY = (E, "policy")
LOST = Finding(what="lost", risk="breaking", field="phone", at="contacts.phone")
NEW = Finding(what="new", risk="safe", field="", at="fax")


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    one = Bench(tmp_path, Flavour())
    yield one
    one.close()


def does(bench: Bench, act: Callable[[UnitOfWork], Any]) -> Any:
    """One unit of work with every pair that there is."""

    ids = [row.pair.id for row in bench.rows()]

    def write(tx: Transaction) -> Any:
        work = UnitOfWork(tx, bench.context, "test")
        work.load(ids)
        result = act(work)
        work.commit()
        return result

    return bench.database.do(write)


def finds(bench: Bench, *found: Finding) -> None:
    for one in found:
        does(bench, lambda work, one=one: record_finding(work, POLICY, one))


def standing(bench: Bench) -> list[Drifted]:
    return bench.database.look(drift.standing)


def events(bench: Bench) -> list[tuple[str, str]]:
    found = bench.database.look(lambda tx: event_log.events_after(tx, 0))
    return [(event, code) for _, _, event, _, _, code in found if event.startswith("drift")]


def entry(bench: Bench) -> dict[str, Any]:
    """The newest entry of the journal."""
    (text,) = bench.database.look(lambda tx: journal.newest(tx, limit=1))
    return dict(json.loads(text))


def known(bench: Bench) -> dict[str, Any]:
    """What EMIAS is known to show of the policy."""
    return bench.row.pair.emias.now or {}


# ---------------------------------------------------------------- a finding
def test_a_breaking_finding_holds_its_field_and_calls_a_person_once(bench: Bench) -> None:
    finds(bench, LOST, LOST)
    assert [one.field for one in standing(bench)] == ["phone"]
    assert bench.context.watch.held == {POLICY: {"phone"}}
    assert events(bench) == [("drift", "MM-DRIFT-LOST")]
    assert entry(bench)["drift"] == "MM-DRIFT-LOST emias policy phone"


def test_a_new_field_is_noted_and_holds_nothing(bench: Bench) -> None:
    finds(bench, NEW, NEW)
    assert [(one.at, one.risk) for one in standing(bench)] == [("fax", "safe")]
    assert (bench.context.watch.held, events(bench)) == ({}, [])
    assert entry(bench)["drift"] == "MM-DRIFT-NEW emias policy fax"


def test_a_field_that_is_held_already_gets_no_second_finding(bench: Bench) -> None:
    finds(bench, LOST, Finding(what="renamed", risk="breaking", field="phone", at="phone", to="tel"))
    assert [one.what for one in standing(bench)] == ["lost"]
    finds(bench, Finding(what="new", risk="safe", field="phone", at="phone2"))
    assert [one.what for one in standing(bench)] == ["lost", "new"], "what is only to be known is noted"


def test_what_another_process_has_found_is_held_here_too(bench: Bench) -> None:
    finds(bench, LOST)
    bench.context.watch.held = {}
    finds(bench, LOST)
    assert (len(standing(bench)), bench.context.watch.held) == (1, {POLICY: {"phone"}})


def test_a_finding_whose_transaction_was_undone_is_noted_again(bench: Bench) -> None:
    """The process still holds the field, and its state knows nothing of it."""
    bench.context.watch.hold(POLICY, "phone")
    finds(bench, LOST)
    assert [one.field for one in standing(bench)] == ["phone"]


def test_the_place_of_a_field_is_that_of_the_mapping(bench: Bench) -> None:
    """And so is that of a field in the rows of a list; what no mapping names has none."""
    context = bench.context
    assert '"phone"' in mapping_signature(context, "policy", E, "phone")
    assert mapping_signature(context, "request", E, "files[].size") != mapping_signature(
        context, "request", E, "files"
    )
    assert '"fileSize"' in mapping_signature(context, "request", E, "files[].size")
    for unknown in ("", "fax", "files[].fax", "fax[].size"):
        assert mapping_signature(context, "request", E, unknown) == ""
    assert mapping_signature(context, "policy", E, "phone").endswith("{}]")
    assert mapping_signature(context, "result", E, "observations[].value").endswith("true]"), (
        "words are carried"
    )


def test_records_that_were_unreadable_for_its_sake_are_read_again(bench: Bench) -> None:
    """Those with another fault stay as they are."""
    _, e = bench.level()
    phone = known(bench)["phone"]
    bench.edit(E, e, "phone", "not a number")
    bench.sees(E)
    assert bench.row.state == "invalid"
    finds(bench, msgspec.structs.replace(LOST, field="email"))
    assert bench.row.state == "invalid"
    finds(bench, LOST)
    state = bench.row.pair.emias
    assert (bench.row.state, state.problems) == ("level", ())
    assert known(bench)["phone"] == phone


def test_a_side_without_the_record_has_nothing_to_be_read_again(bench: Bench) -> None:
    g = bench.enter(G)
    bench.edit(G, g, "phone", "not a number")
    bench.sees()
    finds(bench, LOST)
    assert (bench.row.state, bench.row.pair.emias.problems) == ("invalid", ())


# ---------------------------------------------------------------- what stays
def read(bench: Bench, *problems: str, **fields: Any) -> Reading:
    """The policy as EMIAS shows it, but for these fields."""
    found = tuple(Problem(field=name, reason="format", value_class="text") for name in problems)
    return Reading({**known(bench), **fields}, found)


def kept(bench: Bench, reading: Reading) -> Reading:
    return with_held_values(bench.context, POLICY, reading, bench.row)


def test_a_held_field_keeps_its_last_value_and_the_others_change(bench: Bench) -> None:
    bench.level()
    before = known(bench)
    bench.context.watch.hold(POLICY, "phone")
    assert kept(bench, read(bench, phone=None, email=None)).fields == {**before, "email": None}
    assert kept(bench, read(bench, "phone", "email", phone="?")) == read(bench, "email")


def test_a_held_field_that_is_shown_is_believed(bench: Bench) -> None:
    bench.level()
    bench.context.watch.hold(POLICY, "phone")
    shown = read(bench, phone="+79990000009")
    assert kept(bench, shown) is shown


def test_a_held_field_that_was_never_known_stays_unknown(bench: Bench) -> None:
    """Where the present version cannot be read, what was level counts."""
    bench.level()
    bench.context.watch.hold(POLICY, "phone")
    row, shown = bench.row, read(bench, phone=None)
    row.pair.emias.now = None
    assert with_held_values(bench.context, POLICY, shown, row).fields["phone"] == known(bench)["phone"]
    row.pair.emias.settled = None
    assert with_held_values(bench.context, POLICY, shown, row) is shown


def test_a_held_list_keeps_its_rows(bench: Bench) -> None:
    bench.level()
    bench.context.watch.hold(POLICY, "phone")
    pair = bench.row
    pair.pair.emias.now = {"phone": [{"kind": "home", "number": "1"}]}
    shown = Reading({"phone": [{"kind": "home", "number": None}]}, ())
    assert with_held_values(bench.context, POLICY, shown, pair).fields == pair.pair.emias.now
    pair.pair.emias.now = {"phone": []}
    assert with_held_values(bench.context, POLICY, Reading({"phone": None}, ()), pair).fields == {"phone": []}


def test_one_record_keeps_a_field_of_which_nobody_knows_yet(bench: Bench) -> None:
    """Unless it has come back without it, or we have emptied it. A value that does not fit is no doubt."""
    _, e = bench.level()
    bench.context.watch.doubts = {(*POLICY, "phone"): {e}}
    before, emptied, row = known(bench), read(bench, phone=None), bench.row
    assert kept(bench, emptied).fields == before
    changed = read(bench, phone="+79990000009")
    assert kept(bench, changed) is changed
    wrong = read(bench, "phone", phone=None)
    assert kept(bench, wrong) is wrong
    row.pair.emias.sent = Sent(
        op="put", fields={"phone": None}, source={}, doc={}, expected=1, ref=e, key="", origin=None
    )
    assert with_held_values(bench.context, POLICY, emptied, row) is emptied
    row.pair.emias.sent, row.pair.emias.unshown = None, ("phone",)
    assert with_held_values(bench.context, POLICY, emptied, row) is emptied


def test_a_record_is_found_by_what_was_held_back(bench: Bench) -> None:
    """A policy that shows its number under a new name is still the policy of that number."""
    _, e = bench.level()
    row, observation = bench.row, bench.portals[E].seen("policy", e)
    doc = {name: value for name, value in (observation.doc or {}).items() if name != "policyNumber"}
    bench.context.watch.hold(POLICY, "policy_number")
    seen = bench.context.map_observation(msgspec.structs.replace(observation, doc=doc))
    assert (seen.key_index, seen.patient_index) == (None, None)
    apply_field_holds(bench.context, seen, row)
    assert (seen.key_index, seen.patient_index) == (row.key_index, row.patient_index)
    assert seen.reading == Reading(known(bench), ())


def test_a_record_whose_patient_cannot_be_read_is_still_theirs(bench: Bench) -> None:
    _, e = bench.level()
    bench.context.watch.hold(POLICY, "phone")
    observation = bench.portals[E].seen("policy", e)
    doc = {**(observation.doc or {}), "policyNumber": "12", "phone": None}
    seen = bench.context.map_observation(msgspec.structs.replace(observation, doc=doc))
    apply_field_holds(bench.context, seen, bench.row)
    assert seen.patient_index == bench.row.patient_index


def test_another_patient_is_seen_though_a_field_is_held(bench: Bench) -> None:
    _, e = bench.level()
    bench.context.watch.hold(POLICY, "phone")
    observation = bench.portals[E].seen("policy", e)
    doc = {**(observation.doc or {}), "policyNumber": "7756410834100001", "phone": None}
    seen = bench.context.map_observation(msgspec.structs.replace(observation, doc=doc))
    shown = seen.patient_index
    apply_field_holds(bench.context, seen, bench.row)
    assert seen.patient_index == shown != bench.row.patient_index


def test_a_deleted_record_has_nothing_to_hold_back(bench: Bench) -> None:
    _, e = bench.level()
    bench.context.watch.hold(POLICY, "phone")
    gone = bench.context.map_observation(Observation(side=E, kind="policy", ref=e, version=9, doc=None))
    apply_field_holds(bench.context, gone, bench.row)
    assert gone.reading is None


# ---------------------------------------------------------------- what is sent meanwhile
def test_a_write_has_the_values_that_a_side_shows_no_more(bench: Bench) -> None:
    """Not those that it shows under a new name: they stand in its own document."""
    _, e = bench.level()

    def sent() -> dict[str, Any]:
        return dict(does(bench, lambda work: omitted_values(work, next(iter(work.rows.values())), E)))

    shown = known(bench)
    assert sent() == {}
    bench.context.watch.doubts = {(*POLICY, "email"): {e}}
    assert sent() == {"email": shown["email"]}
    finds(bench, LOST, msgspec.structs.replace(LOST, what="renamed", field="email", to="mail"))
    assert sent() == {"phone": shown["phone"]}
    bench.database.do(lambda tx: tx.execute("UPDATE drift SET field = 'patronymic' WHERE what = 'lost'"))
    assert sent() == ({} if shown["patronymic"] is None else {"patronymic": shown["patronymic"]})


def test_of_a_record_that_cannot_be_read_no_value_is_known(bench: Bench) -> None:
    bench.enter(G)
    bench.sees()
    finds(bench, LOST)
    assert does(bench, lambda work: omitted_values(work, work.rows[1], E)) == {}


@pytest.mark.parametrize(
    ("field", "op", "waits"),
    [
        (None, "create", False),
        ("phone", "put", False),
        ("phone", "create", True),
        ("policy_number", "put", True),
    ],
)
def test_only_a_write_that_would_be_incomplete_waits(
    bench: Bench, field: str | None, op: str, waits: bool
) -> None:
    if field is not None:
        bench.context.watch.hold((E, "visit"), field)
    assert must_wait(bench.context, "visit", E, op) is waits
    assert not must_wait(bench.context, "visit", G, op)


# ---------------------------------------------------------------- the end
@pytest.fixture
def begun(monkeypatch: pytest.MonkeyPatch) -> list[tuple[Any, ...]]:
    """Each field that is carried again, and since when its records are merged again."""
    calls: list[tuple[Any, ...]] = []
    monkeypatch.setattr(held_releases, "start_release", lambda _, *call: calls.append(call))
    return calls


def releases(bench: Bench) -> None:
    does(bench, lambda work: release_fields(work, drift.standing(work.tx), "ivanov"))


def test_the_end_of_a_hold_is_told_and_its_records_are_merged_again(
    bench: Bench, begun: list[tuple[Any, ...]]
) -> None:
    finds(bench, LOST, NEW)
    bench.context.watch.back[*POLICY, "phone"] = {"ref"}
    found_at = bench.clock.at
    bench.clock.at += 60.0
    releases(bench)
    assert entry(bench)["drift-ended"] == "emias policy phone ivanov, emias policy fax ivanov"
    assert (standing(bench), bench.context.watch.held, bench.context.watch.back) == ([], {}, {})
    assert events(bench) == [("drift", "MM-DRIFT-LOST"), ("drift-ok", "MM-DRIFT-LOST")]
    assert begun == [(E, "policy", "phone", found_at - drift.UNNOTICED)]


def test_a_hold_that_ends_within_its_page_calls_nobody(bench: Bench, begun: list[tuple[Any, ...]]) -> None:
    """A single odd record among right ones."""

    def act(work: UnitOfWork) -> None:
        record_finding(work, POLICY, LOST)
        release_fields(work, drift.standing(work.tx), "back")

    does(bench, act)
    assert events(bench) == []
    assert begun == [(E, "policy", "phone", bench.clock.at)]


# ---------------------------------------------------------------- other processes, and a start
def note(bench: Bench, field: str, *, kind: str = "policy", risk: str = "breaking", place: str = "") -> None:
    """A finding of another process, or of one that has ended."""
    one = Drifted(
        id=0, system="emias", kind=kind, field=field, at=field, what="lost", risk=risk, moved_to="",
        formats="",
        place=place or mapping_signature(bench.context, "policy", E, field), found_at=bench.clock.at,
    )  # fmt: skip
    bench.database.do(lambda tx: drift.find(tx, one))


@pytest.mark.parametrize("learn", [reload_holds, restore_holds])
def test_holds_are_learned_from_the_state(bench: Bench, learn: Callable[..., None]) -> None:
    for field in ("phone", "email"):
        note(bench, field)
    note(bench, "last_name", risk="safe")
    if learn is reload_holds:
        note(bench, "phone", kind="unknown")
        bench.context.watch.hold(POLICY, "sex")  # somebody has let it go meanwhile
        bench.database.do(lambda tx: reload_holds(tx, bench.context))
    else:
        does(bench, restore_holds)
    assert bench.context.watch.held == {POLICY: {"phone", "email"}}


def test_a_changed_mapping_ends_a_hold_at_the_start(bench: Bench) -> None:
    """Also that of a kind which is no longer carried; a record that had kept the field is read again."""
    _, e = bench.level()
    note(bench, "phone", place="another place")
    note(bench, "email", risk="safe", place="another place")
    note(bench, "phone", kind="unknown")
    note(bench, "last_name")
    doc = {name: value for name, value in bench.shown(E).items() if name != "phone"}
    bench.context.watch.doubts = {(*POLICY, "phone"): {e}, (*POLICY, "email"): {e}}

    def start(tx: Transaction) -> None:
        work = UnitOfWork(tx, bench.context, "start")
        work.load([1])
        work.rows[1].pair.emias.doc = doc
        restore_holds(work)

    bench.database.do(start)
    assert ([one.field for one in standing(bench)], bench.context.watch.held) == (
        ["last_name"],
        {POLICY: {"last_name"}},
    )
    assert events(bench) == [("drift-ok", "MM-DRIFT-LOST")] * 2
    assert (bench.row.pair.emias.now, bench.context.watch.doubts) == (None, {(*POLICY, "email"): {e}})


def test_a_start_without_news_writes_nothing(bench: Bench) -> None:
    note(bench, "phone")

    def entries(tx: Transaction) -> int:
        return int(tx.execute("SELECT COUNT(*) FROM journal").fetchone()[0])

    def start(tx: Transaction) -> tuple[int, int]:
        before = entries(tx)
        restore_holds(UnitOfWork(tx, bench.context, "start"))
        return before, entries(tx)

    before, after = bench.database.do(start)
    assert before == after
