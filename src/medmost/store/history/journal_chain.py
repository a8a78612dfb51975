"""Follows the chains of a journal entry by entry and says in plain words what does not fit.

The same check serves the state itself and a file that an outsider got.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import NamedTuple

START = bytes(32)
"""Stands for the hash before a writer's first entry."""


class Fault(NamedTuple):
    """What is wrong with a journal."""

    ru: str
    en: str


class ConfirmedHead(NamedTuple):
    """What a checkpoint says of a chain: at that time entry `seq` of the writer was its last."""

    at: float
    writer: str
    seq: int
    hash: bytes


def chain(previous: bytes, text: bytes) -> bytes:
    """Returns the hash of an entry that follows on the one with the hash `previous`."""
    return hashlib.sha256(previous + text).digest()


def day_and_hour(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M UTC")


class _Chain:
    """One writer's chain: the last entry that was looked at, and what checkpoints say of it."""

    def __init__(self, seq: int, digest: bytes) -> None:
        self.first, self.seq, self.hash = seq, seq, digest
        self.heads: dict[int, ConfirmedHead] = {}
        self.confirmed = seq
        self.made_anew = False


class ChainCheck:
    """Takes the entries of each writer in their order; `finish` returns all faults.

    `beginnings`: the last entry of each writer that was deleted when its time was over.
    """

    def __init__(self, beginnings: Mapping[str, tuple[int, bytes]], heads: Iterable[ConfirmedHead]) -> None:
        self.faults: list[Fault] = []
        self.entries = 0
        self._chains = {writer: _Chain(seq, digest) for writer, (seq, digest) in beginnings.items()}
        for head in heads:
            one = self._chain(head.writer)
            if head.seq == one.first and head.hash != one.hash:
                self._say_other(one, head)
            elif head.seq > one.first:
                known = one.heads.setdefault(head.seq, head)
                if known.hash != head.hash:
                    self._say_other(one, head)

    def _chain(self, writer: str) -> _Chain:
        found = self._chains.get(writer)
        if found is None:
            found = self._chains[writer] = _Chain(0, START)
        return found

    def take(self, writer: str, seq: int, text: bytes, digest: bytes) -> None:
        one = self._chain(writer)
        self.entries += 1
        wanted = one.seq + 1
        if seq < wanted:
            self._say(
                f"{writer}: лишняя запись {seq}, такой номер уже был",
                f"{writer}: entry {seq} was added, its number was there already",
            )
            return
        if seq > wanted:
            self._say_removed(writer, wanted, seq - 1)
        elif chain(one.hash, text) != digest:
            self._say(
                f"{writer}: запись {seq} изменена, она не продолжает предыдущую",
                f"{writer}: entry {seq} was changed, it does not follow on the one before",
            )
        one.seq, one.hash = seq, digest
        head = one.heads.pop(seq, None)
        if head is not None:
            if head.hash != digest and not one.made_anew:
                self._say_other(one, head)
            one.confirmed = seq

    def finish(self, *, all_confirmed: bool = False) -> list[Fault]:
        """Says which ends are missing, too.

        `all_confirmed`: the last checkpoint was made of just these entries, so that more of them were added.
        """
        for writer, one in self._chains.items():
            later = [head for seq, head in one.heads.items() if seq > one.seq]
            if later:
                last = max(later, key=lambda head: head.seq)
                when = day_and_hour(min(head.at for head in later))
                self._say(
                    f"{writer}: конец отрезан, нет записей {one.seq + 1}–{last.seq}: "
                    f"они были в контрольной точке {when}",
                    f"{writer}: the end was cut off, entries {one.seq + 1}–{last.seq} are missing: "
                    f"the checkpoint of {when} had them",
                )
            elif all_confirmed and one.seq > one.confirmed:
                which = f"{one.confirmed + 1}–{one.seq}"
                self._say(
                    f"{writer}: записи {which} добавлены, в последней контрольной точке их нет",
                    f"{writer}: entries {which} were added, the last checkpoint does not have them",
                )
        return self.faults

    def _say(self, ru: str, en: str) -> None:
        self.faults.append(Fault(ru, en))

    def _say_removed(self, writer: str, first: int, last: int) -> None:
        if first == last:
            self._say(f"{writer}: запись {first} удалена", f"{writer}: entry {first} was removed")
            return
        self._say(
            f"{writer}: записи {first}–{last} удалены", f"{writer}: entries {first}–{last} were removed"
        )

    def _say_other(self, one: _Chain, head: ConfirmedHead) -> None:
        """Whoever can make all hashes anew leaves no trace but this one: say it once for a chain."""
        if one.made_anew:
            return
        one.made_anew = True
        when, first = day_and_hour(head.at), min(one.confirmed + 1, head.seq)
        self._say(
            f"{head.writer}: записи {first}–{head.seq} не те, что были в контрольной точке {when}: "
            "их изменили, удалили или добавили и пересчитали отпечатки",
            f"{head.writer}: entries {first}–{head.seq} are not those that the checkpoint of {when} had: "
            "some were changed, removed or added and the hashes made anew",
        )
