from __future__ import annotations

import gc
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

from medmost.app import (
    TEMPLATES,
    App,
    _collections,
    _named_alike,
    cipher_of,
    connect_exchanges,
    open_state,
    soap_client,
)
from medmost.config import Config
from medmost.config.system_files import check_together, kind_folders, systems_of, use_titles, with_channels
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal, Transient
from medmost.domain.record import BOTH, Doc, Fields, Side
from medmost.features.booking.channel import FerChannel, Hub
from medmost.features.booking.codes import load_codes
from medmost.features.booking.local_visits import HeldRecords
from medmost.features.documents.cda.editions import load_editions
from medmost.features.documents.channel import Documents
from medmost.features.documents.dictionaries.loader import take_in_own
from medmost.features.documents.drafts import Drafts
from medmost.features.documents.remd.callbacks import take_result
from medmost.features.documents.remd.client import Remd, read_advice
from medmost.features.documents.remd.registration import Registration
from medmost.features.notifications.forwarding import notifier_of
from medmost.features.runs import store as runs
from medmost.features.stages.transitions import renew
from medmost.features.status.offline import remember_opening
from medmost.mapping import load_mappings, mapping_hash
from medmost.mapping.compiler import KindMapping
from medmost.metrics import Metrics
from medmost.queue.embedded import Doorbell
from medmost.queue.factory import queue_at
from medmost.store import erasure, key_ring, settings
from medmost.store.backends.sqlite_lock import StateLock
from medmost.store.clock import Clock
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.history.throughput import Throughput
from medmost.store.leader import Leaders
from medmost.store.records import deliveries, pairs
from medmost.store.transaction import Transaction
from medmost.sync.engine.channel_changes import verify_channels
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.live_settings import canaries_of, limits_of, system_fingerprints
from medmost.sync.engine.mapping_versions import check_mapping_versions
from medmost.sync.engine.outages import Subscribe
from medmost.sync.engine.schedule import PollInterval
from medmost.sync.engine.token_store import StateClock
from medmost.sync.guards.environment import EnvironmentGuard, verify_environment, verify_rules
from medmost.sync.inbound.poll import PollResult
from medmost.sync.inbound.webhooks import Receiver
from medmost.sync.outbound.send import Outcome
from medmost.sync.pairs.availability import prepare_offers
from medmost.sync.pairs.context import Context, RetentionPeriods
from medmost.systems.adapter.record import own_members
from medmost.systems.channels import BY_EXCHANGE, Channelled, KindChannel, NoChannel
from medmost.systems.connect import Renewal
from medmost.systems.contract import HandsOverDocuments, System
from medmost.systems.signing.signer import signer_of
from medmost.systems.soap.envelope import Templates

LEASE_IN_DEADLINES = 3.25


"""A lease outlives the looks before a create and the create itself, each at its longest."""


def tune_gc() -> None:
    """A page of a thousand changes makes some hundred thousand objects, and all live until its commit: a
    tenth of the time went into looking for garbage among them.
    """
    gc.set_threshold(100_000, 10, 20)


@asynccontextmanager
async def open_app(
    config: Config,
    clock: Clock | None = None,
    *,
    changing_channels: bool = False,
    rereads: bool = True,
) -> AsyncIterator[App]:
    """Opens state and systems under the state's lock.

    `changing_channels`: for what prepares a change, a kind may have another channel than its records went by.
    `rereads`: after a change of a mapping all stored records are read again first. An engine that runs does
    that beside its other work.

    Raises:
        Fatal: the state is in use, damaged, newer, or the configuration cannot work.
    """
    tune_gc()
    with_lock = StateLock(config.state.path)
    if not config.state.on_server:
        with_lock.take()
    try:
        app = await _build(config, clock)
        try:
            if not changing_channels:
                channels = config.systems.gosuslugi.channels
                await app.database.write(lambda tx: verify_channels(tx, app.context, channels))
                await prepare_offers(app.context, app.database)
            await _recognise_all(app, rereads=rereads)
            if not changing_channels:
                documented = [kind for kind, channel in _own_channels(config).items() if channel == "remd"]
                await app.database.write(lambda tx: app.drafts.check_editions(tx, documented))
                ends = _named_alike(config, _collections(app.context))
                names = {side: end.collections for side, end in zip(BOTH, ends, strict=True)}
                await app.database.write(lambda tx: remember_opening(tx, app.context.cipher, config, names))
            yield app
        finally:
            await app.close()
    finally:
        with_lock.release()


async def _build(config: Config, clock: Clock | None) -> App:
    systems = systems_of(config)
    use_titles(systems)
    mappings = load_mappings(kind_folders(config.folder, systems))
    check_together(systems, mappings)
    mappings = with_channels(mappings, config.systems.gosuslugi.channels)
    database = await open_state(config)
    try:
        context = _context(config, mappings, database, clock or StateClock(database))
        await _take_over(context, database, config)
        return await _put_together(config, context, database, mapping_hash(mappings))
    except BaseException:
        await database.close()
        raise


