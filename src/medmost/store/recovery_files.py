"""Files outside the state database that outlive a rollback of it.

Each writer has a file with its last committed position, and all writers append confirmed withdrawals,
erasures, disputes and reviews to one log. The files contain no patient data. They are a second line of
defense, so a directory that is not writable causes a warning and does not stop the process.
"""

import os
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from medmost.domain.patients.pair_part import ErasedCopy
from medmost.files.access import inherit_owner
from medmost.files.identity import file_id
from medmost.store import rollback, settings
from medmost.store.rollback import CommitPosition
from medmost.store.transaction import Transaction

POSITION_BYTES: Final = 160
"""Positions are padded to this length, so that one write replaces the whole file."""


class CommitStamp(NamedTuple):
    """A writer's last commit of any kind (see `store.switchover`). `at` is a strictly increasing time."""

    site: str
    writer: str
    at: float


class WithdrawalEntry(msgspec.Struct, frozen=True, tag="withdrawal"):
    """A revoked link. Link IDs can be reused after a rollback, so the first three fields identify it.

    `consent_marks` (see `store.records.consents.ended_consents`) apply even if the rollback loses the link
    itself.
    """

    link: int
    consent_hash: str
    created_at: float
    at: float = 0.0
    consent_marks: tuple[str, ...] = ()


class ErasureEntry(msgspec.Struct, frozen=True, tag="erasure"):
    """An erased patient. `marks` are the values of `Cipher.erasure_marker` for that patient."""

    id: str
    at: float
    actor: str
    marks: list[str]
    consent_marks: tuple[str, ...] = ()
    wrong_copies: tuple[ErasedCopy, ...] = ()


class DisputeEntry(msgspec.Struct, frozen=True, tag="dispute"):
    """A "This is not my record" report or, if `blocks` is false, its rejection.

    `refs` contains the record's IDs by side, because its pair can get a new ID after a rollback.
    """

    kind: str
    refs: dict[str, str]
    created_at: float
    blocks: bool


class ReviewEntry(msgspec.Struct, frozen=True, tag="review"):
    """A reviewer's decision. `version` is a keyed hash of the content that was shown."""

    pair: int
    version: str
    is_released: bool
    by: str
    at: float


Entry = WithdrawalEntry | ErasureEntry | DisputeEntry | ReviewEntry
_decode_entry = msgspec.json.Decoder(Entry).decode


class RecoveryFiles:
    """The files whose names start with `prefix`, such as `state.db.position-main`."""

    def __init__(self, prefix: Path) -> None:
        self._prefix = prefix
        self._log = self._path("withdrawals")
        self._saved: CommitPosition | None = None
        self._warned = False

    def positions(self) -> list[CommitPosition]:
        """Return the stored position of every writer. Unreadable files are ignored."""
        return self._read_all("position-", CommitPosition)

    @cached_property
    def site(self) -> str:
        """The ID of this directory. A copy or a restored backup has old stamps, so it has another ID."""
        path = self._path("site")
        if not path.exists():
            self._write(path, b"", durable=False)
        try:
            return file_id(path)
        except OSError:
            return "unwritable"

    def stamps(self) -> list[CommitStamp]:
        return self._read_all("commit-", CommitStamp)

    def save_stamp(self, stamp: CommitStamp) -> None:
        line = msgspec.json.encode(stamp).ljust(POSITION_BYTES)
        self._write(self._path(f"commit-{stamp.writer}"), line, durable=False)

    def _read_all[T](self, prefix: str, type_: type[T]) -> list[T]:
        start = self._path(prefix).name
        found = []
        with suppress(OSError):
            for path in sorted(self._prefix.parent.iterdir()):
                if path.name.startswith(start):
                    with suppress(OSError, msgspec.DecodeError):
                        found.append(msgspec.json.decode(path.read_bytes(), type=type_))
        return found

    def save_position(self, position: CommitPosition | None) -> None:
        """Store a position after its commit. No fsync is needed, because an older position is harmless."""
        if position is not None and position != self._saved:
            self._saved = position
            line = msgspec.json.encode(position).ljust(POSITION_BYTES)
            self._write(self._path(f"position-{position.writer}"), line, durable=False)

    def entries(self) -> list[Entry]:
        """Return the logged entries, oldest first. A line that was cut off by a crash is ignored."""
        found = []
        with suppress(OSError):
            for line in self._log.read_bytes().splitlines():
                with suppress(msgspec.DecodeError):
                    found.append(_decode_entry(line))
        return found

    def append(self, entry: Entry) -> None:
        """Write an entry to the log and flush it to disk."""
        self._write(self._log, b"\n" + msgspec.json.encode(entry), durable=True)

    def _path(self, suffix: str) -> Path:
        return self._prefix.with_name(f"{self._prefix.name}.{suffix}")

    def _write(self, path: Path, data: bytes, *, durable: bool) -> None:
        flags = os.O_WRONLY | (os.O_APPEND if durable else 0)
        try:
            try:
                handle = os.open(path, flags)
            except FileNotFoundError:
                handle = os.open(path, flags | os.O_CREAT, 0o600)
                inherit_owner(path)
            try:
                os.write(handle, data)
                if durable:
                    os.fsync(handle)
            finally:
                os.close(handle)
        except OSError as error:
            if durable or not self._warned:
                import structlog  # slow to import

                structlog.get_logger().warning(
                    "cannot write a recovery file", file=path.name, reason=error.strerror
                )
            self._warned = True


def find_evidence(tx: Transaction, files: RecoveryFiles, server: str = "") -> str | None:
    """Return the reason to believe that the database went back in time, or None if there is none."""
    if settings.setting(tx, rollback.SERVER) not in (None, "", server) and server:
        return "server:changed"
    if any(rollback.is_behind(tx, position) for position in files.positions()):
        return "journal:behind"
    return settings.setting(tx, rollback.PENDING)
