"""The HTTP server of one simulated system, and the components that both systems have in common."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.activity.reserved_patients import ReservedPatients
from medmost_stand.activity.task import ActivityScheduler
from medmost_stand.added import AddedCollection
from medmost_stand.auth.tokens import HmacSigner, Tokens
from medmost_stand.clock import OffsetClock
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.data.schema import Dialect
from medmost_stand.data.storage import Storage
from medmost_stand.data.system import System
from medmost_stand.faults import Faults
from medmost_stand.server.api import RequestGuards, Route, json_response, mount
from medmost_stand.server.call import Call
from medmost_stand.server.limits import CallLimit
from medmost_stand.server.openapi import openapi
from medmost_stand.webhooks.delivery import WebhookOutbox
from medmost_stand.webhooks.subscriptions import Subscriptions
from medmost_stand.worlds import Population


@dataclass(slots=True)
class SystemState:
    """The runtime state of one simulated system."""

    system: System
    clock: OffsetClock
    faults: Faults
    tokens: Tokens
    subscriptions: Subscriptions
    webhooks: WebhookOutbox
    population: Population
    activity: ActivityScheduler
    client: str  # medmost's client ID in this system
    foreign_client: str
    calls: Counter[tuple[str, str, int]] = field(default_factory=Counter)
    added: tuple[AddedCollection, ...] = ()  # collections defined in files, needed to regenerate the world
    address: str = ""  # the base URL, set when the server starts listening
    reserved_patients: ReservedPatients = field(default_factory=ReservedPatients)
    # Numbers of the policies that the portal displays as connected to EMIAS (`PUT /stand/connected`).
    connected: frozenset[str] = frozenset()

    def reserve_patient(self, person: Mapping[str, Any]) -> None:
        """Record that a user has logged in as this citizen, who can also act for their children.

        Background activity leaves the records of these patients unchanged from then on.
        """
        children = (
            patient for patient in self.population.citizens if patient.get("parent_oid") == person["oid"]
        )
        for citizen in (person, *children):
            self.reserved_patients.add(citizen["policy_number"])


@dataclass(frozen=True, slots=True)
class SystemCore:
    """The components of a system that do not depend on its HTTP server."""

    storage: Storage
    clock: OffsetClock
    system: System
    faults: Faults
    tokens: Tokens
    subscriptions: Subscriptions
    webhooks: WebhookOutbox
    reserved_patients: ReservedPatients


def build_core(
    dialect: Dialect,
    path: Path,
    reserved_patients: ReservedPatients,
    *,
    durable: bool,
    secret: bytes,
    token_life: int,
) -> SystemCore:
    """Open the database of a system and create its components.

    Webhook messages are added to the outbox in the same transaction as the change that causes them.
    """
    clock = OffsetClock()
    storage = Storage(path, durable=durable)
    system = System(dialect, storage, clock)
    faults = Faults(system)
    tokens = Tokens(f"http://{dialect.name}.stand/", HmacSigner(secret), token_life, clock)
    faults.revoke_tokens = tokens.revoke_all
    subscriptions = Subscriptions(storage, dialect.collections)
    webhooks = WebhookOutbox(dialect, storage, clock, subscriptions, faults)
    system.listeners.append(webhooks.on_change)
    return SystemCore(storage, clock, system, faults, tokens, subscriptions, webhooks, reserved_patients)


@dataclass(frozen=True, slots=True)
class ServerHooks:
    """The error format, authentication callbacks and rate limit of a system."""

    on_rejection: Callable[[RequestRejected], web.Response]
    gate: Callable[[web.Request], str]
    session: Callable[[web.Request], str] | None = None
    account: Callable[[web.Request], str] | None = None
    limit: CallLimit | None = None


class SystemServer:
    """The HTTP server of one system.

    Call `prepare()` and then `start()`. `stop()` commits all pending writes to the database.
    """

    def __init__(self, state: SystemState, routes: Sequence[Route], ways: ServerHooks) -> None:
        self.state = state
        name = state.system.dialect.name
        all_routes: list[Route] = []

        async def describe(_: Call) -> web.Response:
            return json_response(orjson.dumps(openapi(name, all_routes, state.address)))

        all_routes += [
            *routes,
            Route("GET", "/health", _health, "Система отвечает", "open"),
            Route("GET", "/openapi.json", describe, "Описание вызовов", "open"),
        ]
        guards = RequestGuards(
            ways.on_rejection, ways.gate, ways.session, ways.account, state.faults, ways.limit, state.calls
        )
        self.app = mount(all_routes, guards)
        self._runner = web.AppRunner(self.app, access_log=None, shutdown_timeout=2)

    async def prepare(self) -> web.AppRunner:
        """Set up the application without listening yet."""
        await self._runner.setup()
        return self._runner

    async def start(self, site: web.BaseSite, address: str) -> None:
        """Start listening and start delivering the messages in the webhook outbox."""
        self.state.address = address
        await self.state.webhooks.start()
        await site.start()

    async def stop(self) -> None:
        """Stop background activity, finish the requests in progress and close the database."""
        await self.state.activity.stop()
        await self._runner.cleanup()
        await self.state.webhooks.stop()
        self.state.system.storage.close()


async def _health(_: Call) -> web.Response:
    return json_response(b'{"status":"ok"}')
