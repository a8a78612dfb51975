"""Sends each kind to Gosuslugi by its own channel.

Gosuslugi stays one system to everybody else. A kind without a channel of its own goes by the exchange.
"""

# ruff: noqa: ARG002  # a channel that carries nothing looks at none of what it is asked
from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Any, Final, Literal, Protocol, runtime_checkable

import msgspec

from medmost.domain.errors import Refused
from medmost.domain.record import Doc, Observation
from medmost.systems.contract import Accepted, Cursor, Page, System, Unready, Write
from medmost.systems.proxy import Forwarding

EXCHANGE: Final = "exchange"
BY_EXCHANGE: Final = frozenset({EXCHANGE, "smev3"})
"""Channels by which records are read from the exchange; by `smev3` their new statuses go another way."""
ASKED: Final = frozenset({"none", "fer"})
"""Channels by which Gosuslugi is sent no record that it has not asked for."""
OURS: Final = frozenset({"remd"})
"""Channels by which nobody but medmost writes."""


class KindChannel(Protocol):
    """The part of `System` that concerns the records of a kind; each method promises the same as there."""

    def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """A channel without a list of changes yields one empty page and the cursor `{}`: the pass ends."""
        ...

    def everything(self, kind: str) -> AsyncIterator[Page]: ...

    async def read(self, kind: str, ref: str) -> Observation | None: ...

    async def write(self, write: Write) -> Observation | Accepted | Unready: ...

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation: ...

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]: ...


@runtime_checkable
class Connected(Protocol):
    """A channel with connections of its own."""

    async def close(self) -> None: ...


class RegisterDifference(msgspec.Struct, frozen=True):
    """A document that a register has lost, or one that it has in our name without us.

    `ref`: of the record at Gosuslugi for the first, what the register calls the document for the second.
    """

    what: Literal["document_lost", "document_unknown"]
    ref: str


@runtime_checkable
class Registering(Protocol):
    """A channel whose records count once a register has confirmed them."""

    async def compare_with_register(self, kind: str) -> list[RegisterDifference]:
        """Asks the register itself. Raises Transient where it does not answer."""
        ...

    async def register_again(self, kind: str, ref: str) -> bool:
        """Hands in a document once more that the register has lost; False where that must not be."""
        ...


class NoChannel:
    """The channel `none`: Gosuslugi has no records of the kind and takes none."""

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yields one empty page, so that a pass over the kind ends."""
        yield Page((), {})

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self.changes(kind, None)

    async def read(self, kind: str, ref: str) -> Observation | None:
        return None

    async def write(self, write: Write) -> Observation | Accepted:
        raise _not_exchanged(write.kind)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        raise _not_exchanged(kind)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        return []


def _not_exchanged(kind: str) -> Refused:
    ru = f"тип данных {kind} с Госуслугами не обменивается: в systems.toml у него стоит канал none"
    en = f"{kind} is not exchanged with Gosuslugi: systems.toml gives it the channel none"
    return Refused("MM-CHANNEL-NONE", ru, en, said="MM-CHANNEL-NONE", reason=ru)


class Channelled(Forwarding):
    """Gosuslugi with some kinds on channels of their own.

    All that is not about one kind goes to `exchange`.
    """

    def __init__(self, exchange: System, channels: Mapping[str, KindChannel]) -> None:
        super().__init__(exchange)
        self._channels = channels

    def _of(self, kind: str) -> KindChannel:
        return self._channels.get(kind, self.system)

    def register_of(self, kind: str) -> Registering | None:
        """Returns the channel of a kind whose records a register confirms; None for any other."""
        channel = self._channels.get(kind)
        return channel if isinstance(channel, Registering) else None

    def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        return self._of(kind).changes(kind, cursor)

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self._of(kind).everything(kind)

    async def read(self, kind: str, ref: str) -> Observation | None:
        return await self._of(kind).read(kind, ref)

    async def write(self, write: Write) -> Observation | Accepted | Unready:
        return await self._of(write.kind).write(write)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        return await self._of(kind).delete(kind, ref, expected, key)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        return await self._of(kind).find(kind, origin=origin, natural=natural)

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        """A notice of the exchange about a kind that no longer goes by it shows nothing."""
        return None if kind in self._channels else super().from_webhook(kind, record)

    async def close(self) -> None:
        await super().close()
        for channel in set(self._channels.values()):
            if isinstance(channel, Connected):
                await channel.close()
