"""Data types for notifications. `NotifierState` contains all the state that must survive a restart."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Literal

import msgspec

EventKind = Literal[
    "unreachable",
    "reachable",
    "token",
    "token-ok",
    "refused",
    "brake",
    "brake-ok",
    "page",
    "page-ok",
    "drift",
    "drift-ok",
    "stale",
    "stale-ok",
    "certificate",
    "certificate-ok",
    "disk",
    "disk-ok",
    "audit",
    "audit-ok",
    "still",
    "still-ok",
    "booking",
    "booking-ok",
    "quarantined",
    "reassigned",
    "disputed",
    "outdated",
    "not-withdrawn",
    "reading",
    "anchor",
    "anchor-ok",
    "checkpoint",
    "insurance",
    "link",
    "registry",
    "registry-ok",
    "secret",
    "secret-ok",
    "sign-in",
    "sign-in-ok",
    "writes",
    "writes-ok",
    "remd",
    "remd-ok",
    "fer",
    "fer-ok",
    "smev3",
    "smev3-ok",
    "signer",
    "signer-ok",
    "fer-bookings",
    "fer-bookings-ok",
    "fer-forward",
    "fer-forward-ok",
    "fer-address",
    "fer-address-ok",
    "fer-overload",
    "fer-overload-ok",
    "ferzl",
    "ferzl-ok",
    "scheduled-audit",
    "scheduled-audit-ok",
    "notifications",
    "notifications-ok",
    "jobs",
    "jobs-ok",
]
"""The type of an event. `reachable` and the `-ok` events end the incident that their counterpart started.

- `refused`: a single write was rejected permanently.
- `quarantined`: a system returned a record with a different patient.
- `reassigned`: a clinic has corrected the patient of a record.
- `reading`: a user is opening an unusually large number of records.
- `booking`: a portal booking has not reached EMIAS in time.
- `anchor`: a journal checkpoint could not be sent off this machine.
- `checkpoint`: a journal checkpoint was created, and `code` contains its digest.
- `insurance`: ФЕРЗЛ and EMIAS disagree about a policy.
- `registry`: РЭМД rejects all documents of an organization.
- `secret`: a secret must be rotated soon.
- `sign-in` and the following events: a route has stalled (see `domain.routes`).
"""


class Event(msgspec.Struct, frozen=True, kw_only=True):
    """An event that may produce a notification.

    It contains only codes, names from fixed lists and the names of clinics, never personal data.
    """

    kind: EventKind
    at: datetime
    system: str  # gosuslugi | emias
    object_kind: str | None = None  # policy, visit, …
    code: str | None = None  # an MM-… code or the remote system's error code
    age_seconds: float | None = None  # of a stale list
    last_error: str = ""  # the code of that list's last error
    clinics: tuple[str, ...] = ()  # the names of those to which a field hold is limited
    has_spread: bool = False  # the hold covers more clinics than when it was first announced


class Notification(msgspec.Struct, frozen=True, kw_only=True):
    """A rendered notification.

    Contacts (`contacts.people`) filter notifications by `group`, `system`, `kind` and `critical`. `incident`
    is the key of the incident, and `over` is true for a recovery notification.
    """

    code: str
    group: str
    system: str = ""
    kind: str = ""
    critical: bool = False
    incident: str = ""
    over: bool = False
    summarized: tuple[str, ...] = ()  # the keys of the incidents that a summary lists
    title: str
    body: str
    at: datetime

    @property
    def incidents(self) -> tuple[str, ...]:
        return (self.incident,) if self.incident else self.summarized


class OngoingIncident(msgspec.Struct, frozen=True, kw_only=True):
    """An ongoing incident. `event` started it, and `recovered_at` is the time of any recovery event."""

    event: Event
    announced: bool = False
    minor: bool = False  # announced only as a warning so far
    acknowledged: bool = False  # an operator is handling it, so it is not escalated
    recovered_at: datetime | None = msgspec.field(default=None, name="calm_since")
    has_relapsed: bool = False  # it has returned while its recovery was not yet announced


class Digest(msgspec.Struct, frozen=True, kw_only=True):
    """Events with the same type and code that are reported together.

    `count` is the number of events that have not been reported yet.
    """

    event: Event
    count: int = 0
    since: datetime
    sent: datetime | None = None
    reported: int = 1  # the count in the last notification
    acknowledged: bool = False  # an operator has acknowledged the last notification


class QueuedNotification(msgspec.Struct, frozen=True, kw_only=True):
    """An outbox entry: a notification that has not yet been delivered to one address.

    `to` is the contact ID and the index of the URL. `taken_by` lists the recipients in that URL who have
    already received the notification.
    """

    notification: Notification = msgspec.field(name="notice")
    to: tuple[int, int]
    taken_by: tuple[str, ...] = ()
    attempts: int = 0
    not_before: datetime
    waits: bool = False  # delayed, and canceled if the incident is acknowledged or ends


class NotifierState(msgspec.Struct, frozen=True, kw_only=True):
    """The stored state of the notifier: ongoing incidents, digests and the outbox."""

    incidents: dict[str, OngoingIncident] = msgspec.field(default_factory=dict, name="spells")
    digests: dict[str, Digest] = {}
    outbox: tuple[QueuedNotification, ...] = ()
    notified: dict[str, tuple[int, ...]] = msgspec.field(default_factory=dict, name="told")
    """The IDs of the contacts notified of each incident. Only they receive its recovery notification."""
    contacts: frozenset[int] = frozenset()
    """The IDs of the contacts that have been offered the open incidents."""
    configured: tuple[str, ...] = ()
    """The names in `contacts.people` when the state was saved. A contact's ID is its position among them."""


def renumbered(state: NotifierState, names: Sequence[str]) -> NotifierState:
    """Return the state with the IDs that the configured contacts have now. Their names identify them."""
    unclaimed = dict(enumerate(names))
    moved: dict[int, int | None] = {}
    for old_id, name in enumerate(state.configured):
        moved[old_id] = new_id = next((id_ for id_, other in unclaimed.items() if other == name), None)
        if new_id is not None:
            del unclaimed[new_id]

    def current(ids: Iterable[int]) -> tuple[int, ...]:
        return tuple(new_id for id_ in ids if (new_id := moved.get(id_, id_)) is not None)

    # A new name in the place of a removed one may be a correction, so it inherits the queue.
    outbox = tuple(
        msgspec.structs.replace(entry, to=(id_, entry.to[1]))
        for entry in state.outbox
        for id_ in current(entry.to[:1]) or unclaimed.keys() & entry.to[:1]
    )
    notified = {incident: current(ids) for incident, ids in state.notified.items()}
    contacts = frozenset(current(state.contacts))
    return msgspec.structs.replace(
        state, outbox=outbox, notified=notified, contacts=contacts, configured=tuple(names)
    )


def encode(state: NotifierState) -> bytes:
    """Serialize the state as JSON."""
    return msgspec.json.encode(state)


def decode(data: bytes) -> NotifierState:
    return msgspec.json.decode(data, type=NotifierState)
