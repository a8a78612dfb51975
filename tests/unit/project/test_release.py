"""Tests that `make release` builds all release artifacts reproducibly."""

import hashlib
import json
import re
import subprocess
from pathlib import Path

import pytest
from tools import release

from medmost import __version__
from support.installs import TEMPORARY_INSTALLATION
from support.paths import ROOT

pytestmark = pytest.mark.slow

CHANGELOG = """# Changelog

## [Unreleased]

## [2.0.0] - 2031-02-03

- Policies travel faster.

## [1.0.0] - 2030-02-03

- The first one.

[1.0.0]: https://example.org/1.0.0
"""


def test_release_notes_contain_only_that_version() -> None:
    assert release.changes_of("2.0.0", CHANGELOG) == "# medmost 2.0.0\n\n- Policies travel faster.\n"
    assert release.changes_of("1.0.0", CHANGELOG) == "# medmost 1.0.0\n\n- The first one.\n"


@pytest.mark.parametrize(
    ("changelog", "version", "reason"),
    [
        (CHANGELOG, "3.0.0", "has no entry for 3.0.0"),
        (
            CHANGELOG.replace("[Unreleased]\n", "[Unreleased]\n\n- Something new.\n"),
            "2.0.0",
            "under Unreleased",
        ),
    ],
)
def test_release_requires_a_finished_changelog(changelog: str, version: str, reason: str) -> None:
    with pytest.raises(release.NotReady, match=reason):
        release.changes_of(version, changelog)


def test_changelog_starts_with_the_reported_version_and_says_where_to_get_each_release() -> None:
    changelog = (ROOT / "CHANGELOG.md").read_text()
    sections = re.findall(r"(?m)^## \[(.+?)\]", changelog)

    assert sections[0] == __version__ == release.released_version(ROOT)
    assert re.findall(r"(?m)^\| ([\d.]+) \| `", changelog) == sections


def test_each_release_starts_with_a_summary_of_five_lines() -> None:
    summaries = re.findall(r"(?ms)^## \[(.+?)\].*?\n(.*?)^### ", (ROOT / "CHANGELOG.md").read_text())
    assert {len(summary.strip().splitlines()) for _, summary in summaries} == {5}


@pytest.mark.slow
@pytest.mark.release
def test_release_is_reproducible(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def git(*args: str) -> None:
        subprocess.run(
            ["git", "-c", "user.name=t", "-c", "user.email=t@example.org", *args], cwd=tree, check=True
        )

    for name, value in TEMPORARY_INSTALLATION.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr("tools.libraries.newest_on", lambda *_: {})  # its result depends on today's date
    tree = tmp_path / "tree"
    subprocess.run(["git", "clone", "--quiet", "--shared", ROOT, tree], check=True)
    project = tree / "pyproject.toml"
    changelog = tree / "CHANGELOG.md"
    project.write_text(re.sub(r'(?m)^version = ".*"$', 'version = "7.8.9"', project.read_text()))
    changelog.write_text(changelog.read_text().replace(f"## [{__version__}]", "## [7.8.9]"))
    git("commit", "--quiet", "--all", "--message", "Release 7.8.9")

    assert release.main(tree) == 0
    sums = dict(reversed(line.split()) for line in (tree / "dist/SHA256SUMS").read_text().splitlines())
    assert list(sums) == [
        "asvs.en.md",
        "asvs.ru.md",
        "changes-7.8.9.md",
        "medmost-7.8.9-licences.md",
        "medmost-7.8.9-py3-none-any.whl",
        "medmost-7.8.9.cdx.json",
        "medmost-7.8.9.tar.gz",
    ]
    rebuilt = tmp_path / "again"
    rebuilt.mkdir()
    release.build_packages(tree, rebuilt)
    for package in rebuilt.iterdir():
        assert hashlib.sha256(package.read_bytes()).hexdigest() == sums[package.name]
    components = json.loads((tree / "dist/medmost-7.8.9.cdx.json").read_text())
    assert components["metadata"]["component"]["name"] == "medmost"
    assert {"aiohttp", "litestar"} <= {component["name"] for component in components["components"]}
    licences = (tree / "dist/medmost-7.8.9-licences.md").read_text()
    assert "| litestar |" in licences
    assert licences.count("not stated") <= 3
