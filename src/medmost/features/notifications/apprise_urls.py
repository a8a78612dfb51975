"""Addresses as Apprise writes them (https://appriseit.com)."""

from __future__ import annotations

import re
from typing import Any, Final

_RECIPIENTS: Final = re.compile(r"[?&](?:to|cc|bcc)=[^&]*", re.IGNORECASE)
_SEMICOLONS: Final = re.compile(r";|%3B", re.IGNORECASE)


def plugin_of(url: str) -> Any:
    """Returns Apprise's plugin for an address; None: it understands nothing. Asks nobody."""
    import apprise

    asset = apprise.AppriseAsset(
        app_id="medmost",
        app_desc="medmost",
        async_mode=False,  # we are in a thread of our own already
        storage_mode=apprise.PersistentStoreMode.MEMORY,  # keeps addresses off the disk
    )
    plugin = apprise.Apprise.instantiate(_with_commas(url), asset=asset, suppress_exceptions=True)
    return plugin if isinstance(plugin, apprise.NotifyBase) else None


def _with_commas(address: str) -> str:
    """Parts the recipients of a mail by commas where somebody has used semicolons, as Outlook does."""
    if not address.lower().startswith("mailto"):
        return address
    return _RECIPIENTS.sub(lambda found: _SEMICOLONS.sub(",", found[0]), address)
