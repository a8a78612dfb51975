"""Tests that the documentation matches the program.

They cover commands, settings, error codes, faults, links, and the structure of both languages.
"""

import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import typer
import yaml
from markdown.extensions.toc import slugify_unicode

from medmost.cli.main import app
from medmost.console import manual
from medmost.features.daily_work.notifications.catalog import NOTIFICATIONS
from medmost.web.menu import GROUPS
from medmost_stand import faults
from medmost_stand.main import settings_of
from support.paths import ROOT

pytestmark = pytest.mark.slow

DOCS = ROOT / "docs"
LANGUAGES = ("ru", "en")
PAGES = sorted(DOCS.rglob("*.md"))
ALL_DOCUMENTS = [*PAGES, *ROOT.glob("README*.md"), ROOT / "CONTRIBUTING.md", ROOT / "CHANGELOG.md"]
CODE = re.compile(r"(?<![A-Z-])MM-[A-Z]+(?:-[A-Z]+)*(?![A-Z-])")
CODE_PREFIXES = {
    "MM-BULK",
    "MM-CFG",
    "MM-CHANNEL",
    "MM-CLI",
    "MM-DICT",
    "MM-DOC",
    "MM-DRIFT",
    "MM-ENTRY",
    "MM-KEY",
    "MM-MAP",
    "MM-NTF",
    "MM-USER",
    "MM-WEB",
}
"""Prefixes that the program matches error codes against. They are not codes themselves."""
ERROR_CATALOG = "src/medmost/i18n/reference/errors.yaml"
MAX_PARAGRAPH_WORDS = 80


def read_text(path: Path) -> str:
    return path.read_text(encoding="utf-8")


def without_code(text: str) -> str:
    return re.sub(r"```.*?```", "", text, flags=re.DOTALL)


# ---------------------------------------------------------------- commands
def commands() -> dict[str, Any]:
    """Return every command, keyed by its full name."""
    by_name: dict[str, Any] = {}

    def walk(command: Any, path: list[str]) -> None:
        for name, subcommand in getattr(command, "commands", {}).items():
            walk(subcommand, [*path, name])
        if not hasattr(command, "commands"):
            by_name[" ".join(path)] = command

    walk(typer.main.get_command(app), [])
    return by_name


COMMANDS = commands()


def options(command: Any) -> set[str]:
    return {flag for parameter in command.params for flag in parameter.opts if flag.startswith("--")} - {
        "--config"
    }


def present_text(page: Path) -> str:
    """Return a document without the parts of the changelog that may name deleted commands and codes."""
    text = read_text(page)
    if page.name != "CHANGELOG.md":
        return text
    return re.sub(r"### Removed\n.*?(?=\n##|\Z)", "", text.split("\n## ")[1], flags=re.DOTALL)


def mentioned_commands() -> Iterator[tuple[Path, str]]:
    """Yield each `medmost …` command from the documentation's shell blocks and code spans."""
    for page in ALL_DOCUMENTS:
        text = present_text(page)
        for block in re.findall(r"```sh\n(.*?)```", text, re.DOTALL):
            for line in block.replace("\\\n", " ").splitlines():
                if line.split("#")[0].strip().startswith("medmost "):
                    yield page, line.split("#")[0].strip()
        for span in re.findall(r"`(medmost [a-z][^`]*)`", without_code(text)):
            yield page, span


def test_mentioned_commands_exist() -> None:
    invalid = []
    for page, line in mentioned_commands():
        args = [
            arg for arg in shlex.split(line.replace("\\|", "|"))[1:] if arg not in ("en", "ru", "--lang", "…")
        ]
        name = next((" ".join(args[:n]) for n in (2, 1) if " ".join(args[:n]) in COMMANDS), None)
        groups = {known.split()[0] for known in COMMANDS}
        if name is None and len(args) == 1 and args[0] in groups:
            continue  # The text refers to a command group.
        used = {arg for arg in args if arg.startswith("--")} - {"--config"}
        if name is None or not used <= options(COMMANDS[name]):
            invalid.append(f"{page.relative_to(ROOT)}: {line}")
    assert invalid == []


