"""Turns the mail, the Telegram chat and the phone of somebody who gets notices into addresses of Apprise.

The configuration says once how each is reached (`notices.mail`, `notices.telegram`, `notices.phone`): an
address of Apprise with `{to}` in place of the person. So people enter an address as they know it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from urllib.parse import quote

import msgspec

from medmost.config.settings import Person
from medmost.domain.values.contacts import CONTACT_METHODS, ContactMethod

Ways = Mapping[ContactMethod, str]
"""How people are reached: the addresses with `{to}`, those alone that are configured."""
_SAMPLES: Final[Mapping[ContactMethod, str]] = {
    "mail": "a@example.ru",
    "telegram": "1",
    "phone": "79160000000",
}


def sample_addresses(ways: Ways) -> list[str]:
    """Returns an address by each way: it names the host that the way leads to."""
    return [_address(ways, way, _SAMPLES[way]) for way in ways]


def with_addresses(person: Person, ways: Ways) -> Person:
    """Returns the person with mail, chat and phone among the addresses of Apprise, behind all others.

    A way that is no longer configured keeps its place, with an address that nothing can be sent to.
    """
    own = [_address(ways, way, getattr(person, way)) for way in _used(person)]
    return msgspec.structs.replace(person, urls=(*person.urls, *own)) if own else person


def names_of_addresses(person: Person) -> list[str]:
    """Names each address of `with_addresses`: the way, or the scheme of an address of Apprise."""
    used = _used(person)
    others = person.urls[: len(person.urls) - len(used)]
    return [*(url.partition("://")[0] for url in others), *used]


def _used(person: Person) -> list[ContactMethod]:
    return [way for way in CONTACT_METHODS if getattr(person, way)]


def _address(ways: Ways, way: ContactMethod, to: str) -> str:
    return ways[way].replace("{to}", quote(to.lstrip("+"), safe="")) if way in ways else f"{way}://"
