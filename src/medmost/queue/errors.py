"""Factories for broker errors. The messages never contain the broker's URL, which can include a password."""

from __future__ import annotations

from medmost.domain.errors import Fatal, Transient


def broker_unavailable(broker: str, reason: str) -> Transient:
    return Transient(
        "MM-QUEUE-LOST",
        f"{broker} не отвечает ({reason}): доставка идёт прямо из базы состояния, ничего не теряется",
        f"{broker} is unavailable ({reason}): deliveries are read directly from the state database, "
        "and no data is lost",
    )


def access_denied(broker: str) -> Transient:
    return Transient(
        "MM-QUEUE-ACCESS",
        f"{broker} не принимает имя или пароль: проверьте queue.url; "
        "пока доставка идёт прямо из базы состояния",
        f"{broker} rejected the username or password: check queue.url; "
        "until then, deliveries are read directly from the state database",
    )


def queue_full(broker: str) -> Transient:
    return Transient(
        "MM-QUEUE-FULL",
        f"{broker} переполнен и не принимает сообщения: доставка идёт прямо из базы состояния",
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
