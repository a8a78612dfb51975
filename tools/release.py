"""Build a reproducible release in dist/ (`make release`).

A release consists of the source distribution, the wheel for servers, the changelog of this version, the list
of packages it was tested with (as a CycloneDX SBOM and a table of licenses), and checksums. After the build,
the script checks the packages for known vulnerabilities.

The exit code is 0 on success, 1 if the release was built but a library update is overdue (see
tools/libraries.py), and 2 if the checkout is not ready for a release.
"""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tools import libraries

ROOT = Path(__file__).parent.parent
UV = Path(sys.executable).with_name("uv")
BUILD_SDIST = "import sys; from hatchling import build; print(build.build_sdist(sys.argv[1]))"
CYCLONEDX = """
import runpy
from jsonschema import Draft7Validator

formats = Draft7Validator.FORMAT_CHECKER
is_iri, errors = formats.checkers["iri-reference"]
formats.checks("iri-reference", errors)(lambda text: formats.conforms(text, "uri-reference") or is_iri(text))
runpy.run_module("cyclonedx_py", run_name="__main__")
"""
"""A script that runs `cyclonedx-py`, which validates its output.

Every URI is a valid IRI, so only other links need the IRI parser, which is very slow.
"""


class NotReady(Exception):
    """Raised if a release cannot be built yet. The message explains what to do first."""


def main(root: Path = ROOT) -> int:
    try:
        version = released_version(root)
        changes = changes_of(version, (root / "CHANGELOG.md").read_text(encoding="utf-8"))
        if run("git", "status", "--porcelain", cwd=root):
            raise NotReady("there are uncommitted changes")
    except NotReady as error:
        print(f"not ready: {error}", file=sys.stderr)
        return 2
    target = root / "dist"
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir()
    (target / f"changes-{version}.md").write_text(changes, encoding="utf-8")
    run(sys.executable, "docs/build.py", "--asvs", str(target), cwd=root)
    wheel = build_packages(root, target)
    with tempfile.TemporaryDirectory(prefix="medmost-release-") as folder:
        tools = Path(folder) / "tools"
        installed = Path(folder) / "installed"
        install(tools, "--require-hashes", "-r", str(root / "requirements/release.txt"))
        install(installed, "--require-hashes", "-r", str(root / "requirements/production.txt"))
        install(installed, "--no-deps", str(wheel), new=False)
        write_components(tools, installed, root, target / f"medmost-{version}")
        write_checksums(target)
        for path in sorted(target.iterdir()):
            print(path.relative_to(root))
        return libraries.check(root, tools)


def released_version(root: Path) -> str:
    return str(tomllib.loads((root / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"])


def changes_of(version: str, changelog: str) -> str:
    """Return the changelog section of a version.

    Raise `NotReady` if the section is missing or empty, or if there are changes under *Unreleased*.
    """
    sections = dict(
        re.findall(
            r"^## \[([^\]]+)\][^\n]*\n(.*?)(?=^## \[|^\[[^\]]+\]: |\Z)", changelog, re.MULTILINE | re.DOTALL
        )
    )
    if sections.get("Unreleased", "").strip():
        raise NotReady(
            "CHANGELOG.md has changes under Unreleased: put the new version and today's date above them"
        )
    if not sections.get(version, "").strip():
        raise NotReady(f"CHANGELOG.md has no entry for {version}, the version in pyproject.toml")
    return f"# medmost {version}\n\n{sections[version].strip()}\n"


def build_packages(root: Path, target: Path) -> Path:
    """Build the source distribution, and from it the wheel without the simulator. Return the wheel's path.

    The files in both archives have the timestamp of the commit.
    """
    timestamp = {"SOURCE_DATE_EPOCH": run("git", "log", "-1", "--format=%ct", cwd=root)}
    source = target / run(sys.executable, "-c", BUILD_SDIST, str(target), cwd=root, **timestamp)
    with tempfile.TemporaryDirectory(prefix="medmost-release-") as folder:
        shutil.unpack_archive(source, folder)
        unpacked = Path(folder) / source.name.removesuffix(".tar.gz")
        return Path(run(sys.executable, "tools/production.py", str(target), cwd=unpacked, **timestamp))


def install(folder: Path, *arguments: str, new: bool = True) -> None:
    if new:
        run(str(UV), "venv", "--quiet", "--python", sys.executable, str(folder))
    run(str(UV), "pip", "install", "--quiet", "--python", str(folder / "bin/python"), *arguments)


def write_components(tools: Path, installed: Path, root: Path, name: Path) -> None:
    """Write the installed packages as a CycloneDX SBOM, and their licenses as a Markdown table."""
    components = name.with_name(f"{name.name}.cdx.json")
    run(
        str(tools / "bin/python"),
        "-c",
        CYCLONEDX,
        "environment",
        "--pyproject",
        str(root / "pyproject.toml"),
        "--output-reproducible",
        "--output-file",
        str(components),
        str(installed / "bin/python"),
    )
    rows = json.loads(components.read_text(encoding="utf-8"))["components"]
    lines = [f"| {row['name']} | {row['version']} | {license_of(row)} |" for row in rows]
    table = ["| package | version | licence |", "|---|---|---|", *sorted(lines, key=str.casefold)]
    name.with_name(f"{name.name}-licences.md").write_text("\n".join(table) + "\n", encoding="utf-8")


def license_of(component: Mapping[str, Any]) -> str:
    """Return the licenses that a package declares, as one line."""
    declared = [
        row.get("expression") or row["license"].get("id") or row["license"].get("name", "")
        for row in component.get("licenses", [])
    ]
    return (
        ", ".join(dict.fromkeys(text.strip().partition("\n")[0] for text in declared if text.strip()))
        or "not stated"
    )


def write_checksums(target: Path) -> None:
    lines = [
        f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}" for path in sorted(target.iterdir())
    ]
    (target / "SHA256SUMS").write_text("\n".join(lines) + "\n", encoding="utf-8")


def run(*command: str, cwd: Path = ROOT, **variables: str) -> str:
    """Run a command and return the last line of its output. If it fails, exit with its error output."""
    result = subprocess.run(
        command, cwd=cwd, env={**os.environ, **variables}, capture_output=True, text=True, check=False
    )
    if result.returncode:
        sys.exit(f"{' '.join(command)}\n{result.stderr[-3000:]}")
    return result.stdout.strip().rpartition("\n")[2]


if __name__ == "__main__":
    sys.exit(main())
