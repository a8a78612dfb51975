"""Pure functions that decide when events produce notifications. They use no clock and send nothing.

An incident opens with its first event and is announced once. It closes when the matching recovery event has
held for the quiet period. Events in between, including flapping, produce no further notifications, unless a
field hold has spread to more clinics.
"""

import hashlib
from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final

import msgspec

from medmost.domain.routes import RouteName
from medmost.features.daily_work.notifications.state import (
    Digest,
    Event,
    Notification,
    NotifierState,
    OngoingIncident,
)
from medmost.features.daily_work.notifications.texts import render_notification
from medmost.i18n.names import Lang, Titles

DIGEST_INTERVAL: Final = timedelta(hours=1)
ROUTE_EVENTS: Final = frozenset(name.value for name in RouteName if name is not RouteName.SIGN_IN)
"""The stalled routes that are announced in the `outage` group. They have lasted long enough already."""
_BACKGROUND_ROUTES: Final = (RouteName.FERZL, RouteName.AUDIT, RouteName.NOTIFICATIONS)
"""The routes that delay nothing for citizens, so their notifications are only warnings."""
_MAX_CALM_PERIOD: Final = timedelta(seconds=15)
_OUTAGE_CALM_PERIODS: Final = 20
_RELAPSE_CALM_PERIODS: Final = 60
"""The quiet periods without a failure that end an outage, and one that has already returned once."""
_START_EVENTS: Final = {
    **dict.fromkeys(ROUTE_EVENTS, "outage"),
    "unreachable": "outage",
    "token": "token",
    "brake": "brake",
    "page": "page",
    "drift": "drift",
    "stale": "stale",
    "certificate": "certificate",
    "disk": "disk",
    "audit": "audit",
    "still": "still",
    "booking": "booking",
    "anchor": "anchor",
    "registry": "registry",
    "secret": "secret",
    "sign-in": "sign-in",
}
_IMMEDIATE_GROUPS: Final = (
    "token",
    "brake",
    "drift",
    "stale",
    "certificate",
    "disk",
    "audit",
    "still",
    "booking",
    "anchor",
    "registry",
    "secret",
    "sign-in",
)
"""Groups that are announced immediately.

The other groups wait for the quiet period, because a retry often fixes a short outage or a failed page.
"""
_END_EVENTS: Final = {"reachable": "outage"} | {f"{name}-ok": group for name, group in _START_EVENTS.items()}
_DIGEST_EVENTS: Final = {
    "refused": ("refused", "refused"),
    "quarantined": ("patient", "stranger"),
    "reassigned": ("patient", "corrected"),
    "disputed": ("patient", "disputed"),
    "outdated": ("patient", "outdated"),
    "not-withdrawn": ("patient", "retraction"),
    "reading": ("reading", "reading"),
    "checkpoint": ("checkpoint", "checkpoint"),
    "insurance": ("refused", "insurance"),
    "link": ("refused", "link"),
}
"""The group and text key of each event that is reported in digests: the first soon, then hourly."""
_CRITICAL: Final = ("outage", "token", "brake", "disk", "booking", "patient")
_OFTEN_BRIEF: Final = ("outage", "token")
"""Critical groups that maintenance also causes. They are warnings until `critical_after` has passed."""
_URGENT_CODES: Final = ("MM-CERTIFICATE-WEEK", "MM-CERTIFICATE-DAY")
_RECOVERY_TEXTS: Final = {
    "outage": "clear",
    "stale": "fresh",
    "brake": "resumed",
    "drift": "resumed",
    "booking": "booked",
}
"""The text key of the recovery notification, for the groups that have one."""


