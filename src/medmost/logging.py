"""Structured logging to stderr, as JSON or as short lines for a terminal.

Logs must never contain personal data. The first line of defense is that callers log only kinds, codes and
counts. The processors in this module are the second: they mask values by key and by pattern, and log
exceptions without local variables.
"""

import logging
import re
import sys
from collections.abc import Mapping
from contextlib import AbstractContextManager
from typing import Any, Final

import structlog
from structlog.typing import EventDict, Processor, WrappedLogger

HIDDEN: Final = "***"
_HIDDEN_KEYS: Final = frozenset(
    key
    for group in (
        ("body", "doc", "document", "record", "fields", "payload", "headers", "cookie", "address", "адрес"),
        ("authorization", "token", "secret", "client_secret", "password", "api_key", "apikey", "signature"),
        ("birth_date", "birthdate", "birth", "dob", "дата рождения", "snils", "снилс", "enp", "енп"),
        ("policy_number", "policynumber", "omsnumber", "unitednumber", "номер полиса"),
        ("last_name", "lastname", "first_name", "firstname", "patronymic", "secondname", "full_name", "fio"),
        ("фамилия", "имя", "отчество", "фио", "phone", "телефон", "email", "электронная почта"),
    )
    for key in group
)
_SNILS_PLAIN: Final = re.compile(r"(?<!\d)\d{11}(?!\d)")
_CERTIFICATE_NUMBER: Final = re.compile(r"(?<!\d)\d{3}([ -]?)\d{3}\1\d{3}(?!\d)")
_PATTERNS: Final = tuple(
    (re.compile(pattern, re.IGNORECASE), replacement)
    for pattern, replacement in (
        (r"(://)[^/\s@]+@", r"\1***@"),  # credentials in a URL
        (r"(://[^\s?\"']+)\?[^\s\"']+", r"\1?***"),  # query string of a URL
        (r"\b(bearer|basic)\s+[\w.~+/=-]{8,}", r"\1 ***"),
        (r"\bwhsec_[\w+/=-]+", "whsec_***"),
        (r"[\w.%+-]+@[\w-]+(?:\.[\w-]+)+", "***@***"),
        (r"(?<!\d)\d{3}-\d{3}-\d{3}[ -]?\d{2}(?!\d)", "***-***-*** **"),  # formatted СНИЛС
        (r"(?<!\d)\d{4}([ -]?)\d{4}\1\d{4}\1\d{4}(?!\d)", "****************"),  # ЕНП, 16 digits
        (r"(?<!\d)(?:\+7|8)[ -]?\(?\d{3}\)?[ -]?\d{3}[ -]?\d{2}[ -]?\d{2}(?!\d)", "+7**********"),
    )
)


def mask(text: str) -> str:
    """Return `text` with everything that looks like personal data or a credential masked."""
    for pattern, replacement in _PATTERNS:
        text = pattern.sub(replacement, text)
    return _SNILS_PLAIN.sub(_mask_eleven_digits, text)


def mask_user_text(text: str) -> str:
    """Mask text that a user typed, including nine digits, which can be a temporary insurance certificate.

    Log messages are not masked this way, because they contain other nine-digit numbers, such as sizes.
    """
    return _CERTIFICATE_NUMBER.sub("*********", mask(text))


def _mask_eleven_digits(match: re.Match[str]) -> str:
    """Mask 11 digits if they are a phone number (7…, 8…) or have a valid СНИЛС checksum (ПФ № 192п)."""
    digits = match[0]
    total = sum(int(digit) * weight for digit, weight in zip(digits, range(9, 0, -1), strict=False))
    is_snils = total % 101 % 100 == int(digits[9:])
    return "***********" if is_snils or digits[0] in "78" else digits


def clean(value: Any, depth: int = 0) -> Any:
    """Sanitize a value for logging: mask strings, and hide sensitive keys, bytes and deeply nested data."""
    match value:
        case bool() | float() | None:
            return value
        case str():
            return mask(value)
        case int():
            text = str(value)
            return value if mask(text) == text else HIDDEN
        case Mapping() if depth < 3:
            return {str(key): _clean_item(str(key), item, depth + 1) for key, item in value.items()}
        case list() | tuple() | set() | frozenset() if depth < 3:
            return [clean(item, depth + 1) for item in value]
        case bytes() | bytearray() | Mapping() | list() | tuple() | set() | frozenset():
            return HIDDEN
        case _:
            return mask(str(value))


