"""Tests for HTTP error classification, retries and limits for both systems, with a scripted transport."""

import asyncio
import contextlib
import logging
from collections.abc import Callable
from typing import Any, cast

import aiohttp.web
import msgspec
import orjson
import pytest
import structlog
from aiohttp.test_utils import RawTestServer
from tools.ports import free_port

from medmost.domain.errors import Fatal, MedmostError, Refused, Stale, Transient
from medmost.domain.record import Side
from medmost.domain.traffic.rate_limits import BreakerRules
from medmost.systems import error_mapping
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.gosuslugi.orders import OrdersClient
from medmost.systems.http.aiohttp_transport import AiohttpTransport
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.client import HttpClient
from medmost.systems.http.limits import CallLimits, request_deadline, request_purpose
from medmost.systems.http.tokens import IssuedToken, TokenManager
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse
from medmost.systems.settings import GosuslugiSettings
from support.clocks import ManualSystemClock

REJECTION_PARSERS = {
    Side.GOSUSLUGI: shipped("gosuslugi").errors.parse_rejection,
    Side.EMIAS: shipped("emias").errors.parse_rejection,
}


class Script:
    """A transport that records requests and returns scripted responses, repeating the last one."""

    def __init__(self, *lines: HttpResponse | NoResponse | Callable[[HttpRequest], HttpResponse]) -> None:
        self.lines = list(lines)
        self.requests: list[HttpRequest] = []

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.requests.append(request)
        line = self.lines.pop(0) if len(self.lines) > 1 else self.lines[0]
        await asyncio.sleep(0)
        if isinstance(line, NoResponse):
            raise line
        return line(request) if callable(line) else line

    async def close(self) -> None:
        return None


def make_response(status: int = 200, body: Any = None, **headers: str) -> HttpResponse:
    header_values = {name.replace("_", "-"): value for name, value in headers.items()}
    return HttpResponse(
        status, {"Content-Type": "application/json", **header_values}, orjson.dumps(body or {})
    )


def error_body(side: Side, code: str) -> Any:
    if side is Side.EMIAS:
        return {"error": {"code": code, "description": "Время занято", "field": "startTime"}}
    return {"code": code, "message": "Время занято"}


def system(side: Side, script: Script, clock: ManualSystemClock | None = None, **limits: Any) -> HttpClient:
    clock = clock or ManualSystemClock()
    gate = CallLimits(side, clock, **({"per_minute": 1000, "in_flight": 4} | limits))
    return HttpClient(
        side, "http://127.0.0.1:1", script, limits=gate, clock=clock, parse_error=REJECTION_PARSERS[side]
    )


def call(**changes: Any) -> Call:
    defaults = {"operation": "write", "method": "PUT", "route": "/x/{id}", "path": "/x/7", "until": 20.0}
    return Call(**(defaults | changes))


async def capture_error(http: HttpClient, **changes: Any) -> MedmostError:
    with pytest.raises(MedmostError) as caught:
        await http.call(call(**changes))
    return caught.value


@pytest.fixture(params=list(Side))
def side(request: pytest.FixtureRequest) -> Side:
    return request.param


@pytest.mark.parametrize(
    ("side", "status", "code", "kind"),
    [
        (Side.GOSUSLUGI, 409, "version_mismatch", Stale),
        (Side.GOSUSLUGI, 409, "deleted", Stale),
        (Side.GOSUSLUGI, 409, "slot_taken", Refused),
        (Side.GOSUSLUGI, 400, "invalid_field", Refused),
        (Side.GOSUSLUGI, 403, "order_access", Refused),
        (Side.GOSUSLUGI, 403, "access_denied_system", Fatal),
        (Side.EMIAS, 412, "SIM_VERSION_MISMATCH", Stale),
        (Side.EMIAS, 410, "SIM_GONE", Stale),
        (Side.EMIAS, 409, "SIM_SLOT_TAKEN", Refused),
        (Side.EMIAS, 422, "SIM_INVALID_FIELD", Refused),
        (Side.EMIAS, 404, "SIM_NOT_FOUND", Refused),
        (Side.EMIAS, 403, "SIM_API_KEY_FOREIGN", Fatal),
    ],
)
async def test_rejection_is_parsed_in_system_format(side, status, code, kind) -> None:
    error = await capture_error(system(side, Script(make_response(status, error_body(side, code)))))
    assert type(error) is kind
    if isinstance(error, Refused):
        assert (error.said, error.reason) == (code, "Время занято")
        assert error.field == ("startTime" if side is Side.EMIAS else None)


