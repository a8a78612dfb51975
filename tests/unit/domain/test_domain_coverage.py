"""The domain is pure, and its own tests cover every branch without exclusions."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from support.paths import ROOT, find_test_file

DOMAIN_TESTS = """
owner_candidates visibility appointment_table appointment_plans
gap_rules clinic_precedence specialty_keys
domain_texts merge pairing unconfirmed_writes identity safety_stops history values rate_limits retry_budget
schedule evidence rollout double_entry bulkheads reassigned_pairs kinds typed paths mapping_row_paths
stages waiting typos undo_snapshots contact_addresses restore_rules consent_rules xml_text
consent_periods record_bounds error_messages reasons priorities marks rereads wrong_copies_in_trials
throttle maintenance_seconds pass_costs routes replaced_versions skipped_values spare_capacity slot_expiry
specimen_defects consent_scope shared_keys standard_sentences changed_findings lookups current_status
unfinished_requests bookable request_part related_names document_facts
""".split()
SLOW_TESTS = """
every_row_is_needed invariants_hold_in_every
planned_work _lease reported_once reported_as_stale accurate_for_many_errors daily_checks user_errors_do_not
""".split()
"""Parts of the names of slow tests in these files that the coverage does not need."""
PLUGINS = ["-p", "pytest_asyncio.plugin", "-p", "pytest_timeout", "-p", "_hypothesis_pytestplugin"]
MEASURE = """
import importlib, pkgutil, sys
import coverage, pytest

tracer = coverage.Coverage(data_file=None, config_file=False, branch=True, source=["src/medmost/domain"])
with tracer.collect():
    import medmost.domain
    for module in pkgutil.walk_packages(medmost.domain.__path__, "medmost.domain."):
        importlib.import_module(module.name)

class TraceTests:
    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self):
        with tracer.collect():
            return (yield)

exit_code = pytest.main(sys.argv[2:], plugins=[TraceTests()])
tracer.json_report(outfile=sys.argv[1])
sys.exit(exit_code)
"""
"""A script that traces the domain's imports and the tests. Tracing everything would be slow."""


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_domain_has_full_branch_coverage(tmp_path: Path) -> None:
    """Property-based tests do not count, because their examples change with the source code."""
    tests = [f"tests/{find_test_file(name)}" for name in DOMAIN_TESTS]
    tests.append(f"tests/{find_test_file('policy_checks')}::test_differences_produce_findings")
    report_path = tmp_path / "found.json"
    options = ["-q", "-x", "-p", "no:cacheprovider", "--disable-plugin-autoload", *PLUGINS]
    selection = ["-m", "not hypothesis", "-k", f"not ({' or '.join(SLOW_TESTS)})", *tests]
    result = subprocess.run(
        [sys.executable, "-c", MEASURE, report_path, *options, *selection],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": str(ROOT / "src")},
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stdout[-2000:] + result.stderr[-2000:]
    files = json.loads(report_path.read_text())["files"]
    gaps = {
        name: (entry["missing_lines"], entry["missing_branches"])
        for name, entry in files.items()
        if entry["missing_lines"] or entry["missing_branches"] or entry["excluded_lines"]
    }
    assert len(files) >= 11
    assert gaps == {}
