"""Create signed, timestamped journal checkpoints and copy them to another machine.

An attacker who controls this machine can modify the journal, but not the checkpoints stored elsewhere.
"""

import asyncio
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple

import structlog

from medmost.app import App
from medmost.config import Config
from medmost.config.secrets import signing_key
from medmost.crypto.master_key import service_denied
from medmost.crypto.signing_key import PublicKey, SigningKey, is_signed
from medmost.domain.errors import Fatal, MedmostError, Transient
from medmost.features.administration.journal import checkpoints
from medmost.features.administration.journal.checkpoint_file import (
    add_checkpoints,
    read_checkpoints,
    unavailable,
)
from medmost.features.administration.journal.checkpoints import Checkpoint, key_fingerprint
from medmost.features.administration.journal.rfc3161 import StampUnavailable, request_timestamp
from medmost.features.daily_work.notifications.state import Event
from medmost.features.setup.checks.schemas import CheckFinding, Severity
from medmost.store.history.journal_chain import ConfirmedHead
from medmost.translation import EMPTY, Message
from medmost.translation import gettext as _

log = structlog.get_logger()
DAY: Final = 86400.0
CHECK_INTERVAL_SECONDS: Final = 60.0
FILE_TIMEOUT_SECONDS: Final = 30.0
"""The timeout for file operations, which can block forever if a network mount is unavailable."""


def journal_key(config: Config) -> SigningKey:
    """Return the key that signs checkpoints. Raise `Fatal` if none is configured."""
    reference = config.references.get("journal.key")
    if reference is None:
        raise Fatal(
            "MM-JOURNAL-UNSIGNED", _("no key is configured for signing journal checkpoints: set journal.key")
        )
    return signing_key(config.folder, os.environ, reference, config.journal.key)


class NewCheckpoint(NamedTuple):
    """A new checkpoint. `no_stamp` is the error if a timestamp was required but could not be obtained."""

    checkpoint: Checkpoint
    no_stamp: StampUnavailable | None