async def test_rejection_with_a_truncated_body_is_retried_first(side) -> None:
    response = make_response(409, error_body(side, "slot_taken"))
    error = await capture_error(
        system(side, Script(msgspec.structs.replace(response, body=response.body[:-5])))
    )
    assert isinstance(error, Transient)
    assert isinstance(error.refusal, Refused)


@pytest.mark.parametrize("status", [500, 502, 503, 504, 408])
async def test_server_error_is_transient(side, status) -> None:
    error = await capture_error(system(side, Script(make_response(status, Retry_After="7"))))
    assert isinstance(error, Transient)
    assert (error.code, error.retry_after, error.arrived) == ("MM-SYS-DOWN", 7, True)


async def test_rate_limit_delays_next_request(side) -> None:
    clock = ManualSystemClock()
    script = Script(make_response(429, Retry_After="30"), make_response())
    http = system(side, script, clock)
    error = await capture_error(http)
    assert isinstance(error, Transient)
    assert (error.code, error.retry_after, error.arrived) == ("MM-SYS-LIMIT", 30, False)
    clock.seconds = 10
    assert (await capture_error(http, until=99.0)).retry_after == 20  # type: ignore[attr-defined]  # Transient, as above
    assert len(script.requests) == 1
    clock.seconds = 31
    assert (await http.call(call(until=99.0))).status == 200


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        ("120", 120),
        ("0", 0),
        ("Mon, 23 Nov 2026 07:01:00 GMT", 60),
        ("Mon, 23 Nov 2026 06:00:00 GMT", 0),
        ("soon", None),
        (None, None),
    ],
)
def test_retry_after_is_seconds_or_a_date(header, seconds) -> None:
    assert error_mapping.retry_after(header, ManualSystemClock().now()) == seconds


def test_clock_skew_does_not_extend_retry_after() -> None:
    retry_at = "Mon, 23 Nov 2026 09:00:30 GMT"
    assert (
        error_mapping.retry_after(retry_at, ManualSystemClock().now(), "Mon, 23 Nov 2026 09:00:00 GMT") == 30
    )
    assert (
        error_mapping.retry_after(retry_at, ManualSystemClock().now(), "no date")
        == error_mapping.MAX_RETRY_AFTER_SECONDS
    )


@pytest.mark.parametrize(
    ("none", "code", "arrived"),
    [
        (NoResponse("x", arrived=False), "MM-SYS-UNREACHABLE", False),
        (NoResponse("x", arrived=True), "MM-SYS-LOST", True),
    ],
)
async def test_missing_response_reports_whether_request_arrived(side, none, code, arrived) -> None:
    http = system(side, Script(none))
    error = await capture_error(http)
    assert isinstance(error, Transient)
    assert (error.code, error.arrived) == (code, arrived)
    assert not http.reachable


@pytest.mark.parametrize(
    "response",
    [
        HttpResponse(200, {"Content-Type": "text/html"}, b"<!DOCTYPE html><p>maintenance"),
        HttpResponse(200, {"Content-Type": "application/json"}, b'{"items":[{"id"'),
        HttpResponse(200, {"Content-Type": "application/json"}, b"[1]"),
        HttpResponse(200, {"Content-Type": "text/html"}, b"{}"),
        HttpResponse(200, {"Content-Type": "application/json"}, b""),
    ],
)
async def test_non_object_response_is_page_error(side, response) -> None:
    result = await system(side, Script(response)).call(call())
    with pytest.raises(Transient, match="MM-SYS-PAGE"):
        result.object()


