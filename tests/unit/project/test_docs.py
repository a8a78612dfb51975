"""Tests that the documentation matches the program.

They cover commands, settings, error codes, faults, links, and the structure of both languages.
"""

from __future__ import annotations

import importlib.util
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any, get_args, get_origin

import msgspec
import pytest
import typer
from markdown.extensions.toc import slugify_unicode

from medmost.cli.main import app
from medmost.config.settings import Config, Person
from medmost.files.validation import unwrap_type
from medmost.i18n.texts import TEXTS
from medmost.web.menu import GROUPS
from medmost_stand import faults
from medmost_stand.main import settings_of
from support.paths import ROOT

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
REQUIRED = object()


def text_of(path: Path) -> str:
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


def arguments(command: Any) -> list[str]:
    names = [p.metavar or p.name for p in command.params if p.param_type_name == "argument"]
    return [name.strip("_").upper() for name in names]


@pytest.mark.parametrize("lang", LANGUAGES)
def test_command_reference_lists_every_option(lang: str) -> None:
    rows = re.findall(r"^\| `medmost ([^`]+)`([^|]*)\|", text_of(DOCS / lang / "commands.md"), re.MULTILINE)
    documented = {}
    for usage, rest in rows:
        name = re.sub(r" [A-Z].*", "", usage)
        documented[name] = (usage.removeprefix(name).split(), set(re.findall(r"`(--[a-z-]+)", rest)))
    assert documented == {name: (arguments(command), options(command)) for name, command in COMMANDS.items()}


def mentioned_commands() -> Iterator[tuple[Path, str]]:
    """Yield each `medmost …` command from the documentation's shell blocks and code spans."""
    for page in ALL_DOCUMENTS:
        text = text_of(page)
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


# ---------------------------------------------------------------- settings
def settings(kind: Any, prefix: str) -> Iterator[tuple[str, Any]]:
    """Yield the dotted name and the default of every setting."""
    hidden = {"folder", "references", "state.path"}
    for field in msgspec.structs.fields(kind):
        name, inner = f"{prefix}{field.encode_name}", unwrap_type(field.type)
        if name in hidden:
            continue
        if get_origin(inner) is tuple and get_args(inner)[0] is Person:
            yield from settings(Person, f"{name}.")
        elif isinstance(inner, type) and issubclass(inner, msgspec.Struct):
            yield from settings(inner, f"{name}.")
        else:
            yield name, REQUIRED if field.required else field.default


@pytest.mark.parametrize("lang", LANGUAGES)
def test_configuration_reference_lists_every_setting(lang: str) -> None:
    rows = re.findall(
        r"^\| `([a-z0-9_.*]+)` \| ([^|]+) \|", text_of(DOCS / lang / "configuration.md"), re.MULTILINE
    )
    documented = {}
    for name, default in rows:
        for side in ("gosuslugi", "emias") if "*" in name else ("",):
            documented[name.replace("*", side)] = default
    known = dict(settings(Config, ""))
    assert set(documented) == set(known)
    required = {"ru": "обязательна", "en": "required"}[lang]
    for name, default in known.items():
        assert (documented[name] == required) == (default is REQUIRED), name
        if default is REQUIRED:
            continue
        if isinstance(default, str | int | float) and default != "":
            literal = str(default).lower() if isinstance(default, bool) else default  # TOML spelling
            assert documented[name] == f"`{literal}`", name


# ---------------------------------------------------------------- codes
def error_codes() -> set[str]:
    """Return every error code that the source code can produce.

    Codes of notifications and connectivity checks are derived from the names of their messages.
    """
    codes: set[str] = set()
    for path in (ROOT / "src").rglob("*.py"):
        codes |= set(CODE.findall(text_of(path)))
    notifications = text_of(ROOT / "src/medmost/features/notifications/locale/notices.po")
    codes |= {
        f"MM-NTF-{name.upper()}"
        for name in re.findall(r'^msgctxt "(\w+)_title"', notifications, re.MULTILINE)
    }
    check = text_of(ROOT / "src/medmost/features/checks/connectivity.py")
    codes |= {f"MM-CHECK-{name}" for name in re.findall(r'findings\.(?:say|add_error)\(\s*"([A-Z]+)"', check)}
    codes |= {f"MM-CHECK-{name}" for name in re.findall(r'"MM-SYS-[A-Z]+": \(\s*"([A-Z]+)"', check)}
    codes |= {f"MM-CHECK-{name}" for name in re.findall(r'code = "([A-Z]+)" if .* else "[A-Z]+"', check)}
    return codes - CODE_PREFIXES


@pytest.mark.parametrize("lang", LANGUAGES)
def test_every_error_code_is_documented(lang: str) -> None:
    listed = re.findall(r"^\| `(MM-[A-Z-]+)` \|", text_of(DOCS / lang / "errors.md"), re.MULTILINE)
    assert sorted(listed) == sorted(error_codes())


