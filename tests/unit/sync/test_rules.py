"""The rules of docs/en/rules.md: what the code cites exists, what exists is cited,
and nothing else is a reason.
"""

from __future__ import annotations

import ast
import io
import re
import tokenize
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.paths import ROOT

SOURCES = [
    path
    for folder in ("src", "tests", "benchmarks", "tools")
    for path in sorted((ROOT / folder).rglob("*"))
    if path.suffix in (".py", ".yaml") and "help" not in path.parts
]
CITED = re.compile(r"\brule: ([a-z]+(?:-[a-z]+)+)")
NOWHERE = re.compile(
    r"(?<!\d )(?<!\d and )§"  # a paragraph of something else than RFC 9110 or OpenID Connect Core 1.0
    r"|\bfact sheet|\bfacts/|\b(?:design|contracts|reliability)\.md|(?<![\w.-])[FI]\d{1,2}\b"
)


def rules(lang: str) -> list[str]:
    return re.findall(
        r"^\| `([a-z-]+)` \|", (ROOT / "docs" / lang / "rules.md").read_text("utf-8"), re.MULTILINE
    )


def remarks(path: Path, *wanted: re.Pattern[str]) -> Iterator[str]:
    """The comments and docstrings of a file;
    none where nothing in it fits a pattern, which spares most of the work.
    """
    text = path.read_text(encoding="utf-8")
    if not any(one.search(text) for one in wanted):
        return
    if path.suffix == ".yaml":
        yield from (line.partition("#")[2] for line in text.splitlines() if "#" in line)
        return
    yield from (
        one.string
        for one in tokenize.generate_tokens(io.StringIO(text).readline)
        if one.type == tokenize.COMMENT
    )
    for node in ast.walk(ast.parse(text)):
        body = getattr(node, "body", None)
        for inner in body if isinstance(body, list) else ():
            if isinstance(inner, ast.Expr) and isinstance(inner.value, ast.Constant):
                yield str(inner.value.value)


def test_both_languages_have_the_same_rules() -> None:
    assert rules("ru") == rules("en")


def test_rules_are_cited_by_names_that_exist() -> None:
    cited = {name for path in SOURCES for remark in remarks(path, CITED) for name in CITED.findall(remark)}
    assert cited == set(rules("en"))


def test_no_remark_gives_a_document_elsewhere_as_its_reason() -> None:
    """Standards that anybody can read (RFC, AMQP, OpenID) may be cited by paragraph."""
    found = [
        f"{path.relative_to(ROOT)}: {line.strip()}"
        for path in SOURCES
        for remark in remarks(path, NOWHERE)
        for line in remark.splitlines()
        if NOWHERE.search(line)
    ]
    assert found == []


@pytest.mark.parametrize("remark", [
    "(design §2a.3)", "Contracts §3, senior", "§2.7", "the fact sheet says so", "see facts/emias.md",
    "late (F29)",
])  # fmt: skip
def test_such_reasons_are_noticed(remark: str) -> None:
    assert NOWHERE.search(remark)


@pytest.mark.parametrize(
    "remark", ["RFC 6749 §5.1", "AMQP 0-9-1 §4.2", "OpenID Connect Core 1.0 §3.1", "FHIR R4"]
)
def test_standards_may_be_cited(remark: str) -> None:
    assert NOWHERE.search(remark) is None
