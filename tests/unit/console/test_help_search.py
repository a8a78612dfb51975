"""Tests that help search ignores word endings and finds sections in the page's language."""

import pytest

from medmost.console.manual import page, search
from medmost.i18n.names import Lang
from support.manual_searches import SEARCHES


@pytest.mark.parametrize(
    ("text", "lang", "address"),
    [
        ("защитную остановку", "ru", "/help/troubleshooting#сработала-защитная-остановка"),
        ("safety stop", "en", "/help/troubleshooting#a-safety-stop-is-on"),
        ("MM-BULK-SAME", "ru", "/help/errors"),
    ],
)
def test_sections_are_found(text: str, lang: str, address: str) -> None:
    hits = search(text, lang)  # type: ignore[arg-type]  # always "ru" or "en"
    assert any(hit.address.startswith(address) for hit in hits[:5]), [hit.address for hit in hits[:5]]


def test_each_result_links_to_an_existing_heading() -> None:
    for hit in search("medmost", "ru"):
        name, _, anchor = hit.address.removeprefix("/help/").partition("#")
        assert not anchor or f'id="{anchor}"' in (page(name, "ru") or ""), hit.address


@pytest.mark.parametrize("text", ["", "  ", "!!!", "абракадабра"])
def test_empty_or_unknown_query_has_no_results(text: str) -> None:
    assert search(text, "ru") == []


@pytest.mark.parametrize("lang", ["en", "ru"])
def test_common_searches_find_the_right_page_first(lang: Lang) -> None:
    top_results = {query: search(query, lang)[0].address.partition("#")[0] for query in SEARCHES[lang]}
    assert top_results == {query: f"/help/{name}" for query, name in SEARCHES[lang].items()}
