"""Startup and shutdown of the simulator, with one system or both and with new or saved state."""

import contextlib
import errno
import fcntl
import socket
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import Literal

from aiohttp import web

from medmost_stand.activity.reserved_patients import ReservedPatients
from medmost_stand.added import AddedCollection
from medmost_stand.auth.credentials import (
    Credentials,
    credentials_from_json,
    generate_credentials,
    with_secrets,
)
from medmost_stand.clock import MOSCOW
from medmost_stand.data.schema import Dialect
from medmost_stand.data.storage import Storage
from medmost_stand.emias.build import build_emias
from medmost_stand.emias.wire import DIALECT as EMIAS
from medmost_stand.gosuslugi.build import build_gosuslugi
from medmost_stand.gosuslugi.remd.official_rules import OfficialRules
from medmost_stand.gosuslugi.wire import DIALECT as GOSUSLUGI
from medmost_stand.server.base import SystemCore, SystemServer, build_core
from medmost_stand.untidy import add_flaws, lenient
from medmost_stand.world import World, build_world
from medmost_stand.world.few_faults import remove_most_faults
from medmost_stand.worlds import Population, load_population, populate
from medmost_stand.write_config import Addresses, check_no_other_systems, known_secrets, locked, write_config

SystemName = Literal["gosuslugi", "emias"]
NAMES: tuple[SystemName, SystemName] = ("gosuslugi", "emias")
_DIALECTS: dict[SystemName, Dialect] = {"gosuslugi": GOSUSLUGI, "emias": EMIAS}
_CREDENTIALS = "credentials"
_EXCHANGED = ("visits", "results", "vaccinations", "requests")
"""The collections whose existing records only the exchange API can have brought to the portal."""


@dataclass(frozen=True, slots=True)
class SimulatorSettings:
    """Startup options of the simulator.

    Tests can set `world` to replace the generated data, and `secrets` to reuse a key pair.
    """

    ports: dict[SystemName, int]
    only: SystemName | None = None
    host: str = "127.0.0.1"
    people: int = 1000
    seed: int = 1
    life: float = 0.0
    limit: int = 60_000
    token_life: int = 3600
    state: Path | None = None
    config: Path | None = None
    console_url: str = "http://127.0.0.1:8800"
    added: tuple[AddedCollection, ...] = ()
    ambiguous: bool = False
    untidy: bool = False
    few_faults: bool = False
    empty: bool = False  # start with no registered clients, as for a new integration
    world: Callable[[], World] | None = None
    secrets: Mapping[str, str] | None = None  # fields of `Credentials`; ignored if `config` is set
    legacy_rsa: bool = False
    hub: bool = False  # the portal books by calling medmost, as the real one does
    # The directory for the files of a rehearsal of the federal route. If it is set, the portal books through
    # the hub, and has a sign-in gateway instead of the exchange API.
    rehearsal: Path | None = None
    document_rules: OfficialRules | None = None  # rules that РЭМД validates documents against
    # Like `hub`, these options select channels in the configuration that is written for medmost.
    documents: bool = False  # send test results and vaccinations to the simulated РЭМД as documents
    smev3: bool = False  # send request statuses as events through СМЭВ 3
    ferzl: bool = False  # verify policies with the simulated ФЕРЗЛ


