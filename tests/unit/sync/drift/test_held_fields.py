"""Fields that are held after schema drift: recording a finding, retaining values and ending the hold."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from medmost.domain.merge import PlannedWrite
from medmost.domain.pair import Pair
from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.record import Observation, Problem, Reading, Sent, Side
from medmost.domain.states import Missing
from medmost.mapping.drift.classify import SchemaChange
from medmost.store.controls import drift
from medmost.store.controls.drift import DriftRow
from medmost.store.history import events as event_log
from medmost.store.history import journal
from medmost.store.records.indexes import missing_values
from medmost.store.records.indexes.missing_values import MissingValue
from medmost.store.transaction import Transaction
from medmost.sync.drift import held_releases
from medmost.sync.drift.held_fields import (
    apply_field_holds,
    mapping_signature,
    must_wait,
    omitted_values,
    record_finding,
    release_fields,
    reload_holds,
    restore_holds,
)
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.retained_values import retain
from medmost.sync.pairs.schema_profiles import Evidence
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.engine.bench import Bench
from support.stepped.systems import Behavior

POLICY = (Side.EMIAS, "policy")
LOST = SchemaChange(what="lost", risk="breaking", field="phone", at="contacts.phone")
LOST_NAME = SchemaChange(what="lost", risk="breaking", field="last_name", at="lastName")
NEW = SchemaChange(what="new", risk="safe", field="", at="fax")


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    item = Bench(tmp_path, Behavior())
    yield item
    item.close()


def in_unit_of_work(bench: Bench, action: Callable[[UnitOfWork], Any]) -> Any:
    """Run `action` in a unit of work with all pairs loaded."""

    ids = [row.pair.id for row in bench.rows()]

    def write(tx: Transaction) -> Any:
        work = UnitOfWork(tx, bench.context, "test")
        work.load(ids)
        result = action(work)
        work.save()
        return result

    return bench.database.write_sync(write)


def record_findings(bench: Bench, *found: SchemaChange) -> None:
    for item in found:
        in_unit_of_work(bench, lambda work, item=item: record_finding(work, POLICY, item))


def open_findings(bench: Bench) -> list[DriftRow]:
    return bench.database.read_sync(drift.active)


def events(bench: Bench) -> list[tuple[str, str]]:
    found = bench.database.read_sync(lambda tx: event_log.events_after(tx, 0))
    return [(event, code) for _, _, event, _, _, code in found if event.startswith("drift")]


def entry(bench: Bench) -> dict[str, Any]:
    """Return the newest journal entry."""
    (text,) = bench.database.read_sync(lambda tx: journal.newest(tx, limit=1))
    return dict(json.loads(text))


def stored_fields(bench: Bench) -> dict[str, Any]:
    """Return the stored EMIAS fields of the policy."""
    return bench.row.pair.emias.current or {}


# ---------------------------------------------------------------- findings
def test_breaking_finding_holds_field_and_alerts_once(bench: Bench) -> None:
    record_findings(bench, LOST, LOST)
    assert [item.field for item in open_findings(bench)] == ["phone"]
    assert bench.context.schema_watch.held == {POLICY: {"phone"}}
    assert events(bench) == [("drift", "MM-DRIFT-LOST")]
    assert entry(bench)["drift"] == "MM-DRIFT-LOST emias policy phone"


def test_new_field_is_recorded_without_hold(bench: Bench) -> None:
    record_findings(bench, NEW, NEW)
    assert [(item.at, item.risk) for item in open_findings(bench)] == [("fax", "safe")]
    assert (bench.context.schema_watch.held, events(bench)) == ({}, [])
    assert entry(bench)["drift"] == "MM-DRIFT-NEW emias policy fax"


def test_held_field_gets_no_second_finding(bench: Bench) -> None:
    record_findings(
        bench, LOST, SchemaChange(what="renamed", risk="breaking", field="phone", at="phone", to="tel")
    )
    assert [item.what for item in open_findings(bench)] == ["lost"]
    record_findings(bench, SchemaChange(what="new", risk="safe", field="phone", at="phone2"))
    assert [item.what for item in open_findings(bench)] == ["lost", "new"], "safe findings are still recorded"


def test_finding_of_another_process_holds_field_locally(bench: Bench) -> None:
    record_findings(bench, LOST)
    bench.context.schema_watch.held = {}
    record_findings(bench, LOST)
    assert (len(open_findings(bench)), bench.context.schema_watch.held) == (1, {POLICY: {"phone"}})


def test_rolled_back_finding_is_recorded_again(bench: Bench) -> None:
    """The process still holds the field, but the database has no finding."""
    bench.context.schema_watch.hold(POLICY, "phone")
    record_findings(bench, LOST)
    assert [item.field for item in open_findings(bench)] == ["phone"]


def test_mapping_signature_identifies_field_path(bench: Bench) -> None:
    """Fields in list rows have a signature too. Unmapped fields have none."""
    context = bench.context
    assert '"phone"' in mapping_signature(context, "policy", Side.EMIAS, "phone")
    assert mapping_signature(context, "request", Side.EMIAS, "files[].size") != mapping_signature(
        context, "request", Side.EMIAS, "files"
    )
    assert '"fileSize"' in mapping_signature(context, "request", Side.EMIAS, "files[].size")
    for unknown in ("", "fax", "files[].fax", "fax[].size"):
        assert mapping_signature(context, "request", Side.EMIAS, unknown) == ""
    assert mapping_signature(context, "policy", Side.EMIAS, "phone").endswith("{}]")
    assert mapping_signature(context, "result", Side.EMIAS, "observations[].value").endswith("true]"), (
        "text values are propagated"
    )


def test_records_invalidated_by_held_field_are_mapped_again(bench: Bench) -> None:
    """Records with a different problem stay invalid."""
    _, e = bench.synced_policy()
    last_name = stored_fields(bench)["last_name"]
    bench.edit(Side.EMIAS, e, "name", "И***")
    bench.poll_policies(Side.EMIAS)
    assert bench.row.state == "invalid"
    record_findings(bench, msgspec.structs.replace(LOST, field="email"))
    assert bench.row.state == "invalid"
    record_findings(bench, LOST_NAME)
    state = bench.row.pair.emias
    assert (bench.row.state, state.problems) == ("level", ())
    assert stored_fields(bench)["last_name"] == last_name


def test_invalid_record_that_must_be_read_again_is_not_mapped(bench: Bench) -> None:
    _, e = bench.synced_policy()
    bench.edit(Side.EMIAS, e, "name", "И***")
    bench.poll_policies(Side.EMIAS)

    def discard_document(work: UnitOfWork) -> None:
        work.rows[1].pair.emias.doc = None
        replan(work, work.rows[1])

    in_unit_of_work(bench, discard_document)
    record_findings(bench, LOST_NAME)
    assert (bench.row.state, bench.row.pair.emias.doc) == ("invalid", None)


def test_side_without_record_is_not_mapped_again(bench: Bench) -> None:
    g = bench.enter(Side.GOSUSLUGI)
    bench.edit(Side.GOSUSLUGI, g, "name", "И***")
    bench.poll_policies()
    record_findings(bench, LOST_NAME)
    assert (bench.row.state, bench.row.pair.emias.problems) == ("invalid", ())


# ---------------------------------------------------------------- retained values
def read(bench: Bench, *problems: str, **fields: Any) -> Reading:
    """Return the EMIAS reading of the policy, with the given problems and field overrides."""
    found = tuple(Problem(field=name, reason="format", value_class="text") for name in problems)
    return Reading({**stored_fields(bench), **fields}, found)


def retain_value(bench: Bench, field: str) -> None:
    def note(work: UnitOfWork) -> None:
        (row,) = work.open_pairs([1])
        retain(
            work, row.pair, FieldKey(*POLICY, field), MissingValue(1, field, Missing.AWAITS_SAMPLE.value, 0)
        )
        work.dirty.add(1)

    in_unit_of_work(bench, note)


def apply_holds(bench: Bench, reading: Reading) -> Reading:
    return bench.context.schema_watch.with_held_values(POLICY, reading, bench.row)


def test_held_field_retains_value_while_others_change(bench: Bench) -> None:
    bench.synced_policy()
    before = stored_fields(bench)
    bench.context.schema_watch.hold(POLICY, "phone")
    assert apply_holds(bench, read(bench, phone=None, email=None)).fields == {**before, "email": None}
    assert apply_holds(bench, read(bench, "phone", "email", phone="?")) == read(bench, "email")


def test_returned_value_of_held_field_is_accepted(bench: Bench) -> None:
    bench.synced_policy()
    bench.context.schema_watch.hold(POLICY, "phone")
    remote = read(bench, phone="+79990000009")
    assert apply_holds(bench, remote) is remote


def test_held_field_without_known_value_stays_unknown(bench: Bench) -> None:
    """If the current version is unreadable, the baseline is used."""
    bench.synced_policy()
    bench.context.schema_watch.hold(POLICY, "phone")
    row = bench.row
    remote = read(bench, phone=None)
    row.pair.emias.current = None
    assert (
        bench.context.schema_watch.with_held_values(POLICY, remote, row).fields["phone"]
        == stored_fields(bench)["phone"]
    )
    row.pair.emias.baseline = None
    assert bench.context.schema_watch.with_held_values(POLICY, remote, row) is remote


def test_held_list_retains_its_rows(bench: Bench) -> None:
    bench.synced_policy()
    bench.context.schema_watch.hold(POLICY, "phone")
    pair = bench.row
    pair.pair.emias.current = {"phone": [{"kind": "home", "number": "1"}]}
    remote = Reading({"phone": [{"kind": "home", "number": None}]}, ())
    assert bench.context.schema_watch.with_held_values(POLICY, remote, pair).fields == pair.pair.emias.current
    pair.pair.emias.current = {"phone": []}
    assert bench.context.schema_watch.with_held_values(POLICY, Reading({"phone": None}, ()), pair).fields == {
        "phone": []
    }


def test_suspect_field_is_retained_for_one_record(bench: Bench) -> None:
    """The value is not retained if it is invalid, a reread omitted it again, or medmost cleared it."""
    _, e = bench.synced_policy()
    retain_value(bench, "phone")
    before = stored_fields(bench)
    emptied = read(bench, phone=None)
    row = bench.row
    assert apply_holds(bench, emptied).fields == before
    changed = read(bench, phone="+79990000009")
    assert apply_holds(bench, changed) is changed
    invalid = read(bench, "phone", phone=None)
    assert apply_holds(bench, invalid) is invalid
    row.pair.emias.sent = Sent(
        op="put", fields={"phone": None}, source={}, doc={}, expected=1, ref=e, key="", origin=None
    )
    assert bench.context.schema_watch.with_held_values(POLICY, emptied, row) is emptied
    row.pair.emias.sent = None
    row.pair.emias.omitted_fields = ("phone",)
    assert bench.context.schema_watch.with_held_values(POLICY, emptied, row) is emptied


def test_record_is_indexed_by_held_value(bench: Bench) -> None:
    """A policy whose number field was renamed is still found by that number."""
    _, e = bench.synced_policy()
    row = bench.row
    observation = bench.systems[Side.EMIAS].observation("policy", e)
    doc = {name: value for name, value in (observation.doc or {}).items() if name != "policyNumber"}
    bench.context.schema_watch.hold(POLICY, "policy_number")
    mapped = bench.context.map_observation(msgspec.structs.replace(observation, doc=doc))
    assert (mapped.key_index, mapped.patient_index) == (None, None)
    apply_field_holds(bench.context, mapped, row)
    assert (mapped.key_index, mapped.patient_index) == (row.key_index, row.patient_index)
    assert mapped.reading == Reading(stored_fields(bench), ())


def test_record_with_invalid_patient_retains_patient_index(bench: Bench) -> None:
    _, e = bench.synced_policy()
    bench.context.schema_watch.hold(POLICY, "phone")
    observation = bench.systems[Side.EMIAS].observation("policy", e)
    doc = {**(observation.doc or {}), "policyNumber": "12", "phone": None}
    mapped = bench.context.map_observation(msgspec.structs.replace(observation, doc=doc))
    apply_field_holds(bench.context, mapped, bench.row)
    assert mapped.patient_index == bench.row.patient_index


def test_other_patient_is_detected_during_hold(bench: Bench) -> None:
    _, e = bench.synced_policy()
    bench.context.schema_watch.hold(POLICY, "phone")
    observation = bench.systems[Side.EMIAS].observation("policy", e)
    doc = {**(observation.doc or {}), "policyNumber": "7756410834100001", "phone": None}
    mapped = bench.context.map_observation(msgspec.structs.replace(observation, doc=doc))
    remote = mapped.patient_index
    apply_field_holds(bench.context, mapped, bench.row)
    assert mapped.patient_index == remote != bench.row.patient_index


def test_deleted_record_has_no_held_values(bench: Bench) -> None:
    _, e = bench.synced_policy()
    bench.context.schema_watch.hold(POLICY, "phone")
    gone = bench.context.map_observation(
        Observation(side=Side.EMIAS, kind="policy", ref=e, version=9, doc=None)
    )
    apply_field_holds(bench.context, gone, bench.row)
    assert gone.reading is None


# ---------------------------------------------------------------- writes during a hold
def test_write_includes_values_omitted_by_system(bench: Bench) -> None:
    """Renamed fields are excluded because they are already in the system's own document."""
    bench.synced_policy()

    def sent() -> dict[str, Any]:
        return dict(
            in_unit_of_work(
                bench, lambda work: omitted_values(work, next(iter(work.rows.values())), Side.EMIAS)
            )
        )

    remote = stored_fields(bench)
    assert sent() == {}
    retain_value(bench, "email")
    assert sent() == {"email": remote["email"]}
    record_findings(bench, LOST, msgspec.structs.replace(LOST, what="renamed", field="email", to="mail"))
    assert sent() == {"phone": remote["phone"]}
    bench.database.write_sync(
        lambda tx: tx.execute("UPDATE drift SET field = 'patronymic' WHERE what = 'lost'")
    )
    assert sent() == ({} if remote["patronymic"] is None else {"patronymic": remote["patronymic"]})


