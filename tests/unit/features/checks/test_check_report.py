"""The report of `medmost check` as a page."""

from medmost.features.checks.report import write_check_report

FACTS = {
    "when": "23.12.2026 12:00 +0300", "where": "stand", "version": "1",
    "title_emias": "ЕМИАС", "address_emias": "https://emias.example",
}  # fmt: skip


def test_page_shows_what_concerns_neither_system(tmp_path) -> None:
    words = {"kind": "", "todo_ru": "", "todo_en": ""}
    findings = [
        {
            "code": "MM-LINK-CLOSED",
            "severity": "warning",
            "system": "",
            "ru": "нет оператора",
            "en": "none",
            **words,
        },
        {
            "code": "MM-CHECK-LIST",
            "severity": "ok",
            "system": "emias",
            "ru": "читается",
            "en": "read",
            **words,
        },
    ]
    page = tmp_path / "check.html"
    write_check_report({"healthy": True, "findings": findings}, FACTS, page, "ru")
    text = page.read_text(encoding="utf-8")
    assert text.index("<h2>ЕМИАС</h2>") < text.index("<h2>medmost</h2>") < text.index("нет оператора")
    assert text.count("https://emias.example") == 1
