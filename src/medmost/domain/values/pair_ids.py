"""The display format of pair IDs, whose prefix distinguishes them from 16-digit policy numbers."""

import re
from typing import Final

_PAIR_ID: Final = re.compile(r"(?:№ *|[PpРр]-)?([0-9]{1,18})")
"""The prefix may be typed in a Latin or Cyrillic keyboard layout."""


def format_pair_id(pair: int | str) -> str:
    """Return a pair ID as it is displayed to users. JSON and URLs contain the plain number."""
    return f"P-{pair}"


def parse_pair_id(text: str) -> int | None:
    """Return the pair ID in `text`, with or without its prefix, or None if `text` is not an ID."""
    match = _PAIR_ID.fullmatch(text.strip())
    return int(match[1]) if match else None