def test_unread_record_has_no_omitted_values(bench: Bench) -> None:
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies()
    record_findings(bench, LOST)
    assert in_unit_of_work(bench, lambda work: omitted_values(work, work.rows[1], Side.EMIAS)) == {}


@pytest.mark.parametrize(
    ("field", "op", "waits"),
    [
        (None, "create", False),
        ("comment", "put", False),
        ("comment", "create", True),
        ("room", "create", False),
        ("starts_at", "create", True),
        ("policy_number", "put", True),
    ],
)
def test_only_incomplete_writes_wait(bench: Bench, field: str | None, op: str, waits: bool) -> None:
    if field is not None:
        bench.context.schema_watch.hold((Side.EMIAS, "visit"), field)
    write = PlannedWrite(op, {"comment": "натощак", "room": None})
    work = SimpleNamespace(context=bench.context)
    pair = Pair(id=1, kind="visit")
    assert must_wait(work, pair, Side.EMIAS, write) is waits
    assert not must_wait(work, pair, Side.GOSUSLUGI, write)


# ---------------------------------------------------------------- ending a hold
@pytest.fixture
def started_runs(monkeypatch: pytest.MonkeyPatch) -> list[tuple[Any, ...]]:
    """Record each released field and the time from which its records are merged again."""
    calls: list[tuple[Any, ...]] = []
    monkeypatch.setattr(held_releases, "start_release", lambda _, *call: calls.append(call))
    return calls


