"""Turn events into notifications, queue them in a persistent outbox and send them with retries.

A notification is removed from the outbox when every recipient at its address has received it.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import UTC, datetime, timedelta
from itertools import compress, product
from types import MappingProxyType
from typing import Final

import msgspec
import structlog

from medmost.config import ContactSettings, Recipient
from medmost.domain.values.maintenance_windows import parse
from medmost.features.daily_work.notifications.attempts import describe_failure, send_attempt
from medmost.features.daily_work.notifications.contact_urls import (
    UrlTemplates,
    address_labels,
    with_method_urls,
)
from medmost.features.daily_work.notifications.destinations import PUBLIC_HOSTS, Destinations
from medmost.features.daily_work.notifications.rules import (
    NotificationRules,
    acknowledged,
    after_restart,
    list_open_incidents,
    unacknowledged,
)
from medmost.features.daily_work.notifications.sender import apprise_send, recipients
from medmost.features.daily_work.notifications.shifts import is_suspended, next_duty, summarize_delayed
from medmost.features.daily_work.notifications.silences import (
    NO_PREFERENCES,
    ConsoleContact,
    NotifyPreferences,
    SilenceRule,
)
from medmost.features.daily_work.notifications.state import (
    Event,
    Notification,
    NotifierState,
    QueuedNotification,
    renumbered,
)
from medmost.features.daily_work.notifications.texts import render_test_notification
from medmost.i18n.names import Lang, Titles

QUIET_HOURS_STEP: Final = timedelta(minutes=5)
"""The step used to search for the end of quiet hours. Postponed notifications are at most this late."""
MAX_QUIET_HOURS: Final = timedelta(days=1)
_EPOCH: Final = datetime.fromtimestamp(0, UTC)


def post(
    state: NotifierState,
    notification: Notification,
    recipients: Mapping[int, Recipient],
    night: str,
    silences: Sequence[SilenceRule] = (),
) -> NotifierState:
    """Return the state with the notification queued for every address of every matching contact.

    It is postponed by a silence or until the contact's shift, and canceled if the incident ends meanwhile.
    """
    already_notified = state.notified.get(notification.incident, ())
    send_times = {
        number: at
        for number, person in recipients.items()
        if _should_notify(person, number, notification, already_notified)
        and (at := _send_time(person, notification, night, silences))
    }
    delayed = {number for number in send_times if _is_cancelable(recipients[number], notification, silences)}
    pending = [
        QueuedNotification(
            notification=notification, to=(number, url_index), not_before=at, waits=number in delayed
        )
        for number, at in send_times.items()
        for url_index in range(len(recipients[number].urls))
    ]
    notified_by_incident = {
        name: contact_ids for name, contact_ids in state.notified.items() if name != notification.incident
    }
    # Contacts with a cancelable notification are added when it is delivered.
    if notification.incident and not notification.over:
        notified_by_incident[notification.incident] = tuple(
            {*already_notified, *(send_times.keys() - delayed)}
        )
    return msgspec.structs.replace(state, outbox=(*state.outbox, *pending), notified=notified_by_incident)


def _silenced_until(notification: Notification, silences: Sequence[SilenceRule]) -> datetime | None:
    return max(
        (silence.until for silence in silences if not notification.over and silence.covers(notification)),
        default=None,
    )


def reschedule(
    state: NotifierState,
    recipients: Mapping[int, Recipient],
    night: str,
    silences: Sequence[SilenceRule],
    now: datetime,
) -> NotifierState:
    """Return the state without the queues of removed contacts, and with the current silences and shifts."""

    def current(entry: QueuedNotification) -> QueuedNotification:
        if not entry.waits or entry.attempts or entry.not_before <= now:
            return entry
        due = _send_time(recipients[entry.to[0]], entry.notification, night, silences, now)
        return msgspec.structs.replace(entry, not_before=due or entry.not_before)

    outbox = tuple(current(entry) for entry in state.outbox if entry.to[0] in recipients)
    return state if outbox == state.outbox else msgspec.structs.replace(state, outbox=outbox)


def _is_cancelable(person: Recipient, notification: Notification, silences: Sequence[SilenceRule]) -> bool:
    """Return whether the notification is delayed, and so can be canceled by an acknowledgment or recovery."""
    is_postponed = _silenced_until(notification, silences) or not person.on_duty(notification.at.timestamp())
    return not notification.over and bool(person.after or is_postponed)


def mark_notified(state: NotifierState, pending: QueuedNotification) -> NotifierState:
    """Return the state updated to record that a contact has received a delayed notification."""
    incident = pending.notification.incident
    if not pending.waits or incident not in state.notified:
        return state
    contact_ids = tuple({*state.notified[incident], pending.to[0]})
    return msgspec.structs.replace(state, notified={**state.notified, incident: contact_ids})


def prune_state(state: NotifierState) -> NotifierState:
    """Return the state without obsolete entries.

    This drops the delayed notifications of incidents that have ended or been acknowledged, and the lists of
    notified contacts of incidents that no longer exist.
    """
    outbox = tuple(
        queued
        for queued in state.outbox
        if not queued.waits or _needs_attention(state, queued.notification.incident)
    )
    notified = {
        name: contact_ids
        for name, contact_ids in state.notified.items()
        if name in state.incidents or name in state.digests
    }
    unchanged = len(outbox) == len(state.outbox) and len(notified) == len(state.notified)
    return state if unchanged else msgspec.structs.replace(state, outbox=outbox, notified=notified)


def _needs_attention(state: NotifierState, incident: str) -> bool:
    ongoing = state.incidents.get(incident)
    return incident in state.digests if ongoing is None else not ongoing.acknowledged


def address_key(address: tuple[int, int]) -> str:
    return f"{address[0]}/{address[1]}"


def _should_notify(
    person: Recipient, contact_id: int, notification: Notification, already_notified: tuple[int, ...]
) -> bool:
    # Every contact who was notified of the incident gets the recovery, even if off duty.
    if notification.over:
        return contact_id in already_notified
    return person.wants(
        notification.group, notification.system, notification.kind, critical=notification.critical
    )


def _send_time(
    person: Recipient,
    notification: Notification,
    night: str,
    silences: Sequence[SilenceRule],
    now: datetime | None = None,
) -> datetime | None:
    """Return the first time after the escalation delay, any silence and quiet hours, in the contact's shift.

    Return None if the contact has no further shift.
    """
    at = notification.at
    if not notification.over:
        earliest = max(
            at + timedelta(minutes=person.after), _silenced_until(notification, silences) or at, now or at
        )
        if (on_duty_at := next_duty(person, earliest)) is None:
            return None
        at = on_duty_at
    window = parse(night) if night and not notification.critical else None
    if window is None:
        return at
    send_at = at
    while window.holds(send_at.timestamp()) and send_at - at < MAX_QUIET_HOURS:
        send_at += QUIET_HOURS_STEP - (send_at - _EPOCH) % QUIET_HOURS_STEP
    return send_at


log = structlog.get_logger("medmost.notify")
Send = Callable[..., Awaitable[bool]]
"""A callback that takes a URL, a title and a body, and returns whether the notification was accepted.

