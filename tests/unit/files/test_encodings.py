"""A text table is read correctly, or is rejected with its encoding as the cause."""

from pathlib import Path

import pytest

from medmost.domain.errors import Fatal, Refused
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.citizens.links.consent_wording import is_consent
from medmost.features.citizens.links.create import LinkRequest, validate_link_request
from medmost.files.spreadsheets import TableError, decoded

TEXTS = "да|д|НЕТ|мг|1.0, г|СОЭ|рСКФ|мЕд/л|№17|«Ромашка»|“норма”|І степени|Євген|µг|Общий анализ".split("|")
REFUSALS = (
    "Нет|нет|НЕТ|Н|Не согласен|не согласна|Отказ|ОТКАЗАЛСЯ|Умер|Запрет|Выбыл|Истек|Снято|В работе|на подписи"
    "|Против|Ждём|Отозвано 12.05.2026|Согласия нет|Без согласия|Завтра|аннулировано"
).split("|")
OTHER_ENCODINGS = ("mac_cyrillic", "koi8_r", "iso8859_5")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1251"])
def test_table_with_one_row_is_read(encoding: str) -> None:
    for text in TEXTS:
        for table in (f"code;title\r\n17;{text}\r\n", f"code;title\n17;{text}"):
            assert decoded(table.encode(encoding)) == table
    assert decoded("code;title\n17;\x00да".encode(encoding)) == "code;title\n17; да"


@pytest.mark.parametrize(
    "text",
    [
        *(
            "Неъматов",
            "ЫДЫРЫСОВ НУРЛАН",
            "Жылдыз Асанова",
            "Ґудзь Ігор",
            "СПбГБУЗ",
            "Энджерикс®В",
            "001/у",
            "‰",
        ),
        *("Объем", "ОБЪЕМЕ", "Маъруф", "МБк/мл", "свТ4", "–отрицательно", "Rh–фактор"),
    ],
)
def test_name_that_only_looks_garbled_is_read(text: str) -> None:
    for rows in (1, 30):
        table = "code;title\n" + f"17;{text}\n" * rows
        assert decoded(table.encode("cp1251")) == table


@pytest.mark.parametrize("text", ["Да", "Ж", "мл", "ммоль/л", "УЗИ", "Общий анализ", "Слизь", "копий"])
def test_dos_table_with_one_row_is_read(text: str) -> None:
    assert decoded(f"code;title\n17;{text}".encode("cp866")) == f"code;title\n17;{text}"


@pytest.mark.parametrize("text", ["o", "1;2\n3;4\n", "[[]]", "1;№\n", "1;°\n"])
def test_text_without_words_is_read(text: str) -> None:
    assert decoded(text.encode("cp1251")) == decoded(text.encode()) == text


def test_encoding_is_detected_after_a_megabyte_without_russian_text() -> None:
    table = "17;1\n" * 300_000 + "18;мг\n"
    assert decoded(table.encode("cp1251")) == table


def test_typo_does_not_reject_a_file() -> None:
    table = "1;Общий анализ\n" * 20 + "2;ОБЪМ\n"
    assert decoded(table.encode("cp1251")) == table


@pytest.mark.parametrize("encoding", OTHER_ENCODINGS)
@pytest.mark.parametrize(
    "title", ["Общий анализ крови", "Холестерин общий", "Урология", "Свободно", "Форма", "Ед/мг гемоглобина"]
)
def test_garbled_title_is_rejected(encoding: str, title: str) -> None:
    with pytest.raises(TableError, match="garbled") as error:
        decoded(f"code;title\n17;{title}\n".encode(encoding))
    assert error.value.line == 2


@pytest.mark.parametrize("title", ["мкСм/см", "С1q клетки", "CD62Е+ клетки"])
def test_single_capital_of_the_mac_code_page_is_rejected(title: str) -> None:
    with pytest.raises(TableError, match="garbled"):
        decoded(f"code;title\n17;{title}\n".encode("mac_cyrillic"))


def test_one_garbled_header_rejects_a_file() -> None:
    """The column would be ignored, and its withdrawals with it."""
    with pytest.raises(TableError, match="garbled"):
        decoded(("consent;Статус\n" + "да;отозвано\n" * 50).encode("mac_cyrillic"))


@pytest.mark.parametrize("encoding", [*OTHER_ENCODINGS, "cp866", "cp855"])
def test_refusal_is_never_a_consent(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "list.csv"
    for refusal in REFUSALS:
        assert not is_consent({"text": refusal})
        file.write_text(f"oid;policy_number;consent\n1;2;{refusal}\n", encoding)
        try:
            (row,) = read_consents(file).rows
        except Fatal as error:
            assert "garbled" in error.en, refusal  # noqa: PT017  # either outcome is correct
        else:
            assert not is_consent(row["consent"]), refusal


@pytest.mark.parametrize("text", ["Ќет", "“мер", "ОЕФ", "Íåò", "РќРµС‚", "Ђкт 17"])
def test_consent_that_was_garbled_before_it_was_saved_is_rejected_with_the_cause(text: str) -> None:
    with pytest.raises(Refused) as error:
        validate_link_request(
            LinkRequest(
                account="1", consent_hash="", policy_number="7756410834123459", consent={"text": text}
            )
        )
    assert "wrong encoding" in error.value.en


@pytest.mark.parametrize(
    "text",
    [
        "ДА",
        "Не возражаю",
        "Возражений нет",
        "Вне очереди, № 17",
        "José, Nº 17",
        "Подписала мать, Гыйззәтуллина Ә.",
        "Бланк 5, Їжакевич Є.",
    ],
)
def test_ordinary_consent_is_not_garbled(text: str) -> None:
    assert is_consent({"text": text})
