"""Tests that pages, notifications, commands and documentation do not use deprecated terms."""

from __future__ import annotations

import re

from support.paths import ROOT

DEPRECATED_TERMS = {
    "docs/ru": (
        "тормоз",
        "предохранител",
        r"\bсторож",
        "привязк",
        "неоднозначн",
        "извещени",
        r"стади[яи]\b",
        "жд[уё]т человека",
        "требует человека",
        "форма записей",
        r"\bвид записей",
        r"\bвизит",
        "журнал цел",
    ),
    "docs/en": ("in touch", "to the content", "what needs a person", r"\bkinds and stages"),
}
"""Patterns by directory. Readers would not recognize these terms as synonyms of the current ones."""
CATALOGS = (
    "locale/ru/LC_MESSAGES/pages.po",
    "locale/ru/LC_MESSAGES/notices.po",
    "locale/ru/LC_MESSAGES/help.po",
)


def find_terms(text: str, terms: tuple[str, ...]) -> list[str]:
    matches = re.finditer("|".join(terms), text, re.IGNORECASE)
    return [text[max(0, match.start() - 30) : match.end() + 20].replace("\n", " ") for match in matches]


def test_documentation_has_no_deprecated_terms() -> None:
    violations = {
        str(page.relative_to(ROOT)): matches
        for directory, terms in DEPRECATED_TERMS.items()
        for page in sorted((ROOT / directory).glob("*.md"))
        if (matches := find_terms(page.read_text(encoding="utf-8"), terms))
    }
    assert violations == {}


def test_operator_catalogs_use_standard_terms() -> None:
    terms = ("пульт", "противоречи", "взгляд", "в бою", "таблиц[аыуе] полей", "не чита[ею]тся", "за проход")
    for name in CATALOGS:
        assert find_terms((ROOT / "src/medmost" / name).read_text(encoding="utf-8"), terms) == []


def test_catalogs_have_no_deprecated_terms() -> None:
    violations = {}
    for name in CATALOGS:
        text = (ROOT / "src/medmost" / name).read_text(encoding="utf-8")
        if matches := find_terms(text, DEPRECATED_TERMS["docs/ru"]):
            violations[name] = matches
    assert violations == {}
