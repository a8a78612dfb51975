"""Apply runtime changes to every running process: limit overrides, poll requests and held fields.

The changes are stored in the state database, which each process polls every few seconds.
"""

import asyncio
from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec
import structlog

from medmost.config import Config, limits
from medmost.config.system_files import systems_of
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.domain.safety_stops import Limit, fingerprint
from medmost.sleep import sleep_unless_stopped
from medmost.store import settings
from medmost.store.transaction import Transaction
from medmost.sync.drift.held_fields import reload_holds
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.schedule import PollInterval
from medmost.sync.pairs.context import Limits
from medmost.sync.remapping.mapping_amendments import AmendedMappings
from medmost.sync.stops.environment import Canary
from medmost.systems.adapter.definition.language import SystemFile
from medmost.translation import gettext as _

log = structlog.get_logger()
LIMITS: Final = "limits"
POLL_REQUEST_KEY: Final = "poll.wanted"
RELOAD_SECONDS: Final = 5.0
"""The interval at which a process checks for changes made by other processes."""


class Override(msgspec.Struct, frozen=True, kw_only=True):
    """An override of one section in `config.limits.LIMIT_GROUPS`, with its author, time and reason."""

    values: dict[str, Any]
    by: str
    at: float
    why: str = ""


def changes(tx: Transaction) -> dict[str, Override]:
    """Return the overrides of the configuration files, by section."""
    stored = settings.setting(tx, LIMITS)
    return msgspec.json.decode(stored, type=dict[str, Override]) if stored else {}


def request_poll(tx: Transaction, kinds: list[str], at: float) -> None:
    """Request that the polling process polls `kinds` at its next opportunity."""
    settings.set_setting(tx, POLL_REQUEST_KEY, msgspec.json.encode((at, kinds)).decode())


def store_override(tx: Transaction, place: str, change: Override | None) -> bool:
    """Store an override, or remove it if `change` is None. Return False if there was nothing to remove."""
    overrides = changes(tx)
    existed = overrides.pop(place, None) is not None
    if change is not None:
        overrides[place] = change
    settings.set_setting(tx, LIMITS, msgspec.json.encode(overrides).decode())
    return existed or change is not None


def limits_of(config: Config) -> Limits:
    """Return the safety stop limits and maintenance windows that `config` defines."""
    safety_stops = config.brakes
    return Limits(
        deletes=Limit(safety_stops.deletes_percent, safety_stops.deletes_least, safety_stops.deletes_most),
        changes=Limit(safety_stops.changes_percent, safety_stops.changes_least, safety_stops.changes_most),
        windows=limits.windows_of(config),
    )


class LiveSettings:
    """The runtime settings. `config` contains the configuration files with the overrides applied."""

    def __init__(self, config: Config, engine: Engine, mappings: AmendedMappings | None = None) -> None:
        self.config = self._file_config = config
        self._engine = engine
        self._mappings = mappings
        self._changes: Mapping[str, Override] = {}
        self._poll_request: str | None = None

    async def check(self) -> None:
        """Apply the overrides and poll requests that were stored since the last call."""
        overrides, poll_request = await self._engine.database.read(
            lambda tx: (changes(tx), settings.setting(tx, POLL_REQUEST_KEY))
        )
        # Ignore poll requests before startup, because startup polls everything.
        if poll_request is not None and poll_request != self._poll_request and self._engine.running:
            __, kinds = msgspec.json.decode(poll_request, type=tuple[float, list[str]])
            for side in BOTH:
                self._engine.poll_now(side, kinds)
        self._poll_request = poll_request
        if overrides != self._changes:
            self._apply_overrides(overrides)

    def _apply_overrides(self, overrides: Mapping[str, Override]) -> None:
        self._changes = overrides
        valid = {}
        for section, change in overrides.items():
            try:
                valid[section] = limits.validate_limits(self._file_config, section, change.values)
            except Fatal as error:  # the configuration files have become stricter since the override
                log.warning(
                    "ignoring a limit override that the configuration no longer allows",
                    place=section,
                    code=error.code,
                )
        self.config = limits.apply_overrides(self._file_config, valid)
        context = self._engine.context
        config = self.config
        for name, value in msgspec.structs.asdict(limits_of(config)).items():
            setattr(context.limits, name, value)
        poll_interval = self._engine.freshness.poll_interval = PollInterval(config.poll.min, config.poll.max)
        self._engine.schedule.set_interval(poll_interval)
        self._engine.wakeup.notify(*(f"poll.{side}" for side in BOTH))
        for side, system_config in (
            (Side.GOSUSLUGI, config.systems.gosuslugi),
            (Side.EMIAS, config.systems.emias),
        ):
            self._engine.systems[side].set_limit(system_config.per_minute)

    async def run_until(self, stop: asyncio.Event, every: float = RELOAD_SECONDS) -> None:
        """Poll for changes made by other processes until `stop` is set.

        Return immediately if the database is not shared, because the code that changes a limit then applies
        the change itself.
        """
        while self._engine.database.shared and not stop.is_set():
            await self.check()
            if self._mappings is not None:
                await self._mappings.check()
            await self._engine.database.write(lambda tx: reload_holds(tx, self._engine.context))
            await sleep_unless_stopped(stop, every)


