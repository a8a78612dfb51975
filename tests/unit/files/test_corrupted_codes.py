"""Codes that a spreadsheet has corrupted are rejected, and harmless variants of a file are accepted."""

import sys
from datetime import date
from pathlib import Path

import pytest
from xlsxwriter import Workbook

from medmost.cli.main import main
from medmost.domain.errors import Fatal
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost.mapping import load_mappings
from medmost.mapping.crosswalk import read_crosswalk

CORRUPTED = [
    "01.фев",
    "янв.25",
    "1-Feb",
    "01.02.2026",
    "1,23457E+11",
    "#Н/Д",
    "#DIV/0!",
    "1 863",
    "1\u00a0863",
]
DICTIONARY = "1.2.643.5.1.13.13.11.1008_3.1"


def write(file: Path, text: str) -> Path:
    file.write_text(text, encoding="utf-8")
    return file


@pytest.mark.parametrize("row", ["{};2;2", "2;{};2", "2;2;3|{}"])
@pytest.mark.parametrize("code", CORRUPTED)
def test_crosswalk_rejects_a_corrupted_code_in_any_column(tmp_path: Path, row: str, code: str) -> None:
    file = write(tmp_path / "t.csv", f"code;gosuslugi;emias\n1;1;1\n{row.format(code)}\n")
    with pytest.raises(Fatal, match="line 3: column"):
        read_crosswalk(file)


@pytest.mark.parametrize("code", CORRUPTED)
def test_dictionary_rejects_a_corrupted_code(tmp_path: Path, code: str) -> None:
    with pytest.raises(Fatal, match="line 3: "):
        read_dictionaries([write(tmp_path / f"{DICTIONARY}.csv", f"ID;NAME\n1;Один\n{code};Два\n")])


def test_crosswalk_accepts_remarks_and_codes_that_only_resemble_dates(tmp_path: Path) -> None:
    text = "### Специальности\ncode;gosuslugi;emias;Примечание\n01.02;A01.02.003;MAR1;уточнить\n"
    assert list(read_crosswalk(write(tmp_path / "t.csv", text)).codes) == ["01.02"]
    with pytest.raises(Fatal, match='"titles" looks like title'):
        read_crosswalk(write(tmp_path / "t.csv", "code;gosuslugi;emias;titles\n"))


def test_crosswalk_workbook_reports_date_cells_and_skipped_sheets(tmp_path: Path) -> None:
    for name, code in (("good", "1.2"), ("bad", date(2026, 2, 1))):
        with Workbook(tmp_path / f"{name}.xlsx", {"default_date_format": "dd.mmm"}) as book:
            for sheet in (book.add_worksheet("Коды"), book.add_worksheet("Копия")):
                sheet.write_row(0, 0, ["code", "gosuslugi", "emias"])
                sheet.write_row(1, 0, ["1", code, "1"])
    assert read_crosswalk(tmp_path / "good.xlsx").skipped_sheets == ("Копия",)
    with pytest.raises(Fatal, match="line 2: column gosuslugi: a spreadsheet has converted"):
        read_crosswalk(tmp_path / "bad.xlsx")


def test_dictionary_restores_integers_and_reads_every_column(tmp_path: Path) -> None:
    text = "ID;NAME;ACTUAL;DOSE;Date End\n1;Один;1.0;1.0;\n2;Два;0.0;0.5;\n3;Три;1.0;;01.01.2020\n"
    (dictionary,) = read_dictionaries([write(tmp_path / f"{DICTIONARY}.csv", text)])
    assert [dictionary.is_expired(row) for row in dictionary.rows] == [False, True, True]
    assert dictionary.value("1", "DOSE") == "1.0"


def test_dictionary_continues_on_other_sheets(tmp_path: Path) -> None:
    with Workbook(tmp_path / f"{DICTIONARY}.xlsx") as book:
        for code in "12":
            sheet = book.add_worksheet()
            sheet.write_row(0, 0, ["ID", "NAME"])
            sheet.write_row(1, 0, [code, "Название"])
    (dictionary,) = read_dictionaries([tmp_path])
    assert [row[0] for row in dictionary.rows] == ["1", "2"]


@pytest.mark.parametrize(
    "time", ["2026-11-23T07:00:00Z", "2026-11-23 10:00:00+03:00", "2026-11-23 12:00:00+05:00"]
)
def test_an_example_time_may_use_another_zone_or_a_space(tmp_path: Path, time: str) -> None:
    write(tmp_path / "visit.yaml", f"extends: visit\nfields:\n  - name: starts_at\n    example: {time}\n")
    (field,) = (field for field in load_mappings(tmp_path)["visit"].rule.fields if field.name == "starts_at")
    assert field.example == "2026-11-23T10:00:00+03:00"


@pytest.mark.parametrize(
    "command", ["sync --kind visit --kind result", "link list --state=active --state revoked"]
)
def test_a_repeated_option_is_rejected(
    command: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    monkeypatch.setattr(sys, "argv", ["medmost", *command.split()])
    with pytest.raises(SystemExit, match="2"):
        main()
    assert "takes a single value" in capsys.readouterr().err
