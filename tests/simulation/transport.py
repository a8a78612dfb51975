"""The simulated network between medmost's production adapters and the system models.

Requests and responses travel separately, and each can be lost, delayed or replaced. A request that has been
sent still arrives if its sender is killed.
"""

import asyncio
import random
from email.utils import formatdate
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl

import orjson

from medmost.bootstrap import LEASE_IN_DEADLINES
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse
from simulation.documents import RARE_FIELD
from simulation.faults import RENAMED_DURING_WRITE, ROWS_SHIFTED, TOKEN_EXPIRED
from simulation.request_invariants import Part, RequestChecker
from simulation.system_apis import Emias, Gosuslugi
from simulation.system_model import EPOCH, SystemModel, parts

if TYPE_CHECKING:
    from simulation.runner import Simulation

Reply = tuple[int, dict[str, str], bytes]


class Headers(dict[str, str]):
    """Response headers with case-insensitive lookup, as in the production transport."""

    def __init__(self, headers: dict[str, str]) -> None:
        super().__init__({name.lower(): value for name, value in headers.items()})

    def get(self, name: str, default: Any = None) -> Any:
        return super().get(name.lower(), default)


class SimTransport:
    """The HTTP transport from one process to one system."""

    def __init__(self, simulation: Simulation, system: SystemModel, owner: int) -> None:
        self.simulation = simulation
        self.system = system
        self.owner = owner
        self.loop = simulation.loop
        self.checker = RequestChecker(system.side, simulation.log.problems)

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        simulation = self.simulation
        loop = self.loop
        call, collection, ref = classify_request(request)
        simulation.record_event(
            f"{loop.now:.6f} {self.system.side} {request.method} {call} {collection} {ref}"
        )
        if simulation.maybe_kill(self.owner, f"before sending {call}"):
            await loop.create_future()
        parts = parts_of(request, call, collection, ref)
        paused_at = simulation.log.paused.get(self.system.side)
        # The order API has separate rate limits.
        api = request.url.partition("/api/")[2].partition("/")[0]
        local_time = loop.now + simulation.clock_skew
        # A write that was claimed before a pause may start until one timeout before its lease expires.
        grace_seconds = simulation.plan.deadline * (LEASE_IN_DEADLINES - 1)
        grace_seconds += simulation.log.suspended_seconds(since=paused_at or loop.now)
        for kind, record_key, version in parts:
            self.checker.check_request(
                loop.now,
                kind,
                api,
                record_key,
                paused_at,
                grace_seconds,
                request.timeout,
                version,
                local_time,
            )
        kind = parts[0][0]
        fault = simulation.faults.for_call(kind) or simulation.current_outage(
            self.system.side, kind, collection
        )
        if fault is not None:
            simulation.record_fault(fault, self.system.side, collection, ref, request.body)
        request_delay = simulation.latency()
        response_delay = simulation.latency()
        if fault == "slow":
            request_delay = request_delay + simulation.rng.random() * 15
            response_delay = response_delay + simulation.rng.random() * 15
        future: asyncio.Future[Reply | NoResponse] = loop.create_future()
        if fault == "no connection":
            loop.schedule(
                min(3.0, request.timeout), resolve_future, future, NoResponse("no connection", arrived=False)
            )
        elif fault == "request lost":
            loop.schedule(request_delay, resolve_future, future, NoResponse("reset", arrived=True))
        elif fault == "request arrives late":
            loop.schedule(request_delay, resolve_future, future, NoResponse("reset", arrived=True))
            loop.schedule(
                request_delay + simulation.rng.random() * min(15.0, request.timeout - request_delay),
                self._handle_request,
                None,
                request,
                fault,
                0.0,
            )
        elif fault == "no response" or request_delay + response_delay >= request.timeout:
            if fault != "no response" or simulation.rng.random() < 0.7:
                loop.schedule(
                    min(request_delay, request.timeout * 0.99), self._handle_request, None, request, None, 0.0
                )
            loop.schedule(request.timeout, resolve_future, future, NoResponse("timeout", arrived=True))
        else:
            loop.schedule(request_delay, self._handle_request, future, request, fault, response_delay)
        if simulation.maybe_kill(self.owner, f"after sending {call}"):
            await loop.create_future()
        reply = await future
        if simulation.maybe_kill(self.owner, f"at the response to {call}"):
            await loop.create_future()
        self.checker.record_finished(parts)
        if isinstance(reply, NoResponse):
            raise reply
        status, headers, body = reply
        self.checker.record_response(loop.now, kind, api, status, headers)
        self.checker.record_accepted(accepted(parts, status, body), loop.now + simulation.clock_skew)
        return HttpResponse(status, Headers(headers), body)

    async def close(self) -> None:
        return

    # ------------------------------------------------------------ server side
    def _handle_request(
        self,
        future: asyncio.Future[Any] | None,
        request: HttpRequest,
        fault: str | None,
        response_delay: float,
    ) -> None:
        reply = self._error_response(request, fault) if fault in REJECTING_FAULTS else None
        if reply is None:
            path = request.url.partition("://")[2].partition("/")[2]
            previous_count = len(self.system.violations)
            self._change_system_before(request)
            reply = self.system.handle(request.method, "/" + path, request.headers, request.body)
            # A newer request may have reused the key. The system then rejects this late one, which is
            # harmless.
            if fault == "request arrives late":
                self.system.violations[previous_count:] = [
                    violation
                    for violation in self.system.violations[previous_count:]
                    if KEY_REUSED not in violation
                ]
            reply = self._corrupt(reply, fault, request)
        if future is None:
            return
        response: Reply | NoResponse = (
            NoResponse("reset", arrived=True) if fault == "response lost" else reply
        )
        self.loop.schedule(response_delay, resolve_future, future, response)

    def _change_system_before(self, request: HttpRequest) -> None:
        """Inject the faults that matter only if they occur just before a particular request."""
        system = self.system
        triggers = self.simulation.faults.triggers
        query = dict(parse_qsl(request.url.partition("?")[2]))
        if isinstance(system, Gosuslugi):
            if query.get("page", "0") != "0" and query["size"] != "1" and triggers(ROWS_SHIFTED, 0.5):
                system.shift_rows(classify_request(request)[1], query)
        elif isinstance(system, Emias):
            if "pageToken" in query and triggers(TOKEN_EXPIRED, 0.2):
                system.token_generation += 1
            writes_field = request.method == "PUT" and RARE_FIELD["emias"].encode() in (request.body or b"")
            if writes_field and not system.renames_field and triggers(RENAMED_DURING_WRITE, 1.0):
                self.simulation.release()
            if classify_request(request)[:2] == ("read", "policies") and not system.renames_field:
                self.simulation.log.old_schema_read_at = self.loop.now

    def _error_response(self, request: HttpRequest, fault: str | None) -> Reply | None:
        """Return an error response for a fault that prevents the system from handling the request."""
        if fault == "token revoked":
            self.system.tokens.clear()
            return None
        if fault == "false version conflict":
            status, code = (
                (412, "SIM_VERSION_MISMATCH") if self.system.side == "emias" else (409, "version_mismatch")
            )
            body = {"error": {"code": code}} if self.system.side == "emias" else {"code": code, "message": ""}
            return status, JSON, orjson.dumps(body)
        return rejection(request, fault, self.simulation.rng, EPOCH + self.loop.now)

    def _corrupt(self, reply: Reply, fault: str | None, request: HttpRequest) -> Reply:
        """Return the real response, corrupted as the fault requires."""
        status, headers, body = reply
        _, collection, ref = classify_request(request)
        if fault == "wrong patient's record" and status in (200, 201):
            return status, headers, self.simulation.with_wrong_patient(self.system, collection, ref, body)
        if fault == "short page" and status == 200 and b'"content"' in body:
            page = orjson.loads(body)
            page["content"] = page["content"][: len(page["content"]) // 2]
            return status, headers, orjson.dumps(page)
        return corrupted(reply, fault)


ACCEPTED = 202
KEY_REUSED = "was reused with a different body"
JSON = {"Content-Type": "application/json"}
REJECTING_FAULTS = {
    "token revoked",
    "false version conflict",
    "429",
    "429 with seconds",
    "429 with a date",
    "500",
    "503",
    "writes unavailable",
    "one kind down",
    "redirect to a login",
    "an error with 200",
    "HTML with 200",
}


def rejection(request: HttpRequest, fault: str | None, rng: random.Random, now: float) -> Reply | None:
    """Return the error response of a fault that any system can have, or None for another fault."""
    if fault in ("429", "429 with seconds", "429 with a date"):
        retry_after = {
            "429": None,
            "429 with seconds": rng.choice(("0", "1", "7", "45", "-1", "soon")),
            "429 with a date": formatdate(now + rng.choice((-60, 5, 30)), usegmt=True),
        }[fault]
        date = {"Date": formatdate(now, usegmt=True)}
        return 429, JSON | date | ({"Retry-After": retry_after} if retry_after is not None else {}), b"{}"
    if fault in ("500", "503", "writes unavailable", "one kind down"):
        status = 500 if fault == "500" else 503
        return status, JSON, b'{"error":{"code":"SIM_INTERNAL"},"code":"internal","message":"x"}'
    if fault == "redirect to a login":
        return 302, {"Location": "https://login.example/", "Content-Type": "text/html"}, b""
    if fault == "an error with 200" and request.method == "GET":
        return 200, JSON, b'{"error":{"code":"SIM_INTERNAL"},"code":"internal","message":"x"}'
    if fault == "HTML with 200" and request.method == "GET":
        return 200, {"Content-Type": "text/html"}, b"<html>maintenance</html>"
    return None


def corrupted(reply: Reply, fault: str | None) -> Reply:
    """Return a response after a fault that does not depend on the system's format."""
    status, headers, body = reply
    if fault == "500 after the write":
        return 500, JSON, b"{}"
    if fault == "HTML with 200":
        return 200, {"Content-Type": "text/html"}, b"<html>maintenance</html>"
    if fault == "an error with 200":
        return 200, JSON, b'{"error":{"code":"SIM_INTERNAL"},"code":"internal","message":"x"}'
    if fault == "truncated":
        return status, headers, body[: len(body) * 2 // 3]
    if fault == "wrong type":
        return status, {**headers, "Content-Type": "text/plain"}, body
    return reply


def pair_id_in(body: bytes) -> int | None:
    """Return the pair ID from the origin ID in the body of a create request."""
    start = body.find(b'"mm-')
    if start < 0:
        return None
    try:
        return int(body[start + 4 : body.index(b"-", start + 4)], 16)
    except ValueError:
        return None


def parts_of(request: HttpRequest, call: str, collection: str, ref: str) -> list[Part]:
    """Return one part for a single request, or one part for each write of a batch request."""
    if call != "bulk":
        record_key = collection, ref or str(pair_id_in(request.body or b""))
        return [(call, record_key, request.headers.get("If-Match", ""))]
    body = orjson.loads(request.body or b"")
    parts: list[Part] = []
    for write in body.get("items") or body["operations"]:
        if write["method"] == "POST":
            parts.append(("create", (collection, str(pair_id_in(orjson.dumps(write)))), ""))
        else:
            version = write.get("version", write.get("редакция"))
            parts.append(("put", (collection, write["id"]), f'"{version}"'))
    return parts


def accepted(parts: list[Part], status: int, body: bytes) -> list[Part]:
    """Return the writes that the system has accepted for asynchronous processing."""
    if status == ACCEPTED:
        return parts
    try:
        payload = orjson.loads(body) if len(parts) > 1 else {}
    except orjson.JSONDecodeError:
        return []
    responses = payload.get("items") or payload.get("results") or []
    return [
        part for part, response in zip(parts, responses, strict=False) if response.get("status") == ACCEPTED
    ]


def resolve_future(future: asyncio.Future[Any], value: Any) -> None:
    if not future.done():
        future.set_result(value)


def classify_request(request: HttpRequest) -> tuple[str, str, str]:
    """Return the call type, the collection and the record ID of a request."""
    path = "/" + request.url.partition("://")[2].partition("/")[2]
    route, _, query = path.partition("?")
    if "/oauth/" in route or "/esia-rs/" in route:
        return "token", "", ""
    if route.startswith("/api/gusmev/order/"):
        return "read", "requests", route.rpartition("/")[2]
    segments = parts(route, "/api/exchange/v1" if route.startswith("/api/exchange") else "/api/v1")
    collection, _, verb = segments[0].partition(":")
    if collection == "subscriptions":
        return "subscribe", "", ""
    if verb == "search" or (len(segments) == 2 and segments[1] == "search") or "origin=" in query:
        return "search", collection, ""
    if verb == "batch" or (len(segments) == 2 and segments[1] == "batch"):
        return "bulk", collection, ""
    if len(segments) == 2:
        return {"GET": "read", "PUT": "put", "DELETE": "delete"}[request.method], collection, segments[1]
    return ("create" if request.method == "POST" else "page"), collection, ""
