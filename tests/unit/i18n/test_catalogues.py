"""Tests that pages and errors exist in Russian and English, and that templates use only catalog text."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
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
UNTRANSLATED_NAMES = re.compile(r"ЕСИА|РЭМД|СМЭВ|ФЕРЗЛ|«[^»]+»")  # allowed in English text
PLACEHOLDERS = re.compile(r"\{[a-z_]*\}")


def messages(path: Path) -> list[Message]:
    with path.open("rb") as file:
        return [message for message in read_po(file, abort_invalid=True) if message.id]


@pytest.mark.parametrize("path", CATALOGS, ids=lambda path: path.stem)
def test_every_text_is_translated(path: Path) -> None:
    entries = messages(path)
    assert len(entries) > 30
    for entry in entries:
        english, russian = str(entry.id), str(entry.string)
        assert russian.strip(), f"not translated: {english}"
        assert not entry.fuzzy, f"the translation is marked fuzzy: {english}"
        assert not CYRILLIC.search(UNTRANSLATED_NAMES.sub("", english)), english
        assert sorted(PLACEHOLDERS.findall(russian)) == sorted(PLACEHOLDERS.findall(english)), english


@pytest.mark.parametrize("path", TEMPLATES, ids=lambda path: path.stem)
def test_template_contains_no_hard_coded_text(path: Path) -> None:
    text = re.sub(r"\{#.*?#\}|\{%.*?%\}|\{\{.*?\}\}", "", path.read_text(encoding="utf-8"), flags=re.DOTALL)
    bare = re.sub(r"&\w+;|<[^>]*>", " ", text)
    assert not CYRILLIC.search(text)
    assert set(re.findall(r"[A-Za-z]{3,}", bare)) <= {"medmost", "CSV", "HTML", "XLSX", "JSON", "return"}


def error_messages() -> Iterator[tuple[str, str, str]]:
    """Yield the location, Russian text and English text of every error that has both texts inline."""
    for path in SOURCES.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            texts = [_literal_text(arg) for arg in node.args[:3]] if isinstance(node, ast.Call) else []
            if len(texts) == 3 and texts[0].startswith("MM-") and all(texts):
                yield f"{path.name}:{node.lineno}", texts[1], texts[2]


def _literal_text(node: ast.expr) -> str:
    """Return the literal parts of a string or f-string, or "" for any other expression."""
    if isinstance(node, ast.JoinedStr):
        return "".join(str(part.value) for part in node.values if isinstance(part, ast.Constant))
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""


def test_every_error_has_both_languages() -> None:
    errors = list(error_messages())
    assert len(errors) > 100
    for location, russian, english in errors:
        assert CYRILLIC.search(russian) or not re.search(r"[a-z]{3}", english), location
        assert not CYRILLIC.search(UNTRANSLATED_NAMES.sub("", english)), location
