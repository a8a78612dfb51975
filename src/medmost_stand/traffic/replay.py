"""A server that replays the response of the most similar recorded request.

Requests are matched by method, path and query parameter names. Among the matches, the one that shares the
most query and body values is chosen, and unused ones are preferred. Repeated requests therefore receive their
responses in the recorded order, and then the last response again.

If a recorded response echoed a value of its request, such as an origin ID, the replayed response echoes the
current value. A record that was never fetched by ID is taken from a list or write response.
"""

import base64
import copy
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, urlsplit

import orjson
from aiohttp import web

from medmost_stand.traffic.tape import TOKENS, Exchange, public_path, public_query

_Key = tuple[str, str, tuple[str, ...]]


@dataclass(slots=True)
class _Recorded:
    exchange: Exchange
    leaves: set[tuple[str, Any]]
    used: int = 0


class Replay:
    """Replays a recording. Requests without a match receive the status 501 and are listed in `missed`."""

    def __init__(self, exchanges: Sequence[Exchange]) -> None:
        self._recorded: dict[_Key, list[_Recorded]] = defaultdict(list)
        for item in exchanges:
            self._recorded[_key(item.method, item.path, item.query)].append(
                _Recorded(item, _all_leaves(item.query, item.body))
            )
        self.served = 0
        self.missed: list[str] = []

    def app(self) -> web.Application:
        """Return an application that serves the recording, and its statistics at `GET /stand/replay`."""
        app = web.Application(client_max_size=64 * 1024 * 1024)
        app.router.add_get("/stand/replay", self._report)
        app.router.add_route("*", "/{path:.*}", self._serve)
        return app

    async def _report(self, _: web.Request) -> web.Response:
        payload = {"answered": self.served, "missed": self.missed}
        return web.Response(body=orjson.dumps(payload), content_type="application/json")

    async def _serve(self, request: web.Request) -> web.Response:
        raw, _, text = request.raw_path.partition("?")
        path = public_path(raw, None)
        query = public_query(text, None)
        body = _parsed(await request.read())
        key = _key(request.method, path, query)
        if (
            key not in self._recorded
            and request.method == "GET"
            and (record := self._find_record(path)) is not None
        ):
            self.served += 1
            return web.Response(body=orjson.dumps(record), content_type="application/json")
        if key not in self._recorded:
            self.missed.append(f"{request.method} {path}")
            payload = {"code": "not_recorded", "message": f"В записи нет ответа на {request.method} {path}"}
            return web.Response(status=501, body=orjson.dumps(payload), content_type="application/json")
        self.served += 1
        match = self._best_match(self._recorded[key], _all_leaves(query, body))
        match.used += 1
        return _response(match.exchange, body)

    def _find_record(self, path: str) -> dict[str, Any] | None:
        """Find a record in the recorded responses of its collection, or return None."""
        collection, _, ref = path.rpartition("/")
        responses = (
            item.exchange.answer
            for (_, at, _), recorded in self._recorded.items()
            if at == collection or at.startswith(f"{collection}/")
            for item in recorded
        )
        return next(
            (item for response in responses for item in _objects(response) if str(item.get("id")) == ref),
            None,
        )

    @staticmethod
    def _best_match(recorded: list[_Recorded], current: set[tuple[str, Any]]) -> _Recorded:
        last = recorded[-1]
        return max(
            recorded,
            key=lambda item: (len(item.leaves & current), -item.used, item is last and item.used > 0),
        )


def _objects(value: Any) -> Iterator[dict[str, Any]]:
    """Yield every object in a JSON value."""
    if isinstance(value, dict):
        yield value
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from _objects(inner)


def _key(method: str, path: str, query: Sequence[tuple[str, str]]) -> _Key:
    return method, path, tuple(sorted({name for name, _ in query}))


def _parsed(body: bytes) -> Any:
    try:
        return orjson.loads(body) if body else None
    except orjson.JSONDecodeError:
        return None


def _leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from _leaves(inner, f"{path}/{name}")
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield from _leaves(inner, f"{path}/{index}")
    else:
        yield path, value


def _all_leaves(query: Sequence[tuple[str, str]], body: Any) -> set[tuple[str, Any]]:
    return {(f"?{name}", value) for name, value in query} | set(_leaves(body))


def _response(exchange: Exchange, body: Any) -> web.Response:
    headers = {name: value for name, value in exchange.answer_headers.items() if name != "content-type"}
    if "location" in headers:
        headers["location"] = quote(urlsplit(headers["location"]).path)
    if exchange.answer is None:
        return web.Response(status=exchange.status, headers=headers)
    if isinstance(exchange.answer, dict) and "$bytes" in exchange.answer:
        return web.Response(status=exchange.status, headers=headers, body=b" " * exchange.answer["$bytes"])
    response = _echoed(copy.deepcopy(exchange.answer), dict(_leaves(exchange.body)), dict(_leaves(body)))
    for name in TOKENS:
        if isinstance(response, dict) and isinstance(response.get(name), dict):
            response[name] = token(response[name].get("$token"))
    return web.Response(
        status=exchange.status, headers=headers, body=orjson.dumps(response), content_type="application/json"
    )


def _echoed(response: Any, recorded: dict[str, Any], current: dict[str, Any]) -> Any:
    """Replace the values that the response echoed from the recorded request with the current ones."""
    if not isinstance(response, dict):
        return response
    for path, old in recorded.items():
        new = current.get(path, old)
        name = path.removeprefix("/")
        if new != old and "/" not in name and response.get(name) == old:
            response[name] = new
    return response


def token(life: int | None) -> str:
    """Return an unsigned JWT that is valid from now on, for `life` seconds or one hour."""
    now = int(time.time())
    claims = {"iat": now, "nbf": now, "exp": now + (life or 3600), "iss": "replay"}
    parts = (orjson.dumps({"alg": "none", "typ": "JWT"}), orjson.dumps(claims), b"replay")
    return ".".join(base64.urlsafe_b64encode(part).rstrip(b"=").decode() for part in parts)
