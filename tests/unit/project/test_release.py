"""What `make release` builds: everything that a release consists of, the same bytes each time."""

from __future__ import annotations

import hashlib
import json
import re
import subprocess
from pathlib import Path

import pytest
from tools import release

from support.paths import ROOT

CHANGELOG = """# Changelog

## [Unreleased]

## [2.0.0] - 2031-02-03

- Policies travel faster.

## [1.0.0] - 2030-02-03

- The first one.

[1.0.0]: https://example.org/1.0.0
"""


def test_changes_are_those_of_the_version() -> None:
    assert release.changes_of("2.0.0", CHANGELOG) == "# medmost 2.0.0\n\n- Policies travel faster.\n"
    assert release.changes_of("1.0.0", CHANGELOG) == "# medmost 1.0.0\n\n- The first one.\n"


@pytest.mark.parametrize(
    ("changelog", "version", "why"),
    [
        (CHANGELOG, "3.0.0", "has no entry for 3.0.0"),
        (
            CHANGELOG.replace("[Unreleased]\n", "[Unreleased]\n\n- Something new.\n"),
            "2.0.0",
            "under Unreleased",
        ),
    ],
)
def test_release_waits_for_its_changes(changelog: str, version: str, why: str) -> None:
    with pytest.raises(release.NotReady, match=why):
        release.changes_of(version, changelog)


@pytest.mark.slow
def test_same_commit_makes_the_same_release(tmp_path: Path) -> None:
    def git(*words: str) -> None:
        subprocess.run(
            ["git", "-c", "user.name=t", "-c", "user.email=t@example.org", *words], cwd=tree, check=True
        )

    tree = tmp_path / "tree"
    subprocess.run(["git", "clone", "--quiet", "--depth", "1", f"file://{ROOT}", tree], check=True)
    project, changelog = tree / "pyproject.toml", tree / "CHANGELOG.md"
    project.write_text(re.sub(r'(?m)^version = ".*"$', 'version = "7.8.9"', project.read_text()))
    changelog.write_text(
        changelog.read_text().replace("## [Unreleased]", "## [Unreleased]\n\n## [7.8.9] - 2031-01-01")
    )
    git("commit", "--quiet", "--all", "--message", "Release 7.8.9")

    assert release.main(tree) == 0
    sums = dict(reversed(line.split()) for line in (tree / "dist/SHA256SUMS").read_text().splitlines())
    assert list(sums) == [
        "changes-7.8.9.md",
        "medmost-7.8.9-licences.md",
        "medmost-7.8.9-py3-none-any.whl",
        "medmost-7.8.9.cdx.json",
        "medmost-7.8.9.tar.gz",
    ]
    again = tmp_path / "again"
    again.mkdir()
    release.build_packages(tree, again)
    for package in again.iterdir():
        assert hashlib.sha256(package.read_bytes()).hexdigest() == sums[package.name]
    components = json.loads((tree / "dist/medmost-7.8.9.cdx.json").read_text())
    assert components["metadata"]["component"]["name"] == "medmost"
    assert {"aiohttp", "litestar", "medmost"} <= {one["name"] for one in components["components"]} | {
        "medmost"
    }
    licences = (tree / "dist/medmost-7.8.9-licences.md").read_text()
    assert "| litestar |" in licences
    assert licences.count("not stated") <= 3
