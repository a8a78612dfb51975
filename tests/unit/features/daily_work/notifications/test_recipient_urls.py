"""A recipient's contact details are converted to notification URLs with the configured templates."""

import pytest

from medmost.config.settings import Recipient
from medmost.domain.values.contacts import ContactMethod
from medmost.features.daily_work.notifications.contact_urls import (
    address_labels,
    sample_urls,
    with_method_urls,
)
from medmost.features.daily_work.notifications.sender import recipients

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
TOKEN = "123456789:AAF1234567890abcdefghijklmnopqrstuvw"
URL_TEMPLATES: dict[ContactMethod, str] = {
    "mail": "mailtos://medmost:word@mail.example.ru?to={to}",
    "telegram": f"tgram://{TOKEN}/{{to}}",
}


def test_contacts_are_expanded_with_the_configured_templates() -> None:
    person = Recipient(
        name="Анна", urls=("json://example.ru",), mail="anna@example.ru", telegram="@duty_channel"
    )
    expanded = with_method_urls(person, URL_TEMPLATES)
    assert expanded.urls[0] == "json://example.ru"
    assert [recipients(url) for url in expanded.urls[1:]] == [
        ("targets (False, 'anna@example.ru')",),
        ("targets ('@duty_channel', None)",),
    ]
    assert address_labels(expanded) == ["json", "mail", "telegram"]
    assert all("{to}" not in address for address in sample_urls(URL_TEMPLATES))


def test_removed_contact_method_leaves_an_empty_url_in_its_position() -> None:
    person = Recipient(name="Анна", mail="anna@example.ru", telegram="123456789")
    urls = with_method_urls(person, {"telegram": URL_TEMPLATES["telegram"]}).urls
    assert (urls[0], recipients(urls[0])) == ("mail://", ("",))
    assert urls[1].endswith("/123456789")