# ---------------------------------------------------------------- codes
def error_codes() -> set[str]:
    """Return every error code that the source code can produce.

    Codes of notifications and connectivity checks are derived from the names of their messages.
    """
    codes: set[str] = set()
    for path in (ROOT / "src").rglob("*.py"):
        codes |= set(CODE.findall(read_text(path)))
    codes |= {f"MM-NTF-{name.upper()}" for name in NOTIFICATIONS}
    check = read_text(ROOT / "src/medmost/features/setup/checks/connectivity.py")
    check += read_text(ROOT / "src/medmost/features/setup/checks/clinic_api.py")
    check += read_text(ROOT / "src/medmost/features/setup/checks/unnoticed_service.py")
    check += read_text(ROOT / "src/medmost/features/setup/checks/quick_reads.py")
    codes |= {f"MM-CHECK-{name}" for name in re.findall(r'findings\.(?:add|add_error)\(\s*"([A-Z]+)"', check)}
    codes |= {f"MM-CHECK-{name}" for name in re.findall(r'"MM-SYS-[A-Z]+": \(\s*"([A-Z]+)"', check)}
    alternatives = re.findall(r'code = "([A-Z]+)" if .* else "([A-Z]+)"', check)
    codes |= {f"MM-CHECK-{name}" for names in alternatives for name in names}
    return codes - CODE_PREFIXES


def test_every_error_code_is_in_the_catalog() -> None:
    text = read_text(ROOT / ERROR_CATALOG)
    listed = re.findall(r"^ +(MM-[A-Z-]+):$", text, re.MULTILINE)
    assert sorted(listed) == sorted(error_codes()), (
        f"List each code once in {ERROR_CATALOG}, then run `.venv/bin/python docs/build.py`."
    )
    for group in yaml.load(text, yaml.CSafeLoader).values():
        for code, texts in group["codes"].items():
            assert [[bool(part.strip()) for part in texts[lang]] for lang in LANGUAGES] == [[True] * 2] * 2, (
                f"Give {code} a meaning and an action in both languages."
            )


def test_mentioned_error_codes_exist() -> None:
    known = error_codes()
    for page in ALL_DOCUMENTS:
        assert set(CODE.findall(present_text(page))) <= known | CODE_PREFIXES, page


# ---------------------------------------------------------------- simulator
def test_developer_page_lists_the_simulators_flags(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        settings_of(["--help"])
    flags = set(re.findall(r"--[a-z-]+", capsys.readouterr().out)) - {"--help"}
    page = read_text(DOCS / "dev/simulator.md")
    assert set(re.findall(r"^\| `(--[a-z-]+)`", page, re.MULTILINE)) == flags


def test_developer_page_lists_the_simulators_faults() -> None:
    effects = read_text(DOCS / "dev/simulator.md").partition("| Effect | Behavior |")[2]
    rows = re.findall(r"^\| `([a-z0-9-]+)` \|.*\|(.*)\|$", effects, re.MULTILINE)
    documented = {effect: set(re.findall(r"`([a-z_]+)`", parameters)) for effect, parameters in rows}
    assert documented == {name: set(effect.parameters) for name, effect in faults.EFFECTS.items()}


# ---------------------------------------------------------------- pages
def test_generated_pages_are_up_to_date() -> None:
    result = subprocess.run(
        [sys.executable, DOCS / "build.py", "--check"], capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stderr


def headings(path: Path) -> list[str]:
    return re.findall(r"^(#+) ", without_code(read_text(path)), re.MULTILINE)


def test_both_languages_have_the_same_structure() -> None:
    outlines = [{page.name: headings(page) for page in (DOCS / lang).glob("*.md")} for lang in LANGUAGES]
    assert outlines[0] == outlines[1]


def anchors(path: Path) -> set[str]:
    return {
        slugify_unicode(title, "-")
        for title in re.findall(r"^#+ (.+)$", without_code(read_text(path)), re.MULTILINE)
    }


def test_every_relative_link_resolves() -> None:
    broken = []
    for page in ALL_DOCUMENTS:
        for target in re.findall(r"\]\(([^)]+)\)", without_code(read_text(page))):
            if re.match(r"[a-z]+:", target):
                continue
            name, _, anchor = target.partition("#")
            file = (page.parent / name).resolve() if name else page
            if not file.exists() or (anchor and anchor not in anchors(file)):
                broken.append(f"{page.relative_to(ROOT)}: {target}")
    assert broken == []


@pytest.mark.parametrize("lang", LANGUAGES)
def test_error_reference_cites_troubleshooting_sections_by_their_titles(lang: str) -> None:
    pattern = r"(?:See |См\. )\[«?([A-ZА-Я][^]»]*)»?\]\(troubleshooting\.md#([^)]+)\)"
    links = re.findall(pattern, read_text(DOCS / lang / "errors.md"))
    assert links
    assert [title for title, anchor in links if slugify_unicode(title, "-") != anchor] == [], (
        f"Use the section's heading as the link text in {ERROR_CATALOG}."
    )


def test_every_screenshot_is_taken_by_a_browser_test() -> None:
    """Check that `make pictures` regenerates every screenshot and that each language uses its own."""
    tests = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "tests/browser").glob("*.py"))
    screenshots = set(re.findall(r'await save_screenshot\(\w+, "([^"]+)"\)', tests))
    translated = re.findall(r'await save_translated_screenshots\(\w+, "([^"]+)"', tests)
    expected = {lang: screenshots | {f"{name}.{lang}" for name in translated} for lang in LANGUAGES}
    for lang in LANGUAGES:
        text = "".join(map(read_text, DOCS.glob(f"{lang}/*.md")))
        assert set(re.findall(r"images/([\w.-]+)\.png", text)) == expected[lang]
    assert {path.stem for path in (DOCS / "images").glob("*.png")} == expected["en"] | expected["ru"]


