"""Export the journal for third parties, and verify an export with only the public key.

Each line is either an entry, ``HASH {JSON}``, or a checkpoint, ``checkpoint {JSON}``. An entry's hash is the
SHA-256 of its writer's previous hash followed by the exact JSON text. For the first entry, the previous hash
is 32 zero bytes.

An archive has the same format, but contains one month. It can be verified by itself, or together with the
adjacent months, an export and external checkpoints, also after the database has deleted its entries.
"""

import os
from collections import Counter
from collections.abc import Container, Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import orjson

from medmost.crypto.signing_key import PublicKey, is_signed
from medmost.features.administration.journal.checkpoints import (
    CHECKPOINT_PREFIX,
    Checkpoint,
    Entry,
    Statement,
    key_fingerprint,
    read_line,
)
from medmost.features.administration.journal.rfc3161 import stamped_at, verify_timestamp
from medmost.files.access import inherit_owner
from medmost.store.history import journal
from medmost.store.history.journal_chain import ChainCheck, ChainPage, ChainRange, format_utc_time
from medmost.translation import Message
from medmost.translation import gettext as _

DAY: Final = 86400.0
HASH_DIGITS: Final = 64
MAX_TIMESTAMP_DELAY_SECONDS: Final = 3600.0
"""The maximum delay in seconds between a checkpoint and its timestamp."""
_NO_CHECKPOINT: Final = _("no valid checkpoint was found")


class VerificationResult(msgspec.Struct, kw_only=True):
    """The result of verifying exported files.

    Attributes:
        until: The time of the last checkpoint.
        deleted: The number of entries deleted after their retention period.
        stamps: The number of valid timestamps.
        stamped_since: The time of the earliest valid timestamp.
        broken: The integrity errors, in English. `broken_ru` contains them in Russian.
    """

    entries: int
    until: float | None
    deleted: int
    keep_days: int | None
    stamps: int
    unchecked_stamps: int
    stamped_since: float | None
    broken: list[str]
    broken_ru: list[str]


class JournalFile:
    """An export file. It is written under a temporary name and renamed when it is complete.

    Call `start`, then `add_page` with the pages of each range in order, then `finish`.

    Attributes:
        statement: The description of the file's entries. It changes if retention deletes unread entries.
    """

    def __init__(self, path: Path, statement: Statement) -> None:
        self.path = path
        self.statement = statement
        self._temp_path = path.with_name(path.name + ".new")
        self._counts = Counter[str]()
        self._offsets: dict[str, int] = {}  # the position of each writer's first line
        self._last_seqs = {writer: seq for writer, (seq, __) in statement.deleted.items()}

    @property
    def entries(self) -> int:
        return self._counts.total()

    def start(self) -> list[ChainRange]:
        """Create the empty file, and return the ranges that belong in it."""
        os.close(os.open(self._temp_path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600))
        ranges = []
        for writer, (last, __) in self.statement.heads.items():
            # A full export includes forged entries before the start of a chain, so that they are detected.
            after = self._last_seqs.get(writer, 0) if self.statement.month else -journal.MAX_SEQ
            ranges.append(ChainRange(writer, after, last))
        return ranges

    def add_page(self, page: ChainPage) -> None:
        writer = page.writer
        start = min((page.start[0], page.start[1].hex()), self.statement.heads[writer])
        with self._temp_path.open("ab") as file:
            offset = self._offsets.setdefault(writer, file.tell())
            if start[0] > self._last_seqs.get(writer, 0):
                # Retention has deleted unread entries. A chain must have no gap, so it now starts after them.
                file.truncate(offset)
                self._counts[writer] = 0
                deleted = self.statement.deleted | {writer: start}
                self.statement = msgspec.structs.replace(self.statement, deleted=deleted)
            for seq, entry, digest in page.entries:
                file.write(b"%s %s\n" % (digest.hex().encode(), entry.encode()))
                self._last_seqs[writer] = max(seq, start[0])
        self._counts[writer] += len(page.entries)

    def finish(self, checkpoints: Iterable[Checkpoint]) -> None:
        """Append the checkpoints and rename the file. The last one must cover exactly these entries."""
        with self._temp_path.open("ab") as file:
            file.writelines(checkpoint.line() for checkpoint in checkpoints)
        inherit_owner(self._temp_path)
        self._temp_path.replace(self.path)


