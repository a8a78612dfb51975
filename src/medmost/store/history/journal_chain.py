"""Verification of the journal's hash chains, with a readable description of each fault.

The same check is used for the state database and for a journal exported to a third party.
"""

import hashlib
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import NamedTuple

from medmost.translation import Message
from medmost.translation import gettext as _

START = bytes(32)
"""The hash that precedes a writer's first entry."""


class ConfirmedHead(NamedTuple):
    """A chain head from a checkpoint: at time `at`, entry `seq` was the writer's last entry."""

    at: float
    writer: str
    seq: int
    hash: bytes


class ChainRange(NamedTuple):
    """A writer's entries that follow the sequence number `after`, up to and including `last`."""

    writer: str
    after: int
    last: int


class ChainPage(NamedTuple):
    """The first entries of a range, as one transaction has read them.

    Attributes:
        start: The sequence number and hash of the last entry that retention had deleted at that time.
        entries: The sequence number, text and hash of each entry.
        rest: The remainder of the range, or None if this is its last page.
    """

    writer: str
    start: tuple[int, bytes]
    entries: list[tuple[int, str, bytes]]
    rest: ChainRange | None


def chain(previous: bytes, text: bytes) -> bytes:
    """Return the hash of an entry that follows the entry with the hash `previous`."""
    return hashlib.sha256(previous + text).digest()


def format_utc_time(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M UTC")


class _Chain:
    """The state of one writer's chain: the last entry checked, and the heads that checkpoints confirm."""

    def __init__(self, seq: int, digest: bytes) -> None:
        self.first = seq
        self.seq = seq
        self.hash = digest
        self.heads: dict[int, ConfirmedHead] = {}
        self.confirmed = seq
        self.rewritten = False


class ChainCheck:
    """An incremental verifier for the journal.

    Pass each writer's entries to `add_entry` in order, then call `finish` to get all faults. `beginnings`
    contains each writer's last entry that was deleted after its retention period.
    """

    def __init__(self, beginnings: Mapping[str, tuple[int, bytes]], heads: Iterable[ConfirmedHead]) -> None:
        self.faults: list[Message] = []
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

    def add_page(self, page: ChainPage) -> None:
        state = self._chain(page.writer)
        if page.start[0] > state.seq:  # retention has deleted entries before they were checked
            self._advance(state, *page.start)
        for seq, text, digest in page.entries:
            self.add_entry(page.writer, seq, text.encode(), digest)

    def add_entry(self, writer: str, seq: int, text: bytes, digest: bytes) -> None:
        state = self._chain(writer)
        self.entries += 1
        expected = state.seq + 1
        if seq < expected:
            self._report(_(t"{writer}: entry {seq} was added: its sequence number is a duplicate"))
            return
        if seq > expected:
            self._report_removed(writer, expected, seq - 1)
        elif chain(state.hash, text) != digest:
            self._report(_(t"{writer}: entry {seq} was changed: its hash does not match the chain"))
        self._advance(state, seq, digest)

    def _advance(self, state: _Chain, seq: int, digest: bytes) -> None:
        """Continue the chain from an entry, and compare the entry with its checkpoint if it has one."""
        state.seq = seq
        state.hash = digest
        head = state.heads.pop(seq, None)
        if head is not None:
            if head.hash != digest and not state.rewritten:
                self._report_rewritten(state, head)
            state.confirmed = seq

    def finish(self, *, all_confirmed: bool = False) -> list[Message]:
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
                    _(
                        "{writer}: the log was truncated: entries {seq}–{last_seq} are missing, although the "
                        "checkpoint of {when} includes them"
                    ).format(writer=writer, seq=state.seq + 1, last_seq=last.seq, when=when)
                )
            elif all_confirmed and state.seq > state.confirmed:
                span = f"{state.confirmed + 1}–{state.seq}"
                self._report(
                    _(t"{writer}: entries {span} were added: the last checkpoint does not include them")
                )
        return self.faults

    def _report(self, message: Message) -> None:
        self.faults.append(message)

    def _report_removed(self, writer: str, first: int, last: int) -> None:
        if first == last:
            self._report(_(t"{writer}: entry {first} was removed"))
            return
        self._report(_(t"{writer}: entries {first}–{last} were removed"))

    def _report_rewritten(self, state: _Chain, head: ConfirmedHead) -> None:
        """Report, once per chain, that the chain does not match a checkpoint.

        This is the only evidence of tampering if an attacker has recomputed all hashes.
        """
        if state.rewritten:
            return
        state.rewritten = True
        when = format_utc_time(head.at)
        first = min(state.confirmed + 1, head.seq)
        self._report(
            _(
                t"{head.writer}: entries {first}–{head.seq} do not match the checkpoint of {when}: some were "
                t"changed, removed or added and the hashes were recomputed"
            )
        )
