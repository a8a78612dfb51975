"""The help is searched by words, whatever their endings, and finds sections in the language of the page."""

from __future__ import annotations

import pytest

from medmost.console.manual import page, search


@pytest.mark.parametrize(
    ("text", "lang", "address"),
    [
        ("защитную остановку", "ru", "/help/recovery#7-сработала-защитная-остановка"),
        ("safety stop", "en", "/help/recovery#7-a-safety-stop-is-on"),
        ("MM-BULK-SAME", "ru", "/help/errors"),
    ],
)
def test_sections_are_found(text: str, lang: str, address: str) -> None:
    found = search(text, lang)  # type: ignore[arg-type]  # one of two words
    assert any(one.address.startswith(address) for one in found[:5]), [one.address for one in found[:5]]


def test_each_address_leads_to_a_heading() -> None:
    for one in search("medmost", "ru"):
        name, _, place = one.address.removeprefix("/help/").partition("#")
        assert not place or f'id="{place}"' in (page(name, "ru") or ""), one.address


@pytest.mark.parametrize("text", ["", "  ", "!!!", "абракадабра"])
def test_nothing_is_found_for_what_is_not_there(text: str) -> None:
    assert search(text, "ru") == []
