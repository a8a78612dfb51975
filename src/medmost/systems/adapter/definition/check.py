"""Semantic validation of a system definition: placeholders, paths and required combinations of keywords."""

from collections.abc import Iterable, Iterator, Mapping, Set
from functools import cache
from typing import Any
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from msgspec.inspect import DictType, Metadata, StructType, Type, UnionType, VarTupleType, type_info

from medmost.domain.errors import Fatal
from medmost.domain.values import paths
from medmost.files.validation import suggest_spelling
from medmost.files.yaml_source import YamlSource
from medmost.systems.adapter.definition.language import (
    PATIENT_PLACEHOLDERS,
    ROOT_PATH,
    RequestTemplate,
    SystemFile,
)
from medmost.systems.adapter.templates import names_in, names_in_body
from medmost.translation import Message
from medmost.translation import gettext as _

_COMMON_PLACEHOLDERS = ("collection", "session")
"""Placeholders that are available in the parameters and body of every request."""
_LIST = ("since", "size", "page", "offset")
_RECORD = ("records", "collection", "id")
_WRITES = ("id", "key", "version", "tag")
_SECRETS = ("client_id", "client_secret", "api_key")
_RESERVED_HEADERS = {
    "authorization",
    "host",
    "content-length",
    "content-type",
    "transfer-encoding",
    "connection",
}
"""Headers that the HTTP client sets."""
_types_of = cache(type_info)  # slower than all other checks combined


def errors_in(system: SystemFile, source: YamlSource) -> list[Fatal]:
    """Return the errors that schema validation does not detect, sorted by line."""
    return [*sorted(_Validator(system, source).all(), key=lambda failure: failure.line)]


class _LineError(Fatal):
    line = 0


