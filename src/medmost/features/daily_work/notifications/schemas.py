"""Requests and responses for incidents, contacts, silences and test notifications."""

from typing import Annotated, Literal

from msgspec import UNSET, Meta, Struct, UnsetType, field

from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation, schema_name
from medmost.operations.rights import Right

Few = Annotated[list[Short], Meta(max_length=50)]


@schema_name("Trouble")
class Alert(Struct, kw_only=True):
    """An incident that has been announced and is still open.

    `since` is an ISO 8601 timestamp. `notice` is the code of the notification.
    """

    event: str
    system: str
    kind: str | None
    code: str | None
    since: str
    notice: str
    acknowledged: bool
    subject: str = ""  # the event itself, because `event` is the group to which recipients subscribe
    id: str = ""  # of this occurrence


@operation("notices.list", Right.STATE)
class ListTroubles(Request[list[Alert]]):
    """List open incidents"""

    def exit_code(self, response: list[Alert]) -> int:
        return 0 if all(incident.acknowledged for incident in response) else 1


class Acknowledged(Struct):
    acknowledged: list[str]


@operation("notices.acknowledge", Right.WORK)
class AcknowledgeTroubles(WriteOperation[Acknowledged]):
    """Acknowledge open incidents to stop their escalation"""

    ids: list[Short] | None = None  # None selects all


class Taken(Struct, omit_defaults=True):
    """The result of a test notification for one address. `taken` is true if it was accepted."""

    name: str
    channel: str
    taken: bool
    timed_out: bool = False
    reason: LocalizedText | UnsetType = UNSET  # why it was not accepted


@operation("notices.test", Right.NOTICES)
class SendTestNotices(Request[list[Taken]]):
    """Send a test notification to every address"""

    timeout_seconds: float | None = None

    def exit_code(self, response: list[Taken]) -> int:
        return 0 if response and all(address.taken for address in response) else 1


class Contact(Struct, kw_only=True):
    """A recipient of notifications.

    `channels` contains only the type of each address: mail, telegram, phone or an Apprise URL scheme. `own`
    is true if the contact was added in the console and can be edited there.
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
    undelivered: list[str] = []  # the titles of the notifications that an address has not accepted yet
    addresses: dict[str, str] = {}  # by contact method, only for a user who can edit the contact


class Silence(Struct, kw_only=True):
    id: str
    group: str
    system: str
    kind: str
    until: str
    by: str
    why: str


class Rules(Struct, kw_only=True):
    """The notification settings.

    `ways` lists the contact methods that can be used without entering an Apprise URL.
    """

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
    """Get contacts, duty hours and silences"""


@operation("notices.contact", Right.NOTICES)
class SaveContact(WriteOperation[dict[str, str]], kw_only=True):
    """Create or update a notification contact

    The fields are the same as in the `contacts.people` setting. By default, a contact is notified of
    everything, at any time and without delay. At least one address is required.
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
    is_new: bool = False  # refuse a name that exists
    keep_urls: bool = False  # retain the stored `urls`, which are never displayed


@operation("notices.contact.remove", Right.NOTICES)
class RemoveContact(WriteOperation[dict[str, str]]):
    """Delete a notification contact"""

    name: str


@operation("notices.silence", Right.NOTICES)
class BeginSilence(WriteOperation[dict[str, str]], kw_only=True):
    """Silence notifications temporarily, for example during planned maintenance

    The silence lasts for `minutes`. An empty `group`, `system` or `kind` matches any value.
    """

    minutes: Annotated[float, Meta(gt=0, le=10080)]
    group: Short = ""
    system: Short = ""
    kind: Short = ""
    reason: Short = ""
    token: Annotated[str, Meta(max_length=64)] = ""  # an idempotency key


@operation("notices.silence.end", Right.NOTICES)
class EndSilence(WriteOperation[dict[str, int]]):
    """End a silence, identified by its index in the list of silences"""

    place: int = -1
    id: Short = ""  # names the silence instead of `place`
