"""The way out: Apprise, in a thread because its plugins block."""

from __future__ import annotations

import asyncio
import copy
from functools import lru_cache
from typing import Any, Final

from medmost.features.notifications.apprise_urls import plugin_of

COPIES: Final = ("cc", "bcc")
LISTS: Final = (
    "targets", *COPIES, "channels", "channel_ids", "rooms", "topics", "groups", "users", "dm_users",
    "members",
    "devices", "phone", "target_phones", "target_groups", "target_users",
)  # fmt: skip
"""Where Apprise's plugins keep those whom one address names."""


async def apprise_send(url: str, title: str, body: str, recipient: str = "") -> bool:
    """Sends one notice to one address (https://appriseit.com: mailto://, tgram://, …).

    False: it was not taken. `recipient`, one of `recipients`, is the only one who gets it; without it,
    everybody whom the address names.
    """
    return await asyncio.to_thread(_send, url, title, body, recipient)


def usable(url: str) -> bool:
    """Whether Apprise understands an address; asks nobody."""
    return plugin_of(url) is not None


@lru_cache(maxsize=256)
def recipients(url: str) -> tuple[str, ...]:
    """Names everybody whom one address reaches, copies of a mail included.

    ("",): the address names nobody.
    """
    plugin = plugin_of(url)
    return (plugin is not None and tuple(_single(plugin))) or ("",)


def _single(plugin: Any) -> dict[str, Any]:
    """Divides a plugin: the name of each recipient -> the plugin for that one alone."""
    known: dict[str, Any] = {name: getattr(plugin, name, None) for name in LISTS}
    lists = {name: people for name, people in known.items() if isinstance(people, list | tuple | set)}
    targets = lists.get("targets", ())
    pairs = any(isinstance(target, tuple) for target in targets)  # (name, address)
    written = {str(target[-1] if pairs else target) for target in targets}
    alone = {}
    for name, people in lists.items():
        for person in sorted(people, key=str):
            if name in COPIES and person in written:
                continue
            written |= {str(person)} if name in COPIES else set()
            single = copy.copy(plugin)
            for other, value in lists.items():
                setattr(single, other, type(value)())
            if name in COPIES:  # a mail needs somebody whom it is for
                single.targets = [(False, person) if pairs else person]
            else:
                setattr(single, name, type(people)((person,)))
            alone[f"{name} {person}"] = single
    return alone


def _send(url: str, title: str, body: str, recipient: str) -> bool:
    import apprise

    plugin = plugin_of(url)
    if plugin is not None and recipient:
        plugin = _single(plugin).get(recipient)
    if plugin is None:
        return False
    post = apprise.Apprise(asset=plugin.asset)
    post.add(plugin)
    return bool(post.notify(title=title, body=body, body_format=apprise.NotifyFormat.TEXT))
