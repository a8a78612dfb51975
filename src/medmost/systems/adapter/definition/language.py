"""The language of `systems/*.yaml`: a closed set of words that says how a system speaks, without scripts.

A *place* is a path of the mapping language (domain.paths), or `header NAME` for a header of the answer. A
*sign* is a place that shows something, or values at places. Braces hold names, such as `{since}`: what each
word may name stands in `check.py`. A parameter whose value nobody has is left out.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cached_property
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from medmost.domain.errors import Meaning
from medmost.systems.adapter.paths import Value, place_reader
from medmost.systems.error_mapping import Complaint

_WORDED = re.compile(r"([1-5]\d\d) (.+)", re.DOTALL)

WHOLE = "."
"""In place of a place: the answer itself."""
Word = Annotated[str, Meta(min_length=1)]
Place = Annotated[str, Meta(min_length=1, extra={"is": "place"})]
Address = Annotated[str, Meta(min_length=1, extra={"is": "address"})]
Method = Literal["GET", "POST", "PUT", "PATCH", "DELETE"]
Sign = Place | dict[Place, Value | tuple[Value, ...]]
Entry = int | str
"""A status, a code of the system, or a status with words that the reason holds, such as `409 HAPI-0989`."""
Body = dict[str, Any]
"""What a request carries: a name alone in its braces keeps its type."""
OwnWord = Literal["id", "version", "origin"]


def _statuses_in(entries: tuple[Entry, ...]) -> tuple[int, ...]:
    """Returns those entries that can be a status."""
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


class Words(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """A group of words; any other word in it is a mistake."""


class Title(Words, frozen=True):
    ru: Word
    en: Word


class Login(Words, frozen=True):
    """How we say who we are.

    Secrets stand in `systems.toml`; `esia` and `client credentials` know their own form. A session's token
    may be sent anywhere by the name {session}; else it is the bearer token of `Authorization`.
    """

    by: Literal["none", "client credentials", "basic", "fixed token", "session", "esia", "smart"]
    at: Address | None = None
    body: Body | None = None  # session: what is sent, with {client_id} and {client_secret}
    # the same as a form; to `client credentials` it adds parameters, such as `scope`
    form: dict[str, Word] = {}
    # session: the same as headers; {basic} is name and password as Basic has them
    headers: dict[str, Word] = {}
    token: Place | None = None  # session: where the answer holds the token
    cookie: Word | None = None  # session: the cookie that is the token
    seconds: Place | None = None  # session: where the answer holds the token's life
    header: Word | None = None  # the header that carries the token as it is, in place of Authorization
    key_id: Word | None = None  # smart: the `kid` under which the server knows the public key
    scheme: Word | None = None  # the word before the token, in place of Bearer
    # codes of a refusal that say that the token counts no more; a 401 says so anyway
    expired: tuple[Entry, ...] = ()


class Version(Words, frozen=True):
    at: Place
    order: Literal["number", "time"] = "number"
    tag: Place | None = None  # what a condition names where that is not the version


class Changed(Words, frozen=True):
    at: Place
    by: Place | None = None  # where the record names who has changed it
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
    zone: Word = "Europe/Moscow"  # of times that do not say theirs


class RecordId(Words, frozen=True):
    at: Place
    # as requests carry it in their body
    form: Literal["text", "number"] = msgspec.field(name="as", default="text")


class Record(Words, frozen=True):
    """What the system itself writes about a record."""

    id: Place | RecordId
    version: Version
    changed: Changed
    origin: Place | None = None  # our mark in what we create
    deleted: Sign | None = None
    sent: tuple[OwnWord, ...] = ()  # own words that a change has to hold

    @property
    def id_at(self) -> str:
        return self.id if isinstance(self.id, str) else self.id.at


class Pages(Words, frozen=True):
    """`token` and `link`: the answer names the next page.

    `border`: the next page begins at the last stamp seen. `whole`: one answer holds all that was asked for.
    """

    by: Literal["token", "link", "border", "whole"]
    at: Place | None = None
    total: Place | None = None
    # where the answer says how many rows a page has; a number: it is always so many
    size: Place | int | None = None
    more: Sign | None = None  # what an answer shows where another page follows
    count: Place | None = None  # how many pages there are
    first: Literal[0, 1] = 0  # the number of the first page, or of the first row


class ListWords(Words, frozen=True):
    ask: Body
    items: Place  # WHOLE: the answer itself is the list
    pages: Pages
    method: Method = "GET"  # POST carries what is asked in its body
    at: Address = "{records}"
    next: Body = {}
    # what {since} is in the first pass, where its parameter holds other conditions and must not be left out
    since: Literal[1970] | None = None
    record: Place | None = None  # where an item holds its record
    skip: Sign | None = None  # items that are no record of the list
    rows: Literal["whole", "short"] = "whole"  # short: each record is read by its id
    order: Literal["changed", "any"] = "changed"  # any: the list is not sorted by the time of change
    clock: Place | None = None  # else the Date header
    empty: tuple[Entry, ...] = ()  # how the system says that a list or a search has found nothing


class Tombstones(Words, frozen=True):
    """A list of deletes, for systems whose own list leaves deleted records out."""

    at: Address
    ask: Body
    items: Place
    id: Place
    version: Place | None = None  # without it a record that comes back under its id is not noticed
    method: Method = "GET"
    where: dict[Place, Value | tuple[Value, ...]] = {}
    next: Place | None = None


class Request(Words, frozen=True, dict=True):
    method: Method | None = None
    at: Address | None = None
    ask: dict[str, Word] = {}  # parameters of the address
    headers: dict[str, Word] = {}
    body: Body | None = None  # `{record}` is the record


class Read(Request, frozen=True):
    missing: tuple[Entry, ...] = (404,)  # nothing is known under this id, which is never a delete
    gone: tuple[Entry, ...] = ()  # the record was deleted

    @cached_property
    def understood(self) -> tuple[int, ...]:
        """The statuses that are no error."""
        return (200, *_statuses_in((*self.missing, *self.gone)))


class SignedDocument(Read, frozen=True):
    """Where the system hands over the signed file of a record: places in the answer, each with base64."""

    file: Place = "file"
    doctor: Place = "signatures.doctor"  # a detached CMS, as the next one
    organization: Place = "signatures.organization"


class Write(Request, frozen=True):
    later: tuple[int, ...] = ()  # accepted: the result comes with a later pass
    missing: tuple[Entry, ...] = ()
    guard: Literal["read"] | None = None  # the system checks no condition, so we read before we write

    @cached_property
    def understood(self) -> tuple[int, ...]:
        """The statuses that are no error."""
        return (200, 201, 204, *self.later, *_statuses_in(self.missing))


class Create(Write, frozen=True):
    id: Place | None = None  # where the answer holds the new record's id and nothing else of it


class Change(Write, frozen=True):
    sends: Literal["whole record", "changed members"] = "whole record"


class Bulk(Words, frozen=True):
    """One call for many writes. The system answers each of them, in the order in which they were sent."""

    at: Address
    most: Annotated[int, Meta(ge=2)]  # writes in one call
    body: Body  # with {writes}, the list of them
    answers: Place  # where the answer lists what came of each write
    create: Body | None = None  # one write of the list, with the names that `create` and `change` may use
    change: Body | None = None
    status: Place = "status"  # where one of the answers holds its status
    record: Place = "record"
    refusal: Place | None = None  # where it holds what `errors` reads; without it the answer itself does


class FindByOrigin(Words, frozen=True):
    ask: Body
    method: Literal["GET", "POST"] = "GET"
    at: Address = "{records}"
    items: Place | None = None  # where it is not as in `list`


class FindByKey(Words, frozen=True):
    """The key is sent as the system's records write it, or with the members that `fields` gives it.

    By GET they are parameters of an address: then they may tell nothing of a person (config.system_files).
    """

    at: Address = "{records}"
    method: Literal["GET", "POST"] = "POST"
    body: Literal["key"] | Body | None = None  # with {key}
    fields: dict[str, dict[str, Word]] = {}  # kind -> members of {key}, with places of the record in braces
    form: dict[str, dict[str, Word]] = {}  # the same, sent as a form
    items: Place | None = None
    personal_data_in_url: bool = False  # allows a GET search by policy number, which access logs may record

    def finds(self, kind: str) -> bool:
        """Is there a way to find records of this kind?"""
        if self.method == "GET":
            return kind in self.fields
        return self.body is not None or kind in self.fields or kind in self.form


class Find(Words, frozen=True):
    origin: FindByOrigin | None = None
    key: FindByKey | None = None


class AnswerWords(Words, frozen=True):
    """Where the record lies in an answer, and how a failure shows that has status 200."""

    record: Place | None = None
    success: Sign | None = None
    failure: Sign | None = None


class Errors(Words, frozen=True):
    """Where a refusal holds its code, its sentence and the field complained about, and what codes mean."""

    code: tuple[Place, ...] = ()
    reason: Place | tuple[Place, ...] = ()  # the texts at all of these places are joined
    means: dict[Meaning, tuple[Entry, ...]] = {}
    field: Place | None = None

    def complaint(self, status: int, body: Any) -> Complaint:
        """Return the code, reason and field of a rejection. `body` is None if it was not JSON.

        If no reason is found, the body is read as messages by field: `{"phone": ["Too long."]}`.
        """
        codes = (place_reader(place)(body) for place in self.code)
        code = next((str(code)[:100] for code in codes if isinstance(code, str | int)), f"HTTP {status}")
        places = (self.reason,) if isinstance(self.reason, str) else self.reason
        messages = [message for place in places for message in _messages(place_reader(place)(body))]
        if not messages and isinstance(body, dict):
            messages = [
                *_messages({name: v for name, v in body.items() if isinstance(v, list | dict)}, lists=True)
            ]
        texts = dict.fromkeys(f"{name}: {text}" if name else text for name, text in messages)
        reason = "; ".join(texts)[:500]
        field = place_reader(self.field)(body) if self.field is not None else None
        field = field if isinstance(field, str) and field else next((name for name, _ in messages), "")
        field = field[:100] or None
        return Complaint(code, reason, field, self.meaning(status, code, reason))

    def meaning(self, status: int, code: str, reason: str) -> Meaning | None:
        """Returns what the engine makes of a refusal.

        A code is more exact than words, and words than a status.
        """

        def worded(entry: Entry) -> bool:
            match = _WORDED.fullmatch(entry) if isinstance(entry, str) else None
            return match is not None and int(match[1]) == status and match[2] in reason

        tests = (lambda entry: str(entry) == code, worded, lambda entry: entry == status)
        entries = [(meaning, entry) for meaning, listed in self.means.items() for entry in listed]
        return next((meaning for test in tests for meaning, entry in entries if test(entry)), None)


class Reference(Words, frozen=True):
    identifier: Word  # the system of the identifier by which our kinds name the resource
    shows: tuple[Word, ...] = ()  # members of the resource that the kinds read beside it


class NamedRecord(Words, frozen=True):
    """How records name another one by its id: a visit its patient, a doctor or a clinic."""

    id: Place  # where the id stands; an address that ends with it counts as well
    of: Word  # the collection of the named record
    shows: Place  # where the named record shows the number by which our kinds know it
    writes: Place | None = None  # where a write has the id, if elsewhere


class DividedTime(Words, frozen=True):
    """A moment whose day and hour stand in two members."""

    date: Place
    time: Place


class Webhooks(Words, frozen=True):
    subscribe: Address


class FhirOptions(Words, frozen=True):
    """Options of the FHIR R4 connector, which resolves references and normalizes resources."""

    profile: Literal["r4", "rucore", "n3"] = "r4"  # how new patients are written; all three are always read
    base_urls: tuple[Word, ...] = ()  # other URLs by which references and links name this server
    reserve_slots: bool = True  # False if the server itself reserves the Slot of a new Appointment
    ignored_modifiers: tuple[Word, ...] = ()  # URLs of modifier extensions that do not hold a record


class SystemFile(Words, frozen=True):
    """One file."""

    system: Word
    title: Title
    login: Login
    records: Address
    record: Record
    list: ListWords
    change: Change
    delete: Write
    create: Create = Create()
    errors: Errors = Errors()
    extends: Word | None = None  # the shipped file that this one is merged into
    read: Read = Read()
    document: SignedDocument | None = None
    find: Find = Find()
    bulk: Bulk | None = None
    headers: dict[str, Word] = {}
    accepts: Word = "application/json"
    answer: AnswerWords = AnswerWords()
    collections: dict[str, Word] | None = None  # the kinds it keeps; without it all, named as their files say
    references: dict[str, Word | Reference] = {}  # resource -> the identifier by which our kinds name it
    fhir: FhirOptions | None = None
    ids: dict[str, NamedRecord] = {}  # name under `medmost` -> the record that is named there by its id
    times: dict[str, DividedTime] = {}  # name under `medmost` -> where its day and its hour stand
    signs: dict[str, dict[str, Sign]] = {}  # name under `medmost` -> value -> its sign; the first that holds
    tombstones: Tombstones | None = None
    webhooks: Webhooks | None = None
    environment: Literal["shown", "not shown"] = "shown"  # does it name its environment, as our stand does?
    wrapped: dict[Literal["request"], Literal["orders"]] = msgspec.field(
        default_factory=lambda: {"request": "orders"}
    )
    """Kinds that a class of medmost completes, at the side of Gosuslugi only."""
    python: str = ""  # `package.module:Class`, where a class speaks to the system (`ClassFile`)


class ClassFile(Words, frozen=True):
    """A system that does not fit these words is spoken to by a class with `systems.contract.System`."""

    system: Word
    title: Title
    python: Word
    record: Record = Record(id="id", version=Version(at="version"), changed=Changed(at="changed"))
    collections: dict[str, Word] | None = None
    environment: Literal["shown", "not shown"] = "shown"

    def described(self) -> SystemFile:
        """Returns the file that the rest of medmost reads; nobody calls by its addresses."""
        key = FindByKey(body="key")
        return SystemFile(
            system=self.system,
            title=self.title,
            python=self.python,
            record=self.record,
            collections=self.collections,
            environment=self.environment,
            login=Login(by="none"),
            records="/{collection}",
            list=ListWords(ask={}, items=WHOLE, pages=Pages(by="border")),
            create=Create(),
            change=Change(),
            delete=Write(),
            find=Find(key=key),
        )