@pytest.mark.parametrize("kind", ["text/plain; charset=utf-8", "", "application/problem+json"])
async def test_json_is_parsed_despite_content_type_and_bom(side, kind) -> None:
    """Windows servers prepend a byte order mark."""
    response = HttpResponse(200, {"Content-Type": kind} if kind else {}, b'\xef\xbb\xbf{"a": 1}')
    assert (await system(side, Script(response)).call(call())).object() == {"a": 1}


async def test_redirect_is_not_followed(side) -> None:
    script = Script(make_response(302, Location="http://169.254.169.254/"))
    assert (await capture_error(system(side, script))).code == "MM-SYS-PAGE"
    assert len(script.requests) == 1


class TokenIssuer:
    def __init__(self, clock: ManualSystemClock) -> None:
        self.issued = 0
        self.manager = TokenManager(self.obtain, self.load, self.save, clock)

    async def obtain(self) -> IssuedToken:
        self.issued += 1
        return IssuedToken(f"t{self.issued}", 3600)

    async def load(self) -> bytes | None:
        return None

    async def save(self, secret: bytes | None) -> None:
        return None


def bearer(request: HttpRequest) -> str:
    return request.headers["Authorization"].removeprefix("Bearer ")


async def test_rejected_token_is_renewed_and_repeated_once(side) -> None:
    script = Script(make_response(401), make_response(200, {"ok": 1}))
    http = system(side, script)
    tokens = TokenIssuer(ManualSystemClock())
    http.set_token_source(tokens.manager)
    assert (await http.call(call())).object() == {"ok": 1}
    assert [bearer(request) for request in script.requests] == ["t1", "t2"]


async def test_second_token_rejection_is_transient_and_not_arrived(side) -> None:
    script = Script(make_response(401))
    http = system(side, script)
    tokens = TokenIssuer(ManualSystemClock())
    http.set_token_source(tokens.manager)
    error = await capture_error(http)
    assert isinstance(error, Transient)
    assert (error.code, error.arrived, len(script.requests), tokens.issued) == ("MM-SYS-TOKEN", False, 2, 2)


async def test_concurrent_token_rejections_renew_once(side) -> None:
    script = Script(lambda request: make_response(401 if bearer(request) == "t1" else 200))
    http = system(side, script, in_flight=32)
    tokens = TokenIssuer(ManualSystemClock())
    http.set_token_source(tokens.manager)
    responses = await asyncio.gather(*(http.call(call()) for _ in range(30)))
    assert {outcome.status for outcome in responses} == {200}
    assert tokens.issued == 2


async def test_lost_token_response_is_not_lost_write(side) -> None:
    http = system(side, Script(make_response()))

    async def lost() -> IssuedToken:
        raise error_mapping.lost_response_error(side, "x")

    async def no_op(*_: bytes | None) -> None:
        return None

    http.set_token_source(TokenManager(lost, no_op, no_op, ManualSystemClock()))
    error = await capture_error(http)
    assert isinstance(error, Transient)
    assert not error.arrived


async def test_breaker_pauses_a_dead_system(side) -> None:
    clock = ManualSystemClock()
    script = Script(NoResponse("x", arrived=False))
    http = system(side, script, clock, rules=BreakerRules())
    for _ in range(10):
        assert (await capture_error(http)).code == "MM-SYS-UNREACHABLE"
    error = await capture_error(http)
    assert isinstance(error, Transient)
    assert (error.code, error.arrived, error.retry_after) == ("MM-SYS-BREAKER", False, 5)
    assert error_mapping.root_cause(error).code == "MM-SYS-UNREACHABLE"
    assert len(script.requests) == 10
    assert http.limits.state() == "open"


async def test_recovered_reads_let_writes_probe_immediately(side) -> None:
    clock = ManualSystemClock()
    script = Script(NoResponse("x", arrived=False))
    http = system(side, script, clock)
    for operation in ("read", "write"):
        for _ in range(10):
            await capture_error(http, operation=operation)
        clock.seconds += 4
    script.lines = [make_response()]
    clock.seconds = 6
    assert (await capture_error(http, operation="write")).code == "MM-SYS-BREAKER"
    await http.call(call(operation="read", until=99))
    await http.call(call(operation="write", until=99))
    assert http.limits.state() == "closed"