async def _recognise_all(app: App, *, rereads: bool) -> None:
    """What has changed since the last start: limits that people set, stages, mappings, rules."""
    config, context, database = app.config, app.context, app.database
    await app.agreed.look()
    await app.amended.look()
    await _set_initial_stages(app)
    await check_mapping_versions(context, database, reads=rereads)
    await database.write(lambda tx: take_in_own(tx, context, config.folder))
    await database.write(lambda tx: renew(tx, context, config.gate))
    await database.write(lambda tx: verify_rules(tx, context, system_fingerprints(config)))


def _context(config: Config, mappings: dict[str, KindMapping], database: Database, clock: Clock) -> Context:
    return Context(
        mappings=mappings,
        cipher=cipher_of(config),
        clock=clock,
        deadline=config.deliver.deadline,
        lease=config.deliver.deadline * LEASE_IN_DEADLINES,
        limits=limits_of(config),
        keep=RetentionPeriods(
            journal=config.keep.journal,
            decided=config.keep.decided,
            proposals=config.keep.proposals,
            judged=config.keep.judged,
            documents=config.keep.documents,
        ),
        grace=config.gate.grace,
        set_aside=frozenset(config.gate.set_aside),
        writer=database.writer,
        books=config.systems.gosuslugi.channels.get("visit") == "fer",
        own_members={side: own_members(system.record) for side, system in systems_of(config).items()},
    )


async def _take_over(context: Context, database: Database, config: Config) -> None:
    """Raises Fatal for a state of another key or environment; what a dead process held is free again."""
    people = config.folder / config.state.people
    await database.write(
        lambda tx: _recognise(tx, context.cipher, context.clock.now(), people, not database.shared)
    )
    database.keys = key_ring.FollowedKeys(context.cipher)
    await database.write(lambda tx: verify_environment(tx, config.environment.name))
    if not database.shared:
        await database.write(deliveries.release_in_flight)
        await database.write(lambda tx: runs.lose_all(tx, context.clock.now()))


async def _put_together(config: Config, context: Context, database: Database, meaning: str) -> App:
    leaders = Leaders(context.clock, context.writer, database)
    remd = config.systems.gosuslugi.remd
    editions, stand = load_editions(config.folder / "documents"), config.environment.name == "stand"
    drafts = Drafts(context, editions, remd.editions, remd.organizations, samples=stand)
    of_systems: list[Renewal] = []
    systems = await _connect(config, context, database, leaders, drafts, of_systems)
    bell, metrics, pulse = Doorbell(), Metrics(context.mappings), Throughput()
    queue = queue_at(
        config.queue.address, prefix=config.queue.prefix, ca=config.queue.ca, sasl=config.queue.sasl
    )
    ends = config.systems
    secrets = {Side.GOSUSLUGI: ends.gosuslugi.webhook_secret, Side.EMIAS: ends.emias.webhook_secret}
    subscribe = _subscriber(config, context, secrets)
    engine = Engine(
        context,
        database,
        systems,
        bell,
        PollInterval(config.poll.min, config.poll.max),
        in_flight=min(config.deliver.in_flight, ends.gosuslugi.in_flight, ends.emias.in_flight),
        subscribe=subscribe,
        told=counting_writes(metrics, pulse, context.clock),
        count_pass=counting_passes(metrics),
        lookout=EnvironmentGuard(
            context, database, systems, canaries_of(config, context.mappings), config.environment.name
        ),
        alarm=config.poll.alarm,
        queue=queue,
        leaders=leaders,
    )
    receivers = {side: Receiver(context, database, systems[side], bell, secrets[side]) for side in Side}

    def renew(fresh: Config) -> None:
        for part in of_systems:
            part(fresh.systems.gosuslugi, fresh.systems.emias)
        database.use_password(fresh.state.password or None)
        if queue is not None:
            queue.use_address(fresh.queue.address)
        for side, end in ((Side.GOSUSLUGI, fresh.systems.gosuslugi), (Side.EMIAS, fresh.systems.emias)):
            if secrets[side] != end.webhook_secret:
                secrets[side] = end.webhook_secret
                receivers[side].renew_secret(end.webhook_secret)
                engine.presence.subscribe_again(side)

    return App(
        config=config,
        renewals=[renew],
        context=context,
        database=database,
        systems=systems,
        engine=engine,
        receivers=receivers,
        notifier=notifier_of(config, database, context),
        bell=bell,
        metrics=metrics,
        pulse=pulse,
        mapping_hash=meaning,
        subscribe=subscribe,
        drafts=drafts,
        queue=queue,
        started_at=context.clock.now(),
    )


