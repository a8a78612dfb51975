"""One thing has one name on pages, in notifications, commands and documents: no former word is left."""

from __future__ import annotations

import re

from support.paths import ROOT

FORMER = {
    "docs/ru": (
        "тормоз", "предохранител", r"\bсторож", "привязк", "неоднозначн", "извещени",
        r"стади[яи]\b", "жд[уё]т человека", "требует человека", "форма записей", r"\bвид записей",
        r"\bвизит", "журнал цел",
    ),
    "docs/en": ("in touch", "to the content", "what needs a person", r"\bkinds and stages"),
}  # fmt: skip
"""Folder -> words that a reader would take for another thing than the word in use."""
TEXTS = ("i18n/locale/pages.po", "features/notifications/locale/notices.po", "cli/locale/help.po")


def former_words(text: str, words: tuple[str, ...]) -> list[str]:
    found = re.finditer("|".join(words), text, re.IGNORECASE)
    return [text[max(0, one.start() - 30) : one.end() + 20].replace("\n", " ") for one in found]


def test_documents_keep_to_one_name() -> None:
    wrong = {
        str(page.relative_to(ROOT)): found
        for folder, words in FORMER.items()
        for page in sorted((ROOT / folder).glob("*.md"))
        if (found := former_words(page.read_text(encoding="utf-8"), words))
    }
    assert wrong == {}


def test_pages_notifications_and_help_keep_to_one_name() -> None:
    wrong = {}
    for name in TEXTS:
        text = (ROOT / "src/medmost" / name).read_text(encoding="utf-8")
        if found := former_words(text, FORMER["docs/ru"]):
            wrong[name] = found
    assert wrong == {}
