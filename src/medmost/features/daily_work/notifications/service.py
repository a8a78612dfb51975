"""Notification operations: open incidents, acknowledgments, contacts, silences and test notifications."""

import asyncio
import math
from datetime import UTC, datetime, timedelta
from typing import Final

import msgspec

from medmost.app import App
from medmost.config.settings import EVENTS, Recipient
from medmost.domain.errors import Fatal, Refused
from medmost.domain.record import Side
from medmost.domain.values.contacts import ADDRESS_PARSERS, CONTACT_METHODS, InvalidAddress
from medmost.domain.values.maintenance_windows import parse
from medmost.features.common.service import append_journal_entry, resolve_kinds
from medmost.features.daily_work.notifications import silences
from medmost.features.daily_work.notifications import store as contacts
from medmost.features.daily_work.notifications.contact_urls import address_labels, with_method_urls
from medmost.features.daily_work.notifications.destinations import Forbidden
from medmost.features.daily_work.notifications.schemas import (
    Acknowledged,
    AcknowledgeTroubles,
    Alert,
    BeginSilence,
    Contact,
    EndSilence,
    ListTroubles,
    RemoveContact,
    Rules,
    SaveContact,
    SendTestNotices,
    ShowRules,
    Taken,
)
from medmost.features.daily_work.notifications.schemas import Silence as SilenceResponse
from medmost.features.daily_work.notifications.sender import is_valid_url
from medmost.features.daily_work.notifications.shifts import uncovered_hours
from medmost.features.daily_work.notifications.silences import ConsoleContact, SilenceRule
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.logging import mask_user_text
from medmost.operations.effects import Effect, Loss
from medmost.operations.rights import Right
from medmost.operations.viewer import viewer_may
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

MAX_SILENCE_MINUTES: Final = 7 * 24 * 60  # minutes


async def list_troubles(app: App, _: ListTroubles) -> list[Alert]:
    """Return the incidents that have been announced and are still open."""
    return msgspec.convert(await app.notifier.open_incidents(), list[Alert])


async def acknowledge_troubles(app: App, request: AcknowledgeTroubles) -> Acknowledged:
    """Acknowledge the open incidents, so that they are not escalated to the next contact."""
    pending = await app.notifier.unacknowledged()
    ids = [id_ for id_ in pending if request.ids is None or id_ in request.ids]
    incidents = sorted(pending[id_] for id_ in ids)

    def write(tx: Transaction) -> None:
        lock_exclusive(tx)
        silences.acknowledge(tx, ids)
        append_journal_entry(
            tx, app, {"act": "notice.acknowledge", "actor": request.actor, "incidents": incidents}
        )

    if request.confirm(Effect(tuple(ids))):
        await app.database.write(write)
        await app.notifier.refresh_preferences()
    return Acknowledged(incidents)


async def send_test_notices(app: App, request: SendTestNotices) -> list[Taken]:
    """Send a test notification to every address, and return which addresses accepted it."""
    return msgspec.convert(await app.notifier.send_test(request.timeout_seconds), list[Taken])


async def show_rules(app: App, _: ShowRules) -> Rules:
    """Return the contacts with their current duty status, the active silences and the global settings.

    Only the scheme of each URL is returned, because the rest may contain a password.
    """
    await app.notifier.refresh_preferences()
    now = _now(app)
    settings = app.config.notices
    undelivered = await app.notifier.undelivered()
    people = [
        {
            **msgspec.to_builtins(person),
            "own": number >= contacts.FIRST_CONTACT_ID,
            "on_duty": person.on_duty(now.timestamp()),
            "channels": address_labels(person),
            "addresses": {method: getattr(person, method) for method in CONTACT_METHODS}
            if viewer_may(Right.NOTICES) and number >= contacts.FIRST_CONTACT_ID
            else {},
            "undelivered": sorted(
                {entry.notification.title for entry in undelivered if entry.to[0] == number}
            ),
        }
        for number, person in app.notifier.recipients.items()
    ]
    active_silences = [
        msgspec.to_builtins(silence) | {"id": silence.id}
        for silence in await app.database.read(lambda tx: silences.active_silences(tx, now))
    ]
    return Rules(
        people=msgspec.convert(people, list[Contact]),
        silences=msgspec.convert(active_silences, list[SilenceResponse]),
        events=list(EVENTS),
        quiet_seconds=settings.quiet,
        night=settings.night,
        heartbeat=bool(settings.heartbeat),
        lang=settings.lang,
        ways=list(settings.url_templates),
    )


