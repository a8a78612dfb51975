"""Tests that pages display Russian or English labels instead of internal names.

This applies to fields, kinds, systems, stages and states.
"""

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from support.console.page_text import visible_text
from support.console.populated import populate_all_pages
from support.console.server import ConsoleEnv, console_env

PAGES = (
    "/",
    "/tasks",
    *(f"/tasks?cause={cause}" for cause in ("conflict", "resolved", "held", "dead", "report")),
    "/entries",
    "/entries/corrections",
    "/entries?state=any",
    "/bulk",
    "/documents",
    "/search",
    "/stages",
    "/gates/policy",
    "/runs",
    "/brakes",
    "/schedule",
    "/clinics",
    "/systems",
    "/mappings",
    "/mappings/policy/try",
    "/drift",
    "/notices",
    "/links",
    "/links/erase",
    "/journal",
    "/users",
    "/codes/MM-CONFLICT",
)
ROLES = {"/links": "link-officer", "/links/erase": "link-officer", "/journal": "auditor", "/users": "admin"}
ALLOWED_LATIN_WORDS = frozenset(
    "medmost English CSV HTML XLSX XLS ODS JSON OID ECDSA Apprise Telegram HTTP FHIR Excel Enter Ctrl anna "
    "json viewer operator "
    "clerk senior link-officer admin security auditor doctor test PAUSED link".split()
)
"""Terms that Russian also writes in Latin letters, and names and codes from the test data."""
INTERNAL_NAME = re.compile(r"\b[a-z]+(?:_[a-z]+)+\b|\b[a-z]+\[\d+\]|\{'|\b[a-z]+\.[a-z]+\b|\bNone\b|\bTrue\b")
"""Matches identifiers and Python literals, such as `submitted_at`, `history[0].at` and `{'conflict': 18`."""
_PAGE_TEXTS: dict[tuple[str, str], str] = {}
"""Page texts by path and language, shared by the tests because each fetch signs in."""


pytestmark = [
    pytest.mark.slow,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),  # imported by Apprise
]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def busy(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[tuple[ConsoleEnv, list[str]]]:
    async with console_env(tmp_path_factory.mktemp("office")) as env:
        paths = await populate_all_pages(env)
        excluded = ("/help", "/codes", "/entries/")  # documentation, and items without their own page
        yield env, [*PAGES, *(path for path in paths.values() if not path.startswith(excluded))]


async def page_text(env: ConsoleEnv, path: str, lang: str) -> str:
    if (path, lang) not in _PAGE_TEXTS:
        _PAGE_TEXTS[path, lang] = await _fetch_page_text(env, path, lang)
    return _PAGE_TEXTS[path, lang]


async def _fetch_page_text(env: ConsoleEnv, path: str, lang: str) -> str:
    options = {"params": {"lang": lang}, "headers": {"Accept": "text/html"}}
    async with (
        env.browser(ROLES.get(path, "senior")) as client,
        client.session.get(path, **options) as response,
    ):
        assert response.status == 200, path
        return visible_text(await response.text())


async def test_russian_pages_have_no_untranslated_words(
    busy: tuple[ConsoleEnv, list[str]], tmp_path: Path
) -> None:
    env, paths = busy
    latin_words = {
        path: set(re.findall(r"[A-Za-z][\w.\[\]-]+\w", await page_text(env, path, "ru")))
        - ALLOWED_LATIN_WORDS
        for path in paths
    }
    assert {path: names for path, names in latin_words.items() if names} == {}


async def test_each_language_uses_one_date_format(busy: tuple[ConsoleEnv, list[str]]) -> None:
    env, paths = busy
    other_format = {"ru": r"\d{4}-\d\d-\d\d", "en": r"\d\d\.\d\d\.\d{4}|\d\dT\d\d:"}
    matches = {
        (path, lang): set(re.findall(pattern, await page_text(env, path, lang)))
        - {"31.02.1980"}  # an invalid value, quoted as the system sent it
        for path in paths
        for lang, pattern in other_format.items()
    }
    assert {page: dates for page, dates in matches.items() if dates} == {}


async def test_english_pages_have_no_internal_names(busy: tuple[ConsoleEnv, list[str]]) -> None:
    env, paths = busy
    internal_names = {path: set(INTERNAL_NAME.findall(await page_text(env, path, "en"))) for path in paths}
    assert {path: names for path, names in internal_names.items() if names} == {}
