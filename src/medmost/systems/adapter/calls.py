"""HTTP requests built from a system's definition file."""

import re
from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import Any
from urllib.parse import unquote, urlencode

from medmost.domain.errors import Refused
from medmost.domain.record import Doc, Side
from medmost.systems.adapter.body_errors import envelope_of
from medmost.systems.adapter.definition.language import (
    ROOT_PATH,
    Body,
    Bulk,
    FindByKey,
    FindByOrigin,
    Method,
    RequestTemplate,
    SystemFile,
)
from medmost.systems.adapter.paths import keys_at, path_reader, sign_reader
from medmost.systems.adapter.patients import PATIENT
from medmost.systems.adapter.templates import Values, filled_all, filled_body, names_in
from medmost.systems.error_mapping import invalid_response_error
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.client import FORM_CONTENT_TYPE, TOKEN_PLACEHOLDER, HttpClient, encode_json
from medmost.systems.http.limits import Operation
from medmost.systems.http.urls import query, segment
from medmost.translation import gettext as _

_ID = re.compile(r"([^/?]+)(?:/_history/[^/?]*)?/?$")
"""The ID at the end of a URL, optionally followed by a version or a slash."""
_KEY = re.compile(r"\w+\((?:\w+=)?(?:guid)?'?([^'()]+)'?\)")
"""An ID in parentheses after the name of its collection, as in `Patients(17)`."""
_FIRST_PAGE: Values = MappingProxyType({})
NO_CONTENT = 204
HTTP_ERRORS = 400
HEADER = "header "
"""The prefix of a path that refers to a response header."""


