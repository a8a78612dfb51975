"""What every process at work has to heed: limits that people changed, a kind to be read now,
fields that are held.

It lies in the state, and each process looks there every few seconds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec
import structlog

from medmost.config import Config, limits
from medmost.config.system_files import systems_of
from medmost.domain.brakes import Limit, fingerprint
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.store import settings
from medmost.store.transaction import Transaction
from medmost.sync.engine.engine import Engine
from medmost.sync.engine.mapping_amendments import AmendedMappings
from medmost.sync.engine.schedule import Pace
from medmost.sync.guards.environment import Canary
from medmost.sync.guards.held_fields import reload_holds
from medmost.sync.pairs.context import Limits
from medmost.systems.adapter.definition.language import SystemFile

log = structlog.get_logger()
LIMITS: Final = "limits"
WANTED: Final = "poll.wanted"
LOOKS_SECONDS: Final = 5.0
"""So often a process looks for what another one has changed."""


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """What somebody set at a place of `config.limits.PLACES`, and why."""

    values: dict[str, Any]
    by: str
    at: float
    why: str = ""


def changes(tx: Transaction) -> dict[str, Change]:
    """Place -> what stands there in place of the files' values."""
    kept = settings.setting(tx, LIMITS)
    return msgspec.json.decode(kept, type=dict[str, Change]) if kept else {}


def ask_to_read(tx: Transaction, kinds: list[str], at: float) -> None:
    """Whoever polls reads these kinds at its next turn."""
    settings.set_setting(tx, WANTED, msgspec.json.encode((at, kinds)).decode())


def keep(tx: Transaction, place: str, change: Change | None) -> bool:
    """None: the files' values hold again. False where they did already."""
    standing = changes(tx)
    known = standing.pop(place, None) is not None
    if change is not None:
        standing[place] = change
    settings.set_setting(tx, LIMITS, msgspec.json.encode(standing).decode())
    return known or change is not None


def limits_of(config: Config) -> Limits:
    brakes = config.brakes
    return Limits(
        deletes=Limit(brakes.deletes_percent, brakes.deletes_least, brakes.deletes_most),
        changes=Limit(brakes.changes_percent, brakes.changes_least),
        windows=limits.windows_of(config),
    )


class LiveSettings:
    """`config`: the settings at work, which are those of the files except for what people have changed."""

    def __init__(self, config: Config, engine: Engine, mappings: AmendedMappings | None = None) -> None:
        self.config = self._files = config
        self._engine, self._mappings = engine, mappings
        self._changes: Mapping[str, Change] = {}
        self._wanted: str | None = None

    async def look(self) -> None:
        """Heeds what has been asked since the last look."""
        changed, wanted = await self._engine.database.read(
            lambda tx: (changes(tx), settings.setting(tx, WANTED))
        )
        # a start reads everything anyway
        if wanted is not None and wanted != self._wanted and self._engine.running:
            _, kinds = msgspec.json.decode(wanted, type=tuple[float, list[str]])
            for side in BOTH:
                self._engine.poll_now(side, kinds)
        self._wanted = wanted
        if changed != self._changes:
            self._heed(changed)

    def _heed(self, changed: Mapping[str, Change]) -> None:
        self._changes, usable = changed, {}
        for place, change in changed.items():
            try:
                usable[place] = limits.checked(self._files, place, change.values)
            except Fatal as error:  # the files have become stricter since
                log.warning("a changed limit is not heeded", place=place, code=error.code)
        self.config = limits.changed(self._files, usable)
        context, config = self._engine.context, self.config
        for name, value in msgspec.structs.asdict(limits_of(config)).items():
            setattr(context.limits, name, value)
        pace = self._engine.freshness.pace = Pace(config.poll.min, config.poll.max)
        self._engine.schedule.keep_to(pace)
        self._engine.bell.ring(*(f"poll.{side}" for side in BOTH))
        for side, end in ((Side.GOSUSLUGI, config.systems.gosuslugi), (Side.EMIAS, config.systems.emias)):
            self._engine.systems[side].set_limit(end.per_minute)

    async def keep(self, stop: asyncio.Event, every: float = LOOKS_SECONDS) -> None:
        """Until told to stop.

        A state of one process needs none of it: whoever changes a limit looks at once.
        """
        while self._engine.database.shared and not stop.is_set():
            await self.look()
            if self._mappings is not None:
                await self._mappings.look()
            await self._engine.database.write(lambda tx: reload_holds(tx, self._engine.context))
            try:
                await asyncio.wait_for(stop.wait(), every)
            except TimeoutError:
                continue


def canaries_of(config: Config, kinds: Iterable[str]) -> dict[Side, Canary]:
    """Raises Fatal where one is of no known kind."""
    texts = {Side.GOSUSLUGI: config.systems.gosuslugi.canary, Side.EMIAS: config.systems.emias.canary}
    found = {side: Canary(*text.split("/", 1)) for side, text in texts.items() if text}
    for side, canary in found.items():
        if canary.kind not in kinds:
            names = ", ".join(kinds)
            raise Fatal(
                "MM-CFG-VALUE",
                f"systems.toml: systems.{side}.canary: типа данных «{canary.kind}» нет; есть: {names}",
                f"systems.toml: systems.{side}.canary: there is no data type `{canary.kind}`; "
                f"there are: {names}",
            )
    return found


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
"""What says which system it is and who we are there; renewed keys and certificates change nothing."""


RELEASED: Final = {
    "gosuslugi": "6ae5a842d188eba697116b092150b1d6",
    "emias": "404aee1ac514bdb6c8c2fcd5d98ff8a5",
}
"""What the files of release 0.1 say of records: states that it wrote know no fingerprint of a file."""


def records_of(system: SystemFile) -> str:
    """The fingerprint of where a system has its records and says what: changed, it makes all strangers."""
    words: list[Any] = [system.record, system.collections, system.records]
    if system.ids or system.times or system.signs:
        words += [system.ids, system.times, system.signs]
    return fingerprint(msgspec.json.encode(words, order="deterministic"))


def ends_of(config: Config) -> dict[str, str]:
    """Name of an end -> fingerprint of its address, our account there and how its file finds records."""
    ends = {"gosuslugi": config.systems.gosuslugi, "emias": config.systems.emias}
    texts = {name: [f"{key}={getattr(end, key, '')}" for key in ACCOUNT] for name, end in ends.items()}
    for side, system in systems_of(config).items():
        if (records := records_of(system)) != RELEASED[side.value]:
            texts[side.value].append(f"records={records}")
    return {name: fingerprint("\n".join(lines)) for name, lines in texts.items()}
