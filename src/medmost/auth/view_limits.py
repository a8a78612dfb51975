"""An hourly limit on record views.

If a user exceeds the limit, the user must give a reason and the security officer is notified.
"""

from collections.abc import Callable
from typing import Final

HOUR: Final = 3600.0
RECORD_ROUTES: Final = (
    "/pairs/{pair}",
    "/api/v1/pairs/{pair}",
    "/pairs/{pair}/identity",
    "/api/v1/pairs/{pair}/identity",
    "/api/v1/pairs/{pair}/reports",
    "/patients/{pair}",
    "/api/v1/patients/{pair}",
    "/conflicts/{id_}",
    "/api/v1/conflicts/{id_}",
    "/documents/{id_}/file",
    "/runs/{what}/{id_}/findings/{number}",
    "/api/v1/runs/{what}/{id_}/findings/{number}",
    "/api/v1/documents/{id_}",
)
"""Routes that display a single record."""


class RecordViewLimiter:
    """A per-process counter of the records that each user views.

    `max_per_hour` is the number of distinct records that a user may view without a reason. 0 disables the
    limit.
    """

    def __init__(self, max_per_hour: int, now: Callable[[], float]) -> None:
        self._max_per_hour = max_per_hour
        self._now = now
        self._viewed: dict[str, dict[str, float]] = {}  # user -> record -> time of last view
        self._explained_at: dict[str, float] = {}
        self._alerted_at: dict[str, float] = {}

    def allows(self, name: str, record: str) -> bool:
        """Return whether the user may view `record`, and count the view if so.

        A record that the user viewed in the last hour does not count again.
        """
        now = self._now()
        viewed = {
            other: viewed_at
            for other, viewed_at in self._viewed.get(name, {}).items()
            if viewed_at > now - HOUR
        }
        self._viewed[name] = viewed
        explained = now - self._explained_at.get(name, -HOUR) < HOUR
        if (
            self._max_per_hour
            and record not in viewed
            and len(viewed) >= self._max_per_hour
            and not explained
        ):
            return False
        viewed[record] = now
        return True

    def should_alert(self, name: str) -> bool:
        """Return whether to send an alert about this user. Each user triggers at most one alert per hour."""
        now = self._now()
        is_due = now - self._alerted_at.get(name, -HOUR) >= HOUR
        self._alerted_at[name] = now if is_due else self._alerted_at[name]
        return is_due

    def explain(self, name: str) -> None:
        """Lift the limit for this user for one hour."""
        self._explained_at[name] = self._now()
