"""The HTTP client for one system, with authentication, rate limits, deadlines and error mapping."""

import asyncio
import logging
import math
import secrets
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from contextlib import nullcontext
from contextvars import ContextVar
from datetime import datetime
from functools import cache, partial
from string import punctuation
from typing import Any
from urllib.parse import quote, urljoin

import msgspec
import orjson

from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.domain.record import Side
from medmost.domain.traffic.rate_limits import Breaker
from medmost.domain.traffic.throttle import OVERLOAD_SECONDS, Ticket
from medmost.systems import error_mapping
from medmost.systems.clock import Clock
from medmost.systems.error_mapping import RemoteError
from medmost.systems.http.calls import Call, ResponseRules, SystemResponse, decode_json
from medmost.systems.http.gateway import GATEWAY_STATUSES, IN_HEALTH_CHECK, ApiCheck, ErrorForm, Sender
from medmost.systems.http.limits import PURPOSE, TASK_DEADLINE, CallLimits
from medmost.systems.http.lookup_chains import LookupChains
from medmost.systems.http.pacing import current_caller
from medmost.systems.http.page_sizes import PageSizes
from medmost.systems.http.repeats import (
    MAX_YIELD_SECONDS,
    Attempts,
    Failure,
    Repeats,
    goes_first,
    is_awaited,
    keeps_lookups,
    report_error,
    request_key,
)
from medmost.systems.http.throttle_queue import position_of
from medmost.systems.http.tokens import TokenManager
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse, ResponseTooLarge, Transport

_log = logging.getLogger("medmost.systems")

FORM_CONTENT_TYPE = "application/x-www-form-urlencoded"
TOKEN_PLACEHOLDER = f"session-{secrets.token_hex(16)}"
"""A placeholder for the access token in a request. It is random, so record data cannot collide with it."""
BACKGROUND_TIMEOUT_SECONDS = 60.0
THROTTLED_PAUSE_SECONDS = 0.1
"""The pause after status 429 while other requests succeed. The throttle then finds the right rate."""
GUARD_SECONDS = 3.0
"""A write that the throttle has delayed for longer passes its guard read once more."""
SEARCH_AGE_IN_RESPONSES = 10
"""A delayed create searches again if its search is older than this many response times.

Staff may have entered its record meanwhile. The allowance is for the lookups that follow the search.
"""
MIN_SEARCH_AGE_SECONDS = 0.5
MAX_SEARCH_AGE_SECONDS = 60.0
MAX_REPEATED_SEARCHES = 2
MAX_WINDOW_SECONDS = 65.0
"""If no request is accepted for this long, the cause is not a per-minute limit."""
REPEAT_PAUSE_SECONDS = 1.0
"""The pause after a repeated request. It grows only if the system rejects other requests too."""
ENVIRONMENT_HEADER = "X-Environment"
"""The response header that identifies a system's environment. Real systems may omit it."""
_FAILURES = {
    408: Failure.BRIEF,
    425: Failure.BRIEF,
    429: Failure.RATE_LIMITED,
    502: Failure.BRIEF,
    503: Failure.BRIEF,
    504: Failure.TIMEOUT,
}
_LOCAL_FAILURES = {"MM-SYS-BUSY": Failure.OWN_LIMIT, "MM-SYS-LIMIT": Failure.PAUSED}

ErrorParser = Callable[[int, Any], RemoteError]
"""A system's error parser. It receives the status and the decoded body (None if it is not JSON)."""


class Exchange(msgspec.Struct):
    """A request, the token that it used, and its response if one arrived."""

    call: Call
    token: str | None
    response: HttpResponse | None = None


TRACE: ContextVar[list[Exchange] | None] = ContextVar("trace", default=None)
"""A list that receives the requests of the current task, for `medmost system try`."""


