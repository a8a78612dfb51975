"""Test of the package as users install it.

The package is built from the source distribution and installed into an empty environment, with the lowest
allowed versions of its dependencies.
"""

import ast
import sys
import tarfile
from pathlib import Path

import pytest

from support.installs import UV, create_environment, import_statements, run

pytestmark = pytest.mark.slow

BUILD_SDIST = """
import functools, gzip, sys
from hatchling import build
gzip.GzipFile.__init__ = functools.partialmethod(gzip.GzipFile.__init__, compresslevel=0)  # much faster
print(build.build_sdist(sys.argv[1]))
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


def imports_of(*packages: Path) -> list[str]:
    """Return the distinct import statements in the packages.

    Imports inside functions are included, because commands import slow modules only when they run.
    """
    statements = (
        ast.unparse(node)
        for package in packages
        for path in sorted(package.rglob("*.py"))
        for node in import_statements(path.read_bytes())
    )
    return [line for line in dict.fromkeys(statements) if not line.startswith("from __future__")]


@pytest.mark.slow
@pytest.mark.release
def test_package_works_with_lowest_versions(tmp_path: Path) -> None:
    archive = tmp_path / run(sys.executable, "-c", BUILD_SDIST, tmp_path)
    with tarfile.open(archive) as packed:
        names = packed.getnames()
        assert len(names) == len(set(names)), "unpacking tools disagree on which duplicate entry wins"
        assert not any(member.issym() for member in packed), "symbolic links would point outside the package"
        packed.extractall(tmp_path)  # noqa: S202  # this test built the archive
    source = tmp_path / archive.name.removesuffix(".tar.gz")
    installed = create_environment(tmp_path / "venv")
    python = tmp_path / "venv/bin/python"
    # `lowest-direct` applies to the dependencies of a source directory, but not to those of a wheel.
    lowest = ("--resolution", "lowest-direct")
    run(UV, "pip", "install", "--quiet", "--python", python, *lowest, f"{source}[rules]")
    imports = imports_of(installed / "medmost", installed / "medmost_stand")
    assert len(imports) > 1000
    script = tmp_path / "check.py"
    script.write_text("\n".join([*imports, HELP]), encoding="utf-8")
    run(python, "-P", "-W", "ignore", script, cwd=tmp_path)
