"""Repeated requests and throttling in the HTTP client, in virtual time."""

import asyncio
import random
from contextlib import nullcontext, suppress
from datetime import UTC, datetime

import pytest

from medmost.domain.errors import Stale, Transient
from medmost.domain.record import Side
from medmost.systems.adapter.bulk import _Batch
from medmost.systems.error_mapping import RemoteError, TimedOut
from medmost.systems.http.calls import Call
from medmost.systems.http.client import HttpClient
from medmost.systems.http.gateway import health_check
from medmost.systems.http.limits import CallLimits, request_deadline, request_purpose
from medmost.systems.http.pacing import Caller, calling_as
from medmost.systems.http.page_sizes import PageTimeout
from medmost.systems.http.repeats import on_first_error, without_repeats
from medmost.systems.http.transport import HttpResponse, NoResponse
from medmost.systems.retries import with_retries
from simulation.lasting_gateway import Condition, Gateway
from simulation.loop import SimLoop


class Client:
    """A client behind a gateway. It is also the client's clock."""

    sleep = staticmethod(asyncio.sleep)

    def __init__(self, loop):
        self.monotonic = loop.time
        self.run = loop.run_until_complete
        self.responses = []
        self.gateway = Gateway(self._respond)
        limits = CallLimits(Side.EMIAS, self, per_minute=60_000, in_flight=32)
        self.http = HttpClient(
            Side.EMIAS,
            "",
            self.gateway,
            limits=limits,
            clock=self,
            parse_error=lambda *_: RemoteError("", ""),
            timeout_seconds=20,
        )

    def now(self):
        return datetime.fromtimestamp(self.monotonic(), UTC)

    async def _respond(self, _request):
        return self.responses.pop(0) if self.responses else HttpResponse(200, {}, b"{}")

    def fail(self, *statuses, **headers):
        self.responses = [HttpResponse(status, headers, b"") for status in statuses]

    async def call(self, operation="read", path="/a", caller=None, **options):
        """Return whether a request succeeds."""
        call = Call(
            operation=operation, method="POST", route=path, path=path, until=self.monotonic() + 20, **options
        )
        with suppress(Transient), calling_as(caller or Caller()):
            return bool(await self.http.call(call))
        return False

    async def load(self, seconds, workers=8):
        """Return the successes per second and the number of failures of concurrent readers."""
        end = self.monotonic() + seconds
        results = []

        async def work():
            while self.monotonic() < end:
                results.append(await self.call(caller=Caller(is_history=True)))
                await asyncio.sleep(0 if results[-1] else 0.5)

        await asyncio.gather(*(work() for _ in range(workers)))
        return sum(results) / seconds, results.count(False)


class Delivery:
    def __init__(self, *, allowed=True, lease_seconds=60.0):
        self.allowed = allowed
        self.lease_seconds = lease_seconds

    async def is_allowed(self):
        return self.allowed

    async def renew_lease(self):
        return self.lease_seconds


@pytest.fixture
def client():
    loop = SimLoop(random.Random(0), shuffles=False)
    yield Client(loop)
    loop.close()


@pytest.mark.parametrize(
    ("operation", "status", "is_repeated"),
    [
        *(("read", status, True) for status in (429, 502, 503, 504)),
        ("orders", 429, True),
        ("read", 500, False),
        ("write", 429, True),
        *(("write", status, False) for status in (500, 502, 503, 504)),
        ("auth", 429, False),
        ("auth", 502, False),
    ],
)
def test_only_reads_and_throttled_writes_are_repeated(client, operation, status, is_repeated):
    client.fail(status)
    caller = Caller(delivery=Delivery() if operation == "write" else None)
    assert client.run(client.call(operation, caller=caller)) is is_repeated
    assert len(client.gateway.requests) == 1 + is_repeated


@pytest.mark.parametrize(
    "context", [without_repeats, lambda: request_purpose("interactive"), lambda: request_deadline(5)]
)
def test_waiting_user_gets_the_error_at_once(client, context):
    client.fail(429, **{"Retry-After": "7"})
    with context():
        assert not client.run(client.call())
    assert client.monotonic() < 1


def test_retry_after_pauses_only_its_operation_and_holds_no_slot(client):
    async def scenario():
        client.fail(*[429] * 32, **{"Retry-After": "30"})
        reads = asyncio.gather(*(client.call() for _ in range(32)))
        await asyncio.sleep(1)
        assert await client.call("write")
        await asyncio.sleep(28)
        assert len(client.gateway.requests) == 33
        assert all(await reads)

    client.run(scenario())


def test_repeats_obey_the_configured_rate_limit(client):
    client.http.limits.set_rate_limit(3)
    client.fail(502, 502, 502)
    assert client.run(client.call())
    assert client.monotonic() > 60


@pytest.mark.parametrize(("status", "max_seconds"), [(502, 4), (503, 4), (429, 160)])
def test_lasting_failure_costs_the_delays_only_once(client, status, max_seconds):
    client.gateway.rule = lambda _: status
    assert not client.run(client.call())
    assert client.monotonic() < max_seconds
    assert client.http.limits.state() == "closed"
    client.gateway.requests.clear()
    assert not client.run(client.call(path="/other"))
    assert len(client.gateway.requests) == 1

    client.gateway.rule = lambda _: None
    assert client.run(client.call())
    client.fail(status)
    assert client.run(client.call())