class RequestBuilder:
    """A builder of URLs, parameters and bodies. `until` is always a deadline on the monotonic clock."""

    def __init__(self, http: HttpClient, system: SystemFile, collections: Mapping[str, str]) -> None:
        self.side: Side = http.side
        self.clock = http.clock
        self.page_sizes = http.page_sizes
        self._http = http
        self._system = system
        self._names = collections
        self._keys = {
            id(getattr(system, key)): key for key in ("read", "document", "create", "change", "delete")
        }
        self._envelope = envelope_of(system)
        self._records = {
            kind: system.records.replace("{collection}", name) for kind, name in collections.items()
        }
        self._empty_codes = (*map(str, system.list.empty),)
        self._ok_statuses = (
            200,
            *(entry for entry in system.list.empty if isinstance(entry, int) and entry < 600),
        )
        self._id = path_reader(system.record.id_at)
        self._single_depth = _depth_of(system.answer.record)
        self._list_depth = _depth_of(system.list.items) + 1 + _depth_of(system.list.record)
        skip = system.list.skip
        self._skipped = sign_reader(skip) if skip is not None else None
        paths = (*system.list.pages.paths, system.list.clock, system.tombstones and system.tombstones.next)
        self._headers = [path for path in paths if isinstance(path, str) and path.startswith(HEADER)]

    # Single records
    async def on_record(
        self,
        operation: Operation,
        method: Method,
        request: RequestTemplate,
        *,
        kind: str,
        ref: str | None,
        until: float,
        values: Values | None = None,
        body: Any = None,
        ok: tuple[int, ...] = (200,),
    ) -> SystemResponse:
        """Send a request for one record.

        `method` and `body` are defaults that the definition can override.
        """
        values = values or {}
        if request.at is not None:
            route = self._route(request.at, kind)
        else:
            route = self._records[kind] if ref is None else self._records[kind] + "/{id}"
        if request.body is not None:
            body = filled_body(request.body, self._known(kind, {**values, "record": body}))
        path = route if ref is None else route.replace("{id}", segment(ref))
        if "{" in path:
            path = _filled_path(path, self._known(kind, values))
        return await self._http.call(
            Call(
                operation=operation,
                method=request.method or method,
                route=route,
                path=path + query(filled_all(request.ask, self._known(kind, values)))
                if request.ask
                else path,
                until=until,
                headers=filled_all(request.headers, values) if request.headers else {},
                body=None if body is None else self._encoded(body),
                content_type=self._system.accepts,
                ok=ok,
                kind=kind,
                defined_by=(kind, self._keys.get(id(request), "")),
                rules=self._envelope,
                record_depth=None if request is self._system.document else self._single_depth,
            )
        )

    async def in_bulk(
        self, definition: Bulk, kind: str, writes: list[Any], until: float
    ) -> tuple[Call, list[SystemResponse]]:
        """Send several writes in one request. Return the request and the response to each write."""
        route = self._route(definition.at, kind)
        body = filled_body(definition.body, self._known(kind, {"writes": writes}))
        call = Call(
            operation="write",
            method="POST",
            route=route,
            path=route,
            until=until,
            body=self._encoded(body),
            content_type=self._system.accepts,
            ok=(200, 207),
            rules=self._envelope,
        )
        results = path_reader(definition.answers)((await self._http.call(call)).object())
        if not isinstance(results, list) or len(results) != len(writes):
            raise invalid_response_error(
                self.side, _("the number of results in the bulk response does not match the number of writes")
            )
        return call, [self._bulk_item_response(definition, item) for item in results]

    def _bulk_item_response(self, config: Bulk, item: Any) -> SystemResponse:
        """Convert one item of a bulk response to the response of an individual write."""
        status = path_reader(config.status)(item)
        if not isinstance(status, int):
            return SystemResponse(self.side, 500, {}, b"")  # the outcome is unknown until a read-back
        if status < HTTP_ERRORS:
            body = path_reader(config.record)(item)
        else:
            body = item if config.refusal is None else path_reader(config.refusal)(item)
        return SystemResponse(self.side, status, {}, b"" if body is None else encode_json(body))

    def record_of(self, kind: str, response: SystemResponse) -> Any:
        """Return the record in a response, or None if it contains none."""
        path = self._system.answer.record
        body = response.object()
        body.pop("@odata.context", None)  # it describes the response, so a listed record does not have it
        return body if path is None else self._reader(kind, path)(body)

    # Lists
    async def search(
        self,
        kind: str,
        until: float,
        *,
        at: str = "{records}",
        method: Method = "GET",
        parameters: Body | None = None,
        values: Values | None = None,
        ref: str | None = None,
        link: str | None = None,
        defined_by: str = "list",
    ) -> SystemResponse:
        """Request a list. GET sends the parameters in the URL, and other methods send them in the body.

        `link` is the URL of a page, if the system provided it.
        """
        route = self._route(at, kind)
        body = None
        known = self._known(kind, values or {})
        path = _filled_path(route if ref is None else route.replace("{id}", segment(ref)), known)
        if link is not None:
            path = self._linked_path(path, link)
        elif method == "GET":
            path += query(filled_all(parameters or {}, known))
        else:
            body = self._encoded(filled_body(parameters or {}, known))
        return await self._read(method, route, path, until, body, defined_by=(kind, defined_by))

    async def find_by_origin(
        self, kind: str, definition: FindByOrigin, origin: str, until: float, paging: Values = _FIRST_PAGE
    ) -> SystemResponse:
        return await self.search(
            kind,
            until,
            at=definition.at,
            method=definition.method,
            parameters={**definition.ask, **paging},
            values={"origin": origin},
            defined_by="find.origin",
        )

    async def find_by_key(
        self, kind: str, definition: FindByKey, natural: Doc, until: float, paging: Values = _FIRST_PAGE
    ) -> SystemResponse:
        """Search by natural key, in the format that the definition specifies for the kind.

        `paging` selects a later page. It is sent where the list sends it: in the URL or in the body.
        """
        route = self._route(definition.at, kind)
        path = _filled_path(route, self._known(kind, {}))
        if kind in definition.form:
            form = {**_key_members(definition.form[kind], natural), **paging}
            return await self.post_form(path, form, until, route=route)
        if definition.method == "GET":
            parameters = {**_key_members(definition.fields[kind], natural), **paging}
            return await self.search(
                kind, until, at=definition.at, parameters=parameters, defined_by="find.key"
            )
        key: Any = _key_members(definition.fields[kind], natural) if kind in definition.fields else natural
        if isinstance(definition.body, dict):
            key = filled_body(definition.body, self._known(kind, {"key": key}))
        if self._system.list.method == "GET":
            path += query(filled_all(paging, {}))
        else:
            key = {**key, **paging}
        return await self._read(
            definition.method, route, path, until, self._encoded(key), defined_by=(kind, "find.key")
        )

    async def post_form(
        self, path: str, form: Mapping[str, Any], until: float, *, route: str = ""
    ) -> SystemResponse:
        body = urlencode(form).encode()
        return await self._read(
            "POST",
            route or path,
            path,
            until,
            body,
            defined_by=("", "find.key"),
            content_type=FORM_CONTENT_TYPE,
        )

    async def _read(
        self,
        method: Method,
        route: str,
        path: str,
        until: float,
        body: bytes | None,
        *,
        defined_by: tuple[str, str],
        content_type: str = "",
    ) -> SystemResponse:
        call = Call(
            operation="read",
            method=method,
            route=route,
            path=path,
            until=until,
            body=body,
            content_type=content_type or self._system.accepts,
            defined_by=defined_by,
            is_page=defined_by[1] == "list",
            ok=self._ok_statuses,
            rules=self._envelope,
            record_depth=self._list_depth,
        )
        try:
            return await self._http.call(call)
        except Refused as rejection:
            if rejection.said not in self._empty_codes:
                raise
            return SystemResponse(self.side, NO_CONTENT, {}, b"")

    def page_of(self, response: SystemResponse) -> Doc:
        """Return the response body with the configured headers. A bare list is stored under `ROOT_PATH`."""
        found_nothing = response.status != 200  # the status is listed in `list.empty`
        data = [] if found_nothing else response.object_or_list()
        return self.with_headers({ROOT_PATH: data} if isinstance(data, list) else data, response)

    def with_headers(self, page: Doc, response: SystemResponse) -> Doc:
        """Return the page with the headers that the definition refers to added as members."""
        for path in self._headers:
            if (value := _header(response.headers, path.removeprefix(HEADER))) is not None:
                page = {**page, path: value}
        return page

    def rows(self, kind: str, page: Doc, items: str, record: str | None) -> list[Any]:
        """Return the records of a page. Raises Transient MM-SYS-PAGE if it has no record list."""
        rows = self.items(kind, page, items, record)
        if self._skipped is not None:
            rows = [row for row in rows if not self._skipped(row)]
        return rows if record is None else [path_reader(record)(row) for row in rows]

    def items(self, kind: str, page: Doc, items: str, record: str | None) -> list[Any]:
        """Return the items of a page, including those that are not records."""
        found_nothing = page.get(ROOT_PATH) == []
        rows = page.get(ROOT_PATH) if items == ROOT_PATH or found_nothing else self._reader(kind, items)(page)
        if isinstance(rows, dict):  # rows indexed by key, or a single row
            row = rows if record is None else path_reader(record)(rows)
            is_single = isinstance(row, dict) and self._id(row) is not None
            rows = [rows] if is_single else [*rows.values()]
        if rows is None and self._system.list.record is not None:
            return []  # FHIR omits an empty list
        if not isinstance(rows, list):
            raise invalid_response_error(
                self.side, _(t"the page has no list of records at `{items}` (list.items)")
            )
        return rows

    def search_results(self, kind: str, page: Doc, items: str | None) -> list[Any]:
        """Return the search results as a list, whether the response has many records, one or none."""
        listed = self._system.list
        if items is not None and items != ROOT_PATH:
            record = self._reader(kind, items)(page)
            if record is None or isinstance(record, dict):
                return [record] if record else []
        return self.rows(kind, page, items or listed.items, listed.record)

    # URLs returned by the system
    def relative_path(self, address: Any) -> str:
        """Return the path of a URL that the system returned.

        Raises Transient if it points to another host.
        """
        path = self._http.relative_path(address) if isinstance(address, str) else None
        if path is None:
            raise invalid_response_error(self.side, _("a URL in the response points to another host"))
        return path

    def _linked_path(self, list_path: str, link: str) -> str:
        """Return the path of a link in a list. `?page=2` and `Patients?skip=9` are relative to the list."""
        directory, __, name = list_path.rpartition("/")
        if link.startswith("?"):
            return list_path + link
        return f"{directory}/{link}" if link.startswith(f"{name}?") else self.relative_path(link)

    def ref_in(self, address: Any) -> str:
        """Return the record ID at the end of a URL. A bare ID is also accepted."""
        if isinstance(address, int):
            return str(address)
        if isinstance(address, str) and "/" not in address and address:
            return _without_collection(address)
        found = _ID.search(self.relative_path(address).partition("?")[0])
        if found is None:
            raise invalid_response_error(self.side, _("a URL in the response contains no record ID"))
        return _without_collection(unquote(found[1]))

    def _encoded(self, body: Any) -> bytes:
        """Encode a body as JSON or as a form, depending on what the system accepts."""
        if self._system.accepts != FORM_CONTENT_TYPE:
            return encode_json(body)
        return urlencode([*_form_fields("", body)]).encode()

    def _route(self, at: str, kind: str) -> str:
        return at.replace("{records}", self._records[kind]).replace("{collection}", self._names[kind])

    def _known(self, kind: str, values: Values) -> Values:
        """Return `values` together with the placeholders that are available in every request."""
        if (patient := PATIENT.get()) is not None:
            values = {**values, **patient._asdict()}
        return {**values, "collection": self._names[kind], "session": TOKEN_PLACEHOLDER}

    def _reader(self, kind: str, path: str) -> Any:
        return path_reader(path.replace("{collection}", self._names[kind]))


