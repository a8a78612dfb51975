"""Tests for storing runs: queueing, scheduling, progress tracking and retention."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from medmost.config.settings import AuditSettings
from medmost.features.reconciliation.audit.schedule import count_result, schedule_audit
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.progress import report_stall
from medmost.store.history import events, journal, streaks
from support.memory.database import empty_database

HOUR = 3600.0
THREE_AM = datetime(2026, 11, 23, 3, tzinfo=ZoneInfo("Europe/Moscow")).timestamp()


@pytest.fixture
def tx() -> Iterator[sqlite3.Connection]:
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
        connection.deserialize(empty_database())
        yield connection


def test_runs_are_taken_in_request_order(tx: sqlite3.Connection) -> None:
    first = runs.enqueue(tx, "audit", "anna", {"kind": "policy"}, 10.0)
    runs.enqueue(tx, "audit", "boris", {}, 11.0)
    run = runs.claim(tx, "audit", 12.0)
    assert run is not None
    assert (run.id, run.actor, run.wish, run.state) == (first, "anna", {"kind": "policy"}, "running")
    assert runs.claim(tx, "migration", 12.0) is None


def test_run_without_progress_is_marked_lost(tx: sqlite3.Connection) -> None:
    id_ = runs.start(tx, "migration", "", {}, 0.0)
    runs.save_progress(tx, id_, runs.Progress(steps={"policy emias": [5, None]}), 100.0)
    assert runs.mark_stalled_lost(tx, 100.0 + runs.LOST_AFTER_SECONDS - 1) == 0
    assert runs.mark_stalled_lost(tx, 100.0 + runs.LOST_AFTER_SECONDS + 1) == 1
    run = runs.by_id(tx, id_)
    assert run is not None
    assert (run.state, run.progress.steps) == ("lost", {"policy emias": [5, None]})


def test_old_reports_are_deleted_but_their_summaries_remain(
    tx: sqlite3.Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runs, "MAX_REPORTS", 2)
    ids = [runs.start(tx, "audit", "", {}, float(at)) for at in range(4)]
    for id_ in ids:
        runs.end(tx, id_, "done", summary={"findings": id_}, report={"kinds": {"policy": id_}}, at=10.0 + id_)
    assert [runs.report(tx, id_) for id_ in ids] == [
        None,
        None,
        {"kinds": {"policy": 3}},
        {"kinds": {"policy": 4}},
    ]
    assert [run.summary["findings"] for run in runs.between(tx, "audit", 0.0, 99.0)] == ids
    assert [run.id for run in runs.newest(tx, "audit", before=ids[2], limit=1)] == [ids[1]]


def test_schedule_requests_one_audit_per_window(tx: sqlite3.Connection) -> None:
    settings = AuditSettings(at="daily 03:00-05:00", repair=True)
    night = datetime(2026, 11, 23, 3, 30, tzinfo=ZoneInfo("Europe/Moscow")).timestamp()
    assert schedule_audit(tx, settings, night) is None, "a new installation has nothing to compare yet"
    journal.append(tx, "main", night - 20 * HOUR, {"act": "init"}, [])
    assert schedule_audit(tx, settings, night - 4 * HOUR) is None
    run_id = schedule_audit(tx, settings, night)
    assert run_id is not None
    assert schedule_audit(tx, settings, night + HOUR) is None
    assert schedule_audit(tx, settings, night + 24 * HOUR) is not None
    run = runs.by_id(tx, run_id)
    assert run is not None
    assert (run.actor, run.wish, run.state) == ("schedule", {"repair": True, "scope": "nightly"}, "asked")
    assert schedule_audit(tx, AuditSettings(at=""), night + 48 * HOUR) is None


@pytest.mark.parametrize(
    ("window", "is_temporary", "minutes"),
    [
        ("03:00-05:00", True, [0, 10, 30, 60, 105]),
        ("03:00-12:00", True, [0, 10, 30, 60, 105]),
        ("03:00-03:30", True, [0, 10]),
        ("03:00-05:00", False, [0]),
    ],
)
def test_failed_audit_counts_after_its_last_repeat(tx, window, is_temporary, minutes):
    settings = AuditSettings(at=f"daily {window}")
    journal.append(tx, "main", THREE_AM - 20 * HOUR, {"act": "init"}, [])
    started = []
    for minute in range(0, 300, 5):
        now = THREE_AM + 60 * minute
        if schedule_audit(tx, settings, now):
            started.append(minute)
            count_result(tx, settings, now, "MM-SYS-DOWN", is_temporary=is_temporary)
        assert bool(streaks.load(tx)) == (minute >= minutes[-1])
    assert started == minutes


@pytest.mark.parametrize("has_manual_audit", [False, True])
def test_missed_repeat_counts_unless_another_audit_has_finished(tx, has_manual_audit):
    settings = AuditSettings()
    count_result(tx, settings, THREE_AM, "MM-SYS-DOWN", is_temporary=True)
    if has_manual_audit:
        count_result(tx, settings, THREE_AM + HOUR, None)
    assert schedule_audit(tx, settings, THREE_AM + 3 * HOUR) is None
    assert [streak.code for streak in streaks.load(tx).values()] == (
        [] if has_manual_audit else ["MM-SYS-DOWN"]
    )


def test_stall_is_reported_once_and_cleared_by_progress(tx: sqlite3.Connection) -> None:
    id_ = runs.start(tx, "migration", "", {}, 0.0)
    for now in (10.0, runs.STALLED_AFTER_SECONDS + 1, runs.STALLED_AFTER_SECONDS + 2):
        report_stall(tx, now)
    assert [event[2] for event in events.events_after(tx, 0)] == ["still"]
    runs.save_progress(tx, id_, runs.Progress(), runs.STALLED_AFTER_SECONDS + 3)
    report_stall(tx, runs.STALLED_AFTER_SECONDS + 4)
    assert [event[2] for event in events.events_after(tx, 0)] == ["still", "still-ok"]
