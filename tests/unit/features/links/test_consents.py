"""A link rests on a consent: what people write where there is none is never taken for one."""

from __future__ import annotations

import pytest

from medmost.features.links.create import is_consent


@pytest.mark.parametrize(
    "text",
    ["нет", "Нет.", "-нет-", "не подписано", "Не согласен", "отказался 12.05.2026", "согласие не получено",
     "нет данных", "—", "___", "...", "☐", "0", "n/a", "No", "not signed", "declined", "FALSE", " "],
)  # fmt: skip
def test_no_consent_is_known(text: str) -> None:
    assert not is_consent({"text": text})


@pytest.mark.parametrize(
    "text",
    [
        "№ 17",
        "17",
        "да",
        "+",
        "✓",
        "не возражаю",
        "согласен",
        "на бумаге, подписано",
        "Нет возражений",
        "0017",
    ],
)
def test_words_and_numbers_of_a_consent_are_one(text: str) -> None:
    assert is_consent({"text": text})