def _without_collection(text: str) -> str:
    key = _KEY.fullmatch(text)
    return text if key is None else key[1]


def _header(headers: Mapping[str, str], name: str) -> str | None:
    """Return the value of a header. The lines of a `Link` header form one list (RFC 8288)."""
    if name.lower() != "link":
        return headers.get(name)
    return ", ".join(value for key, value in headers.items() if key.lower() == "link") or None


def _depth_of(path: str | None) -> int:
    """Return the number of objects and arrays that enclose the value at a path."""
    return 0 if path is None or path == ROOT_PATH else len(keys_at(path.replace("{collection}", "any")))


def _form_fields(name: str, value: Any) -> Iterator[tuple[str, str]]:
    """Yield form fields. Nested members use brackets, as in `patient[name]` and `services[0]`."""
    if isinstance(value, dict | list):
        for key, member in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _form_fields(f"{name}[{key}]" if name else str(key), member)
    else:
        yield name, "" if value is None else str(int(value) if isinstance(value, bool) else value)


def _filled_path(route: str, values: Values) -> str:
    """Substitute the placeholders in a route. IDs are opaque, so they are escaped."""
    for name in names_in(route):
        route = route.replace(f"{{{name}}}", segment(str(values.get(name, ""))))
    return route


def _key_members(members: Mapping[str, str], natural: Doc) -> dict[str, Any]:
    """Return the search key members for which the record has values."""
    values = {name: path_reader(name)(natural) for text in members.values() for name in names_in(text)}
    filled: dict[str, Any] = filled_body(dict(members), values)
    return filled
