"""Guess the keys of a system file from the endpoints of an API."""

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from medmost.domain.record import POLICY
from medmost.features.rollout.mappings.members import ANY_KEY, members_of, plain_name, rows_in
from medmost.features.setup.connect.draft import vocabulary as names
from medmost.features.setup.connect.draft.api_description import Api, Endpoint, Scalar, sampled_members
from medmost.features.setup.connect.draft.marked_yaml import UNKNOWN, Guess
from medmost.features.setup.connect.draft.vocabulary import collection_of, kind_named, named
from medmost.systems.adapter.definition.language import ROOT_PATH
from medmost.translation import gettext as _

_VARIABLE: Final = re.compile(r"\{[^{}]*\}")
_TIME_FORMATS: Final = {
    r"\d{12,}": "milliseconds since 1970",
    r"\d+": "seconds since 1970",
    r"[\d-]{10} [\d:]+": "time YYYY-MM-DD HH:MM:SS",
    r"[\d-]{10}T[\d:.]+": "time without zone",
    r"[\d.]{10} [\d:]{8}": "time DD.MM.YYYY",
    r"[\d.]{10} [\d:]{5}": "time DD.MM.YYYY HH:MM",
}


def lists_doctors(endpoint: Endpoint) -> bool:
    return named(names.DOCTORS, [collection_of(endpoint.path) or ""]) is not None


def lists_departments(endpoint: Endpoint) -> bool:
    return named(names.DEPARTMENTS, [collection_of(endpoint.path) or ""]) is not None