def release_all(bench: Bench) -> None:
    in_unit_of_work(bench, lambda work: release_fields(work, drift.active(work.tx), "ivanov"))


def test_release_is_reported_and_records_are_merged_again(
    bench: Bench, started_runs: list[tuple[Any, ...]]
) -> None:
    record_findings(bench, LOST, NEW)
    bench.context.schema_watch.evidence[FieldKey(*POLICY, "phone")].extend(Evidence.RETURNED, {"ref": ""})
    found_at = bench.clock.at
    bench.clock.at += 60.0
    release_all(bench)
    assert entry(bench)["drift-ended"] == "emias policy phone ivanov, emias policy fax ivanov"
    assert (
        open_findings(bench),
        bench.context.schema_watch.held,
        bench.context.schema_watch.evidence,
    ) == ([], {}, {})
    assert events(bench) == [("drift", "MM-DRIFT-LOST"), ("drift-ok", "MM-DRIFT-LOST")]
    assert started_runs == [(Side.EMIAS, "policy", "phone", found_at - drift.DETECTION_DELAY_SECONDS)]


def test_hold_released_within_its_page_raises_no_alert(
    bench: Bench, started_runs: list[tuple[Any, ...]]
) -> None:
    """This is the case of a single anomalous record among valid ones."""

    def action(work: UnitOfWork) -> None:
        record_finding(work, POLICY, LOST)
        release_fields(work, drift.active(work.tx), "back")

    in_unit_of_work(bench, action)
    assert events(bench) == []
    assert started_runs == [(Side.EMIAS, "policy", "phone", bench.clock.at)]


