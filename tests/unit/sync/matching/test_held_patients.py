"""Records quarantined for a wrong patient: reported once, and released only by a correct version."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.domain.states import Hold, PairState, Presence
from medmost.store import settings
from medmost.store.history import events
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.matching.patient import quarantine, quarantine_observed, quarantine_ref
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.rereads.quarantine import (
    refs_of,
    release_corrected,
)
from medmost.sync.waits.slot_waits import wait_for_slot
from medmost.upgrades import held_pairs
from support.engine.bench import NUMBER, Bench
from support.stepped.systems import Behavior


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    item = Bench(tmp_path, Behavior())
    yield item
    item.close()


def hold(bench: Bench, pair: int) -> None:
    def write(tx: Transaction) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([pair])
        quarantine(work, work.rows[pair], Side.EMIAS)
        work.save()

    for _ in range(2):
        bench.database.write_sync(write)


def visit(bench: Bench) -> PairRow:
    """Create a Gosuslugi visit that is missing from EMIAS."""
    bench.systems[Side.GOSUSLUGI].put(
        "visit", bench.users.document("visit", Side.GOSUSLUGI, bench.users.new_fields("visit", NUMBER))
    )
    bench.finish(bench.poll(Side.GOSUSLUGI, "visit"))
    return bench.row


def read_record(bench: Bench, row: PairRow, side: Side = Side.GOSUSLUGI) -> MappedObservation:
    return bench.context.map_observation(
        bench.systems[side].observation(row.pair.kind, str(row.pair.side(side).ref))
    )


def test_incident_is_reported_once(bench: Bench) -> None:
    hold(bench, visit(bench).pair.id)
    event_names = [row[2] for row in bench.database.read_sync(lambda tx: events.events_after(tx, 0))]
    assert event_names.count("quarantined") == 1


def observe_mismatch(bench: Bench, record: MappedObservation) -> bool:
    def write(tx: Transaction) -> bool:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([pair])
        changed = quarantine_observed(work, work.rows[pair], record)
        work.save()
        return changed

    pair = bench.row.pair.id
    return bench.database.write_sync(write)


def test_repeated_mismatch_of_a_visit_changes_nothing(bench: Bench) -> None:
    record = read_record(bench, visit(bench))
    newer = replace(record, observation=replace(record.observation, version=9))
    assert [observe_mismatch(bench, newer) for _ in range(2)] == [True, False]
    assert bench.row.pair.gosuslugi.overwritten_at_ms is None


def test_mismatch_of_a_policy_is_recorded_once_for_each_system(bench: Bench) -> None:
    bench.synced_policy()
    records = [
        read_record(bench, bench.row, side)
        for side in (Side.GOSUSLUGI, Side.GOSUSLUGI, Side.EMIAS, Side.EMIAS)
    ]
    assert [observe_mismatch(bench, record) for record in records] == [True, False, True, False]


def test_webhook_for_unknown_or_closed_record_quarantines_nothing(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    assert not bench.database.write_sync(
        lambda tx: quarantine_ref(tx, bench.context, "policy", Side.GOSUSLUGI, "unknown")
    )
    bench.database.write_sync(lambda tx: tx.execute("UPDATE pair SET state = 'closed'"))
    assert not bench.database.write_sync(
        lambda tx: quarantine_ref(tx, bench.context, "policy", Side.GOSUSLUGI, g)
    )


def test_mix_up_in_webhook_quarantines_record(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    assert bench.database.write_sync(
        lambda tx: quarantine_ref(tx, bench.context, "policy", Side.GOSUSLUGI, g)
    )
    assert bench.row.state == PairState.QUARANTINED


# ---------------------------------------------------------------- one-time read after an upgrade
def test_upgrade_queues_the_quarantined_records_in_batches(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(held_pairs, "BATCH_SIZE", 1)
    bench.synced_policy()
    bench.enter(Side.GOSUSLUGI, "7756410834100001")
    bench.synchronize(3)
    first, second = (row.pair.id for row in bench.rows())
    for pair in (first, second):
        hold(bench, pair)

    def run_batch(after: int) -> tuple[int | None, int]:
        position = bench.database.write_sync(
            lambda tx: held_pairs.reread_quarantined(tx, bench.context, after)
        )
        query = "SELECT COUNT(*) FROM pending_read"
        return position, bench.database.read_sync(lambda tx: tx.execute(query).fetchone()[0])

    assert [run_batch(after) for after in (0, first, second)] == [(first, 2), (second, 4), (None, 4)]
    for side in Side:  # release 0.11.0 has finished the pass
        bench.database.write_sync(partial(settings.set_setting, name=f"quarantine_read.{side}", value="done"))
    assert run_batch(0) == (None, 4)


@pytest.mark.parametrize(
    ("presence", "held", "expected_hold"),
    [("gone", True, None), ("here", True, Hold.QUARANTINED), ("gone", False, Hold.SURPLUS)],
)
def test_quarantine_ends_when_record_is_deleted(
    bench: Bench, presence: str, held: bool, expected_hold: Hold | None
) -> None:
    """This includes a record that was deleted while an earlier release had quarantined it."""
    bench.synced_policy()
    hold(bench, 1)

    def change(tx: Transaction) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([1])
        work.rows[1].pair.emias.presence = Presence(presence)
        work.rows[1].pair.holds = {Hold.QUARANTINED if held else Hold.SURPLUS}
        work.dirty.add(1)
        work.save()
        held_pairs.reread_quarantined(tx, bench.context, 0)

    bench.database.write_sync(change)
    assert bench.row.pair.hold == expected_hold
    assert refs(bench) == ({Side.GOSUSLUGI, Side.EMIAS} if presence == "here" else {Side.GOSUSLUGI})


def refs(bench: Bench) -> set[Side]:
    """Return the sides on which the pair has a record to read."""
    return {side for side, _, _ in bench.database.read_sync(lambda tx: refs_of(tx, bench.context, [1]))}


@pytest.mark.parametrize("remote_state", ["right", "unreadable", "nothing"])
def test_quarantined_visit_is_released_once_patient_matches(bench: Bench, remote_state: str) -> None:
    row = visit(bench)
    hold(bench, row.pair.id)
    mapped = [read_record(bench, row)] if remote_state != "nothing" else []
    for item in mapped if remote_state == "unreadable" else ():
        item.patient_index = None
    released = bench.database.write_sync(
        lambda tx: release_corrected(tx, bench.context, [row.pair.id], mapped, "way")
    )
    assert (released, bench.row.pair.hold) == (
        (1, None) if remote_state == "right" else (0, Hold.QUARANTINED)
    )


def test_read_does_not_end_other_holds(bench: Bench) -> None:
    row = visit(bench)

    def change(tx: Transaction) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([row.pair.id])
        work.rows[row.pair.id].pair.holds = {Hold.SURPLUS}
        work.dirty.add(row.pair.id)
        work.save()
        release_corrected(tx, bench.context, [row.pair.id], [mapped], "way")

    mapped = read_record(bench, row)
    bench.database.write_sync(change)
    assert bench.row.pair.hold == Hold.SURPLUS


def test_only_operator_releases_quarantined_policy(bench: Bench) -> None:
    bench.synced_policy()
    row = bench.row
    hold(bench, row.pair.id)
    mapped = [read_record(bench, row, side) for side in (Side.GOSUSLUGI, Side.EMIAS)]
    assert (
        bench.database.write_sync(
            lambda tx: release_corrected(tx, bench.context, [row.pair.id], mapped, "way")
        )
        == 0
    )
    assert bench.row.state == PairState.QUARANTINED


def test_record_without_time_slot_does_not_wait_for_one(bench: Bench) -> None:
    """A policy has no time slot, and the slot of an unlinked visit is unknown."""
    bench.enter(Side.GOSUSLUGI)
    bench.poll_policies(Side.GOSUSLUGI)

    def wait(tx: Transaction) -> None:
        work = UnitOfWork(tx, bench.context, "test")
        work.load([1])
        wait_for_slot(work, work.rows[1], Side.EMIAS)
        work.rows[1].pair.gosuslugi.current = None
        wait_for_slot(work, work.rows[1], Side.EMIAS)
        work.save()

    bench.database.write_sync(wait)
    query = "SELECT COUNT(*) FROM former_key WHERE kind LIKE '% for %'"
    assert bench.database.read_sync(lambda tx: tx.execute(query).fetchone()) == (0,)


def test_late_version_does_not_hide_that_a_newer_one_describes_another_person(bench: Bench) -> None:
    g, _ = bench.synced_policy()
    first = bench.systems[Side.GOSUSLUGI].observation("policy", g)
    other_person = {"Фамилия": "Орлов", "Имя": "Пётр", "Дата рождения": "01.01.1950"}
    bench.receive(replace(first, version=3, doc=(first.doc or {}) | other_person))
    bench.receive(replace(first, version=2))
    assert (bench.row.pair.gosuslugi.version, bench.row.pair.gosuslugi.unstored_version) == (2, 3)