def _clean_item(key: str, value: Any, depth: int) -> Any:
    return HIDDEN if key.lower() in _HIDDEN_KEYS and value is not None else clean(value, depth)


def redact_event(_logger: WrappedLogger, _method: str, event: EventDict) -> EventDict:
    """Sanitize every value in the event. This is the last processor before the renderer."""
    return {key: _clean_item(key, value, 0) for key, value in event.items()}


def drop_expected(_logger: WrappedLogger, _method: str, event: EventDict) -> EventDict:
    """Drop events about an error that the code causes deliberately.

    To use it, wrap that code in ``with correlation(expected="MM-…")``.
    """
    expected = event.pop("expected", None)
    if expected is not None and event.get("code") == expected:
        raise structlog.DropEvent
    return event


def _format_exception(_logger: WrappedLogger, _method: str, event: EventDict) -> EventDict:
    """Replace `exc_info` with the exception's type, message and stack locations.

    Local variables and source lines are never included. The message is masked by `redact_event`.
    """
    info = event.pop("exc_info", None)
    if info is True:
        info = sys.exc_info()
    error = info if isinstance(info, BaseException) else info[1] if isinstance(info, tuple) else None
    if error is not None:
        frames = []
        trace = error.__traceback__
        while trace is not None:
            code = trace.tb_frame.f_code
            frames.append(f"{code.co_filename.rpartition('/')[2]}:{trace.tb_lineno} {code.co_name}")
            trace = trace.tb_next
        event["error"] = f"{type(error).__name__}: {error}"
        event["at"] = frames[-12:]
    return event


def _render_line(_logger: WrappedLogger, _method: str, event: EventDict) -> str:
    """Render an event as one short line for a terminal, escaping line breaks and control characters."""
    time_of_day = str(event.pop("timestamp", ""))[11:19]
    level = str(event.pop("level", "info"))
    prefix = f"{time_of_day} {level:<7} {event.pop('event', '')}"
    fields = " ".join(f"{key}={value}" for key, value in sorted(event.items()))
    return "".join(
        char if char.isprintable() else repr(char)[1:-1] for char in f"{prefix}  {fields}".rstrip()
    )


def _is_not_aborted_statement(record: logging.LogRecord) -> bool:
    """Filter out psycopg's warning that the statements queued behind a failed one were skipped.

    The caller receives the first error, which is often a conflict that it retries.
    """
    arguments = record.args if isinstance(record.args, tuple) else ()
    # Compare the name, because importing psycopg would slow down every command.
    return not any(type(argument).__name__ == "PipelineAborted" for argument in arguments)


def configure(json: bool, level: int = logging.INFO) -> None:
    """Send all logs to stderr through one processor chain. Libraries are logged from WARNING upward."""
    chain: list[Processor] = [
        structlog.contextvars.merge_contextvars,
        drop_expected,
        structlog.stdlib.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        _format_exception,
        redact_event,
    ]
    renderer: Processor = structlog.processors.JSONRenderer(ensure_ascii=False) if json else _render_line
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=chain,
            processors=[structlog.stdlib.ProcessorFormatter.remove_processors_meta, renderer],
        )
    )
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(logging.WARNING)
    logging.getLogger("medmost").setLevel(level)
    # The broker clients log every reconnection attempt. medmost logs each outage once, with its cause.
    for name in ("aiormq", "aio_pika", "aiokafka"):
        logging.getLogger(name).setLevel(logging.CRITICAL)
    logging.getLogger("psycopg").addFilter(_is_not_aborted_statement)
    structlog.configure(
        processors=[
            structlog.stdlib.filter_by_level,
            structlog.stdlib.PositionalArgumentsFormatter(),
            *chain,
            structlog.stdlib.ProcessorFormatter.wrap_for_formatter,
        ],
        logger_factory=structlog.stdlib.LoggerFactory(),
        wrapper_class=structlog.stdlib.BoundLogger,
        cache_logger_on_first_use=False,  # a later configure() must also affect existing loggers
    )


def correlation(**values: str) -> AbstractContextManager[None]:
    """Return a context manager that adds IDs, such as `correlation_id`, `kind` and `system`, to log events.

    The values also apply to tasks that are started inside the block.
    """
    return structlog.contextvars.bound_contextvars(**values)
