"""Tests that pages and errors exist in Russian and English, and that templates use only catalog text."""

import re
from pathlib import Path

import pytest
from babel.messages.catalog import Message
from babel.messages.pofile import read_po

from medmost.web.rendering import template_directories
from support.paths import ROOT

SOURCES = ROOT / "src" / "medmost"
CATALOGS = [
    SOURCES / "locale/ru/LC_MESSAGES" / f"{name}.po" for name in ("citizen", "help", "notices", "pages")
]
TEMPLATES = [path for directory in template_directories() for path in sorted(directory.rglob("*.html"))]
CYRILLIC = re.compile("[а-яё]", re.IGNORECASE)
UNTRANSLATED_NAMES = re.compile(r"ЕСИА|РЭМД|СМЭВ|ФЕРЗЛ|КУ ФЭР|НСИ|СЭМД|«[^»]+»")  # allowed in English text
PLACEHOLDERS = re.compile(r"\{[a-z_]*\}")


def messages(path: Path) -> list[Message]:
    with path.open("rb") as file:
        return [message for message in read_po(file, abort_invalid=True) if message.id]


@pytest.mark.parametrize("path", CATALOGS, ids=lambda path: path.stem)
def test_every_text_is_translated(path: Path) -> None:
    entries = messages(path)
    assert len(entries) > 30
    for entry in entries:
        english = str(entry.id)
        russian = str(entry.string)
        assert russian.strip(), f"not translated: {english}"
        assert not entry.fuzzy, f"the translation is marked fuzzy: {english}"
        assert not CYRILLIC.search(UNTRANSLATED_NAMES.sub("", english)), english
        assert sorted(PLACEHOLDERS.findall(russian)) == sorted(PLACEHOLDERS.findall(english)), english


@pytest.mark.parametrize("path", TEMPLATES, ids=lambda path: path.stem)
def test_template_contains_no_hard_coded_text(path: Path) -> None:
    text = re.sub(r"\{#.*?#\}|\{%.*?%\}|\{\{.*?\}\}", "", path.read_text(encoding="utf-8"), flags=re.DOTALL)
    plain_text = re.sub(r"&\w+;|<[^>]*>", " ", text)
    assert not CYRILLIC.search(text)
    assert set(re.findall(r"[A-Za-z]{3,}", plain_text)) <= {
        "medmost",
        "CSV",
        "HTML",
        "XLSX",
        "JSON",
        "return",
    }


def test_every_error_has_both_languages() -> None:
    entries = [entry for entry in messages(CATALOGS[0].with_name("messages.po")) if not entry.pluralizable]
    assert len(entries) > 1000
    for entry in entries:
        english, russian = (re.sub(r"\{[^{}]*\}", "", str(text)) for text in (entry.id, entry.string))
        if "MEDMOST_LANG=" in english:  # tells the reader how to switch to the other language
            continue
        assert CYRILLIC.search(russian) or not re.search(r"[a-z]{3}", english), english
        assert not CYRILLIC.search(UNTRANSLATED_NAMES.sub("", english)), english
