"""The composition root: configuration becomes ports. The only module that names backends."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec

from medmost.config import Config
from medmost.config.secrets import outside_key
from medmost.config.system_files import systems_of
from medmost.crypto.cipher import Cipher
from medmost.crypto.master_key import OutsideKey
from medmost.crypto.patient_key_file import PeopleFile
from medmost.domain.record import Side
from medmost.metrics import Metrics
from medmost.queue.contract import Queue
from medmost.queue.embedded import Doorbell
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.database import Database
from medmost.store.history.throughput import Throughput
from medmost.store.leader import Leaders
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.live_settings import LiveSettings
from medmost.sync.engine.mapping_amendments import AmendedMappings
from medmost.sync.engine.outages import Subscribe
from medmost.sync.engine.token_store import TokenStore, up_to_date_refs
from medmost.sync.inbound.webhooks import Receiver
from medmost.sync.outbound.smev_replies import rejected_events
from medmost.sync.pairs.context import Context
from medmost.systems.connect import Renewal, connect, sockets
from medmost.systems.contract import System
from medmost.systems.gosuslugi.events import StatusEvents, load_event_codes
from medmost.systems.gosuslugi.smev3 import Smev3
from medmost.systems.settings import EmiasSettings, GosuslugiSettings
from medmost.systems.signing.signer import signer_of
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import Templates

if TYPE_CHECKING:
    from medmost.features.documents.drafts import Drafts
    from medmost.features.notifications.notifier import Notifier

TEMPLATES = "templates"


"""The folder of a configuration whose files stand in for ours: messages, and tables of codes."""


LONGEST_OVERLAP = 3600.0


"""Seconds that a pass reaches back at most, however long the intervals are."""


@dataclass
class App:
    """A whole medmost, put together and not yet running."""

    config: Config
    context: Context
    database: Database
    systems: dict[Side, System]
    engine: Engine
    receivers: dict[Side, Receiver]
    notifier: Notifier
    bell: Doorbell
    metrics: Metrics
    pulse: Throughput
    mapping_hash: str
    subscribe: Subscribe
    drafts: Drafts
    queue: Queue | None = None
    started_at: float = field(default=0.0)
    renewals: list[Callable[[Config], None]] = field(default_factory=list)
    """What has to be called when secrets change; each takes its own out of the configuration."""
    conflict_signatures: dict[int, str] = field(default_factory=dict)
    """What makes open conflicts the same question (`operations.alike`)."""
    changing_keys: asyncio.Lock = field(default_factory=asyncio.Lock)
    agreed: LiveSettings = field(init=False)
    amended: AmendedMappings = field(init=False)

    def __post_init__(self) -> None:
        self.amended = AmendedMappings(self.context, self.database)
        self.agreed = LiveSettings(self.config, self.engine, self.amended)

    def renew_secrets(self, fresh: Config) -> None:
        """Lets every part use the secrets of this configuration from now on."""
        self.config = fresh
        for part in self.renewals:
            part(fresh)

    async def close(self) -> None:
        for system in self.systems.values():
            await system.close()
        if self.queue is not None:
            await self.queue.close()
        await self.database.close()


def cipher_of(config: Config) -> Cipher:
    """The keys that lie outside the state: its own, and those of the patients where there are any yet."""
    cipher = Cipher(config.state.key) if config.state.key else Cipher.behind(key_service(config))
    cipher.people = PeopleFile.read(config.folder / config.state.people)
    return cipher


def key_service(config: Config) -> OutsideKey:
    """Returns the key that `state.key` names in a service."""
    return outside_key(config.folder, os.environ, config.references["state.key"])


async def connect_exchanges(
    config: Config,
    context: Context,
    database: Database,
    leaders: Leaders,
    renewals: list[Renewal] | None = None,
    **changes: Any,
) -> dict[Side, System]:
    """Both systems: their tokens lie in the state, and their limits are shared by all who deliver.

    `changes` are settings that hold for these connections only. `renewals`: as `connect` has it.
    """
    gosuslugi, emias = _named_alike(config, _collections(context))
    return await connect(
        msgspec.structs.replace(gosuslugi, **changes),
        msgspec.structs.replace(emias, **changes),
        TokenStore(database, context.cipher, leaders),
        among=lambda: leaders.delivering,
        files=systems_of(config),
        known=partial(up_to_date_refs, database, Side.GOSUSLUGI),
        events=status_events(config, context, database),
        renewals=renewals,
    )


def soap_client(config: Config, url: str) -> SoapClient:
    """Returns a client of a SOAP service at Gosuslugi's side, behind the same proxy as the exchange."""
    ours = config.systems.gosuslugi
    return SoapClient(Side.GOSUSLUGI, url, sockets(ours), ours.deadline)


def status_events(config: Config, context: Context, database: Database) -> StatusEvents | None:
    """Returns what tells the portal of new statuses, where requests have the channel `smev3`."""
    ours, own = config.systems.gosuslugi, config.folder / TEMPLATES
    if ours.channels.get("request") != "smev3":
        return None
    signer = signer_of(ours)
    exchange = Smev3(ours.smev3, soap_client(config, ours.smev3.url), signer, Templates(own))
    refused = partial(rejected_events, database)
    return StatusEvents(
        ours.smev3, exchange, Templates(own), load_event_codes(own), refused, context.clock.now
    )


def _collections(context: Context) -> dict[str, str]:
    """What the kinds call their collections."""
    return {kind: mapping.kind.collection for kind, mapping in context.mappings.items()}


async def open_state(config: Config) -> Database:
    """The state that the configuration names, at the present schema. Raises Fatal as the engines do."""
    if not config.state.on_server:
        return await SqliteDatabase(config.state.path).open()
    from medmost.store.backends.postgresql import (
        PostgresqlDatabase,  # its driver is not for those who keep a file
    )

    return await PostgresqlDatabase(config.state.url, config.state.password or None).open()


def _named_alike(config: Config, collections: dict[str, str]) -> tuple[GosuslugiSettings, EmiasSettings]:
    """Both ends' settings with the name of every kind in addresses: as set, else as the
    system's file or the kind's has it.

    Each pass reads again what two intervals may have hidden.
    """
    ends, files = config.systems, systems_of(config)
    back = min(2 * config.poll.max, LONGEST_OVERLAP)
    g, e = (max(end.overlap, back) for end in (ends.gosuslugi, ends.emias))
    there = {
        side: {
            kind: (system.collections or collections).get(kind, name) for kind, name in collections.items()
        }
        for side, system in files.items()
    }
    return (
        msgspec.structs.replace(
            ends.gosuslugi, collections=there[Side.GOSUSLUGI] | ends.gosuslugi.collections, overlap=g
        ),
        msgspec.structs.replace(
            ends.emias, collections=there[Side.EMIAS] | ends.emias.collections, overlap=e
        ),
    )
