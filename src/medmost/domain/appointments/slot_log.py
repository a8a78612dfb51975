"""How long the FHIR connector must remember Slots and visits to prevent a double booking."""

from datetime import timedelta
from math import ceil
from typing import Final

from medmost.domain.horizon import DAY_SECONDS

MAX_VISIT: Final = timedelta(hours=8)
"""How long before a booking a visit can start, and still be found to overlap it."""
HOURS_PER_WEEK: Final = 7 * 24


def expiry(ends_at: float) -> float:
    """Return when the entries about a Slot or a visit expire. Whole days do not reveal a visit's time."""
    return ceil((ends_at + MAX_VISIT.total_seconds()) / DAY_SECONDS) * DAY_SECONDS


def expiry_of_week(week: int) -> float:
    """Return when the entries about a week expire. Weeks are counted from 1970."""
    return expiry((week + 1) * HOURS_PER_WEEK * 3600 + DAY_SECONDS)
