"""Tests for the display of codes, dates and differences between values."""

import pytest

from medmost.i18n.formatting import at, compared, compared_whole, format_value, translate_value_class


@pytest.mark.parametrize("codes", ["BOOKED, NOSHOW, CLOSED", "FREE, BUSY", "M, F", "MM, DD", "HH", "MMR"])
def test_allowed_codes_are_not_translated(codes: str) -> None:
    assert translate_value_class(codes, "ru") == codes


@pytest.mark.parametrize(
    ("pattern", "russian"),
    [("DD.MM.YYYY", "ДД.ММ.ГГГГ"), ("YYYYMMDD", "ГГГГММДД"), ("DD.MM.YYYY HH:MM", "ДД.ММ.ГГГГ ЧЧ:ММ")],
)
def test_date_patterns_are_translated(pattern: str, russian: str) -> None:
    assert translate_value_class(pattern, "ru") == russian


def test_each_language_has_one_date_format() -> None:
    timestamp = "2026-12-25T21:45:10+03:00"
    assert at(timestamp, "en") == format_value(timestamp, {}, "en") == "2026-12-25 21:45:10"
    assert at(timestamp, "ru") == format_value(timestamp, {}, "ru") == "25.12.2026 21:45:10"
    assert format_value("2026-12-25T21:45:00+03:00", {}, "en") == "2026-12-25 21:45"


def test_codes_have_english_labels() -> None:
    codes = {"female": "Женский", "custom": "Свой"}
    assert [format_value(code, codes, "en") for code in codes] == ["Female", "custom"]
    assert format_value("female", {}, "en") == "female", "free text is not a code"


def test_unrelated_values_are_marked_as_a_whole() -> None:
    assert compared("Ясногорская", "Санаева") == [("Ясногорская", True)]
    assert compared("Санаева", "Ясногорская") == [("Санаева", True)]
    assert compared("Чижова", "Ежова") == [("Чи", True), ("жова", False)]
    assert compared("Pocca", "Росса") == [("Pocca", True)]
    assert ("c", True) in compared("Лоcь", "Лось"), "a Latin letter that looks like a Cyrillic one"


def test_whole_values_and_rows_are_compared() -> None:
    assert compared_whole("4.17", "4.71") == [("4.17", True)]
    assert compared_whole("4.17", "4.17") == [("4.17", False)]
    assert compared_whole("", "4.17") == []
    assert compared_whole("K · 4.1\nNa · 140", "K · 4.7\nNa · 140") == [
        ("K · 4.1\n", True),
        ("Na · 140", False),
    ]
    assert compared_whole("K\nNa", "Na\nK") == [("K\nNa", True)]
