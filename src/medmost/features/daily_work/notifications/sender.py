"""Send notifications through Apprise. Its plugins block, so they run in a thread."""

import asyncio
import copy
import ssl
from collections.abc import Callable
from contextvars import ContextVar
from functools import cache, lru_cache, wraps
from typing import Any, Final

from medmost.crypto.tls import trust_machine
from medmost.features.daily_work.notifications.apprise_urls import load_plugin
from medmost.features.daily_work.notifications.attempts import capture_apprise_warnings, current_attempt
from medmost.features.daily_work.notifications.mail import send_email

COPY_ATTRIBUTES: Final = ("cc", "bcc")
RECIPIENT_ATTRIBUTES: Final = (
    "targets",
    *COPY_ATTRIBUTES,
    "channels",
    "channel_ids",
    "rooms",
    "topics",
    "groups",
    "users",
    "dm_users",
    "members",
    "devices",
    "phone",
    "target_phones",
    "target_groups",
    "target_users",
)
"""The attributes in which Apprise plugins store the recipients of a URL."""
_is_sending = ContextVar("is_sending", default=False)


async def apprise_send(url: str, title: str, body: str, recipient: str = "") -> bool:
    """Send a notification to an Apprise URL (https://appriseit.com), and return whether it was accepted.

    If `recipient` is set, it must be a value returned by `recipients`, and only that recipient is notified.
    Otherwise, all recipients in the URL are notified.
    """
    return await asyncio.to_thread(_send, url, title, body, recipient)


def is_valid_url(url: str) -> bool:
    """Return whether Apprise can parse the URL. Makes no network requests."""
    return load_plugin(url) is not None


@lru_cache(maxsize=256)
def recipients(url: str) -> tuple[str, ...]:
    """Return all recipients of a URL, including CC and BCC. Return `("",)` if it specifies none."""
    plugin = load_plugin(url)
    return (plugin is not None and tuple(_split_by_recipient(plugin))) or ("",)


def _split_by_recipient(plugin: Any) -> dict[str, Any]:
    """Return a copy of the plugin for each recipient, keyed by recipient name."""
    attributes: dict[str, Any] = {name: getattr(plugin, name, None) for name in RECIPIENT_ATTRIBUTES}
    lists = {name: members for name, members in attributes.items() if isinstance(members, list | tuple | set)}
    targets = lists.get("targets", ())
    has_names = any(isinstance(target, tuple) for target in targets)  # (name, address)
    addressed = {str(target[-1] if has_names else target) for target in targets}
    plugins = {}
    for name, members in lists.items():
        for recipient in sorted(members, key=str):
            if name in COPY_ATTRIBUTES and recipient in addressed:
                continue
            addressed |= {str(recipient)} if name in COPY_ATTRIBUTES else set()
            clone = copy.copy(plugin)
            for other, value in lists.items():
                setattr(clone, other, type(value)())
            if name in COPY_ATTRIBUTES:  # an email needs a primary recipient
                clone.targets = [(False, recipient) if has_names else recipient]
            else:
                setattr(clone, name, type(members)((recipient,)))
            plugins[f"{name} {recipient}"] = clone
    return plugins


def _send(url: str, title: str, body: str, recipient: str) -> bool:
    import apprise
    from apprise.plugins.email import NotifyEmail

    capture_apprise_warnings()
    plugin = load_plugin(url)
    if plugin is not None and recipient:
        plugin = _split_by_recipient(plugin).get(recipient)
    if plugin is None:
        return False
    if type(plugin) is NotifyEmail and plugin.targets:  # its subclasses implement other protocols
        attempt = current_attempt()
        try:
            send_email(plugin, title, body, attempt.ca)
        except OSError as error:
            attempt.error = str(error)
            return False
        return True
    client = apprise.Apprise(asset=plugin.asset)
    client.add(plugin)
    _adapt_tls_contexts()
    with _is_sending.set(True):
        return bool(client.notify(title=title, body=body, body_format=apprise.NotifyFormat.TEXT))


@cache
def _adapt_tls_contexts() -> None:
    """Give the TLS contexts that Apprise creates medmost's trust. Those of other callers stay as they are.

    Apprise takes no context. A bundle of CAs is not enough, because its strict mode would still reject a CA
    without a key usage extension.
    """
    import urllib3.connection

    def adapted(create: Callable[..., ssl.SSLContext]) -> Callable[..., ssl.SSLContext]:
        @wraps(create)
        def create_context(*args: Any, **options: Any) -> ssl.SSLContext:
            context = create(*args, **options)
            return trust_machine(context) if _is_sending.get() else context

        return create_context

    for module, name in ((urllib3.connection, "create_urllib3_context"), (ssl, "create_default_context")):
        setattr(module, name, adapted(getattr(module, name)))
