"""A real SMTP server on a free port that stores the messages it receives."""

import email
import email.policy
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from aiosmtpd.controller import Controller
from tools.ports import free_port


class MailHandler:
    """An aiosmtpd handler that stores the received messages."""

    def __init__(self) -> None:
        self.messages: list[email.message.EmailMessage] = []

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:  # noqa: N802 (aiosmtpd's name)
        self.messages.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
        return "250 OK"


@contextmanager
def mail_server(letters: Any, **options: Any) -> Iterator[int]:
    port = free_port()
    controller = Controller(letters, hostname="127.0.0.1", port=port, **options)
    controller.start()
    try:
        yield port
    finally:
        controller.stop()


def mailbox(port: int) -> str:
    """Return the notification URL of a recipient on this server."""
    return f"mailto://127.0.0.1:{port}?from=medmost@example.org&to=duty@example.org&mode=insecure"
