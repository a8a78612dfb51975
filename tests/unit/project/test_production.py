"""What a server gets: medmost, and nothing that is there to show or to test it."""

from __future__ import annotations

import ast
import os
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
"""aiohttp and zoneinfo."""


def run(*words: object, cwd: Path) -> str:
    env = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "VIRTUAL_ENV")}
    command = [str(word) for word in words]
    done = subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr[-3000:]
    return done.stdout.strip().rpartition("\n")[2]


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


def test_a_server_gets_nothing_that_is_there_to_try(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as packed:
        names = packed.namelist()
        (about,) = (name for name in names if name.endswith("/METADATA"))
        (commands,) = (name for name in names if name.endswith("/entry_points.txt"))
        assert packed.read(commands).decode().split() == [
            "[console_scripts]", "medmost", "=", "medmost.cli.start:main"
        ]  # fmt: skip
        wanted = packed.read(about).decode().partition("\n\n")[0]
    left_out = [name.removeprefix("src/") for name in ONLY_TO_TRY]
    assert [name for name in names if name.startswith(tuple(left_out))] == []
    assert "medmost/console/help/ru/recovery.md" in names
    assert [name for name in LIBRARIES if name in wanted] == []


def test_no_library_is_brought_for_the_stand_alone(tree: Path) -> None:
    lines = tomllib.loads((tree / "pyproject.toml").read_text(encoding="utf-8"))["project"]["dependencies"]
    brought = {line.partition(">")[0].partition("[")[0].lower().replace("_", "-") for line in lines}
    tops = {name.partition(".")[0] for name in imported(tree / "src")}
    used = {name.lower().replace("_", "-") for top in tops for name in packages_distributions().get(top, ())}
    assert brought - used - NEEDED_BY_OTHERS == set()


@pytest.mark.slow
def test_what_is_left_out_is_not_missed(tree: Path, wheel: Path) -> None:
    folder = tree.parent / "venv"
    run(UV, "venv", "--quiet", "--python", sys.executable, folder, cwd=tree)
    into = (UV, "pip", "install", "--quiet", "--python", folder / "bin/python")
    run(*into, "--require-hashes", "-r", tree / "requirements.txt", cwd=tree)
    run(*into, "--no-deps", wheel, cwd=tree)
    modules = sorted(
        ".".join(path.relative_to(tree / "src").with_suffix("").parts)
        for path in (tree / "src/medmost").rglob("*.py")
        if "migrations/versions" not in str(path) and path.name not in ("env.py", "__main__.py")
    )
    wanted = {name for name in imported(tree / "src") if name.startswith("medmost")}
    text = f"import importlib\nfor name in {modules!r}: importlib.import_module(name)\n"
    run(folder / "bin/python", "-W", "ignore", "-c", text, cwd=folder)
    assert not [name for name in wanted if name.startswith(("medmost_stand", "medmost_demo"))]
    run(folder / "bin/medmost", "init", folder / "config", cwd=folder)
