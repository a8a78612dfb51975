"""Checkpoints of the journal that leave this machine: signed, stamped, and written to a file elsewhere.

Whoever takes the machine over can change the journal, but not what lies outside already.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

import structlog

from medmost.app import App
from medmost.config import Config
from medmost.config.secrets import signing_key
from medmost.crypto.master_key import denied
from medmost.crypto.signing_key import PublicKey, SigningKey, is_signed
from medmost.domain.errors import Fatal, MedmostError, Transient
from medmost.features.checks.schemas import CheckFinding, Severity
from medmost.features.journal import checkpoints
from medmost.features.journal.checkpoint_file import add_checkpoints, read_checkpoints, unavailable
from medmost.features.journal.checkpoints import Checkpoint, key_name
from medmost.features.journal.rfc3161 import StampUnavailable, ask_for_stamp
from medmost.features.notifications.state import Event
from medmost.store.history.journal_chain import ConfirmedHead
from medmost.store.transaction import Transaction

log = structlog.get_logger()
T = TypeVar("T")
DAY: Final = 86400.0
LOOKS_SECONDS: Final = 60.0
FILE_SECONDS: Final = 30.0
"""A mount whose machine is away may keep a call waiting for ever."""


def journal_key(config: Config) -> SigningKey:
    """Raises Fatal where the settings name no key."""
    reference = config.references.get("journal.key")
    if reference is None:
        raise Fatal(
            "MM-JOURNAL-UNSIGNED",
            "Контрольные точки журнала подписывать нечем: задайте journal.key",
            "there is no key to sign the journal's checkpoints with: set journal.key",
        )
    return signing_key(config.folder, os.environ, reference, config.journal.key)


class NewCheckpoint(NamedTuple):
    """`no_stamp`: why it has no time stamp although it should."""

    checkpoint: Checkpoint
    no_stamp: StampUnavailable | None


class Anchoring:
    """Makes checkpoints and brings them outside."""

    def __init__(self, app: App) -> None:
        self._app, self._settings = app, app.config.journal
        self._no_stamp: StampUnavailable | None = None
        self._file_thread = ThreadPoolExecutor(1, "journal-file")  # a call that hangs blocks nobody else's

    @cached_property
    def _key(self) -> SigningKey:
        return journal_key(self._app.config)

    async def keep(self, stop: asyncio.Event) -> None:
        """Does so as long as medmost runs, and tells people when it fails."""
        app, failed = self._app, False
        leader = app.engine.leaders.leader_for("journal")
        while "journal.key" in app.config.references and not stop.is_set():
            made, _ = await app.database.read(checkpoints.last_times)
            due = not 0 <= app.context.clock.now() - made < self._settings.every
            if (due or failed) and await leader.leads():
                error = await self._try(sign=due)
                failed = error is not self._no_stamp
                at = datetime.fromtimestamp(app.context.clock.now(), UTC)
                event = Event(kind="anchor-ok", at=at, system="")
                if error is not None:
                    event = Event(kind="anchor", at=at, system="", code=error.code)
                await app.notifier.event(event)
            try:
                await asyncio.wait_for(stop.wait(), LOOKS_SECONDS)
            except TimeoutError:
                continue

    async def _try(self, *, sign: bool) -> MedmostError | None:
        """Returns what went wrong. A missing time stamp counts until the next checkpoint has one."""
        try:
            if sign:
                self._no_stamp = (await self.make_checkpoint()).no_stamp
            await self.bring_outside()
        except Transient as error:
            log.warning("the journal's checkpoint is not outside", code=error.code, reason=error.en)
            return error
        return self._no_stamp

    async def make_checkpoint(
        self, look: Callable[[Transaction], None] = lambda _: None, *, always_stamp: bool = False
    ) -> NewCheckpoint:
        """Signs the journal as it is now; the first one of a day gets a time stamp, too.

        `look` sees just the journal that is signed. Raises KeyUnavailable.
        """
        app = self._app
        now, no_stamp = app.context.clock.now(), None
        made, stamped = await app.database.read(checkpoints.last_times)

        def state(tx: Transaction) -> str:
            look(tx)
            return checkpoints.state_heads(tx, app.context.cipher, now, int(app.context.keep.journal))

        statement = await app.database.read(state)
        public, signature = await asyncio.to_thread(_sign, self._key, statement.encode())
        stamp = b""
        if self._settings.stamps and (always_stamp or stamped // DAY != now // DAY):
            try:
                stamp = await asyncio.to_thread(ask_for_stamp, self._settings.stamps, statement.encode())
            except StampUnavailable as error:
                no_stamp = error
        checkpoint = Checkpoint(statement=statement, key=key_name(public), signature=signature, stamp=stamp)
        await app.database.write(lambda tx: checkpoints.add(tx, checkpoint))
        if made // DAY != now // DAY:
            at = datetime.fromtimestamp(now, UTC)
            await app.notifier.event(Event(kind="checkpoint", at=at, system="", code=checkpoint.digest()))
        return NewCheckpoint(checkpoint, no_stamp)

    async def bring_outside(self) -> None:
        """Adds to the file elsewhere what it does not have yet. Raises FileUnavailable."""
        if self._settings.file:
            known = await self._app.database.read(lambda tx: checkpoints.later(tx, 0.0))
            await self._with_file(lambda path: add_checkpoints(path, known))

    async def confirmed_heads(self) -> list[ConfirmedHead]:
        """Returns what signed checkpoints say, here and outside.

        Raises KeyUnavailable and FileUnavailable.
        """
        public = await asyncio.to_thread(self._key.public)
        known = await self._app.database.read(lambda tx: checkpoints.later(tx, 0.0))
        if self._settings.file:
            known += await self._with_file(lambda path: list(read_checkpoints(path)))
        return await asyncio.to_thread(_heads, known, public)

    async def _with_file(self, call: Callable[[Path], T]) -> T:
        path = self._app.config.folder / self._settings.file
        work = asyncio.get_running_loop().run_in_executor(self._file_thread, call, path)
        try:
            return await asyncio.wait_for(work, FILE_SECONDS)
        except TimeoutError as error:
            ru = f"{path} не отвечает {FILE_SECONDS:.0f} с"
            raise unavailable(ru, f"{path} does not answer for {FILE_SECONDS:.0f} s") from error


async def check_anchoring(app: App) -> list[CheckFinding]:
    """Makes a checkpoint now. Returns whether it gets outside, and what to do where it does not."""
    settings, key = app.config.journal, app.config.references.get("journal.key", "")
    if not key:
        return [] if app.config.environment.name == "stand" else [_finding("warning", *NO_KEY)]
    anchoring = Anchoring(app)
    try:
        new = await anchoring.make_checkpoint(always_stamp=True)
        await anchoring.bring_outside()
        if new.no_stamp is not None:
            raise new.no_stamp
    except MedmostError as error:
        todo = (f"устраните причину ({error.code})", f"mend the cause ({error.code})")
        return [_finding("problem", (error.ru, error.en), todo)]
    if not (settings.file or settings.stamps):
        return [_finding("warning", *STAYS_HERE)]
    places = ", ".join(place for place in (settings.file, settings.stamps) if place)
    said = (
        f"контрольная точка журнала вышла наружу: {places}",
        f"the journal's checkpoint is outside: {places}",
    )
    return [_finding("ok", said)]


NO_KEY: Final = (
    ("целость журнала подтверждает только эта машина", "only this machine vouches for the journal"),
    ("задайте journal.key и journal.file", "set journal.key and journal.file"),
)
STAYS_HERE: Final = (
    ("контрольные точки журнала остаются на этой машине", "the journal's checkpoints stay on this machine"),
    (
        "задайте journal.file на другой машине или службу меток времени, journal.stamps",
        "set journal.file on another machine, or a time stamp service, journal.stamps",
    ),
)


def _finding(severity: Severity, said: tuple[str, str], todo: tuple[str, str] = ("", "")) -> CheckFinding:
    return CheckFinding(
        code="MM-CHECK-JOURNAL", severity=severity, system="", kind="",
        ru=said[0], en=said[1], todo_ru=todo[0], todo_en=todo[1],
    )  # fmt: skip


def _sign(key: SigningKey, body: bytes) -> tuple[PublicKey, bytes]:
    """Raises KeyUnavailable, also for a signature that others could not check."""
    public, signature = key.public(), key.sign(body)
    if not is_signed(public, body, signature):
        ru, en = "подпись не сходится с открытым ключом", "the signature does not fit the public key"
        raise denied(ru, en)
    return public, signature


def _heads(known: list[Checkpoint], public: PublicKey) -> list[ConfirmedHead]:
    name = key_name(public)
    return [
        head
        for one in {one.statement: one for one in known}.values()
        if one.key == name and is_signed(public, one.statement.encode(), one.signature)
        for head in one.read().confirmed()
    ]