class Resource:
    """A list endpoint, its records and the other endpoints of its collection."""

    def __init__(self, listing: Endpoint, api: Api, *, personal: bool) -> None:
        self.listing = listing
        self.name = collection_of(listing.path) or ""
        self._related = [endpoint for endpoint in api.endpoints if collection_of(endpoint.path) == self.name]
        self._items, rows = records_in(listing.response, self.name)
        saved = [
            each for each in api.endpoints if each.is_saved and kind_named(each.path) == kind_named(self.name)
        ]
        saved = [each for each in saved if lists_departments(listing) or not lists_departments(each)]
        if len({lists_doctors(each) for each in saved}) > 1:
            saved = [each for each in saved if lists_doctors(each) == lists_doctors(listing)]
        self.rows = rows + [
            row for each in saved if each is not listing for row in records_in(each.response, self.name)[1]
        ]
        self.members = sampled_members(self.rows)
        # An object next to its own ID is a referenced record, which the API may embed only on request.
        stems = {match[1] for path in self.members if (match := re.fullmatch(r"(\w+?)_?(?:ID|[Ii]d)", path))}
        self.embedded_references = sorted(
            stems & {path.partition(".")[0] for path in self.members if "." in path}
        )
        self.members = {
            path: values
            for path, values in self.members.items()
            if path.partition(".")[0] not in self.embedded_references
        }
        body = listing.body if listing.method == "POST" and isinstance(listing.body, dict) else {}
        self._parameters = listing.parameters | dict.fromkeys(body, False)
        self._patient_filter = self._find_patient_filter() if personal else {}
        self.per_patient = "{" in listing.path or bool(self._patient_filter)
        self._path = _VARIABLE.sub("{patient_id}", listing.path)
        self._records = self._path[: self._path.rindex(self.name) + len(self.name)]
        self._read = self._endpoint(["GET"], by_id=True)
        self.nested = self.per_patient and (self._read is None or self._read.path.count("{") > 1)
        own_names = "|".join(
            [re.escape(plain_name(self.name)) + "?", *names.KINDS[kind_named(self.name) or ""].split()]
        )
        variables = _VARIABLE.findall(self._read.path)[-1:] if self._read else []
        patterns = f"id {' '.join(map(plain_name, variables))} "
        patterns += f"({own_names})(id|uu?id|guid|no|ref|key) uu?id guid code"
        self.id = named(patterns, self.members) or UNKNOWN
        own = [
            path
            for path in self.members
            if "." not in path or named("meta(data)? audit sys(tem)? attributes", path.split(".")[:1])
        ]
        self.version, self.changed, self.deleted, self.origin = (
            named(pattern, own, nested=True)
            for pattern in (names.VERSION, names.CHANGED, names.DELETED, names.ORIGIN)
        )

    def _find_patient_filter(self) -> dict[str, str]:
        for patterns, placeholder in (
            (names.PATIENT_ID, "{patient_id}"),
            (names.POLICY_NUMBER, "{policy_number}"),
        ):
            name = named(patterns, self._parameters)
            if name and (self._parameters[name] or not named(names.SINCE, self._parameters)):
                return {name: placeholder}
        return {}

    def _endpoint(self, methods: Sequence[str], *, by_id: bool) -> Endpoint | None:
        ending = re.escape(self.name) + (r"[/(][^/]*\{[^/]*\}[^/]*/?$" if by_id else "/?$")
        matches = [
            endpoint
            for endpoint in self._related
            if endpoint.method in methods
            and re.search(ending, endpoint.path)
            and endpoint.path.count("{") <= by_id + self.per_patient
            and endpoint is not self.listing
        ]
        return min(matches, key=lambda endpoint: len(endpoint.path), default=None)

    def _address(self, endpoint: Endpoint) -> str:
        path = _VARIABLE.sub("{patient_id}", endpoint.path)
        path = re.sub(r"\{patient_id\}([^/]*(/cancel)?/?)$", r"{id}\1", path)
        return path.replace(self._records, "{records}", 1) if path.startswith(self._records) else path

    def keys(self, *, writable: bool, embedded: Sequence[str] = ()) -> dict[str, Any]:
        """Return the kind's section of the system file. `embedded` names the mapped nested members."""
        records = self._records.removesuffix(self.name) + "{collection}"
        keys: dict[str, Any] = {
            "records": Guess(records, _("the URL path of this data type")),
            "record": dict(self._record()),
            "list": dict(self._list(_expansion(self.listing, embedded))),
        }
        read: dict[str, Any] = {"from": "list"} if self.nested else {"at": "{records}/{id}"}
        if self._read is not None and (not self.nested or self._read.path.count("{") > 1):
            read = {"at": self._address(self._read)}
            read |= {"ask": ask} if (ask := _expansion(self._read, embedded)) else {}
            if wrapper := self._wrapper(self._read.response):
                keys["answer"] = Guess({"record": wrapper}, _("the path of a single record in a response"))
        note = _("how one record is read; remove `gone` unless a missing record is a deleted one")
        keys["read"] = (
            Guess(read, _("how one record is read")) if self.deleted else Guess(read | {"gone": [404]}, note)
        )
        if writable and (change := self._change()):
            return keys | dict(self._writes(change))
        if writable and self.listing.is_saved and kind_named(self.name) == "visit":
            change_request = {"method": "PATCH", "at": "{records}/{id}", "sends": "changed members"}
            note = _("the request that cancels a visit; if it can do nothing else, add `when`")
            return keys | {
                "create": Guess({"method": "POST", "at": "{records}"}, _("the request that books a visit")),
                "change": Guess(change_request | {"guard": "read"}, note),
            }
        note = _("no update request was found, so changes at Gosuslugi are overwritten")
        return keys | {"read_only": Guess(True, note) if writable else True}

    def _change(self) -> Endpoint | None:
        """Return the request that updates a record. For a visit, it must at least cancel it."""
        update = self._endpoint(["PUT", "PATCH"], by_id=True)
        if kind_named(self.name) != "visit":
            return update
        cancel = next((each for each in self._related if names.CANCEL.search(each.path)), None)
        return cancel or update or self._endpoint(["DELETE"], by_id=True)

    @property
    def only_cancels(self) -> bool:
        change = self._change()
        return change is not None and (change.method == "DELETE" or bool(names.CANCEL.search(change.path)))

    def _wrapper(self, body: Any) -> str | None:
        """Return the path of the object that has the most members of a record, unless it is the body."""
        paths = members_of([body])
        sections = sorted({"", *(path[: path.rfind(".") + 1] for path in paths if ANY_KEY not in path)})
        return (
            max(sections, key=lambda section: sum(section + name in paths for name in self.members))[:-1]
            or None
        )

    def _record(self) -> Iterator[tuple[str, Guess]]:
        values = members_of(self.rows)

        def is_number(path: str) -> bool:
            return any(
                value.is_number if isinstance(value, Scalar) else isinstance(value, int)
                for value in values.get(path, ())
            )

        yield (
            "id",
            Guess({"at": self.id, "as": "number"} if is_number(self.id) else self.id, _("the record's ID")),
        )
        changed = self.changed or UNKNOWN
        version = {"at": self.version} if self.version else {"at": changed, "order": "time"}
        yield "version", Guess(version, _("must increase with every change"))
        sample = str(next(iter(self.members.get(changed, ())), 0 if is_number(changed) else ""))
        form = next(
            (form for pattern, form in _TIME_FORMATS.items() if re.fullmatch(pattern, sample)), "time ISO"
        )
        yield "changed", Guess({"at": changed, "as": form}, _("the modification time and its format"))
        if self.deleted:
            yield "deleted", Guess(self.deleted, _("a value here means that the record was deleted"))
        if self.origin:
            yield (
                "origin",
                Guess(self.origin, _("medmost stores its own ID here in the records that it creates")),
            )

    def _list(self, expansion: dict[str, str]) -> Iterator[tuple[str, Any]]:
        parameters = self._parameters
        envelope = sampled_members([self.listing.response])
        since, size, page, offset, token = (
            named(pattern, [name for name in parameters if name not in self.listing.flags])
            for pattern in (names.SINCE, names.SIZE, names.PAGE, names.OFFSET, names.TOKEN)
        )
        following, total = (named(pattern, envelope, nested=True) for pattern in (names.NEXT, names.TOTAL))
        ask = {
            name: text for name, text in ((since, "{since}"), (size, "{size}")) if name
        } | self._patient_filter
        ask |= expansion | self._odata_options()
        total = (
            "@odata.count" if "$count" in ask else total or (named("count", envelope) if following else None)
        )
        ask |= {
            name: UNKNOWN
            for name in parameters
            if parameters[name] and name not in (*ask, page, offset, token)
        }
        pages: dict[str, Any] = {"by": "whole"}
        if following and (
            named(".*(url|link).*", [following]) or "previous" in envelope or "/" in str(envelope[following])
        ):
            pages = {"by": "link", "at": following}
        elif following and (token or not (page or offset)):
            pages = {"by": "token", "at": following}
            yield (
                "next",
                Guess(ask | {token or UNKNOWN: "{token}"}, _("the parameters of the following pages")),
            )
        elif page or offset or (total and self.listing.is_saved):
            ask[offset or page or UNKNOWN] = "{offset}" if offset else "{page}"
            pages = {"by": "border", "first": int(not offset)}
            pages |= {} if size else {"size": max(len(self.rows), 2)}
        elif size:
            del ask[size]  # without further pages, a size would truncate the list
        pages |= {"total": total} if total else {}
        if pages["by"] == "link" and size == "$top":
            del ask[size]  # it limits the entire result
        if self.listing.method != "GET":
            yield "method", self.listing.method
        if self._path != self._records:
            yield "at", Guess(self._address(self.listing), _("the URL path of this data type"))
        unused = ", ".join([name for name in parameters if name not in (*ask, token)][:12]) or "–"
        note = _("{{since}} must filter by modification time; other parameters: {names}")
        if expansion:
            note = _("{{since}} must filter by modification time; {names} must request the nested members")
        yield "ask", Guess(ask, note.format(names=next(iter(expansion), unused)))
        if since and parameters[since]:
            yield "since", 1970
        if "{policy_number}" in ask.values() and self.listing.method == "GET":
            yield "personal_data_in_url", Guess(True, _("the policy number may appear in server logs"))
        yield "items", Guess(self._items, _("the path of the records in a page"))
        yield "pages", Guess(pages, _("the pagination method, the first page's number and any fixed size"))
        if not self.per_patient and "$orderby" not in ask:
            yield "order", Guess("any", _("use `changed` if the list is sorted by modification time"))

    def _odata_options(self) -> dict[str, str]:
        """Return the standard options with which an OData list is filtered, sorted and counted."""
        options = {"$count": "true"}
        if self.changed and not self.per_patient:
            options |= {"$filter": f"{self.changed} ge {{since}}", "$orderby": f"{self.changed},{self.id}"}
        return {name: text for name, text in options.items() if name in self._parameters}

    def search_by_patient(self, kind: str, patient_id: str) -> dict[str, Any] | None:
        """Return a `find.key` that filters the list by the patient's ID, if the list may do that."""
        name = patient_id if self.listing.is_saved else named(names.PATIENT_ID, self._parameters)
        text = f"{{{patient_id}}}"
        if "$filter" in self._parameters:
            name = "$filter"
            text = f"{patient_id} eq {text}"
        if name is None or self.per_patient or self.listing.method != "GET":
            return None
        return {"key": {"method": "GET", "at": self._address(self.listing), "fields": {kind: {name: text}}}}

    def _writes(self, change: Endpoint) -> Iterator[tuple[str, Guess]]:
        create = self._endpoint(["POST"], by_id=False)
        delete = self._endpoint(["DELETE"], by_id=True)
        for key, endpoint in (("create", create), ("change", change), ("delete", delete)):
            if endpoint is None:
                continue
            request: dict[str, Any] = {"method": endpoint.method, "at": self._address(endpoint)}
            for pattern, text in (("x?idempotencykey", "{key}"), ("ifmatch", '"{version}"')):
                if header := named(pattern, endpoint.headers):
                    request.setdefault("headers", {})[header] = text
            if parameter := named(f"{names.VERSION} expectedversion", endpoint.parameters):
                request["ask"] = {parameter: "{version}"}
            if key != "create" and "{version}" not in str(request):
                request["guard"] = "read"
            if endpoint.method == "PATCH" or (key == "change" and self.only_cancels):
                request["sends"] = "changed members"
            for name in reversed(wrapper.split(".")) if (wrapper := self._wrapper(endpoint.body)) else ():
                request["body"] = {name: request.get("body", "{record}")}
            yield key, Guess(request, _("the request, and its protection against concurrent changes"))
        searches = [
            each
            for each in self._related
            if each.method == "POST" and re.search("(search|find|query)/?$", each.path)
        ]
        if searches and not self.per_patient and "{" not in searches[0].path:
            items = records_in(searches[0].response, self.name)[0]
            search = {"at": self._address(searches[0]), "body": "key"} | (
                {} if items in (self._items, UNKNOWN) else {"items": items}
            )
            yield "find", Guess({"key": search}, _("the search that prevents duplicates"))


