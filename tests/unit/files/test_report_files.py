"""Tests that workbooks preserve values that a spreadsheet would convert or evaluate as formulas."""

from pathlib import Path

from python_calamine import load_workbook

from medmost.files.reports import ReportTable, workbook


def test_identifiers_are_texts_in_a_workbook(tmp_path: Path) -> None:
    file = tmp_path / "sheet.xlsx"
    file.write_bytes(workbook({"waiting": ReportTable(("pair", "attempts"), [(1234567890123456789, 3)])}))
    assert load_workbook(str(file)).get_sheet_by_index(0, load_merged_cells=False).to_python() == [
        ["pair", "attempts"],
        ["1234567890123456789", 3],
    ]


def test_workbook_stores_long_texts_and_long_numbers(tmp_path: Path) -> None:
    file = tmp_path / "sheet.xlsx"
    file.write_bytes(
        workbook({"journal": ReportTable(("oid", "more"), [(1234567890123456789, "а" * 40_000)])})
    )
    _, (oid, long_text) = load_workbook(str(file)).get_sheet_by_index(0, load_merged_cells=False).to_python()
    assert oid == "1234567890123456789"
    assert long_text == "а" * 32_766 + "…"
