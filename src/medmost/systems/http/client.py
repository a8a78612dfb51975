"""Calls to one system: authorised, within limits and deadlines, failures as errors of recovery."""

from __future__ import annotations

import asyncio
import codecs
import logging
import secrets
from collections.abc import Callable, Coroutine, Mapping
from datetime import datetime
from string import punctuation
from typing import Any, Protocol
from urllib.parse import quote, urljoin

import msgspec
import orjson

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.rate_limits import Breaker
from medmost.domain.record import Side
from medmost.systems import error_mapping
from medmost.systems.clock import Clock
from medmost.systems.error_mapping import Complaint
from medmost.systems.http.limits import LAST_MOMENT, CallLimits, Operation
from medmost.systems.http.tokens import TokenKeeper
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoAnswer, Transport

_log = logging.getLogger("medmost.systems")

FORM = "application/x-www-form-urlencoded"
SESSION = f"session-{secrets.token_hex(16)}"
"""Stands for the token wherever a request is to carry it; nothing that a record holds can be the same."""
ENVIRONMENT = "X-Environment"
"""The header by which a system says whether it is a stand; real ones need not."""

Complain = Callable[[int, Any], Complaint]
"""A dialect's reading of a refusal: status and the decoded body (None where it is not JSON)."""


class Call(msgspec.Struct, frozen=True, kw_only=True):
    """One request.

    `route` is the template for logs; `path` is quoted and may carry a query; `until` is monotonic.
    """

    operation: Operation
    method: str
    route: str
    path: str
    until: float
    headers: dict[str, str] = {}
    body: bytes | None = None
    content_type: str = "application/json"
    ok: tuple[int, ...] = (200,)  # statuses the caller understands

    @property
    def reads_one_record(self) -> bool:
        """A record that a system fails to show (500) says nothing of its other records."""
        return self.operation in ("read", "orders") and "{id}" in self.route


class Answer(msgspec.Struct, frozen=True):
    side: Side
    status: int
    headers: Mapping[str, str]
    body: bytes

    def object(self) -> dict[str, Any]:
        """The JSON object it must be. Raises Transient MM-SYS-PAGE for anything else."""
        data = self.object_or_list()
        if not isinstance(data, dict):
            raise error_mapping.page_error(self.side, "the answer is broken JSON", "ответ повреждён")
        return data

    def object_or_list(self) -> dict[str, Any] | list[Any]:
        """The same for a list, which may also be an answer by itself."""
        data = _decoded(self.json())
        if not isinstance(data, dict | list):
            raise error_mapping.page_error(self.side, "the answer is broken JSON", "ответ повреждён")
        return data

    def json(self) -> bytes:
        """The JSON that it must be, not decoded yet.

        Some servers call their JSON plain text, or do not say what it is.
        """
        kind = self.headers.get("Content-Type", "").partition(";")[0].strip().lower()
        if kind not in ("application/json", "text/json", "text/plain", "") and not kind.endswith("+json"):
            raise error_mapping.page_error(self.side, "the answer is not JSON", "ответ не в формате JSON")
        return self.body.removeprefix(codecs.BOM_UTF8)


class AnswerRules(Protocol):
    """Reads what an answer with a good status may say all the same. `body` is None where it was not JSON."""

    def failed(self, body: Any) -> bool:
        """Returns whether the request has failed."""
        ...

    def session_over(self, status: int, body: Any) -> bool:
        """Returns whether the token counts no more, so that a fresh one is needed."""
        ...


