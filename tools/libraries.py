"""Check that dependencies are updated within the deadlines in docs/*/security.md (`make audit-deps`).

The script looks up known vulnerabilities in the locked packages. Each one must be listed in
tools/weaknesses.toml with the date when it was found, and may remain there until its deadline. No library may
be far behind its latest version. Anything that cannot be looked up is reported but does not fail the check.

The exit code is 0 if all deadlines are met, and 1 otherwise.
"""

import json
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterable, Mapping
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any, Literal

import msgspec

ROOT = Path(__file__).parent.parent
UV = Path(sys.executable).with_name("uv")
LOCKED = re.compile(r"(?m)^([\w.-]+)==([^\s;\\]+)")
Vulnerability = tuple[str, str]
"""A package name and an advisory ID."""


class Open(msgspec.Struct, forbid_unknown_fields=True):
    """A known vulnerability that no release has fixed yet."""

    package: str
    id: str
    severity: Literal["critical", "high", "medium", "low"]
    seen: date
    note: str


class Promise(msgspec.Struct, forbid_unknown_fields=True):
    """The contents of tools/weaknesses.toml."""

    days: dict[Literal["critical", "high", "medium", "low", "behind"], int]
    open: list[Open] = []


def promise_of(root: Path) -> Promise:
    text = (root / "tools/weaknesses.toml").read_text(encoding="utf-8")
    return msgspec.convert(tomllib.loads(text), Promise)


def late(promise: Promise, known: Iterable[Vulnerability], today: date) -> list[str]:
    """Return a message for each vulnerability that is overdue or missing from tools/weaknesses.toml."""
    overdue = [
        f"{entry.package} {entry.id}: {entry.severity}, the fix was due by {deadline}"
        for entry in promise.open
        if (deadline := entry.seen + timedelta(days=promise.days[entry.severity])) < today
    ]
    listed = {(entry.package, entry.id) for entry in promise.open}
    return overdue + [
        f"{package} {advisory}: upgrade to a fixed version, or add it to tools/weaknesses.toml"
        for package, advisory in sorted(set(known) - listed)
    ]


def behind(locked: Mapping[str, str], newest: Mapping[str, str]) -> list[str]:
    """Return a message for each library whose locked version is older than its version in `newest`."""
    return [
        f"{name} {version}: {newest[name]} has been available for too long; run `make lock ARGS=--upgrade`"
        for name, version in locked.items()
        if name in newest and _numbers(version) < _numbers(newest[name])
    ]


def _numbers(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]


def locked_in(text: str) -> dict[str, str]:
    return dict(LOCKED.findall(text))


def check(root: Path, tools: Path) -> int:
    """Print all missed deadlines and return the exit code. `tools` is an environment with pip-audit."""
    promise = promise_of(root)
    today = datetime.now(UTC).date()
    locked = locked_in((root / "requirements/base.txt").read_text(encoding="utf-8"))
    newest = newest_on(root, today - timedelta(days=promise.days["behind"]))
    violations = late(promise, find_vulnerabilities(tools, root), today) + behind(locked, newest)
    for line in violations:
        print(f"overdue: {line}", file=sys.stderr)
    return 1 if violations else 0


def find_vulnerabilities(tools: Path, root: Path) -> list[Vulnerability]:
    """Return the known vulnerabilities of the locked packages, and print how many could not be checked."""
    command = [str(tools / "bin/pip-audit"), "--disable-pip", "--require-hashes", "--progress-spinner", "off"]
    command += ["--format", "json", "-r", str(root / "requirements/base.txt")]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    try:
        packages: list[dict[str, Any]] = json.loads(result.stdout)["dependencies"]
    except ValueError:
        print("known vulnerabilities: not checked, the advisory database is unreachable", file=sys.stderr)
        return []
    vulnerabilities = [
        (package["name"], advisory["id"]) for package in packages for advisory in package.get("vulns", [])
    ]
    if skipped := [package["name"] for package in packages if "skip_reason" in package]:
        print(
            f"known vulnerabilities: {len(skipped)} of {len(packages)} packages could not be checked",
            file=sys.stderr,
        )
    else:
        print(f"known vulnerabilities: {len(vulnerabilities)} in {len(packages)} packages")
    return vulnerabilities


def requirements(root: Path) -> list[str]:
    """Return the project's direct dependencies."""
    return tomllib.loads((root / "pyproject.toml").read_text(encoding="utf-8"))["project"]["dependencies"]


def newest_on(root: Path, day: date) -> dict[str, str]:
    """Return the versions that a new lock file would have contained on `day`, or nothing if the lookup fails.

    Lower bounds are removed first, because a library that medmost requires in an even newer version is not
    outdated.
    """
    names = "\n".join(re.sub(r">=[\d.]+,?", "", line) for line in requirements(root))
    command = [str(UV), "pip", "compile", "--quiet", "--universal", "--python-version", "3.11", "--no-header"]
    command += ["--no-annotate", "--exclude-newer", day.isoformat(), "-"]
    result = subprocess.run(command, input=names, capture_output=True, text=True, check=False, cwd=root)
    if result.returncode:
        print("latest versions: not checked, the package index lookup failed", file=sys.stderr)
    return locked_in(result.stdout)


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="medmost-weaknesses-") as folder:
        for command in (
            ["venv", "--quiet", "--python", sys.executable, folder],
            [
                "pip",
                "install",
                "--quiet",
                "--python",
                f"{folder}/bin/python",
                "--require-hashes",
                "-r",
                str(ROOT / "requirements/release.txt"),
            ],
        ):
            subprocess.run([str(UV), *command], check=True)
        return check(ROOT, Path(folder))


if __name__ == "__main__":
    sys.exit(main())
