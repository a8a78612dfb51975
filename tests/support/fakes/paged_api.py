"""A list endpoint with every common style of pagination, whose rows can change between requests."""

import base64
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from urllib.parse import parse_qsl, urlencode, urlsplit

import msgspec
import orjson

from contract.system_harness import MemoryVault
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from medmost.systems.http.transport import HttpResponse
from medmost.systems.settings import EmiasSettings

START = datetime(2026, 11, 23, 7, tzinfo=UTC)


class PagedApi:
    """`style` is how a response identifies the next page: `page`, `offset`, `encoded` or `keyset`.

    With `top`, the size parameter limits the entire result, as in OData. `cap` is the largest page.
    """

    def __init__(self, times, *, style="page", by_time=False, cap=1000, total_at=None, top=False):
        self.rows = {100 + 2 * n: (time, 1) for n, time in enumerate(times)}  # ID -> second, version
        self.style = style
        self.by_time = by_time
        self.cap = cap
        self.total_at = total_at
        self.top = top
        self.now = max(times, default=0) + 1000
        self.calls = 0
        self.count = lambda matching: matching  # returns the total for the number of matching rows
        self.before_call = lambda number: None

    def save(self, id_):
        self.rows[id_] = (self.now, self.now)

    async def close(self): ...

    async def __call__(self, request):
        self.calls += 1
        self.now += 1
        self.before_call(self.calls)
        date = format_datetime(START + timedelta(seconds=self.now), usegmt=True)
        query = dict(parse_qsl(urlsplit(request.url).query))
        since = (datetime.fromisoformat(query["since"]) - START).total_seconds() if "since" in query else 0
        keys = sorted((time * self.by_time, id_) for id_, (time, _) in self.rows.items() if time >= since)
        total = self.count(len(keys))
        requested = int(query.get("size", self.cap))
        size = self.cap if self.top else min(requested, self.cap)
        keys = keys[:requested] if self.top else keys
        start = self._start(query, keys, size)
        if self.style == "page" and start and start >= len(keys):
            return HttpResponse(404, {"Date": date}, b'{"code": "invalid_page"}')
        page = keys[start : start + size]
        token = self._token(start + size, size, page[-1]) if start + size < len(keys) else None
        body = {
            "rows": [self._row(id_) for _, id_ in page],
            "token": token,
            "next": token and "?" + urlencode(query | {"at": token}),
        }
        if self.total_at:
            body[self.total_at] = total
        return HttpResponse(200, {"Date": date}, orjson.dumps(body))

    def _row(self, id_):
        time, version = self.rows[id_]
        return {"id": id_, "version": version, "saved": (START + timedelta(seconds=time)).isoformat()}

    def _start(self, query, keys, size):
        if "at" not in query:
            return 0
        if self.style == "keyset":
            last = tuple(map(int, query["at"].split("x")))
            return sum(key <= last for key in keys)
        if self.style == "encoded":
            return orjson.loads(base64.b64decode(query["at"]))["offset"]
        return (int(query["at"]) - 1) * size if self.style == "page" else int(query["at"])

    def _token(self, offset, size, last):
        return {
            "page": str(offset // size + 1),
            "offset": str(offset),
            "encoded": base64.b64encode(orjson.dumps({"offset": offset})).decode(),
            "keyset": f"{last[0]}x{last[1]}",
        }[self.style]

    def connect(self, by, page_size=1000, **pages):
        """Return a client that reads this API with a pagination method and other keys of `pages`."""
        ask = {"since": "{since}", "size": "{size}"}
        listing = {"ask": ask, "items": "rows", "order": "changed" if self.by_time else "any"}
        if by == "border":
            listing["ask"] = ask | {"at": "{page}" if self.style == "page" else "{offset}"}
            listing["empty"] = [] if "total" in pages else [404]
            pages = {"first": int(self.style == "page")} | pages
        elif by != "whole":
            listing["next"] = ask | {"at": "{token}"}
            pages = {"at": "next" if by == "link" else "token"} | pages
        file = {
            "system": "paged",
            "title": {"ru": "Клиника", "en": "Clinic"},
            "login": {"by": "none"},
            "records": "/{collection}",
            "record": {"id": "id", "version": {"at": "version"}, "changed": {"at": "saved"}},
            "list": listing | {"pages": {"by": by} | pages},
            "errors": {"code": ["code"]},
        }
        empty = dict.fromkeys(("client_id", "client_secret", "api_key", "webhook_secret"), "")
        settings = EmiasSettings(
            base_url="http://clinic.invalid", collections={"policy": "rows"}, page_size=page_size, **empty
        )
        system = msgspec.convert(file, SystemFile)
        return connect_emias(settings, MemoryVault(), MachineClock(), transport=self, system=system)
