"""Tests that the production package contains medmost without any demo or test code."""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
import tomllib
import zipfile
from collections.abc import Iterator
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest
from tools.production import LIBRARIES, ONLY_TO_TRY, copy_for_production

from support.paths import ROOT

UV = Path(sys.executable).with_name("uv")
BUILD = "import sys; from hatchling import build; print(build.build_wheel(sys.argv[1]))"
NEEDED_BY_OTHERS = {"multidict", "tzdata"}
"""Indirect dependencies, required by aiohttp and zoneinfo."""


def run(*args: object, cwd: Path) -> str:
    env = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "VIRTUAL_ENV")}
    command = [str(arg) for arg in args]
    result = subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr[-3000:]
    return result.stdout.strip().rpartition("\n")[2]


@pytest.fixture(scope="module")
def tree(tmp_path_factory: pytest.TempPathFactory) -> Path:
    target = tmp_path_factory.mktemp("production") / "medmost"
    copy_for_production(ROOT, target)
    return target


@pytest.fixture(scope="module")
def wheel(tree: Path) -> Path:
    return tree.parent / run(sys.executable, "-c", BUILD, tree.parent, cwd=tree)


def imported(folder: Path) -> Iterator[str]:
    for path in folder.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Import):
                yield from (alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                yield node.module or ""


def test_production_wheel_excludes_demo_and_simulator(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as packed:
        names = packed.namelist()
        (metadata,) = (name for name in names if name.endswith("/METADATA"))
        (entry_points,) = (name for name in names if name.endswith("/entry_points.txt"))
        assert packed.read(entry_points).decode().split() == [
            "[console_scripts]",
            "medmost",
            "=",
            "medmost.cli.start:main",
        ]
        headers = packed.read(metadata).decode().partition("\n\n")[0]
    excluded = [name.removeprefix("src/") for name in ONLY_TO_TRY]
    assert [name for name in names if name.startswith(tuple(excluded))] == []
    assert "medmost/console/help/ru/recovery.md" in names
    assert [name for name in LIBRARIES if name in headers] == []


def test_production_has_no_simulator_only_dependencies(tree: Path) -> None:
    lines = tomllib.loads((tree / "pyproject.toml").read_text(encoding="utf-8"))["project"]["dependencies"]
    declared = {re.split(r"[>=\[]", line)[0].lower().replace("_", "-") for line in lines}
    top_level = {name.partition(".")[0] for name in imported(tree / "src")}
    used = {
        name.lower().replace("_", "-") for top in top_level for name in packages_distributions().get(top, ())
    }
    assert declared - used - NEEDED_BY_OTHERS == set()


@pytest.mark.slow
def test_production_package_works_without_the_excluded_code(tree: Path, wheel: Path) -> None:
    folder = tree.parent / "venv"
    run(UV, "venv", "--quiet", "--python", sys.executable, folder, cwd=tree)
    install = (UV, "pip", "install", "--quiet", "--python", folder / "bin/python")
    run(*install, "--require-hashes", "-r", tree / "requirements.txt", cwd=tree)
    run(*install, "--no-deps", wheel, cwd=tree)
    modules = sorted(
        ".".join(path.relative_to(tree / "src").with_suffix("").parts)
        for path in (tree / "src/medmost").rglob("*.py")
        if "migrations/versions" not in str(path) and path.name not in ("env.py", "__main__.py")
    )
    own_imports = {name for name in imported(tree / "src") if name.startswith("medmost")}
    text = f"import importlib\nfor name in {modules!r}: importlib.import_module(name)\n"
    run(folder / "bin/python", "-W", "ignore", "-c", text, cwd=folder)
    assert not [name for name in own_imports if name.startswith(("medmost_stand", "medmost_demo"))]
    run(folder / "bin/medmost", "init", folder / "config", cwd=folder)