def canaries_of(config: Config, kinds: Iterable[str]) -> dict[Side, Canary]:
    """Return the configured canary record of each side. Raise `Fatal` if its kind is unknown."""
    texts = {Side.GOSUSLUGI: config.systems.gosuslugi.canary, Side.EMIAS: config.systems.emias.canary}
    canaries = {side: Canary(*text.split("/", 1)) for side, text in texts.items() if text}
    for side, canary in canaries.items():
        if canary.kind not in kinds:
            names = ", ".join(kinds)
            raise Fatal(
                "MM-CFG-VALUE",
                _(
                    t"systems.toml: systems.{side}.canary: unknown data type `{canary.kind}`; available "
                    t"types: {names}"
                ),
            )
    return canaries


ACCOUNT = (
    "base_url",
    "environment",
    "client",
    "client_id",
    "exchange_path",
    "orders_path",
    "api_path",
    "token_path",
)
"""The settings that identify a system and the account in it. Renewable keys and certificates are excluded."""

RELEASED: Final = {
    "gosuslugi": "6ae5a842d188eba697116b092150b1d6",
    "emias": "404aee1ac514bdb6c8c2fcd5d98ff8a5",
}
"""The record fingerprints of the system files in release 0.1, whose databases do not store them."""


def record_layout_fingerprint(system: SystemFile) -> str:
    """Return a fingerprint of how a system file locates and describes records.

    If the fingerprint changes, the stored records can no longer be matched with those in the system.
    """
    parts: list[Any] = [system.record, system.collections, system.records]
    if system.ids or system.times or system.signs:
        parts += [system.ids, system.times, system.signs]
    if system.nested_in_patient:
        parts.append("nested")
    shared = fingerprint(msgspec.json.encode(parts, order="deterministic"))
    layouts = {kind: record_layout_fingerprint(system.for_kind(kind)) for kind in system.kinds}
    parts += sorted(item for item in layouts.items() if item[1] != shared)
    return fingerprint(msgspec.json.encode(parts, order="deterministic"))


def system_fingerprints(config: Config) -> dict[str, str]:
    """Return a fingerprint of the address, account and record layout of each system, by system name."""
    system_configs = {"gosuslugi": config.systems.gosuslugi, "emias": config.systems.emias}
    texts = {
        name: [f"{key}={getattr(system_config, key, '')}" for key in ACCOUNT]
        for name, system_config in system_configs.items()
    }
    for side, system in systems_of(config).items():
        if (records := record_layout_fingerprint(system)) != RELEASED[side.value]:
            texts[side.value].append(f"records={records}")
    return {name: fingerprint("\n".join(lines)) for name, lines in texts.items()}
