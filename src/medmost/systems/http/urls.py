"""Helpers for encoding parts of URLs."""

from collections.abc import Mapping
from urllib.parse import quote


def segment(text: str) -> str:
    """Encode one path segment. IDs are opaque and may contain any character."""
    return quote(text, safe="")


def query(parameters: Mapping[str, str | int | None]) -> str:
    """Build a query string, omitting parameters that are None.

    Never pass personal data. Searches use POST for that reason.
    """
    pairs = [
        f"{name}={quote(str(value), safe='')}" for name, value in parameters.items() if value is not None
    ]
    return "?" + "&".join(pairs) if pairs else ""