def test_mentioned_error_codes_exist() -> None:
    known = error_codes()
    for page in ALL_DOCUMENTS:
        assert set(CODE.findall(text_of(page))) <= known | CODE_PREFIXES, page


# ---------------------------------------------------------------- simulator
@pytest.mark.parametrize("lang", LANGUAGES)
def test_simulator_page_lists_flags_and_faults(lang: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        settings_of(["--help"])
    flags = set(re.findall(r"--[a-z-]+", capsys.readouterr().out)) - {"--help"}
    page = text_of(DOCS / lang / "stand.md")
    assert set(re.findall(r"^\| `(--[a-z-]+)`", page, re.MULTILINE)) == flags
    effects = page[page.index("| Effect | Behavior |" if lang == "en" else "| Эффект |") :]
    rows = re.findall(r"^\| `([a-z0-9-]+)` \|.*\|(.*)\|$", effects, re.MULTILINE)
    documented = {effect: set(re.findall(r"`([a-z_]+)`", parameters)) for effect, parameters in rows}
    assert documented == {name: set(effect.parameters) for name, effect in faults.EFFECTS.items()}


# ---------------------------------------------------------------- pages
def load_docs_builder() -> ModuleType:
    spec = importlib.util.spec_from_file_location("docs_build", DOCS / "build.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def test_generated_pages_are_up_to_date() -> None:
    build = load_docs_builder()
    assert build.stale(build.pages()) == []


def headings(path: Path) -> list[str]:
    return re.findall(r"^(#+) ", without_code(text_of(path)), re.MULTILINE)


def test_both_languages_have_the_same_structure() -> None:
    outlines = [{page.name: headings(page) for page in (DOCS / lang).glob("*.md")} for lang in LANGUAGES]
    assert outlines[0] == outlines[1]


def anchors(path: Path) -> set[str]:
    return {
        slugify_unicode(title, "-")
        for title in re.findall(r"^#+ (.+)$", without_code(text_of(path)), re.MULTILINE)
    }


def test_every_relative_link_resolves() -> None:
    broken = []
    for page in ALL_DOCUMENTS:
        for target in re.findall(r"\]\(([^)]+)\)", without_code(text_of(page))):
            if re.match(r"[a-z]+:", target):
                continue
            name, _, anchor = target.partition("#")
            file = (page.parent / name).resolve() if name else page
            if not file.exists() or (anchor and anchor not in anchors(file)):
                broken.append(f"{page.relative_to(ROOT)}: {target}")
    assert broken == []


def test_every_screenshot_is_taken_by_a_browser_test() -> None:
    """Check that `make pictures` regenerates every screenshot and that a page uses each of them."""
    tests = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "tests/browser").glob("test_*.py"))
    taken = set(re.findall(r'await picture\(\w+, "([^"]+)"\)', tests))
    referenced = {
        name for page in PAGES for name in re.findall(r"images/([\w-]+)\.png", page.read_text("utf-8"))
    }
    assert {path.stem for path in (DOCS / "images").glob("*.png")} == taken == referenced


def test_changelog_release_is_at_most_one_page() -> None:
    """Limit each release to a summary for users. To add an entry, extend or merge existing ones."""
    releases = re.split(r"^## ", text_of(ROOT / "CHANGELOG.md"), flags=re.MULTILINE)[1:]
    for release in releases:
        lines = [line for line in release.splitlines() if line.startswith("- ")]
        assert len(lines) <= 60, release.partition("\n")[0]
        assert len(set(lines)) == len(lines)
        assert [line for line in lines if len(line) > 300] == []


def test_every_page_is_in_the_contents() -> None:
    contents = set(re.findall(r"((?:ru|en)/[a-z-]+\.md|index\.md)", text_of(ROOT / "mkdocs.yml")))
    assert contents == {str(page.relative_to(DOCS)) for page in PAGES}


@pytest.mark.parametrize("lang", ["en", "ru"])
def test_console_page_uses_the_menu_labels(lang: str) -> None:
    page = text_of(ROOT / f"docs/{lang}/console.md")
    for path, label_key in (
        (path, label_key) for _, pages in GROUPS for path, label_key, _ in pages if path != "/help"
    ):
        name = TEXTS[lang][label_key] if lang == "en" else f"«{TEXTS[lang][label_key]}»"
        assert f"\n| {name}, `{path}`" in page


def test_performance_tables_have_markers_in_both_languages() -> None:
    """Check for the markers between which `make performance` writes its tables."""
    for page in (DOCS / lang / "performance.md" for lang in ("ru", "en")):
        text = text_of(page)
        for table in ("own", "copy", "unchanged"):
            assert re.search(rf"<!-- {table} -->\n\|.*<!-- /{table} -->", text, re.DOTALL), (page, table)