class CheckpointService:
    """A service that creates checkpoints and copies them to external storage."""

    def __init__(self, app: App) -> None:
        self._app = app
        self._settings = app.config.journal
        self._has_failed = False
        self._stamp_error: StampUnavailable | None = None
        # Use a dedicated thread, so that a blocked file operation does not affect other work.
        self._file_thread = ThreadPoolExecutor(1, "journal-file")

    @cached_property
    def _key(self) -> SigningKey:
        return journal_key(self._app.config)

    async def step(self) -> None:
        """Create a checkpoint if one is due, or repeat a failed copy. Send a notification on failure."""
        app = self._app
        last_created_at, __ = await app.database.read(checkpoints.last_times)
        due = not 0 <= app.context.clock.now() - last_created_at < self._settings.every
        if not (due or self._has_failed):
            return
        error = await self._run_cycle(sign=due)
        self._has_failed = error is not self._stamp_error
        at = datetime.fromtimestamp(app.context.clock.now(), UTC)
        event = Event(kind="anchor-ok", at=at, system="")
        if error is not None:
            event = Event(kind="anchor", at=at, system="", code=error.code)
        await app.notifier.event(event)

    async def _run_cycle(self, *, sign: bool) -> MedmostError | None:
        """Run one cycle and return its error, if any.

        A missing timestamp is reported until the next checkpoint is created without that error.
        """
        try:
            if sign:
                self._stamp_error = (await self.create_checkpoint()).no_stamp
            await self.copy_to_external_file()
        except Transient as error:
            log.warning("journal checkpoint could not be stored externally", code=error.code, reason=error.en)
            return error
        return self._stamp_error

    async def sign(self, statement: str) -> Checkpoint:
        """Return a checkpoint without a timestamp. Raise `KeyUnavailable` if the key cannot be used."""
        public_key, signature = await asyncio.to_thread(_sign, self._key, statement.encode())
        return Checkpoint(statement=statement, key=key_fingerprint(public_key), signature=signature)

    async def create_checkpoint(self, *, always_stamp: bool = False) -> NewCheckpoint:
        """Sign the current state of the journal. The first checkpoint of each day is also timestamped.

        Raises:
            KeyUnavailable: If the signing key cannot be used.
        """
        app = self._app
        now = app.context.clock.now()
        no_stamp = None
        last_created_at, last_stamped_at = await app.database.read(checkpoints.last_times)
        keep_days = int(app.context.retention.journal)
        statement = await app.database.read(
            lambda tx: checkpoints.current_statement(tx, app.context.cipher, now, keep_days)
        )
        public_key, signature = await asyncio.to_thread(_sign, self._key, statement.encode())
        stamp = b""
        if self._settings.stamps and (always_stamp or last_stamped_at // DAY != now // DAY):
            try:
                stamp = await asyncio.to_thread(request_timestamp, self._settings.stamps, statement.encode())
            except StampUnavailable as error:
                no_stamp = error
        checkpoint = Checkpoint(
            statement=statement, key=key_fingerprint(public_key), signature=signature, stamp=stamp
        )
        await app.database.write(lambda tx: checkpoints.add(tx, checkpoint))
        if last_created_at // DAY != now // DAY:
            at = datetime.fromtimestamp(now, UTC)
            await app.notifier.event(Event(kind="checkpoint", at=at, system="", code=checkpoint.digest()))
        return NewCheckpoint(checkpoint, no_stamp)

    async def copy_to_external_file(self) -> None:
        """Append any missing checkpoints to the external file. Raise `FileUnavailable` on failure."""
        if self._settings.file:
            stored = await self._app.database.read(lambda tx: checkpoints.created_after(tx, 0.0))
            await self._with_file(lambda path: add_checkpoints(path, stored))

    async def confirmed_heads(self) -> list[ConfirmedHead]:
        """Return the chain heads from all validly signed checkpoints, both local and external.

        Raises:
            KeyUnavailable: If the public key cannot be loaded.
            FileUnavailable: If the external file cannot be read.
        """
        public_key = await asyncio.to_thread(self._key.public)
        stored = await self._app.database.read(lambda tx: checkpoints.created_after(tx, 0.0))
        if self._settings.file:
            stored += await self._with_file(lambda path: list(read_checkpoints(path)))
        return await asyncio.to_thread(_verified_heads, stored, public_key)

    async def _with_file[T](self, call: Callable[[Path], T]) -> T:
        path = self._app.config.folder / self._settings.file
        future = asyncio.get_running_loop().run_in_executor(self._file_thread, call, path)
        try:
            return await asyncio.wait_for(future, FILE_TIMEOUT_SECONDS)
        except TimeoutError as error:
            raise unavailable(_(t"{path} did not respond within {FILE_TIMEOUT_SECONDS:.0f} s")) from error


async def check_anchoring(app: App) -> list[CheckFinding]:
    """Create a checkpoint and report whether it was stored externally, with a remedy if it was not."""
    settings = app.config.journal
    key = app.config.references.get("journal.key", "")
    if not key:
        return [] if app.config.environment.name == "stand" else [_finding("warning", *NO_KEY_WARNING)]
    anchoring = CheckpointService(app)
    try:
        new = await anchoring.create_checkpoint(always_stamp=True)
        await anchoring.copy_to_external_file()
        if new.no_stamp is not None:
            raise new.no_stamp
    except MedmostError as error:
        todo = _(t"fix the cause ({error.code})")
        return [_finding("problem", Message.of(error), todo)]
    if not (settings.file or settings.stamps):
        return [_finding("warning", *LOCAL_ONLY_WARNING)]
    destinations = ", ".join(destination for destination in (settings.file, settings.stamps) if destination)
    return [_finding("ok", _(t"the journal checkpoint was sent to: {destinations}"))]


NO_KEY_WARNING: Final = (
    _("the journal's integrity can only be verified on this machine"),
    _("set journal.key and journal.file"),
)
LOCAL_ONLY_WARNING: Final = (
    _("the journal's checkpoints stay on this machine"),
    _("set journal.file to a file on another machine, or journal.stamps to a timestamp service"),
)


def _finding(severity: Severity, message: Message, todo: Message = EMPTY) -> CheckFinding:
    return CheckFinding.create(
        code="MM-CHECK-JOURNAL",
        severity=severity,
        system="",
        kind="",
        message=message,
        todo=todo,
    )


def _sign(key: SigningKey, body: bytes) -> tuple[PublicKey, bytes]:
    """Sign `body`. Raise `KeyUnavailable` if signing fails or the public key does not verify the result."""
    public_key = key.public()
    signature = key.sign(body)
    if not is_signed(public_key, body, signature):
        raise service_denied(_("the signature does not match the public key"))
    return public_key, signature


def _verified_heads(stored: list[Checkpoint], public_key: PublicKey) -> list[ConfirmedHead]:
    name = key_fingerprint(public_key)
    return [
        head
        for checkpoint in {checkpoint.statement: checkpoint for checkpoint in stored}.values()
        if checkpoint.key == name
        and is_signed(public_key, checkpoint.statement.encode(), checkpoint.signature)
        for head in checkpoint.read().confirmed()
    ]
