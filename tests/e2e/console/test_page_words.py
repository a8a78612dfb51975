"""No page shows an internal name: fields, kinds, systems,
stages and states have words, Russian or English.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from html import unescape
from pathlib import Path

import pytest
import pytest_asyncio

from support.console.populated import something_everywhere
from support.console.server import Office, office

PAGES = (
    "/", "/conflicts", "/conflicts?state=resolved", "/waiting", "/dead", "/entries", "/entries/corrections",
    "/entries?state=any", "/bulk",
    "/documents", "/search", "/stages", "/gates/policy", "/runs", "/brakes", "/schedule", "/systems",
    "/mappings",
    "/mappings/policy/try", "/drift", "/notices", "/links", "/links/erase", "/journal", "/users",
    "/codes/MM-CONFLICT",
)  # fmt: skip
ROLES = {"/links": "link-officer", "/links/erase": "link-officer", "/journal": "auditor", "/users": "admin"}
OWN_NAMES = frozenset(
    "medmost English CSV HTML XLSX JSON OID ECDSA Apprise Telegram HTTP FHIR Excel Enter Ctrl anna "
    "json viewer operator "
    "clerk senior link-officer admin security auditor test PAUSED".split()
)
"""What is called so in Russian, too, and names of people, files, commands and codes that the office has."""
INTERNAL = re.compile(r"\b[a-z]+(?:_[a-z]+)+\b|\b[a-z]+\[\d+\]|\{'|\b[a-z]+\.[a-z]+\b|\bNone\b|\bTrue\b")
"""Names of the code: `submitted_at`, `history[0].at`, `{'conflict': 18`."""


pytestmark = [
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),  # Apprise imports it
]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def busy(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[tuple[Office, list[str]]]:
    async with office(tmp_path_factory.mktemp("office")) as here:
        places = await something_everywhere(here)
        own = ("/help", "/codes", "/entries/")  # the documentation; what has no page of its own
        yield here, [*PAGES, *(path for path in places.values() if not path.startswith(own))]


def words(page: str) -> str:
    """What a person reads; codes, commands and what a system itself wrote stand in `code` and `pre`."""
    # what stands in their records
    page = re.sub(r'<table class="list names">.*?</table>', " ", page, flags=re.DOTALL)
    body = re.sub(r"<(script|style|code|pre|template|textarea|kbd)\b.*?</\1>", " ", page, flags=re.DOTALL)
    labels = " ".join(re.findall(r'(?:aria-label|title|placeholder|alt|data-label)="([^"]*)"', body))
    text = unescape(re.sub(r"<[^>]+>", " ", body[body.index("<main") :]) + " " + labels)
    return re.sub(r"\w*\*+\w*", " ", text)  # masked ids end in any letters


async def read(here: Office, path: str, lang: str) -> str:
    asked = {"params": {"lang": lang}, "headers": {"Accept": "text/html"}}
    async with here.browser(ROLES.get(path, "senior")) as client, client.session.get(path, **asked) as answer:
        assert answer.status == 200, path
        return words(await answer.text())


async def test_russian_pages_have_russian_words(busy: tuple[Office, list[str]], tmp_path: Path) -> None:
    here, paths = busy
    found = {
        path: set(re.findall(r"[A-Za-z][\w.\[\]-]+\w", await read(here, path, "ru"))) - OWN_NAMES
        for path in paths
    }
    assert {path: names for path, names in found.items() if names} == {}


async def test_english_pages_have_no_names_of_the_code(busy: tuple[Office, list[str]]) -> None:
    here, paths = busy
    found = {path: set(INTERNAL.findall(await read(here, path, "en"))) for path in paths}
    assert {path: names for path, names in found.items() if names} == {}
