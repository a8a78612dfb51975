"""An in-memory FHIR R4 server, used as an HTTP transport. It returns at most 50 resources on a page."""

import hashlib
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import parse_qsl, urlencode, urlsplit

import orjson

from medmost.systems.http.transport import HttpRequest, HttpResponse

PAGE_SIZE = 50
BASE = "http://127.0.0.1:1/fhir"
Resource = dict[str, Any]
_REFERENCE_PARAMETERS = {"has-member": "hasMember", "patient": "participant"} | {
    name: name for name in ("result", "beneficiary", "schedule", "actor", "slot", "subject")
}


def _with_ranges(parameters: list[tuple[str, str]]) -> dict[str, str]:
    """Return the parameters by name. The limits of a repeated date are joined with `&`."""
    dates = {name for name, __ in parameters} & {"date", "start"}
    return dict(parameters) | {name: "&".join(v for n, v in parameters if n == name) for name in dates}


class FhirServer:
    """A server that caches searches unless told not to, and adds an OperationOutcome to each page.

    Attributes:
        ignores: The features that do not work: search, condition, once (conditional create), since, pages,
            sort, links, type history.
        foreign: Whether `Location` points to another host.
        silent: Whether writes return no resource.
        opaque: Whether version IDs are hashes.
        transactions: Whether the server declares transactions.
        atomic: Whether a transaction is all or nothing. Otherwise, its entries are applied one by one.
        lists_updates: Whether a type's history has entries for existing resources too.
        has_offsets: Whether searches accept `_offset`, and histories accept `_count`.
        tick: The time that passes with each write.
        before: A function that is called before each request.
    """

    def __init__(self) -> None:
        self.now = datetime(2026, 11, 23, 7, tzinfo=UTC)
        self.tick = timedelta(0)
        self.records: dict[str, dict[str, Resource]] = {}
        self.versions: dict[tuple[str, str], list[Resource | None]] = {}
        self.deleted: dict[str, list[dict[str, Any]]] = {}
        self.ignores: set[str] = set()
        self.foreign = self.silent = self.opaque = self.transactions = self.lists_updates = False
        self.atomic = True
        self.has_offsets = False
        self.page_size = PAGE_SIZE
        self.found_ids: set[str] = set()
        self.hosts: set[str] = set()
        self.requested_urls: list[str] = []
        self.written: list[Resource] = []
        self.referenced = False  # whether a delete fails because another resource refers to its target
        self.before: Callable[[HttpRequest], HttpResponse | None] = lambda _: None
        self._cache: dict[str, HttpResponse] = {}
        self._history_lengths: dict[str, int] = {}
        self._last_id = 0

    def put(self, resource: Resource, ref: str | None = None) -> Resource:
        self._last_id += 1
        type_ = resource["resourceType"]
        ref = ref or resource.get("id") or str(self._last_id)
        stored = {**resource, "id": ref, "meta": {**resource.get("meta", {}), **self._next_meta(type_, ref)}}
        self.records.setdefault(type_, {})[ref] = stored
        self.versions[type_, ref].append(stored)
        return stored

    def remove(self, type_: str, ref: str) -> None:
        meta = self._next_meta(type_, ref)
        del self.records[type_][ref]
        self.versions[type_, ref].append(None)
        entry = {
            "request": {"method": "DELETE", "url": f"{type_}/{ref}"},
            "response": {"etag": f'W/"{meta["versionId"]}"', "lastModified": meta["lastUpdated"]},
        }
        self.deleted.setdefault(type_, []).insert(0, entry)

    def _next_meta(self, type_: str, ref: str) -> dict[str, str]:
        self.now += self.tick
        version = str(len(self.versions.setdefault((type_, ref), [])) + 1)
        version = "v" + hashlib.sha256(version.encode()).hexdigest()[:8] if self.opaque else version
        return {"versionId": version, "lastUpdated": self.now.isoformat(timespec="milliseconds")}

    async def close(self) -> None: ...

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        url = urlsplit(request.url)
        self.hosts.add(url.netloc)
        self.requested_urls.append(request.url)
        response = self.before(request) or self._handle(request)
        is_read = request.method == "GET" or "_search" in url.path
        if is_read and request.headers.get("Cache-Control") != "no-cache":
            return self._cache.setdefault(f"{request.url} {request.body!r}", response)
        return response

    def _handle(self, request: HttpRequest) -> HttpResponse:
        url = urlsplit(request.url)
        type_, *rest = url.path.removeprefix("/fhir/").split("/")
        parameters = dict(parse_qsl(url.query))
        if not type_:
            return self._transaction(orjson.loads(request.body or b"")["entry"])
        if type_ == "metadata":
            return self._capabilities()
        if type_ == "_history" or rest[-1:] == ["_history"]:
            return self._history(request.url, type_, rest[0] if len(rest) > 1 else None, parameters)
        if rest == ["_search"]:
            return self._search(type_, dict(parse_qsl((request.body or b"").decode())))
        if request.method == "POST":
            return self._create(orjson.loads(request.body or b""), request.headers.get("If-None-Exist", ""))
        if not rest:
            return self._search(type_, _with_ranges(parse_qsl(url.query)))
        if len(rest) == 3:
            versions = filter(None, self.versions.get((type_, rest[0]), []))
            version = next((r for r in versions if r["meta"]["versionId"] == rest[2]), None)
            return self.respond(200 if version else 404, version)
        return self._instance(request, type_, rest[0])

    def _instance(self, request: HttpRequest, type_: str, ref: str) -> HttpResponse:
        resource = self.records.get(type_, {}).get(ref)
        if resource is None:
            return self.respond(410 if (type_, ref) in self.versions else 404)
        if request.method == "DELETE":  # like HAPI FHIR, this ignores If-Match
            if self.referenced:
                return self.reject(409, "still referenced")
            self.remove(type_, ref)
            return self.respond(204)
        if request.method == "PUT":
            is_current = request.headers["If-Match"] == f'W/"{resource["meta"]["versionId"]}"'
            if not is_current and "condition" not in self.ignores:
                return self.reject(409, "another version is current")
            self.written.append(body := orjson.loads(request.body or b""))
            if body.get("id") != ref:
                return self.reject(400, "no id")
            resource = self.put(body, ref)
        return self.respond(200, resource)

    def _transaction(self, entries: list[Resource]) -> HttpResponse:
        def is_stale(request: Resource) -> bool:
            type_, ref = request["url"].split("/")
            return request["ifMatch"] != f'W/"{self.records[type_][ref]["meta"]["versionId"]}"'

        def apply(entry: Resource) -> Resource:
            if is_stale(entry["request"]):
                return {"response": {"status": "412"}}
            self.written.append(entry["resource"])
            return {"resource": self.put(entry["resource"]), "response": {"status": "200 OK"}}

        if self.atomic and any(is_stale(entry["request"]) for entry in entries):
            return self.reject(409, "another version is current")
        return self.respond(200, {"entry": [apply(entry) for entry in entries]})

    def _capabilities(self) -> HttpResponse:
        if self.transactions:
            return self.respond(200, {"rest": [{"mode": "server", "interaction": [{"code": "transaction"}]}]})
        if "type history" not in self.ignores:
            return self.respond(200, {"resourceType": "CapabilityStatement"})
        types = [{"type": type_, "interaction": [{"code": "search-type"}]} for type_ in self.records]
        rest = {"mode": "server", "resource": types, "interaction": [{"code": "history-system"}]}
        return self.respond(200, {"resourceType": "CapabilityStatement", "rest": [rest]})

    def _history(self, url: str, type_: str, ref: str | None, parameters: dict[str, str]) -> HttpResponse:
        """Return a page of deletes. Without `_since`, the server reuses the length that it counted first."""
        if type_ == "_history":
            entries = [entry for deleted in self.deleted.values() for entry in deleted]
        elif ref is None and "type history" in self.ignores:
            return self.reject(405, "not supported")
        else:
            entries = self.deleted.get(type_, [])
        since = datetime.fromisoformat(parameters.get("_since", "1970-01-01T00:00:00Z"))
        entries = [
            e
            for e in entries
            if datetime.fromisoformat(e["response"].get("lastModified", str(self.now))) >= since
        ]
        if self.lists_updates and ref is None:
            entries += [
                {"resource": resource}
                for resource in self.records.get(type_, {}).values()
                if since <= self.now
            ]
        if ref is not None:
            entries = [entry for entry in entries if entry["request"]["url"].endswith(f"/{ref}")]
            entries += [
                {"resource": resource} for resource in self.versions.get((type_, ref), []) if resource
            ]
        start = int(parameters.get("_offset", 0))
        count = int(parameters.get("_count", PAGE_SIZE))
        end = start + (min(count, self.page_size) if self.has_offsets else self.page_size)
        length = len(entries)
        if "_since" not in parameters:
            length = self._history_lengths.setdefault(url.partition("?")[0], length)
        following = f"{url.partition('&_offset')[0]}&_offset={end}"
        links = [{"relation": "next", "url": following}] if length > end else []
        return self.respond(200, {"link": links, "entry": entries[start:end]})

    def _create(self, body: Resource, condition: str) -> HttpResponse:
        assert "id" not in body
        self.written.append(body)
        is_conditional = condition and "once" not in self.ignores
        candidates = self.records.get(body["resourceType"], {}).values() if is_conditional else ()
        existing = [r for r in candidates if self._matches(r, "identifier", condition.partition("=")[2])]
        created = existing[0] if existing else self.put(body)
        base = "http://elsewhere.invalid/fhir" if self.foreign else BASE
        headers = {"Location": f"{base}/{created['resourceType']}/{created['id']}/_history/1"}
        return self.respond(201, None if self.silent else created, headers)

    def _matches(self, resource: Resource, name: str, value: str) -> bool:
        values = set(value.split(","))
        if name == "identifier" and "search" not in self.ignores:
            return any(
                values & {f"{i.get('system')}|{i.get('value')}", f"{i.get('system')}|"}
                for i in resource.get("identifier", [])
            )
        if name == "_lastUpdated" and "since" not in self.ignores:
            updated = datetime.fromisoformat(resource["meta"]["lastUpdated"])
            limit = datetime.fromisoformat(value[2:])
            return updated < limit if value.startswith("lt") else updated >= limit
        if name in ("date", "start") and "&" in value:
            return all(self._matches(resource, name, limit) for limit in value.split("&"))
        if name in ("date", "start") and value.startswith("ge"):
            return datetime.fromisoformat(resource["start"]) >= datetime.fromisoformat(value[2:])
        if name in ("date", "start") and value.startswith("lt"):
            return datetime.fromisoformat(resource["start"]) < datetime.fromisoformat(value[2:])
        if name == "actor" and "participant" in resource:
            return self._matches(resource, "patient", value)
        if name in ("date", "start"):
            return datetime.fromisoformat(resource["start"]) == datetime.fromisoformat(value)
        if name == "slot":  # like HAPI, find nothing by a deleted Slot
            values &= {f"Slot/{id_}" for id_ in self.records.get("Slot", {})}
        if name in _REFERENCE_PARAMETERS:
            text = orjson.dumps(resource.get(_REFERENCE_PARAMETERS[name])).decode()
            return not values.isdisjoint(re.findall(r"[A-Z]\w+/[\w.-]+", text))
        return resource["id"] in values if name == "_id" else True

    def _search(self, type_: str, parameters: dict[str, str]) -> HttpResponse:
        ids = set(parameters["_id"].split(",")) if "_id" in parameters else None
        stored = [r for id_, r in self.records.get(type_, {}).items() if ids is None or id_ in ids]
        matches = [r for r in stored if all(self._matches(r, *item) for item in parameters.items())]
        if "_sort" in parameters and "sort" not in self.ignores:
            matches.sort(key=lambda r: r["meta"]["lastUpdated"], reverse=parameters["_sort"].startswith("-"))
        offset = parameters.get("_offset", 0) if self.has_offsets or "links" in self.ignores else 0
        start = 0 if "pages" in self.ignores else int(parameters.get("page", offset))
        size = min(int(parameters.get("_count", PAGE_SIZE)), self.page_size)
        self.found_ids.update(resource["id"] for resource in matches[start : start + size])
        page = [{"resource": r, "search": {"mode": "match"}} for r in matches[start : start + size]]
        outcome = {
            "resource": {"resourceType": "OperationOutcome", "issue": []},
            "search": {"mode": "outcome"},
        }
        body: dict[str, Any] = {"total": len(matches)} | ({"entry": [*page, outcome]} if page else {})
        if len(matches) > start + size and "links" not in self.ignores:
            following = urlencode({**parameters, "page": start + size})
            body["link"] = [{"relation": "next", "url": f"{BASE}/{type_}?{following}"}]
        return self.respond(200, body)

    def reject_pages_with(self, type_: str, ids: set[str], status: int) -> None:
        """Fail every response that contains one of these resources, as HAPI FHIR's access control does."""

        def respond(request: HttpRequest) -> HttpResponse:
            response = self._handle(request)
            body = orjson.loads(response.body or b"{}")
            resources = [body, *(entry.get("resource", {}) for entry in body.get("entry", []))]
            is_failed = any(r.get("resourceType") == type_ and r.get("id") in ids for r in resources)
            return self.reject(status, "no") if is_failed else response

        self.has_offsets = True
        self.lists_updates = True
        self.before = respond

    def reject(self, status: int, text: str) -> HttpResponse:
        issue = {"severity": "error", "code": "processing", "details": {"text": text}}
        return self.respond(status, {"resourceType": "OperationOutcome", "issue": [issue]})

    def respond(self, status: int, body: Any = None, headers: dict[str, str] | None = None) -> HttpResponse:
        date = (self.now + timedelta(seconds=1)).strftime("%a, %d %b %Y %H:%M:%S GMT")
        all_headers = {"Content-Type": "application/fhir+json", "Date": date, **(headers or {})}
        return HttpResponse(status, all_headers, b"" if body is None else orjson.dumps(body))
