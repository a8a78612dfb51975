"""Tests for the HTML report of `medmost check`."""

from medmost.features.setup.checks.report import write_check_report

FACTS = {
    "when": "23.12.2026 12:00 +0300",
    "where": "stand",
    "version": "1",
    "title_emias": "ЕМИАС",
    "address_emias": "https://emias.example",
}


def test_report_lists_findings_that_belong_to_neither_system(tmp_path) -> None:
    defaults = {"kind": "", "todo_ru": "", "todo_en": ""}
    findings = [
        {
            "code": "MM-LINK-CLOSED",
            "severity": "warning",
            "system": "",
            "ru": "нет оператора",
            "en": "none",
            **defaults,
        },
        {
            "code": "MM-CHECK-LIST",
            "severity": "ok",
            "system": "emias",
            "ru": "читается",
            "en": "read",
            **defaults,
        },
    ]
    page = tmp_path / "check.html"
    write_check_report({"healthy": True, "findings": findings}, FACTS, page, "ru")
    text = page.read_text(encoding="utf-8")
    assert text.index("<h2>ЕМИАС</h2>") < text.index("<h2>medmost</h2>") < text.index("нет оператора")
    assert text.count("https://emias.example") == 1
