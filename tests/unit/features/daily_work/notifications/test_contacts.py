"""Tests for adding notification contacts in the console, by email, Telegram or phone."""

import re
from pathlib import Path

import pytest

from medmost.config.settings import NotificationSettings
from medmost.features.daily_work.notifications.service import check_duty
from medmost.features.daily_work.notifications.views import DEFAULT_EVENTS
from support.console.action_cases.accounts import with_mail
from support.console.actions import Click, find_form, open_page
from support.console.server import Client, console_env
from support.e2e.smtp_server import MailHandler, mail_server

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),  # imported by Apprise
]


async def add_contact(client: Client, events=DEFAULT_EVENTS, **fields: str) -> tuple[int, str]:
    form = {
        "name": "Анна",
        "least": "warning",
        "after": "0",
        "seen": "?",
        "_csrf": client.csrf_token,
    } | fields
    form = [*form.items(), *(("events", event) for event in events)]
    async with client.session.post("/notices/contacts", data=form) as response:
        return response.status, await response.text()


async def test_contact_without_events_is_rejected(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("senior") as client:
        _, page = await add_contact(client, events=(), urls="json://example.org")
        assert "select at least one event" in page or "выберите хотя бы одно событие" in page
        assert "Анна" not in str((await env.operate("notices.rules"))[1]["people"])


async def test_contact_with_only_email_is_notified(tmp_path: Path) -> None:
    inbox = MailHandler()
    with mail_server(inbox) as port:
        url_template = f"mailto://127.0.0.1:{port}?from=medmost@example.org&to={{to}}&mode=insecure"
        async with (
            console_env(tmp_path, notices=NotificationSettings(mail=url_template)) as env,
            env.browser("senior") as client,
        ):
            status, page = await add_contact(client, mail=" anna@example.org ")
            assert (status, '<td data-label="Каналы">Почта</td>' in page) == (200, True)
            assert (await env.operate("notices.test"))[1] == [
                {"name": "Анна", "channel": "mail", "taken": True}
            ]
    assert [message["to"] for message in inbox.messages] == ["anna@example.org"]


INVALID_CONTACTS = (
    ({"mail": "anna"}, "mail", "нет знака @"),
    ({"telegram": "Анна"}, "telegram", "номер чата"),
    ({"phone": "+79161234567"}, "phone", "не задано notices.phone"),
    ({"urls": "nowhere://x"}, "urls", "адреса Apprise"),
    ({}, "mail", "куда писать"),
    ({"mail": "anna@example.org", "duty": "всегда"}, "duty", "дежурство пишется"),
)
"""The submitted form, the invalid field and the expected error message."""


async def test_invalid_field_displays_error(tmp_path: Path) -> None:
    settings = NotificationSettings(mail="mailto://127.0.0.1?to={to}", telegram="json://127.0.0.1/{to}")
    async with console_env(tmp_path, notices=settings) as env, env.browser("senior") as client:
        for fields, field, expected in INVALID_CONTACTS:
            status, page = await add_contact(client, **fields)
            assert status == 400, fields
            (message,) = re.findall(rf'id="error-{field}">([^<]*)<', page)
            assert expected in message
            assert page.count("aria-invalid=true") == 1, fields
            assert all(text in page for text in fields.values()), "the input is preserved"
            assert not env.app.notifier.recipients


async def test_edit_retains_what_the_form_does_not_display(tmp_path: Path) -> None:
    url = "json://user:secret@127.0.0.1/duty"
    async with with_mail(tmp_path) as env, env.browser("senior") as client:
        stored = {"urls": [url], "kinds": ["visit"], "events": ["outage"], "duty": ["daily 08:00-20:00"]}
        await env.operate("notices.contact", name="Anna", mail="ana@example.org", after=15, **stored)

        async def edit(**fields: str) -> str:
            page = await open_page(client, "/notices")
            assert "secret" not in page.xpath("string(//details//textarea[@name='urls'])")
            form = find_form(page, Click("/notices", "^Apply the changes", fields), "/notices/contacts")
            return (await form.submit(client))[1]

        assert await edit() == "/notices?said=nothing"
        await edit(mail="anna@example.org")
        person = env.app.notifier.recipients[1000]
        assert (person.mail, person.urls[0], person.kinds) == ("anna@example.org", url, ("visit",))
        await edit(remove_urls="on")
        assert url not in env.app.notifier.recipients[1000].urls
        async with env.browser("operator") as other:
            assert "anna@" not in str((await other.request("GET", "/api/v1/notices/rules"))[1])


async def test_check_warns_about_hours_without_a_contact(tmp_path: Path) -> None:
    async with with_mail(tmp_path) as env:
        assert await check_duty(env.app) == []
        await env.operate("notices.contact", name="Anna", mail="anna@example.org", duty=["daily 08:00-20:00"])
        await env.operate("notices.contact", name="Vera", mail="vera@example.org", events=["patient"])
        (finding,) = await check_duty(env.app)
        assert (finding.code, ": 84" in str(finding)) == ("MM-CHECK-DUTY", True)
        await env.operate("notices.contact", name="Oleg", mail="oleg@example.org", duty=["daily 20:00-08:00"])
        assert await check_duty(env.app) == []


async def test_id_of_a_removed_contact_is_not_reused(tmp_path: Path) -> None:
    async with with_mail(tmp_path) as env:
        await env.operate("notices.contact", name="Anna", mail="anna@example.org")
        await env.operate("notices.contact.remove", name="Anna")
        await env.operate("notices.contact", name="Boris", mail="boris@example.org")
        assert list(env.app.notifier.recipients) == [1001]
