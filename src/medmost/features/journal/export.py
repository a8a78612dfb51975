"""The whole journal as a file for outsiders, and its check with nothing but the public key.

A line is an entry, ``HASH {JSON}``, or a checkpoint, ``checkpoint {JSON}``. An entry's hash is the SHA-256 of
the previous hash of its writer and of the JSON as it stands there; before the first one stand 32 zero bytes.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import orjson

from medmost.crypto.signing_key import PublicKey, is_signed
from medmost.features.journal.checkpoints import MARK, Checkpoint, Statement, key_name, read_line
from medmost.features.journal.rfc3161 import is_stamped, stamped_at
from medmost.files.access import hand_over
from medmost.store.history import journal
from medmost.store.history.journal_chain import ChainCheck, Fault, day_and_hour
from medmost.store.transaction import Transaction

DAY: Final = 86400.0
HASH_DIGITS: Final = 64
LATE: Final = 3600.0
"""Seconds after its checkpoint within which a time stamp is made."""


class Proof(msgspec.Struct, kw_only=True):
    """What a check of files has come to.

    `until`: when the last checkpoint was made. `deleted`: entries that are gone because their time was over.
    `stamps`: how many time stamps are right, `stamped_since`: the time of the first. `broken`: the faults.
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
    """A file that gets the whole journal; it has its name only once it is whole."""

    def __init__(self, path: Path) -> None:
        self.path, self.entries = path, 0
        self._fresh = path.with_name(path.name + ".new")

    def write_entries(self, tx: Transaction) -> None:
        descriptor = os.open(self._fresh, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            for _, _, entry, digest in journal.entries(tx):
                file.write(b"%s %s\n" % (digest.hex().encode(), entry.encode()))
                self.entries += 1

    def finish(self, checkpoints: Iterable[Checkpoint]) -> None:
        """The last checkpoint has to be of just these entries."""
        with self._fresh.open("ab") as file:
            file.writelines(one.line() for one in checkpoints)
        hand_over(self._fresh)
        self._fresh.replace(self.path)


class _Signed(NamedTuple):
    checkpoint: Checkpoint
    statement: Statement
    exported: bool
    """Whether it lies in a file with entries."""


def verify_files(
    paths: Sequence[Path],
    keys: Sequence[PublicKey],
    authority: Path | None = None,
    digests: Iterable[str] = (),
) -> Proof:
    """Checks an exported journal, together with files of checkpoints that were kept elsewhere.

    `authority`: a file with the certificate behind the time stamps. `digests`: those of checkpoints, out of
    notices; each has to be there.
    """
    faults: list[Fault] = []
    signed = _signed_checkpoints(paths, keys, faults)
    own = [one for one in signed if one.exported] or signed
    last = own[-1].statement if own else None
    if last is None:
        ru, en = "нет ни одной верной контрольной точки", "there is no checkpoint that is right"
        faults.append(Fault(ru, en))
    deleted = {} if last is None else last.deleted
    beginnings = {writer: (seq, bytes.fromhex(digest)) for writer, (seq, digest) in deleted.items()}
    check = ChainCheck(beginnings, (head for one in signed for head in one.statement.confirmed()))
    for path in paths:
        _take_entries(path, check, faults)
    faults += check.finish(all_confirmed=last is not None)
    faults += _deleted_early([one.statement for one in signed])
    known = {one.checkpoint.digest() for one in signed}
    for digest in digests:
        if digest.strip() not in known:
            ru, en = f"нет контрольной точки {digest}", f"the checkpoint {digest} is missing"
            faults.append(Fault(ru, en))
    stamped, unchecked = _check_stamps(signed, authority, faults)
    return Proof(
        entries=check.entries,
        until=None if last is None else last.at,
        deleted=sum(seq for seq, _ in deleted.values()),
        keep_days=None if last is None else last.keep_days,
        stamps=len(stamped),
        unchecked_stamps=unchecked,
        stamped_since=min(stamped, default=None),
        broken=[one.en for one in faults],
        broken_ru=[one.ru for one in faults],
    )


def _lines(path: Path) -> Iterator[tuple[int, bytes]]:
    with path.open("rb") as file:
        yield from enumerate(file, 1)


def _signed_checkpoints(
    paths: Sequence[Path], keys: Sequence[PublicKey], faults: list[Fault]
) -> list[_Signed]:
    """Returns the checkpoints that one of the keys has signed, the oldest first."""
    found: dict[tuple[str, bytes], _Signed] = {}
    others: dict[str, list[float]] = {}
    by_name = {key_name(key): key for key in keys}
    for path in paths:
        exported = any(not line.startswith(MARK) for _, line in _lines(path))
        for number, line in _lines(path):
            if not line.startswith(MARK):
                continue
            try:
                checkpoint = read_line(line)
                statement = checkpoint.read()
            except ValueError:
                if exported:  # a file that is only ever added to keeps a line that was cut off
                    faults.append(_unreadable(path, number))
                continue
            key = by_name.get(checkpoint.key)
            if key is None:
                others.setdefault(checkpoint.key, []).append(statement.at)
            elif not is_signed(key, checkpoint.statement.encode(), checkpoint.signature):
                when = day_and_hour(statement.at)
                ru, en = f"контрольная точка {when} изменена", f"the checkpoint of {when} was changed"
                faults.append(Fault(ru, en))
            else:
                place = (checkpoint.statement, checkpoint.stamp)
                if exported or place not in found:
                    found[place] = _Signed(checkpoint, statement, exported)
    for name, times in others.items():
        first, last = day_and_hour(min(times)), day_and_hour(max(times))
        faults.append(
            Fault(
                f"контрольные точки с {first} по {last} ({len(times)}) подписаны другим ключом, {name}",
                f"the checkpoints from {first} to {last} ({len(times)}) are signed by another key, {name}",
            )
        )
    return sorted(found.values(), key=lambda one: one.statement.at)


def _take_entries(path: Path, check: ChainCheck, faults: list[Fault]) -> None:
    for number, line in _lines(path):
        if line.startswith(MARK):
            continue
        text = line[HASH_DIGITS + 1 :].rstrip(b"\n")
        try:
            digest, entry = bytes.fromhex(line[:HASH_DIGITS].decode()), orjson.loads(text)
            writer, seq = entry["writer"], entry["seq"]
            if not (isinstance(writer, str) and isinstance(seq, int)):
                raise TypeError
        except (ValueError, TypeError, KeyError):
            faults.append(_unreadable(path, number))
            continue
        check.take(writer, seq, text, digest)


def _deleted_early(statements: Sequence[Statement]) -> Iterator[Fault]:
    """Yields chains whose beginning was deleted though its time was not over.

    What a checkpoint did not have yet was written after it.
    """
    for writer in statements[-1].deleted if statements else ():
        later = 0  # the first checkpoint that had the last deleted entry
        for one in statements:
            deleted = one.deleted.get(writer, (0, ""))[0]
            while later < len(statements) and statements[later].heads.get(writer, (0, ""))[0] < deleted:
                later += 1
            if later and statements[later - 1].at > one.at - (one.keep_days - 1) * DAY:
                when = day_and_hour(statements[later - 1].at)
                yield Fault(
                    f"{writer}: записи до {deleted} удалены раньше срока, часть из них сделана после {when}",
                    f"{writer}: entries up to {deleted} were deleted before their time, "
                    f"some were written after {when}",
                )
                break


def _check_stamps(
    signed: Sequence[_Signed], authority: Path | None, faults: list[Fault]
) -> tuple[list[float], int]:
    """Returns the times of all right time stamps, and how many could not be checked."""
    times: list[float] = []
    unchecked = 0
    for checkpoint, statement, _ in signed:
        if not checkpoint.stamp:
            continue
        if authority is None:
            unchecked += 1
            continue
        when = day_and_hour(statement.at)
        try:
            at = stamped_at(checkpoint.stamp)
            right = is_stamped(checkpoint.stamp, checkpoint.statement.encode(), authority)
        except ValueError:
            at, right = 0.0, False
        if not right:
            ru, en = (
                f"метка времени у точки {when} неверна",
                f"the time stamp of the checkpoint of {when} is wrong",
            )
            faults.append(Fault(ru, en))
        elif at > statement.at + LATE:
            faults.append(
                Fault(
                    f"контрольная точка {when} сделана позже, чем в ней сказано: её метка времени — "
                    f"{day_and_hour(at)}",
                    f"the checkpoint of {when} was made later than it says: its time stamp is of "
                    f"{day_and_hour(at)}",
                )
            )
        else:
            times.append(at)
    return times, unchecked


def _unreadable(path: Path, number: int) -> Fault:
    return Fault(
        f"{path.name}: строка {number} — не запись журнала", f"{path.name}: line {number} is no journal entry"
    )