class _VerifiedCheckpoint(NamedTuple):
    checkpoint: Checkpoint
    statement: Statement
    exported: bool
    """Whether the checkpoint comes from a file that also contains entries, other than an archive."""


def verify_files(
    paths: Sequence[Path],
    keys: Sequence[PublicKey],
    authority: Path | None = None,
    digests: Iterable[str] = (),
) -> VerificationResult:
    """Verify an exported journal, together with any checkpoint files that were stored externally.

    Args:
        authority: The certificate file for verifying timestamps.
        digests: Checkpoint digests from notifications. Each one must match a checkpoint in the files.
    """
    faults: list[Message] = []
    archives = {path: month for path in paths if (month := _archived_month(path))}
    signed = _signed_checkpoints(paths, keys, faults, archives)
    archived = _verify_archives(archives, [item.statement for item in signed], faults) if archives else 0
    regular = [item for item in signed if not item.statement.month]
    exported = [item for item in regular if item.exported] or ([] if archives else regular)
    last = exported[-1].statement if exported else None
    if last is None and not archives:
        faults.append(_NO_CHECKPOINT)
    deleted = {} if last is None else last.deleted
    heads = [head for item in signed for head in item.statement.confirmed()] if exported else []
    check = ChainCheck(_as_chain_starts(deleted), heads)
    for path in paths:
        if path not in archives:
            _verify_entries(path, check, faults)
    faults += check.finish(all_confirmed=last is not None or bool(archives))
    faults += _find_early_deletions([item.statement for item in regular])
    known_digests = {item.checkpoint.digest() for item in signed}
    for digest in digests:
        if digest.strip() not in known_digests:
            faults.append(_(t"the checkpoint {digest} is missing"))
    stamp_times, unchecked = _check_stamps(signed, authority, faults)
    return VerificationResult(
        entries=check.entries + archived,
        until=None if last is None else last.at,
        deleted=sum(seq for seq, __ in deleted.values()),
        keep_days=None if last is None else last.keep_days,
        stamps=len(stamp_times),
        unchecked_stamps=unchecked,
        stamped_since=min(stamp_times, default=None),
        broken=[fault.en for fault in faults],
        broken_ru=[fault.ru for fault in faults],
    )


def _as_chain_starts(entries: dict[str, Entry]) -> dict[str, tuple[int, bytes]]:
    return {writer: (seq, bytes.fromhex(digest)) for writer, (seq, digest) in entries.items()}


def _archived_month(path: Path) -> str:
    """Return the month that a file claims to contain, or an empty string if it is not an archive."""
    month = ""
    for __, line in _lines(path):
        if line.startswith(CHECKPOINT_PREFIX):
            with suppress(ValueError):  # reported by `_signed_checkpoints`
                month = read_line(line).read().month or month
    return month


def _verify_archives(archives: dict[Path, str], signed: Sequence[Statement], faults: list[Message]) -> int:
    """Verify archives as one continuous part of the journal, and return the number of their entries."""
    months = sorted((statement for statement in signed if statement.month), key=lambda item: item.month)
    if {statement.month for statement in months} != set(archives.values()):
        faults.append(_NO_CHECKPOINT)
        return 0
    ends = months[-1].heads
    confirmed = (head for statement in signed for head in statement.confirmed())
    check = ChainCheck(
        _as_chain_starts(months[0].deleted),
        (head for head in confirmed if head.seq <= ends.get(head.writer, (0, ""))[0]),
    )
    for path in sorted(archives, key=archives.__getitem__):
        _verify_entries(path, check, faults)
    faults += check.finish(all_confirmed=True)
    return check.entries


def _lines(path: Path) -> Iterator[tuple[int, bytes]]:
    with path.open("rb") as file:
        yield from enumerate(file, 1)


