"""What a read of a known record means."""

from datetime import UTC, datetime

import pytest

from medmost.domain.pair import Pair
from medmost.domain.reads.pair_part import Retained, Suspicion
from medmost.domain.reads.read_purposes import VERIFY
from medmost.domain.reads.rereads import (
    MISSING,
    UNKNOWN,
    Known,
    Reread,
    StatedTimes,
    Verdict,
    confirmation_wait,
    content_digest,
    judge,
)
from medmost.domain.reasons import Reason, reasons_of
from medmost.domain.record import Problem, Reading, Side, SideState, Summary
from medmost.domain.safety_stops import Limit
from medmost.domain.states import Missing, Presence
from medmost.domain.summaries import can_mislead
from support.memory.app import mappings
from support.pair_fields import pair_with

STORED = Known(version=5, exists=True, stored_at=100.0, replaced=(b"old",))
DAY = 86400


def suspected(version, digest):
    suspicion = Suspicion(
        version=version,
        digest=digest,
        read_at=200.0,
        due_at=260.0,
        opened_at=200.0,
        stated_seconds=480.0,
    )
    return STORED._replace(suspicion=suspicion)


@pytest.mark.parametrize(
    ("read", "verdict"),
    [
        (Reread(6, b"new", 0.0), Verdict.CURRENT),
        (Reread(6, b"new", 200.0, is_deleted=True), Verdict.CURRENT),
        (Reread(5, b"new", 200.0), Verdict.CURRENT),
        (Reread(5, b"new", 100.0), Verdict.CURRENT),
        (Reread(5, b"new", 99.0), Verdict.UNCHANGED),
        (Reread(5, b"same", 200.0, differs=False), Verdict.UNCHANGED),
        (Reread(4, b"same", 200.0, differs=False), Verdict.UNCHANGED),
        (Reread(4, b"new", 200.0), Verdict.SUSPECTED),
        (Reread(5, b"old", 200.0), Verdict.SUSPECTED),
        (Reread(5, b"new", 200.0, is_incomplete=True), Verdict.SUSPECTED),
        (Reread(9, MISSING, 200.0), Verdict.SUSPECTED),
        (Reread(9, MISSING, 200.0, confirms_after=0.0), Verdict.SUSPECTED),
        (Reread(9, MISSING, 99.0), Verdict.UNCHANGED),
    ],
)
def test_first_read(read, verdict):
    assert judge(read, STORED) is verdict


@pytest.mark.parametrize(
    ("known", "read", "verdict"),
    [
        (suspected(9, MISSING), Reread(10, MISSING, 260.0, confirms_after=60.0), Verdict.CONFIRMED),
        (suspected(9, MISSING), Reread(10, MISSING, 259.0, confirms_after=60.0), Verdict.SUSPECTED),
        (suspected(9, MISSING), Reread(10, MISSING, 200.0, confirms_after=60.0), Verdict.SUSPECTED),
        (suspected(9, MISSING), Reread(10, MISSING, 150.0, confirms_after=60.0), Verdict.CONFIRMED),
        (suspected(9, MISSING), Reread(10, MISSING, 900.0), Verdict.SUSPECTED),
        (suspected(9, MISSING), Reread(5, b"same", 260.0, differs=False), Verdict.UNCHANGED),
        (suspected(4, b"new"), Reread(4, b"new", 260.0, confirms_after=60.0), Verdict.CONFIRMED),
        (suspected(4, b"new"), Reread(3, b"new", 260.0, confirms_after=60.0), Verdict.SUSPECTED),
        (suspected(4, b"new"), Reread(4, b"other", 260.0, confirms_after=60.0), Verdict.SUSPECTED),
        (suspected(4, b"new"), Reread(6, b"new", 210.0), Verdict.CURRENT),
    ],
)
def test_only_a_late_read_of_the_same_content_confirms(known, read, verdict):
    assert judge(read, known) is verdict


def test_a_record_that_is_unknown_or_deleted_changes_only_by_existing():
    assert judge(Reread(9, MISSING, 200.0), Known()) is Verdict.UNCHANGED
    assert judge(Reread(9, b"-", 200.0, is_deleted=True), Known(5)) is Verdict.UNCHANGED
    assert judge(Reread(4, b"-", 200.0), Known(5)) is Verdict.CURRENT