# ---------------------------------------------------------------- other processes and startup
def store_finding(
    bench: Bench, field: str, *, kind: str = "policy", risk: str = "breaking", place: str = ""
) -> None:
    """Store a finding as if another process, or an earlier run, had recorded it."""
    item = DriftRow(
        id=0,
        system="emias",
        kind=kind,
        field=field,
        at=field,
        what="lost",
        risk=risk,
        moved_to="",
        formats="",
        place=place or mapping_signature(bench.context, "policy", Side.EMIAS, field),
        found_at=bench.clock.at,
    )
    bench.database.write_sync(lambda tx: drift.find(tx, item))


@pytest.mark.parametrize("learn", [reload_holds, restore_holds])
def test_holds_are_loaded_from_database(bench: Bench, learn: Callable[..., None]) -> None:
    for field in ("phone", "email"):
        store_finding(bench, field)
    store_finding(bench, "last_name", risk="safe")
    if learn is reload_holds:
        store_finding(bench, "phone", kind="unknown")
        bench.context.schema_watch.hold(POLICY, "sex")  # released elsewhere in the meantime
        bench.database.write_sync(lambda tx: reload_holds(tx, bench.context))
    else:
        in_unit_of_work(bench, restore_holds)
    assert bench.context.schema_watch.held == {POLICY: {"phone", "email"}}


