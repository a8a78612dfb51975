"""The schema of `systems/*.yaml`, which describes a system's API declaratively.

A `Place` is a path in the mapping language (domain.paths), or `header NAME` for a response header. A `Sign`
is a condition: either a path that must have a value, or the expected values of paths. Placeholders such as
`{since}` are written in braces, and `check.py` lists those that each keyword allows. A parameter without a
value is omitted.
"""

# Stored fingerprints depend on this import. Without it, msgspec would omit a stated `as: time ISO`.
from __future__ import annotations  # noqa: TID251  # see above

import re
from collections.abc import Iterator
from functools import cached_property
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from medmost.domain.errors import Meaning
from medmost.systems.adapter.paths import Value, path_reader
from medmost.systems.adapter.templates import names_in_body
from medmost.systems.error_mapping import RemoteError

_STATUS_WITH_TEXT = re.compile(r"([1-5]\d\d) (.+)", re.DOTALL)

ROOT_PATH = "."
"""The path that refers to the entire response body."""
NonEmptyString = Annotated[str, Meta(min_length=1)]
FieldPath = Annotated[str, Meta(min_length=1, extra={"is": "place"})]
Address = Annotated[str, Meta(min_length=1, extra={"is": "address"})]
Method = Literal["GET", "POST", "PUT", "PATCH", "DELETE"]
Sign = FieldPath | dict[FieldPath, Value | tuple[Value, ...]]
Entry = int | str
"""An HTTP status, a system's error code, or a status and part of the reason, such as `409 HAPI-0989`."""
Body = dict[str, Any]
"""A request template. A string that is a single placeholder preserves the type of its value."""
PATIENT_PLACEHOLDERS = ("patient_id", "policy_number")
"""The ID of the patient's policy record in the system, and the policy number."""
USUAL_TOTALS = (
    *("@odata.count", "totalCount", "total_count", "totalItems", "totalElements", "page.totalElements"),
    *("meta.total", "meta.pagination.total", "header X-Total-Count", "total", "count"),
)
"""The paths at which common frameworks report the length of a list."""
MetadataKey = Literal["id", "version", "origin"]


def _statuses_in(entries: tuple[Entry, ...]) -> tuple[int, ...]:
    """Return the entries that are valid HTTP status codes."""
    return tuple(entry for entry in entries if isinstance(entry, int) and 100 <= entry <= 599)


def _messages(value: Any, name: str = "", *, lists: bool = False) -> Iterator[tuple[str, str]]:
    """Yield each message with the path of its field. With `lists`, only strings in a list are messages."""
    if isinstance(value, str) and value and not lists:
        yield name, value
    elif isinstance(value, list):
        for element in value:
            yield from _messages(element, name, lists=lists and not isinstance(element, str))
    elif isinstance(value, dict):
        for key, element in value.items():
            yield from _messages(element, f"{name}.{key}" if name else key, lists=lists)


