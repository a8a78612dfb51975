"""Helpers for tests that install medmost into a new virtual environment."""

import ast
import os
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path

from support.paths import ROOT

UV = Path(sys.executable).with_name("uv")
TEMPORARY_INSTALLATION = {"UV_LINK_MODE": "symlink", "PYTHONDONTWRITEBYTECODE": "1"}
"""Environment variables that avoid writing files for an environment that is used only once."""
COMPILED_DIRECTORIES = (sysconfig.get_path("purelib"), str(ROOT / "src"))


def run(*args: object, cwd: Path = ROOT) -> str:
    """Run a command outside the development environment, and return the last line of its output."""
    env = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "VIRTUAL_ENV")}
    env |= TEMPORARY_INSTALLATION | {"MEDMOST_COMPILED_DIRECTORIES": os.pathsep.join(COMPILED_DIRECTORIES)}
    command = [str(arg) for arg in args]
    result = subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr[-3000:]
    return result.stdout.strip().rpartition("\n")[2]


def create_environment(directory: Path) -> Path:
    """Create a virtual environment without packages, and return its `site-packages` directory."""
    run(UV, "venv", "--quiet", "--python", sys.executable, directory, cwd=directory.parent)
    (packages,) = directory.glob("lib/*/site-packages")
    shutil.copy(Path(__file__).with_name("shared_bytecode.py"), packages)
    (packages / "shared_bytecode.pth").write_text("import shared_bytecode\n")
    return packages


def import_statements(source: bytes) -> Iterator[ast.Import | ast.ImportFrom]:
    """Yield all imports of a module, including those inside functions."""
    nodes: list[ast.AST] = [ast.parse(source)]
    for node in nodes:  # unlike `ast.walk`, this skips expressions, which cannot contain a statement
        if isinstance(node, ast.Import | ast.ImportFrom):
            yield node
        for block in ("body", "orelse", "finalbody", "handlers", "cases"):
            nodes += getattr(node, block, ())