class NotificationRules(msgspec.Struct, frozen=True, kw_only=True):
    """The notification rules.

    `quiet` is how long a system must be unreachable before an outage is announced, and how long a recovery
    must hold. An outage needs several such periods, because a partly working system fails every few minutes.
    """

    quiet: timedelta
    critical_after: timedelta = timedelta(0)
    lang: Lang = "ru"
    titles: Titles = {}

    def event(self, state: NotifierState, event: Event) -> tuple[NotifierState, list[Notification]]:
        """Apply an event, and return the new state and the notifications to send."""
        if event.kind in _DIGEST_EVENTS:
            return self._add_to_digest(state, event), []
        group = _START_EVENTS.get(event.kind) or _END_EVENTS[event.kind]
        key = _incident_key(group, event)
        incident = state.incidents.get(key)
        if event.kind in _END_EVENTS:
            updated, notifications = self._handle_end(group, incident, event.at)
        else:
            updated, notifications = self._handle_start(group, incident, event)
        return (state if updated is incident else _with_incident(state, key, updated)), notifications

    def tick(self, state: NotifierState, now: datetime) -> tuple[NotifierState, list[Notification]]:
        """Advance the state to `now`, and return the new state and the notifications that became due."""
        notifications: list[Notification] = []
        state = _without_duplicate_recoveries(state)
        for key, incident in state.incidents.items():
            updated, new_notifications = self._advance(key.partition("|")[0], incident, now)
            notifications += new_notifications
            if updated is not incident:
                state = _with_incident(state, key, updated)
        for key, digest in state.digests.items():
            updated_digest, new_notifications = self._flush_digest(digest, now)
            notifications += new_notifications
            if updated_digest is not digest:
                state = _with_digest(state, key, updated_digest)
        return state, notifications

    def open_notifications(self, state: NotifierState, now: datetime) -> list[Notification]:
        """Return the notifications of the incidents that have been announced, and are still open."""
        groups = {key: key.partition("|")[0] for key in state.incidents}
        about_patients = [
            self._digest_notification(digest, now, digest.reported)
            for digest in state.digests.values()
            if is_open(digest)
        ]
        return about_patients + [
            self._build_notification(_text_key(groups[key], incident.event), groups[key], incident.event, now)
            for key, incident in state.incidents.items()
            if incident.announced
        ]

    def _handle_start(
        self, group: str, incident: OngoingIncident | None, event: Event
    ) -> tuple[OngoingIncident | None, list[Notification]]:
        new_notifications: list[Notification] = []
        # Close an incident that recovered long enough ago before starting the next one.
        if incident is not None:
            incident, new_notifications = self._advance(group, incident, event.at)
        if incident is None:
            incident = OngoingIncident(event=event)
            if group in _IMMEDIATE_GROUPS or event.kind in ROUTE_EVENTS:
                return self._announce(group, incident, event.at, new_notifications)
        elif _has_spread(incident.event, event):
            wider = msgspec.structs.replace(incident.event, clinics=event.clinics, has_spread=True)
            return self._announce(group, OngoingIncident(event=wider), event.at, new_notifications)
        elif incident.recovered_at is not None:
            has_relapsed = incident.has_relapsed or event.at - incident.recovered_at >= self.quiet
            incident = msgspec.structs.replace(incident, recovered_at=None, has_relapsed=has_relapsed)
        return incident, new_notifications

    def _handle_end(
        self, group: str, incident: OngoingIncident | None, at: datetime
    ) -> tuple[OngoingIncident | None, list[Notification]]:
        if incident is None or incident.recovered_at is not None:
            return incident, []
        # The incident may have lasted long enough to be announced without a tick in between.
        updated, new_notifications = self._advance(group, incident, at)
        if updated is None or not updated.announced:
            return None, new_notifications
        return msgspec.structs.replace(updated, recovered_at=at), new_notifications

    def _advance(
        self, group: str, incident: OngoingIncident, now: datetime
    ) -> tuple[OngoingIncident | None, list[Notification]]:
        if incident.recovered_at is not None:
            if now - incident.recovered_at < self._calm_period(incident):
                return incident, []
            recovery_text = _recovery_text_key(group, incident.event)
            return None, [
                self._build_notification(
                    recovery_text, group, incident.event, incident.recovered_at, over=True
                )
            ] if recovery_text else []
        if not incident.announced and now - incident.event.at >= self.quiet:
            return self._announce(group, incident, now, [])
        if incident.minor and not incident.acknowledged and not self._is_brief(group, incident.event, now):
            return self._announce(group, incident, now, [])
        return incident, []

    def _calm_period(self, incident: OngoingIncident) -> timedelta:
        if _is_denied_list(incident.event):  # only the next polls can show a relapse
            periods = _RELAPSE_CALM_PERIODS
        elif incident.event.kind == "unreachable":
            periods = _RELAPSE_CALM_PERIODS if incident.has_relapsed else _OUTAGE_CALM_PERIODS
        else:
            return self.quiet
        return max(self.quiet, min(self.quiet, _MAX_CALM_PERIOD) * periods)

    def _announce(
        self, group: str, incident: OngoingIncident, at: datetime, earlier_notifications: list[Notification]
    ) -> tuple[OngoingIncident | None, list[Notification]]:
        notification = self._build_notification(_text_key(group, incident.event), group, incident.event, at)
        announced = msgspec.structs.replace(
            incident, announced=True, minor=self._is_brief(group, incident.event, at)
        )
        return announced, [*earlier_notifications, notification]

    def _is_brief(self, group: str, start: Event, now: datetime) -> bool:
        return (
            group in _OFTEN_BRIEF and start.kind not in ROUTE_EVENTS and now - start.at < self.critical_after
        )

    def _add_to_digest(self, state: NotifierState, event: Event) -> NotifierState:
        key = _incident_key(_DIGEST_EVENTS[event.kind][0], event)
        digest = state.digests.get(key)
        if digest is None or digest.count == 0:
            sent = digest.sent if digest else None
            digest = Digest(event=event, since=event.at, sent=sent)
        return _with_digest(state, key, msgspec.structs.replace(digest, count=digest.count + 1))

    def _flush_digest(self, digest: Digest, now: datetime) -> tuple[Digest | None, list[Notification]]:
        """Report a digest if it is due: after the quiet period the first time, and then once per hour."""
        if digest.count == 0:
            expired = digest.sent is None or now - digest.sent >= DIGEST_INTERVAL
            return (None if expired and not is_open(digest) else digest), []
        due = (
            now - digest.since >= self.quiet if digest.sent is None else now - digest.sent >= DIGEST_INTERVAL
        )
        if not due:
            return digest, []
        notification = self._digest_notification(digest, now, digest.count)
        return msgspec.structs.replace(digest, count=0, sent=now, reported=digest.count), [notification]

    def _digest_notification(self, digest: Digest, now: datetime, count: int) -> Notification:
        group, text = _DIGEST_EVENTS[digest.event.kind]
        return self._build_notification(text, group, digest.event, now, count)

    def _build_notification(
        self, text: str, group: str, event: Event, at: datetime, count: int = 1, *, over: bool = False
    ) -> Notification:
        rendered = render_notification(
            text, group, event, at=at, lang=self.lang, count=count, titles=self.titles
        )
        is_minor = self._is_brief(group, event, at) or event.kind in _BACKGROUND_ROUTES
        return msgspec.structs.replace(
            rendered,
            system=event.system,
            kind=event.object_kind or "",
            critical=(group in _CRITICAL and not is_minor) or event.code in _URGENT_CODES,
            incident=_incident_key(group, event),
            over=over,
        )


