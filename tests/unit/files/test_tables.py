"""Tests that uploaded tables have the same cells and line numbers in every file format."""

import io
from datetime import date, datetime
from pathlib import Path
from typing import Any
from zipfile import ZipFile

import pytest
from xlsxwriter import Workbook

from medmost.domain.errors import Fatal
from medmost.features.citizens.links.consent_file import read_consents

HEADER = ["oid", "policy_number", "consent", "birth_date"]
ROWS = [
    ["1000001", "7756410834123459", "Согласие № 17", "12.05.1980"],
    ["1000002", "7756410834123467", "на бумаге, подписано", "01.12.1975"],
]


def text(
    delimiter: str = ",", head: list[str] = HEADER, end: str = "\n", rows: list[list[str]] = ROWS
) -> str:
    def cell(value: str) -> str:
        return f'"{value}"' if delimiter in value or "\n" in value else value

    return "".join(delimiter.join(map(cell, row)) + end for row in (head, *rows))


def read(directory: Path, body: bytes | str) -> Any:
    file = directory / "list.csv"
    file.write_bytes(body if isinstance(body, bytes) else body.encode())
    return read_consents(file)


def cells(consents: Any) -> list[list[str]]:
    return [
        [row["oid"], row["policy_number"], row["consent"]["text"], row["birth_date"]] for row in consents.rows
    ]


@pytest.mark.parametrize(
    "body",
    [
        text().encode(),
        text(end="\r\n").encode("utf-8-sig"),
        text(";").encode("utf-8-sig"),
        text(";", end="\r\n").encode("cp1251"),
        text(";").encode("cp866"),
        text("\t", end="\r\n").encode("utf-16"),
        text("\t").encode("utf-16-le"),
        ("sep=;\r\n" + text(";")).encode("cp1251"),
        text("\t").encode(),
        text(end="\r").encode(),
        text("|").encode(),
    ],
    ids="plain excel-utf8 semicolons windows-1251 dos unicode-text utf-16 sep tabs old-mac bars".split(),
)
def test_text_of_any_spreadsheet_is_read(tmp_path: Path, body: bytes) -> None:
    assert cells(read(tmp_path, body)) == ROWS


@pytest.mark.parametrize(
    "header",
    [
        ["OID", "Policy Number", "CONSENT", "birth date"],
        ["Учётная запись ЕСИА", "Номер полиса ОМС", "Согласие", "Дата рождения (дд.мм.гггг)"],
        ["oid ", "policy-number", " Consent", "Birth_Date"],
        ["id ЕСИА", "ЕНП", "№ согласия", "Дата\nрождения"],
    ],
)
def test_columns_are_recognized_by_common_names(tmp_path: Path, header: list[str]) -> None:
    assert cells(read(tmp_path, text(";", header))) == ROWS


def test_columns_are_recognized_by_office_headings(tmp_path: Path) -> None:
    (tmp_path / "list.csv").write_text("ОИД ЕСИА;Серия и номер полиса;Реквизиты согласия\n1;2;3\n")
    (row,) = read_consents(tmp_path / "list.csv").rows
    assert (row["oid"], row["policy_number"], row["consent"]) == ("1", "2", {"text": "3"})


def test_title_and_empty_rows_are_skipped_and_line_numbers_are_preserved(tmp_path: Path) -> None:
    lines = text(";", rows=[["1", "2", "17\nот мая", ""], *ROWS]).splitlines()
    body = "\n".join(["Список согласий, 2026 год;;;;;", ";;;;;", *(f"{line};;" for line in lines[:1])])
    result = read(tmp_path, body + "\n" + "\n".join(lines[1:]) + "\n;;;\n;;;\n\n")
    assert [(row["row"], row["line"]) for row in result.rows] == [(1, 4), (2, 6), (3, 7)]
    assert result.rows[0]["consent"] == {"text": "17\nот мая"}
    assert (result.rejected_rows, result.unknown) == ([], [])


def test_header_only_file_has_no_rows(tmp_path: Path) -> None:
    (tmp_path / "list.csv").write_text("oid,policy_number,consent\n")
    assert read_consents(tmp_path / "list.csv").rows == []


