"""Convert failed requests to `Transient`, `Stale`, `Refused` or `Fatal`, which determine the recovery action.

Messages name the system and, if useful, the HTTP status. They never include request data. A rejection
contains the system's own error code and message in `said` and `reason`, because operators need them.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

import msgspec

from medmost.domain.errors import Fatal, Meaning, MedmostError, Refused, Stale, Transient
from medmost.domain.limits import MAX_RESPONSE_BYTES, megabytes
from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.translation import Message, english_only, verbatim
from medmost.translation import gettext as _

MAX_RETRY_AFTER_SECONDS = 3600.0
"""The maximum delay in seconds that a system can request."""
MAX_EXPLANATION_LENGTH = 500
ACCESS_CODES = ("MM-SYS-SIGNER", "MM-SYS-DENIED", "MM-SYS-CREDENTIALS", "MM-SYS-TOKEN")
"""The error codes of a request that could not be signed or was not authorized."""
THROTTLED_CODES = ("MM-SYS-BUSY", "MM-SYS-LIMIT")
"""The error codes of a request that exceeded medmost's own rate limit or that of the system."""


class RemoteError(msgspec.Struct, frozen=True):
    """The error details that a system returned for a rejected request."""

    code: str
    reason: str
    field: str | None = None
    means: Meaning | None = None


class GatewayError(Transient):
    """A rejection that cannot be attributed to the system. The request had no effect."""


class BadGateway(Transient):
    """Status 502."""


class ServiceUnavailable(Transient):
    """Status 503, which describes the state of the system and not the request."""


class TimedOut(Transient):
    """A request that the system or its gateway (status 504) did not complete in time."""


class BreakerOpen(Transient):
    """A request that the circuit breaker did not admit, because of an earlier failure."""

    last_failure: MedmostError | None = None


def root_cause(error: MedmostError) -> MedmostError:
    """Return the failure that keeps a circuit breaker open, or else the error itself."""
    return (error.last_failure or error) if isinstance(error, BreakerOpen) else error


def system_title(side: Side | Message) -> Message:
    """Return the display name of the system on `side`. A federal service passes its own name instead."""
    return side if isinstance(side, Message) else SYSTEM_NAMES[side]


def error_for_status(
    side: Side, status: int, remote_error: RemoteError, retry_after: float | None
) -> MedmostError:
    """Return the exception for an unexpected HTTP status."""
    message = SYSTEM_NAMES[side]
    if status == 401:
        return Transient("MM-SYS-TOKEN", _(t"{message} rejected a newly issued token"), arrived=False)
    if status == 429:
        return rate_limit_error(side, retry_after)
    # Some systems use status 500 even for version conflicts, so a recognized error code takes precedence.
    if status in (408, 425) or (status >= 500 and remote_error.means is None):
        return server_error(side, status, retry_after)
    if status < 400:
        return invalid_response_error(side, _(t"unexpected response status {status}"))
    if remote_error.means == "wait":
        return retry_later_error(side, retry_after)
    # Status 423 means that a user has locked the record.
    if remote_error.means == "busy" or (status == 423 and remote_error.means is None):
        return retry_later_error(side, retry_after, rejection_error(side, remote_error))
    if remote_error.means == "stale" or (status in (410, 412) and remote_error.means is None):
        return stale_error(side)
    if status == 403 and remote_error.means is None:
        return Fatal(
            "MM-SYS-DENIED", _(t"{message} denied access ({remote_error.code}): {remote_error.reason}")
        )
    return rejection_error(side, remote_error)


def explanation(status: int, remote_error: RemoteError, plain_text: bytes) -> tuple[str, str] | None:
    """Return the code and the text of a failure, or None if the response only indicates an outage."""
    text = remote_error.reason or " ".join(plain_text.decode(errors="replace").split())
    return (remote_error.code, text[:MAX_EXPLANATION_LENGTH]) if text or status == 500 else None


def explained(error: Transient, code: str, text: str) -> Transient:
    """Attach the system's own code and text to an error, and return the error."""
    error.explanation = (code, text[:MAX_EXPLANATION_LENGTH])
    return error


def stale_error(side: Side) -> Stale:
    """Return the error for a write whose expected version is not the record's current version."""
    return Stale("MM-SYS-STALE", _(t"{system_title(side)}: the record was modified concurrently"))