def after_restart(state: NotifierState) -> NotifierState:
    """Return the state to use after a restart.

    Incidents that were not announced are dropped, because their status during the downtime is unknown.
    """
    return msgspec.structs.replace(
        state, incidents={key: incident for key, incident in state.incidents.items() if incident.announced}
    )


def is_open(digest: Digest) -> bool:
    """Return whether a digest has been sent and still needs acknowledgment.

    Only digests about records of the wrong patient need one. Digests of rejections, for example, do not.
    """
    return (
        _DIGEST_EVENTS[digest.event.kind][0] == "patient"
        and digest.sent is not None
        and not digest.acknowledged
    )


def list_open_incidents(state: NotifierState) -> list[dict[str, object]]:
    """Return the incidents that have been announced and are still open, oldest first.

    The result contains only codes and names from fixed lists. An incident about a patient's record stays open
    until it is acknowledged. Other incidents stay open until they end.
    """
    entries: list[tuple[str, str, Event, bool, str]] = [
        (
            _text_key(key.partition("|")[0], incident.event),
            incident.event.kind,
            incident.event,
            incident.acknowledged,
            _incident_id(key, incident.event),
        )
        for key, incident in state.incidents.items()
        if incident.announced
    ]
    for key, digest in state.digests.items():
        if is_open(digest):
            group, text = _DIGEST_EVENTS[digest.event.kind]
            entries.append((text, group, digest.event, False, _incident_id(key, digest.event, digest.sent)))
    return [
        {
            "event": event,
            "subject": source.kind if source.kind in _DIGEST_EVENTS else event,
            "system": source.system,
            "kind": source.object_kind,
            "code": source.code,
            "since": source.at.isoformat(),
        }
        | {"notice": f"MM-NTF-{text.upper()}", "acknowledged": is_acknowledged, "id": id_}
        for text, event, source, is_acknowledged, id_ in sorted(entries, key=lambda entry: entry[2].at)
    ]


