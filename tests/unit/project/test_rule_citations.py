"""Every cited rule exists in docs/dev/rules.md, every rule is cited, and no internal document is cited."""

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
    for directory in ("src", "tests", "benchmarks", "tools")
    for path in sorted((ROOT / directory).rglob("*"))
    if path.suffix in (".py", ".yaml") and "help" not in path.parts
]
CITED = re.compile(r"\brule: ([a-z]+(?:-[a-z]+)+)")
EXTERNAL = re.compile(
    r"(?<!\d )(?<!\d and )§"  # a section sign without a numbered standard before it
    r"|\bfact sheet|\bfacts/|\b(?:design|contracts|reliability)\.md|(?<![\w.-])[FI]\d{1,2}\b"
)


def rules() -> list[str]:
    return re.findall(r"^\| `([a-z-]+)` \|", (ROOT / "docs/dev/rules.md").read_text("utf-8"), re.MULTILINE)


def comments(path: Path, *wanted: re.Pattern[str]) -> Iterator[str]:
    """Yield the comments and docstrings of a file, skipping files that match no pattern to save time."""
    text = path.read_text(encoding="utf-8")
    if not any(item.search(text) for item in wanted):
        return
    if path.suffix == ".yaml":
        yield from (line.partition("#")[2] for line in text.splitlines() if "#" in line)
        return
    yield from (
        item.string
        for item in tokenize.generate_tokens(io.StringIO(text).readline)
        if item.type == tokenize.COMMENT
    )
    for node in ast.walk(ast.parse(text)):
        body = getattr(node, "body", None)
        for inner in body if isinstance(body, list) else ():
            if isinstance(inner, ast.Expr) and isinstance(inner.value, ast.Constant):
                yield str(inner.value.value)


@pytest.mark.slow
def test_cited_rules_match_documented_rules() -> None:
    cited = {name for path in SOURCES for remark in comments(path, CITED) for name in CITED.findall(remark)}
    assert cited == set(rules())


@pytest.mark.slow
def test_comments_do_not_cite_external_documents() -> None:
    """Public standards (RFC, AMQP, OpenID) may be cited by section."""
    found = [
        f"{path.relative_to(ROOT)}: {line.strip()}"
        for path in SOURCES
        for remark in comments(path, EXTERNAL)
        for line in remark.splitlines()
        if EXTERNAL.search(line)
    ]
    assert found == []


@pytest.mark.parametrize(
    "remark",
    [
        "(design §2a.3)",
        "Contracts §3, senior",
        "§2.7",
        "the fact sheet says so",
        "see facts/emias.md",
        "late (F29)",
    ],
)
def test_external_references_are_detected(remark: str) -> None:
    assert EXTERNAL.search(remark)


@pytest.mark.parametrize(
    "remark", ["RFC 6749 §5.1", "AMQP 0-9-1 §4.2", "OpenID Connect Core 1.0 §3.1", "FHIR R4"]
)
def test_standards_may_be_cited(remark: str) -> None:
    assert EXTERNAL.search(remark) is None
