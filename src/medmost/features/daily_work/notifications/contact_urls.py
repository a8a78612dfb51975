"""Build Apprise URLs from a contact's email address, Telegram chat and phone number.

The settings `notices.mail`, `notices.telegram` and `notices.phone` each contain an Apprise URL template, with
`{to}` in place of the recipient. Users can therefore enter an ordinary address instead of a URL.
"""

from collections.abc import Mapping
from typing import Final
from urllib.parse import quote

import msgspec

from medmost.config.settings import Recipient
from medmost.domain.values.contacts import CONTACT_METHODS, ContactMethod

UrlTemplates = Mapping[ContactMethod, str]
"""The URL template of each configured contact method."""
_SAMPLE_RECIPIENTS: Final[Mapping[ContactMethod, str]] = {
    "mail": "a@example.ru",
    "telegram": "1",
    "phone": "79160000000",
}


def sample_urls(url_templates: UrlTemplates) -> list[str]:
    """Return a sample URL for each configured method, from which the method's host can be determined."""
    return [_build_url(url_templates, method, _SAMPLE_RECIPIENTS[method]) for method in url_templates]


def with_method_urls(person: Recipient, url_templates: UrlTemplates) -> Recipient:
    """Return the contact with URLs for its email, chat and phone appended to `urls`.

    If a method is no longer configured, it gets a placeholder URL that cannot be sent to, so the indexes of
    the other URLs do not change.
    """
    method_urls = [
        _build_url(url_templates, method, getattr(person, method)) for method in _methods_of(person)
    ]
    return msgspec.structs.replace(person, urls=(*person.urls, *method_urls)) if method_urls else person


def address_labels(person: Recipient) -> list[str]:
    """Return a label for each URL of a `with_method_urls` result: the contact method or the URL scheme."""
    methods = _methods_of(person)
    explicit_urls = person.urls[: len(person.urls) - len(methods)]
    return [*(url.partition("://")[0] for url in explicit_urls), *methods]


def _methods_of(person: Recipient) -> list[ContactMethod]:
    return [method for method in CONTACT_METHODS if getattr(person, method)]


def _build_url(url_templates: UrlTemplates, method: ContactMethod, recipient: str) -> str:
    return (
        url_templates[method].replace("{to}", quote(recipient.lstrip("+"), safe=""))
        if method in url_templates
        else f"{method}://"
    )
