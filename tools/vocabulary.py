"""Check that pages, notifications, commands and documentation do not use deprecated terms."""

from __future__ import annotations

import re
import sys
from pathlib import Path

ROOT = Path(__file__).parent.parent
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
CATALOG_TERMS = (
    "пульт",
    "противоречи",
    "взгляд",
    "в бою",
    "таблиц[аыуе] полей",
    "не чита[ею]тся",
    "за проход",
)
"""Additional patterns for the catalogs of texts that operators read."""
CATALOGS = (
    "locale/ru/LC_MESSAGES/pages.po",
    "locale/ru/LC_MESSAGES/notices.po",
    "locale/ru/LC_MESSAGES/help.po",
)


def find_terms(text: str, terms: tuple[str, ...]) -> list[str]:
    matches = re.finditer("|".join(terms), text, re.IGNORECASE)
    return [text[max(0, match.start() - 30) : match.end() + 20].replace("\n", " ") for match in matches]


def main() -> None:
    terms_by_file = {
        page: terms
        for directory, terms in DEPRECATED_TERMS.items()
        for page in (ROOT / directory).glob("*.md")
    } | {ROOT / "src/medmost" / name: DEPRECATED_TERMS["docs/ru"] + CATALOG_TERMS for name in CATALOGS}
    violations = [
        f"{file.relative_to(ROOT)}: deprecated term: {excerpt}"
        for file, terms in sorted(terms_by_file.items())
        for excerpt in find_terms(file.read_text(encoding="utf-8"), terms)
    ]
    if violations:
        sys.exit("\n".join(violations))


if __name__ == "__main__":
    main()
