"""The limits that the throttle derives from a system's responses."""

import math

from medmost.domain.traffic.throttle import LIMIT_SECONDS, Throttle


def send(throttle, now, status):
    """Send one request, and return whether load explains its rejection."""
    ticket = throttle.start("/a", now)
    if status == 200:
        is_load = throttle.accept(ticket, now)
    else:
        is_load = throttle.reject(ticket, now, may_be_outage=status == 503)
    throttle.finish(ticket)
    return is_load


def second(throttle, now, accepted, rejected):
    for status in [200] * accepted + [429] * rejected:
        send(throttle, now, status)


def burst(throttle, now, capacity):
    """Send one more concurrent request than the system accepts."""
    *served, extra = [throttle.start("/a", now) for _ in range(capacity + 1)]
    assert throttle.reject(extra, now, may_be_outage=True)
    throttle.finish(extra)
    for ticket in served:
        throttle.accept(ticket, now)
        throttle.finish(ticket)


def test_concurrency_is_tried_again_less_often_after_each_confirmation():
    throttle = Throttle()
    burst(throttle, 0, 2)
    burst(throttle, 0, 2)
    assert [throttle.concurrency(now) for now in (0, 1)] == [2, 3]
    burst(throttle, 1, 2)
    assert [throttle.concurrency(now) for now in (2, 3, 1 + LIMIT_SECONDS)] == [2, 3, math.inf]


def test_unconfirmed_rate_limit_doubles_and_ends():
    throttle = Throttle()
    second(throttle, 0, 10, 8)
    assert [throttle.rate(now) for now in (0, 3, 30)] == [9, 18, math.inf]


def test_confirmed_rate_limit_stays_until_successes_remove_it():
    throttle = Throttle()
    second(throttle, 0, 10, 8)
    for now in (1, 2):
        second(throttle, now - 0.5, 4, 5)
        send(throttle, now, 429)
    lowered = throttle.rate(60)
    assert lowered < 4
    second(throttle, 2.5, 12, 1)
    send(throttle, 3, 200)
    assert lowered < throttle.rate(3) < 4
    for now in range(4, 20):
        second(throttle, now, 5, 0)
    assert not throttle.is_limited(20)


def test_request_sent_before_the_rate_was_lowered_does_not_lower_it_again():
    throttle = Throttle()
    second(throttle, 0, 10, 0)
    tickets = [throttle.start("/a", 0) for _ in range(30)]
    for number, ticket in enumerate(tickets):
        throttle.reject(ticket, 0 if number < 10 else 2, may_be_outage=False)
        throttle.finish(ticket)
    assert throttle.rate(2) == 9


def test_outage_sets_no_limit():
    throttle = Throttle()
    assert not any(send(throttle, now, 503) for now in range(10))
    assert not throttle.is_limited(10)


def test_one_success_opens_a_closed_limit():
    throttle = Throttle()
    for request in range(5):
        ticket = throttle.start("/a", 0, request=request)
        throttle.reject(ticket, 0, may_be_outage=False)
        throttle.finish(ticket)
    assert throttle.is_closed(1)
    assert throttle.concurrency(1) == 1
    send(throttle, 1, 200)
    assert not throttle.is_closed(10)
