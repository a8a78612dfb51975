"""A laboratory's standard texts are recognized only as whole sentences."""

import pytest

from medmost.domain.results.hiv_names import StandardSentences, sentences_of

STANDARD = StandardSentences(["Это не диагноз. Нужен приём врача."])


def test_line_in_lower_case_continues_a_sentence():
    assert sentences_of("Норма.  Нужен\nприём\nГемолиз\n") == ["Норма.", "Нужен приём", "Гемолиз"]


@pytest.mark.parametrize(
    ("text", "others"),
    [
        ("Это не диагноз. Нужен приём врача.", []),
        ("Гемолиз. ЭТО  не диагноз! Нужен прием врача. Пересдать.", ["Гемолиз.", "Пересдать."]),
        ("Это не диагноз.", ["Это не диагноз."]),
        ("Это не диагноз. Нужен приём врача срочно.", ["Это не диагноз.", "Нужен приём врача срочно."]),
    ],
)
def test_only_a_complete_standard_text_is_left_out(text, others):
    assert STANDARD.others(sentences_of(text)) == others
