"""Parsing of numbers and dates from user input and spreadsheets, including detection of ambiguous values."""

from datetime import date

import pytest

from medmost.domain.values import parse
from medmost.domain.values.moscow_time import moscow_time, span_of_days

TODAY = date(2026, 12, 23)


@pytest.mark.parametrize(
    "text",
    [
        "12.05.1980",
        "1980-05-12",
        "12/05/1980",
        "12.5.80",
        "12-05-1980",
        "12 05 1980",
        "29353",
        "12051980",
        "19800512",
        "12 мая 1980 г.",
        "12.05.1980 0:00:00",
        "1980-05-12T00:00:00",
        "12.05.1980 г.р.",
        "\u00a012.05.1980",
        "«12» мая 1980 г.",
        "понедельник, 12 мая 1980 г.",
        "12.05.1980 года рождения",
        "12–05–1980",
        "12,05,1980",
        "12.05.1980.",
        "12.05.1980\u200b",
        "1980-05-12T00:00:00+03:00",
    ],
)
def test_birth_date_is_parsed_in_common_formats(text: str) -> None:
    assert parse.birth_dates(text, TODAY) == [date(1980, 5, 12)]


@pytest.mark.parametrize(
    "text", ["", "вчера", "1980", "31.02.1980", "05/13/1980", "12.05.2980", "12.5.30.80", "99999"]
)
def test_invalid_birth_date_has_no_candidates(text: str) -> None:
    assert parse.birth_dates(text, TODAY) == []


def test_full_date_requires_four_digit_year() -> None:
    assert parse.full_date("1.2.1980") == date(1980, 2, 1)
    assert [parse.full_date(text) for text in ("1.2.80", "вчера", "29252")] == [None, None, None]


def test_two_digit_year_can_match_two_centuries() -> None:
    assert parse.birth_dates("12.5.10", TODAY) == [date(1910, 5, 12), date(2010, 5, 12)]
    assert parse.birth_dates("12.5.27", TODAY) == [date(1927, 5, 12)]


@pytest.mark.parametrize(
    "text",
    [
        "7756410834123459",
        '="7756410834123459"',
        "'7756410834123459",
        "7756410834123459.0",
        "7,756410834123459E+15",
        "7,756,410,834,123,459",
    ],
)
def test_spreadsheet_formatting_is_removed_from_number(text: str) -> None:
    assert parse.plain_number(text) == "7756410834123459"
    assert not parse.is_rounded(text)


@pytest.mark.parametrize(
    "text",
    ["7,75E+15", "7.75641083412346E+15", "775641083412345", "7756 4108 3412 3450", "ЕНП 7756-4108-3412-345"],
)
def test_rounded_number_is_detected(text: str) -> None:
    assert parse.is_rounded(text)


@pytest.mark.parametrize(
    ("text", "number"),
    [
        ("7756 4108 3412 3459", "7756410834123459"),
        ("'7756410834123459", "7756410834123459"),
        ("№ 7756 4108 3412 3459", "7756410834123459"),
        ("Полис ОМС: 7756-4108-3412-3459", "7756410834123459"),
        ("7756—4108—3412—3459", "7756410834123459"),
        ("7756.4108.3412.3459", "7756410834123459"),
        ("\u202d7756\u200b4108\t34123459;\u202c", "7756410834123459"),
        ("№ 123-456-789", "123456789"),
        ("Полис 123456789", "123456789"),
        ("ЕНП 775641083412345", None),
        ("ВС № 123456", "ВС№123456"),
        ("1234567,89", None),
        ("7756410834123٤٥٩", None),
        ("нет", None),
        ("", None),
    ],
)
def test_policy_number_is_normalized_or_rejected(text: str, number: str | None) -> None:
    assert parse.policy_number(text) == number


@pytest.mark.parametrize(
    "text", ["112-233-445 95", "СНИЛС: 112 233 445 95", "112–233–445–95", "11223344595.0"]
)
def test_snils_is_normalized(text: str) -> None:
    assert parse.snils(text) == "11223344595"


@pytest.mark.parametrize("text", ["112-233-445 96", "паспорт 11223344595", ""])
def test_invalid_snils_is_rejected(text: str) -> None:
    assert parse.snils(text) is None


def test_legacy_number_with_letters_is_not_rounded() -> None:
    assert not parse.is_rounded("ВС 775641083412340")


@pytest.mark.parametrize(("lang", "expected"), [("ru", "24.12.2026 03:05"), ("en", "2026-12-24 03:05")])
def test_timestamps_are_shown_in_moscow_time(lang: str, expected: str) -> None:
    assert moscow_time(1798070700.0, lang) == expected


def test_date_range_includes_last_day() -> None:
    """Days are in Moscow time. An invalid date sets no limit."""
    span = span_of_days("2026-12-20", "2026-12-21")
    assert (span["since"], span["before"]) == (1_797_714_000.0, 1_797_886_800.0)
    assert span_of_days("", "31.12.2026") == {"since": None, "before": None}
    assert span_of_days("2026-02-31", "9999-12-31") == {"since": None, "before": None}