def _signed_checkpoints(
    paths: Sequence[Path], keys: Sequence[PublicKey], faults: list[Message], archives: Container[Path]
) -> list[_VerifiedCheckpoint]:
    """Return the checkpoints that are signed by one of `keys`, oldest first. Add errors to `faults`."""
    verified: dict[tuple[str, bytes], _VerifiedCheckpoint] = {}
    times_by_unknown_key: dict[str, list[float]] = {}
    by_name = {key_fingerprint(key): key for key in keys}
    for path in paths:
        exported = any(not line.startswith(CHECKPOINT_PREFIX) for __, line in _lines(path))
        for line_number, line in _lines(path):
            if not line.startswith(CHECKPOINT_PREFIX):
                continue
            try:
                checkpoint = read_line(line)
                statement = checkpoint.read()
            except ValueError:
                if exported:  # an append-only file can legitimately contain a truncated line
                    faults.append(_invalid_line(path, line_number))
                continue
            key = by_name.get(checkpoint.key)
            if key is None:
                times_by_unknown_key.setdefault(checkpoint.key, []).append(statement.at)
            elif not is_signed(key, checkpoint.statement.encode(), checkpoint.signature):
                when = format_utc_time(statement.at)
                faults.append(_(t"the checkpoint of {when} was changed"))
            else:
                identity = (checkpoint.statement, checkpoint.stamp)
                in_export = exported and path not in archives
                if in_export or identity not in verified:
                    verified[identity] = _VerifiedCheckpoint(checkpoint, statement, in_export)
    for name, times in times_by_unknown_key.items():
        first = format_utc_time(min(times))
        last = format_utc_time(max(times))
        faults.append(
            _(t"the checkpoints from {first} to {last} ({len(times)}) are signed by another key, {name}")
        )
    return sorted(verified.values(), key=lambda item: item.statement.at)


def _verify_entries(path: Path, check: ChainCheck, faults: list[Message]) -> None:
    for line_number, line in _lines(path):
        if line.startswith(CHECKPOINT_PREFIX):
            continue
        text = line[HASH_DIGITS + 1 :].rstrip(b"\n")
        try:
            digest = bytes.fromhex(line[:HASH_DIGITS].decode())
            entry = orjson.loads(text)
            writer = entry["writer"]
            seq = entry["seq"]
            if not (isinstance(writer, str) and isinstance(seq, int)):
                raise TypeError
        except ValueError, TypeError, KeyError:
            faults.append(_invalid_line(path, line_number))
            continue
        check.add_entry(writer, seq, text, digest)


def _find_early_deletions(statements: Sequence[Statement]) -> Iterator[Message]:
    """Yield an error for each chain whose oldest entries were deleted before their retention period ended.

    An entry that a checkpoint does not cover must have been written after that checkpoint.
    """
    for writer in statements[-1].deleted if statements else ():
        first_covering = 0  # the index of the first checkpoint that covers the last deleted entry
        for statement in statements:
            deleted = statement.deleted.get(writer, (0, ""))[0]
            while (
                first_covering < len(statements)
                and statements[first_covering].heads.get(writer, (0, ""))[0] < deleted
            ):
                first_covering += 1
            if (
                first_covering
                and statements[first_covering - 1].at > statement.at - (statement.keep_days - 1) * DAY
            ):
                when = format_utc_time(statements[first_covering - 1].at)
                yield (
                    _(
                        t"{writer}: entries up to {deleted} were deleted before the retention period ended; "
                        t"some were written after {when}"
                    )
                )
                break


def _check_stamps(
    signed: Sequence[_VerifiedCheckpoint], authority: Path | None, faults: list[Message]
) -> tuple[list[float], int]:
    """Return the times of all valid timestamps, and the number that could not be verified."""
    times: list[float] = []
    unchecked = 0
    for checkpoint, statement, __ in signed:
        if not checkpoint.stamp:
            continue
        if authority is None:
            unchecked += 1
            continue
        when = format_utc_time(statement.at)
        try:
            at = stamped_at(checkpoint.stamp)
            valid = verify_timestamp(checkpoint.stamp, checkpoint.statement.encode(), authority)
        except ValueError:
            at = 0.0
            valid = False
        if not valid:
            faults.append(_(t"the checkpoint of {when} has an invalid timestamp"))
        elif at > statement.at + MAX_TIMESTAMP_DELAY_SECONDS:
            faults.append(_(t"the checkpoint of {when} is backdated: its timestamp is {format_utc_time(at)}"))
        else:
            times.append(at)
    return times, unchecked


def _invalid_line(path: Path, line_number: int) -> Message:
    return _(t"{path.name}: line {line_number} is not a journal entry")