async def test_rejections_leave_breaker_closed(side) -> None:
    script = Script(make_response(422, error_body(side, "SIM_INVALID_FIELD")))
    http = system(side, script)
    for _ in range(50):
        assert isinstance(await capture_error(http), Refused)
    assert http.limits.state() == "closed"


async def test_limit_waits_within_the_deadline(side) -> None:
    clock = ManualSystemClock()
    script = Script(make_response())
    http = system(side, script, clock, per_minute=4)
    for _ in range(3):  # the fourth is reserved for interactive requests
        await http.call(call())
    error = await capture_error(http, until=clock.seconds + 20)
    assert isinstance(error, Transient)
    assert (error.code, error.arrived) == ("MM-SYS-BUSY", False)
    await http.call(call(until=clock.seconds + 90))
    assert 60 <= clock.seconds <= 62


async def test_request_waiting_for_operation_limit_does_not_block_others(side) -> None:
    class BlockingClock(ManualSystemClock):
        async def sleep(self, seconds: float) -> None:
            await minute_over.wait()
            await super().sleep(seconds)

    minute_over = asyncio.Event()
    clock = BlockingClock()
    http = system(side, Script(make_response()), clock, in_flight=1, per_operation={"orders": 1})
    await http.call(call(operation="orders"))
    waiting = asyncio.create_task(http.call(call(operation="orders", until=90)))
    await asyncio.sleep(0)
    await http.call(call())
    assert not waiting.done()
    minute_over.set()
    await waiting


async def test_order_list_longer_than_rate_limit_completes() -> None:
    clock = ManualSystemClock()
    script = Script(make_response(body={"order": "{}"}))
    http = system(Side.GOSUSLUGI, script, clock, per_operation={"orders": 2})
    settings = GosuslugiSettings(
        base_url="http://127.0.0.1:1", webhook_secret="", api_key="", certificate="", orders_in_flight=1
    )
    orders = OrdersClient(http, cast(DeclarativeSystem, None), settings)
    rows = await orders.completed([{"id": str(number)} for number in range(7)])
    assert [row["order"] for row in rows] == [{}] * 7
    assert 180 <= clock.seconds <= 190


async def test_interactive_request_passes_when_sync_quota_is_exhausted(side) -> None:
    http = system(side, Script(make_response()), ManualSystemClock(), per_minute=4)
    for _ in range(3):
        await http.call(call())
    assert isinstance(await capture_error(http, until=20), Transient)
    with request_purpose("interactive"):
        await http.call(call())


async def test_nothing_is_sent_after_caller_deadline(side) -> None:
    clock = ManualSystemClock()
    script = Script(make_response())
    http = system(side, script, clock)
    with request_deadline(clock.seconds + 5):
        await http.call(call(until=clock.seconds + 20))
        assert script.requests[0].timeout == 5
        clock.seconds += 6
        error = await capture_error(http, until=clock.seconds + 20)
    assert isinstance(error, Transient)
    assert (error.arrived, len(script.requests)) == (False, 1)


async def test_retries_stay_within_budget_during_failures(side) -> None:
    clock = ManualSystemClock()
    script = Script(*[make_response(500), make_response(), make_response()] * 200)
    http = system(side, script, clock, per_minute=60_000)
    sent = {"sync": 0, "retry": 0}
    for _ in range(300):
        clock.seconds += 0.05
        for purpose in ("sync", "retry"):
            with request_purpose(purpose):
                before = len(script.requests)
                # The request count distinguishes remote failures from local throttling.
                with contextlib.suppress(Transient):
                    await http.call(call(until=clock.seconds + 1))
                sent[purpose] += len(script.requests) - before
    assert sent["retry"] <= 0.1 * sum(sent.values()) + 10
    assert sent["sync"] > 200
    assert http.limits.traffic.denied_retries > 0


