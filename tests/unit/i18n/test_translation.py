"""Tests for translated messages, and for the tools that compile and check the catalogs."""

import ast
import os
from gettext import GNUTranslations
from pathlib import Path
from types import SimpleNamespace

import pytest
from hatch_build import compile_catalogs
from tools.translations import HEADER, Entry, catalog_text, problems, russian_literals, updated

from medmost.domain.errors import Fatal
from medmost.translation import Message, gettext, join, pgettext, verbatim

USED = [Entry(None, "no file {path}")]
COMPLETE = HEADER + 'msgid "no file {path}"\nmsgstr "нет файла {path}"\n'


def test_bilingual_values_are_inserted_in_the_same_language() -> None:
    cause = Fatal("MM-TEST-CAUSE", "нет доступа", "access denied")
    message = Message("{count} раз: {cause}", "{cause} ({count})").format(count=2, cause=cause)
    assert message == ("2 раз: нет доступа", "access denied (2)")
    assert join("; ", [cause, verbatim("x")]) == ("нет доступа; x", "access denied; x")


def test_values_are_not_interpreted_as_templates() -> None:
    inner = verbatim("{value}").format(value="{other} {0.__class__} %s }")
    assert verbatim("{inner}{other}").format(inner=inner, other="!").en == "{other} {0.__class__} %s }!"


def test_template_string_is_translated_by_the_last_name_of_each_expression() -> None:
    row = SimpleNamespace(folder="data", message=Message("нет доступа", "access denied"))
    assert gettext(t"cannot create the directory {Path(row.folder)}: {row.message}") == (
        "папку data не удалось создать: нет доступа",
        "cannot create the directory data: access denied",
    )


def test_template_string_keeps_its_formats_and_braces() -> None:
    share, text = 0.256, "{share} }"
    assert gettext(t"{{{share:.0%}}} {text}").en == "{26%} {share} }"
    assert pgettext("any context", t"{share:.1f}").en == "0.3"


def test_template_string_is_extracted_with_the_names_of_its_placeholders() -> None:
    literal = ast.parse('t"{{{len(MAX_ROWS):,}}} in {row.path}, {row.path}"', mode="eval").body
    assert catalog_text(literal) == "{{{max_rows:,}}} in {path}, {path}"


@pytest.mark.parametrize("source", ['t"{old.path} {new.path}"', 't"{path!r}"'])
def test_template_string_that_the_catalog_cannot_express_is_rejected(source: str) -> None:
    with pytest.raises(SystemExit, match="assign"):
        catalog_text(ast.parse(source, mode="eval").body)


@pytest.mark.parametrize(
    ("catalog", "expected"),
    [
        (COMPLETE, []),
        (HEADER, ["missing"]),
        (updated(HEADER, USED), ["not translated"]),
        (COMPLETE.replace('msgid "no', '#, fuzzy\nmsgid "no'), ["marked as fuzzy"]),
        (COMPLETE.replace("файла {path}", "файла {file}"), ["the translation has different placeholders"]),
        (COMPLETE + '\nmsgid "old"\nmsgstr "старое"\n', ["obsolete"]),
        (COMPLETE + '\n#~ msgid "old"\n#~ msgstr "старое"\n', ["not sorted or not in the standard format"]),
    ],
    ids=["complete", "missing", "empty", "fuzzy", "placeholders", "unused", "commented-out"],
)
def test_check_reports_each_defect_of_a_catalog(catalog: str, expected: list[str]) -> None:
    assert [problem.partition(":")[0] for problem in problems(catalog, USED)] == expected


def test_update_keeps_translations_and_removes_unused_messages() -> None:
    assert updated(COMPLETE + '\nmsgid "old"\nmsgstr "старое"\n', USED) == COMPLETE


def test_edited_catalog_is_compiled_again(tmp_path: Path) -> None:
    source = tmp_path / "test.po"
    compiled = tmp_path / "test.mo"
    source.write_text(COMPLETE, encoding="utf-8")
    compile_catalogs(tmp_path)
    os.utime(compiled, (0, 0))
    source.write_text(COMPLETE.replace("нет файла", "не найден файл"), encoding="utf-8")
    compile_catalogs(tmp_path)
    with compiled.open("rb") as file:
        assert GNUTranslations(file).gettext("no file {path}") == "не найден файл {path}"


@pytest.mark.parametrize(
    ("source", "lines"),
    [
        ('fail("нет файла", "no file")', [1]),
        ('text = f"нет файла {path}"', [1]),
        ('_("no {name}").format(name="файла")', [1]),
        ('_("Open «Моё здоровье»")', []),
        ('_(t"Open «Моё здоровье» at {url}")', []),
        ('"""Parse a value such as «нет»."""', []),
        ('re.compile("да|нет")', []),
    ],
    ids=["argument", "f-string", "value", "message", "template", "docstring", "pattern"],
)
def test_russian_literals_are_reported(source: str, lines: list[int]) -> None:
    assert list(russian_literals(ast.parse(source))) == lines
