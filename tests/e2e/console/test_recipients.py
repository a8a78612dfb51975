"""Whoever gets notices is entered at the console by mail, Telegram or phone, and hears of trouble there."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from medmost.config.settings import Notices
from support.console.server import Client, office
from support.e2e.smtp_server import Letters, mail_server

pytestmark = pytest.mark.filterwarnings(
    "ignore:'imghdr' is deprecated:DeprecationWarning"
)  # Apprise imports it


async def enter(client: Client, **fields: str) -> tuple[int, str]:
    form = {"name": "Анна", "least": "warning", "after": "0", "_csrf": client.mark} | fields
    async with client.session.post("/notices/contacts", data=form) as answer:
        return answer.status, await answer.text()


async def test_a_mail_is_enough_to_get_notices(tmp_path: Path) -> None:
    letters = Letters()
    with mail_server(letters) as port:
        way = f"mailto://127.0.0.1:{port}?from=medmost@example.org&to={{to}}&mode=insecure"
        async with office(tmp_path, notices=Notices(mail=way)) as here, here.browser("senior") as client:
            status, page = await enter(client, mail=" anna@example.org ")
            assert (status, '<td data-label="Куда">Почта</td>' in page) == (200, True)
            assert (await here.does("notices.test"))[1] == [
                {"name": "Анна", "channel": "mail", "taken": True}
            ]
    assert [letter["to"] for letter in letters.taken] == ["anna@example.org"]


WRONG = (
    ({"mail": "anna"}, "mail", "нет знака @"),
    ({"telegram": "Анна"}, "telegram", "номер чата"),
    ({"phone": "+79161234567"}, "phone", "нет notices.phone"),
    ({"urls": "nowhere://x"}, "urls", "адреса Apprise"),
    ({}, "mail", "куда писать"),
    ({"mail": "anna@example.org", "duty": "всегда"}, "duty", "дежурство пишется"),
)
"""What is entered, the field that is wrong, and why."""


async def test_the_field_that_is_wrong_says_why(tmp_path: Path) -> None:
    ways = Notices(mail="mailto://127.0.0.1?to={to}", telegram="json://127.0.0.1/{to}")
    async with office(tmp_path, notices=ways) as here, here.browser("senior") as client:
        for fields, field, why in WRONG:
            status, page = await enter(client, **fields)
            assert status == 400, fields
            (said,) = re.findall(rf'id="wrong-{field}">([^<]*)<', page)
            assert why in said
            assert page.count("aria-invalid=true") == 1, fields
            assert all(text in page for text in fields.values()), "what was typed is kept"
            assert not here.app.notifier.people