async def test_rate_limit_without_retry_after_doubles_delay(side) -> None:
    clock = ManualSystemClock()
    http = system(
        side,
        Script(
            make_response(429),
            make_response(429),
            make_response(429),
            make_response(),
            make_response(429),
            make_response(),
        ),
        clock,
    )
    pauses = []
    for _ in range(4):
        if len(pauses) == 3:
            await http.call(call(until=clock.seconds + 30))
        assert await capture_error(http, until=clock.seconds + 30)
        waiting = await capture_error(http, until=clock.seconds + 30)
        assert isinstance(waiting, Transient)
        pauses.append(waiting.retry_after)
        clock.seconds += waiting.retry_after or 0
    assert pauses == [1.0, 2.0, 4.0, 1.0]


async def test_queued_request_honors_new_retry_after(side) -> None:
    script = Script(make_response(429, Retry_After="30"))
    http = system(side, script, in_flight=1)
    errors = await asyncio.gather(*(capture_error(http) for _ in range(3)))
    assert [error.code for error in errors] == ["MM-SYS-LIMIT"] * 3
    assert len(script.requests) == 1


async def test_a_shorter_wait_does_not_cut_a_longer_one(side) -> None:
    clock = ManualSystemClock()
    script = Script(
        make_response(429, Retry_After="30"), make_response(429, Retry_After="1"), make_response()
    )
    http = system(side, script, clock)
    await asyncio.gather(capture_error(http, until=90.0), capture_error(http, until=90.0))
    clock.seconds += 29
    assert isinstance(await capture_error(http, until=90.0), Transient)
    clock.seconds += 1
    await http.call(call(until=90.0))
    assert len(script.requests) == 3


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        ("30", 30),
        ("0", 0),
        ("999999999999", 3600),
        ("Fri, 01 Jan 2100 00:00:00 GMT", 3600),
        ("Mon, 01 Jan 2001 00:00:00 GMT", 0),
        ("soon", None),
        ("-5", None),
    ],
)
async def test_retry_after_is_validated_and_clamped(side, header: str, seconds: float | None) -> None:
    error = await capture_error(system(side, Script(make_response(503, Retry_After=header))))
    assert isinstance(error, Transient)
    assert error.retry_after == seconds


async def test_logs_contain_route_but_no_request_data(side, caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.DEBUG, "medmost.systems"), structlog.testing.capture_logs() as logs:
        await system(side, Script(make_response(200, {"x": "secret"}))).call(
            call(path="/x/secret?origin=secret", body=b'{"x":"secret"}', headers={"X-Key": "secret"})
        )
    assert len(logs) == 1
    assert set(logs[0]) == {"event", "log_level", "system", "method", "route", "status", "ms"}
    assert "secret" not in str(logs)


async def test_refused_connection_did_not_arrive() -> None:
    transport = AiohttpTransport(connections=2, connect=3)
    request = HttpRequest(
        method="PUT", url=f"http://127.0.0.1:{free_port()}/x", headers={}, body=b"{}", timeout=5
    )
    with pytest.raises(NoResponse) as caught:
        await transport(request)
    await transport.close()
    assert not caught.value.arrived


async def test_oversized_response_error_names_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("medmost.systems.http.aiohttp_transport.MAX_RESPONSE_BYTES", 1000)

    async def serve(_: aiohttp.web.BaseRequest) -> aiohttp.web.Response:
        return aiohttp.web.Response(text="x" * 1001)

    runner = aiohttp.web.ServerRunner(aiohttp.web.Server(serve))
    await runner.setup()
    port = free_port()
    await aiohttp.web.TCPSite(runner, "127.0.0.1", port).start()
    transport = AiohttpTransport(connections=1, connect=3)
    clock = ManualSystemClock()
    gate = CallLimits(Side.EMIAS, clock, per_minute=10, in_flight=1)
    http = HttpClient(
        Side.EMIAS,
        f"http://127.0.0.1:{port}",
        transport,
        limits=gate,
        clock=clock,
        parse_error=shipped("emias").errors.parse_rejection,
    )
    with pytest.raises(Transient, match=r"too large .* the limit is 32 MB") as caught:
        await http.call(call(method="PUT", body=b"{}"))
    await http.close()
    await runner.cleanup()
    assert (caught.value.code, caught.value.arrived) == ("MM-SYS-SIZE", True)


