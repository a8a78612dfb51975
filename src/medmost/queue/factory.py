"""Selection of the broker backend by URL scheme."""

import ssl
from pathlib import Path

from medmost.crypto.tls import client_context
from medmost.domain.errors import Fatal
from medmost.queue.contract import Queue
from medmost.translation import gettext as _


def create_queue(url: str, *, prefix: str, ca: str = "", sasl: str = "SCRAM-SHA-512") -> Queue | None:
    """Create the queue for `url`. Return None for the embedded queue, which is the delivery table itself.

    A broker's client library is imported only if that broker is used.

    Raises:
        Fatal MM-QUEUE-CA: The CA file cannot be loaded.
    """
    scheme = url.partition(":")[0]
    context = _ssl_context(ca) if scheme in ("amqps", "kafkas") else None
    if scheme in ("amqp", "amqps"):
        from medmost.queue.rabbitmq import RabbitMQ

        return RabbitMQ(url, prefix=prefix, context=context)
    if scheme in ("kafka", "kafkas"):
        from medmost.queue.kafka import Kafka

        return Kafka(url, prefix=prefix, context=context, mechanism=sasl)
    return None


def _ssl_context(ca: str) -> ssl.SSLContext:
    """Create a TLS context that always verifies certificates, against the file `ca` or the system's CAs."""
    try:
        return client_context(cafile=ca or None)
    except (OSError, ssl.SSLError) as error:
        raise Fatal("MM-QUEUE-CA", _(t"queue.ca: the file {Path(ca)} contains no certificates")) from error