def test_whitespace_around_a_consent_is_stripped(tmp_path: Path) -> None:
    (tmp_path / "list.csv").write_text("oid, policy_number, consent\n1, 2, paper 17 \n")
    assert read_consents(tmp_path / "list.csv").rows[0]["consent"] == {"text": "paper 17"}


def test_row_with_wrong_cell_count_is_reported_without_affecting_others(tmp_path: Path) -> None:
    result = read(tmp_path, text() + "1,2,на бумаге, подписано,12.05.1980\n1,2\n" + text().split("\n", 1)[1])
    assert cells(result) == ROWS * 2
    assert [(row["row"], row["line"], row["code"]) for row in result.rejected_rows] == [
        (3, 4, "MM-LINK-ROW"),
        (4, 5, "MM-LINK-ROW"),
    ]


def test_row_without_its_last_cell_is_accepted_and_reported(tmp_path: Path) -> None:
    result = read(tmp_path, text() + "1,2,3\n" + text().split("\n", 1)[1])
    assert cells(result) == [*ROWS, ["1", "2", "3", ""], *ROWS]
    assert (result.rejected_rows, result.short) == ([], [4])


def test_row_split_by_a_line_break_is_rejected(tmp_path: Path) -> None:
    result = read(tmp_path, text() + "1,2,на бумаге\nподписано,12.05.1980\n")
    assert cells(result) == ROWS
    assert [row["line"] for row in result.rejected_rows] == [4, 5]


def test_stray_quote_affects_only_its_row(tmp_path: Path) -> None:
    result = read(tmp_path, 'oid,policy_number,consent\n1,2,"Согласие\n3,4,"Да" № 5\n5,6,"Да, ""Мир"""\n')
    assert [row["consent"]["text"] for row in result.rows] == ["Согласие", "Да № 5", 'Да, "Мир"']


def test_unknown_columns_are_reported_and_misspelled_ones_rejected(tmp_path: Path) -> None:
    rows = [[*row, "Анна"] for row in ROWS]
    assert read(tmp_path, text(head=[*HEADER, "ФИО"], rows=rows)).unknown == ["ФИО"]
    for header in (
        ["oid", "policy_number", "consent", "birth_dat"],
        ["oid", "полис", "согласие", "Дата рожденя"],
        ["oid", "полис", "согласие", "Дата рождения застрахованного лица"],
        ["oid", "полис", "согласие", "Родился"],
        ["oid", "полис", "согласие", "Д.р. пациента"],
    ):
        with pytest.raises(Fatal, match=f'line 1: the column "{header[3]}" looks like birth_date'):
            read(tmp_path, text(head=header))
    header = ["oid", "полис", "согласие", "Место рождения"]
    assert read(tmp_path, text(head=header)).unknown == ["Место рождения"]


@pytest.mark.parametrize("character", ["\0", "\x0b", "\x1b"])
def test_control_character_from_an_export_is_ignored(tmp_path: Path, character: str) -> None:
    assert cells(read(tmp_path, text().replace("\n", f"{character}\n") + "\x1a")) == ROWS


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"", "empty"),
        (b"%PDF-1.7\n\x00\x01\x02\xff", "not a table"),
        (b"PK\x03\x04 is no workbook", "workbook"),
        (b"\xff\xfe\x00", "not a table"),
        (text(head=["oid", "policy_number", "x", "y"]).encode(), "line 1: the column consent is missing"),
        (text(head=["oid", "policy_number", "consent", "полис"]).encode(), "policy_number appears twice"),
    ],
)
def test_invalid_consent_list_is_rejected_with_the_cause(tmp_path: Path, body: bytes, message: str) -> None:
    with pytest.raises(Fatal, match=message) as raised:
        read(tmp_path, body)
    assert raised.value.code == "MM-CLI-FILE"


