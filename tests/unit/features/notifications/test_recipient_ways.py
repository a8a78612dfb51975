"""Mail, Telegram and phone of somebody who gets notices lead where the configuration says."""

from __future__ import annotations

import pytest

from medmost.config.settings import Person
from medmost.domain.values.contacts import ContactMethod
from medmost.features.notifications.contact_urls import names_of_addresses, sample_addresses, with_addresses
from medmost.features.notifications.sender import recipients

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
TOKEN = "123456789:AAF1234567890abcdefghijklmnopqrstuvw"
WAYS: dict[ContactMethod, str] = {
    "mail": "mailtos://medmost:word@mail.example.ru?to={to}",
    "telegram": f"tgram://{TOKEN}/{{to}}",
}


def test_people_are_reached_as_the_configuration_says() -> None:
    person = Person(
        name="Анна", urls=("json://example.ru",), mail="anna@example.ru", telegram="@duty_channel"
    )
    reached = with_addresses(person, WAYS)
    assert reached.urls[0] == "json://example.ru"
    assert [recipients(url) for url in reached.urls[1:]] == [
        ("targets (False, 'anna@example.ru')",),
        ("targets ('@duty_channel', None)",),
    ]
    assert names_of_addresses(reached) == ["json", "mail", "telegram"]
    assert all("{to}" not in address for address in sample_addresses(WAYS))


def test_a_way_that_is_taken_away_leads_nowhere_and_keeps_its_place() -> None:
    person = Person(name="Анна", mail="anna@example.ru", telegram="123456789")
    urls = with_addresses(person, {"telegram": WAYS["telegram"]}).urls
    assert (urls[0], recipients(urls[0])) == ("mail://", ("",))
    assert urls[1].endswith("/123456789")
