"""Route each kind to Gosuslugi through its configured channel.

The rest of the code still treats Gosuslugi as a single system. A kind that has no channel configured uses the
exchange API.
"""

# ruff: noqa: ARG002  # `NoChannel` ignores the arguments that the protocol requires

from collections.abc import AsyncIterator, Mapping
from typing import Any, Final, Literal, Protocol, runtime_checkable

import msgspec

from medmost.domain.errors import Refused
from medmost.domain.record import Doc, Observation
from medmost.systems.contract import Accepted, Cursor, Health, Page, System, Unready, Write, batch_size_of
from medmost.systems.proxy import SystemProxy
from medmost.translation import gettext as _

EXCHANGE: Final = "exchange"
EXCHANGE_CHANNELS: Final = frozenset({EXCHANGE, "smev3"})
"""The channels that read records from the exchange API. `smev3` sends status updates separately."""
ON_REQUEST_CHANNELS: Final = frozenset({"none", "fer"})
"""The channels that never send a record to Gosuslugi unless it was requested."""
SINGLE_WRITER_CHANNELS: Final = frozenset({"remd"})
"""The channels in which medmost is the only writer."""


class KindChannel(Protocol):
    """The record-related subset of `System`. Each method has the same contract as in `System`."""

    def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield pages of changed records.

        A channel that has no change feed yields one empty page with the cursor `{}`, which ends the polling
        cycle.
        """
        ...

    def everything(self, kind: str) -> AsyncIterator[Page]: ...

    async def read(self, kind: str, ref: str) -> Observation | None: ...

    async def write(self, write: Write) -> Observation | Accepted | Unready: ...

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation: ...

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]: ...


@runtime_checkable
class ClosableChannel(Protocol):
    """A channel that has its own connections to close."""

    async def close(self) -> None: ...


class RegistryDifference(msgspec.Struct, frozen=True):
    """A document that is missing from a registry, or that is registered in our name but unknown to medmost.

    For a missing document, `ref` is the ID of the record in Gosuslugi. For an unknown document, it is the ID
    that the registry uses. An erased document was submitted by medmost for a patient who was erased later.
    """

    what: Literal["document_lost", "document_unknown", "document_erased"]
    ref: str


@runtime_checkable
class RegistryChannel(Protocol):
    """A channel whose records are not considered delivered until a registry confirms them."""

    async def compare_with_register(self, kind: str) -> list[RegistryDifference]:
        """Return the differences. Raise `Transient` if the registry fails, or `Refused` without a search."""
        ...

    async def register_again(self, kind: str, ref: str) -> bool:
        """Resubmit a document that the registry has lost. Return False if it must not be resubmitted."""
        ...


class NoChannel:
    """The `none` channel. Gosuslugi has no records of this kind, and all writes are rejected."""

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield one empty page so that the polling cycle finishes."""
        yield Page((), {})

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self.changes(kind, None)

    async def read(self, kind: str, ref: str) -> Observation | None:
        return None

    async def write(self, write: Write) -> Observation | Accepted:
        raise _no_channel_error(write.kind)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        raise _no_channel_error(kind)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        return []


def _no_channel_error(kind: str) -> Refused:
    message = _(t"{kind} is not exchanged with Gosuslugi: its channel in systems.toml is none")
    return Refused("MM-CHANNEL-NONE", message, said="MM-CHANNEL-NONE", reason=message.ru)


class ChannelRouter(SystemProxy):
    """A Gosuslugi wrapper that routes some kinds to their own channels.

    Calls that are not specific to a kind are delegated to `exchange`.
    """

    def __init__(self, exchange: System, channels: Mapping[str, KindChannel]) -> None:
        super().__init__(exchange)
        self._channels = channels

    def _channel_for(self, kind: str) -> KindChannel:
        return self._channels.get(kind, self.system)

    def max_batched_writes(self, kind: str, op: str) -> int:
        return batch_size_of(self._channel_for(kind), kind, op)

    def registry_channel(self, kind: str) -> RegistryChannel | None:
        """Return the kind's channel if a registry confirms its records, or None otherwise."""
        channel = self._channels.get(kind)
        return channel if isinstance(channel, RegistryChannel) else None

    def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        return self._channel_for(kind).changes(kind, cursor)

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self._channel_for(kind).everything(kind)

    async def read(self, kind: str, ref: str) -> Observation | None:
        return await self._channel_for(kind).read(kind, ref)

    async def write(self, write: Write) -> Observation | Accepted | Unready:
        return await self._channel_for(write.kind).write(write)

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        return await self._channel_for(kind).delete(kind, ref, expected, key)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        return await self._channel_for(kind).find(kind, origin=origin, natural=natural)

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        """Parse a webhook record. Return None if the kind no longer uses the exchange API."""
        return None if kind in self._channels else super().from_webhook(kind, record)

    async def close(self) -> None:
        await super().close()
        for channel in set(self._channels.values()):
            if isinstance(channel, ClosableChannel):
                await channel.close()


class FederalRouter(ChannelRouter):
    """A router for an installation in which no kind uses the exchange API, which it never contacts."""

    async def subscribe(self, url: str, secret: str, collections: list[str]) -> None:
        return

    async def probe(self) -> Health:
        return self.health()

    def health(self) -> Health:
        """Return the state of the signer and the certificates, which the federal channels use too."""
        return msgspec.structs.replace(super().health(), reachable=True)
