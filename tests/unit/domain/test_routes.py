"""The failures of a route since its last success."""

from medmost.domain import routes
from medmost.domain.routes import Route, RouteName, Streak

RESULTS = Streak(Route(RouteName.WRITES, "emias", "result"))
VISITS = Streak(Route(RouteName.WRITES, "emias", "visit"))


def failing(*pairs, streak=RESULTS, code="MM-SYS-DOWN"):
    for pair in pairs:
        streak = streak.failed(100, code, pair)
    return streak


def test_repeated_failure_changes_nothing_within_a_minute():
    streak = failing(1, 1, 1)
    assert streak.failed(159, "MM-SYS-DOWN", 1) == streak
    assert streak.failed(160, "MM-SYS-DOWN", 1).since == 100


def test_streak_remembers_a_limited_number_of_pairs():
    assert len(failing(*range(500)).pairs) == routes.MAX_PAIRS


def test_success_on_another_route_explains_only_two_bad_records_or_a_rate_limit():
    two = failing(1).failed(100, "MM-SYS-DOWN", 2, may_be_bad_record=True)
    three = two.failed(100, "MM-SYS-DOWN", 3, may_be_bad_record=True)
    assert two.succeeded_elsewhere() == Streak(RESULTS.route, isolated=(1, 2))
    assert three.succeeded_elsewhere() == three
    assert failing(1).succeeded_elsewhere() == failing(1)
    assert not failing(1, 2, 3, code="MM-SYS-LIMIT").succeeded_elsewhere().failures


def test_accepted_write_ends_no_incident():
    streak = failing(1).stalled([]).handed_over(1).without({2})
    assert (streak.pairs, bool(streak.cause)) == ((), True)
    assert streak.succeeded(1) == streak.without({1}) == RESULTS


def test_confirmation_isolates_earlier_writes_and_restarts_the_timer_of_later_ones():
    streak = failing(1, 2, 3).confirmed(500, 2)
    assert (streak.isolated, streak.pairs, streak.since) == ((1,), (3,), 500)
    late = streak.confirmed(600, 1)
    assert (late.isolated, late.pairs, late.since) == ((), (3,), 600)


def test_only_the_same_error_of_the_same_service_shares_an_incident():
    first = failing(1, streak=VISITS).stalled([])
    bookings = Streak(routes.BOOKINGS)
    assert failing(None, streak=bookings).stalled([first]).cause == first.cause
    assert failing(2, code="MM-SYS-DENIED").stalled([first]).cause != first.cause
    assert failing(None, streak=Streak(routes.FERZL)).stalled([first]).cause != first.cause


def test_write_that_never_failed_is_not_remembered():
    assert failing(1).handed_over(2) == failing(1)


def test_time_on_hold_does_not_count():
    streak = failing(1).held(150, is_held=False).held(200, is_held=True).held(300, is_held=True)
    assert not streak.has_lasted(5000, 900)
    resumed = streak.held(5000, is_held=False)
    assert [resumed.has_lasted(now, 900) for now in (5799, 5800)] == [False, True]


def test_rejections_count_once_for_each_patient():
    streak = VISITS.rejected(1.0, "RULE", 7)
    assert streak.rejected(2.0, "RULE", 7) == streak
    assert (streak.failures, streak.rejected(2.0, "RULE", 8).failures) == (1, 2)


def test_route_is_failing_from_its_first_failure_unless_a_record_may_be_the_cause():
    assert (RESULTS.is_failing, failing(1).is_failing, failing(1).succeeded(1).is_failing) == (
        False,
        True,
        False,
    )
    doubtful = RESULTS.failed(100, "MM-SYS-DOWN", 1, may_be_bad_record=True)
    assert not doubtful.is_failing
    assert not failing(1, 1, 1).failed(100, "MM-SYS-DOWN", 1, may_be_bad_record=True).is_failing
    assert failing(1, 1).failed(100, "MM-SYS-DOWN", 2, may_be_bad_record=True).is_failing


def test_paused_route_and_awaited_verdict_are_not_failing():
    assert not failing(1).held(100, is_held=True).is_failing
    assert not failing(1, streak=Streak(Route(RouteName.REMD, is_confirmation=True))).is_failing