def is_rejection(error: MedmostError) -> bool:
    """Return whether the system rejected this specific request, regardless of the HTTP status."""
    rejection = error.refusal if isinstance(error, Transient) else None
    return rejection is not None or isinstance(error, Refused | Stale) or error.code == "MM-SYS-DENIED"


def may_be_rejection(error: MedmostError) -> bool:
    """Return whether the system or its gateway rejected the request, so that another request may work."""
    return isinstance(error, GatewayError) or is_rejection(error)


def may_depend_on_content(error: MedmostError) -> bool:
    """Return whether the route or the body of a request can have caused the error."""
    if isinstance(error, GatewayError) or error.code == "MM-SYS-WAIT":
        return True
    if isinstance(error, Transient):
        return error.arrived and not isinstance(error, ServiceUnavailable)
    return error.code not in ("MM-SYS-CREDENTIALS", "MM-SYS-ENVIRONMENT")


def rejection_error(side: Side, remote_error: RemoteError) -> Refused:
    """Return the error for a request that the system rejected permanently."""
    return Refused(
        "MM-SYS-REFUSED",
        _(t"{system_title(side)} rejected the request ({remote_error.code})"),
        said=remote_error.code,
        reason=remote_error.reason,
        field=remote_error.field,
        means=remote_error.means,
    )


def unreachable_error(side: Side | Message, cause: str) -> Transient:
    """Return the error for a failed connection attempt. The request cannot have taken effect."""
    return Transient(
        "MM-SYS-UNREACHABLE",
        _("{system} cannot be reached{detail}").format(
            system=system_title(side), detail=english_only(f" ({cause})")
        ),
        arrived=False,
    )


def missing_api_error(side: Side, status: int) -> Transient:
    """Return the error for a request that a gateway rejected because the system's API is not behind it."""
    return GatewayError(
        "MM-SYS-UNREACHABLE",
        _(t"the API of {system_title(side)} is not available at the configured address (status {status})"),
        arrived=False,
    )


def lost_response_error(side: Side | Message, cause: str, *, is_timeout: bool = False) -> Transient:
    """Return the error for a request that was sent but got no complete response. It may have taken effect."""
    error_class = TimedOut if is_timeout else Transient
    return error_class(
        "MM-SYS-LOST",
        _("{system} did not return a complete response{detail}").format(
            system=system_title(side), detail=english_only(f" ({cause})")
        ),
    )


@contextmanager
def before_write() -> Iterator[None]:
    """Report a failure of a preparatory request as an unsent write, which is retried without a read-back."""
    try:
        yield
    except Transient as error:
        error.arrived = False
        raise


@contextmanager
def after_write(side: Side) -> Iterator[None]:
    """Report any error in the block as a lost response, because the preceding write has succeeded.

    For example, a read-back that is blocked by the local rate limit raises an error with `arrived=False`.
    That is true of the read-back, but not of the write.
    """
    try:
        yield
    except Transient as error:
        error.arrived = True
        raise
    except (Refused, Stale, Fatal) as error:
        raise lost_response_error(side, error.code) from None


def server_error(side: Side, status: int, retry_after: float | None = None) -> Transient:
    """Return the error for a status that reports a failure of the system or its gateway."""
    error_class = {502: BadGateway, 503: ServiceUnavailable, 504: TimedOut}.get(status, Transient)
    error = error_class(
        "MM-SYS-DOWN", _(t"{SYSTEM_NAMES[side]} failed with status {status}"), retry_after=retry_after
    )
    error.http_status = status
    return error


def breaker_open_error(side: Side, seconds: float, last_failure: MedmostError | None = None) -> Transient:
    """Return the error for a request that was not sent because the circuit breaker is open."""
    error = BreakerOpen(
        "MM-SYS-BREAKER",
        _(t"calls to {system_title(side)} are paused after failures"),
        retry_after=seconds,
        arrived=False,
    )
    error.last_failure = last_failure
    return error


def local_limit_error(side: Side | Message) -> Transient:
    """Return the error for a request that local limits delayed past its deadline. Nothing was sent."""
    return Transient(
        "MM-SYS-BUSY",
        _(t"the configured rate limit for {system_title(side)} has been reached"),
        arrived=False,
    )