async def _connect(
    config: Config,
    context: Context,
    database: Database,
    leaders: Leaders,
    drafts: Drafts,
    renewals: list[Renewal],
) -> dict[Side, System]:
    """Both systems, with the kinds that reach Gosuslugi by a channel of their own."""
    systems = await connect_exchanges(config, context, database, leaders, renewals)
    settings = config.systems.gosuslugi

    def documents() -> KindChannel:
        signer = signer_of(settings)
        registration = None
        if settings.remd.url:
            own = config.folder / TEMPLATES
            way = soap_client(config, settings.remd.url)
            remd = Remd(settings.remd, way, signer, Templates(own), read_advice(own))
            registration = Registration(context, database, drafts.shelf, remd, take_result)
        emias = systems[Side.EMIAS] if settings.remd.documents == "emias" else None
        if emias is not None and not isinstance(emias, HandsOverDocuments):
            ru = "Система ЕМИАС не отдаёт подписанных документов: уберите gosuslugi.remd.documents"
            en = "EMIAS' system hands over no signed documents: take gosuslugi.remd.documents away"
            raise Fatal("MM-DOC-EMIAS", ru, en)
        command = settings.remd.doctor_command
        return Documents(context, database, drafts, signer, command, registration, emias)

    makers: dict[str, Callable[[], KindChannel]] = {
        "none": NoChannel,
        "remd": documents,
        "fer": lambda: fer_channel(config, context, database),
    }
    if channels := _own_channels(config):
        made = {channel: makers[channel]() for channel in sorted(set(channels.values()))}
        carriers = {kind: made[channel] for kind, channel in channels.items()}
        systems[Side.GOSUSLUGI] = Channelled(systems[Side.GOSUSLUGI], carriers)
    return systems


def _own_channels(config: Config) -> dict[str, str]:
    """The channels of the kinds that do not go to Gosuslugi by the exchange."""
    return {
        kind: channel
        for kind, channel in config.systems.gosuslugi.channels.items()
        if channel not in BY_EXCHANGE
    }


def fer_channel(config: Config, context: Context, database: Database) -> FerChannel:
    """Returns the channel of КУ ФЭР.

    The hub hears what becomes of visits only where the settings name its address.
    """
    ours, own = config.systems.gosuslugi, config.folder / TEMPLATES
    client = soap_client(config, ours.fer.hub_url) if ours.fer.hub_url else None
    hub = Hub(client, Templates(own), load_codes(own))

    def fields_of(kind: str, doc: Doc) -> Fields:
        return context.mappings[kind].read(Side.GOSUSLUGI, doc).fields

    return FerChannel(HeldRecords(database, context.cipher), hub, fields_of, context.clock.now)


def _subscriber(config: Config, context: Context, secrets: dict[Side, str]) -> Subscribe:
    """Asks a system for notices of the kinds that are exchanged with it."""

    async def subscribe(system: System) -> None:
        address, others = f"{config.console.url}/hooks/{system.side}", set[str]()
        if system.side is Side.GOSUSLUGI:
            others = set(_own_channels(config))
        exchanged = [name for kind, name in _collections(context).items() if kind not in others]
        await system.subscribe(address, secrets[system.side], exchanged)

    return subscribe


def counting_writes(metrics: Metrics, pulse: Throughput, clock: Clock) -> Callable[[list[Outcome]], None]:
    """Counts what came of deliveries."""

    def count(outcomes: list[Outcome]) -> None:
        now = clock.now()
        for outcome in outcomes:
            flight = outcome.flight
            metrics.written(flight.side.value, flight.kind, outcome.what)
            if outcome.what == "ok":
                metrics.delivered(flight.side.value, flight.kind, now - flight.first_at)
                pulse.carried(flight.side.value, now, now - flight.first_at)

    return count


def counting_passes(metrics: Metrics) -> Callable[[Side, str, PollResult, float], None]:
    """Counts how long each reading of a kind took, by how it ended."""

    def count(side: Side, kind: str, passed: PollResult, seconds: float) -> None:
        error = passed.error
        outcome = "done" if error is None else "transient" if isinstance(error, Transient) else "fatal"
        outcome = "page_error" if error is not None and error.code == "MM-SYS-PAGE" else outcome
        metrics.polled(side.value, kind, outcome, max(0.0, seconds))

    return count


def _recognise(tx: Transaction, cipher: Cipher, now: float, people: Path, make: bool) -> None:
    """A fresh state begins an epoch of ids: marks of a state that was lost may live on in both systems."""
    fresh = settings.check_key(tx, cipher)
    if fresh:
        pairs.start_epoch(tx, now)
    erasure.recognise_people(tx, cipher, people, make=make, fresh=fresh)
    key_ring.settle(tx, cipher)


async def _set_initial_stages(app: App) -> None:
    """The configuration sets the stage of a kind once; later it changes by `medmost stage` only."""
    present = await app.database.read(stages.stages)
    fresh = {kind: app.config.stage(kind) for kind in app.context.mappings if kind not in present}
    if fresh:

        def write(tx: Transaction) -> None:
            for kind, stage in fresh.items():
                stages.set_stage(tx, kind, stage)

        await app.database.write(write)