class Http:
    """One system's HTTP: what every call of both dialects has in common."""

    def __init__(
        self,
        side: Side,
        base_url: str,
        transport: Transport,
        gate: CallLimits,
        clock: Clock,
        complain: Complain,
        headers: Mapping[str, str] | None = None,
        environment: str | None = None,
        answers: AnswerRules | None = None,
    ) -> None:
        """`environment`: what the settings call this end.

        A system that calls itself something else is not called. `answers`: for systems that put failures into
        answers with a good status.
        """
        self.side = side
        self.gate = gate
        self.clock = clock
        self.last_ok: datetime | None = None
        self.reachable = False
        self.environment: str | None = None  # what the system says it is
        self._expected = environment
        self._base = base_url.rstrip("/")
        self._transport = transport
        self._complain = complain
        self._answers = answers
        self.set_headers(headers or {})
        self._tokens: TokenKeeper | None = None
        self._token_header: str | None = None
        self._places_token = False

    def set_headers(self, headers: Mapping[str, str]) -> None:
        """Every call carries them."""
        self._headers = {"Accept": "application/json", "User-Agent": "medmost", **headers}

    def authorise(self, tokens: TokenKeeper, header: str | None = None, *, placed: bool = False) -> None:
        """Every call but those of class "auth" carries a token of this keeper from now on.

        `header` carries it as it is; without one it is the bearer token of `Authorization`. `placed`:
        requests themselves say by `SESSION` where it stands.
        """
        self._tokens, self._token_header, self._places_token = tokens, header, placed

    def own_path(self, address: str) -> str | None:
        """The part of an address below our base address; None where it leads to another host or place."""
        whole = urljoin(self._base + "/", address)
        below = whole.removeprefix(self._base)
        return below if below != whole and below[:1] in ("", "/", "?") else None

    async def call(self, call: Call) -> Answer:
        """An answer with one of `call.ok`; raises Transient, Stale, Refused or Fatal for every other end.

        A rejected token is renewed once and the call repeated once: a 401 says that nothing was done.
        """
        if call.until > (last := LAST_MOMENT.get()):
            call = msgspec.structs.replace(call, until=last)
        if call.operation == "auth" or self._tokens is None:
            return self.judged(call, await self._sent(call, None))
        token = self._tokens.ready() or await self._token(self._tokens.token(), call.until)
        answer = await self._sent(call, token)
        if answer.status == 401 or self._session_over(answer):
            fresh = await self._token(self._tokens.replace(token), call.until)
            answer = await self._sent(call, fresh)
        return self.judged(call, answer)

    def _session_over(self, answer: Answer) -> bool:
        return self._answers is not None and self._answers.session_over(answer.status, _decoded(answer.body))

    async def _token(self, coming: Coroutine[Any, Any, str], until: float) -> str:
        try:
            async with asyncio.timeout(max(until - self.clock.monotonic(), 0.05)):
                return await coming
        except TimeoutError:
            raise error_mapping.crowded(self.side) from None
        except Transient as error:
            error.arrived = False  # the token request may have arrived; the call it was for has not been sent
            raise

    async def close(self) -> None:
        await self._transport.close()

    async def _sent(self, call: Call, token: str | None) -> Answer:
        breaker = await self.gate.enter(call.operation, call.until)
        try:
            started = self.clock.monotonic()
            # this process was stopped while it waited its turn: another may be at it now
            if started >= call.until:
                breaker.forget()
                raise error_mapping.crowded(self.side)
            try:
                response = await self._transport(self._request(call, token, call.until - started))
            except NoAnswer as none:
                self._ended(call, breaker, started, None)
                if none.obstacle is not None:
                    raise none.obstacle.error(self.side) from None
                raise (error_mapping.lost if none.arrived else error_mapping.unreachable)(
                    self.side, str(none)
                ) from None
            except BaseException:
                breaker.forget()
                raise
            self._ended(call, breaker, started, response)
            self._recognise(response)
            return Answer(self.side, response.status, response.headers, response.body)
        finally:
            self.gate.leave()

    def _request(self, call: Call, token: str | None, seconds: float) -> HttpRequest:
        headers, path, body = {**self._headers, **call.headers}, call.path, call.body
        if self._places_token:
            headers = {name: value.replace(SESSION, token or "") for name, value in headers.items()}
            path = path.replace(SESSION, quote(token or "", safe=""))
            form = call.content_type == FORM
            written = quote(token or "", safe="").encode() if form else encoded(token or "")[1:-1]
            body = None if body is None else body.replace(SESSION.encode(), written)
        elif token is not None and self._token_header is not None:
            headers[self._token_header] = token
        elif token is not None:
            headers["Authorization"] = f"Bearer {token}"
        if body is not None:
            headers["Content-Type"] = call.content_type
        return HttpRequest(
            method=call.method,
            url=self._base + _quoted(path),
            headers=headers,
            body=body,
            timeout=max(seconds, 0.05),
        )

    def _ended(self, call: Call, breaker: Breaker, started: float, response: HttpResponse | None) -> None:
        now = self.clock.monotonic()
        well = response is not None and (
            response.status < 500 or (response.status == 500 and call.reads_one_record)
        )
        was_closed = breaker.state(now) == "closed"
        breaker.record(well, now)
        self.gate.ended(call.operation, response is not None and well and response.status != 429)
        if well and not was_closed:
            self.gate.recovered()
        self.reachable = well
        if response is not None and response.status < 300:
            self.last_ok = self.clock.now()
        # asked here: a line that nobody reads costs as much as all of the above
        if _log.isEnabledFor(logging.DEBUG):
            import structlog  # slow to load

            structlog.get_logger("medmost.systems").debug(
                "system call",
                system=self.side.value,
                method=call.method,
                route=call.route,
                status=response.status if response is not None else None,
                ms=round((now - started) * 1000, 1),
            )

    def _recognise(self, response: HttpResponse) -> None:
        """Raises Fatal where the system says that it is of another environment than the settings have it
        (rule: same-environment)."""
        shown = response.headers.get(ENVIRONMENT)
        if shown is not None:
            self.environment = shown
            if self._expected is not None and shown != self._expected:
                raise error_mapping.elsewhere(self.side, shown[:20], self._expected)

    def judged(self, call: Call, answer: Answer) -> Answer:
        """Returns an answer that the caller understands. Raises what any other one means."""
        failed = self._answers is not None and self._answers.failed(_decoded(answer.body))
        if answer.status in call.ok and not failed:
            return answer
        raise self._failure(call, answer)

    def _failure(self, call: Call, answer: Answer) -> MedmostError:
        headers = answer.headers
        now, date = self.clock.now(), headers.get("Date")
        wait = error_mapping.retry_after(headers.get("Retry-After"), now, date)
        if wait is None and answer.status == 429:
            reset = headers.get("X-RateLimit-Reset") or headers.get("RateLimit-Reset")
            wait = error_mapping.until_reset(reset, now, date)
        body, status = _decoded(answer.body), answer.status
        complaint = self._complain(status, body)
        if status in call.ok:  # the body alone says that it has failed
            status = 401 if self._session_over(answer) else 400
        if call.operation == "auth" and status in (400, 401, 403):
            return error_mapping.credentials_refused(self.side, complaint)
        error = error_mapping.failure(self.side, status, complaint, wait)
        if answer.status == 429 and isinstance(error, Transient):
            self.gate.put_off(call.operation, wait)
        return error


def _quoted(path: str) -> str:
    """Quotes what an address cannot hold, such as the Cyrillic names of a system's collections."""
    return path if path.isascii() and " " not in path else quote(path, safe=punctuation)


def encoded(value: Any) -> bytes:
    """JSON as it is sent."""
    return orjson.dumps(value)


def _decoded(body: bytes) -> Any:
    """Reads JSON; a byte order mark before it, as servers on Windows send one, is none of it."""
    body = body.removeprefix(codecs.BOM_UTF8)
    try:
        return orjson.loads(body)
    except orjson.JSONDecodeError:
        return None