class Simulator:
    """A simulator instance.

    Call `start()`, then use `addresses`, `servers` and `credentials`, and finally call `stop()`. If
    `SimulatorSettings.state` is set, the next start resumes from the saved state.
    """

    def __init__(self, settings: SimulatorSettings) -> None:
        self._settings = settings
        self._names = NAMES if settings.only is None else (settings.only,)
        self._resources = contextlib.ExitStack()
        self.servers: dict[SystemName, SystemServer] = {}
        self.addresses: dict[SystemName, str] = {}
        self.credentials: Credentials
        self._reserved_patients = ReservedPatients()

    async def start(self) -> None:
        """Open the state, generate any missing data, write the configuration and start listening."""
        try:
            await self._start()
        except BaseException:
            self._resources.close()
            raise

    async def _start(self) -> None:
        paths = self._paths()
        config = self._settings.config
        config_lock = locked(config) if config is not None else contextlib.nullcontext()
        with config_lock:
            if config is not None:
                check_no_other_systems(config)
            self._lock_state(paths)
            self.credentials = self._credentials(paths, config)
            cores = {name: self._build_core(name, paths[name]) for name in self._names}
            self._store_credentials(cores)
            populations = self._populations(cores)
            sockets = {name: self._bind_socket(name) for name in self._names}
            self.addresses = {name: self._address(name, sockets) for name in NAMES}
            if config is not None:
                addresses = Addresses(
                    self.addresses["gosuslugi"], self.addresses["emias"], self._settings.console_url
                )
                kinds = [collection.kind for collection in self._settings.added if collection.kind]
                write_config(
                    config,
                    self.credentials,
                    addresses,
                    kinds,
                    self._settings.limit,
                    hub=self._settings.hub,
                    documents=self._settings.documents,
                    smev3=self._settings.smev3,
                    ferzl=self._settings.ferzl,
                )
        for name in self._names:
            server = self._build_server(name, cores[name], populations[name])
            server.state.added = self._settings.added
            self.servers[name] = server
            site = web.SockSite(await server.prepare(), sockets[name], backlog=1024)
            await server.start(site, self.addresses[name])
            await server.state.activity.set(self._settings.life)

    async def stop(self) -> None:
        """Stop the systems and delete the state if it is temporary."""
        for server in self.servers.values():
            await server.stop()
        self._resources.close()

    def _paths(self) -> dict[SystemName, Path]:
        state = self._settings.state
        if state is None:
            directory = Path(
                self._resources.enter_context(tempfile.TemporaryDirectory(prefix="medmost-stand-"))
            )
            return {name: directory / f"{name}.db" for name in NAMES}
        if state.is_dir():
            return {name: state / f"{name}.db" for name in NAMES}
        state.parent.mkdir(parents=True, exist_ok=True)
        return {name: state.with_name(f"{state.stem}.{name}{state.suffix or '.db'}") for name in NAMES}

    def _lock_state(self, paths: dict[SystemName, Path]) -> None:
        """Lock the persistent state files for the exclusive use of this simulator.

        Raises:
            OSError: If another simulator is using one of the files.
        """
        if self._settings.state is None:
            return
        for name in self._names:
            path = paths[name]
            lock = self._resources.enter_context(path.with_name(path.name + ".lock").open("w"))
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise OSError(errno.EBUSY, f"состояние {path} уже занято другим стендом") from None

    def _credentials(self, paths: dict[SystemName, Path], config: Path | None) -> Credentials:
        stored = next(
            (
                credentials
                for name in self._names
                if (credentials := _stored_credentials(paths[name])) is not None
            ),
            None,
        )
        configured = dict(self._settings.secrets or {}) if config is None else known_secrets(config)
        return with_secrets(
            stored or generate_credentials(ready_pair="gosuslugi_key" in configured), configured
        )

    def _build_core(self, name: SystemName, path: Path) -> SystemCore:
        return build_core(
            self._dialect(name),
            path,
            self._reserved_patients,
            durable=self._settings.state is not None,
            secret=f"{name}:{self.credentials.token_secret}".encode(),
            token_life=self._settings.token_life,
        )

    def _dialect(self, name: SystemName) -> Dialect:
        built_in = lenient(EMIAS) if name == "emias" and self._settings.untidy else _DIALECTS[name]
        added_forms = {added.collection: added.forms[name] for added in self._settings.added}
        return replace(built_in, forms={**built_in.forms, **added_forms}) if added_forms else built_in

    def _store_credentials(self, cores: dict[SystemName, SystemCore]) -> None:
        for core in cores.values():
            core.storage.put_meta(_CREDENTIALS, self.credentials.to_json())
            core.storage.flush()

    def _populations(self, cores: dict[SystemName, SystemCore]) -> dict[SystemName, Population]:
        populations: dict[SystemName, Population] = {}
        empty: list[SystemName] = []
        for name, core in cores.items():
            population = load_population(core.storage)
            if population is None:
                empty.append(name)
            else:
                populations[name] = population
        if empty:
            world = self._world()
            settings = self._settings
            for name in empty:
                populations[name] = populate(cores[name].system, world, settings.people, settings.seed)
        return populations

    def _world(self) -> World:
        if self._settings.world is not None:
            return self._settings.world()
        today = datetime.now(MOSCOW).date()
        settings = self._settings
        world = build_world(
            settings.people, settings.seed, today, settings.added, ambiguous=settings.ambiguous
        )
        if settings.few_faults:
            remove_most_faults(world)
        if settings.untidy:
            add_flaws(world, settings.seed)
        if settings.rehearsal is not None:
            world.gosuslugi.update({name: [] for name in _EXCHANGED})
        return world

    def _bind_socket(self, name: SystemName) -> socket.socket:
        listener = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind((self._settings.host, self._settings.ports[name]))
        except OSError:
            listener.close()
            raise
        return listener

    def _address(self, name: SystemName, sockets: dict[SystemName, socket.socket]) -> str:
        port = sockets[name].getsockname()[1] if name in sockets else self._settings.ports[name]
        return f"http://{self._settings.host}:{port}"

    def _build_server(self, name: SystemName, core: SystemCore, population: Population) -> SystemServer:
        if name == "emias":
            return build_emias(core, population, self.credentials, empty=self._settings.empty)
        federal = self._settings.rehearsal is not None
        return build_gosuslugi(
            core,
            population,
            self.credentials,
            limit=self._settings.limit,
            console_url=self._settings.console_url,
            empty=self._settings.empty,
            legacy_rsa=self._settings.legacy_rsa,
            hub=self._settings.hub or federal,
            federal=federal,
            document_rules=self._settings.document_rules,
        )


def _stored_credentials(path: Path) -> Credentials | None:
    if not path.exists():
        return None
    storage = Storage(path, durable=True)
    raw = storage.meta(_CREDENTIALS)
    storage.close()
    return None if raw is None else credentials_from_json(raw)
