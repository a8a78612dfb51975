"""Tests for audit reports in JSON, HTML and XLSX, including escaping and formula injection."""

import re
import zipfile
from pathlib import Path

import orjson
import pytest
from python_calamine import CalamineWorkbook

from medmost.domain.errors import Fatal
from medmost.features.reconciliation.audit.report import write_report
from medmost.features.reconciliation.audit.schemas import AuditFinding, AuditReport, KindCounts
from medmost.mapping import load_mappings

KINDS = {name: mapping.kind for name, mapping in load_mappings().items()}
INJECTION = '=HYPERLINK("http://evil","<b>щёлк</b>")'


@pytest.fixture
def report() -> AuditReport:
    report = AuditReport(
        started="2026-11-23T07:00:00Z",
        finished="2026-11-23T07:01:00Z",
        mapping="abc",
        kinds={"policy": KindCounts(level=5), "slot": KindCounts(level=2)},
    )
    refs: dict[str, str | None] = {"gosuslugi": INJECTION, "emias": None}
    report.find(
        AuditFinding(kind="policy", what="missing_at_emias", refs=refs, key="77******0013", fields=["phone"])
    )
    report.list_foreign(
        AuditFinding(kind="slot", what="missing_at_emias", refs={"gosuslugi": "g-7"}, key="sch-1")
    )
    report.kinds["policy"].enter_known("differing", "conflict")
    return report


def test_json_contains_the_verdict_and_the_counts(report: AuditReport, tmp_path: Path):
    write_report(report, tmp_path / "a.json", KINDS)
    content = orjson.loads((tmp_path / "a.json").read_bytes())
    assert content["healthy"] is False
    assert content["kinds"]["policy"]["known"] == {"conflict": 1}
    assert content["findings"][0]["key"] == "77******0013"


def test_html_is_russian_by_default_and_escaped(report: AuditReport, tmp_path: Path):
    write_report(report, tmp_path / "a.html", KINDS)
    page = (tmp_path / "a.html").read_text(encoding="utf-8")
    assert "<b>щёлк</b>" not in page
    assert "Нет в ЕМИАС" in page
    assert "Полис" in page
    assert "конфликт" in page
    assert not re.search(r"<script|https?://(?!evil)", page)


def test_html_can_be_written_in_english(report: AuditReport, tmp_path: Path):
    write_report(report, tmp_path / "a.html", KINDS, "en")
    page = (tmp_path / "a.html").read_text(encoding="utf-8")
    assert "Missing in EMIAS" in page
    assert not re.search(r"[А-Яа-я]", page.replace("щёлк", ""))


def test_workbook_has_a_column_for_each_count(report: AuditReport, tmp_path: Path):
    write_report(report, tmp_path / "a.xlsx", KINDS, "en")
    book = CalamineWorkbook.from_path(tmp_path / "a.xlsx")
    header, policies, _ = book.get_sheet_by_index(0, load_merged_cells=False).to_python()
    counts = dict(zip(header, policies, strict=True))
    assert (counts["In sync"], counts["Missing in EMIAS"]) == (5, 1)


def test_workbook_contains_no_formulas(report: AuditReport, tmp_path: Path):
    write_report(report, tmp_path / "a.xlsx", KINDS)
    with zipfile.ZipFile(tmp_path / "a.xlsx") as book:
        sheets = [book.read(name).decode() for name in book.namelist() if "worksheets/sheet" in name]
        shared_strings = book.read("xl/sharedStrings.xml").decode()
    assert len(sheets) == 6
    assert not any("<f>" in sheet for sheet in sheets)
    assert "=HYPERLINK" in shared_strings


def test_unknown_suffix_is_rejected(report: AuditReport, tmp_path: Path):
    with pytest.raises(Fatal, match="MM-AUDIT-REPORT") as raised:
        write_report(report, tmp_path / "a.docx", KINDS)
    assert ".xlsx" in raised.value.ru


def test_unwritable_path_raises_a_report_error(report: AuditReport, tmp_path: Path):
    with pytest.raises(Fatal, match="MM-AUDIT-REPORT"):
        write_report(report, tmp_path / "nowhere" / "a.json", KINDS)