class FileSection(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """The base class for a section of the file. Unknown keywords are rejected."""


class Title(FileSection, frozen=True):
    ru: NonEmptyString
    en: NonEmptyString


class Login(FileSection, frozen=True):
    """The authentication method.

    Secrets are stored in `systems.toml`. The `esia` and `client credentials` methods have a fixed request
    format. A session token is sent wherever the placeholder {session} is used, or else as a bearer token in
    `Authorization`.
    """

    by: Literal["none", "client credentials", "basic", "fixed token", "session", "esia", "smart"]
    at: Address | None = None
    body: Body | None = None  # session: the login request, with {client_id} and {client_secret}
    # The same as a form. For `client credentials`, additional parameters such as `scope`.
    form: dict[str, NonEmptyString] = {}
    # session: the login request headers. {basic} is the Basic encoding of the credentials.
    headers: dict[str, NonEmptyString] = {}
    token: FieldPath | None = None  # session: the path of the token in the response
    cookie: NonEmptyString | None = None  # session: the cookie that contains the token
    seconds: FieldPath | None = None  # session: the path of the token lifetime in the response
    header: NonEmptyString | None = None  # the header for the raw token, instead of Authorization
    key_id: NonEmptyString | None = None  # smart: the `kid` of the public key registered on the server
    scheme: NonEmptyString | None = None  # the authentication scheme, instead of Bearer
    # Error codes that indicate an expired token, in addition to status 401.
    expired: tuple[Entry, ...] = ()


class Version(FileSection, frozen=True):
    at: FieldPath
    order: Literal["number", "time"] = "number"
    tag: FieldPath | None = None  # the value for preconditions, if it differs from the version


class Changed(FileSection, frozen=True):
    at: FieldPath
    by: FieldPath | None = None  # the path of the last change's author
    form: Literal[
        "time ISO",
        "time UTC",
        "time without zone",
        "time YYYY-MM-DD HH:MM:SS",
        "time DD.MM.YYYY",
        "time DD.MM.YYYY HH:MM",
        "seconds since 1970",
        "milliseconds since 1970",
    ] = msgspec.field(name="as", default="time ISO")
    zone: NonEmptyString = "Europe/Moscow"  # for timestamps without a time zone


class RecordId(FileSection, frozen=True):
    at: FieldPath
    # The type of the ID in request bodies.
    form: Literal["text", "number"] = msgspec.field(name="as", default="text")


class Record(FileSection, frozen=True):
    """The paths of the metadata that the system maintains for each record."""

    id: FieldPath | RecordId
    version: Version
    changed: Changed
    origin: FieldPath | None = None  # the origin ID in records that medmost creates
    deleted: Sign | None = None
    sent: tuple[MetadataKey, ...] = ()  # metadata that an update must include

    @property
    def id_at(self) -> str:
        return self.id if isinstance(self.id, str) else self.id.at


class Pages(FileSection, frozen=True):
    """The pagination method.

    With `token` and `link`, the response identifies the next page. With `border`, the next page starts at the
    last modification time received. With `whole`, one response contains all results.
    """

    by: Literal["token", "link", "border", "whole"]
    at: FieldPath | None = None
    total: FieldPath | None = None
    # The path of the page size in the response, or a fixed page size.
    size: FieldPath | int | None = None
    more: Sign | None = None  # true if another page follows
    count: FieldPath | None = None  # the number of pages
    first: Literal[0, 1] = 0  # the index of the first page or row
    # A token or link keeps its position if earlier rows change, and only the last page has none.
    stable: bool = False

    @property
    def total_paths(self) -> tuple[str, ...]:
        """The path of the total or, if the file declares no reliable end, the paths at which to try."""
        if self.total is not None:
            return (self.total,)
        return () if self.stable or self.by == "border" else USUAL_TOTALS

    @property
    def paths(self) -> list[str]:
        """The paths that are read in a page."""
        more = self.more if isinstance(self.more, dict) else (self.more,)
        paths = (self.at, *self.total_paths, self.size, self.count, *more)
        return [path for path in paths if isinstance(path, str)]


class ListRequest(FileSection, frozen=True):
    items: FieldPath  # ROOT_PATH if the response body is the list
    pages: Pages
    ask: Body = {}
    method: Method = "GET"  # POST sends the parameters in the body
    at: Address = "{records}"
    next: Body = {}
    # The value of {since} in the first cycle, if its parameter has other filters and cannot be omitted.
    since: Literal[1970] | None = None
    record: FieldPath | None = None  # the path of the record within an item
    skip: Sign | None = None  # matches items that are not records of the list
    rows: Literal["whole", "short"] = "whole"  # short: each record is fetched by ID
    order: Literal["changed", "any"] = "changed"  # any: the list is not sorted by modification time
    clock: FieldPath | None = None  # the server time; defaults to the Date header
    empty: tuple[Entry, ...] = ()  # statuses or codes that indicate an empty result
    personal_data_in_url: bool = False  # allows {policy_number} in a URL, which access logs may record


class Tombstones(FileSection, frozen=True):
    """The request that lists deletions, for systems that omit deleted records from their lists."""

    at: Address
    ask: Body
    items: FieldPath
    id: FieldPath
    version: FieldPath | None = None  # without it, a record restored under the same ID is not detected
    method: Method = "GET"
    where: dict[FieldPath, Value | tuple[Value, ...]] = {}
    next: FieldPath | None = None


class RequestTemplate(FileSection, frozen=True, dict=True):
    method: Method | None = None
    at: Address | None = None
    ask: dict[str, NonEmptyString] = {}  # query parameters
    headers: dict[str, NonEmptyString] = {}
    body: Body | None = None  # `{record}` is the record


class Read(RequestTemplate, frozen=True):
    missing: tuple[Entry, ...] = (404,)  # the ID is unknown, which is never treated as a deletion
    gone: tuple[Entry, ...] = ()  # the record was deleted

    @cached_property
    def expected_statuses(self) -> tuple[int, ...]:
        """The statuses that are not errors."""
        return (200, *_statuses_in((*self.missing, *self.gone)))


class ReadRecord(Read, frozen=True):
    # list: the API cannot return one record, so it is looked up in its patient's list
    source: Literal["record", "list"] = msgspec.field(name="from", default="record")


class SignedDocument(Read, frozen=True):
    """The request for a record's signed document, and the paths of its Base64 parts in the response."""

    file: FieldPath = "file"
    doctor: FieldPath = "signatures.doctor"  # both signatures are detached CMS
    organization: FieldPath = "signatures.organization"


class Write(RequestTemplate, frozen=True):
    later: tuple[int, ...] = ()  # accepted; a later polling cycle reports the result
    missing: tuple[Entry, ...] = ()
    guard: Literal["read"] | None = None  # the system has no preconditions, so read before writing

    @cached_property
    def expected_statuses(self) -> tuple[int, ...]:
        """The statuses that are not errors."""
        return (200, 201, 204, *self.later, *_statuses_in(self.missing))


class Create(Write, frozen=True):
    id: FieldPath | None = None  # the path of the new ID, if the response contains only the ID


class Change(Write, frozen=True):
    sends: Literal["whole record", "changed members"] = "whole record"
    when: Sign | None = None  # the request only gives a record this state, so other changes are rejected


class Bulk(FileSection, frozen=True):
    """A request that contains several writes. The response has one result per write, in the same order."""

    at: Address
    most: Annotated[int, Meta(ge=2)]  # the maximum number of writes per request
    body: Body  # includes {writes}, the list of writes
    answers: FieldPath  # the path of the result list in the response
    create: Body | None = None  # one list item, with the placeholders of `create` or `change`
    change: Body | None = None
    status: FieldPath = "status"  # the path of the status in a result
    record: FieldPath = "record"
    refusal: FieldPath | None = None  # the path of the body that `errors` reads; defaults to the result


class FindByOrigin(FileSection, frozen=True):
    ask: Body
    method: Literal["GET", "POST"] = "GET"
    at: Address = "{records}"
    items: FieldPath | None = None  # defaults to `list.items`


class FindByKey(FileSection, frozen=True):
    """A search by natural key. The key is sent in the format of a record, or as defined in `fields`.

    With GET, the values are part of the URL, so they must not contain personal data unless
    `personal_data_in_url` is set.
    """

    at: Address = "{records}"
    method: Literal["GET", "POST"] = "POST"
    body: Literal["key"] | Body | None = None  # with {key}
    fields: dict[str, dict[str, NonEmptyString]] = {}  # kind -> members of {key}, with record paths in braces
    form: dict[str, dict[str, NonEmptyString]] = {}  # like `fields`, but form-encoded
    items: FieldPath | None = None
    personal_data_in_url: bool = False  # allows a GET search by policy number, which access logs may record

    def finds(self, kind: str) -> bool:
        """Return whether a search is defined for this kind."""
        if self.method == "GET":
            return kind in self.fields
        return self.body is not None or kind in self.fields or kind in self.form


class Find(FileSection, frozen=True):
    origin: FindByOrigin | None = None
    key: FindByKey | None = None


class ResponseEnvelope(FileSection, frozen=True):
    """The path of the record in a response, and the conditions that identify an error with status 200."""

    record: FieldPath | None = None
    success: Sign | None = None
    failure: Sign | None = None


class Errors(FileSection, frozen=True):
    """The paths of the code, message and field in an error response, and the meanings of the codes."""

    code: tuple[FieldPath, ...] = ()
    reason: FieldPath | tuple[FieldPath, ...] = ()  # the messages at all of these paths are joined
    means: dict[Meaning, tuple[Entry, ...]] = {}
    field: FieldPath | None = None
    strict: bool = False  # every rejection has a code, and no response is an HTML page

    def parse_rejection(self, status: int, body: Any) -> RemoteError:
        """Return the code, reason and field of a rejection. `body` is None if it was not JSON.

        If no reason is found, the body is read as messages by field: `{"phone": ["Too long."]}`.
        """
        codes = (path_reader(path)(body) for path in self.code)
        code = next((str(code)[:100] for code in codes if isinstance(code, str | int)), f"HTTP {status}")
        paths = (self.reason,) if isinstance(self.reason, str) else self.reason
        messages = [message for path in paths for message in _messages(path_reader(path)(body))]
        if not messages and isinstance(body, dict):
            messages = [
                *_messages({name: v for name, v in body.items() if isinstance(v, list | dict)}, lists=True)
            ]
        texts = dict.fromkeys(f"{name}: {text}" if name else text for name, text in messages)
        reason = "; ".join(texts)[:500]
        field = path_reader(self.field)(body) if self.field is not None else None
        field = field if isinstance(field, str) and field else next((name for name, _ in messages), "")
        field = field[:100] or None
        return RemoteError(code, reason, field, self.meaning(status, code, reason))

    def meaning(self, status: int, code: str, reason: str) -> Meaning | None:
        """Classify a rejection. A code takes precedence over a message, and a message over a status."""

        def worded(entry: Entry) -> bool:
            match = _STATUS_WITH_TEXT.fullmatch(entry) if isinstance(entry, str) else None
            return match is not None and int(match[1]) == status and match[2] in reason

        tests = (lambda entry: str(entry) == code, worded, lambda entry: entry == status)
        entries = [(meaning, entry) for meaning, candidates in self.means.items() for entry in candidates]
        return next((meaning for test in tests for meaning, entry in entries if test(entry)), None)


class Reference(FileSection, frozen=True):
    identifier: NonEmptyString  # the identifier system that the mappings use for the resource
    shows: tuple[NonEmptyString, ...] = ()  # additional members of the resource that the mappings read


class NamedRecord(FileSection, frozen=True):
    """A reference to another record by its ID, such as the patient, doctor or clinic of a visit."""

    id: FieldPath  # the path of the ID, or of a URL that ends with it
    of: NonEmptyString  # the collection of the referenced record
    # The path of the referenced record's number, which the mappings use, or several paths by name.
    shows: FieldPath | dict[str, FieldPath]
    writes: FieldPath | None = None  # the path of the ID in a write, if it differs
    through: NonEmptyString | None = None  # the reference whose record contains `id`
    match: tuple[str, ...] | None = None  # the names in `shows` that a write must match; defaults to all

    @property
    def shown(self) -> dict[str, str]:
        """The paths by name. A single path has an empty name."""
        return {"": self.shows} if isinstance(self.shows, str) else self.shows


class Dependency(FileSection, frozen=True):
    """A collection whose rows are part of a record, but do not change its modification time."""

    on: str = ""  # a collection or a kind
    parent: FieldPath | None = None  # the path of the record's ID in a row
    at: FieldPath | None = None  # the path of the row's ID in a record
    changed: FieldPath | None = None  # these three replace the settings that the collection inherits
    records: Address | None = None
    ask: Body | None = None

    def __post_init__(self) -> None:
        if not self.on:
            raise ValueError("Object missing required field `on`")


class DividedTime(FileSection, frozen=True):
    """A timestamp whose date and time are separate members."""

    date: FieldPath
    time: FieldPath


class Webhooks(FileSection, frozen=True):
    subscribe: Address


class FhirOptions(FileSection, frozen=True):
    """Options of the FHIR R4 connector, which resolves references and normalizes resources."""

    profile: Literal["r4", "rucore", "n3"] = "r4"  # how new patients are written; all three are always read
    base_urls: tuple[NonEmptyString, ...] = ()  # other URLs by which references and links name this server
    reserve_slots: bool = True  # False if the server itself reserves the Slot of a new Appointment
    transactions: bool = True  # False if the server declares transactions but does not apply them atomically
    unavailable: tuple[NonEmptyString, ...] = ()  # resource types, or `_history`, that a gateway blocks
    standalone_observations: bool = False  # deliver the laboratory Observations that belong to no report
    # The time for which such an Observation waits for a report after its last change.
    standalone_wait_seconds: Annotated[int, Meta(ge=0, le=366 * 86400)] = 3600
    # URLs of modifier extensions that do not hold a record.
    ignored_modifiers: tuple[NonEmptyString, ...] = ()


Override = dict[str, Any] | None | msgspec.UnsetType


class KindSettings(FileSection, frozen=True):
    """The settings of one data type that differ from the top level. Keys are merged, and null removes one."""

    read_only: bool | msgspec.UnsetType = msgspec.UNSET
    records: NonEmptyString | msgspec.UnsetType = msgspec.UNSET
    accepts: NonEmptyString | msgspec.UnsetType = msgspec.UNSET
    record: Override = msgspec.UNSET
    list: Override = msgspec.UNSET
    read: Override = msgspec.UNSET
    create: Override = msgspec.UNSET
    change: Override = msgspec.UNSET
    delete: Override = msgspec.UNSET
    find: Override = msgspec.UNSET
    answer: Override = msgspec.UNSET
    bulk: Override = msgspec.UNSET
    document: Override = msgspec.UNSET
    tombstones: Override = msgspec.UNSET
    ids: Override = msgspec.UNSET
    times: Override = msgspec.UNSET
    signs: Override = msgspec.UNSET
    constants: Override = msgspec.UNSET
    depends: tuple[Any, ...] | msgspec.UnsetType | None = msgspec.UNSET
    announces_changes: bool | msgspec.UnsetType = msgspec.UNSET


class SystemFile(FileSection, frozen=True):
    """The top level of the file."""

    system: NonEmptyString
    title: Title
    login: Login
    records: Address
    record: Record
    list: ListRequest
    change: Change = Change()
    delete: Write = Write()
    read_only: bool = False  # medmost writes nothing, and this system is the source of the records
    kinds: dict[str, KindSettings] = {}  # after loading, each section is complete
    create: Create = Create()
    errors: Errors = Errors()
    extends: NonEmptyString | None = None  # the shipped file that this one is merged into
    read: ReadRecord = ReadRecord()
    document: SignedDocument | None = None
    find: Find = Find()
    bulk: Bulk | None = None
    headers: dict[str, NonEmptyString] = {}
    accepts: NonEmptyString = "application/json"
    answer: ResponseEnvelope = ResponseEnvelope()
    # The supported kinds; defaults to all, with default names.
    collections: dict[str, NonEmptyString] | None = None
    references: dict[str, NonEmptyString | Reference] = {}  # resource -> the identifier that the mappings use
    fhir: FhirOptions | None = None
    ids: dict[str, NamedRecord] = {}  # name under `medmost` -> a reference by ID
    times: dict[str, DividedTime] = {}  # name under `medmost` -> the paths of its date and time
    signs: dict[str, dict[str, Sign]] = {}  # name under `medmost` -> value -> condition; first match wins
    constants: dict[str, NonEmptyString] = {}  # name under `medmost` -> its value in every record
    depends: tuple[Dependency, ...] = ()
    announces_changes: bool = False  # the list includes every change, even to the rows that a record embeds
    tombstones: Tombstones | None = None
    webhooks: Webhooks | None = None
    environment: Literal["shown", "not shown"] = "shown"  # whether the system reports its environment
    time_zone: Literal["Europe/Moscow"] | None = None  # confirms the clinic's zone, whatever its offsets are
    wrapped: dict[Literal["request"], Literal["orders"]] = msgspec.field(
        default_factory=lambda: {"request": "orders"}
    )
    """Kinds that need additional built-in code. Only valid on the Gosuslugi side."""
    python: str = ""  # `package.module:Class` of a custom connector (`ClassFile`)

    def for_kind(self, kind: str) -> SystemFile:
        """Return the definition with the settings of one kind at its top level."""
        if kind not in self.kinds:
            return self
        plain = msgspec.to_builtins(self) | msgspec.to_builtins(self.kinds[kind]) | {"kinds": None}
        return msgspec.convert({key: value for key, value in plain.items() if value is not None}, SystemFile)

    @property
    def can_delete(self) -> bool:
        """Whether `delete` is defined. A valid definition is never empty, because it needs a precondition."""
        return self.delete != Write()

    @property
    def list_placeholders(self) -> frozenset[str]:
        return frozenset(names_in_body([self.list.at.replace("{records}", self.records), self.list.ask]))

    @property
    def lists_per_patient(self) -> bool:
        return not self.list_placeholders.isdisjoint(PATIENT_PLACEHOLDERS)

    @property
    def lists_changes(self) -> bool:
        """Whether a polling cycle requests only the records that have changed."""
        return "since" in self.list_placeholders and not self.lists_per_patient

    @property
    def infers_deletes(self) -> bool:
        """Whether the only sign of a deletion is the response to a read of the record."""
        return bool(self.read.gone) and self.tombstones is None and self.record.deleted is None

    @property
    def added_paths(self) -> tuple[str, ...]:
        """The paths under `medmost` that mappings can read."""
        ids = (f"{name}.{member}".rstrip(".") for name, config in self.ids.items() for member in config.shown)
        patient = ("patient",) if self.nested_in_patient else ()
        return (*ids, *self.times, *self.signs, *self.constants, *patient)

    @property
    def nested_in_patient(self) -> bool:
        """Whether a single record can be read only if its patient is known."""
        route = (self.read.at or "{records}").replace("{records}", self.records)
        names = names_in_body([route, self.read.ask, self.read.body])
        return self.read.source == "list" or not set(names).isdisjoint(PATIENT_PLACEHOLDERS)


class ClassFile(FileSection, frozen=True):
    """A system that this schema cannot describe. A Python class implements `systems.contract.System`."""

    system: NonEmptyString
    title: Title
    python: NonEmptyString
    record: Record = Record(id="id", version=Version(at="version"), changed=Changed(at="changed"))
    collections: dict[str, NonEmptyString] | None = None
    environment: Literal["shown", "not shown"] = "shown"
    time_zone: Literal["Europe/Moscow"] | None = None

    def described(self) -> SystemFile:
        """Return an equivalent `SystemFile` for the rest of medmost. Its URLs are never called."""
        key = FindByKey(body="key")
        return SystemFile(
            system=self.system,
            title=self.title,
            python=self.python,
            record=self.record,
            collections=self.collections,
            environment=self.environment,
            time_zone=self.time_zone,
            login=Login(by="none"),
            records="/{collection}",
            list=ListRequest(ask={}, items=ROOT_PATH, pages=Pages(by="border")),
            create=Create(),
            change=Change(),
            delete=Write(),
            find=Find(key=key),
        )
