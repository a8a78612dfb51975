"""The domain is pure, and its own tests cover every branch without exclusions."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from support.paths import ROOT, find_test_file

DOMAIN_TESTS = """
domain_texts merge pairing unconfirmed_writes identity safety_stops history values rate_limits traffic
schedule evidence rollout double_entry bulkheads reassigned_pairs kinds typed paths mapping_row_paths
stages policy_checks waiting typos undo_snapshots contact_addresses restore_rules consent_rules xml_text
record_bounds error_messages
""".split()
NEEDS_APP = "planned_work or one_of_many or registry_does_not_affect or work_on_postgresql"
"""Tests in these files that start the whole application, which the domain does not need."""
PLUGINS = ["-p", "no:schemathesis", "-p", "no:playwright"]
"""Plugins that take longer to import under coverage than many of these tests take to run."""


@pytest.mark.slow
def test_domain_has_full_branch_coverage(tmp_path: Path) -> None:
    tests = [f"tests/{find_test_file(name)}" for name in DOMAIN_TESTS]
    report_path = tmp_path / "found.json"
    environ = {**os.environ, "COVERAGE_FILE": str(tmp_path / "data"), "PYTHONPATH": str(ROOT / "src")}
    python = [sys.executable, "-m"]
    result = subprocess.run(
        [*python, "coverage", "run", "--rcfile=/dev/null", "--branch", "--source=src/medmost/domain",
         "-m", "pytest", "-q", "-x", "-p", "no:cacheprovider", *PLUGINS,
         "-k", f"not ({NEEDS_APP})", *tests],
        cwd=ROOT, env=environ, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert result.returncode == 0, result.stdout[-2000:]
    report = [*python, "coverage", "json", "--rcfile=/dev/null", "-q", "-o", str(report_path)]
    subprocess.run(report, cwd=ROOT, env=environ, check=True)
    files = json.loads(report_path.read_text())["files"]
    gaps = {
        name: (entry["missing_lines"], entry["missing_branches"])
        for name, entry in files.items()
        if entry["missing_lines"] or entry["missing_branches"] or entry["excluded_lines"]
    }
    assert len(files) >= 11
    assert gaps == {}