@pytest.mark.parametrize(("readme", "lang"), [("README.md", "en"), ("README.ru.md", "ru")])
def test_readme_links_to_contents_with_every_page(readme: str, lang: str) -> None:
    assert "(docs/README.md#" in read_text(ROOT / readme)
    text = read_text(DOCS / "README.md")
    pages = [*DOCS.glob(f"{lang}/*.md"), *DOCS.glob("dev/*.md")]
    missing = [str(page.relative_to(ROOT)) for page in pages if f"({page.relative_to(DOCS)})" not in text]
    assert missing == [], "Run `.venv/bin/python docs/build.py`."


@pytest.mark.parametrize("lang", LANGUAGES)
def test_manual_has_no_history_or_test_names(lang: str) -> None:
    pattern = (
        r"(?<![\d.])0\.\d+\.\d+(?![\d.]*\d)|\btest_\w+|\btests/"
        r"|\b(?:earlier|previous) releases\b|\bsince (?:release|version)\b|\bnow (?:has|uses|supports)\b"
    )
    texts = {page.name: read_text(page) for page in DOCS.glob(f"{lang}/*.md")}
    matches = {name: re.findall(pattern, text) for name, text in texts.items()}
    assert {name: hits for name, hits in matches.items() if hits} == {}, (
        "Move history to CHANGELOG.md, and test names to docs/dev/."
    )


def test_paragraphs_are_short() -> None:
    """Check the limit of CONTRIBUTING.md. Each list item and table cell counts as a paragraph."""
    boundary = re.compile(r"\n\s*\n|\n *(?:-|\d+\.) |(?<!\\)\|")
    too_long = [
        f"{page.relative_to(ROOT)}: {paragraph[:60]}"
        for page in ALL_DOCUMENTS
        for paragraph in boundary.split(without_code(read_text(page)))
        if len(paragraph.split()) > MAX_PARAGRAPH_WORDS
    ]
    assert too_long == [], (
        "State the rule first, use a table for cases, and move rare exceptions to docs/dev/edge-cases.md."
    )


def test_every_page_is_in_the_contents() -> None:
    assert sorted(name for name, _ in manual.titles("en")) == sorted(
        page.stem for page in DOCS.glob("en/*.md")
    ), "List each page once in SECTIONS in src/medmost/console/manual.py."


@pytest.mark.parametrize("lang", ["en", "ru"])
def test_console_page_uses_the_menu_labels(lang: str) -> None:
    page = read_text(ROOT / f"docs/{lang}/api.md")
    for path, label in ((path, label) for _, pages in GROUPS for path, label, _ in pages if path != "/help"):
        name = label.text("en") if lang == "en" else f"«{label.text('ru')}»"
        assert f"\n| {name}, `{path}`" in page


def test_performance_tables_have_markers() -> None:
    """Check for the markers between which `make performance` writes its tables."""
    text = read_text(DOCS / "dev/benchmarks.md")
    for table in ("copy", "unchanged"):
        assert re.search(rf"<!-- {table} -->\n\|.*<!-- /{table} -->", text, re.DOTALL), table
