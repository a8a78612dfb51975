"""The settings of one attempt to send a notification, and the reason why it failed."""

import logging
import re
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache
from typing import Final

from medmost.translation import Message
from medmost.translation import gettext as _

MAX_REASON_LENGTH: Final = 300
_STATUS: Final = re.compile(r"(?:error=|\()([45]\d\d)\b")
"""An HTTP status in Apprise's warning, or an SMTP reply code."""
_NO_CONNECTION: Final = re.compile(r"connect|errno|timed out|timeout", re.IGNORECASE)


@dataclass
class SendAttempt:
    """One attempt to send a notification. `ca` is the `notices.ca` setting."""

    ca: str
    error: str = ""

    @property
    def reason(self) -> str:
        """The server's response or the network error."""
        reason = self.error[:MAX_REASON_LENGTH]
        if "CERTIFICATE_VERIFY_FAILED" in reason:
            return f"{reason}; if the mail server uses a private CA, set notices.ca"
        return reason


def describe_failure(reason: str) -> Message:
    """Describe why an attempt failed, without its text, which can quote a password in the address."""
    if "CERTIFICATE_VERIFY_FAILED" in reason:
        return _("the server's certificate is not trusted")
    if status := _STATUS.search(reason):
        return _(t"the server rejected it with status {status[1]}")
    if _NO_CONNECTION.search(reason):
        return _("there is no connection to the server")
    return _("the reason is in medmost's log, under “notification not delivered”")


_current: ContextVar[SendAttempt | None] = ContextVar("send_attempt", default=None)


@contextmanager
def send_attempt(ca: str) -> Iterator[SendAttempt]:
    """Trust `ca` for email that is sent inside this context, and record why sending fails."""
    attempt = SendAttempt(ca)
    token = _current.set(attempt)
    try:
        yield attempt
    finally:
        _current.reset(token)


def current_attempt() -> SendAttempt:
    """Return the attempt of the enclosing `send_attempt`, or a new one with the default settings."""
    return _current.get() or SendAttempt("")


class _ReasonHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        if (attempt := _current.get()) is None:
            logging.getLogger().handle(record)
        else:
            attempt.error = attempt.error or record.getMessage()


@cache
def capture_apprise_warnings() -> None:
    """Record Apprise's warnings in the current attempt, because it reports a failure only as `False`."""
    logger = logging.getLogger("apprise")
    logger.propagate = False  # the notifier logs each failure once
    logger.setLevel(logging.WARNING)  # debug messages contain secrets
    logger.addHandler(_ReasonHandler())
