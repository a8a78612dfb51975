"""Verification of the journal's hash chains, with a readable description of each fault.

The same check is used for the state database and for a journal exported to a third party.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import NamedTuple

START = bytes(32)
"""The hash that precedes a writer's first entry."""


class Fault(NamedTuple):
    """A verification failure, described in Russian and English."""

    ru: str
    en: str


class ConfirmedHead(NamedTuple):
    """A chain head from a checkpoint: at time `at`, entry `seq` was the writer's last entry."""

    at: float
    writer: str
    seq: int
    hash: bytes


def chain(previous: bytes, text: bytes) -> bytes:
    """Return the hash of an entry that follows the entry with the hash `previous`."""
    return hashlib.sha256(previous + text).digest()


def format_utc_time(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M UTC")


class _Chain:
    """The state of one writer's chain: the last entry checked, and the heads that checkpoints confirm."""

    def __init__(self, seq: int, digest: bytes) -> None:
        self.first, self.seq, self.hash = seq, seq, digest
        self.heads: dict[int, ConfirmedHead] = {}
        self.confirmed = seq
        self.rewritten = False


class ChainCheck:
    """An incremental verifier for the journal.

    Pass each writer's entries to `take` in order, then call `finish` to get all faults. `beginnings` contains
    each writer's last entry that was deleted after its retention period.
    """

    def __init__(self, beginnings: Mapping[str, tuple[int, bytes]], heads: Iterable[ConfirmedHead]) -> None:
        self.faults: list[Fault] = []
        self.entries = 0
        self._chains = {writer: _Chain(seq, digest) for writer, (seq, digest) in beginnings.items()}
        for head in heads:
            state = self._chain(head.writer)
            if head.seq == state.first and head.hash != state.hash:
                self._report_rewritten(state, head)
            elif head.seq > state.first:
                existing = state.heads.setdefault(head.seq, head)
                if existing.hash != head.hash:
                    self._report_rewritten(state, head)

    def _chain(self, writer: str) -> _Chain:
        state = self._chains.get(writer)
        if state is None:
            state = self._chains[writer] = _Chain(0, START)
        return state

    def take(self, writer: str, seq: int, text: bytes, digest: bytes) -> None:
        state = self._chain(writer)
        self.entries += 1
        expected = state.seq + 1
        if seq < expected:
            self._report(
                f"{writer}: лишняя запись {seq}, такой номер уже был",
                f"{writer}: entry {seq} was added, its sequence number already exists",
            )
            return
        if seq > expected:
            self._report_removed(writer, expected, seq - 1)
        elif chain(state.hash, text) != digest:
            self._report(
                f"{writer}: запись {seq} изменена, она не продолжает предыдущую",
                f"{writer}: entry {seq} was changed, its hash does not match the chain",
            )
        state.seq, state.hash = seq, digest
        head = state.heads.pop(seq, None)
        if head is not None:
            if head.hash != digest and not state.rewritten:
                self._report_rewritten(state, head)
            state.confirmed = seq

    def finish(self, *, all_confirmed: bool = False) -> list[Fault]:
        """Check for truncated chains, and return all faults.

        Set `all_confirmed` if the last checkpoint should cover every entry. Any entries after it are then
        reported as added.
        """
        for writer, state in self._chains.items():
            later = [head for seq, head in state.heads.items() if seq > state.seq]
            if later:
                last = max(later, key=lambda head: head.seq)
                when = format_utc_time(min(head.at for head in later))
                self._report(
                    f"{writer}: конец отрезан, нет записей {state.seq + 1}–{last.seq}: "
                    f"они были в контрольной точке {when}",
                    f"{writer}: the end was cut off, entries {state.seq + 1}–{last.seq} are missing: "
                    f"the checkpoint of {when} had them",
                )
            elif all_confirmed and state.seq > state.confirmed:
                span = f"{state.confirmed + 1}–{state.seq}"
                self._report(
                    f"{writer}: записи {span} добавлены, в последней контрольной точке их нет",
                    f"{writer}: entries {span} were added, the last checkpoint does not have them",
                )
        return self.faults

    def _report(self, ru: str, en: str) -> None:
        self.faults.append(Fault(ru, en))

    def _report_removed(self, writer: str, first: int, last: int) -> None:
        if first == last:
            self._report(f"{writer}: запись {first} удалена", f"{writer}: entry {first} was removed")
            return
        self._report(
            f"{writer}: записи {first}–{last} удалены", f"{writer}: entries {first}–{last} were removed"
        )

    def _report_rewritten(self, state: _Chain, head: ConfirmedHead) -> None:
        """Report, once per chain, that the chain does not match a checkpoint.

        This is the only evidence of tampering if an attacker has recomputed all hashes.
        """
        if state.rewritten:
            return
        state.rewritten = True
        when, first = format_utc_time(head.at), min(state.confirmed + 1, head.seq)
        self._report(
            f"{head.writer}: записи {first}–{head.seq} не те, что были в контрольной точке {when}: "
            "их изменили, удалили или добавили и пересчитали отпечатки",
            f"{head.writer}: entries {first}–{head.seq} do not match the checkpoint of {when}: "
            "some were changed, removed or added and the hashes were recomputed",
        )