def acknowledged(state: NotifierState, ids: Collection[str]) -> NotifierState:
    """Acknowledge the incidents with these IDs, and cancel their delayed notifications."""
    keys = {key for id_, key in unacknowledged(state).items() if id_ in ids}
    if not keys:
        return state
    return msgspec.structs.replace(
        state,
        incidents={
            key: msgspec.structs.replace(incident, acknowledged=True) if key in keys else incident
            for key, incident in state.incidents.items()
        },
        digests={
            key: msgspec.structs.replace(digest, acknowledged=True)
            if key in keys and is_open(digest)
            else digest
            for key, digest in state.digests.items()
        },
        outbox=tuple(
            entry for entry in state.outbox if not (entry.waits and entry.notification.incident in keys)
        ),
    )


def unacknowledged(state: NotifierState) -> dict[str, str]:
    """Return the keys of the incidents and digests that an acknowledgment would change, by their IDs."""
    delayed = {entry.notification.incident for entry in state.outbox if entry.waits}
    return {
        _incident_id(key, incident.event): key
        for key, incident in state.incidents.items()
        if incident.announced and not incident.acknowledged
    } | {
        _incident_id(key, digest.event, digest.sent): key
        for key, digest in state.digests.items()
        if is_open(digest) or key in delayed
    }


def _incident_id(key: str, start: Event, sent: datetime | None = None) -> str:
    """Return the ID of one occurrence. The key alone is reused by the next incident of the same type."""
    return hashlib.sha256(msgspec.json.encode((key, start.at, start.clinics, sent))).hexdigest()[:16]


def _has_spread(announced: Event, event: Event) -> bool:
    """Return whether a hold now covers a clinic that was not announced. An empty list means all."""
    return bool(announced.clinics) and not (event.clinics and set(event.clinics) <= set(announced.clinics))


def _text_key(group: str, start: Event) -> str:
    return "failing" if start.kind in ROUTE_EVENTS else group


def _recovery_text_key(group: str, start: Event) -> str | None:
    if start.kind in ROUTE_EVENTS:
        return "recovered"
    return "fresh" if _is_denied_list(start) else _RECOVERY_TEXTS.get(group)


def _is_denied_list(start: Event) -> bool:
    return (start.kind, start.code) == ("page", "MM-SYS-DENIED")


def _without_duplicate_recoveries(state: NotifierState) -> NotifierState:
    """Drop the ended denials of lists that have also become stale. That incident announces the recovery."""
    for key, incident in state.incidents.items():
        is_granted = _is_denied_list(incident.event) and incident.recovered_at is not None
        if is_granted and _incident_key("stale", incident.event) in state.incidents:
            state = _with_incident(state, key, None)
    return state


def _incident_key(group: str, event: Event) -> str:
    if (route := event.kind.removesuffix("-ok")) in ROUTE_EVENTS:
        return f"{group}|{event.system}|{route}|{event.code}"
    if event.kind in _DIGEST_EVENTS:
        return f"{group}|{event.system}|{event.object_kind}|{event.code}"
    system_wide = group in ("outage", "token")
    key = f"{group}|{event.system}" if system_wide else f"{group}|{event.system}|{event.object_kind}"
    # In these groups, each code is a separate incident.
    has_own_incident = group in ("brake", "drift", "certificate") or event.code == "MM-UNVERIFIED"
    return f"{key}|{event.code}" if has_own_incident else key


def _with_incident(state: NotifierState, key: str, incident: OngoingIncident | None) -> NotifierState:
    incidents = (
        {**state.incidents, key: incident}
        if incident
        else {other_key: other for other_key, other in state.incidents.items() if other_key != key}
    )
    return msgspec.structs.replace(state, incidents=incidents)


def _with_digest(state: NotifierState, key: str, digest: Digest | None) -> NotifierState:
    digests = (
        {**state.digests, key: digest}
        if digest
        else {other_key: other for other_key, other in state.digests.items() if other_key != key}
    )
    return msgspec.structs.replace(state, digests=digests)