@pytest.mark.parametrize("obstacle", ["withdrawal", "guard"])
def test_throttled_write_is_checked_again(client, obstacle):
    async def guard():
        assert client.monotonic() >= 3
        raise Stale("MM-SYS-STALE", "", "")

    client.fail(429, **{"Retry-After": "3"})
    caller = Caller(delivery=Delivery(allowed=obstacle != "withdrawal"))
    with caller.guarded_by(guard) if obstacle == "guard" else nullcontext():
        assert not client.run(client.call("write", caller=caller))
    assert len(client.gateway.requests) == 1


@pytest.mark.parametrize("passes", [True, False])
def test_batch_is_repeated_only_if_every_write_passes_its_guard(client, passes):
    batch = _Batch("visit", is_history=False)
    batch.add(Caller(delivery=Delivery()), {}, 20)
    batch.add(Caller(delivery=Delivery(), guards=[lambda: asyncio.sleep(0, passes)]), {}, 20)
    client.fail(429)
    assert client.run(client.call("write", caller=batch.caller)) == passes
    assert len(client.gateway.requests) == 1 + passes


@pytest.mark.parametrize(("status", "expected"), [(502, [1]), (429, [])])
def test_only_the_first_error_that_may_be_an_outage_is_reported(client, status, expected):
    reports = []
    client.fail(status, status, status)
    with on_first_error(lambda: reports.append(len(client.gateway.requests))):
        assert client.run(client.call())
    assert reports == expected


def test_batch_with_a_search_for_duplicates_is_not_repeated(client):
    batch = _Batch("visit", is_history=False)
    batch.add(Caller(delivery=Delivery()), {}, 20)
    batch.add(Caller(delivery=Delivery(), is_still_absent=lambda _: asyncio.sleep(0, True)), {}, 20)
    client.fail(429)
    assert not client.run(client.call("write", caller=batch.caller))
    assert len(client.gateway.requests) == 1


@pytest.mark.parametrize(("lease_seconds", "timeouts"), [(0, []), (12, [12]), (60, [20])])
def test_write_ends_within_its_lease(client, lease_seconds, timeouts):
    client.run(client.call("write", caller=Caller(delivery=Delivery(lease_seconds=lease_seconds))))
    assert [request.timeout for request in client.gateway.requests] == timeouts


def test_retry_budget_admits_an_attempt_with_all_of_its_requests(client):
    async def attempt():
        caller = Caller(delivery=Delivery())
        return [await client.call(caller=caller) for _ in range(3)]

    client.fail(*[500] * 8)
    for _ in range(8):
        client.run(client.call())
    with request_purpose("retry"):
        assert [client.run(attempt()) for _ in range(11)] == [[True] * 3] * 10 + [[False] * 3]


@pytest.mark.parametrize("status", [429, 503])
@pytest.mark.parametrize(
    ("limits", "capacity"),
    [
        ({"per_second": 5, "burst": 5}, 5),
        ({"per_second": 5}, 5),
        ({"per_second": 1}, 1),
        ({"per_second": 5, "burst": 100}, 5),
        ({"connections": 2}, 10),
        ({"connections": 2, "seconds": 8}, 0.25),
        ({"per_second": 5, "burst": 5, "connections": 2}, 5),
    ],
)
@pytest.mark.ci_variants(every=5)
def test_client_adapts_to_a_limit_and_recovers(client, limits, capacity, status):
    client.gateway.apply(Condition(**{"seconds": 0.2} | limits, limit_status=status))
    rate, failures = client.run(client.load(180))
    statuses = client.gateway.statuses
    assert failures == 0
    assert rate > 0.6 * capacity
    assert statuses[status] < 0.3 * statuses.total()

    client.gateway.apply(Condition(seconds=1))
    client.run(client.load(120))
    assert client.run(client.load(10))[0] > 7.5


@pytest.mark.parametrize("share", [0.02, 0.1, 0.2])
@pytest.mark.ci_variants(every=2)
def test_errors_unrelated_to_load_hardly_lower_the_rate(client, share):
    client.gateway.apply(Condition(seconds=0.2, error_share=share, error=503))
    assert client.run(client.load(60))[0] > 0.85 * 40 * (1 - share)


def test_errors_in_light_traffic_do_not_delay_the_next_backlog(client):
    client.gateway.apply(Condition(seconds=1, error_share=0.15, error=503))
    for _ in range(10):
        client.run(client.load(20, workers=1))
        assert client.run(client.load(10))[0] > 5


def test_route_that_always_fails_does_not_slow_the_others(client):
    async def scenario():
        load = asyncio.ensure_future(client.load(30))
        while not load.done():
            await client.call("write", "/broken")
            await asyncio.sleep(0.2)
        return await load

    client.gateway.apply(Condition(seconds=0.2))
    client.gateway.rule = lambda request: 503 if request.url == "/broken" else None
    assert client.run(scenario())[0] > 0.9 * 40


