"""Factories for broker errors. The messages never contain the broker's URL, which can include a password."""

from __future__ import annotations

import socket
import ssl

from medmost.domain.errors import Fatal, Transient


def connection_failed(broker: str, error: BaseException) -> Transient:
    """Return the error for a failed connection, naming the network problem that caused it."""
    cause: BaseException | None = error
    while cause is not None:
        match cause:
            case ssl.SSLCertVerificationError():
                return broker_unavailable(broker, f"TLS: {cause.verify_message}; queue.ca")
            case ssl.SSLError():
                return broker_unavailable(broker, f"TLS: {cause.reason}")
            case socket.gaierror():
                return broker_unavailable(broker, f"DNS: {cause.strerror}")
            case ConnectionRefusedError():
                return broker_unavailable(broker, "connection refused")
        cause = cause.__cause__ or cause.__context__
    return broker_unavailable(broker, type(error).__name__)


def broker_unavailable(broker: str, reason: str) -> Transient:
    return Transient(
        "MM-QUEUE-LOST",
        f"{broker} не отвечает ({reason}): доставка идёт напрямую из базы данных, ничего не теряется",
        f"{broker} is unavailable ({reason}): deliveries are read directly from the state database, "
        "and no data is lost",
    )


def access_denied(broker: str) -> Transient:
    return Transient(
        "MM-QUEUE-ACCESS",
        f"{broker} не принимает имя или пароль: проверьте queue.url; "
        "пока доставка идёт напрямую из базы данных",
        f"{broker} rejected the username or password: check queue.url; "
        "until then, deliveries are read directly from the state database",
    )


def permission_denied(broker: str, permission: str) -> Transient:
    return Transient(
        "MM-QUEUE-ACCESS",
        f"{broker}: у пользователя из queue.url нет разрешения ({permission}); "
        "пока задания читаются прямо из базы данных",
        f"{broker}: the user in queue.url is missing a permission ({permission}); "
        "until it is granted, deliveries are read directly from the state database",
    )


def unsupported_mechanism(broker: str) -> Transient:
    return Transient(
        "MM-QUEUE-ACCESS",
        f"{broker} не поддерживает выбранный механизм SASL: проверьте queue.sasl",
        f"{broker} does not support the configured SASL mechanism: check queue.sasl",
    )


def queue_full(broker: str) -> Transient:
    return Transient(
        "MM-QUEUE-FULL",
        f"{broker} переполнен и не принимает сообщения: доставка идёт напрямую из базы данных",
        f"{broker} is full and is rejecting messages: deliveries are read directly from the state database",
    )


def wrong_topology(broker: str, name: str, reason: str) -> Fatal:
    return Fatal(
        "MM-QUEUE-TOPOLOGY",
        f"{broker}: «{name}» уже есть, но устроена иначе ({reason}). Удалите её (в ней только ссылки, ничего "
        "не пропадёт) или задайте другой queue.prefix",
        f"{broker}: {name!r} already exists with incompatible settings ({reason}). "
        "Delete it (it contains only references, so no data is lost) or set another queue.prefix",
    )
