"""Calculations for backoff, the circuit breaker, rate limits and polling intervals."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.traffic.rate_limits import (
    MAX_FAST_RETRIES,
    OUTAGE,
    Backoff,
    Breaker,
    BreakerRules,
    CallWindow,
    SharedWindow,
    next_interval,
    next_start,
    retry_delay,
)

DRAW = st.floats(0, 1, exclude_max=True)


@given(tries=st.integers(1, 10_000), draw=DRAW)
def test_backoff_stays_within_its_window(tries: int, draw: float) -> None:
    backoff = Backoff(base=1, cap=60)
    assert 0 <= backoff.wait(tries, draw) <= backoff.window(tries) <= 60


def test_backoff_window_doubles_up_to_cap() -> None:
    backoff = Backoff(base=30, cap=3600)
    assert [backoff.window(n) for n in (1, 2, 3, 4, 8, 9)] == [30, 60, 120, 240, 3600, 3600]


@given(tries=st.integers(1, 50), draw=DRAW, retry_after=st.floats(0, 86_400))
def test_retry_after_is_minimum_delay(tries: int, draw: float, retry_after: float) -> None:
    assert Backoff().wait(tries, draw, retry_after) >= retry_after


def test_zero_retry_after_is_not_treated_as_missing() -> None:
    assert Backoff().wait(9, 0.0, 0.0) == 0.0
    assert Backoff().wait(9, 0.999, 0.0) < 1.0


def test_recovery_after_outage_takes_under_a_minute() -> None:
    assert BreakerRules().max_pause + OUTAGE.cap < 60


def test_permanently_failing_write_backs_off() -> None:
    day = 86_400.0
    at = 0.0
    attempts = 0
    while at < day:
        attempts += 1
        at += retry_delay(attempts, 0.5)
    assert sum(retry_delay(attempt, 0.5) for attempt in range(1, MAX_FAST_RETRIES)) < 300
    assert attempts < 250


def test_breaker_opens_after_ten_consecutive_failures() -> None:
    breaker = Breaker()
    for n in range(9):
        breaker.record(False, n)
    assert breaker.allow(9)
    breaker.record(False, 9)
    assert breaker.state(9) == "open"
    assert not breaker.allow(10)
    assert breaker.pause_left(10) == pytest.approx(4)


def test_breaker_opens_at_50_percent_failure_rate() -> None:
    breaker = Breaker()
    for n in range(20):
        breaker.record(n % 2 == 0, n / 10)
    assert breaker.state(2) == "open"


def test_old_failures_expire() -> None:
    breaker = Breaker()
    for n in range(18):
        breaker.record(n % 2 == 0, 0)
    for _ in range(20):
        breaker.record(True, 100)
    breaker.record(False, 101)
    assert breaker.state(101) == "closed"


def test_half_open_breaker_allows_one_probe() -> None:
    breaker = Breaker()
    for _ in range(10):
        breaker.record(False, 0)
    assert breaker.state(5) == "half-open"
    assert breaker.allow(5)
    assert not breaker.allow(5)
    breaker.record(True, 6)
    assert breaker.state(6) == "closed"


def test_failed_probes_double_the_pause() -> None:
    breaker = Breaker()
    now = 0.0
    pauses = []
    for _ in range(10):
        breaker.record(False, now)
    for _ in range(5):
        pauses.append(breaker.pause_left(now))
        now += breaker.pause_left(now)
        assert breaker.allow(now)
        breaker.record(False, now)
    assert pauses == [5, 10, 20, 30, 30]


def test_canceled_probe_allows_another() -> None:
    breaker = Breaker()
    for _ in range(10):
        breaker.record(False, 0)
    assert breaker.allow(5)
    breaker.record_canceled()
    assert breaker.allow(5)


def test_lost_probe_times_out() -> None:
    breaker = Breaker()
    for _ in range(10):
        breaker.record(False, 0)
    assert breaker.allow(5)
    assert not breaker.allow(64)
    assert breaker.allow(65)


def test_late_failures_do_not_extend_the_pause() -> None:
    breaker = Breaker()
    for _ in range(30):
        breaker.record(False, 0)
    assert breaker.pause_left(0) == 5


@given(
    limit=st.integers(1, 20),
    gaps=st.lists(st.floats(0, 30), max_size=200),
)
def test_no_calendar_minute_exceeds_the_limit(limit: int, gaps: list[float]) -> None:
    window = CallWindow(limit)
    now = 0.0
    call_times = []
    for gap in gaps:
        now += gap
        while (wait := window.wait(now)) > 0:
            now += wait
        window.take(now)
        call_times.append(now)
    minutes = [int(at // 60) for at in call_times]
    assert all(minutes.count(minute) <= limit for minute in set(minutes))
    assert window.calls(now + 120) == 0


def test_interval_increases_and_decreases_with_load() -> None:
    up = [300.0]
    while up[-1] < 900:
        up.append(next_interval(up[-1], True, 300, 900))
    assert up == [300, 450, 675, 900]
    down = [900.0]
    while down[-1] > 300:
        down.append(next_interval(down[-1], False, 300, 900))
    assert len(down) - 1 == 10


@given(now=st.floats(5, 900), overloaded=st.booleans())
def test_interval_stays_within_bounds(now: float, overloaded: bool) -> None:
    assert 5 <= next_interval(now, overloaded, 5, 900) <= 900
    assert next_interval(None, overloaded, 5, 5) == 5


def test_next_poll_respects_retry_after() -> None:
    assert next_start(300, 0.0) == 300
    assert next_start(300, 0.0, 1200) == 1200
    assert next_start(300, 0.5, 0) == pytest.approx(315)
    assert next_start(300, 0.5, 1200, 900) == pytest.approx(1260)


def test_jitter_does_not_exceed_maximum_interval() -> None:
    assert next_start(880, 0.5, None, 900) == 900
    assert next_start(800, 0.5, None, 900) == pytest.approx(840)


def test_call_stops_counting_after_a_minute() -> None:
    window = CallWindow(1)
    window.take(0.0)
    assert (window.calls(60.0), window.calls(61.0)) == (1, 0)


def test_current_calls_delay_history_by_at_most_four_turns() -> None:
    window = SharedWindow(60)
    turn_seconds = 60 / (0.9 * 54)
    for _ in range(30):
        window.yield_history_turn(0.0)
    assert round(window.history_wait(0.0), 3) == round(4 * turn_seconds - 1, 3)
    window.take_history_turn(100.0)
    window.yield_history_turn(100.0)
    assert round(window.history_wait(100.0), 3) == round(2 * turn_seconds - 1, 3)