def contact_effect(tx: Transaction, app: App, request: SaveContact | RemoveContact) -> Effect:
    """Return the stored version of the contact that a request replaces or removes."""
    stored = _stored_contact(tx, app, request.name)
    if stored is None:
        return Effect(("new contact",) if isinstance(request, SaveContact) else ())
    contact_id, person = stored
    target = f"contact {contact_id} {app.context.cipher.blind('contact', repr(person)).hex()}"
    if isinstance(request, SaveContact):
        return Effect((target,))
    loss = Loss("contact", _("The recipient's addresses and undelivered notifications are deleted."))
    return Effect((target,), losses=(loss,))


def _stored_contact(tx: Transaction, app: App, name: str) -> tuple[int, ConsoleContact] | None:
    people = silences.read(tx, app.context.cipher).people
    return next(((id_, person) for id_, person in people.items() if person.name == name), None)


async def save_contact(app: App, request: SaveContact) -> dict[str, str]:
    """Create a contact, or update the existing contact with this name.

    Raises:
        Refused: MM-NTF-CONTACT if an address, duty window, event, kind or system is invalid, or if the name
            of a new contact is taken.
    """
    if request.keep_urls:
        previous = await app.database.read(lambda tx: _stored_contact(tx, app, request.name))
        request.urls = list(previous[1].urls) if previous else []
    person = _validate_contact(app, request)
    actor = request.actor
    for url in with_method_urls(person, app.config.notices.url_templates).urls:
        await _check_destination(app, url)

    def write(tx: Transaction) -> None:
        lock_exclusive(tx)
        stored = _stored_contact(tx, app, person.name)
        is_same = stored is not None and stored[1] == person
        if stored and request.is_new and not is_same:
            raise _contact_error(_("a recipient with this name exists: select Edit to change it"), "name")
        if not request.confirm(Effect() if is_same else contact_effect(tx, app, request)):
            return
        contacts.save(
            tx,
            app.context.cipher,
            person.name,
            payload=msgspec.json.encode(person),
            by=actor,
            at=app.context.clock.now(),
        )
        append_journal_entry(tx, app, {"act": "contact.save", "actor": actor, "contact": person.name})

    await app.database.write(write)
    await app.notifier.refresh_preferences()
    return {"saved": person.name}


async def remove_contact(app: App, request: RemoveContact) -> dict[str, str]:
    """Delete a contact.

    Raises:
        Fatal: MM-NTF-NOBODY if no contact with this name was added in the console.
    """
    name = request.name

    def write(tx: Transaction) -> None:
        request.confirm(contact_effect(tx, app, request))
        if not contacts.remove(tx, name):
            raise Fatal(
                "MM-NTF-NOBODY",
                _(
                    t"no contact with this name was added in the console: {name}; other contacts are defined "
                    t"in contacts.people"
                ),
            )
        append_journal_entry(tx, app, {"act": "contact.remove", "actor": request.actor, "contact": name})

    await app.database.write(write)
    await app.notifier.refresh_preferences()
    return {"removed": name}


async def begin_silence(app: App, request: BeginSilence) -> dict[str, str]:
    """Create a silence that postpones notifications for an event group, system and kind.

    Raises:
        Fatal: MM-NTF-SILENCE if the duration, group or system is invalid.
    """
    group = request.group
    system = request.system
    kind = request.kind
    now = _now(app)
    if not 0 < request.minutes <= MAX_SILENCE_MINUTES:
        raise Fatal("MM-NTF-SILENCE", _("a silence must last from 1 minute to 7 days"))
    if group not in ("", *EVENTS) or system not in ("", *Side):
        raise Fatal(
            "MM-NTF-SILENCE",
            _(t"the event must be one of {', '.join(EVENTS)}, and the system must be gosuslugi or emias"),
        )
    resolve_kinds(app, kind or None)
    until = now + timedelta(minutes=request.minutes)
    reason = mask_user_text(request.reason[:500])
    token = request.token and f"{request.token}/{group}/{system}/{kind}/{request.minutes:g}"
    silence = SilenceRule(
        group=group, system=system, kind=kind, until=until, by=request.actor, why=reason, token=token
    )

    def write(tx: Transaction) -> None:
        lock_exclusive(tx)
        is_repeat = token and any(other.token == token for other in silences.active_silences(tx, now))
        if not request.confirm(Effect(() if is_repeat else ("new silence",))):
            return
        silences.add_silence(tx, silence, now)
        details = {"group": group, "system": system, "kind": kind, "until": until.isoformat()}
        append_journal_entry(tx, app, {"act": "silence.begin", "actor": request.actor, **details})

    await app.database.write(write)
    await app.notifier.refresh_preferences()
    return {"until": until.isoformat()}


