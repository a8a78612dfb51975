"""Tests that a link requires consent, and that placeholders for a missing consent are rejected."""

from contextlib import nullcontext
from datetime import date

import pytest

from medmost.domain.errors import Refused
from medmost.features.citizens.links.consent_wording import count_wordings, is_consent
from medmost.features.citizens.links.row_validation import read_row


@pytest.mark.parametrize(
    "text",
    [
        "нет",
        "Нет.",
        "-нет-",
        "не подписано",
        "Не согласен",
        "отказался 12.05.2026",
        "согласие не получено",
        "нет данных",
        "—",
        "___",
        "...",
        "☐",
        "0",
        "n/a",
        "No",
        "not signed",
        "declined",
        "FALSE",
        " ",
    ],
)
def test_negative_text_is_not_a_consent(text: str) -> None:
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
def test_affirmative_text_or_number_is_a_consent(text: str) -> None:
    assert is_consent({"text": text})


@pytest.mark.parametrize(
    "text",
    [
        "отозвано 20.12.2026",
        "пациент отказался",
        "нет (отказ от 12.12.2026)",
        "Нет подписи",
        "#Н/Д",
        "ожидается",
        "запрошено",
        "умер",
        "#ССЫЛКА!",
        "#DIV/0!",
        "#ИМЯ?",
        "#######",
        "Err:502",
        "№ 17 от 01.02.2026, отозвано",
        "да, но потом отозвала",
        "Согласие № 5 (аннулировано)",
        "ОТЗЫВ",
        "oтказ",
        "от\u200bказ",
        "пациент не явился",
        "не дозвонились",
        "несогласен",
        "пока нет",
        "да?",
        "подпишет позже",
        "на подписи",
        "срок истёк",
        "скончалась",
        "против",
        "н/д",
        "✗",
        "х",
        "✓ ❌",
        "withdrawn",
        "pending",
        "didn't sign",
        "no 12.05.2026",
        "consent_revoked",
        "opted out",
    ],
)
def test_denial_withdrawal_postponement_and_errors_are_rejected(text: str) -> None:
    assert not is_consent({"text": text})
    assert not is_consent({"text": text, "paper": "№ 17"})


@pytest.mark.parametrize(
    "text",
    [
        "paper",
        "No. 17",
        "N 17",
        "#17",
        "17-Н",
        "б/н от 12.05.2026",
        "не против",
        "возражений нет",
        "Согласие № 5, действует до отзыва",
        "да, без срока",
        "не отозвано",
        "Умерова А. И., папка 3",
        "принял Жданов",
        "истина",
        "true",
        "valid until withdrawn",
        "no objections",
        (
            "Я, Иванов Иван, даю согласие на передачу сведений между Госуслугами и ЕМИАС. Третьим лицам они "
            "не передаются. Согласие может быть отозвано письменным заявлением."
        ),
    ],
)
def test_affirmative_texts_with_negative_words_are_accepted(text: str) -> None:
    assert is_consent({"text": text})


def test_a_false_flag_or_status_overrides_the_paper_number() -> None:
    assert not is_consent({"paper": "17", "signed": False})
    assert not is_consent({"paper": "17", "status": "withdrawn"})
    assert is_consent({"paper": "17", "representative": "нет"})


@pytest.mark.parametrize(
    ("text", "valid"),
    [
        ("№ 5 до 01.01.2026", False),
        ("с 01.03.2027 по 01.02.2027", False),
        ("с 01.03.2026 по 01.03.2027", True),
    ],
)
def test_a_consent_counts_only_within_its_period(text: str, valid: bool) -> None:
    row = {"oid": "1", "policy_number": "7756410834123459", "consent": {"text": text}}
    with nullcontext() if valid else pytest.raises(Refused, match="expired or has not started"):
        assert read_row(1, row, date(2026, 12, 1)).link_request.consent == {
            "text": text,
            "last_day": "2027-03-01",
        }


@pytest.mark.parametrize(
    ("today", "starts_on"), [(date(2027, 2, 28), date(2027, 3, 1)), (date(2027, 3, 1), None)]
)
def test_a_consent_has_not_started_before_its_first_day(today: date, starts_on: date | None) -> None:
    row = {"oid": "1", "policy_number": "7756410834123459", "consent": {"text": "с 01.03.2027"}}
    assert read_row(1, row, today).starts_on == starts_on


def test_wordings_are_counted() -> None:
    consents = [{"text": text} for text in ("отозвано", "да", " да ", "да")]
    assert count_wordings(consents, date(2026, 12, 1)) == [
        {"text": "да", "count": 3, "accepted": True},
        {"text": "отозвано", "count": 1, "accepted": False},
    ]