def test_a_workbook_is_read_with_its_numbers_and_dates(tmp_path: Path) -> None:
    out = io.BytesIO()
    with Workbook(out) as book:
        book.add_worksheet("Памятка").write_string(0, 0, "Заполните второй лист")
        sheet = book.add_worksheet("Согласия")
        day = book.add_format({"num_format": "dd.mm.yyyy"})
        sheet.write_string(0, 0, "Список согласий")
        for index, title in enumerate(HEADER):
            sheet.write_string(2, index + 1, title)
        sheet.write_number(3, 1, 1000001)
        sheet.write_string(3, 2, "7756410834123459")
        sheet.write_string(3, 3, "на бумаге")
        sheet.write_datetime(3, 4, datetime(1980, 5, 12), day)  # noqa: DTZ001  # cells have no zone
        sheet.write_number(4, 1, 1000002)
        sheet.write_number(4, 2, 7756410834123450)
        sheet.write_boolean(4, 3, False)
    result = read(tmp_path, out.getvalue())
    assert cells(result) == [
        ["1000001", "7756410834123459", "на бумаге", date(1980, 5, 12).isoformat()],
        ["1000002", "7756410834123450", "false", ""],
    ]
    assert [row["line"] for row in result.rows] == [4, 5]


def test_every_sheet_is_read_or_reported_and_hidden_rows_are_rejected(tmp_path: Path) -> None:
    out = io.BytesIO()
    with Workbook(out) as book:
        for number, name in enumerate(("Отказы", "Ноябрь", "Декабрь", "Старое")):
            sheet = book.add_worksheet(name)
            sheet.write_row(0, 0, HEADER)
            sheet.write_row(1, 0, [str(number), "7756410834123459", "№ 1"])
            if name == "Декабрь":
                sheet.write_row(2, 0, ["8", "7756410834123467", "№ 2"])
                sheet.set_row(2, options={"hidden": True})
                sheet.write_row(3, 0, ["9", "7756410834123467", "№ 3"])
                sheet.write_formula(3, 3, "=NA()", value="#N/A")
        sheet.hide()
        book.add_worksheet("Памятка").write_string(0, 0, "Заполняйте по месяцам")
    consents = read(tmp_path, out.getvalue())
    rows = consents.rows
    assert [(row["row"], row["sheet"], row["line"], row["oid"], row["birth_date"]) for row in rows] == [
        (1, "Ноябрь", 2, "1", ""),
        (2, "Декабрь", 2, "2", ""),
        (4, "Декабрь", 4, "9", "#N/A"),
    ]
    assert [(row["sheet"], row["line"]) for row in consents.rejected_rows] == [("Декабрь", 3)]
    assert {sheet["sheet"] for sheet in consents.skipped} == {"Отказы", "Старое", "Памятка"}


def test_hidden_rows_and_errors_of_an_xls_workbook_are_found() -> None:
    consents = read_consents(Path(__file__).with_name("hidden_row.xls"))
    assert [(row["line"], row["consent"]["text"]) for row in consents.rows] == [(3, "№ 1"), (5, "#N/A")]
    assert [row["line"] for row in consents.rejected_rows] == [4]


def test_filtered_rows_of_an_opendocument_workbook_are_rejected(tmp_path: Path) -> None:
    def row(values: list[str], attributes: str = "") -> str:
        cell = '<table:table-cell office:value-type="string"><text:p>{}</text:p></table:table-cell>'
        return f"<table:table-row {attributes}>{''.join(map(cell.format, values))}</table:table-row>"

    spaces = " ".join(
        f'xmlns:{name}="urn:oasis:names:tc:opendocument:xmlns:{name}:1.0"'
        for name in ("office", "table", "text")
    )
    rows = row(HEADER) + row(ROWS[0], 'table:visibility="filter"') + row(ROWS[1])
    out = io.BytesIO()
    with ZipFile(out, "w") as archive:
        archive.writestr("mimetype", "application/vnd.oasis.opendocument.spreadsheet")
        archive.writestr("META-INF/manifest.xml", "<manifest/>")
        archive.writestr(
            "content.xml",
            f"<office:document-content {spaces}><office:body><office:spreadsheet>"
            f'<table:table table:name="Лист1">{rows}</table:table>'
            "</office:spreadsheet></office:body></office:document-content>",
        )
    consents = read(tmp_path, out.getvalue())
    assert (cells(consents), [row["line"] for row in consents.rejected_rows]) == (ROWS[1:], [2])
