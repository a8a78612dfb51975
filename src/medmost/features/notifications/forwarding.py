"""From the state to people: events that the sync wrote down become notices, and the book is kept."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from functools import partial

import msgspec

from medmost.config import Config
from medmost.features.notifications import silences
from medmost.features.notifications.contact_urls import sample_addresses
from medmost.features.notifications.destinations import Destinations
from medmost.features.notifications.notifier import Notifier
from medmost.features.notifications.state import Event, NoticeBook, decode, encode
from medmost.queue.embedded import Doorbell
from medmost.store import settings
from medmost.store.database import Database
from medmost.store.history import events as event_log
from medmost.sync.pairs.context import Context

NOTICED_AS = {"dead": "refused", "ambiguous": "refused"}
"""Events that people hear of in the same digest: what a person has to look at, one record at a time."""


def notifier_of(config: Config, database: Database, context: Context) -> Notifier:
    """Its book lies sealed in the state, so that a restart repeats no notice."""

    async def load() -> NoticeBook | None:
        kept = await database.read(lambda tx: settings.credential(tx, context.cipher, "notices"))
        return decode(kept) if kept else None

    async def save(book: NoticeBook) -> None:
        await database.write(lambda tx: settings.set_credential(tx, context.cipher, "notices", encode(book)))

    return Notifier(
        config.contacts,
        lambda: datetime.fromtimestamp(context.clock.now(), UTC),
        load,
        save,
        quiet=config.notices.quiet,
        lang=config.notices.lang,
        night=config.notices.night,
        asked=lambda: database.read(lambda tx: silences.read(tx, context.cipher)),
        titles={name: (one.kind.title_ru, one.kind.title_en) for name, one in context.mappings.items()},
        ways=config.notices.ways,
        destinations=Destinations(
            hosts=config.notices.hosts,
            configured=(
                *(url for person in config.contacts.people for url in person.urls),
                *sample_addresses(config.notices.ways),
            ),
            stand=config.environment.name == "stand",
        ),
    )


async def forward_events(notifier: Notifier, database: Database, bell: Doorbell, stop: asyncio.Event) -> None:
    """Hands the events that the sync wrote down to the notices, and lets due notices out."""
    while not stop.is_set():
        events = await database.read(lambda tx: event_log.events_after(tx, 0))
        for _, at, event, system, kind, code in events:
            told = {
                "kind": NOTICED_AS.get(event, event),
                "at": datetime.fromtimestamp(at, UTC),
                "system": system,
            }
            told |= {"object_kind": kind or None, "code": code or None}
            await notifier.event(msgspec.convert(told, Event))
        if events:
            await database.write(partial(event_log.forget_events, ids=[event[0] for event in events]))
        await notifier.tick()
        await bell.wait("notify", 1.0)
