"""Connect the notifier to the database, which stores its state and the events from the sync engine."""

from datetime import UTC, datetime
from functools import partial

import msgspec

from medmost.app import App
from medmost.config import Config
from medmost.domain.routes import Route, RouteName
from medmost.features.common.clinic_names import clinic_names
from medmost.features.daily_work.notifications import silences
from medmost.features.daily_work.notifications.contact_urls import sample_urls
from medmost.features.daily_work.notifications.destinations import Destinations
from medmost.features.daily_work.notifications.notifier import Notifier
from medmost.features.daily_work.notifications.state import Event, NotifierState, decode, encode
from medmost.store import settings
from medmost.store.controls import drift, hold_scopes
from medmost.store.database import Database
from medmost.store.history import events as event_log
from medmost.store.history import stale_lists, streaks
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

EVENT_ALIASES = {"dead": "refused", "ambiguous": "refused"}
"""Events that share the digest of rejections, because each one is a single record that needs review."""


def create_notifier(config: Config, database: Database, context: Context) -> Notifier:
    """Create the notifier. Its state is stored encrypted, so a restart does not repeat notifications."""

    async def load() -> NotifierState | None:
        stored = await database.read(lambda tx: settings.credential(tx, context.cipher, "notices"))
        return decode(stored) if stored else None

    async def save(state: NotifierState) -> None:
        await database.write(lambda tx: settings.set_credential(tx, context.cipher, "notices", encode(state)))

    return Notifier(
        config.contacts,
        lambda: datetime.fromtimestamp(context.clock.now(), UTC),
        load,
        save,
        quiet=config.notices.quiet,
        critical_after=config.notices.critical_after,
        lang=config.notices.lang,
        night=config.notices.night,
        load_preferences=lambda: database.read(lambda tx: silences.read(tx, context.cipher)),
        titles={name: mapping.kind.title for name, mapping in context.mappings.items()},
        url_templates=config.notices.url_templates,
        ca=config.notices.ca,
        destinations=Destinations(
            hosts=config.notices.hosts,
            configured=(
                *(url for person in config.contacts.people for url in person.urls),
                *sample_urls(config.notices.url_templates),
            ),
            stand=config.environment.name == "stand",
        ),
    )


async def forward_events(app: App) -> None:
    """Pass stored events to the notifier and send due notifications."""
    notifier = app.notifier
    database = app.database
    events = await database.read(lambda tx: event_log.events_after(tx, 0))
    for _, at, event, system, kind, code in events:
        fields = {
            "kind": EVENT_ALIASES.get(event, event),
            "at": datetime.fromtimestamp(at, UTC),
            "system": system,
        }
        fields |= {"object_kind": kind or None, "code": code or None}
        for entry in await database.read(stale_lists.load) if event == "stale" else ():
            if (entry.system, entry.kind, entry.code) == (system, kind, code):
                fields |= {"age_seconds": at - entry.read_at, "last_error": entry.last_error}
        if event == "drift":
            fields["clinics"] = await database.read(partial(_held_clinics, app=app, system=system, kind=kind))
        await notifier.event(msgspec.convert(fields, Event))
    if events:
        await database.write(partial(event_log.delete_events, ids=[event[0] for event in events]))
    await notifier.tick()
    for address, works in notifier.take_results().items():
        route = Route(RouteName.NOTIFICATIONS, address=address)
        await streaks.report(database, route, notifier.now(), None if works else "MM-NTF-UNDELIVERED")


def _held_clinics(tx: Transaction, app: App, system: str, kind: str) -> list[str]:
    """Return the names of the clinics to which the field holds of a data type are limited."""
    holds = (row for row in drift.active(tx) if (row.system, row.kind) == (system, kind))
    oids = hold_scopes.held_clinics(tx, holds)
    names = clinic_names(tx, app, oids)
    return [names.get(oid, oid) for oid in oids]