@pytest.mark.parametrize(("body", "expected"), [(None, None), (b"{}", "application/json")])
async def test_only_a_body_has_a_content_type(body: bytes | None, expected: str | None) -> None:
    """A server may respond with 415 to a POST that has a content type but no body."""
    received: list[str | None] = []

    async def serve(request: aiohttp.web.BaseRequest) -> aiohttp.web.Response:
        received.append(request.headers.get("Content-Type"))
        return aiohttp.web.Response(text="{}", content_type="application/json")

    runner = aiohttp.web.ServerRunner(aiohttp.web.Server(serve))
    await runner.setup()
    port = free_port()
    await aiohttp.web.TCPSite(runner, "127.0.0.1", port).start()
    transport = AiohttpTransport(connections=1, connect=3)
    clock = ManualSystemClock()
    gate = CallLimits(Side.EMIAS, clock, per_minute=10, in_flight=1)
    http = HttpClient(
        Side.EMIAS,
        f"http://127.0.0.1:{port}",
        transport,
        limits=gate,
        clock=clock,
        parse_error=shipped("emias").errors.parse_rejection,
    )
    await http.call(call(method="POST", body=body))
    await http.close()
    await runner.cleanup()
    assert received == [expected]


async def test_request_on_dropped_keepalive_connection_is_not_repeated() -> None:
    """By default, aiohttp resends a PUT if a keep-alive connection drops before the response."""
    received: list[str] = []

    async def serve(request: aiohttp.web.Request) -> aiohttp.web.Response:
        received.append(request.method)
        if request.method == "PUT":
            assert request.transport is not None
            request.transport.abort()
        return aiohttp.web.Response(text="{}")

    app = aiohttp.web.Application()
    app.router.add_route("*", "/x", serve)
    runner = aiohttp.web.AppRunner(app)
    await runner.setup()
    port = free_port()
    await aiohttp.web.TCPSite(runner, "127.0.0.1", port).start()
    transport = AiohttpTransport(connections=1, connect=3)
    requests = [
        HttpRequest(method=m, url=f"http://127.0.0.1:{port}/x", headers={}, body=None, timeout=5)
        for m in ("GET", "PUT")
    ]
    await transport(requests[0])
    with pytest.raises(NoResponse) as caught:
        await transport(requests[1])
    await transport.close()
    await runner.cleanup()
    assert caught.value.arrived
    assert received == ["GET", "PUT"]


async def test_connection_is_not_reused_when_a_server_may_be_closing_it(monkeypatch) -> None:
    now = 0.0
    monkeypatch.setattr(aiohttp.connector, "monotonic", lambda: now)
    peers = []

    async def serve(request: aiohttp.web.BaseRequest) -> aiohttp.web.Response:
        peers.append(request.transport.get_extra_info("peername"))
        return aiohttp.web.Response(text="{}")

    transport = AiohttpTransport(connections=1, connect=3)
    async with RawTestServer(serve) as server:
        request = HttpRequest(method="GET", url=str(server.make_url("/x")), headers={}, body=None, timeout=5)
        for idle_seconds in (0, 3, 4.9):
            now += idle_seconds
            await transport(request)
        await transport.close()
    assert peers[0] == peers[1] != peers[2]


def test_response_object_accepts_problem_json() -> None:
    ok = SystemResponse(
        Side.EMIAS, 200, {"Content-Type": "application/problem+json; charset=utf-8"}, b'{"a":1}'
    )
    assert ok.object() == {"a": 1}


async def test_status_429_is_reported_until_five_minutes_after_its_backoff() -> None:
    clock = ManualSystemClock()
    http = system(Side.EMIAS, Script(make_response(429, Retry_After="60"), make_response()), clock)
    assert not http.limits.was_rate_limited()
    await capture_error(http)
    await clock.sleep(359)
    await http.call(call(until=clock.monotonic() + 20))
    assert http.limits.was_rate_limited()
    await clock.sleep(2)
    assert not http.limits.was_rate_limited()
