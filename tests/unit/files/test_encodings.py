"""A text table in a supported encoding is read correctly, and a garbled refusal is never a consent."""

import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from medmost.domain.errors import Fatal, Refused
from medmost.domain.limits import MB
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.citizens.links.consent_wording import is_consent
from medmost.features.citizens.links.create import LinkRequest, validate_link_request
from medmost.files.spreadsheets import TableError, decoded

TEXTS = "да|д|НЕТ|мг|1.0, г|СОЭ|рСКФ|мЕд/л|№17|«Ромашка»|“норма”|І степени|Євген|µг|Общий анализ".split("|")
REFUSALS = (
    "Нет|нет|НЕТ|Н|Не согласен|не согласна|Отказ|ОТКАЗАЛСЯ|Умер|Запрет|Выбыл|Истек|Снято|В работе|на подписи"
    "|Против|Ждём|Отозвано 12.05.2026|Согласия нет|Без согласия|Завтра|аннулировано"
    "|ИСТЁК|Запрет…|“Умер”|Отказ № 5|Я не согласна"
).split("|")
CODE_PAGES = ("cp1251", "cp866", "mac_cyrillic")
OTHER_CODE_PAGES = ("koi8_r", "iso8859_5", "cp855")
TITLES = "code;title\n1;Общий анализ крови\n2;Глюкоза\n3;Холестерин общий\n"
HEADER = "oid;policy_number;consent"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1251"])
def test_table_with_one_row_is_read(encoding: str) -> None:
    for text in TEXTS:
        if encoding == "cp1251" and text in ("мг", "“норма”"):
            continue  # alone, these bytes are as plausible in another code page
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
        *("Объем", "ОБЪЕМЕ", "Маъруф", "МБк/мл", "Rh–фактор"),
    ],
)
def test_name_that_only_looks_garbled_is_read(text: str) -> None:
    for rows in (1, 30):
        table = "code;title\n" + f"17;{text}\n" * rows
        assert decoded(table.encode("cp1251")) == table


@pytest.mark.parametrize("text", ["Да", "мл", "ммоль/л", "УЗИ", "Общий анализ", "Слизь", "копий"])
def test_dos_table_with_one_row_is_read(text: str) -> None:
    assert decoded(f"code;title\n17;{text}".encode("cp866")) == f"code;title\n17;{text}"


@pytest.mark.parametrize("text", ["o", "1;2\n3;4\n", "[[]]", "1;№\n", "1;°\n"])
def test_text_without_words_is_read(text: str) -> None:
    assert decoded(text.encode("cp1251")) == decoded(text.encode()) == text


@pytest.mark.parametrize("encoding", CODE_PAGES)
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
def test_table_in_a_code_page_is_read(encoding: str, line_end: str) -> None:
    for table in (TITLES, TITLES.upper(), TITLES + "4;мг\n5;свТ4\n6;Ж\n7;Бланк № 5\n"):
        text = table.replace("\n", line_end)
        assert decoded(text.encode(encoding)) == text


