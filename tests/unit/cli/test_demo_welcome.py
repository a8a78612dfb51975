"""The addresses on the demo's start screen."""

import pytest

from medmost_demo.welcome import tasks_suggestion


@pytest.mark.parametrize(("lang", "path"), [("en", "/tasks?lang=en"), ("ru", "/tasks")])
def test_console_opens_in_the_language_of_the_start_screen(
    monkeypatch: pytest.MonkeyPatch, lang: str, path: str
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", lang)
    assert f"http://127.0.0.1:8800{path}" in tasks_suggestion("http://127.0.0.1:8800").splitlines()