def test_the_digest_covers_values_problems_and_the_restriction():
    readings = [
        None,
        Reading({"a": 1}),
        Reading({"a": 2}),
        Reading({"a": 1}, restricted=True),
        Reading({"a": 1}, (Problem("b", "missing", ""),)),
    ]
    assert len({MISSING, *map(content_digest, readings)}) == 6


def test_the_stated_time_is_that_of_the_narrowest_group():
    times = StatedTimes()
    visit, result, policy = (mappings()[name].kind for name in ("visit", "result", "policy"))
    booked = Pair(id=1, kind="visit", gosuslugi=SideState(current={"starts_at": "1970-01-02T03:00:00+03:00"}))
    unstored = Pair(
        id=1, kind="visit", emias=SideState(summary=Summary(version=1, digest=b"", booked_until=DAY))
    )
    for pair in (booked, unstored):
        assert [times.of(visit, pair, now) for now in (DAY - 1, DAY)] == [900, DAY]
    old = Pair(id=1, kind="result")
    assert [times.of(result, old, now) for now in (30 * DAY, 30 * DAY + 1)] == [3600, DAY]
    assert times.of(policy, old, 0) == DAY
    assert [confirmation_wait(seconds) for seconds in (900, DAY)] == [112.5, 300]


def test_no_group_has_more_time_than_all_records():
    assert StatedTimes(any_record=1000).by_group() == {"upcoming": 900, "recent": 1000, "all": 1000}


def test_only_the_status_the_patient_and_clinical_content_can_mislead():
    visit, result = (mappings()[name].kind for name in ("visit", "result"))
    names = ("status", "starts_at", "policy_number", "room")
    assert [can_mislead(visit, name) for name in names] == [True, True, True, False]
    assert [can_mislead(result, name) for name in ("status", "observations")] == [True, True]


@pytest.mark.parametrize(
    ("digest", "reason"), [(MISSING, Reason.WRITE_NOT_SHOWN), (UNKNOWN, Reason.UNKNOWN_ID)]
)
def test_only_a_listed_suspicion_is_a_reason(digest, reason):
    times = dict.fromkeys(("read_at", "due_at", "opened_at", "stated_seconds"), 1.0)
    for is_listed in (False, True):
        suspicion = Suspicion(version=1, digest=digest, is_listed=is_listed, **times)
        assert (reason in reasons_of(pair_with(id=1, kind="visit", suspicion=suspicion))) == is_listed


@pytest.mark.parametrize("presence", [Presence.HERE, Presence.NEVER])
def test_an_unread_change_is_a_reason_only_with_a_copy(presence):
    pair = pair_with(id=1, kind="visit", gosuslugi=SideState(presence=presence), unread_fields=("status",))
    assert (Reason.UNREAD_CHANGE in reasons_of(pair)) == (presence == Presence.HERE)


def test_the_digest_does_not_depend_on_the_order_of_fields():
    assert content_digest(Reading({"a": 1, "b": 2})) == content_digest(Reading({"b": 2, "a": 1}))


def test_the_digest_of_a_stored_suspicion_is_still_recognized():
    assert content_digest(Reading({"a": 1})).hex() == "0dd123556988d250"


def test_a_result_is_recent_for_thirty_days_after_its_last_change():
    changed = datetime(2026, 12, 1, tzinfo=UTC)
    pair = Pair(id=1, kind="result", emias=SideState(stamp=changed))
    times = [changed.timestamp() + 30 * DAY + seconds for seconds in (0, 1)]
    assert [StatedTimes().of(mappings()["result"].kind, pair, now) for now in times] == [3600, DAY]


def test_a_visit_without_a_known_start_is_not_upcoming():
    assert StatedTimes().of(mappings()["visit"].kind, Pair(id=1, kind="visit"), DAY) == DAY


@pytest.mark.parametrize("status", [Missing.MOVED, Missing.AWAITS_SAMPLE])
def test_only_a_moved_value_lists_its_record(status):
    pair = pair_with(id=1, kind="policy", retained=(Retained(Side.EMIAS, "snils", status),))
    assert reasons_of(pair) == ({Reason.MOVED_VALUE} if status is Missing.MOVED else set())


def test_a_read_lacks_a_witness_only_if_it_has_its_own_limit():
    assert not VERIFY.lacks_witness
    assert VERIFY._replace(unwitnessed_limit=Limit(percent=0, least=3)).lacks_witness
