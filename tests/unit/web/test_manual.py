"""The documentation inside the console: every code leads to what to do, every link stays inside."""

from __future__ import annotations

import re

import pytest

from medmost.console import manual
from medmost.i18n.brakes import DRIFTS, REASONS
from medmost.i18n.names import Lang
from medmost.server.run import WAITS_FOR_A_PERSON


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_every_trouble_has_its_steps(lang: Lang) -> None:
    for code in (
        *WAITS_FOR_A_PERSON.values(),
        *REASONS,
        *DRIFTS,
        "MM-DELIVERY-DEAD",
        "MM-SYS-DOWN",
        "MM-STALE",
    ):
        found = manual.explained(code, lang)
        assert found is not None, code
        assert found.meaning, code
        assert found.remedy, code


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_parts_that_codes_name_exist(lang: Lang) -> None:
    told = manual.codes(lang)
    assert len(told) > 150
    for code, (_, remedy) in told.items():
        found = manual.explained(code, lang)
        assert found is not None
        assert bool(found.steps) == ("recovery.md#" in remedy), code


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_pages_link_to_pages_that_exist(lang: Lang) -> None:
    names = [name for name, _ in manual.titles(lang)]
    assert names[0] == "index"
    for name in names:
        html = manual.page(name, lang) or ""
        assert set(re.findall(r'href="/help/([a-z-]+)["#]', html)) <= set(names), name
        files = re.findall(r'"/help/files/([^"]+)"', html)
        assert [file for file in files if manual.file(file) is None] == [], name
        assert not re.search(r'href="[^"]*\.md', html), name
        assert not re.search(r'<(pre|table)(?! tabindex="0")', html), f"{name}: nobody scrolls it by keys"


@pytest.mark.parametrize("name", ["../errors", "nothing", "Index", ""])
def test_nothing_else_is_a_page(name: str) -> None:
    assert manual.page(name, "ru") is None


def test_pictures_come_with_their_type() -> None:
    picture = manual.file("images/console.png")
    assert picture is not None
    assert picture[0].startswith(b"\x89PNG")
    assert picture[1] == "image/png"


@pytest.mark.parametrize(
    "name", ["../manual.py", "images/../../app.py", "images/none.png", "en/index.md", "images"]
)
def test_nothing_else_is_a_file(name: str) -> None:
    assert manual.file(name) is None


def test_an_unknown_code_is_not_explained() -> None:
    assert manual.explained("MM-NOTHING-SUCH", "ru") is None