def test_full_speed_returns_right_after_an_outage(client):
    client.gateway.apply(Condition(seconds=0.2))
    client.run(client.load(3))
    client.gateway.rule = lambda _: 503
    client.run(client.load(20))
    assert client.http.limits.state() != "closed"
    client.gateway.rule = lambda _: None
    client.run(asyncio.sleep(30))
    assert client.run(client.call())
    assert client.run(client.load(3))[0] > 38


def test_booking_overtakes_waiting_history(client):
    async def scenario():
        load = asyncio.ensure_future(client.load(60, workers=30))
        await asyncio.sleep(40)
        assert await client.call("write", caller=Caller(is_urgent=True, delivery=Delivery()))
        assert client.monotonic() < 44
        await load

    client.gateway.apply(Condition(per_second=1, burst=2))
    client.run(scenario())


def read_page(client, max_rows):
    """Return the size of the next page, negated if it times out."""
    size = client.http.page_sizes.limit("list", 400)
    with suppress(TimedOut), client.http.page_sizes.requesting("list", size):
        if size > max_rows:
            raise TimedOut("MM-SYS-DOWN", "", "")
        return size
    return -size


def test_page_size_follows_timeouts(client):
    assert [read_page(client, 100) for _ in range(9)] == [-400, -200, 100, 100, -200, 100, 100, 100, 100]
    client.run(asyncio.sleep(301))
    assert [read_page(client, 400) for _ in range(5)] == [100, 200, 200, 400, 400]


def test_timeout_of_one_row_restores_the_page_size(client):
    assert [read_page(client, 0) for _ in range(10)][-3:] == [-3, -1, -400]


def test_page_timeout_is_reported_at_once_and_an_outage_restores_the_size(client):
    client.fail(504, 504)
    call = Call(operation="read", method="GET", route="/a", path="/a", until=60, is_page=True)
    with pytest.raises(PageTimeout), client.http.page_sizes.requesting("list", 400):
        client.run(client.http.call(call))
    assert client.http.page_sizes.limit("list", 400) == 200
    with health_check(), without_repeats():
        assert [client.run(client.call()), client.run(client.call())] == [False, True]
    assert client.http.page_sizes.limit("list", 400) == 400


def test_closed_limit_gets_one_request_at_a_time_with_growing_pauses(client):
    async def scenario():
        assert await client.call()
        client.gateway.rule = lambda _: 429
        reads = asyncio.gather(*(client.call(path=f"/{number}") for number in range(30)))
        await asyncio.sleep(5)
        client.gateway.requests.clear()
        await asyncio.sleep(55)
        assert len(client.gateway.requests) <= 8
        client.gateway.rule = lambda _: None
        assert all(await reads)
        assert client.monotonic() < 90

    client.run(scenario())


def test_record_that_is_always_rejected_does_not_close_the_limit(client):
    async def scenario():
        client.gateway.rule = lambda request: 429 if request.url == "/broken" else None
        assert await client.call()
        broken = asyncio.ensure_future(client.call(path="/broken"))
        for _ in range(3):
            await asyncio.sleep(45)
            started_at = client.monotonic()
            assert await client.call()
            assert client.monotonic() - started_at < 1.2
        assert not await broken

    client.run(scenario())


@pytest.mark.parametrize(("silent_seconds", "is_repeated"), [(0, True), (41, False)])
def test_timed_out_lookup_is_repeated_while_the_system_serves_others(client, silent_seconds, is_repeated):
    assert client.run(client.call())
    client.run(asyncio.sleep(silent_seconds))
    client.fail(504, 504, 504)
    assert client.run(client.call(caller=Caller(delivery=Delivery()))) is is_repeated


def test_create_searches_again_after_a_timed_out_lookup(client):
    caller = Caller(delivery=Delivery(), is_still_absent=lambda _: asyncio.sleep(0, False))
    assert client.run(client.call(caller=caller))
    client.fail(504)
    assert client.run(client.call(caller=caller))
    assert not client.run(client.call("write", caller=caller))


@pytest.mark.parametrize(("retry_after", "expected"), [(120, [0, 120, 240]), (600, [0])])
def test_job_waits_as_asked_or_gives_up_at_once(client, retry_after, expected):
    times = []

    async def read():
        times.append(client.monotonic())
        raise Transient("MM-SYS-DOWN", "", "", retry_after=retry_after)

    with pytest.raises(Transient):
        client.run(with_retries(read))
    assert (times, client.monotonic()) == (expected, expected[-1])


@pytest.mark.parametrize(("purpose", "opens"), [("interactive", False), ("sync", True)])
def test_bookings_that_hang_at_one_clinic_do_not_open_the_breaker_for_others(client, purpose, opens):
    async def hang(_request):
        await asyncio.sleep(7)
        raise NoResponse("timeout", arrived=True)

    async def scenario():
        client.http._transport = hang
        with request_purpose(purpose):
            assert not any(await asyncio.gather(*(client.call("write") for _ in range(14))))
        assert not client.http.reachable  # the health check decides
        client.http._transport = client.gateway
        with request_purpose("interactive"):
            return await client.call("write")

    assert client.run(scenario()) is not opens