class _Validator:
    def __init__(self, system: SystemFile, source: YamlSource) -> None:
        self._system = system
        self._source = source

    def all(self) -> Iterator[_LineError]:
        yield from self._check_paths()
        yield from self._addresses()
        yield from self._placeholders()
        yield from self._login()
        yield from self._pages()
        yield from self._per_patient()
        yield from self._writes()
        yield from self._bulk()
        yield from self._find()
        yield from self._ids()
        yield from self._depends()
        yield from self._meanings()
        yield from self._added()

    def _error(self, where: str, message: Message, allowed: Iterable[str] = ()) -> _LineError:
        listed = ", ".join(allowed)
        if listed:
            message = _(t"{message}; allowed: {listed}")
        line = self._source.line(where)
        error = self._source.error(self._source.codes.rule, line, "", message)
        failure = _LineError(error.code, Message.of(error))
        failure.line = line
        return failure

    # Paths and URLs
    def _check_paths(self) -> Iterator[_LineError]:
        for where, path in self._texts("place"):
            is_root = path == ROOT_PATH and where.endswith(".items")
            if not is_root and paths.parse(path) is None:
                yield self._error(
                    where,
                    _(t'"{path}" is not a valid path'),
                    ("name", "section.name", "list[key=value].name", "list[0]"),
                )
        if not _is_time_zone(self._system.record.changed.zone):
            yield self._error(
                "$.record.changed.zone",
                _("unknown time zone"),
                ("UTC", "Europe/Moscow", "Asia/Yekaterinburg", "…"),
            )

    def _addresses(self) -> Iterator[_LineError]:
        """Allow only relative URLs.

        The host is set in `systems.toml`, so a definition cannot redirect records.
        """
        for where, address in self._texts("address"):
            if not address.startswith(("/", "{records}")) or address.startswith("//"):
                yield self._error(
                    where,
                    _(t'"{address}": the URL must start with / or {{records}}; set the host in systems.toml'),
                )
            elif "?" in address or "#" in address or not address.isprintable():
                yield self._error(
                    where,
                    _("the URL must not contain ?, # or control characters: put query parameters in `ask`"),
                )

    def _texts(self, what: str) -> Iterator[tuple[str, str]]:
        """Yield every string that the schema annotates as `what`, with its path in the file."""
        return _texts(self._system, _types_of(SystemFile), "$", what)

    def _requests(self) -> Iterator[tuple[str, RequestTemplate]]:
        system = self._system
        yield from (("read", system.read), ("create", system.create), ("change", system.change))
        yield "delete", system.delete
        if system.document is not None:
            yield "document", system.document

    # Placeholders
    def _placeholders(self) -> Iterator[_LineError]:
        system = self._system
        yield from self._names("$.records", system.records, ("collection",))
        yield from self._headers("$.headers", system.headers, ("api_key", "client", "session"))
        yield from self._names("$.list.at", system.list.at, _RECORD[:2])
        yield from self._parameters("$.list", system.list.method, system.list.ask, _LIST)
        yield from self._parameters(
            "$.list", system.list.method, system.list.next, ("token", "size", "since"), "next"
        )
        written = {
            "read": (_RECORD, ("id",)),
            "document": (_RECORD, ("id",)),
            "create": ((*_RECORD[:2], "key", "origin"), ("key", "origin")),
            "change": (_RECORD, _WRITES),
            "delete": (_RECORD, _WRITES),
        }
        for name, request in self._requests():
            address, known = written[name]
            record = ("record",) if name in ("create", "change") else ()
            yield from self._names(f"$.{name}.at", request.at or "", address)
            yield from self._headers(f"$.{name}.headers", request.headers, known)
            yield from self._parameters(f"$.{name}", "GET", request.ask, known)
            yield from self._members(
                f"$.{name}.body", request.body or {}, (*known, *record, *_COMMON_PLACEHOLDERS)
            )
        if (bulk := system.bulk) is not None:
            yield from self._names("$.bulk.at", bulk.at, _RECORD[:2])
            yield from self._members("$.bulk.body", bulk.body, ("writes", *_COMMON_PLACEHOLDERS))
            created = ("key", "origin", "record", *_COMMON_PLACEHOLDERS)
            yield from self._members("$.bulk.create", bulk.create or {}, created)
            yield from self._members(
                "$.bulk.change", bulk.change or {}, (*_WRITES, "record", *_COMMON_PLACEHOLDERS)
            )
        if system.tombstones is not None:
            yield from self._names("$.tombstones.at", system.tombstones.at, _RECORD[:2])
            yield from self._parameters(
                "$.tombstones", system.tombstones.method, system.tombstones.ask, _LIST
            )
        if system.find.origin is not None:
            yield from self._names("$.find.origin.at", system.find.origin.at, _RECORD[:2])
            yield from self._parameters(
                "$.find.origin", system.find.origin.method, system.find.origin.ask, ("origin",)
            )
        if (key := system.find.key) is not None:
            yield from self._names("$.find.key.at", key.at, _RECORD[:2])
            if isinstance(key.body, dict):
                yield from self._members("$.find.key.body", key.body, ("key", *_COMMON_PLACEHOLDERS))
        yield from self._names("$.login.at", system.login.at or "", ("api_key",))
        yield from self._members("$.login.body", system.login.body or {}, _SECRETS)
        yield from self._members("$.login.form", system.login.form, _SECRETS)
        yield from self._headers(
            "$.login.headers",
            system.login.headers,
            (*_SECRETS, "basic"),
            _RESERVED_HEADERS - {"authorization"},
        )

    def _parameters(
        self,
        where: str,
        method: str,
        parameters: Mapping[str, Any],
        allowed: Iterable[str],
        keyword: str = "ask",
    ) -> Iterator[_LineError]:
        """Validate request parameters. A query string must be flat, but a body may be nested."""
        yield from self._members(f"{where}.{keyword}", parameters, (*allowed, *_COMMON_PLACEHOLDERS))
        for name, member in parameters.items():
            if method == "GET" and isinstance(member, dict | list | None):
                yield self._error(
                    f"{where}.{keyword}.{name}",
                    _("a URL can contain only flat parameters; use `method: POST` for nested values"),
                )

    def _members(self, where: str, body: Any, allowed: tuple[str, ...]) -> Iterator[_LineError]:
        """Validate the placeholders in a body, reporting each error at its own line."""
        members = (
            body.items() if isinstance(body, dict) else enumerate(body) if isinstance(body, list) else ()
        )
        for name, member in members:
            path = f"{where}.{name}" if isinstance(body, dict) else f"{where}[{name}]"
            if isinstance(member, str):
                yield from self._names(path, member, allowed)
            else:
                yield from self._members(path, member, allowed)

    def _headers(
        self,
        where: str,
        headers: Mapping[str, str],
        allowed: tuple[str, ...],
        reserved: Set[str] = _RESERVED_HEADERS,
    ) -> Iterator[_LineError]:
        yield from self._members(where, headers, allowed)
        for name, text in headers.items():
            if name.lower() in reserved:
                yield self._error(
                    f"{where}.{name}", _(t"the header {name} is set by medmost and cannot be overridden")
                )
            elif not (name + text).isprintable() or not name.isascii() or " " in name or ":" in name:
                yield self._error(f"{where}.{name}", _("invalid header name or value"))

    def _names(self, where: str, text: str, allowed: tuple[str, ...]) -> Iterator[_LineError]:
        section = where.split(".")[1]
        if section in ("records", "list") or (
            (section in ("create", "find") and self._system.lists_per_patient)
            or (section in ("read", "document", "change", "delete") and self._system.nested_in_patient)
        ):
            allowed += PATIENT_PLACEHOLDERS if "collection" in allowed else ()
        for name in names_in(text):
            if name not in allowed:
                message = suggest_spelling(name, allowed)
                yield self._error(
                    where,
                    _(t"unknown placeholder {{{name}}}{message}"),
                    (f"{{{placeholder}}}" for placeholder in allowed),
                )

    # Keyword combinations
    def _login(self) -> Iterator[_LineError]:
        login = self._system.login
        if login.by in ("client credentials", "session", "esia") and login.at is None:
            yield self._error("$.login", _(t'login "{login.by}" requires `at`'))
        sent = login.body or login.form or login.headers
        token = login.token or login.cookie
        if login.by == "session" and not (sent and token):
            yield self._error(
                "$.login",
                _(
                    "login `session` requires the credentials to send (`body`, `form` or `headers`) and the "
                    "location of the token (`token` or `cookie`)"
                ),
            )

    def _pages(self) -> Iterator[_LineError]:
        config = self._system.list
        names = {*names_in_body(config.ask)}
        pages = config.pages
        required: tuple[str, ...] = (
            ("since",) if isinstance(pages.size, int) or pages.by == "whole" else ("since", "size")
        )
        if self._system.lists_per_patient or config.order == "any" or pages.by == "whole":
            required = required[1:] if pages.by == "border" else ()  # such a list can be read in full
        for name in required:
            if name not in names:
                yield self._error("$.list.ask", _(t"`list.ask` must use the placeholder {{{name}}}"))
        if pages.by == "whole":
            return
        if pages.by == "border":
            if not names & {"page", "offset"}:
                yield self._error(
                    "$.list.ask", _("paging by `border` requires {page} or {offset} in `list.ask`")
                )
            return
        if pages.at is None:
            yield self._error("$.list.pages", _(t"paging by `{pages.by}` requires `at`"))
        if pages.by == "token" and "token" not in names_in_body(config.next):
            yield self._error("$.list", _("`next` must use the placeholder {token}"))

    def _per_patient(self) -> Iterator[_LineError]:
        system = self._system
        config = self._system.list
        if system.nested_in_patient and not system.lists_per_patient:
            yield self._error("$.list", _("`read` needs the patient, so `list` must use {patient_id} too"))
        if system.lists_per_patient and system.tombstones is not None:
            yield self._error(
                "$.tombstones", _("a per-patient list cannot have `tombstones`: use `read.gone` instead")
            )
        in_urls = [
            [address for __, address in self._texts("address")],
            [request.ask for __, request in self._requests()],
            [config.ask, config.next] if config.method == "GET" else [],
        ]
        if "policy_number" in names_in_body(in_urls) and not config.personal_data_in_url:
            yield self._error(
                "$.list",
                _("{policy_number} must not appear in a URL unless list.personal_data_in_url is true"),
            )

    def _writes(self) -> Iterator[_LineError]:
        record = self._system.record
        if self._system.read_only:
            return
        if "change" not in self._source.plain:
            yield self._error("$", _("`change` is missing: describe the update, or set `read_only: true`"))
        for name in sorted({"change", "delete"} & self._source.plain.keys()):
            write = getattr(self._system, name)
            placeholders = {
                *names_in_body(write.headers),
                *names_in_body(write.body),
                *names_in_body(write.ask),
            }
            if "version" in record.sent and name == "change":
                placeholders.add("version")
            if write.guard is None and not placeholders & {"version", "tag"}:
                yield self._error(
                    f"$.{name}",
                    _(
                        "the request could overwrite a concurrent change: use {version} or {tag}, or set "
                        "`guard: read`"
                    ),
                )
            if "tag" in placeholders and record.version.tag is None and record.version.order != "time":
                yield self._error(f"$.{name}", _("{tag} is not defined in record.version"))
        if self._system.create.guard is not None:
            yield self._error(
                "$.create.guard",
                _("`guard` cannot be used with `create`, because the record does not exist yet"),
            )

    def _bulk(self) -> Iterator[_LineError]:
        """Check that a bulk write includes its record, version and idempotency key, like a single write."""
        bulk = self._system.bulk
        if bulk is None:
            return
        used = {*names_in_body(bulk.change or {})}
        required = {
            "body": (bulk.body, {"writes"}),
            "create": (bulk.create, {"key", "record"}),
            "change": (bulk.change, {"id", "key", "record"} | ({"version", "tag"} & used or {"version"})),
        }
        for keyword, (body, names) in required.items():
            for name in sorted(names - {*names_in_body(body)}) if body is not None else ():
                yield self._error(f"$.bulk.{keyword}", _(t"the placeholder {{{name}}} is missing"))

    def _find(self) -> Iterator[_LineError]:
        find = self._system.find
        record = self._system.record
        if find.origin is not None and record.origin is None:
            yield self._error("$.find.origin", _("`find.origin` requires `record.origin`"))
        if find.key is None:
            return
        if find.key.method == "GET" and (find.key.body is not None or find.key.form or not find.key.fields):
            yield self._error(
                "$.find.key.method",
                _(
                    "a key can contain a policy number, which must not appear in a URL; a GET search may use "
                    "only `fields` parameters without personal data"
                ),
                ("POST",),
            )
        elif find.key.method == "POST" and (find.key.body is None) == (not find.key.form):
            yield self._error("$.find.key", _("specify exactly one of `body` and `form`"))
        if isinstance(find.key.body, dict) and "key" not in names_in_body(find.key.body):
            yield self._error("$.find.key.body", _("`body` must use the placeholder {key}"))
        for keyword in ("form", "fields"):
            for kind, members in getattr(find.key, keyword).items():
                for member, text in members.items():
                    for placeholder in names_in(text):
                        if paths.parse(placeholder) is None:
                            where = f"$.find.key.{keyword}.{kind}.{member}"
                            yield self._error(where, _(t'"{placeholder}" is not a valid path'))

    def _ids(self) -> Iterator[_LineError]:
        references = self._system.ids
        for name, config in references.items():
            where = f"$.ids.{name}"
            if isinstance(config.shows, dict):
                names_are_valid = all(member and "." not in member for member in config.shows)
                if not (config.shows and names_are_valid and all(map(paths.parse, config.shows.values()))):
                    yield self._error(f"{where}.shows", _("`shows` must map names without periods to paths"))
            if not {*(config.match or ())} <= config.shown.keys():
                yield self._error(f"{where}.match", _("`match` may list only the names in `shows`"))
            visited = {name}
            through = config.through
            while through in references and through not in visited:
                visited.add(through)
                through = references[through].through
            if through is not None or (config.through and config.writes):
                message = _(
                    "`through` must name another entry of `ids`, without a cycle and without `writes`"
                )
                yield self._error(f"{where}.through", message)

    def _depends(self) -> Iterator[_LineError]:
        for index, dependency in enumerate(self._system.depends):
            where = f"$.depends[{index}]"
            if (dependency.parent is None) == (dependency.at is None):
                yield self._error(where, _("specify exactly one of `parent` and `at`"))
            if self._system.lists_per_patient or self._system.fhir is not None:
                yield self._error(where, _("`depends` applies neither to per-patient lists nor to FHIR"))
            yield from self._names(f"{where}.records", dependency.records or "", ("collection",))
            yield from self._parameters(where, self._system.list.method, dependency.ask or {}, _LIST)

    def _added(self) -> Iterator[_LineError]:
        """Check that the members added under `medmost` are unique and not combined with `references`."""
        names: set[str] = set()
        for keyword in ("ids", "times", "signs", "constants"):
            for name in getattr(self._system, keyword):
                if self._system.references:
                    message = _(
                        t"`{keyword}` cannot be combined with `references`, which is for FHIR servers: "
                        t"remove one of them"
                    )
                    yield self._error(f"$.{keyword}.{name}", message)
                elif name in names or "." in name:
                    yield self._error(
                        f"$.{keyword}.{name}", _(t'the name "{name}" is already used or contains a period')
                    )
                names.add(name)

    def _meanings(self) -> Iterator[_LineError]:
        owners: dict[str, str] = {}
        for meaning, entries in self._system.errors.means.items():
            for index, entry in enumerate(entries):
                if (other := owners.setdefault(str(entry), meaning)) != meaning:
                    where = f"$.errors.means.{meaning}[{index}]"
                    yield self._error(where, _(t'"{entry}" is already listed under {other}'))


def _is_time_zone(name: str) -> bool:
    try:
        ZoneInfo(name)
    except ZoneInfoNotFoundError, ValueError, OSError:  # unknown zone, path traversal or a directory
        return False
    return True


def _texts(value: Any, type_: Type, where: str, what: str) -> Iterator[tuple[str, str]]:
    match type_:
        case Metadata(extra=extra, type=plain):
            if isinstance(value, str) and extra == {"is": what}:
                yield where, value
            yield from _texts(value, plain, where, what)
        case UnionType(types=types):
            for member_type in types:
                yield from _texts(value, member_type, where, what)
        case StructType(cls=cls, fields=fields) if isinstance(value, cls):
            for field in fields:
                yield from _texts(
                    getattr(value, field.name), field.type, f"{where}.{field.encode_name}", what
                )
        case VarTupleType(item_type=item) if isinstance(value, tuple):
            for index, member_type in enumerate(value):
                yield from _texts(member_type, item, f"{where}[{index}]", what)
        case DictType(key_type=key) if isinstance(value, dict):
            for name in value:
                yield from _texts(name, key, where, what)
