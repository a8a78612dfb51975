"""The tests have the same directory tree as the source, and each area describes its features."""

import ast
import re
from pathlib import Path

from support.paths import ROOT

SOURCE = ROOT / "src/medmost"
TESTS = ROOT / "tests"
AREAS = sorted(file.parent for file in SOURCE.glob("features/*/__init__.py"))
LAUNCHERS = (
    "subprocess",
    "medmost_demo.demo",
    "services.brokers",
    "support.e2e.guides",
    "support.e2e.prefork",
    "support.e2e.processes.Process",
    "support.e2e.processes.command",
    "support.e2e.processes.medmost",
    "support.e2e.processes.simulator_process",
    "support.e2e.register_kills",
    "support.fakes.oidc_provider",
)
"""The modules and functions that start a process or a server."""


def packages_in(directory: Path) -> list[Path]:
    return sorted(file.parent for file in directory.glob("*/__init__.py"))


def imported_names(file: Path) -> set[str]:
    """Return the modules that a file imports, and the qualified names that it imports from them."""
    names = set()
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            names |= {str(node.module), *(f"{node.module}.{alias.name}" for alias in node.names)}
    return names


def test_docstrings_list_every_area_and_feature() -> None:
    for package in (SOURCE / "features", *AREAS):
        docstring = ast.get_docstring(ast.parse((package / "__init__.py").read_bytes())) or ""
        listed = re.findall(r"^- `(\w+)`: ", docstring, re.MULTILINE)
        assert [child.name for child in packages_in(package) if child.name not in listed] == []


def test_every_feature_has_a_test_directory() -> None:
    features = [feature.relative_to(SOURCE) for area in AREAS for feature in packages_in(area)]
    tested = {
        file.parent.relative_to(TESTS / suite)
        for suite in ("unit", "e2e")
        for file in (TESTS / suite).rglob("test_*.py")
    }
    assert features
    assert [feature for feature in features if feature not in tested] == []


def test_every_directory_of_unit_tests_is_a_package() -> None:
    directories = {file.parent.relative_to(TESTS / "unit") for file in (TESTS / "unit").rglob("test_*.py")}
    assert {path for path in directories if not (SOURCE / path / "__init__.py").exists()} == {Path("project")}


def test_every_end_to_end_file_starts_a_process() -> None:
    files = sorted((TESTS / "e2e").rglob("test_*.py"))
    assert files
    assert [file.relative_to(ROOT) for file in files if imported_names(file).isdisjoint(LAUNCHERS)] == []
