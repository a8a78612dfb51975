"""Notices: what is open, that somebody has it in hand, who is told and when, and whether notices arrive."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime, timedelta
from typing import Final

import msgspec

from medmost.app import App
from medmost.config.settings import EVENTS, Person
from medmost.domain.errors import Fatal, Refused
from medmost.domain.record import Side
from medmost.domain.values.contacts import ADDRESS_PARSERS, CONTACT_METHODS, InvalidAddress
from medmost.domain.values.maintenance_windows import parse
from medmost.features.checks.schemas import CheckFinding
from medmost.features.common.service import known_kinds, note
from medmost.features.notifications import silences
from medmost.features.notifications import store as contacts
from medmost.features.notifications.contact_urls import names_of_addresses, with_addresses
from medmost.features.notifications.destinations import Forbidden
from medmost.features.notifications.schemas import (
    Acknowledged,
    AcknowledgeTroubles,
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
    Trouble,  # fmt: skip
)
from medmost.features.notifications.schemas import Silence as Shown
from medmost.features.notifications.sender import usable
from medmost.features.notifications.silences import EnteredPerson, Silence
from medmost.logging import mask
from medmost.store import settings
from medmost.store.transaction import Transaction

LONGEST_SILENCE: Final = 7 * 24 * 60  # minutes


async def list_troubles(app: App, _: ListTroubles) -> list[Trouble]:
    """Returns the troubles that were announced and are not over."""
    return msgspec.convert(await app.notifier.open_troubles(), list[Trouble])


async def acknowledge_troubles(app: App, request: AcknowledgeTroubles) -> Acknowledged:
    """Records that somebody has them in hand: the second contact is not called."""
    names, now = await app.notifier.unacknowledged(), _now(app)

    def write(tx: Transaction) -> None:
        settings.set_setting(tx, silences.ACKNOWLEDGED, now.isoformat())
        note(tx, app, {"act": "notice.acknowledge", "actor": request.actor, "incidents": names})

    if names:
        await app.database.write(write)
        await app.notifier.heed()
    return Acknowledged(names)


async def send_test_notices(app: App, _: SendTestNotices) -> list[Taken]:
    """Sends a test notice to every address. Returns which of them took it."""
    return msgspec.convert(await app.notifier.trial(), list[Taken])


async def show_rules(app: App, _: ShowRules) -> Rules:
    """Returns who is told of what, who is on duty now, what is kept quiet,
    and the rules that hold for everybody.

    Of an address only its scheme is told: the rest may hold a password.
    """
    await app.notifier.heed()
    now, notices = _now(app), app.config.notices
    people = [
        {
            **msgspec.to_builtins(person), "own": number >= contacts.FIRST,
            "on_duty": person.on_duty(now.timestamp()),
            "channels": names_of_addresses(person),
        }
        for number, person in app.notifier.people.items()
    ]  # fmt: skip
    standing = [silence for silence in await app.database.read(silences.silences) if silence.until > now]
    return Rules(
        people=msgspec.convert(people, list[Contact]),
        silences=msgspec.convert(msgspec.to_builtins(standing), list[Shown]),
        events=list(EVENTS), quiet_seconds=notices.quiet, night=notices.night,
        heartbeat=bool(notices.heartbeat),
        lang=notices.lang, ways=list(notices.ways),
    )  # fmt: skip


async def save_contact(app: App, request: SaveContact) -> dict[str, str]:
    """Adds somebody who gets notices, or changes the one of that name.

    Raises:
        Refused MM-NTF-CONTACT: an address that cannot be used, a duty, event, kind or system that is none.
    """
    person, actor = _person(app, request), request.actor
    for url in with_addresses(person, app.config.notices.ways).urls:
        await _check_destination(app, url)

    def write(tx: Transaction) -> None:
        contacts.save(
            tx, app.context.cipher, person.name, msgspec.json.encode(person), actor, app.context.clock.now()
        )
        note(tx, app, {"act": "contact.save", "actor": actor, "contact": person.name})

    await app.database.write(write)
    await app.notifier.heed()
    return {"saved": person.name}


async def remove_contact(app: App, request: RemoveContact) -> dict[str, str]:
    """Raises Fatal MM-NTF-NOBODY where nobody of that name was entered at the console."""
    name = request.name

    def write(tx: Transaction) -> None:
        if not contacts.remove(tx, name):
            raise Fatal(
                "MM-NTF-NOBODY",
                f"Через пульт такой получатель не заведён: {name}; остальные записаны в contacts.people",
                "nobody of that name was entered at the console: "
                f"{name}; the others stand in contacts.people",
            )
        note(tx, app, {"act": "contact.remove", "actor": request.actor, "contact": name})

    await app.database.write(write)
    await app.notifier.heed()
    return {"removed": name}


async def begin_silence(app: App, request: BeginSilence) -> dict[str, str]:
    """Keeps notices of a group, system and kind back. Raises Fatal MM-NTF-SILENCE for what is none."""
    group, system, kind, now = request.group, request.system, request.kind, _now(app)
    if not 0 < request.minutes <= LONGEST_SILENCE:
        raise Fatal(
            "MM-NTF-SILENCE", "Пауза длится от минуты до 7 суток", "a silence lasts from a minute to 7 days"
        )
    if group not in ("", *EVENTS) or system not in ("", *Side):
        raise Fatal(
            "MM-NTF-SILENCE",
            f"Пауза — для события из списка ({', '.join(EVENTS)}) и системы gosuslugi или emias",
            f"a silence is for one of {', '.join(EVENTS)}, at gosuslugi or emias",
        )
    known_kinds(app, kind or None)
    until, why = now + timedelta(minutes=request.minutes), mask(request.reason[:500])
    silence = Silence(group=group, system=system, kind=kind, until=until, by=request.actor, why=why)

    def write(tx: Transaction) -> None:
        silences.keep_quiet(tx, silence, now)
        about = {"group": group, "system": system, "kind": kind, "until": until.isoformat()}
        note(tx, app, {"act": "silence.begin", "actor": request.actor, **about})

    await app.database.write(write)
    await app.notifier.heed()
    return {"until": until.isoformat()}


async def end_silence(app: App, request: EndSilence) -> dict[str, int]:
    """Ends the silence of this place in the list. Raises Fatal MM-NTF-NOSILENCE."""

    def write(tx: Transaction) -> None:
        if not silences.speak_again(tx, request.place, _now(app)):
            raise Fatal(
                "MM-NTF-NOSILENCE",
                "Такой паузы нет или она кончилась",
                "there is no such silence, or no more",
            )
        note(tx, app, {"act": "silence.end", "actor": request.actor})

    await app.database.write(write)
    await app.notifier.heed()
    return {"ended": request.place}


def check_hosts(app: App) -> list[CheckFinding]:
    """Asks a real installation for its list of hosts: without one the whole internet is open."""
    if app.config.notices.hosts is not None or app.config.environment.name != "production":
        return []
    return [
        CheckFinding(
            code="MM-CHECK-HOSTS", severity="warning", system="", kind="",
            ru="уведомления из пульта могут уходить на любой адрес интернета",
            en="notices entered at the console may go to any address of the internet",
            todo_ru="перечислите узлы, куда они уходят: notices.hosts",
            todo_en="list the hosts that they go to: notices.hosts",
        )
    ]  # fmt: skip


async def _check_destination(app: App, url: str) -> None:
    try:
        await asyncio.to_thread(app.notifier.destinations.check, url)
    except Forbidden as refusal:
        raise _wrong(
            f"настройки не разрешают уведомлениям уходить на {refusal.host}. Кто ведёт настройки, может "
            "добавить этот узел в notices.hosts",
            f"the settings let no notices go to {refusal.host}. Whoever keeps the configuration can add that "
            "host to notices.hosts",
        ) from refusal


def _person(app: App, request: SaveContact) -> EnteredPerson:
    wish = {
        name: value
        for name in Person.__struct_fields__
        if (value := getattr(request, name)) not in (None, "", [])
    }
    wish |= _reached_by(app, request)
    try:
        person = msgspec.convert(wish | {"checked": True}, EnteredPerson, strict=False)
    except msgspec.ValidationError as error:
        raise _wrong(str(error), str(error)) from error
    if any(one.name == person.name for one in app.config.contacts.people):
        raise _wrong("это имя записано в contacts.people", "that name stands in contacts.people", "name")
    if unknown := next((url for url in person.urls if not usable(url)), None):
        scheme = unknown.partition("://")[0][:20]
        raise _wrong(
            f"адрес «{scheme}…» не годится: нужны адреса Apprise, например mailtos://…",
            f"`{scheme}…` cannot be used: addresses of Apprise are needed, as mailtos://…",
            "urls",
        )
    if not with_addresses(person, app.config.notices.ways).urls:
        raise _wrong(
            "укажите, куда писать: почту, Telegram, телефон или другой адрес",
            "say where to: a mail, a Telegram chat, a phone or another address",
            next(iter(app.config.notices.ways), "urls"),
        )
    if any(parse(window) is None for window in person.duty) or person.after < 0:
        raise _wrong(
            "дежурство пишется «ежедневно 08:00-20:00», в настройках «daily 08:00-20:00»",
            "a duty is written `daily 08:00-20:00`",
            "duty",
        )
    allowed = (set(EVENTS), set(app.context.mappings), {side.value for side in Side})
    for some, known in zip((person.events, person.kinds, person.systems), allowed, strict=True):
        if set(some or ()) - known:
            names = ", ".join(sorted(known))
            raise _wrong(f"есть только: {names}", f"there are only: {names}")
    return person


def _reached_by(app: App, request: SaveContact) -> dict[str, str]:
    """Returns mail, chat and phone in their normal form."""
    found: dict[str, str] = {}
    for way in CONTACT_METHODS:
        text = getattr(request, way).strip()
        if not text:
            continue
        if way not in app.config.notices.ways:
            raise _wrong(
                f"в настройках нет notices.{way}: пока не задано, как туда отправлять",
                f"the configuration lacks notices.{way}, which says how to send there",
                way,
            )
        try:
            found[way] = ADDRESS_PARSERS[way](text)
        except InvalidAddress as wrong:
            raise _wrong(wrong.ru, wrong.en, way) from wrong
    return found


def _wrong(ru: str, en: str, field: str | None = None) -> Refused:
    """Makes the refusal of somebody who gets notices; `field` is the one that has to be put right."""
    return Refused(
        "MM-NTF-CONTACT",
        f"Получатель уведомлений: {ru}",
        f"somebody who gets notices: {en}",
        field=field,
    )


def _now(app: App) -> datetime:
    return datetime.fromtimestamp(app.context.clock.now(), UTC)
