"""Everything a person reads exists in Russian and in English:
pages, errors, and nothing beside the catalogues.
"""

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
CATALOGUES = sorted(SOURCES.glob("**/locale/*.po"))
TEMPLATES = [path for directory in template_directories() for path in sorted(directory.rglob("*.html"))]
CYRILLIC = re.compile("[а-яё]", re.IGNORECASE)
NAMES = re.compile(r"ЕСИА|РЭМД|СМЭВ|ФЕРЗЛ|«[^»]+»")  # names that English keeps
PLACES = re.compile(r"\{[a-z_]*\}")


def messages(path: Path) -> list[Message]:
    with path.open("rb") as file:
        return [one for one in read_po(file, abort_invalid=True) if one.id]


@pytest.mark.parametrize("path", CATALOGUES, ids=lambda path: path.stem)
def test_every_text_is_translated(path: Path) -> None:
    told = messages(path)
    assert len(told) > 30
    names = [str(one.context) for one in told]
    assert names == sorted(set(names)), "in the order of names, each once"
    for one in told:
        russian, english = str(one.id), str(one.string)
        assert english.strip(), f"{one.context}: not translated"
        assert not one.fuzzy, f"{one.context}: the translation is doubtful"
        assert not CYRILLIC.search(NAMES.sub("", english)) or one.context == "other_lang", one.context
        assert sorted(PLACES.findall(russian)) == sorted(PLACES.findall(english)), one.context


@pytest.mark.parametrize("path", TEMPLATES, ids=lambda path: path.stem)
def test_page_speaks_by_catalogues_only(path: Path) -> None:
    text = re.sub(r"\{#.*?#\}|\{%.*?%\}|\{\{.*?\}\}", "", path.read_text(encoding="utf-8"), flags=re.DOTALL)
    bare = re.sub(r"&\w+;|<[^>]*>", " ", text)
    assert not CYRILLIC.search(text)
    assert set(re.findall(r"[A-Za-z]{3,}", bare)) <= {"medmost", "CSV", "HTML", "XLSX", "JSON", "return"}


def errors() -> Iterator[tuple[str, str, str]]:
    """Where, Russian, English of every error that is written with both texts in place."""
    for path in SOURCES.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            told = [_text(one) for one in node.args[:3]] if isinstance(node, ast.Call) else []
            if len(told) == 3 and told[0].startswith("MM-") and all(told):
                yield f"{path.name}:{node.lineno}", told[1], told[2]


def _text(node: ast.expr) -> str:
    """The fixed parts of a text."""
    if isinstance(node, ast.JoinedStr):
        return "".join(str(one.value) for one in node.values if isinstance(one, ast.Constant))
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""


def test_every_error_speaks_both_languages() -> None:
    found = list(errors())
    assert len(found) > 100
    for where, russian, english in found:
        assert CYRILLIC.search(russian) or not re.search(r"[a-z]{3}", english), where
        assert not CYRILLIC.search(NAMES.sub("", english)), where