def test_changed_mapping_ends_hold_at_startup(bench: Bench) -> None:
    """Holds of kinds that are no longer synchronized end too. A record with a held value is read again."""
    bench.synced_policy()
    store_finding(bench, "phone", place="another place")
    store_finding(bench, "email", risk="safe", place="another place")
    store_finding(bench, "phone", kind="unknown")
    store_finding(bench, "last_name")
    retain_value(bench, "phone")
    retain_value(bench, "email")
    bench.database.write_sync(lambda tx: restore_holds(UnitOfWork(tx, bench.context, "start")))
    assert ([item.field for item in open_findings(bench)], bench.context.schema_watch.held) == (
        ["last_name"],
        {POLICY: {"last_name"}},
    )
    assert events(bench) == [("drift-ok", "MM-DRIFT-LOST")] * 2
    to_read = bench.database.write_sync(lambda tx: missing_values.fields(tx, Side.EMIAS, [Missing.CLEARED]))
    assert [key.field for key in to_read] == ["phone"]


def test_startup_without_changes_writes_nothing(bench: Bench) -> None:
    store_finding(bench, "phone")

    def entries(tx: Transaction) -> int:
        return int(tx.execute("SELECT COUNT(*) FROM journal").fetchone()[0])

    def start(tx: Transaction) -> tuple[int, int]:
        before = entries(tx)
        restore_holds(UnitOfWork(tx, bench.context, "start"))
        return before, entries(tx)

    before, after = bench.database.write_sync(start)
    assert before == after
