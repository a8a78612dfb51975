"""Add two things that Apprise has no option for: the reason for a failure, and a private CA for email.

Apprise reports a failure as `False` and writes the reason only to its own log.
"""

from __future__ import annotations

import logging
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache
from typing import Final

from medmost.systems.http.aiohttp_transport import connection_options

MAX_REASON_LENGTH: Final = 300
_DETAIL_PREFIX: Final = "Socket Exception: "


@dataclass
class SendAttempt:
    """One attempt to send a notification. `ca` is the `notices.ca` setting."""

    ca: str
    is_email: bool
    warning: str = ""
    detail: str = ""

    @property
    def reason(self) -> str:
        """The server's response or the network error, if Apprise logged one."""
        reason = (self.detail or self.warning)[:MAX_REASON_LENGTH]
        if "CERTIFICATE_VERIFY_FAILED" in reason:
            return f"{reason}; if the mail server uses a private CA, set notices.ca"
        return reason


_current: ContextVar[SendAttempt | None] = ContextVar("send_attempt", default=None)


@contextmanager
def send_attempt(url: str, ca: str) -> Iterator[SendAttempt]:
    """Trust `ca` for email that is sent inside this context, and record why sending fails."""
    attempt = SendAttempt(ca, is_email=url.lower().startswith("mailto"))
    token = _current.set(attempt)
    try:
        yield attempt
    finally:
        _current.reset(token)


class _ReasonHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        if (attempt := _current.get()) is None:
            if record.levelno >= logging.WARNING:
                logging.getLogger().handle(record)
        elif record.levelno >= logging.WARNING:
            attempt.warning = attempt.warning or record.getMessage()
        # The debug messages of other plugins can contain a URL with a token in its path.
        elif attempt.is_email and str(record.msg).startswith(_DETAIL_PREFIX):
            attempt.detail = record.getMessage().removeprefix(_DETAIL_PREFIX)


class _MailSsl:
    """The `ssl` module as Apprise's SMTP client sees it: the default context also trusts `notices.ca`."""

    def create_default_context(self) -> ssl.SSLContext:
        attempt = _current.get()
        return connection_options("", "", attempt.ca if attempt else "").trust or ssl.create_default_context()

    def __getattr__(self, name: str) -> object:
        return getattr(ssl, name)


@cache
def install() -> None:
    """Install the hooks. They depend on Apprise's internals, so its version has an upper bound."""
    from apprise.plugins.email import smtp

    logger = logging.getLogger("apprise")
    logger.propagate = False  # the notifier logs each failure once, and debug messages contain secrets
    logger.setLevel(logging.DEBUG)
    logger.addHandler(_ReasonHandler())
    vars(smtp)["ssl"] = _MailSsl()
