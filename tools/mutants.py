"""Run mutmut on a copy of the source in build/mutants (`make mutants`).

The unit tests of a module's layer must detect its mutants. The exit code is 1 if they detect fewer than 90%.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parent.parent
SOURCE = ROOT / "src/medmost"
WORK = ROOT / "build/mutants"
DEFAULT_MODULES = ("merge", "pairing", "decisions", "identity", "safety_stops", "history")
ALIASES = {
    "brakes": "domain/safety_stops",
    "guard": "domain/safety_stops",
    "patient_guard": "sync/matching/patient",
    "policy_changes": "sync/matching/link_extension",
    "reassignment": "sync/matching/reassignment",
    "reassignment_rules": "domain/patients/reassignment",
    "absorb": "sync/inbound/ingest",
    "settle": "sync/outbound/*results sync/outbound/read_backs sync/outbound/write_errors",
    "visit_hours": "sync/waits/slot_waits",
    "new_policies": "sync/matching/link_extension",
    "quarantined": "sync/rereads/quarantine",
    "hand_over": "sync/matching/reassignment",
    "reassigning": "domain/patients/reassignment",
    "commit": "sync/commit",
    "held_rereads": "sync/rereads/held_records",
    "renumbered": "sync/pairs/patients/owners",
    "review_reasons": "domain/reasons",
    "waits": "sync/waits/postpone",
    "way": "sync/**/*",
}
MIN_SCORE = 0.9
COVERAGE_TEST = "test_domain_coverage"
"""This test would count the mutants as branches that no test covers."""
SUPPORT_DIRECTORIES = ("tests", "tools")


def module_files(name: str) -> list[Path]:
    for patterns in (ALIASES.get(name, name), f"domain/**/{name}", f"sync/**/{name}"):
        if files := sorted(file for pattern in patterns.split() for file in SOURCE.glob(f"{pattern}.py")):
            return files
    raise argparse.ArgumentTypeError(f"{name!r} is not a module of medmost.domain or medmost.sync")


def prepare(files: list[Path], tests: list[str], seconds: float) -> None:
    """Copy the project, and configure mutmut to mutate only `files`. `tests` defaults to their layers."""
    shutil.rmtree(WORK, ignore_errors=True)
    for name in ("src", *SUPPORT_DIRECTORIES):
        shutil.copytree(ROOT / name, WORK / name, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "hatch_build.py", WORK)
    layers = sorted({file.relative_to(SOURCE).parts[0] for file in files})
    settings = {
        "source_paths": ["src"],
        "only_mutate": [str(file.relative_to(ROOT)) for file in files],
        "also_copy": [*SUPPORT_DIRECTORIES, "hatch_build.py"],
        "pytest_add_cli_args": ["-m", "not release", "-k", f"not {COVERAGE_TEST}", "-W", "ignore"],
        "pytest_add_cli_args_test_selection": tests or [f"tests/unit/{layer}" for layer in layers],
        "timeout_constant": seconds,
        "use_git_change_detection": False,
    }
    lines = [(ROOT / "pyproject.toml").read_text(encoding="utf-8"), "[tool.mutmut]"]
    lines += [f"{name} = {json.dumps(value)}" for name, value in settings.items()]
    (WORK / "pyproject.toml").write_text("\n".join(lines), encoding="utf-8")


def mutmut(*arguments: str, capture: bool = False) -> str:
    command = [str(Path(sys.executable).with_name("mutmut")), *arguments]
    environ = {"MEDMOST_MERGE_SAMPLES": "4000"} | os.environ
    result = subprocess.run(command, cwd=WORK, env=environ, check=False, capture_output=capture, text=True)
    if result.returncode:
        sys.exit(result.stderr or "mutmut failed; see its output above")
    return result.stdout


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("modules", nargs="*", type=module_files, help='module names, or "way" for the engine')
    parser.add_argument("--jobs", default=str(os.cpu_count()), help="number of parallel processes")
    parser.add_argument("--only", nargs="+", default=[""], help="mutate only these functions")
    parser.add_argument("--sample", type=int, default=0, help="test only this many mutants of each function")
    parser.add_argument("--tests", nargs="+", default=[], help="run these test files instead of the layer's")
    parser.add_argument("--seconds", type=float, default=1.0, help="mutmut's timeout_constant")
    parser.add_argument("--survivors", action="store_true", help="print the diff of each undetected mutant")
    args = parser.parse_args()
    modules = args.modules or map(module_files, DEFAULT_MODULES)
    prepare([file for files in modules for file in files], args.tests, args.seconds)
    numbers = range(1, args.sample + 1) or "*"
    patterns = [f"*{function}__mutmut_{number}" for function in args.only for number in numbers]
    mutmut("run", "--max-children", args.jobs, *(patterns if args.sample or any(args.only) else ()))
    lines = mutmut("results", "--all", "true", capture=True).splitlines()
    results = dict(line.strip().split(": ") for line in lines if not line.endswith("not checked"))
    survivors = [name for name, status in results.items() if status not in {"killed", "timeout"}]
    for name in survivors:
        print(mutmut("show", name, capture=True) if args.survivors else f"{name}: {results[name]}")
    print(f"mutants {len(results)}, undetected {len(survivors)}")
    return int(not results or 1 - len(survivors) / len(results) < MIN_SCORE)


if __name__ == "__main__":
    sys.exit(main())
