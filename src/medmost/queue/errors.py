"""Factories for broker errors. The messages never contain the broker's URL, which can include a password."""

import socket
import ssl
from collections.abc import Iterator

from medmost.domain.errors import Fatal, Transient
from medmost.translation import gettext as _


def connection_failed(broker: str, error: BaseException) -> Transient:
    """Return the error for a failed connection, naming the network problem that caused it."""
    for cause in _causes(error):
        match cause:
            case ssl.SSLCertVerificationError():
                return broker_unavailable(broker, f"TLS: {cause.verify_message}; queue.ca")
            case ssl.SSLError():
                return broker_unavailable(broker, f"TLS: {cause.reason}")
            case socket.gaierror():
                return broker_unavailable(broker, f"DNS: {cause.strerror}")
            case ConnectionRefusedError():
                return broker_unavailable(broker, "connection refused")
    return broker_unavailable(broker, type(error).__name__)


def _causes(error: BaseException) -> Iterator[BaseException]:
    """Yield an exception and its causes once each. The RabbitMQ client can chain them in a circle."""
    visited: set[int] = set()
    cause: BaseException | None = error
    while cause is not None and id(cause) not in visited:
        visited.add(id(cause))
        yield cause
        cause = cause.__cause__ or cause.__context__


def broker_unavailable(broker: str, reason: str) -> Transient:
    return Transient(
        "MM-QUEUE-LOST",
        _(
            t"{broker} is unavailable ({reason}): deliveries are read directly from the state database, and "
            t"no data is lost"
        ),
    )


def access_denied(broker: str) -> Transient:
    return Transient(
        "MM-QUEUE-ACCESS",
        _(
            t"{broker} rejected the username or password: check queue.url; until then, deliveries are read "
            t"directly from the state database"
        ),
    )


def permission_denied(broker: str, permission: str) -> Transient:
    return Transient(
        "MM-QUEUE-ACCESS",
        _(
            t"{broker}: the user in queue.url is missing a permission ({permission}); until it is granted, "
            t"deliveries are read directly from the state database"
        ),
    )


def unsupported_mechanism(broker: str) -> Transient:
    return Transient(
        "MM-QUEUE-ACCESS", _(t"{broker} does not support the configured SASL mechanism: check queue.sasl")
    )


def queue_full(broker: str) -> Transient:
    return Transient(
        "MM-QUEUE-FULL",
        _(
            t"{broker} is full and is rejecting messages: deliveries are read directly from the state "
            t"database"
        ),
    )


def wrong_topology(broker: str, name: str, reason: str) -> Fatal:
    return Fatal(
        "MM-QUEUE-TOPOLOGY",
        _(
            "{broker}: {name!r} already exists with incompatible settings ({reason}). "
            "Delete it (it contains only references, so no data is lost) or set another queue.prefix"
        ).format(broker=broker, name=name, reason=reason),
    )
