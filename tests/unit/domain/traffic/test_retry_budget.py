"""Tests for the retry budget and for sharing a rate limit between purposes."""

from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.traffic.rate_limits import SHARES, Purpose, RequestStats, SharedWindow

PURPOSES: list[Purpose] = ["sync", "retry", "audit", "interactive"]


# ---------------------------------------------------------------- the retry budget
def test_retries_are_limited_to_a_tenth_of_calls_during_failures() -> None:
    traffic = RequestStats()
    retries = 0
    calls = 0
    for tick in range(6000):  # 100 calls per second, half of which fail and request a retry
        now = tick / 100
        traffic.record(now, tick % 2 == 0, False)
        calls += 1
        if tick % 2 and traffic.may_retry(now):
            traffic.record(now, False, True)
            retries = retries + 1
            calls = calls + 1
    assert 0.05 * calls < retries <= 0.1 * calls + RequestStats.MIN_RETRIES
    assert traffic.denied_retries > 0


def test_retries_are_unlimited_while_calls_succeed() -> None:
    traffic = RequestStats()
    for tick in range(1000):
        assert traffic.may_retry(tick / 100)
        traffic.record(tick / 100, True, True)
    assert traffic.denied_retries == 0


def test_last_minute_is_counted_separately() -> None:
    traffic = RequestStats()
    traffic.record(1.0, False, True)
    traffic.record(30.0, True, False)
    traffic.record(70.0, False, True)
    assert traffic.last_minute(70.0) == (2, 1, 1)


def test_reserve_of_retries_is_always_available() -> None:
    traffic = RequestStats()
    for _ in range(RequestStats.MIN_RETRIES):
        assert traffic.may_retry(1.0)
        traffic.record(1.0, False, True)
    assert not traffic.may_retry(1.0)
    assert traffic.may_retry(62.0)


def test_reset_restores_the_retry_budget() -> None:
    traffic = RequestStats()
    for _ in range(RequestStats.MIN_RETRIES):
        traffic.record(1.0, False, True)
    traffic.reset()
    assert traffic.may_retry(1.0)


# ---------------------------------------------------------------- shares of a limit
def test_sixty_calls_are_shared_as_documented() -> None:
    window = SharedWindow(60)
    for purpose in PURPOSES:
        window.take(purpose, 0.0)
    assert [window.limit_for(purpose, 0.0) for purpose in PURPOSES] == [39, 6, 9, 60]
    assert sum(SHARES.values()) == 1.0


def test_unused_share_is_available_to_other_purposes() -> None:
    window = SharedWindow(60)
    assert [window.limit_for(purpose, 0.0) for purpose in PURPOSES] == [54, 6, 54, 60]
    window.take("sync", 0.0)
    assert (window.limit_for("sync", 0.0), window.limit_for("audit", 0.0)) == (54, 9)


@given(requests=st.lists(st.tuples(st.sampled_from(PURPOSES), st.floats(0, 2)), max_size=300))
def test_no_minute_exceeds_a_shared_limit(requests: list[tuple[Purpose, float]]) -> None:
    window = SharedWindow(20)
    now = 0.0
    granted = []
    for purpose, gap in requests:
        now += gap
        if window.wait(purpose, now) == 0:
            window.take(purpose, now)
            granted.append((now, purpose))
    for at, _ in granted:
        minute = [call_purpose for when, call_purpose in granted if at <= when < at + 60]
        assert len(minute) <= 20
        assert minute.count("retry") <= 2


def test_interactive_call_is_allowed_while_sync_is_saturated() -> None:
    window = SharedWindow(60)
    while window.wait("sync", 0.0) == 0:
        window.take("sync", 0.0)
    assert window.calls(0.0, "sync") == 54
    assert window.wait("interactive", 0.0) == 0
