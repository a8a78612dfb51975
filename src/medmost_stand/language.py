"""The language of the simulator's startup messages, which the demo passes through to its user."""

import os


def localized(russian: str, english: str) -> str:
    """Return the English text if `MEDMOST_LANG` selects English, and the Russian text otherwise."""
    return english if os.environ.get("MEDMOST_LANG", "").lower().startswith("en") else russian
