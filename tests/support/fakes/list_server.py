"""A list endpoint with each style of pagination, and a connector for it."""

from typing import Any
from urllib.parse import parse_qs, urlsplit

import msgspec
import orjson

from contract.system_harness import MemoryVault
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.settings import EmiasSettings

BASE = "http://127.0.0.1:1"
RECORDS = [
    {"id": str(n), "version": n + 1, "updatedAt": f"2026-01-{n + 1:02}T10:00:00+03:00"} for n in range(7)
]
DATE = "Wed, 23 Dec 2026 10:00:00 GMT"


class ListServer:
    """A server with two records per page, whose responses are built by `build_response`."""

    def __init__(self, respond: Any) -> None:
        self.build_response = respond
        self.requests: list[str] = []
        self.date = DATE

    async def close(self) -> None: ...

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        url = urlsplit(request.url)
        self.requests.append(f"{url.netloc}{url.path}?{url.query}")
        start = int(parse_qs(url.query).get("at", ["0"])[0])
        rows = RECORDS[start : start + 2]
        after = start + 2 if start + 2 < len(RECORDS) else None
        body, headers = self.build_response(rows, after)
        return HttpResponse(
            200, {"Content-Type": "application/json", "Date": self.date, **headers}, orjson.dumps(body)
        )


def connected(
    lister: ListServer, page_size: int = 1000, file: dict[str, Any] | None = None, **keywords: Any
) -> DeclarativeSystem:
    """Return a connector for `file`, or for EMIAS without a login and with these list keywords."""
    if file is None:
        file = msgspec.to_builtins(shipped("emias"))
        file["login"] = {"by": "none"}
        file["list"] = {"ask": {"since": "{since}", "size": "{size}"}, **keywords}
    system = msgspec.convert(file, type(shipped("emias")))
    settings = EmiasSettings(
        base_url=BASE,
        webhook_secret="",
        client_id="",
        client_secret="",
        api_key="",
        collections={"policy": "policies"},
        page_size=page_size,
    )
    return connect_emias(settings, MemoryVault(), MachineClock(), transport=lister, system=system)
