"""A gateway in virtual time that stays slow, throttled or unreliable."""

import asyncio
import random
from collections import Counter
from dataclasses import dataclass

import orjson

from medmost.systems.http.transport import HttpResponse, NoResponse
from simulation.transport import Headers

REJECTION_SECONDS = 0.01


@dataclass(frozen=True)
class Condition:
    seconds: float = 0.05
    list_seconds: float = 0  # for a list, except the health check
    error_share: float = 0
    error: int | None = 502  # None resets the connection
    connections: int = 0
    per_second: float = 0
    burst: int = 1
    per_minute: int = 0  # in fixed windows
    has_retry_after: bool = False  # a rejection names the end of the minute
    limit_status: int = 429
    max_rows: int = 0  # a longer list gets status 504


class Gateway:
    """A transport in front of `upstream`. `rule` can return a status with which to reject a request."""

    def __init__(self, upstream):
        self._upstream = upstream
        self._active = 0
        self.rule = lambda _: None
        self.apply(Condition())

    def apply(self, condition):
        self.condition = condition
        self.statuses = Counter()
        self.requests = []
        self._random = random.Random(1)
        self._bucket_empty_at = 0.0
        self._minutes = Counter()

    def _exceeds_limit(self, now):
        condition = self.condition
        self._minutes[now // 60] += 1
        if condition.per_second:
            if self._bucket_empty_at - now > (condition.burst - 1) / condition.per_second:
                return True
            self._bucket_empty_at = max(self._bucket_empty_at, now) + 1 / condition.per_second
        return (
            0 < condition.per_minute < self._minutes[now // 60] or 0 < condition.connections <= self._active
        )

    async def __call__(self, request):
        condition = self.condition
        loop = asyncio.get_running_loop()
        self.requests.append(request)
        if status := self.rule(request):
            return await self._reject(status)
        if self._exceeds_limit(loop.time()):
            return await self._reject(condition.limit_status)
        if self._random.random() < condition.error_share:
            return await self._reject(condition.error)
        response = await self._upstream(request)
        rows = count_rows(request, response)
        if 0 < condition.max_rows < (rows or 0):
            return await self._reject(504, 10)
        seconds = condition.seconds if rows is None else max(condition.seconds, condition.list_seconds)
        seconds *= self._random.uniform(0.9, 1.1)
        self._active += 1
        try:
            await asyncio.sleep(min(seconds, request.timeout))
        finally:
            self._active -= 1
        if seconds > request.timeout:
            self.statuses["timeout"] += 1
            raise NoResponse("timeout", arrived=True)
        self.statuses[response.status] += 1
        return HttpResponse(
            response.status, Headers({**response.headers, "X-Environment": "stand"}), response.body
        )

    async def _reject(self, status, seconds=REJECTION_SECONDS):
        self.statuses[status] += 1
        await asyncio.sleep(seconds)
        if status is None:
            raise NoResponse("reset", arrived=True)
        headers = {"Content-Type": "text/html"}
        if self.condition.has_retry_after:
            headers["Retry-After"] = str(60 - int(asyncio.get_running_loop().time() % 60))
        return HttpResponse(status, Headers(headers), b"<html></html>")

    async def close(self):
        return


def page_size(request):
    """Return the size that a request for a list asks for, or None for another request."""
    parameters = (part.partition("=") for part in request.url.partition("?")[2].lower().split("&"))
    return next((int(value) for name, _, value in parameters if name.endswith(("size", "_count"))), None)


def count_rows(request, response):
    if page_size(request) in (None, 1) or response.status != 200:
        return None
    return max(
        (len(value) for value in orjson.loads(response.body).values() if isinstance(value, list)), default=0
    )