If the URL contains several recipients, a fourth argument selects the recipient.
"""
INITIAL_RETRY_DELAY: Final = timedelta(seconds=30)
MAX_RETRY_DELAY: Final = timedelta(minutes=15)
RETRY_PERIOD: Final = timedelta(hours=72)  # same as the retry period of a delivery
PREFERENCES_REFRESH_INTERVAL: Final = timedelta(seconds=5)


async def _no_preferences() -> NotifyPreferences:
    return NO_PREFERENCES


class Notifier:
    """The notification dispatcher. Call `tick` about once per second.

    Only the process that calls `tick` or `event` saves the state. In any other process, the notifier reloads
    the stored state on every access.

    Args:
        clock: Returns the current time as an aware datetime.
        load: Loads the stored state, or returns None if there is none yet.
        save: Stores the state.
        load_preferences: Loads the contacts, silences and acknowledgments that users have entered.
        ca: Certificates to trust for email, in addition to the system's.
    """

    def __init__(
        self,
        contacts: ContactSettings,
        clock: Callable[[], datetime],
        load: Callable[[], Awaitable[NotifierState | None]],
        save: Callable[[NotifierState], Awaitable[None]],
        send: Send = apprise_send,
        *,
        quiet: float = 15,
        critical_after: float = 0,
        lang: Lang = "ru",
        titles: Titles = MappingProxyType({}),
        night: str = "",
        load_preferences: Callable[[], Awaitable[NotifyPreferences]] = _no_preferences,
        destinations: Destinations = PUBLIC_HOSTS,
        url_templates: UrlTemplates = MappingProxyType({}),
        ca: str = "",
    ) -> None:
        self._url_templates = url_templates
        self._ca = ca
        self._logged_failures: dict[tuple[tuple[int, int], str], str] = {}
        self._tried: set[tuple[int, int]] = set()
        self._contacts = contacts
        self._night = night
        self._lang = lang
        self._load_preferences = load_preferences
        self._preferences = NO_PREFERENCES
        self._refreshed_at: datetime | None = None
        self._owns_state = False
        self._clock = clock
        self._load = load
        self._save = save
        self._send = send
        self.destinations = destinations
        self._rules = NotificationRules(
            quiet=timedelta(seconds=quiet),
            critical_after=timedelta(seconds=critical_after),
            lang=lang,
            titles=dict(titles),
        )
        self._state: NotifierState | None = None
        self._saved_state: NotifierState | None = None  # the last state passed to `save`
        self._state_lock = asyncio.Lock()
        self._send_lock = asyncio.Lock()

    async def event(self, event: Event) -> None:
        """Record an event. Any resulting notifications are sent later, by `tick`."""
        async with self._state_lock:
            self._owns_state = True
            state, notifications = self._rules.event(await self._current_state(), event)
            self._state = self._enqueue(state, notifications)
            # Rejections and expired consents can arrive by the thousand, so the next tick saves their count.
            if event.kind not in ("refused", "link"):
                await self._save_if_changed()

    async def tick(self) -> None:
        """Announce incidents that have lasted long enough, save the state and send due notifications."""
        async with self._state_lock:
            self._owns_state = True
            if (
                self._refreshed_at is None
                or self._clock() - self._refreshed_at >= PREFERENCES_REFRESH_INTERVAL
            ):
                await self._refresh_preferences()
            state, notifications = self._rules.tick(await self._current_state(), self._clock())
            self._state = summarize_delayed(self._enqueue(state, notifications), self._clock(), self._lang)
            await self._save_if_changed()
        async with self._send_lock:
            addresses = {pending.to for pending in self._state.outbox}
            await asyncio.gather(*(self._send_to_address(address) for address in sorted(addresses)))

    async def refresh_preferences(self) -> None:
        """Reload the user preferences and apply them immediately."""
        async with self._state_lock:
            await self._refresh_preferences()
            if self._owns_state:
                await self._save_if_changed()

    async def _refresh_preferences(self) -> None:
        self._preferences, self._refreshed_at = await self._load_preferences(), self._clock()
        state = acknowledged(await self._current_state(), self._preferences.acknowledged)
        silences = self._preferences.silences
        state = reschedule(state, self.recipients, self._night, silences, self._clock())
        self._state = self._brief_new_contacts(state)

    def _brief_new_contacts(self, state: NotifierState) -> NotifierState:
        """Queue the open incidents for the contacts that were added after their announcement."""
        contacts = self.recipients
        if not (state.incidents or state.digests) or state.contacts == contacts.keys():
            return state
        added = {id_: person for id_, person in contacts.items() if id_ not in state.contacts}
        for notification in self._rules.open_notifications(state, self._clock()):
            # An incident that has started since the contact was added is already queued or sent.
            told = set(state.notified.get(notification.incident, ()))
            told |= {
                entry.to[0] for entry in state.outbox if notification.incident in entry.notification.incidents
            }
            untold = {id_: person for id_, person in added.items() if id_ not in told}
            state = post(state, notification, untold, self._night, self._preferences.silences)
        return prune_state(msgspec.structs.replace(state, contacts=frozenset(contacts)))

    @property
    def recipients(self) -> Mapping[int, Recipient]:
        """All contacts by ID: first those from the configuration, then those added in the console.

        The ID of a configured contact is its index. `urls` includes the URLs of the contact's email, chat and
        phone.
        """
        recipients = dict(enumerate(self._contacts.people)) | self._preferences.people
        return {
            contact_id: with_method_urls(person, self._url_templates)
            for contact_id, person in recipients.items()
        }

    async def unacknowledged(self) -> dict[str, str]:
        """Return the keys of the incidents that have not been acknowledged, by their IDs."""
        async with self._state_lock:
            await self._refresh_preferences()
            return unacknowledged(self._state or NotifierState())

    async def open_incidents(self) -> list[dict[str, object]]:
        """Return the announced incidents that are still open. See `rules.list_open_incidents`."""
        async with self._state_lock:
            await self._refresh_preferences()
            return list_open_incidents(self._state or NotifierState())

    def take_results(self) -> dict[str, bool]:
        """Return the addresses that were tried since the last call, each with whether it works."""
        failing = {address for address, _ in self._logged_failures}
        results = {address_key(address): address not in failing for address in self._tried}
        self._tried.clear()
        return results

    async def undelivered(self) -> list[QueuedNotification]:
        """Return the queued notifications that an address has failed to accept."""
        async with self._state_lock:
            return [pending for pending in (await self._current_state()).outbox if pending.attempts]

    async def queued_addresses(self) -> set[str]:
        return {address_key(pending.to) for pending in await self.undelivered()}

    def now(self) -> float:
        return self._clock().timestamp()

    async def send_test(self, timeout_seconds: float | None = None) -> list[dict[str, object]]:
        """Send a test notification to all addresses at once, and return which addresses accepted it.

        The results identify an address only by its contact method or URL scheme.
        """
        notification = render_test_notification(self._clock(), self._lang)

        async def send(address: tuple[int, int], name: str, channel: str) -> dict[str, object]:
            pending = QueuedNotification(notification=notification, to=address, not_before=notification.at)
            result: dict[str, object] = {"name": name, "channel": channel}
            try:
                async with asyncio.timeout(timeout_seconds):
                    names = await self._recipients(address)
                    errors = [error for to in names if (error := await self._send_once(pending, to))]
            except TimeoutError:
                return result | {"taken": False, "timed_out": True}
            if errors:
                result["reason"] = describe_failure(errors[0]).as_dict()
            return result | {"taken": not errors}

        await self.refresh_preferences()
        return await asyncio.gather(
            *(
                send((contact_id, url_index), person.name, channel)
                for contact_id, person in self.recipients.items()
                for url_index, channel in enumerate(address_labels(person))
            )
        )

    def due_addresses(self, notification: Notification) -> set[tuple[int, int]]:
        """Return the addresses that may get a notification now, by the preferences that were last loaded."""
        now = self._clock()
        return {
            (contact_id, url_index)
            for contact_id, person in self.recipients.items()
            if _should_notify(person, contact_id, notification, ())
            and _send_time(person, notification, self._night, self._preferences.silences, now) == now
            for url_index in range(len(person.urls))
        }

    async def send_unsaved(
        self, notification: Notification, addresses: set[tuple[int, int]]
    ) -> set[tuple[int, int]]:
        """Send a notification once, without the database. Return the addresses at which anyone took it."""

        async def send(address: tuple[int, int]) -> bool:
            pending = QueuedNotification(notification=notification, to=address, not_before=notification.at)
            return None in [await self._send_once(pending, name) for name in await self._recipients(address)]

        taken = await asyncio.gather(*map(send, addresses))
        return set(compress(addresses, taken))

    async def _current_state(self) -> NotifierState:
        if self._state is None or not self._owns_state:
            stored = after_restart(await self._load() or NotifierState())
            self._state = self._saved_state = renumbered(stored, [one.name for one in self._contacts.people])
        return self._state

    async def _save_if_changed(self) -> None:
        if self._state is not None and self._state is not self._saved_state:
            await self._save(self._state)
            self._saved_state = self._state

    def _enqueue(self, state: NotifierState, notifications: list[Notification]) -> NotifierState:
        for notification in notifications:
            log.warning(
                "notification created",
                code=notification.code,
                title=notification.title,
                critical=notification.critical,
            )
            state = post(state, notification, self.recipients, self._night, self._preferences.silences)
        return prune_state(state)

    async def _send_to_address(self, address: tuple[int, int]) -> None:
        """Send the due notifications of one address in order, to each recipient separately.

        A recipient who has not received a notification gets no later one about the same incident, so a
        recovery never arrives before its outage. This does not block other incidents or other recipients.
        """
        names = await self._recipients(address)
        blocked = set[tuple[str, str]]()
        failing = set[str]()
        for queued in [entry for entry in (await self._current_state()).outbox if entry.to == address]:
            pending = queued
            incidents = queued.notification.incidents
            if pending.not_before <= self._clock() and not is_suspended(await self._current_state(), pending):
                eligible = [
                    name
                    for name in names
                    if name not in failing and blocked.isdisjoint(product(incidents, [name]))
                ]
                # Drop the entry if its remaining recipients have been removed from the URL.
                if not set(names) - set(pending.taken_by):
                    await self._update_outbox(pending, None)
                pending, failed = await self._send_to_recipients(pending, eligible, names)
                failing |= failed
            blocked.update(product(incidents, set(names).difference(pending.taken_by)))

    async def _send_to_recipients(
        self, pending: QueuedNotification, eligible: list[str], names: tuple[str, ...]
    ) -> tuple[QueuedNotification, set[str]]:
        """Send one notification to the eligible recipients, saving the state after each one.

        Returns:
            The updated outbox entry, and the recipients for whom sending failed.
        """
        failed = set[str]()
        for name in eligible:
            if name in pending.taken_by:
                continue
            if await self._send_once(pending, name) is None:
                updated = msgspec.structs.replace(pending, taken_by=(*pending.taken_by, name))
                await self._update_outbox(
                    pending, updated if set(names) - set(updated.taken_by) else None, delivered=True
                )
                pending = updated
            else:
                failed.add(name)
        if failed:
            retry = self._schedule_retry(pending)
            await self._update_outbox(pending, retry)
            pending = retry or pending
        return pending, failed

    async def _update_outbox(
        self, pending: QueuedNotification, replacement: QueuedNotification | None, *, delivered: bool = False
    ) -> None:
        async with self._state_lock:
            state = await self._current_state()
            outbox = [replacement if entry is pending else entry for entry in state.outbox]
            state = msgspec.structs.replace(
                state, outbox=tuple(entry for entry in outbox if entry is not None)
            )
            self._state = mark_notified(state, pending) if delivered else state
            await self._save_if_changed()

    async def _recipients(self, address: tuple[int, int]) -> tuple[str, ...]:
        person = self.recipients.get(address[0])
        url_exists = person is not None and address[1] < len(person.urls)
        return (
            await asyncio.to_thread(recipients, person.urls[address[1]]) if person and url_exists else ("",)
        )

    async def _send_once(self, pending: QueuedNotification, recipient: str) -> str | None:
        """Send a notification to one recipient. Return the reason if that fails."""
        contact_id, url_index = pending.to
        person = self.recipients.get(contact_id)
        if person is None or url_index >= len(person.urls):
            log.warning(
                "notification dropped: its address is no longer configured", code=pending.notification.code
            )
            return None
        url = person.urls[url_index]
        channel = url.partition("://")[0]
        body = pending.notification.body
        if self._contacts.support:
            body += f"\n\n{self._contacts.support}"
        try:
            with self._guard_connections(person), send_attempt(self._ca) as attempt:
                accepted = await self._send(
                    url, pending.notification.title, body, *([recipient] if recipient else [])
                )
            if accepted:
                self._tried.add(pending.to)
                if self._logged_failures.pop((pending.to, recipient), None):
                    log.info("notification delivery resumed", channel=channel)
                return None
            reason = attempt.reason or "not accepted"
        except Exception as error:  # plugins are third-party code, so retry after any exception
            reason = type(error).__name__
        if not pending.attempts:  # one message that fails again says nothing about an address that works
            self._tried.add(pending.to)
        # Server responses often contain a queue ID or a time, which is not a new cause.
        cause = re.sub(r"\S*\d\S*", "", reason) or reason
        if self._logged_failures.get((pending.to, recipient)) != cause:
            self._logged_failures[pending.to, recipient] = cause
            log.warning(
                "notification not delivered",
                code=pending.notification.code,
                channel=channel,
                tries=pending.attempts + 1,
                why=reason,
            )
        return reason

    def _guard_connections(self, person: Recipient) -> AbstractContextManager[None]:
        """Return a context manager that blocks connections to hosts that the settings do not allow."""
        if isinstance(person, ConsoleContact):
            return self.destinations.watch(entered=True, unchecked=not person.checked)
        return self.destinations.watch(entered=False)

    def _schedule_retry(self, pending: QueuedNotification) -> QueuedNotification | None:
        """Return the entry rescheduled with exponential backoff, or None if its retry period has expired."""
        now = self._clock()
        if now - pending.notification.at >= RETRY_PERIOD:
            log.error(
                "notification abandoned", code=pending.notification.code, title=pending.notification.title
            )
            return None
        delay = min(INITIAL_RETRY_DELAY * 2 ** min(pending.attempts, 10), MAX_RETRY_DELAY)
        return msgspec.structs.replace(pending, attempts=pending.attempts + 1, not_before=now + delay)
