"""Tests for adding notification contacts in the console, by email, Telegram or phone."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from medmost.config.settings import NotificationSettings
from support.console.server import Client, console_env
from support.e2e.smtp_server import MailHandler, mail_server

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),  # imported by Apprise
]


async def add_contact(client: Client, **fields: str) -> tuple[int, str]:
    form = {"name": "Анна", "least": "warning", "after": "0", "_csrf": client.csrf_token} | fields
    async with client.session.post("/notices/contacts", data=form) as response:
        return response.status, await response.text()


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
