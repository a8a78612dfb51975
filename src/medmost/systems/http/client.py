"""The HTTP client for one system, with authentication, rate limits, deadlines and error mapping."""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable, Coroutine, Mapping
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
from medmost.systems import error_mapping
from medmost.systems.clock import Clock
from medmost.systems.error_mapping import RemoteError
from medmost.systems.http.calls import Call, ResponseRules, SystemResponse, decode_json
from medmost.systems.http.gateway import GATEWAY_STATUSES, IN_HEALTH_CHECK, ApiCheck, ErrorForm, Sender
from medmost.systems.http.limits import PURPOSE, TASK_DEADLINE, CallLimits
from medmost.systems.http.pacing import current_caller
from medmost.systems.http.tokens import TokenManager
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse, ResponseTooLarge, Transport

_log = logging.getLogger("medmost.systems")

FORM_CONTENT_TYPE = "application/x-www-form-urlencoded"
TOKEN_PLACEHOLDER = f"session-{secrets.token_hex(16)}"
"""A placeholder for the access token in a request. It is random, so record data cannot collide with it."""
BACKGROUND_TIMEOUT_SECONDS = 60.0
ENVIRONMENT_HEADER = "X-Environment"
"""The response header that identifies a system's environment. Real systems may omit it."""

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
    ) -> None:
        """Initialize the client.

        Args:
            environment: The configured environment. If the system reports a different one, calls fail.
            response_rules: Rules for systems that report errors in responses with a success status.
        """
        self.side = side
        self.limits = limits
        self.clock = clock
        self.last_ok: datetime | None = None
        self.reachable = False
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

        If the token is rejected, it is renewed and the request is retried once. This is safe because status
        401 means that the request had no effect. All other failures raise `Transient`, `Stale`, `Refused` or
        `Fatal`.
        """
        if call.until > (task_deadline := TASK_DEADLINE.get()):
            call = msgspec.structs.replace(call, until=task_deadline)
        response = await self._send_authenticated(call)
        if response.status in GATEWAY_STATUSES and self._attribution is not None:
            response = await self._attributed(call, response, *self._attribution)
        self.check_response(call, response)
        if call.operation == "write" and response.status < 300:
            current_caller().has_written = True
        return response

    async def _send_authenticated(self, call: Call) -> SystemResponse:
        if call.operation == "auth" or self._tokens is None:
            return await self._send(call, None)
        token = self._tokens.ready() or await self._await_token(self._tokens.token(), call.until)
        response = await self._send(call, token)
        if response.status == 401 or self._is_session_expired(response):
            new_token = await self._await_token(self._tokens.replace(token), call.until)
            response = await self._send(call, new_token)
        return response

    async def _attributed(
        self, call: Call, response: SystemResponse, form: ErrorForm, check_of: Callable[[str], ApiCheck]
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
        elif sender is Sender.EITHER and await check_of(call.kind).responds(call.until):
            response = await self._send_authenticated(call)  # the route may have returned only just now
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

    async def _send(self, call: Call, token: str | None) -> SystemResponse:
        if PURPOSE.get() == "verify" and call.operation != "auth":  # the wait is not part of the timeout
            await self.limits.wait_for_turn(immediately=IN_HEALTH_CHECK.get())
            call = msgspec.structs.replace(call, until=self.clock.monotonic() + BACKGROUND_TIMEOUT_SECONDS)
        breaker = await self.limits.acquire(call.operation, call.until)
        try:
            started = self.clock.monotonic()
            # If this process was suspended while waiting, another process may have taken over the work.
            if started >= call.until:
                breaker.record_canceled()
                raise error_mapping.local_limit_error(self.side)
            exchange = Exchange(call, token)
            if (trace := TRACE.get()) is not None:
                trace.append(exchange)
            try:
                response = exchange.response = await self._transport(
                    self._build_request(call, token, call.until - started)
                )
            except ResponseTooLarge as error:  # the system did respond, so this is not an outage
                self._record_result(call, breaker, started, HttpResponse(200, {}, b""))
                raise error_mapping.too_large_error(self.side, error.size) from None
            except NoResponse as error:
                self._record_result(call, breaker, started, None)
                if error.obstacle is not None:
                    raise error.obstacle.error(self.side) from None
                raise (
                    error_mapping.lost_response_error if error.arrived else error_mapping.unreachable_error
                )(self.side, str(error)) from None
            except BaseException:
                breaker.record_canceled()
                raise
            self._record_result(call, breaker, started, response)
            self._check_environment(response)
            return SystemResponse(
                self.side, response.status, response.headers, response.body, call.record_depth
            )
        finally:
            self.limits.release()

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
        self, call: Call, breaker: Breaker, started: float, response: HttpResponse | None
    ) -> None:
        now = self.clock.monotonic()
        healthy = response is not None and (
            response.status < 500 or (response.status == 500 and call.reads_one_record)
        )
        if response is not None and self._api_missing:
            self._api_missing = response.status >= 300
            healthy = healthy and response.status not in GATEWAY_STATUSES
        was_closed = breaker.state(now) == "closed"
        breaker.record(healthy, now)
        self.limits.record_result(call.operation, response is not None and healthy and response.status != 429)
        if healthy and not was_closed:
            self.limits.recovered()
        # A single record can cause status 500, so the health check decides whether the system is down.
        is_failed_write = call.operation == "write" and response is not None and response.status == 500
        if not is_failed_write:
            self.reachable = healthy
        if response is not None and response.status < 300:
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
                ms=round((now - started) * 1000, 1),
            )

    def _check_environment(self, response: HttpResponse) -> None:
        """Raise `Fatal` if the system's environment is not the configured one (rule: same-environment)."""
        reported = response.headers.get(ENVIRONMENT_HEADER)
        if reported is not None:
            self.environment = reported
            if self._expected_environment is not None and reported != self._expected_environment:
                raise error_mapping.wrong_environment_error(
                    self.side, reported[:20], self._expected_environment
                )

    def check_response(self, call: Call, response: SystemResponse) -> SystemResponse:
        """Return the response if the caller can handle it. Otherwise, raise the corresponding error."""
        rules = self._response_rules if call.rules is msgspec.UNSET else call.rules
        failed = rules is not None and rules.failed(decode_json(response.body, response.record_depth))
        if response.status in call.ok and not failed:
            return response
        raise self._error_for(call, response)

    def _error_for(self, call: Call, response: SystemResponse) -> MedmostError:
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
            self.limits.back_off(call.operation, wait)
        elif call.operation != "auth":
            is_text = headers.get("Content-Type", "").startswith("text/plain")
            error.explanation = error_mapping.explanation(
                status, remote_error, response.body if is_text else b""
            )
        return error


def _quote_path(path: str) -> str:
    """Percent-encode characters that are invalid in a URL, such as Cyrillic collection names."""
    return path if path.isascii() and " " not in path else quote(path, safe=punctuation)


def encode_json(value: Any) -> bytes:
    """Serialize a value as a JSON request body."""
    return orjson.dumps(value)