async def end_silence(app: App, request: EndSilence) -> dict[str, int]:
    """End a silence. The notifications that it has postponed become due.

    Raises:
        Fatal: MM-NTF-NOSILENCE if there is no such active silence.
    """

    def write(tx: Transaction) -> int:
        lock_exclusive(tx)
        for place, silence in enumerate(silences.active_silences(tx, _now(app))):
            if silence.id == request.id or place == request.place:
                silences.remove_silence(tx, silence)
                append_journal_entry(tx, app, {"act": "silence.end", "actor": request.actor})
                return place
        raise Fatal("MM-NTF-NOSILENCE", _("this silence does not exist or has already ended"))

    place = await app.database.write(write)
    await app.notifier.refresh_preferences()
    return {"ended": place}


def check_hosts(app: App) -> list[CheckFinding]:
    """Warn if `notices.hosts` is not set in production, because any internet host is then allowed."""
    if app.config.notices.hosts is not None or app.config.environment.name != "production":
        return []
    return [
        CheckFinding.create(
            code="MM-CHECK-HOSTS",
            severity="warning",
            system="",
            kind="",
            message=_("contacts added in the console can send notifications to any internet host"),
            todo=_("list the allowed hosts in notices.hosts"),
        )
    ]


async def check_duty(app: App) -> list[CheckFinding]:
    """Warn about the hours in which no contact would hear of an outage."""
    await app.notifier.refresh_preferences()
    people = [person for person in app.notifier.recipients.values() if person.wants("outage")]
    if not (hours := uncovered_hours(people, app.context.clock.now())):
        return []
    return [
        CheckFinding.create(
            code="MM-CHECK-DUTY",
            severity="warning",
            system="",
            kind="",
            message=_("hours of the next seven days in which no contact is on duty: {hours}").format(
                hours=math.ceil(round(hours, 2))
            ),
            todo=_("extend the on-call hours, or incidents wait until the next shift"),
        )
    ]


async def _check_destination(app: App, url: str) -> None:
    try:
        await asyncio.to_thread(app.notifier.destinations.check, url)
    except Forbidden as error:
        raise _contact_error(
            _(
                t"the settings do not allow notifications to {error.host}. An administrator can add this "
                t"host to notices.hosts"
            )
        ) from error


def _validate_contact(app: App, request: SaveContact) -> ConsoleContact:
    """Validate the request and return the contact that it describes."""
    if request.events is not None and not request.events:
        raise _contact_error(_("select at least one event"))
    fields = {
        name: value
        for name in Recipient.__struct_fields__
        if (value := getattr(request, name)) not in (None, "", [])
    }
    fields |= _parse_contact_methods(app, request)
    try:
        person = msgspec.convert(fields | {"checked": True}, ConsoleContact, strict=False)
    except msgspec.ValidationError as error:
        raise _contact_error(verbatim(str(error))) from error
    if any(contact.name == person.name for contact in app.config.contacts.people):
        raise _contact_error(_("this name is already defined in contacts.people"), "name")
    if invalid_url := next((url for url in person.urls if not is_valid_url(url)), None):
        scheme = invalid_url.partition("://")[0][:20]
        raise _contact_error(
            _(t"`{scheme}…` cannot be used: enter an Apprise URL such as mailtos://…"), "urls"
        )
    if not with_method_urls(person, app.config.notices.url_templates).urls:
        raise _contact_error(
            _("enter an email address, a Telegram chat, a phone number or another address"),
            next(iter(app.config.notices.url_templates), "urls"),
        )
    if any(parse(window) is None for window in person.duty) or person.after < 0:
        raise _contact_error(
            _("duty hours must have the format `daily 08:00-20:00`"),
            "duty",
        )
    allowed = (set(EVENTS), set(app.context.mappings), {side.value for side in Side})
    for selected, valid_values in zip((person.events, person.kinds, person.systems), allowed, strict=True):
        if set(selected or ()) - valid_values:
            names = ", ".join(sorted(valid_values))
            raise _contact_error(_(t"the allowed values are: {names}"))
    return person


def _parse_contact_methods(app: App, request: SaveContact) -> dict[str, str]:
    """Return the normalized email address, Telegram chat and phone number, omitting empty ones."""
    addresses: dict[str, str] = {}
    for method in CONTACT_METHODS:
        text = getattr(request, method).strip()
        if not text:
            continue
        if method not in app.config.notices.url_templates:
            raise _contact_error(
                _(t"notices.{method} is not configured, so this contact method cannot be used"), method
            )
        try:
            addresses[method] = ADDRESS_PARSERS[method](text)
        except InvalidAddress as error:
            raise _contact_error(Message.of(error), method) from error
    return addresses


def _contact_error(message: Message, field: str | None = None) -> Refused:
    """Build the validation error for a contact. `field` is the name of the invalid field."""
    return Refused("MM-NTF-CONTACT", _(t"invalid notification contact: {message}"), field=field)


def _now(app: App) -> datetime:
    return datetime.fromtimestamp(app.context.clock.now(), UTC)