class HttpClient:
    """An HTTP client for one system. It implements the behavior that all adapters share."""

    def __init__(
        self,
        side: Side,
        base_url: str,
        transport: Transport,
        *,
        limits: CallLimits,
        clock: Clock,
        parse_error: ErrorParser,
        headers: Mapping[str, str] | None = None,
        environment: str | None = None,
        response_rules: ResponseRules | None = None,
        timeout_seconds: float | None = None,
    ) -> None:
        """Initialize the client.

        Args:
            environment: The configured environment. If the system reports a different one, calls fail.
            response_rules: Rules for systems that report errors in responses with a success status.
            timeout_seconds: The shortest timeout of a background request. Without it, none is repeated.
        """
        self.side = side
        self.limits = limits
        self.clock = clock
        self.last_ok: datetime | None = None
        self.reachable = False
        self.page_sizes = PageSizes(clock)
        self._timeout_seconds = timeout_seconds
        self._repeats = Repeats()
        self._chains = LookupChains(clock)
        self._has_succeeded = False  # the last request
        self._is_hanging = False  # a health check has timed out since the last success
        self.environment: str | None = None  # the environment that the system reports
        self._expected_environment = environment
        self._base = base_url.rstrip("/")
        self._transport = transport
        self._parse_error = parse_error
        self._response_rules = response_rules
        self.set_headers(headers or {})
        self._tokens: TokenManager | None = None
        self._token_header: str | None = None
        self._uses_token_placeholder = False
        self._attribution: tuple[ErrorForm, Callable[[str], ApiCheck]] | None = None
        self._api_missing = False  # since the last success, a gateway has responded instead of the system

    @property
    def is_idle(self) -> bool:
        """Whether the last request has succeeded, and no other is in flight."""
        return self._has_succeeded and not self.limits.throttle.in_flight

    def set_error_form(self, form: ErrorForm, probe: Callable[[str], Awaitable[None]]) -> None:
        """Treat only errors in this form as final. `probe` lists a kind, or any kind if the name is empty."""
        self._attribution = form, cache(lambda kind: ApiCheck(partial(probe, kind)))

    def set_headers(self, headers: Mapping[str, str]) -> None:
        """Set the headers that are sent with every request."""
        self._headers = {"Accept": "application/json", "User-Agent": "medmost", **headers}

    def set_token_source(
        self, tokens: TokenManager, header: str | None = None, *, placed: bool = False
    ) -> None:
        """Authenticate all further requests with `tokens`, except those of the "auth" operation.

        Args:
            header: The header that contains the raw token. By default, it is sent as a bearer token in
                `Authorization`.
            placed: If true, the token replaces the `TOKEN_PLACEHOLDER` placeholder in each request instead.
        """
        self._tokens = tokens
        self._token_header = header
        self._uses_token_placeholder = placed

    def relative_path(self, address: str) -> str | None:
        """Return `address` relative to the base URL, or None if it is not under the base URL."""
        absolute = urljoin(self._base + "/", address)
        relative = absolute.removeprefix(self._base)
        return relative if relative != absolute and relative[:1] in ("", "/", "?") else None

    async def call(self, call: Call) -> SystemResponse:
        """Send a request and return the response if its status is in `call.ok`.

        If a user is waiting, the request ends by `call.until`, and only `immediate_repeats` sends it again. A
        background request is repeated as `repeats` decides, and each attempt has a full timeout.

        Raises:
            Transient, Stale, Refused, Fatal: The error of the last attempt.
        """
        now = self.clock.monotonic()
        attempts = Attempts(now, None)
        if self._timeout_seconds is not None and not is_awaited(call):
            attempts.timeout_seconds = max(call.until - now, 0.0 if call.is_page else self._timeout_seconds)
        while True:
            try:
                return await self._attempt(call, attempts)
            except Transient as error:
                if not await self._wait_to_repeat(call, attempts, error):
                    raise

    async def _wait_to_repeat(self, call: Call, attempts: Attempts, error: Transient) -> bool:
        """Wait without a slot until the request may be sent again, or return False if it may not."""
        now = self.clock.monotonic()
        seconds = self._repeats.delay(
            call, attempts, error, now=now, served_at=self.limits.throttle.accepted_at
        )
        if seconds is None:
            return False
        caller = current_caller()
        await caller.renew_lease()
        caller.has_timed_out |= attempts.failure is Failure.TIMEOUT
        is_throttled = attempts.failure not in (Failure.BRIEF, Failure.TIMEOUT, Failure.OTHER)
        if not is_throttled:
            report_error()
        with caller.waiting() if is_throttled else nullcontext():
            step = attempts.timeout_seconds if caller.delivery is not None else None
            while step and seconds > step:
                await self.clock.sleep(step)
                await caller.renew_lease()
                seconds -= step
            await self.clock.sleep(seconds)
        return call.operation != "write" or await caller.passes_guards()

    def _deadline(self, call: Call, attempts: Attempts) -> float:
        """Return the deadline of a wait or a request that starts now."""
        seconds = attempts.timeout_seconds
        return min(call.until if seconds is None else self.clock.monotonic() + seconds, TASK_DEADLINE.get())

    async def _attempt(self, call: Call, attempts: Attempts) -> SystemResponse:
        attempts.failure = Failure.OTHER
        response = await self._send_authenticated(call, attempts)
        if response.status in GATEWAY_STATUSES and self._attribution is not None:
            response = await self._attributed(call, attempts, response, *self._attribution)
        self.check_response(call, response, pause_seconds=self._pause_seconds(attempts))
        self._repeats.record_success(call)
        current_caller().response_count += call.operation != "auth"
        if call.operation == "write" and response.status < 300:
            current_caller().has_written = True
        return response

    def _pause_seconds(self, attempts: Attempts) -> float | None:
        """Return how long status 429 without `Retry-After` pauses other requests, or None for a backoff."""
        if attempts.timeout_seconds is not None and self._has_just_responded():
            return THROTTLED_PAUSE_SECONDS
        now = self.clock.monotonic()
        throttle = self.limits.throttle
        rejects_all = throttle.is_closed(now) or now - throttle.accepted_at > MAX_WINDOW_SECONDS
        return REPEAT_PAUSE_SECONDS if attempts.is_repeat and not rejects_all else None

    def _has_just_responded(self) -> bool:
        return self.clock.monotonic() - self.limits.throttle.accepted_at < OVERLOAD_SECONDS

    async def _send_authenticated(self, call: Call, attempts: Attempts) -> SystemResponse:
        """Send a request. Status 401 means that it had no effect, so it is sent again with a new token."""
        if call.operation == "auth" or self._tokens is None:
            return await self._send(call, attempts, None)
        token = self._tokens.ready()
        token = token or await self._await_token(self._tokens.token(), self._deadline(call, attempts))
        response = await self._send(call, attempts, token)
        if response.status == 401 or self._is_session_expired(response):
            new_token = await self._await_token(self._tokens.replace(token), self._deadline(call, attempts))
            response = await self._send(call, attempts, new_token)
        return response

    async def _attributed(
        self,
        call: Call,
        attempts: Attempts,
        response: SystemResponse,
        form: ErrorForm,
        check_of: Callable[[str], ApiCheck],
    ) -> SystemResponse:
        """Return the system's own response, or raise `GatewayError` if a gateway may have sent this one."""

        def sender_of(response: SystemResponse) -> Sender:
            if response.status not in GATEWAY_STATUSES:
                return Sender.SYSTEM
            body = decode_json(response.body)
            return form.sender(response, body, self._parse_error(response.status, body), call)

        sender = sender_of(response)
        if sender is Sender.SYSTEM:
            return response
        if IN_HEALTH_CHECK.get() or call.operation == "auth":
            if sender is Sender.EITHER and response.status in call.ok:
                return response
            self._api_missing = True
            self.reachable = False
        elif sender is Sender.EITHER and await check_of(call.kind).responds(self._deadline(call, attempts)):
            response = await self._send_authenticated(call, attempts)  # the route may have just returned
            if sender_of(response) is not Sender.GATEWAY:
                return response
        raise error_mapping.missing_api_error(self.side, response.status)

    def _is_session_expired(self, response: SystemResponse) -> bool:
        return self._response_rules is not None and self._response_rules.session_over(
            response.status, decode_json(response.body, response.record_depth)
        )

    async def _await_token(self, token_request: Coroutine[Any, Any, str], until: float) -> str:
        try:
            async with asyncio.timeout(max(until - self.clock.monotonic(), 0.05)):
                return await token_request
        except TimeoutError:
            raise error_mapping.local_limit_error(self.side) from None
        except Transient as error:
            error.arrived = False  # the token request may have arrived, but the actual request was not sent
            raise

    async def close(self) -> None:
        await self._transport.close()

    async def _send(self, call: Call, attempts: Attempts, token: str | None) -> SystemResponse:
        try:
            breaker, timeout = await self._admit(call, attempts)
        except Transient as error:
            attempts.failure = _LOCAL_FAILURES.get(error.code, Failure.OTHER)
            raise
        throttle = self.limits.throttle
        now = self.clock.monotonic()
        is_probe = breaker.state(now) != "closed"
        ticket = throttle.start(
            f"{call.method} {call.route}", now, is_counted=attempts.is_counted, request=request_key(call)
        )
        record_result = partial(self._record_result, call, attempts, breaker, ticket, is_probe=is_probe)
        exchange = Exchange(call, token)
        if (trace := TRACE.get()) is not None:
            trace.append(exchange)
        try:
            response = await self._transport(self._build_request(call, token, timeout))
        except ResponseTooLarge as error:  # the system did respond, so this is not an outage
            record_result(HttpResponse(200, {}, b""))
            raise error_mapping.too_large_error(self.side, error.size) from None
        except NoResponse as error:
            attempts.failure = _failure_of(error, has_responded=self.last_ok is not None)
            record_result(None)
            self.limits.last_failures[call.operation] = self._no_response_error(error)
            raise self._no_response_error(error) from None
        except BaseException:
            breaker.record_canceled()
            raise
        else:
            exchange.response = response
            attempts.failure = _FAILURES.get(response.status, Failure.OTHER)
            record_result(response)
        finally:
            attempts.is_counted = ticket.is_counted
            throttle.finish(ticket)
            self.limits.release()
        self._check_environment(response)
        return SystemResponse(self.side, response.status, response.headers, response.body, call.record_depth)

    async def _admit(self, call: Call, attempts: Attempts) -> tuple[Breaker, float]:
        """Acquire a slot, and return the circuit breaker and the timeout of a request to be sent at once."""
        caller = current_caller()
        if PURPOSE.get() == "verify" and attempts.timeout_seconds is not None:
            await self.limits.wait_for_turn(immediately=IN_HEALTH_CHECK.get())
            attempts.timeout_seconds = max(attempts.timeout_seconds, BACKGROUND_TIMEOUT_SECONDS)
        await caller.renew_lease()
        is_write = call.operation == "write"
        queued_at = self.clock.monotonic()
        if attempts.timeout_seconds is not None:
            latest = min(queued_at + MAX_YIELD_SECONDS, TASK_DEADLINE.get())
            if keeps_lookups(call) and not attempts.was_guarded_again:
                await self._await_window(attempts, latest)
            if is_write:
                await self._repeat_old_search(attempts, latest)
        has_missed_window = self.clock.monotonic() - queued_at > GUARD_SECONDS
        is_first = goes_first(call) or IN_HEALTH_CHECK.get()
        breaker = await self.limits.acquire(
            call.operation,
            self._deadline(call, attempts),
            position=-math.inf if is_first else position_of(caller, attempts.started_at, is_write=is_write),
            is_background=attempts.timeout_seconds is not None,
        )
        try:
            # The timeout starts before the checks, because this process may be suspended after them.
            until = self._deadline(call, attempts)
            checked_at = self.clock.monotonic()
            is_throttled = has_missed_window or self.limits.throttle.is_limited(checked_at)
            was_delayed = is_throttled and checked_at - queued_at > GUARD_SECONDS
            if is_write and caller.guards and was_delayed and not attempts.was_guarded_again:
                attempts.was_guarded_again = True
                raise error_mapping.rate_limit_error(self.side, None)
            lease_seconds = await caller.renew_lease()
            until = min(until, checked_at + lease_seconds) if is_write else until
            is_allowed = not is_write or await caller.may_write()
            timeout = until - self.clock.monotonic()
            if not is_allowed or timeout <= 0:
                raise error_mapping.local_limit_error(self.side)
            self.limits.check_backoff(call.operation)  # the system may have returned 429 in the meantime
        except BaseException:
            breaker.record_canceled()
            self.limits.release()
            raise
        return breaker, timeout

    async def _await_window(self, attempts: Attempts, latest: float) -> None:
        """Let a chain of lookups wait until the rate limit allows its next request."""
        caller = current_caller()
        limits = self.limits
        is_rejected = attempts.rejections > 0 or attempts.waited_seconds > OVERLOAD_SECONDS
        is_window_closed = is_rejected and limits.was_rate_limited() and not self._has_just_responded()
        is_exhausted = is_window_closed or limits.seconds_to_next_window() > OVERLOAD_SECONDS
        if is_exhausted and not caller.has_written and not await self._chains.take_turn(caller, latest):
            raise error_mapping.local_limit_error(self.side)
        await limits.wait_for_next_window(latest)

    async def _repeat_old_search(self, attempts: Attempts, latest: float) -> None:
        """Let a delayed create search again. After a match, it returns to the outbox."""
        caller = current_caller()
        was_throttled = caller in self._chains or caller.rank is not None or attempts.waited_seconds > 0
        was_delayed = was_throttled or caller.has_timed_out
        if caller.is_still_absent is None or not (was_delayed and caller.needs_check):
            return
        max_age = max(MIN_SEARCH_AGE_SECONDS, SEARCH_AGE_IN_RESPONSES * caller.response_seconds)
        for _ in range(MAX_REPEATED_SEARCHES):  # the search can use the last request of a window
            if not await caller.is_still_absent(min(max_age, MAX_SEARCH_AGE_SECONDS)):
                raise error_mapping.local_limit_error(self.side)
            if not await self.limits.wait_for_next_window(latest):
                break

    def _no_response_error(self, error: NoResponse) -> MedmostError:
        if error.obstacle is not None:
            return error.obstacle.error(self.side)
        if error.arrived:
            return error_mapping.lost_response_error(self.side, str(error), is_timeout=error.is_timeout)
        return error_mapping.unreachable_error(self.side, str(error))

    def _build_request(self, call: Call, token: str | None, timeout: float) -> HttpRequest:
        headers = {**self._headers, **call.headers}
        path = call.path
        body = call.body
        if self._uses_token_placeholder:
            headers = {name: value.replace(TOKEN_PLACEHOLDER, token or "") for name, value in headers.items()}
            path = path.replace(TOKEN_PLACEHOLDER, quote(token or "", safe=""))
            is_form = call.content_type == FORM_CONTENT_TYPE
            escaped_token = (
                quote(token or "", safe="").encode() if is_form else encode_json(token or "")[1:-1]
            )
            body = None if body is None else body.replace(TOKEN_PLACEHOLDER.encode(), escaped_token)
        elif token is not None and self._token_header is not None:
            headers[self._token_header] = token
        elif token is not None:
            headers["Authorization"] = f"Bearer {token}"
        if body is not None:
            headers["Content-Type"] = call.content_type
        return HttpRequest(
            method=call.method,
            url=call.url or self._base + _quote_path(path),
            headers=headers,
            body=body,
            timeout=max(timeout, 0.05),
            record_depth=call.record_depth,
        )

    def _record_result(
        self,
        call: Call,
        attempts: Attempts,
        breaker: Breaker,
        ticket: Ticket,
        response: HttpResponse | None,
        *,
        is_probe: bool,
    ) -> None:
        now = self.clock.monotonic()
        healthy = response is not None and (
            response.status < 500 or (response.status == 500 and call.reads_one_record)
        )
        if response is not None and self._api_missing:
            self._api_missing = response.status >= 300
            healthy = healthy and response.status not in GATEWAY_STATUSES
        if response is not None and not healthy:
            self.limits.last_failures[call.operation] = error_mapping.server_error(self.side, response.status)
        is_served = response is not None and healthy and response.status != 429
        self._record_load(attempts, ticket, response, is_served=is_served, is_probe=is_probe)
        is_overloaded = attempts.failure is Failure.OVERLOADED
        was_closed = breaker.state(now) == "closed"
        # One clinic's bookings can hang while all others work, so a user's short deadline proves no outage.
        if attempts.failure is Failure.TIMEOUT and PURPOSE.get() == "interactive":
            breaker.record_canceled()
        # A request counts as one failure, however often it is repeated, and throttling is no outage.
        elif healthy or is_probe or not (attempts.is_repeat or is_overloaded):
            breaker.record(healthy, now)
        if is_served or not attempts.is_repeat:
            self.limits.record_result(call.operation, is_served)
        if healthy and not was_closed:
            self.limits.recovered()
        # A single record can cause status 500, so the health check decides whether the system is down.
        is_failed_write = call.operation == "write" and response is not None and response.status == 500
        if not is_failed_write and not is_overloaded:
            self.reachable = healthy
        self._has_succeeded = response is not None and response.status < 300
        if self._has_succeeded:
            self.last_ok = self.clock.now()
        # Check the level first, because even a discarded log entry costs as much as the rest of this method.
        if _log.isEnabledFor(logging.DEBUG):
            import structlog  # imported lazily, because it is slow to import

            structlog.get_logger("medmost.systems").debug(
                "system call",
                system=self.side.value,
                method=call.method,
                route=call.route,
                status=response.status if response is not None else None,
                ms=round((now - ticket.sent_at) * 1000, 1),
            )

    def _record_load(
        self,
        attempts: Attempts,
        ticket: Ticket,
        response: HttpResponse | None,
        *,
        is_served: bool,
        is_probe: bool,
    ) -> None:
        """Adapt the throttle to a response. The end of an outage restores the full rate and page sizes."""
        throttle = self.limits.throttle
        now = self.clock.monotonic()
        if is_served:
            if is_probe:
                throttle.reset()
            if self._is_hanging:
                self.page_sizes.restore()
            self._is_hanging = False
            throttle.accept(ticket, now)
            current_caller().response_seconds = now - ticket.sent_at
        elif attempts.failure is Failure.RATE_LIMITED:
            throttle.reject(ticket, now, may_be_outage=False)
        elif attempts.failure is Failure.TIMEOUT:
            self._is_hanging |= IN_HEALTH_CHECK.get()
        elif response is not None and response.status == 503:
            is_due_to_load = throttle.reject(ticket, now, may_be_outage=True)
            attempts.failure = Failure.OVERLOADED if is_due_to_load else Failure.BRIEF
            if is_due_to_load:
                self.limits.spare_capacity.record_rejection(now)

    def _check_environment(self, response: HttpResponse) -> None:
        """Raise `Fatal` if the system's environment is not the configured one (rule: same-environment)."""
        reported = response.headers.get(ENVIRONMENT_HEADER)
        if reported is not None:
            self.environment = reported
            if self._expected_environment is not None and reported != self._expected_environment:
                raise error_mapping.wrong_environment_error(
                    self.side, reported[:20], self._expected_environment
                )

    def check_response(
        self, call: Call, response: SystemResponse, *, pause_seconds: float | None = None
    ) -> SystemResponse:
        """Return the response if the caller can handle it. Otherwise, raise the corresponding error."""
        rules = self._response_rules if call.rules is msgspec.UNSET else call.rules
        failed = rules is not None and rules.failed(decode_json(response.body, response.record_depth))
        if response.status in call.ok and not failed:
            return response
        raise self._error_for(call, response, pause_seconds=pause_seconds)

    def _error_for(
        self, call: Call, response: SystemResponse, *, pause_seconds: float | None
    ) -> MedmostError:
        headers = response.headers
        now = self.clock.now()
        date = headers.get("Date")
        wait = error_mapping.retry_after(headers.get("Retry-After"), now, date)
        if wait is None and response.status == 429:
            reset = headers.get("X-RateLimit-Reset") or headers.get("RateLimit-Reset")
            wait = error_mapping.seconds_until_reset(reset, now, date)
        body = decode_json(response.body)
        status = response.status
        remote_error = self._parse_error(status, body)
        if status in call.ok:  # the status indicates success, but the body reports an error
            status = 401 if self._is_session_expired(response) else 400
        if call.operation == "auth" and status in (400, 401, 403):
            return error_mapping.credentials_error(self.side, remote_error)
        error = error_mapping.error_for_status(self.side, status, remote_error, wait)
        # A cut-off body hides the reason, which may be temporary, so the rejection is retried first.
        if isinstance(error, Refused) and body is None and response.body.lstrip().startswith(b'{"'):
            return error_mapping.retry_later_error(self.side, wait, error)
        if response.status == 429 and isinstance(error, Transient):
            self.limits.back_off(call.operation, pause_seconds if wait is None else wait)
        elif call.operation != "auth":
            is_text = headers.get("Content-Type", "").startswith("text/plain")
            error.explanation = error_mapping.explanation(
                status, remote_error, response.body if is_text else b""
            )
        return error


def _failure_of(error: NoResponse, *, has_responded: bool) -> Failure:
    """Classify a missing response. A system that has never been reached is down or has another address."""
    if not error.arrived and not has_responded:
        return Failure.OTHER
    return Failure.TIMEOUT if error.is_timeout else Failure.BRIEF


def _quote_path(path: str) -> str:
    """Percent-encode characters that are invalid in a URL, such as Cyrillic collection names."""
    return path if path.isascii() and " " not in path else quote(path, safe=punctuation)


def encode_json(value: Any) -> bytes:
    """Serialize a value as a JSON request body."""
    return orjson.dumps(value)
