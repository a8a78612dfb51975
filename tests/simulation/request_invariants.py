"""Invariants on the requests that medmost sends, which must hold regardless of the responses.

This module imports nothing from medmost.
"""

from collections.abc import Iterable
from email.utils import parsedate_to_datetime

Part = tuple[str, tuple[str, str], str]
"""One operation in a request: the call type, (collection, record ID) and the expected version."""
WRITES = ("create", "put", "delete")
DATE_RESOLUTION_SECONDS = 1.0
"""The tolerance for HTTP dates, which have a resolution of one second."""
ASYNC_RESULT_TIMEOUT = 3600.0
"""Seconds that medmost must wait for an accepted asynchronous write before it retries."""


class RequestChecker:
    """A checker for the requests from one process to one system. It appends violations to `problems`."""

    def __init__(self, side: str, problems: list[str]) -> None:
        self.side = side
        self.problems = problems
        self._retry_at: dict[tuple[str, str], float] = {}  # (API, call type) -> end of Retry-After
        self._writing: dict[tuple[str, str], float] = {}  # record -> timeout of its current write
        self._accepted: dict[tuple[str, str], tuple[str, float]] = {}
        """Accepted asynchronous writes: record -> (expected version, time on medmost's clock)."""

    def check_request(
        self,
        now: float,
        call: str,
        api: str,
        record_key: tuple[str, str],
        paused_at: float | None,
        grace_seconds: float,
        timeout: float,
        version: str,
        local_time: float,
    ) -> None:
        """Check a request at the moment it is sent.

        Args:
            api: The API that is called. Each API has its own rate limit.
            record_key: The collection and the record ID, or the pair ID for a create.
            paused_at: The time at which an operator paused the system, if it is paused.
            grace_seconds: How long after a pause an already claimed write may still be sent.
            timeout: Seconds after which medmost abandons the request.
            version: The version that an update expects.
            local_time: The current time on medmost's clock.
        """
        if (early := self._retry_at.get((api, call), now) - now) > 0:
            self.problems.append(
                f"too-early: {call} to {self.side} {early:.1f} s before Retry-After had passed"
            )
        if call not in WRITES:
            return
        if now < self._writing.get(record_key, now):
            self.problems.append(
                f"order: concurrent writes of {record_key[0]} {record_key[1]} to {self.side}"
            )
        self._writing[record_key] = now + timeout
        accepted_version, since = self._accepted.get(record_key, ("", 0.0))
        if version and accepted_version == version and local_time - since < ASYNC_RESULT_TIMEOUT:
            self.problems.append(
                f"idempotency: {call} of {record_key[0]} {record_key[1]} repeated "
                f"although {self.side} accepted it"
            )
        if paused_at is not None and now - paused_at > grace_seconds:
            self.problems.append(
                f"{call} of {record_key[0]} to {self.side} {now - paused_at:.0f} s "
                "after an operator paused it"
            )

    def record_finished(self, parts: Iterable[Part]) -> None:
        """Record that a request and all its writes have finished."""
        for _, record_key, _ in parts:
            self._writing.pop(record_key, None)

    def record_accepted(self, parts: Iterable[Part], local_time: float) -> None:
        """Record that the system has accepted these writes for asynchronous processing."""
        for _, record_key, version in parts:
            self._accepted[record_key] = version, local_time

    def record_response(self, now: float, call: str, api: str, status: int, headers: dict[str, str]) -> None:
        """Record the `Retry-After` delay of a 429 response for later calls of the same type."""
        if status == 429 and (seconds := _parse_retry_after(headers)) > 0:
            self._retry_at[api, call] = max(self._retry_at.get((api, call), 0.0), now + seconds)


def _parse_retry_after(headers: dict[str, str]) -> float:
    """Return the `Retry-After` delay in seconds, or 0 if the header is missing or invalid."""
    header = headers.get("Retry-After", "")
    if header.lstrip("-").isdigit():
        return float(header)
    try:
        until = parsedate_to_datetime(header)
        sent = parsedate_to_datetime(headers["Date"])
    except ValueError, TypeError, KeyError:
        return 0.0
    return (until - sent).total_seconds() - DATE_RESOLUTION_SECONDS
