"""Parse CDA timestamps, such as `202612011015+0300`."""

import re
from datetime import UTC, date, datetime, timedelta, timezone
from typing import Final

_TIMESTAMP: Final = re.compile(
    r"(?P<date>\d{8})(?P<time>(?:\d\d){1,3})(?:\.\d+)?(?:Z|(?P<sign>[+-])(?P<hours>\d\d):?(?P<minutes>\d\d)?)"
)


def parse_timestamp(text: str) -> datetime | None:
    """Return the moment that a CDA timestamp names, or None unless it has a valid time and time zone.

    The offset may omit its minutes (`+04`), as it does in some of the ministry's sample documents.
    """
    match = _TIMESTAMP.fullmatch(text.strip())
    if match is None:
        return None
    offset = timedelta(hours=int(match["hours"] or 0), minutes=int(match["minutes"] or 0))
    try:
        zone = timezone(-offset if match["sign"] == "-" else offset) if offset else UTC
        return datetime.strptime(match["date"] + match["time"].ljust(6, "0"), "%Y%m%d%H%M%S").replace(
            tzinfo=zone
        )
    except ValueError:
        return None


def parse_date(text: str) -> date | None:
    """Return the date part of a CDA timestamp, or None if it is incomplete or invalid."""
    digits = text.strip()[: len("20261201")]
    try:
        return date.fromisoformat(digits) if digits.isdecimal() else None
    except ValueError:
        return None
