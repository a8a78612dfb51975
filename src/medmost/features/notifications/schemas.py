"""Notices: what is open, who is told of what and when, silences, a test."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from medmost.operations.base import Act, Request, Short, operation
from medmost.operations.rights import Right

Few = Annotated[list[Short], Meta(max_length=50)]


class Trouble(Struct):
    """Something that was announced and is not over. `since`: ISO time; `notice`: the code of the notice."""

    event: str
    system: str
    kind: str | None
    code: str | None
    since: str
    notice: str
    acknowledged: bool


@operation("notices.list", Right.STATE)
class ListTroubles(Request[list[Trouble]]):
    """What was announced and is not over"""

    def exit_code(self, answer: list[Trouble]) -> int:
        return 0 if all(trouble.acknowledged for trouble in answer) else 1


class Acknowledged(Struct):
    acknowledged: list[str]


@operation("notices.acknowledge", Right.WORK)
class AcknowledgeTroubles(Act[Acknowledged]):
    """I have them in hand: nobody else is called"""


class Taken(Struct):
    name: str
    channel: str
    taken: bool


@operation("notices.test", Right.NOTICES)
class SendTestNotices(Request[list[Taken]]):
    """A test notice to every address"""

    def exit_code(self, answer: list[Taken]) -> int:
        return 0 if answer and all(address.taken for address in answer) else 1


class Contact(Struct, kw_only=True):
    """Somebody who gets notices; of addresses only the kind is told: mail, telegram, phone, or how Apprise
    calls it.

    `own`: entered here, so that it can be changed.
    """

    name: str
    own: bool
    channels: list[str]
    on_duty: bool
    duty: list[str]
    after: float
    least: str
    events: list[str] | None
    kinds: list[str] | None
    systems: list[str] | None


class Silence(Struct):
    group: str
    system: str
    kind: str
    until: str
    by: str
    why: str


class Rules(Struct, kw_only=True):
    """`ways`: by which people can be reached without an address of Apprise."""

    people: list[Contact]
    silences: list[Silence]
    events: list[str]
    quiet_seconds: float
    night: str
    heartbeat: bool
    lang: str
    ways: list[str]


@operation("notices.rules", Right.STATE)
class ShowRules(Request[Rules]):
    """Who is told of what, duty, silences"""


@operation("notices.contact", Right.NOTICES)
class SaveContact(Act[dict[str, str]], kw_only=True):
    """Somebody who gets notices, new or changed

    As `contacts.people` of the configuration: what is not said means all, always, at once. One address at
    least is needed.
    """

    name: str
    urls: Annotated[list[Short], Meta(max_length=10)] = field(default_factory=list)
    mail: Short = ""
    telegram: Short = ""
    phone: Short = ""
    duty: Few = field(default_factory=list)
    after: Annotated[float, Meta(ge=0, le=1440)] = 0
    least: Literal["warning", "critical"] = "warning"
    events: Few | None = None
    kinds: Few | None = None
    systems: Few | None = None


@operation("notices.contact.remove", Right.NOTICES)
class RemoveContact(Act[dict[str, str]]):
    """Gets no notices any more"""

    name: str


@operation("notices.silence", Right.NOTICES)
class BeginSilence(Act[dict[str, str]], kw_only=True):
    """Keep quiet for a while about planned trouble

    For so many minutes; what is not named is all.
    """

    minutes: Annotated[float, Meta(gt=0, le=10080)]
    group: Short = ""
    system: Short = ""
    kind: Short = ""
    reason: Short = ""


@operation("notices.silence.end", Right.NOTICES)
class EndSilence(Act[dict[str, int]]):
    """End a silence, by its place in the rules"""

    place: int