@pytest.mark.parametrize("encoding", ["utf-8", *CODE_PAGES])
@pytest.mark.parametrize("ascii_bytes", [MB // 2, MB - TITLES.index("О") - 1, MB * 3 // 2])
def test_encoding_is_detected_after_a_megabyte_without_russian_text(encoding: str, ascii_bytes: int) -> None:
    table = "1" * ascii_bytes + TITLES
    assert decoded(table.encode(encoding)) == table


@pytest.mark.slow
def test_built_in_tables_are_read_without_detection() -> None:
    code = """
import sys
from medmost.features.federal.booking.posts import load_posts
from medmost.mapping.crosswalk import load_crosswalks
from medmost.systems.code_tables import read_codes

assert load_crosswalks(None) and load_posts() and read_codes("post.csv", ["code"], None, "MM-CLI-FILE")
assert "chardet" not in sys.modules
"""
    subprocess.run([sys.executable, "-c", code], check=True)


def test_pdf_without_binary_content_is_rejected() -> None:
    with pytest.raises(TableError):
        decoded(b"%PDF-1.4\n1 0 obj\n<< /Type /Catalog >>\nendobj\n%%EOF\n")


def test_typo_does_not_reject_a_file() -> None:
    table = "1;Общий анализ\n" * 20 + "2;ОБЪМ\n"
    assert decoded(table.encode("cp1251")) == table


def is_first_row_a_consent(content: bytes) -> bool:
    try:
        rows = read_consents(Path("list.csv"), content).rows
    except Fatal as error:
        assert error.code == "MM-CLI-FILE"  # noqa: PT017  # a rejected file has no consents
        return False
    return is_consent(rows[0]["consent"])


@pytest.mark.parametrize("encoding", [*CODE_PAGES, *OTHER_CODE_PAGES])
@pytest.mark.parametrize("other_row", ["", "3;4;Согласен на обработку\n", "3;4;СОГЛАСИЕ ПОДПИСАНО\n"])
def test_refusal_is_never_a_consent(encoding: str, other_row: str) -> None:
    for refusal in REFUSALS:
        assert not is_consent({"text": refusal})
        content = f"{HEADER}\n1;2;{refusal}\n{other_row}".encode(encoding, "ignore")
        assert not is_first_row_a_consent(content), refusal


@pytest.mark.parametrize("saved_as", [*CODE_PAGES, *OTHER_CODE_PAGES])
@pytest.mark.parametrize("read_as", CODE_PAGES)
def test_refusal_is_no_consent_in_whichever_code_page_is_detected(saved_as: str, read_as: str) -> None:
    for refusal in (*REFUSALS, *map(str.upper, REFUSALS), *map(str.lower, REFUSALS)):
        with suppress(UnicodeDecodeError):  # such a file is rejected
            text = refusal.encode(saved_as, "ignore").decode(read_as)
            assert not is_first_row_a_consent(f"{HEADER}\n1;2;{text}\n".encode()), refusal


@pytest.mark.parametrize("encoding", OTHER_CODE_PAGES)
@pytest.mark.parametrize("header", ["Статус", "Дата отзыва", "Действует до", "Срок, лет"])
def test_one_garbled_header_rejects_a_file(encoding: str, header: str) -> None:
    """The column would be ignored, and its withdrawals with it."""
    content = (f"{HEADER};{header}\n" + "1;2;yes;отозвано\n" * 50).encode(encoding)
    with pytest.raises(Fatal) as error:
        read_consents(Path("list.csv"), content)
    assert "looks like" in error.value.en


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "cp1251", "mac_cyrillic"])
def test_consent_with_a_harmless_negation_is_accepted(encoding: str) -> None:
    texts = [
        "Согласна — не против",
        "БЕЗ срока",
        "«не возражаю»",
        "бланк\xa0до отзыва",
        "Я не возражаю, № 5",
        "бессрочно и может быть отозвано путём удаления профиля",
    ]
    content = (f"{HEADER}\n" + "".join(f"1;2;{text}\n" for text in texts)).encode(encoding)
    rows = read_consents(Path("list.csv"), content).rows
    assert [row["consent"]["text"] for row in rows if is_consent(row["consent"])] == texts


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


@pytest.mark.parametrize("encoding", CODE_PAGES)
@pytest.mark.parametrize("text", ["ПОЛИКЛИНИКА № 17", "БЛАНК №5", "СЕМЁНОВ ПЁТР", "ПРИЁМ ВРАЧА"])
@pytest.mark.parametrize("case", [str.upper, str.lower])
def test_table_in_one_case_keeps_its_number_sign_and_yo(encoding: str, text: str, case) -> None:
    table = case(f"{TITLES}4;{text}\n")
    assert decoded(table.encode(encoding)) == table


@pytest.mark.parametrize("encoding", ["cp1251", "cp866"])
@pytest.mark.parametrize("case", [str.upper, str.lower])
def test_table_in_one_case_keeps_its_degree_sign_and_no_break_space(encoding: str, case) -> None:
    table = case(f"{TITLES}4;Бланк\xa0№5\n5;При 37 °C\n")
    assert decoded(table.encode(encoding)) == table