def _expansion(endpoint: Endpoint, embedded: Sequence[str]) -> dict[str, str]:
    """Return the parameter that requests nested members, if the endpoint has one."""
    name = named(names.EXPAND, [name for name in endpoint.parameters if name not in endpoint.flags])
    return {name: ",".join(embedded)} if name and embedded else {}


def records_in(response: Any, name: str) -> tuple[str, list[dict[str, Any]]]:
    """Return the path of the records in a list response, and the records."""
    if isinstance(response, list):
        return ROOT_PATH, rows_in([response])
    lists = {
        path: rows
        for path, values in members_of([response]).items()
        if ANY_KEY not in path and (rows := rows_in(values))
    }
    path = named(f"{plain_name(name)} {names.ITEMS}", lists, nested=True) or next(iter(lists), UNKNOWN)
    return path, lists.get(path, [])


def find_resource(api: Api, kind: str, *, personal: bool) -> Resource | None:
    """Return the best list of a kind. A global list is preferred to a per-patient one."""

    def is_list(endpoint: Endpoint) -> bool:
        path = endpoint.path.rstrip("/")
        if kind_named(collection_of(path) or "") != kind or "{" in path.rpartition("/")[2]:
            return False
        under_patient = (
            path.count("{") == 1 and kind_named(collection_of(path.partition("{")[0]) or "") == POLICY
        )
        is_search = endpoint.method == "POST" and bool(named(names.LIST_VERBS, re.split("[/:]", path)[-1:]))
        return (endpoint.method == "GET" or is_search) and ("{" not in path or (personal and under_patient))

    lists = [endpoint for endpoint in api.endpoints if is_list(endpoint)]
    lists = [endpoint for endpoint in lists if not endpoint.is_saved] or lists
    name = named(names.KINDS[kind], [collection_of(endpoint.path) or "" for endpoint in lists])
    best = min(
        (endpoint for endpoint in lists if collection_of(endpoint.path) == name),
        key=lambda each: (
            "{" in each.path,
            not named(names.SINCE, each.parameters),
            each.method != "GET",
            len(each.path),
        ),
        default=None,
    )
    return None if best is None else Resource(best, api, personal=personal)


