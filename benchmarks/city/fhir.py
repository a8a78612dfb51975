"""The city's clinics on a third-party FHIR server, behind a proxy that counts the requests."""

import time
from collections.abc import AsyncIterator, Iterable
from itertools import islice
from pathlib import Path

import aiohttp
from aiohttp import hdrs, web
from yarl import URL

from benchmarks.city.population import Population, mappings
from benchmarks.city.systems import System
from medmost.domain.record import Doc, Side
from medmost_demo.fhir_clinic import BATCH_SIZE, ORDER, Known, put_all, resources

CONNECTION_HEADERS = (hdrs.CONTENT_ENCODING, hdrs.CONTENT_LENGTH, hdrs.TRANSFER_ENCODING)


class FhirSource(System):
    """A replacement for EMIAS. The server at `url` gets all records at startup, and changes by `publish`."""

    def __init__(self, folder: Path, population: Population, url: str) -> None:
        super().__init__(folder, Side.EMIAS, population)
        self._url = url
        self._known: Known = {}
        self.spans: list[tuple[float, float]] = []  # when each request was forwarded and answered

    def application(self) -> web.Application:
        application = super().application()  # for its token endpoint
        application.router.add_route("*", "/fhir{rest:.*}", self._forward)
        application.cleanup_ctx.append(self._connected)
        return application

    async def _connected(self, _: web.Application) -> AsyncIterator[None]:
        async with aiohttp.ClientSession(headers={"Accept": "application/fhir+json"}) as self._session:
            for kind in ORDER:
                await self.publish(kind, self.collections[kind])
            yield

    async def publish(self, kind: str, docs: Iterable[Doc]) -> None:
        remaining = iter(docs)
        while batch := [(doc["id"], doc) for doc in islice(remaining, BATCH_SIZE)]:
            converted = list(resources({mappings()[kind].kind.collection: batch}, self._known))
            for resource in converted:
                if kind == "result" and "issued" not in resource:
                    del resource["status"]  # a server rejects an invalid date, so use another error
            await put_all(self._session, self._url, converted)

    async def _forward(self, request: web.Request) -> web.Response:
        """Forward a request with its Host header, so that the links to further pages lead to the proxy."""
        forwarded = time.monotonic()
        url = URL(self._url).join(request.rel_url)
        data = await request.read() or None
        async with self._session.request(request.method, url, headers=request.headers, data=data) as response:
            body = await response.read()
            headers = response.headers.copy()
        for name in CONNECTION_HEADERS:
            headers.popall(name, None)
        self.spans.append((forwarded, time.monotonic()))
        self.calls["fhir"] += 1
        self.listed += body.count(b'"fullUrl"')
        return web.Response(body=body, status=response.status, headers=headers)
