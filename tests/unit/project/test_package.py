"""Test of the package as users install it.

The package is built from the source distribution and installed into an empty environment, with the lowest
allowed versions of its dependencies.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from support.paths import ROOT

UV = Path(sys.executable).with_name("uv")
BUILD = "import sys; from hatchling import build; print(getattr(build, 'build_' + sys.argv[1])(sys.argv[2]))"

IMPORTS = """
import ast, importlib.util, pathlib, sys
for package in ("medmost", "medmost_stand"):
    folder = pathlib.Path(importlib.util.find_spec(package).origin).parent
    for path in sorted(folder.rglob("*.py")):
        tree = ast.parse(path.read_text(encoding="utf-8"))
        # Include imports inside functions, because commands import slow modules only when they run.
        for node in ast.walk(tree):
            wanted = isinstance(node, ast.Import | ast.ImportFrom)
            if wanted and getattr(node, "module", None) != "__future__":
                exec(compile(ast.Module([node], []), str(path), "exec"), {})
"""
HELP = """
import re
from medmost.console import manual
for lang in ("ru", "en"):
    assert len(manual.titles(lang)) > 20
    for name, _ in manual.titles(lang):
        for file in re.findall(r'"/help/files/([^"]+)"', manual.page(name, lang)):
            assert manual.file(file), f"{lang}/{name} names {file}"
"""


def run(*args: object, cwd: Path = ROOT) -> str:
    env = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "VIRTUAL_ENV")}
    result = subprocess.run(
        [str(arg) for arg in args], cwd=cwd, env=env, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stderr[-3000:]
    return result.stdout.strip().rpartition("\n")[2]


@pytest.mark.slow
def test_package_works_with_lowest_versions(tmp_path: Path) -> None:
    archive = tmp_path / run(sys.executable, "-c", BUILD, "sdist", tmp_path)
    with tarfile.open(archive) as packed:
        names = packed.getnames()
        assert len(names) == len(set(names)), "unpacking tools disagree on which duplicate entry wins"
        assert not any(member.issym() for member in packed), "symbolic links would point outside the package"
        packed.extractall(tmp_path)  # noqa: S202  # this test built the archive
    source = tmp_path / archive.name.removesuffix(".tar.gz")
    wheel = tmp_path / run(sys.executable, "-c", BUILD, "wheel", tmp_path, cwd=source)
    run(UV, "venv", "--quiet", "--python", sys.executable, tmp_path / "venv")
    python = tmp_path / "venv/bin/python"
    # `lowest-direct` applies to the dependencies of a source directory, but not to those of a wheel.
    lowest = ("--resolution", "lowest-direct")
    run(UV, "pip", "install", "--quiet", "--python", python, *lowest, f"{source}[rules]")
    run(UV, "pip", "install", "--quiet", "--python", python, "--no-deps", "--reinstall", wheel)
    run(python, "-W", "ignore", "-c", IMPORTS, cwd=tmp_path)
    run(python, "-c", HELP, cwd=tmp_path)