def _session_login(endpoint: Endpoint) -> dict[str, Any] | None:
    """Return the login for an endpoint that exchanges a name and a password for a token."""
    sent = members_of([endpoint.body])
    user = named("user(name)? login email identifier identity", sent)
    password = named("password", sent)
    token = named("access(token)? (auth|id)?token jwt key", members_of([endpoint.response]), nested=True)
    if not (user and password and token):
        return None
    body = {user: "{client_id}", password: "{client_secret}"}
    return {"by": "session", "at": endpoint.path, "body": body, "token": token}


def shared_keys(api: Api) -> dict[str, Any]:
    """Return the authentication and the error format."""
    login: dict[str, Any] = {"by": "none"}
    key_header = next((str(each.get("name")) for each in api.security if each.get("in") == "header"), None)
    scheme = next((each for each in api.security if each.get("type") != "apiKey"), None)
    keys: dict[str, Any] = {}
    if scheme is None:
        login = {"by": "fixed token", "header": key_header} if key_header else login
    elif "basic" in (scheme.get("type"), scheme.get("scheme")):
        login = {"by": "basic"}
    else:
        login = (
            {"by": "client credentials", "at": scheme["tokenUrl"]}
            if scheme["tokenUrl"]
            else {"by": "fixed token"}
        )
    if login["by"] in ("none", "fixed token"):
        login = next(filter(None, map(_session_login, api.logins)), login)
    keys["login"] = Guess(login, _("the authentication method; the secrets belong in systems.toml"))
    if scheme is not None and key_header and key_header.lower() != "authorization":
        keys["headers"] = Guess(
            {key_header: "{api_key}"}, _("the authentication method; the secrets belong in systems.toml")
        )
    keys["environment"] = Guess("not shown", _("the API sends no X-Environment header"))
    members = members_of(endpoint.error for endpoint in api.endpoints)
    code = named("(error)?code error", members, nested=True)
    reason = named("(error)?(message|description|detail|text)", members, nested=True)
    errors = {"code": [code] if code else [], "reason": reason or [], "means": {"stale": [412]}}
    return keys | {"errors": Guess(errors, _("add the codes for a version conflict (stale) and slot_taken"))}
