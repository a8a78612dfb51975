"""Tests that the production package contains medmost without any demo or test code."""

import ast
import sys
import zipfile
from collections.abc import Iterator
from importlib.metadata import distributions, packages_distributions
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from tools.libraries import locked_in

from support.installs import UV, create_environment, import_statements, run
from support.paths import ROOT

pytestmark = pytest.mark.slow

EXCLUDED_PACKAGES = ("medmost_stand", "medmost_demo")
NEEDED_BY_OTHERS = {"multidict", "tzdata"}
"""Indirect dependencies, required by aiohttp and zoneinfo."""


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return Path(run(sys.executable, "tools/production.py", tmp_path_factory.mktemp("production"), cwd=ROOT))


@pytest.fixture(scope="module")
def imports(wheel: Path) -> dict[str, set[str]]:
    """Return the modules that each Python file of the wheel imports."""
    with zipfile.ZipFile(wheel) as packed:
        return {
            name: set(imported_modules(packed.read(name)))
            for name in packed.namelist()
            if name.endswith(".py")
        }


def imported_modules(source: bytes) -> Iterator[str]:
    for node in import_statements(source):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        else:
            yield node.module or ""


def dependencies(wheel: Path, extra: str = "") -> set[str]:
    [distribution] = distributions(path=[str(wheel)])
    requirements = map(Requirement, distribution.requires or ())
    return {
        canonicalize_name(requirement.name)
        for requirement in requirements
        if requirement.marker is None or requirement.marker.evaluate({"extra": extra})
    }


def locked(name: str) -> dict[str, str]:
    return locked_in((ROOT / name).read_text(encoding="utf-8"))


def test_production_wheel_excludes_demo_and_simulator(wheel: Path) -> None:
    [distribution] = distributions(path=[str(wheel)])
    assert [entry.name for entry in distribution.entry_points] == ["medmost"]
    names = [str(path) for path in distribution.files or ()]
    assert [name for name in names if name.startswith((*EXCLUDED_PACKAGES, "medmost/cli/demo.py"))] == []
    assert "medmost/console/help/ru/troubleshooting.md" in names


def test_production_has_no_simulator_only_dependencies(wheel: Path, imports: dict[str, set[str]]) -> None:
    top_level = {name.partition(".")[0] for names in imports.values() for name in names} - {"medmost"}
    providers = packages_distributions()
    used = {canonicalize_name(name) for top in top_level for name in providers.get(top, ())}
    assert dependencies(wheel) - used - NEEDED_BY_OTHERS == set()


def test_production_lock_file_has_the_tested_versions_and_no_build_tools(wheel: Path) -> None:
    production = locked("requirements/production.txt")
    assert production.items() < locked("requirements/base.txt").items(), "run `make lock`"
    assert dependencies(wheel) <= production.keys(), "run `make lock`"
    assert not {"hatchling", "mimesis", "ruamel-yaml"} & production.keys()


def test_rules_extra_is_optional_and_locked_to_the_tested_version(wheel: Path) -> None:
    rules = locked("requirements/rules.txt")
    assert dependencies(wheel, "rules") - dependencies(wheel) == rules.keys() == {"saxonche"}
    assert rules.items() < locked("requirements/dev.txt").items(), "run `make lock`"


@pytest.mark.slow
def test_production_package_works_without_the_excluded_code(
    wheel: Path, imports: dict[str, set[str]], tmp_path: Path
) -> None:
    directory = tmp_path / "venv"
    create_environment(directory)
    install = (UV, "pip", "install", "--quiet", "--python", directory / "bin/python")
    run(*install, "--require-hashes", "-r", ROOT / "requirements/production.txt", cwd=tmp_path)
    run(*install, "--no-deps", wheel, cwd=tmp_path)
    modules = sorted(
        path.removesuffix(".py").replace("/", ".")
        for path in imports
        if "migrations/versions" not in path and not path.endswith(("/env.py", "/__main__.py"))
    )
    text = f"import importlib\nfor name in {modules!r}: importlib.import_module(name)\n"
    run(directory / "bin/python", "-W", "ignore", "-c", text, cwd=directory)
    assert not [name for names in imports.values() for name in names if name.startswith(EXCLUDED_PACKAGES)]
    run(directory / "bin/medmost", "init", directory / "config", cwd=directory)
