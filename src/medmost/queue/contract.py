"""The message broker interface and the message format.

A broker only wakes up delivery workers. Messages contain references, which are pair IDs, and no other data.
The state database is the only source of truth for pending deliveries. A duplicate, late or out-of-order
message only causes an extra check, and the periodic sweep finds the delivery if a message is lost. A queue
therefore needs few guarantees and is easy to replace.
"""

from collections.abc import Sequence
from typing import Protocol

import msgspec

MAX_REFS_PER_MESSAGE = 100
"""Maximum number of references per message. Sending them individually costs a broker 20 times as much."""
SCHEMA_VERSION = 1
TOPICS = ("deliver.gosuslugi", "deliver.emias")


class Batch(Protocol):
    """References that a consumer has received and must process before acknowledging them."""

    @property
    def refs(self) -> Sequence[int]: ...

    async def ack(self) -> None:
        """Acknowledge the batch after the results of processing it are committed.

        Raises:
            Transient: The acknowledgment failed. The batch is redelivered, which is harmless.
        """

    async def nack(self) -> None:
        """Return the unprocessed batch for redelivery to any consumer. Raise Transient as `ack` does."""


class Consumer(Protocol):
    """A consumer of one topic. A topic can have any number of consumers."""

    async def take(self, timeout: float) -> Batch | None:
        """Return the next batch, or None if nothing is received within `timeout` seconds.

        An invalid message is dead-lettered and never returned.

        Raises:
            Transient: The connection to the broker failed. The consumer cannot be used again.
        """

    async def close(self) -> None:
        """Close the consumer. Unacknowledged messages are redelivered to another consumer."""


class Queue(Protocol):
    """A message broker. Each method opens a connection if it needs one."""

    @property
    def name(self) -> str:
        """The broker's display name."""

    def use_address(self, url: str) -> None:
        """Use `url` and its credentials for new connections. Existing connections stay open."""

    async def prepare(self) -> None:
        """Declare missing queues or topics and validate the existing ones.

        Raises:
            Fatal MM-QUEUE-TOPOLOGY: An object already exists with incompatible settings.
            Transient: The broker is unreachable (MM-QUEUE-LOST) or denied access (MM-QUEUE-ACCESS).
        """

    async def publish(self, topic: str, refs: Sequence[int]) -> None:
        """Publish references and wait until the broker confirms that every message is stored durably.

        Raises:
            Transient: Some messages may not be stored, because the broker is unreachable, full
                (MM-QUEUE-FULL) or partitioned. It is safe to retry.
        """

    async def consume(self, topic: str) -> Consumer:
        """Create a consumer for `topic`. Raise Transient if the broker is unavailable."""

    async def close(self) -> None:
        """Close all connections."""


class _Envelope(msgspec.Struct, forbid_unknown_fields=True):
    v: int
    refs: list[int]


_decoder = msgspec.json.Decoder(_Envelope)


def encode_messages(refs: Sequence[int]) -> list[bytes]:
    """Encode references as message bodies of at most `MAX_REFS_PER_MESSAGE` references each."""
    return [
        msgspec.json.encode(_Envelope(SCHEMA_VERSION, list(refs[start : start + MAX_REFS_PER_MESSAGE])))
        for start in range(0, len(refs), MAX_REFS_PER_MESSAGE)
    ]


def decode_message(body: bytes) -> list[int]:
    """Decode a message body into references. Raise ValueError if it does not match the current schema."""
    envelope = _decoder.decode(body)
    if envelope.v != SCHEMA_VERSION or len(envelope.refs) > MAX_REFS_PER_MESSAGE:
        raise ValueError(f"invalid envelope: schema {envelope.v}, {len(envelope.refs)} references")
    return envelope.refs
