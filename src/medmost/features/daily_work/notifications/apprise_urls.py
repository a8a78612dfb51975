"""Parse Apprise URLs (https://appriseit.com)."""

import re
from typing import Any, Final

RESPONSE_SECONDS: Final = 60.0
"""How long to wait for a response. After a timeout, a message that has arrived would be sent again."""
_READ_TIMEOUT: Final = re.compile(r"[?&]rto=", re.IGNORECASE)
_RECIPIENTS: Final = re.compile(r"[?&](?:to|cc|bcc)=[^&]*", re.IGNORECASE)
_SEMICOLONS: Final = re.compile(r";|%3B", re.IGNORECASE)


def load_plugin(url: str) -> Any:
    """Return the Apprise plugin for a URL, or None if the URL is invalid. Makes no network requests."""
    import apprise

    asset = apprise.AppriseAsset(
        app_id="medmost",
        app_desc="medmost",
        async_mode=False,  # the caller already runs in a worker thread
        storage_mode=apprise.PersistentStoreMode.MEMORY,  # never write addresses to disk
    )
    plugin = apprise.Apprise.instantiate(_normalize_separators(url), asset=asset, suppress_exceptions=True)
    if not isinstance(plugin, apprise.NotifyBase):
        return None
    if not _READ_TIMEOUT.search(url):
        plugin.socket_read_timeout = max(plugin.socket_read_timeout, RESPONSE_SECONDS)
    return plugin


def _normalize_separators(url: str) -> str:
    """Replace Outlook-style semicolons between the recipients of an email URL with commas."""
    if not url.lower().startswith("mailto"):
        return url
    return _RECIPIENTS.sub(lambda match: _SEMICOLONS.sub(",", match[0]), url)
