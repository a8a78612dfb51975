"""An impossible value in a conflict is rejected, and an unlikely one needs a confirmation."""

from datetime import date
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.features.records.conflicts.entered_values import doubt_about
from support.console.actions import Click, find_form, open_page
from support.console.server import console_env
from support.memory.app import mappings

BORN = ("1970-03-04", "1970-03-05")
NAMES = ("Ежова", "Чижова")


def check(field: str, value: str, current: tuple[str, str]) -> str:
    try:
        doubt = doubt_about(mappings()["policy"], field, value, current, date(2027, 1, 5))
    except Fatal:
        return "impossible"
    return "unlikely" if doubt else "usual"


@pytest.mark.parametrize(
    ("field", "value", "current", "expected"),
    [
        ("last_name", "Петрова-Водкина", NAMES, "usual"),
        ("patronymic", "Гейдар оглы", NAMES, "usual"),
        ("last_name", "Петрoва", NAMES, "unlikely"),  # with a Latin letter
        ("last_name", "петрова", NAMES, "unlikely"),
        ("last_name", "12345 <b>", NAMES, "impossible"),
        ("last_name", "Петрова2", ("Петрова2", "Ежова"), "usual"),
        ("birth_date", "1970-04-03", BORN, "usual"),
        ("birth_date", "2007-03-04", BORN, "unlikely"),
        ("birth_date", "2027-01-06", BORN, "impossible"),
        ("birth_date", "1790-03-04", BORN, "impossible"),
        ("valid_to", "2099-12-31", ("2030-01-01", "2031-01-01"), "unlikely"),
        ("insurer_name", "2090-01-01 <b>", NAMES, "usual"),
    ],
)
def test_value_is_classified(field: str, value: str, current: tuple[str, str], expected: str) -> None:
    assert check(field, value, current) == expected


@pytest.mark.slow
async def test_only_a_confirmed_unlikely_value_is_written(tmp_path: Path) -> None:
    route = "/conflicts/{id_:int}"
    async with console_env(tmp_path) as env, env.browser("operator") as client:
        await env.create_conflicts(1)
        page = await open_page(client, "/conflicts/1")
        for value, text in (("12345 <b>", "cannot contain digits"), ("Ezhova", "This name is unusual")):
            click = Click("/conflicts/1", "^Apply$", {"answer": "set", "value": value})
            response, location = await find_form(page, click, route).submit(client)
            assert (text in response.text_content(), location) == (True, "")
        await find_form(response, Click("/conflicts/1", "^Confirm$"), route).submit(client)
        await env.backend.synchronize()
        assert env.backend.emias.doc("policy", *env.backend.emias.refs("policy"))["lastName"] == "Ezhova"