def rate_limit_error(side: Side | Message, retry_after: float | None) -> Transient:
    """Return the error for a request that exceeds the system's rate limit."""
    return Transient(
        "MM-SYS-LIMIT",
        _(t"{system_title(side)} reported too many requests"),
        retry_after=retry_after,
        arrived=False,
    )


def retry_later_error(side: Side, retry_after: float | None, refusal: Refused | None = None) -> Transient:
    """Return the error for a request that the system wants retried later.

    Unlike `rate_limit_error`, this does not affect other requests. If `refusal` is set, the system may still
    be processing an earlier request with the same idempotency key, which may take effect.
    """
    return Transient(
        "MM-SYS-WAIT",
        _(t"{system_title(side)} asked to retry the request later"),
        retry_after=retry_after,
        arrived=refusal is not None,
        refusal=refusal,
    )


def invalid_response_error(side: Side, message: Message) -> Transient:
    """Return the error for a malformed response. The message must describe the problem without any values."""
    return Transient(
        "MM-SYS-PAGE", verbatim("{system}: {reason}").format(system=system_title(side), reason=message)
    )


RESPONSE_TOO_LARGE = "MM-SYS-SIZE"


def too_large_error(side: Side, size: int) -> Transient:
    """Return the error for a response of at least `size` bytes, which exceeds the limit."""
    return Transient(
        RESPONSE_TOO_LARGE,
        _(
            t"{system_title(side)}: the response is too large (at least {megabytes(size)}, the limit is "
            t"{megabytes(MAX_RESPONSE_BYTES)})"
        ),
    )


def wrong_environment_error(side: Side, found: str, expected: str) -> Fatal:
    """Return the error for a system that reports a different environment than the configured one."""
    return Fatal(
        "MM-SYS-ENVIRONMENT",
        _(t"{system_title(side)} reports environment `{found}` instead of `{expected}`: check base_url"),
    )


def credentials_error(side: Side, remote_error: RemoteError) -> Fatal:
    """Return the error for a rejected authentication request."""
    return Fatal(
        "MM-SYS-CREDENTIALS", _(t"{system_title(side)} rejected the credentials ({remote_error.code})")
    )


_MIN_UNIX_TIMESTAMP = 1e9
"""Larger values are Unix timestamps rather than durations, because no rate limit lasts 30 years."""
_MIN_UNIX_MILLISECONDS = 1e10


def retry_after(value: str | None, now: datetime, date: str | None = None) -> float | None:
    """Parse a Retry-After header and return the delay in seconds, or None if it is missing or invalid.

    The value is a number or an HTTP date (RFC 9110 §10.2.3). A date is compared with the response's `date`
    header if there is one, so an incorrect local clock cannot extend the delay
    (rule: own-clock-prolongs-nothing).

    The delay is capped at one hour. One request per hour is a negligible load, and the cap prevents a wrong
    year in the header from stopping requests for a year.
    """
    if value is None:
        return None
    text = value.strip()
    if text.isascii() and text.isdigit():
        return min(float(text[:9]), MAX_RETRY_AFTER_SECONDS)
    retry_at = _parse_http_date(text)
    if retry_at is None:
        return None
    seconds = (retry_at - (_parse_http_date(date) or now)).total_seconds()
    return min(max(seconds, 0.0), MAX_RETRY_AFTER_SECONDS)


def seconds_until_reset(value: str | None, now: datetime, date: str | None = None) -> float | None:
    """Return the seconds until a rate limit resets, or None if the header is missing or invalid.

    The header contains either a number of seconds or a Unix timestamp, which is in milliseconds if it has
    more than ten digits.
    """
    text = (value or "").strip()
    if not text.isascii() or not text.isdigit():
        return None
    seconds = float(text[:16])
    if seconds >= _MIN_UNIX_MILLISECONDS:
        seconds /= 1000
    if seconds > _MIN_UNIX_TIMESTAMP:
        seconds -= (_parse_http_date(date) or now).timestamp()
    return min(max(seconds, 0.0), MAX_RETRY_AFTER_SECONDS)


def _parse_http_date(text: str | None) -> datetime | None:
    try:
        parsed = parsedate_to_datetime(text or "")
    except ValueError:
        return None
    return parsed if parsed.tzinfo is not None else parsed.replace(tzinfo=UTC)
